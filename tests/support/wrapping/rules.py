"""Adds approval rules for wrapped tools, from the command line and from the console."""

import asyncio
import contextlib
import re

import pytest

from server.app import open_installation
from server.cli.run.renewal import TokenRenewal
from server.configuration.loader import load_config
from server.configuration.roles import OperatorVerb
from server.console.app import console_app
from server.endpoints.http_server import bind, serve
from server.operations.access.signing import acting_with_key
from server.permissions.operators import operator_with_key
from tests.server.console.visitor import Visitor
from tests.support.overrides import last_values
from tests.testbeds.tools_mcp import Upstream, tool

TEXT = {"type": "string"}
DONE, WAITS = "SUCCESS", "AWAITING_APPROVAL"


@pytest.fixture
def upstream(desk, tmp_path):
    made = Upstream(
        tmp_path / "server",
        tool("write", {"path": TEXT, "content": TEXT, "backupPath": TEXT}, required=["path"]),
        tool("move", {"source": TEXT, "destination": TEXT}, required=["source", "destination"]),
        tool("wipe"),
    )
    desk.modes("files", command=made.command)
    return made


@contextlib.asynccontextmanager
async def serving_like_up(desk):
    """Yield an agent whose token was made as by `remit up` without options."""
    async with open_installation(load_config(desk.home)) as at:
        who = acting_with_key(at, None, OperatorVerb.TOKEN_ISSUE)
        renewal = TokenRenewal(who=who, agent="writer", ttl_s=900, allow_short_rules=True, lifts_limits=True)
        await renewal.choose_decision(None, new=True, days=1)
        await renewal.check()
    async with desk.serving(token=False) as agent:
        yield agent


async def add(desk, *options, name="rule", count=9):
    return await desk.asks(*last_values("rule", "add", name, "--count", str(count), *options))


async def states(agent, *calls):
    return [(await agent.propose(f"files_{name}", arguments))["state"] for name, arguments in calls]


@contextlib.asynccontextmanager
async def logged_in(desk):
    async with open_installation(config := load_config(desk.home)) as at:
        made = Visitor(console_app(at))
        await made.logs_in(key=operator_with_key(config, None))
        yield made


@contextlib.asynccontextmanager
async def console_with_passkey(desk, window):
    with bind("127.0.0.1", 0) as listener:
        port, stop = listener.getsockname()[1], asyncio.Event()
        desk.rewrite(f"port = {load_config(desk.home).settings.console.port}\n", f"port = {port}\n")
        async with open_installation(load_config(desk.home)) as at:
            task = asyncio.create_task(serve(console_app(at), listener, stop))
            try:
                await window.open((await desk.asks("login")).document["url"])
                await window.press("#enroll button")
                await window.find(".told")
                await window.press(".who button")  # a session from a login link signs with the key file
                await window.press("#passkey-login button")
                await window.find("[data-passkey]")
                yield f"http://remit.localhost:{port}"
            finally:
                await window.open("about:blank")
                stop.set()
                await task


async def choose(visitor, status, **fields):
    """Send the form for similar calls. Returns the response."""
    path = f"/approvals/{status['command_id']}"
    return await visitor.submit(
        await visitor.get(path), f"{path}/similar", **{"lifetime": "3600", "count": "20", **fields}
    )


async def sign(visitor, prepared, **replaced):
    page = await visitor.get(path := prepared.json()["go"])
    messages = re.findall(r'data-message="([^"]+)" data-signature-name="([^"]+)"', page.text)
    signatures = {name: visitor.signature(message)["signature"] for message, name in messages}
    return await visitor.submit(page, path, **signatures | replaced)


async def rules(desk):
    return (await desk.asks("rule", "ls")).document["rules"]


async def approve_similar(desk, status, content_hash=None):
    shown = (await desk.asks("approve", status["command_id"], "--show")).document
    signed = (
        "--hash",
        content_hash or shown["content_hash"],
        "--operator-key",
        str(*desk.home.glob("operators/*.pem")),
    )
    return await desk.asks("approve", status["command_id"], *signed, "--allow-similar")
