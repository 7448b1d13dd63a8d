import asyncio
import contextlib
import json
import shutil
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.repo.tree import ROOT
from tests.server.setup.wrapping.conftest import Agent, WrapDesk
from tests.server.setup.wrapping.conftest import desk as desk
from tests.support.desk import furnish
from tests.support.services import wait_until
from tests.testbeds.third_party.servers import installed


def call(tool, /, use=None, **arguments):
    return {"tool": f"propose_{tool}", "arguments": arguments, **({"use": use} if use else {})}


class Planner(Agent):
    async def plan(self, *calls, title="Tidy up", **options):
        status = await self.send("propose_plan", {"title": title, "calls": list(calls), "wait_seconds": 20, **options})
        return await self.settled(status) if status.get("next_action") == "wait" else status

    async def ended(self, status, or_state=None):
        """Unlike `settled`, keep waiting while the plan is paused."""
        status = await self.settled(status)
        async with asyncio.timeout(60):
            while not status["done"] and status["state"] != or_state:
                waiting = {"command_id": status["command_id"], "until": "done", "wait_seconds": 1}
                status = await self.send("query_command_status", waiting)
        return status

    async def run_plan(self, *calls, **options):
        await self.desk.approve(status := await self.plan(*calls, **options))
        return await self.settled(status)


@contextlib.asynccontextmanager
async def planning(desk, *options):
    async with desk.serving("--uses", "200", *options) as agent:
        yield Planner(desk, agent.send, agent.tools)


@dataclass
class Notes:
    """A folder that the filesystem server may change."""

    folder: Path

    @property
    def server(self):
        return [installed("mcp-servers", "mcp-server-filesystem"), self.folder]

    def files(self):
        """Return the visible files. The undo of a new file hides it, because the server cannot delete."""
        found = (path for path in self.folder.rglob("*") if path.is_file() and not path.name.startswith("."))
        return {str(path.relative_to(self.folder)): path.read_text() for path in found}

    def write(self, name, content):
        return call("files_write_file", path=str(self.folder / name), content=content)

    def move(self, source, destination):
        return call("files_move_file", source=str(self.folder / source), destination=str(self.folder / destination))

    def edit(self, name, old, new):
        return call("files_edit_file", path=str(self.folder / name), edits=[{"oldText": old, "newText": new}])

    def mkdir(self, name):
        return call("files_create_directory", path=str(self.folder / name))


@pytest.fixture
def notes(tmp_path):
    (folder := tmp_path / "notes").mkdir()
    (folder / "a.md").write_text("first\n")
    (folder / "b.md").write_text("second\n")
    return Notes(folder)


SHELF = """
[engine]
sweep_s = 0.05
[intent.item]
file = "shelf_intent.py"
folder = "{folder}"
[intent.mail]
file = "shelf_intent.py"
folder = "{folder}"
"""


@dataclass
class Shelf:
    """A home with the intents of `shelf_intent`: `item` can be undone, and `mail` has no lookup and cannot."""

    desk: WrapDesk
    folder: Path

    def effects(self):
        lines = map(json.loads, (self.folder / "effects").read_text().splitlines())
        return [f"{each['verb']} {each['name']}" for each in lines]

    def fault(self, name):
        (path := self.folder / name).touch()
        return path

    async def until(self, condition):
        await asyncio.to_thread(wait_until, condition, timeout_s=60)

    async def ended(self, status):
        """Return the final status as an operator sees it."""
        await self.until(lambda: self.desk.remit("status", status["command_id"]).document["done"])
        return await self.operator("status", status["command_id"])

    @contextlib.asynccontextmanager
    async def holding(self, agent, *calls, at):
        """Start a plan, and yield its status while the call that adds `at` has not yet returned."""
        held, status = self.fault(f"hold-add-{at}"), await agent.plan(*calls)
        try:
            await self.desk.approve(status)
            await self.until(lambda: f"add {at}" in self.effects())
            yield status
        finally:
            held.unlink()

    async def operator(self, *words):
        done = await self.desk.asks(*words)
        assert done.code == 0, done.stdout
        return done.document


def items(names):
    return [call("item", name=name) for name in names]


@pytest.fixture
def shelf(tmp_path):
    (home := tmp_path / "home").mkdir()
    (folder := tmp_path / "shelf").mkdir()
    (folder / "effects").touch()
    settings = furnish(home, installation="test", url="", smtp_port=1).settings
    settings.write_text(settings.read_text().partition("[site.blog]")[0] + SHELF.format(folder=folder))
    shutil.copy(ROOT / "tests/testbeds/shelf_intent.py", home)
    WrapDesk(home).create_journal()
    return Shelf(WrapDesk(home), folder)
