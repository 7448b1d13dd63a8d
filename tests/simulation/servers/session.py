"""An agent and an approver on a home that wraps one generated server with default settings."""

import asyncio
import contextlib
import io
import json

from rich.console import Console

from execution.store.commands.saved_values import load_observation
from server.cli.approvals.approve import _render_proposal
from server.operations.approvals import approvals
from tests.server.setup.wrapping.conftest import QuickApprover
from tests.simulation.servers.api import Api
from tests.simulation.servers.habits import Habit
from tests.simulation.servers.page import Page, joined_lines
from tests.simulation.servers.server import READS

NAME = "system"
PAUSE_S = 40
"""How long the approver takes. All trials must end within the 15 minutes of the agent's token."""
WAITS_S = (1.5, 2, 4, 15, 60, 120, 200)
"""The pauses between an agent's status queries."""


def set_up(desk, server):
    if server.has(Habit.HTTP_API):
        description = desk.home.with_name("openapi.json")
        description.write_text(json.dumps(Api(server).description()))
        desk.modes(NAME, "--openapi", str(description), "--operation", "*", *_api_pairs(server))
    else:
        desk.modes(NAME, *_operators_answers(server), command=["true"])
    limits = ("--uses", "900", "--open", "50", "--out", str(desk.home / "tokens/writer"))
    issued = desk.remit("token", "issue", "--agent", "writer", "--intent", NAME, *limits)
    assert issued.code == 0, issued.stdout


def _operators_answers(server):
    """Remit takes no tool for a read unless the server marks it, or the operator names it."""
    for tool in server.tools():
        action = server.action_of(tool["name"])
        if action in READS and not server.marks_reads:
            yield from ("--read", tool["name"])
        if _has_chosen_read(server, action):
            yield from ("--pair", f"{tool['name']}={server.read_for(action)}")


def _has_chosen_read(server, action):
    return action == "bulk" or (action not in READS and server.has(Habit.CHOSEN_READS))


def _api_pairs(server):
    """A list in an update's body may be a new value, so Remit has the operator say that the search takes it."""
    if not server.has(Habit.SELECTS):
        return
    selection = server.selection
    named = f"({selection.words}=body.{selection.words})" if selection.has_words and not selection.deletes else ""
    yield from ("--pair", f"{server.names.tools['bulk']}={server.read_for('bulk')}{named}")


@contextlib.asynccontextmanager
async def open_session(desk, clock):
    async with desk.serving(token=False) as agent:
        yield Session(agent, QuickApprover(desk, agent.installation), clock)


class Session:
    """Each method that returns a status waits until the command has ended or needs a person."""

    def __init__(self, agent, approver, clock):
        self.agent = agent
        self.approver = approver
        self.clock = clock
        self.lines = []

    def log(self, text):
        self.lines.append(text)

    def let_time_pass(self):
        self.clock.elapsed_s += PAUSE_S

    async def propose(self, tool, arguments):
        self.log(f"The agent proposes {tool} {arguments}")
        return await self._settled(await self._send(f"propose_{NAME}_{tool}", arguments=arguments))

    async def run(self, tool, arguments):
        """Make a call at once, as a read or with an approval, whichever the setup has chosen for its tool."""
        name = next(name for name in self.agent.tools if _plain(name).endswith(_plain(NAME + tool)))
        self.log(f"The agent calls {name} {arguments}")
        if name.startswith("query_"):
            await self.agent.send(name, {"arguments": arguments})
            return
        status = await self.approve(await self._settled(await self._send(name, arguments=arguments)))
        assert status["state"] == "SUCCESS", status

    async def propose_undo(self, status):
        self.log("The agent proposes the undo")
        return await self._settled(await self._send("propose_undo", command_id=status["command_id"]))

    async def page(self, status):
        installation = self.agent.installation
        shown = await approvals.load_pending_approval(installation, status["command_id"])
        _, screen = await _render_proposal(installation, shown, full=False, run_at_ms=None)
        console = Console(file=io.StringIO(), width=1_000, color_system=None)
        console.print(*screen)
        text = "\n".join(line.rstrip() for line in console.file.getvalue().splitlines() if line.strip())
        self.log(text)
        return Page(joined_lines(text), [line for lines in shown.cautions().values() for line in lines])

    async def approve(self, status):
        await self.approver.approve(status)
        return await self._settled(status | {"next_action": "wait"})

    async def approve_if_waiting(self, status):
        """A switch can end a command while it waits."""
        now = await self._send("query_command_status", command_id=status["command_id"])
        if now["state"] == "AWAITING_APPROVAL":
            return await self.approve(status)
        return await self._settled(now)

    async def observed_diff(self, status):
        """Return what people are shown of the readings around the write, or None."""
        observation = await self.agent.installation.store.read(
            lambda conn: load_observation(conn, status["command_id"])
        )
        if observation is None:
            return None
        self.log(f"Observed:\n{observation['diff']}")
        return observation["diff"]

    async def _send(self, tool, **arguments):
        return await self.agent.send(tool, arguments | {"wait_seconds": 0})

    async def _settled(self, status):
        for wait_s in WAITS_S:
            if status.get("next_action") != "wait":
                break
            await asyncio.sleep(wait_s)
            status = await self._send("query_command_status", command_id=status["command_id"])
            assert "state" in status, status
        shown = ("state", "verified", "say_to_user", "warnings", "problems", "code", "fix")
        self.log(f"Status: { ({name: status[name] for name in shown if name in status}) }")
        return status


def _plain(name):
    return name.replace("_", "").lower()
