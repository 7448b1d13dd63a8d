import asyncio
import contextlib
from dataclasses import dataclass

import pytest
import tomlkit

from capabilities.keys import load_operator_key
from execution.bus.memory import MemoryBus
from execution.intents.reads.runner import ReadRunner
from server.app import open_installation
from server.cli.main import run
from server.configuration.loader import load_config
from server.gateway.tools import IncomingToolCall
from server.intents.ports import worker_systems
from server.jobs.server_checks import ServerWatch
from server.operations.approvals import approvals
from tests.server.setup.wrapping.listings import remembered_listings
from tests.support.administration import issue
from tests.support.desk import Desk, Finished, _captured, _text

_SERVING = {}
"""The open installation of each home that is being served, with the files that it was loaded from."""


class QuickApprover:
    """Approves without starting the command line, which loads the whole home each time."""

    def __init__(self, desk, at):
        self.at, self.key = at, load_operator_key(next(desk.home.glob("operators/*.pem")))

    async def approve(self, status):
        assert status.get("state") == "AWAITING_APPROVAL", status
        self.shown = shown = await approvals.load_pending_approval(self.at, status["command_id"])
        signature = approvals.sign_with_local_key(shown, self.key)
        await approvals.approve(self.at, shown, shown.approval.content_hash, self.key.name, signature)


class WrapDesk(Desk):
    def wrap(self, *words, command=()):
        """The options must come before the server's command."""
        with _captured() as (out, err):
            code = run(["wrap", *words, "--home", str(self.home), "--json", "--", *map(str, command)])
            out.flush()
            err.flush()
            return Finished(int(code), _text(out), _text(err))

    def modes(self, *words, command=()):
        done = self.wrap(*words, "--yes", command=command)
        assert done.code == 0, done.stdout
        return {tool["name"]: tool["mode"] for tool in done.document["tools"]}

    async def wrapped(self, *words, command=()):
        """Wrap a server as the setup of a test. Use `wrap` or `modes` if wrapping is the subject."""
        with remembered_listings():
            return await asyncio.to_thread(self.modes, *words, command=command)

    def edit(self, server, tool, **keys):
        file = self.home / f"intents/{server}.toml"
        document = tomlkit.parse(file.read_text())
        document["tools"][tool].update(keys)
        file.write_text(tomlkit.dumps(document))

    async def approve(self, status):
        """Use `remit approve`, unless this process has the home open with its current configuration."""
        at, loaded = _SERVING.get(self.home, (None, None))
        if loaded == self._configuration():
            await QuickApprover(self, at).approve(status)
            return
        assert status["state"] == "AWAITING_APPROVAL", status
        shown = (await self.asks("approve", status["command_id"], "--show")).document
        signed = ("--hash", shown["content_hash"], "--operator-key", str(next(self.home.glob("operators/*.pem"))))
        assert (await self.asks("approve", status["command_id"], *signed)).code == 0

    def _configuration(self):
        return [file.read_bytes() for file in (self.settings, *sorted(self.home.glob("intents/*.toml")))]

    @contextlib.asynccontextmanager
    async def serving(self, *options, token=True, watch=False):
        """Yield an agent. The gateway and a worker run in this process. Without `token`, the saved one is used.

        With `watch`, a failed call makes the worker check its system and record the condition.
        """
        if token:
            await issue(self, "--intent", ",".join(load_config(self.home).settings.intent), "--repeat", *options)
        async with open_installation(load_config(self.home, token_file=self.home / "tokens/writer")) as at:
            tools, outside, stop = at.tools(), worker_systems(at), asyncio.Event()
            worker = at.worker(outside.ports, MemoryBus())

            async def send(name, given):
                done = await tools.call(
                    IncomingToolCall(name=name, arguments=given, caller=at.token_file(), envelope=given)
                )
                return done.result.model_dump(mode="json", exclude_none=True)

            working = asyncio.create_task(worker.run(stop, grace_s=1))
            jobs = [asyncio.create_task(ReadRunner(worker.env, outside.ports).run(stop))]
            if watch:
                checks = ServerWatch(at, outside.ports, is_passive=True)
                worker.env.pace.on_result = checks.notice_result
                jobs.append(asyncio.create_task(checks.run()))
            _SERVING[self.home] = at, self._configuration()
            try:
                yield Agent(
                    self, send, {text.name: text for text in tools.texts_for(at.token_file())}, at, outside.ports
                )
            finally:
                _SERVING.pop(self.home, None)
                stop.set()
                await working
                for job in jobs:
                    job.cancel()
                await asyncio.wait(jobs)
                await outside.aclose()


@dataclass
class Agent:
    desk: WrapDesk
    send: object
    tools: dict
    installation: object = None
    ports: object = None

    async def read(self, tool, /, **arguments):
        return await self.send(f"query_{tool}", {"arguments": arguments})

    async def propose(self, tool, arguments, **options):
        status = await self.send(f"propose_{tool}", {"arguments": arguments, "wait_seconds": 20, **options})
        return await self.settled(status) if status.get("next_action") == "wait" else status

    async def settled(self, status):
        for _ in range(9):
            status = await self.send("query_command_status", {"command_id": status["command_id"], "wait_seconds": 20})
            if status["next_action"] != "wait":
                return status
        pytest.fail(f"the command did not settle: {status}")

    async def run(self, tool, arguments, **options):
        await self.desk.approve(status := await self.propose(tool, arguments, **options))
        return await self.settled(status)


def output(status):
    return status["untrusted"]["results"]["call"]["output"]


@pytest.fixture
def desk(tmp_path):
    return WrapDesk(tmp_path / "home")
