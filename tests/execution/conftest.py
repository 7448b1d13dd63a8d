"""Tests of the engine with its store run in a whole installation."""

from tests.integration.conftest import world

__all__ = ["world"]
