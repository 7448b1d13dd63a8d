"""These tests use the same home and sites as the tests of reads."""

from tests.reads.conftest import any_room, real_room, room

__all__ = ["any_room", "real_room", "room"]
