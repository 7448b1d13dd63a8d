"""httpx, aiosqlite and PyJWT do their jobs while a server publishes on a real WordPress."""

import sys

import pytest

from tests.support.installing import init
from tests.system.e2e.real import fresh_name, rows_of
from tests.system.e2e.world import REMIT, Home, agent

OBSERVED_SERVER = """
import runpy, sys, traceback
import aiosqlite, httpx, jwt
from execution.store.drivers.buffered_cursors import BufferedCursor

log = open(sys.argv.pop(1), "a", buffering=1)

def observe(owner, name, describe):
    original = getattr(owner, name)
    def observed(self, first, *rest, **options):
        print(*describe(first).split(), file=log)
        return original(self, first, *rest, **options)
    setattr(owner, name, observed)

def caller():
    files = {frame.f_code.co_filename for frame, _ in traceback.walk_stack(None)}
    return "aiosqlite" if aiosqlite.core.__file__ in files else "other"

observe(httpx.AsyncClient, "send", lambda request: f"httpx {request.method} {request.url}")
observe(BufferedCursor, "execute", lambda statement: f"{caller()} {statement}")
observe(jwt.PyJWS, "decode_complete", lambda token: "pyjwt verify")
runpy.run_module("server", run_name="__main__")
"""


class ObservedHome(Home):
    @property
    def operator_key(self):
        return next(self.path.glob("operators/*.pem"))

    def hosted(self, *options):
        return [sys.executable, "-c", OBSERVED_SERVER, str(self.path / "calls"), *self.serving(*options)[len(REMIT) :]]


@pytest.fixture
def home_on_wordpress(tmp_path, wordpress):
    editor, home = wordpress.users["editor"], ObservedHome(tmp_path / "home")
    assert init(tmp_path, wordpress.url, editor.login, editor.application_password).code == 0
    home.issue()
    return home


async def test_a_publication_uses_the_required_packages(home_on_wordpress, wordpress):
    home, title = home_on_wordpress, fresh_name()
    async with agent(home, "--stdio") as client:
        at_start = len((home.path / "calls").read_text())
        command_id = (await client.propose(title=title))["command_id"]
        await client.settled(command_id)
        assert home.approve(command_id).code == 0
        assert (await client.settled(command_id))["live"]
    (post,) = rows_of(wordpress, title)
    calls = (home.path / "calls").read_text()[at_start:].splitlines()
    assert post.status == "publish"
    for method in ("GET", "POST"):
        assert any(call.startswith(f"httpx {method}") and f"/posts/{post.post_id}" in call for call in calls)
    assert any(call.startswith("aiosqlite SELECT") and "FROM commands" in call for call in calls)
    assert "pyjwt verify" in calls
