"""Runs a connector in this process, through the real gateway, journal and worker."""

import contextlib
import json

import tomlkit

from server.app import open_installation
from server.configuration.loader import load_config
from server.gateway.tools import IncomingToolCall
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.administration import issue
from tests.support.desk import furnish
from tests.system.integration.plans.conftest import Planner, call

__all__ = ["ConnectorAgent", "call", "connected", "connector_home", "message"]


def connector_home(home, secrets=None, **systems):
    """Return the desk of a new home with one `[intent.NAME]` for each keyword.

    `secrets` maps file names to their text, as in connector_home(path, {"key": "abc"}, shop={"token_file": "key"}).
    """
    home.mkdir(parents=True, exist_ok=True)
    settings = furnish(home, installation="test", url="", smtp_port=1).settings
    own = tomlkit.dumps({"engine": {"sweep_s": 0.05}, "intent": systems})
    settings.write_text(settings.read_text().partition("[site.blog]")[0] + own)
    for name, text in (secrets or {}).items():
        (home / name).touch(mode=0o600)
        (home / name).write_text(text)
    desk = WrapDesk(home)
    desk.create_journal()
    return desk


class ConnectorAgent(Planner):
    """`read`, `propose`, `run`, `plan` and `run_plan` take tool names such as "shop_sql"."""

    async def propose_undo(self, status):
        undo = await self.send("propose_undo", {"command_id": status["command_id"], "wait_seconds": 20})
        return await self.settled(undo) if undo.get("next_action") == "wait" else undo

    async def undo(self, status):
        return await self.approve(await self.propose_undo(status))

    async def approve(self, status):
        """Approve a waiting command, and return its status once it has ended or needs a person."""
        await self.desk.approve(status)
        return await self.settled(status)

    async def page(self, status):
        """Return what `remit approve` shows, as JSON text."""
        shown = await self.desk.asks("approve", status["command_id"], "--show")
        return json.dumps(shown.document, ensure_ascii=False)


@contextlib.asynccontextmanager
async def connected(desk, *token_options, watch=False):
    async with desk.serving("--uses", "200", *token_options, watch=watch) as agent:
        yield ConnectorAgent(desk, agent.send, agent.tools, agent.installation)


@contextlib.asynccontextmanager
async def another_agent(desk, name):
    """Yield an agent with a gateway of its own, and no worker."""
    token = desk.home / "tokens" / name
    (intent,) = load_config(desk.home).settings.intent
    options = ("--intent", intent, "--repeat", "--allow-rules", "--uses", "1000", "--out", str(token))
    await issue(desk, "--agent", name, *options)
    async with open_installation(load_config(desk.home, token_file=token)) as at:
        tools = at.tools()

        async def send(tool, given):
            done = await tools.call(
                IncomingToolCall(name=tool, arguments=given, caller=at.token_file(), envelope=given)
            )
            return done.result.model_dump(mode="json", exclude_none=True)

        yield ConnectorAgent(desk, send, {})


def message(status):
    """Return the system's explanations of a failed call."""
    return " ".join(each["text"] for each in status.get("untrusted", {}).get("messages", ()))
