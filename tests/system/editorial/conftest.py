"""These tests use the same home and sites as the tests of reads."""

import pytest

from tests.system.reads.conftest import any_room, newsroom, real_room, room
from tests.testbeds.shared_host import shared_host

__all__ = ["any_room", "real_room", "room"]


@pytest.fixture
def host(wordpress):
    with shared_host(wordpress.url) as running:
        yield running


@pytest.fixture
async def hosted_room(tmp_path, wordpress, host):
    """A home whose site is behind the shared host. People reach the site directly."""
    editor = wordpress.users["editor"]
    async with newsroom(tmp_path, host.url, editor.login, editor.application_password) as made:
        made.person.base_url = f"{wordpress.url}/wp-json/wp/v2/"
        yield made
