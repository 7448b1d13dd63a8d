"""A home with the token that `remit up` issues. Its gateway and worker run in the test's process."""

import asyncio
import contextlib
import re

from execution.bus.memory import MemoryBus
from execution.intents.reads.runner import ReadRunner
from server.app import open_installation
from server.cli.options import acting_operator
from server.cli.run.renewal import TokenRenewal
from server.configuration.loader import load_config
from server.configuration.roles import OperatorVerb
from server.gateway.tools import IncomingToolCall
from server.intents.ports import build_adapters
from tests.support.desk import furnish


def home_with(folder, url="", **intents):
    """Return the desk of a home that has only these declared intents."""
    desk = furnish(folder, installation="test", url="", smtp_port=1)
    text = desk.settings.read_text().partition("[site.blog]")[0] + "[engine]\nsweep_s = 0.05\n"
    for name, declaration in intents.items():
        (folder / f"{name}.toml").write_text(f'name = "{name}"\n{declaration}\n[systems.api]\nurl = "{url}"\n')
        text += f'[intent.{name}]\nfile = "{name}.toml"\n'
    desk.settings.write_text(text)
    return desk


def advised(answer):
    """Return the arguments that a response says to add."""
    found = re.findall(r'(\w+)="?(\w+)', answer.get("to_repeat") or answer["fix"])
    return {name: int(value) if value.isdigit() else value for name, value in found}


class Session:
    def __init__(self, desk, at):
        self.desk, self.at, self.tools = desk, at, at.tools()

    async def become(self, agent, **options):
        renewal = TokenRenewal(
            who=acting_operator(self.at, None, OperatorVerb.TOKEN_ISSUE), agent=agent, ttl_s=900, **options
        )
        await renewal.choose_decision(None, new=False, days=1)
        await renewal.check()
        assert renewal.problem is None
        renewal.file.replace(self.desk.home / "tokens/current")

    async def call(self, tool, /, **arguments):
        waits = tool.startswith("propose_") or "command_id" in arguments
        given = {"wait_seconds": 20, **arguments} if waits else arguments
        done = await self.tools.call(
            IncomingToolCall(name=tool, arguments=given, caller=self.at.token_file(), envelope=given)
        )
        return done.result.model_dump(exclude_none=True)

    async def remit(self, *words):
        done = await self.desk.asks(*words)
        assert done.code == 0, done.stdout
        return done.document

    async def approve(self, command, wait_seconds=20):
        shown, key = await self.remit("approve", command, "--show"), str(self.desk.home / "operators/olivia.pem")
        await self.remit("approve", command, "--hash", shown["content_hash"], "--operator-key", key)
        return await self.call("query_command_status", command_id=command, wait_seconds=wait_seconds)

    async def run(self, tool, /, **arguments):
        """Propose, approve, and return the final status."""
        proposed = await self.call(tool, **arguments)
        assert proposed.get("state") == "AWAITING_APPROVAL", proposed
        return await self.approve(proposed["command_id"])


@contextlib.asynccontextmanager
async def session(desk, **options):
    migrated = await desk.asks("migrate")
    assert migrated.code == 0, migrated.stdout
    async with open_installation(load_config(desk.home, token_file=desk.home / "tokens/current")) as at:
        made, outside, stop = Session(desk, at), build_adapters(at), asyncio.Event()
        await made.become("writer", **options)
        worker = at.worker(outside.ports, MemoryBus())
        task = asyncio.create_task(worker.run(stop, grace_s=1))
        reading = asyncio.create_task(ReadRunner(worker.env, outside.ports).run(stop))
        try:
            yield made
        finally:
            stop.set()
            await task
            reading.cancel()
            await asyncio.wait([reading])
            await outside.aclose()
