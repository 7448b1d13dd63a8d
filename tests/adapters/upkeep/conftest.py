"""A real WordPress with Remit's plugin, and two ways to use the upkeep connector on it as an Editor."""

from contextlib import aclosing

import pytest
import tomlkit

import remit
from adapters.upkeep.client import SiteClient
from tests.adapters.upkeep.filing import furnished
from tests.adapters.upkeep.office import office_of
from tests.adapters.upkeep.site import Tools
from tests.support.connectors import connected, connector_home
from tests.support.wordpress.plugins import with_plugins


@pytest.fixture
def site(wordpress):
    with with_plugins(wordpress):
        yield wordpress


@pytest.fixture
async def tools(site):
    editor = site.users["editor"]
    password = remit.Secret(editor.application_password)
    settings = remit.SiteSettings(site="blog", url=site.url, user=editor.login, password=password)
    async with aclosing(SiteClient(settings)) as client:
        yield Tools(settings, client)


@pytest.fixture
def desk(site, tmp_path):
    editor = site.users["editor"]
    secrets = {"blog.password": editor.application_password}
    desk = connector_home(tmp_path / "home", secrets)
    section = {"url": site.url, "user": editor.login, "password_file": "blog.password"}
    upkeep = {"blog_upkeep": {"connector": "upkeep", "for_site": "blog"}}
    added = tomlkit.dumps({"site": {"blog": section}, "intent": upkeep})
    desk.settings.write_text(desk.settings.read_text() + added)
    return desk


@pytest.fixture
async def agent(desk):
    async with connected(desk) as agent:
        yield agent


@pytest.fixture
def ids(site):
    with furnished(site) as ids:
        yield ids


@pytest.fixture
async def office(site, ids, tmp_path):
    async with office_of(tmp_path, site) as office:
        yield office
