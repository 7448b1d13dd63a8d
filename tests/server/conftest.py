"""CLI fixtures: an idle home, and one with an in-process engine and fake servers."""

from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from typing import cast

import pytest
from starlette.types import ASGIApp

from server.app import SystemClock, UlidGenerator, open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from server.setup.installing.init_home import create_home
from tests.server.console.visitor import Visitor
from tests.support.availability import require_services
from tests.support.browser import browser, missing_browser
from tests.support.console.browsing import Threaded
from tests.support.desk import OPERATOR, Desk, furnish
from tests.system.integration.world import INSTALLATION, World, world_at


@pytest.fixture
def desk(tmp_path: Path) -> Desk:
    create_home(tmp_path / "home", clock=SystemClock(), ids=UlidGenerator(), operator=OPERATOR)
    return Desk(tmp_path / "home")


@pytest.fixture
async def world(tmp_path: Path) -> AsyncIterator[World]:
    async with world_at(tmp_path) as made:
        yield made


@pytest.fixture
def office(world: World) -> Desk:
    """The desk of that world."""
    return furnish(world.path, installation=INSTALLATION, url=world.sandbox.url, smtp_port=world.sandbox.smtp_port)


@pytest.fixture
async def console(world: World, office: Desk) -> AsyncIterator[ASGIApp]:
    """The console of that office, by the world's clock."""
    async with open_installation(load_config(office.home)) as at:
        yield console_app(replace(at, clock=cast(SystemClock, world.clock)))


@pytest.fixture
async def olivia(console: ASGIApp) -> Visitor:
    """An operator who has logged in there."""
    visitor = Visitor(console)
    assert (await visitor.logs_in()).json() == {"go": "/"}
    return visitor


@pytest.fixture(scope="module")
def window(tmp_path_factory):
    require_services(missing=missing_browser())
    with browser(tmp_path_factory.mktemp("profile"), "--ignore-certificate-errors") as chromium:
        yield Threaded(chromium)


@pytest.fixture
def authenticator(window):
    window.window.resize(390, 844)
    with window.window.authenticator() as device:
        yield device
