"""A home with a database, a wrapped server and a site, whose inbox can be filled with proposals of every kind."""

import contextlib
import itertools
import sqlite3
import time

import tomlkit

from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from server.simulation.sandbox.running import Sandbox, SandboxSettings
from tests.server.console.visitor import ADDRESS
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.server.setup.wrapping.console import Operator
from tests.support.connectors import ConnectorAgent, call
from tests.support.desk import furnish
from tests.testbeds.tools_mcp import Upstream, tool

CUSTOMERS = 200
KINDS = ("SQL", "wrapped calls", "articles", "plans")
LIMITED_APPROVER = "pat"
_STRING = {"type": "string"}
_TOKEN = ("--operator", "olivia", "--intent", "publish", "--uses", "500", "--open", "200", "--allow-rules")


class BusyHome:
    def __init__(self, desk):
        self.desk = desk
        self._customers = itertools.count(1)

    @contextlib.asynccontextmanager
    async def agent(self):
        """A worker runs only during this block."""
        async with self.desk.serving(*_TOKEN) as served:
            yield ConnectorAgent(self.desk, served.send, served.tools)

    @contextlib.asynccontextmanager
    async def console(self, name="olivia"):
        """Yield a person who has logged in."""
        async with open_installation(load_config(self.desk.home)) as at:
            operator = Operator(console_app(at), at.config.settings.console.public_url or ADDRESS)
            operator.at = at
            assert (await operator.logs_in(name)).status_code == 200
            yield operator

    @contextlib.contextmanager
    def shared(self):
        """Only a shared server hides commands from an approver."""
        settings = self.desk.settings.read_text()
        self.desk.settings.write_text(f'{settings}\n[team]\nurl = "https://remit.example.org"\n')
        yield
        self.desk.settings.write_text(settings)

    async def add_rule(self):
        words = ("rule", "add", "credits", "--intent", "shop.sql", "--count", "100", "--operator", "olivia")
        added = await self.desk.asks(*words)
        assert added.code == 0, added.stdout

    async def propose(self, agent, kind, number, target):
        """Add one proposal of a kind in KINDS, and return its ID. Those with one `target` change the same object."""
        note = {"path": f"{target}.md", "content": f"Call back {number} times."}
        if kind == "SQL":
            status = await agent.propose("shop_sql", _credit(target, number), request_id=f"ticket-{number}")
        elif kind == "wrapped calls":
            status = await agent.propose("files_write_file", note)
        elif kind == "plans":
            status = await agent.plan(call("shop_sql", **_credit(target, number)), call("files_write_file", **note))
        else:
            article = {"site": "blog", "article_id": f"a{target}", "title": f"News {target}", "content": "Beans."}
            status = await agent.settled(await agent.send("propose_publish", {**article, "version": 1}))
        assert status["state"] == "AWAITING_APPROVAL", status
        return status["command_id"]

    async def propose_one_of_each(self, agent):
        """Add five proposals, and a call that went wrong. It needs the rule."""
        first, second, third, fourth = itertools.islice(self._customers, 4)
        failed = await agent.run("files_move_file", {"source": f"{first}.md", "error": "No such file"})
        credited = await agent.propose("shop_sql", _credit(first), request_id=f"ticket-{first}")
        mistaken = await agent.propose("shop_sql", _credit(second), request_id=f"ticket-{second}")
        assert [each["state"] for each in (failed, credited, mistaken)] == ["TOOL_ERROR", "SUCCESS", "SUCCESS"]
        article = {"site": "blog", "article_id": f"a{first}", "title": f"News {first}", "content": "Beans are back."}
        waiting = [
            await agent.propose("shop_sql", _credit(first), request_id=f"retry-{first}"),
            await agent.propose("files_write_file", {"path": f"{first}.md", "content": "Call back."}),
            await agent.settled(await agent.send("propose_publish", {**article, "version": 1, "tags": ["coffee"]})),
            await agent.plan(call("shop_sql", **_credit(third)), call("files_write_file", path=f"{fourth}.md")),
            await agent.propose_undo(mistaken),
        ]
        assert [each["state"] for each in waiting] == ["AWAITING_APPROVAL"] * 5, waiting


def _credit(customer, amount=5):
    sql = f"UPDATE customer SET credit = credit + {amount} WHERE id = {customer}"
    return {"statements": [{"sql": sql, "rows": 1}], "title": f"Credit customer {customer}"}


@contextlib.asynccontextmanager
async def busy_home(folder):
    sandbox = Sandbox(folder / "sandbox.db", time.time, SandboxSettings())
    await sandbox.start()
    try:
        yield BusyHome(await _furnished(folder, sandbox))
    finally:
        await sandbox.stop()


async def _furnished(folder, sandbox):
    desk = WrapDesk(folder / "home")
    desk.home.mkdir()
    furnish(desk.home, installation="test", url=sandbox.url, smtp_port=sandbox.smtp_port)
    desk.settings.write_text(desk.settings.read_text().partition("[site.shop]")[0] + "[engine]\nsweep_s = 0.05\n")
    desk.create_journal()
    with contextlib.closing(sqlite3.connect(folder / "shop.db")) as database, database:
        database.execute("CREATE TABLE customer (id INTEGER PRIMARY KEY, name TEXT, credit INTEGER)")
        database.executemany("INSERT INTO customer VALUES (?, 'Ann', 0)", [(n,) for n in range(1, CUSTOMERS + 1)])
    wrapped = await desk.asks("wrap", "shop", "--database", str(folder / "shop.db"), "--yes")
    assert wrapped.code == 0, wrapped.stdout
    tools = (
        tool("write_file", {"path": _STRING, "content": _STRING}),
        tool("move_file", {"source": _STRING, "error": _STRING}),
    )
    await desk.wrapped("files", command=Upstream(folder / "files", *tools).command)
    settings = tomlkit.parse(desk.settings.read_text())
    limits = {"roles": ["approve"], "intents": ["shop", "files", "publish"]}
    settings["operator"][LIMITED_APPROVER] = {"key": desk.staffed(LIMITED_APPROVER), **limits}
    desk.settings.write_text(tomlkit.dumps(settings))
    return desk
