"""Home and server fixtures: per test if modified, per module if read-only."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.availability import require_services
from tests.support.browser import Browser, browser, missing_browser
from tests.system.e2e.terminal import Terminal
from tests.system.e2e.world import ForkingHome, Home, Served, served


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


@pytest.fixture
def chromium(tmp_path: Path) -> Iterator[Browser]:
    require_services(missing=missing_browser())
    with browser(tmp_path / "profile") as window:
        yield window


@pytest.fixture
def terminal(tmp_path):
    with contextlib.ExitStack() as cleanup:
        yield Terminal(tmp_path, cleanup)
