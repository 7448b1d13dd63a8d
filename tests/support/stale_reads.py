"""Agents that read and then write under a rule, on a database, a folder and a tracker that a colleague also edits."""

import asyncio
import contextlib
import sqlite3
from dataclasses import dataclass, replace
from functools import partial

import tomlkit

from execution.bus.memory import MemoryBus
from execution.intents.reads.runner import ReadRunner
from server.app import open_installation
from server.configuration.loader import load_config
from server.gateway.tools import IncomingToolCall
from server.intents.ports import worker_systems
from tests.adapters.database.wrapping import wrapped
from tests.adapters.database.writing import arguments
from tests.support.administration import issue
from tests.support.connectors import ConnectorAgent, connected
from tests.support.wrapping.tracker import ISSUE, PAIR
from tests.testbeds.third_party.servers import installed
from tests.testbeds.tracker_mcp import Tracker

OBJECTS = 40
PRODUCTS = """
CREATE TABLE product (
    id integer PRIMARY KEY, sku varchar(20) UNIQUE, stock integer, price decimal(8, 2), note text,
    updated_at timestamp NULL
);
CREATE TABLE shelf (id integer PRIMARY KEY, product_id integer, stock integer);
INSERT INTO product VALUES {products};
INSERT INTO shelf VALUES {shelves};
""".format(
    products=", ".join(f"({n}, 'sku-{n}', 10, 2.5, 'plain', '2020-01-01 00:00:00')" for n in range(1, OBJECTS)),
    shelves=", ".join(f"({n}, {n}, 3)" for n in range(1, OBJECTS)),
)
TEXT = "one\ntwo\nthree\n"


@dataclass
class System:
    """`read`, `write` and `edit` take the number of an object, and then what a step of a sequence gives."""

    agent: ConnectorAgent
    store: object

    async def play(self, number, steps):
        """Run the steps on one object, and return the status of the last write. The earlier ones must succeed."""
        status = None
        for verb, *given in steps:
            if verb == "write":
                assert status is None or status["state"] == "SUCCESS", status
                status = await self.write(number, *given)
            elif verb == "undo":
                assert (await self.agent.undo(status))["state"] == "SUCCESS"
            elif verb == "read":
                assert "untrusted" in (result := await self.read(number, *given)), result
            elif verb == "move":
                assert (await self.move(number, *given))["state"] == "SUCCESS"
            elif verb == "sql":
                self.store.sql(given[0].replace("{n}", str(number)))
            else:
                self.edit(number, *given)
        return status


class Rows(System):
    async def read(self, number, sql="SELECT * FROM product WHERE id = {n}"):
        return await self.agent.read("shop_sql", sql=sql.replace("{n}", str(number)))

    async def write(self, number, *statements, **options):
        return await self.agent.propose("shop_sql", sql_call(number, *statements), **options)

    def edit(self, number, assignments):
        self.store.sql(f"UPDATE product SET {assignments} WHERE id = {number}")

    def value(self, number, column):
        return self.store.sql(f"SELECT {column} FROM product WHERE id = {number}")[0][0]


def journal(desk, sql, *values):
    with contextlib.closing(sqlite3.connect(desk.home / "remit.db", timeout=30)) as conn, conn:
        return conn.execute(sql, values).fetchall()


async def let_pass(desk, hours):
    """Make the reads so far that much older, and have a worker delete what has expired."""
    journal(desk, "UPDATE reads SET created_at_ms = created_at_ms - ?", int(hours * 3_600_000))
    async with open_installation(load_config(desk.home)) as at, contextlib.aclosing(worker_systems(at)) as outside:
        runner = ReadRunner(at.worker(outside.ports, MemoryBus()).env, outside.ports)
        while await runner.purge():
            pass
    assert journal(desk, "SELECT count(*) FROM reads WHERE arguments IS NOT NULL OR result IS NOT NULL") == [(0,)]


def forget_reads(desk):
    """Keep the reads of one sequence from counting in the next."""
    journal(desk, "DELETE FROM reads")


def sql_call(number, *statements):
    """A statement that does not begin with a verb is the SET clause for the numbered product.

    One that changes several rows is a pair of its text and their number.
    """
    pairs = []
    for statement in statements:
        sql, count = (statement, 1) if isinstance(statement, str) else statement
        if not sql.startswith(("UPDATE", "INSERT", "DELETE")):
            sql = f"UPDATE product SET {sql} WHERE id = {{n}}"
        pairs.append((sql.replace("{n}", str(number)), count))
    return arguments(*pairs)


class Files(System):
    def path(self, number):
        return self.store / f"{number}.txt"

    async def read(self, number, tool="read_text_file", more=None):
        if tool == "read_multiple_files":
            paths = [str(self.path(each)) for each in (0, number, OBJECTS - 1)]
            return await self.agent.read(f"files_{tool}", paths=paths)
        path = self.store if "directory" in tool else self.path(number)
        return await self.agent.read(f"files_{tool}", path=str(path), **more or {})

    async def move(self, number, source):
        paths = {"source": str(self.path(source)), "destination": str(self.path(number))}
        return await self.agent.propose("files_move_file", paths)

    async def write(self, number, text, replaced=None, **options):
        path = str(self.path(number))
        if replaced is None:
            return await self.agent.propose("files_write_file", {"path": path, "content": text}, **options)
        edits = [{"oldText": replaced, "newText": text}]
        return await self.agent.propose("files_edit_file", {"path": path, "edits": edits}, **options)

    def edit(self, number, text):
        if text is None:
            self.path(number).unlink()
        else:
            self.path(number).write_text(text)


class Issues(System):
    async def read(self, number):
        return await self.agent.read("bugs_get_issue", issue_number=number)

    async def write(self, number, values, tool="update_issue", **options):
        return await self.agent.propose(f"bugs_{tool}", {"issue_number": number, **values}, **options)

    def edit(self, number, values):
        self.store.edit(number, **values)


@contextlib.asynccontextmanager
async def under_rule(desk, system):
    added = await desk.asks("rule", "add", "all", "--system", system, "--count", "1000", "--request-ids")
    assert added.code == 0, added.stdout
    async with connected(desk, "--allow-rules", "--uses", "1000") as agent:
        yield agent


@contextlib.asynccontextmanager
async def sessions_of(system, sessions, agent="writer"):
    """Yield the system as each of some sessions uses it. `sessions` is their number, or a list of their IDs."""
    desk = system.agent.desk
    token = desk.home / "tokens" / agent
    if not token.exists():
        (intent,) = load_config(desk.home).settings.intent
        await issue(desk, "--agent", agent, "--intent", intent, "--allow-rules", "--uses", "1000", "--out", str(token))
    async with open_installation(load_config(desk.home, token_file=token)) as at:
        tools = at.tools()

        async def send(session, tool, given):
            envelope = {"arguments": given, "_meta": {"remit/session": session}}
            call = IncomingToolCall(name=tool, arguments=given, caller=at.token_file(), envelope=envelope)
            return (await tools.call(call)).result.model_dump(mode="json", exclude_none=True)

        ids = [f"chat-{number}" for number in range(sessions)] if isinstance(sessions, int) else sessions
        yield [replace(system, agent=ConnectorAgent(desk, partial(send, each), {})) for each in ids]


@contextlib.asynccontextmanager
async def rows(desk, db, *options, schema=PRODUCTS):
    db.sql(schema)
    await wrapped(desk, db, *options)
    settings = tomlkit.parse(desk.settings.read_text())
    settings.setdefault("engine", {})["sweep_s"] = 0.05  # the worker finds an approved write only by its sweep
    desk.settings.write_text(tomlkit.dumps(settings))
    async with under_rule(desk, "shop.sql") as agent:
        yield Rows(agent, db)


@contextlib.asynccontextmanager
async def files(desk, folder):
    folder.mkdir()
    for number in range(OBJECTS):
        await asyncio.to_thread((folder / f"{number}.txt").write_text, TEXT)
    await desk.wrapped("files", command=[installed("mcp-servers", "mcp-server-filesystem"), folder])
    async with under_rule(desk, "files") as agent:
        yield Files(agent, folder)


@contextlib.asynccontextmanager
async def issues(desk, folder):
    server = Tracker(folder)
    folder.mkdir()
    server.store({"issues": {str(number): ISSUE for number in range(1, OBJECTS)}})
    await desk.wrapped("bugs", command=server.command)
    for tool, action in {"update_issue": "update", "delete_issue": "delete", "add_comment": "parent"}.items():
        desk.edit("bugs", tool, pair=PAIR | {"action": action})
    async with under_rule(desk, "bugs") as agent:
        yield Issues(agent, server)
