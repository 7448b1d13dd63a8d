"""A shared server in front of two SQLite databases, with a gateway, a worker and the console in this process."""

import contextlib
import sqlite3
from dataclasses import dataclass

import pytest
import tomlkit

from server.console.app import console_app
from server.gateway.callers import TokenFile
from server.gateway.tools import IncomingToolCall
from server.runtime.installation import Installation
from tests.server.setup.wrapping.conftest import _SERVING, WrapDesk
from tests.server.setup.wrapping.console import Operator
from tests.support.connectors import ConnectorAgent, call, connector_home
from tests.support.overrides import last_values

URL = "https://remit.example.org"
PEOPLE = {
    "ann": {"roles": ["approve"], "aliases": ["nightly"]},
    "ben": {"roles": ["approve"]},
    "carla": {"roles": ["approve"], "intents": ["crm"]},
    "dan": {"roles": ["use"], "aliases": ["helper"]},
}
"""Besides olivia, the administrator."""


def rename(name, row=1):
    return {
        "statements": [{"sql": f"UPDATE customer SET name = '{name}' WHERE id = {row}", "rows": 1}],
        "title": f"Rename to {name}",
    }


def in_both(name, row=1):
    return [call(f"{system}_sql", **rename(name, row)) for system in ("shop", "crm")]


@contextlib.contextmanager
def editing(desk):
    document = tomlkit.parse(desk.settings.read_text())
    yield document
    desk.settings.write_text(tomlkit.dumps(document))


@dataclass
class Team:
    desk: WrapDesk
    at: Installation

    async def run(self, *words, **options):
        done = await self.desk.asks(*words, **options)
        assert done.code == 0, done.stdout + done.stderr
        return done

    async def agent(self, name, open_max=20, decision_id=None):
        """Return an agent whose access the administrator has signed."""
        file = self.desk.home / "tokens" / name
        scope = ("--agent", name, "--operator", "olivia")
        if decision_id is None:
            opened = await self.run("access", "open", *scope, "--intent", "shop,crm", "--risk", "low")
            decision_id = opened.document["decision_id"]
        limits = ("--access", decision_id, "--uses", "50", "--open", str(open_max), "--allow-rules")
        await self.run("token", "issue", *scope, *limits, "--out", str(file))
        tools = self.at.tools()
        caller = TokenFile(path=file, verifier=self.at.verifier(), clock=self.at.clock)

        async def send(tool, given):
            done = await tools.call(IncomingToolCall(name=tool, arguments=given, caller=caller, envelope=given))
            return done.result.model_dump(mode="json", exclude_none=True)

        return ConnectorAgent(self.desk, send, {})

    async def approve(self, name, status, *options):
        """Run `remit approve`, and return its error code or None."""
        _, request = await self.at.operations().pending(status["command_id"])
        signed = ("--hash", request.content_hash, "--operator-key", str(self.desk.home / f"operators/{name}.pem"))
        done = await self.desk.asks("approve", status["command_id"], *signed, *options)
        return done.error if done.code else None

    async def add_rule(self, signer, name, *options):
        await self.run(
            *last_values("rule", "add", name, "--intent", "shop.sql", "--count", "9", "--operator", signer, *options)
        )

    async def console(self, name):
        visitor = Operator(console_app(self.at), URL)
        assert (await visitor.logs_in(name)).status_code == 200
        return visitor

    def names(self, system="shop"):
        with contextlib.closing(sqlite3.connect(self.desk.home.parent / f"{system}.db")) as db:
            return [name for (name,) in db.execute("SELECT name FROM customer ORDER BY id")]


@contextlib.asynccontextmanager
async def running_team(folder, *, shared=True, configure=None):
    desk = connector_home(folder / "home")
    for system in ("shop", "crm"):
        with contextlib.closing(sqlite3.connect(folder / f"{system}.db")) as db:
            db.execute("CREATE TABLE customer (id INTEGER PRIMARY KEY, name TEXT)")
            db.executescript("INSERT INTO customer VALUES (1, 'a'), (2, 'b'), (3, 'c')")
        wrapped = await desk.asks("wrap", system, "--database", str(folder / f"{system}.db"), "--yes")
        assert wrapped.code == 0, wrapped.stdout
    with editing(desk) as settings:
        settings["intent"]["shop"]["risk"] = "low"
        for name, section in PEOPLE.items():
            settings["operator"][name] = {"key": desk.staffed(name), **section}
        if shared:
            settings["team"] = {"url": URL}
        if configure:
            configure(desk, settings)
    async with desk.serving("--operator", "olivia"):
        yield Team(desk, _SERVING[desk.home][0])


@pytest.fixture
async def team(tmp_path):
    async with running_team(tmp_path) as running:
        yield running
