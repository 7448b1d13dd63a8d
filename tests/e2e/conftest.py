"""Home and server fixtures: per test if modified, per module if read-only."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.world import ForkingHome, Home, Served, served


@pytest.fixture
def home(tmp_path: Path) -> Home:
    return Home.made(tmp_path / "home")


@pytest.fixture(scope="module")
def untouched(tmp_path_factory: pytest.TempPathFactory) -> Home:
    """A home that tests only look at."""
    return ForkingHome.made(tmp_path_factory.mktemp("untouched") / "home")


@pytest.fixture(scope="module")
def listening(untouched: Home) -> Iterator[Served]:
    """A gateway after its handshake; a test leaves it answering."""
    with served(untouched, "--no-worker") as server:
        server.handshake()
        yield server
