"""Tests of the engine with its store run in a whole installation."""

from tests.system.integration.conftest import world

__all__ = ["world"]
