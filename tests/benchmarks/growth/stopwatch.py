"""A home whose gateway, worker, console and commands share this process, and the CPU time of each stage of a job."""

import asyncio
import itertools
import json
import time
from contextlib import asynccontextmanager, contextmanager

from server.endpoints.mcp_server import parse_message
from tests.adapters.database.beds import SqliteBed
from tests.benchmarks.database import recheck_ended
from tests.support.connectors import ConnectorAgent
from tests.support.console.busy_home import LIMITED_APPROVER, busy_home
from tests.testbeds.third_party.servers import installed


class Stopwatch:
    """`seconds` has the CPU time of each stage since it was last cleared. `watch_loop` explains `held_s`."""

    def __init__(self, folder, desk, agent, console):
        self.folder = folder
        self.desk = desk
        self.agent = agent
        self.console = console
        self.database = SqliteBed(folder)
        self.seconds = {}
        self.held_s = 0
        self._numbers = itertools.count(1)

    def new_name(self):
        return f"item_{next(self._numbers)}"

    async def watch_loop(self):
        """Record the most CPU time that the event loop spends between two turns of this task."""
        while True:
            began_s = time.thread_time()
            await asyncio.sleep(0.02)
            self.held_s = max(self.held_s, time.thread_time() - began_s)

    @contextmanager
    def stage(self, name):
        began_s = time.process_time()
        yield
        self.seconds[name] = self.seconds.get(name, 0) + time.process_time() - began_s

    async def read(self, tool, **arguments):
        with self.stage("read"):
            result = await self.agent.read(tool, **arguments)
        assert "untrusted" in result, result
        assert not result["untrusted"].get("is_error"), result
        return result

    async def open_pages(self, *paths):
        with self.stage("console"):
            for path in paths:
                page = await self.console.get(path)
                assert page.status_code == 200, (path, page.status_code)

    async def run_command(self, *words):
        with self.stage("terminal"):
            done = await self.desk.asks(*words, as_json=False)
        assert done.stdout, done.stderr

    async def write(self, proposing, *, undo=True):
        """Await a proposal, look at it in the console and the terminal, run it, look again, and undo it."""
        with self.stage("propose"):
            status = await proposing
        assert status.get("state") == "AWAITING_APPROVAL", status
        command_id = status["command_id"]
        await self.open_pages("/", f"/approvals/{command_id}")
        await self.run_command("approve", command_id, "--show")
        with self.stage("run"):
            await recheck_ended(self.console.at, command_id)
            status = await self.agent.approve(status)
        assert status["state"] == "SUCCESS", status
        await self.open_pages(f"/commands/{command_id}")
        await self.run_command("status", command_id)
        if undo:
            with self.stage("undo"):
                status = await self.agent.undo(status)
            assert status["state"] == "SUCCESS", status


@asynccontextmanager
async def stopwatch(folder):
    """The home has the database `shop`, the site `blog`, the filesystem server `notes` and the server `files`."""
    (folder / "notes").mkdir(parents=True)
    async with busy_home(folder) as home:
        server = await asyncio.to_thread(installed, "mcp-servers", "mcp-server-filesystem")
        await home.desk.wrapped("notes", command=[server, folder / "notes"])
        (home.desk.home / f"operators/{LIMITED_APPROVER}.pem").unlink()  # so that the administrator approves
        async with home.agent() as agent, home.console() as console:

            async def send(name, arguments):
                request = {"id": 1, "method": "tools/call", "params": {"name": name, "arguments": arguments}}
                message = parse_message(json.dumps({"jsonrpc": "2.0", **request}).encode())
                return await agent.send(name, message.params["arguments"])

            watch = Stopwatch(folder, home.desk, ConnectorAgent(home.desk, send, agent.tools), console)
            watching = asyncio.create_task(watch.watch_loop())
            try:
                yield watch
            finally:
                watching.cancel()
