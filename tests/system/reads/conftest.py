"""A home with its gateway and worker in this process, and a site on which people have already written."""

import asyncio
import contextlib
import time

import httpx
import pytest

from execution.bus.memory import MemoryBus
from execution.intents.reads.runner import ReadRunner
from server.app import open_installation
from server.configuration.loader import load_config
from server.gateway.tools import IncomingToolCall
from server.intents.ports import build_adapters
from server.simulation.sandbox.running import Sandbox
from tests.support.desk import furnish
from tests.support.overrides import last_values


class Newsroom:
    def __init__(self, desk, person, stack):
        self.desk, self.person, self.stack = desk, person, stack
        self.token_file = desk.home / "tokens/writer"

    async def remit(self, line):
        done = await self.desk.asks(*line.split())
        assert done.code == 0, done.stdout
        return done.document

    async def token(self, options="", agent="writer"):
        line = f"token issue --agent {agent} --uses 20 --open 20 --out {self.token_file} {options}"
        return await self.remit(" ".join(last_values(*line.split())))

    async def start(self, *, has_worker=True):
        self.at = await self.stack.enter_async_context(
            open_installation(load_config(self.desk.home, token_file=self.token_file))
        )
        outside = build_adapters(self.at)
        self.stack.push_async_callback(outside.aclose)
        self.worker = self.at.worker(outside.ports, MemoryBus())
        self.tools, self.runner = self.at.tools(self.worker.wake), ReadRunner(self.worker.env, outside.ports)
        self.stop_reading = asyncio.Event()
        for work in (self.worker.run(asyncio.Event()), self.runner.run(self.stop_reading)) if has_worker else ():
            task = asyncio.create_task(work)
            self.stack.push_async_callback(asyncio.wait, {task})
            self.stack.callback(task.cancel)

    async def call(self, tool, arguments):
        call = IncomingToolCall(name=tool, arguments=arguments, caller=self.at.token_file(), envelope=arguments)
        return (await self.tools.call(call)).result.model_dump(mode="json", exclude_none=True)

    async def query(self, **arguments):
        return await self.call("query_command_status", arguments)

    async def propose(self, **arguments):
        return await self.settled(await self.call("propose_publish", arguments))

    async def settled(self, status):
        async with asyncio.timeout(120):
            while status.get("next_action") == "wait":
                status = await self.query(command_id=status["command_id"], wait_seconds=20)
        return status

    async def publish(self, **arguments):
        proposed = await self.propose(**arguments)
        assert proposed.get("state") == "AWAITING_APPROVAL", proposed
        command, key = proposed["command_id"], self.desk.home / "operators/olivia.pem"
        await self.remit(f"approve {command} --hash {proposed['approval']['content_hash']} --operator-key {key}")
        done = await self.settled(await self.query(command_id=command))
        assert done["state"] == "SUCCESS", done
        return done

    async def write(self, path="posts", **fields):
        """Create or change something as a person would."""
        defaults = {"status": "publish"} if path in ("posts", "pages") else {}
        return (await self.person.post(path, json=defaults | fields)).raise_for_status().json()


@contextlib.asynccontextmanager
async def newsroom(home, url, user, password, site_settings="", *, is_started=True):
    desk = furnish(home, installation="test", url=url, smtp_port=1, user=user)
    desk.settings.write_text(desk.settings.read_text().partition("[publications]")[0])
    desk.rewrite("[site.blog]", f"[site.blog]\n{site_settings}")
    (home / "secrets/blog.password").write_text(password)
    async with contextlib.AsyncExitStack() as stack:
        person = httpx.AsyncClient(base_url=f"{url}/wp-json/wp/v2/", auth=(user, password), timeout=60, trust_env=False)
        room = Newsroom(desk, await stack.enter_async_context(person), stack)
        desk.create_journal()
        room.issued = await room.token("--site blog")
        if is_started:
            await room.start()
        yield room


@pytest.fixture
async def room(tmp_path):
    sandbox = Sandbox(tmp_path / "sandbox.db", time.time)
    await sandbox.start()
    try:
        async with newsroom(tmp_path, sandbox.url, "editor1", "sandbox-editor1") as made:
            made.sandbox = sandbox
            yield made
    finally:
        await sandbox.stop()


@pytest.fixture
async def real_room(tmp_path, wordpress):
    editor = wordpress.users["editor"]
    async with newsroom(tmp_path, wordpress.url, editor.login, editor.application_password) as made:
        yield made


@pytest.fixture(params=["room", pytest.param("real_room", marks=pytest.mark.services)])
def any_room(request):
    return request.getfixturevalue(request.param)
