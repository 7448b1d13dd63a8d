"""Makes an agent's changes, and undoes them all from the command line."""

import asyncio
import contextlib
import shlex

from execution.core.states import Blocker
from tests.adapters.database.wrapping import change
from tests.support.connectors import ConnectorAgent, call
from tests.support.overrides import last_values


def sql_call(statement, rows=1):
    return call("shop_sql", **change(statement, rows))


def reasons(work):
    return {stay["command_id"]: stay["reason"] for stay in work["stays"]}


def values(work, command_id):
    (stay,) = (each for each in work["stays"] if each["command_id"] == command_id)
    return [(each["earlier"], each["written"], each["present"]) for each in stay["values"]]


def changed_lines(shown):
    return [line for line in shown["diff"].split("\n")[2:] if line.startswith(("-", "+"))]


class Operator:
    """A person at the terminal. Results are the `agent_undo` of `remit status --json`."""

    def __init__(self, desk, at):
        self.desk = desk
        self.at = at

    async def asks(self, *options):
        return await self.desk.asks(*last_values("undo", "--agent", "writer", "--since", "12h", *options))

    async def proposes(self, *options):
        return await self._sorted(await self.asks(*options))

    async def proposes_rest(self, work):
        return await self._sorted(await self.desk.asks(*shlex.split(work["rest"])[1:]))

    async def finishes(self, work):
        """Approve the undo, unless everything stays."""
        return work if work["stage"] == "stopped" else await self.approves(work)

    async def finishes_rest(self, work):
        proposed = await self.desk.asks(*shlex.split(work["rest"])[1:])
        if proposed.code and proposed.error == "nothing_to_undo":
            return {"stays": proposed.document["stays"], "rest": None}
        return await self.finishes(await self._sorted(proposed))

    async def _sorted(self, proposed):
        assert proposed.code == 0, proposed.stdout
        return await self._wait(proposed.document, lambda root: Blocker.AWAITING_APPROVAL in root.blocked_by)

    async def signs(self, work):
        await self.desk.approve({"command_id": work["command_id"], "state": "AWAITING_APPROVAL"})

    async def approves(self, work):
        await self.signs(work)
        return await self.result(work)

    async def result(self, work):
        return await self._wait(work, lambda root: False)

    async def reads(self, verb, work, *options):
        return (await self.desk.asks(verb, work["command_id"], *options, as_json=False)).stdout

    async def _wait(self, work, is_ready):
        async with asyncio.timeout(240):
            while True:
                root = (await self.at.status.saga(work["command_id"])).root
                if root.is_terminal or is_ready(root):
                    return (await self.desk.asks("status", root.command_id)).document["agent_undo"]
                await asyncio.sleep(0.1)


class Bot(ConnectorAgent):
    """Each method makes an approved change, and returns its command's ID."""

    async def does(self, tool, arguments):
        return _succeeded(await self.run(tool, arguments))

    async def sql(self, statement, rows=1):
        return await self.does("shop_sql", change(statement, rows))

    async def plans(self, *calls):
        """Return the IDs of the calls."""
        view = await self.installation.status.view(_succeeded(await self.run_plan(*calls)))
        return [each.command_id for each in view.group.calls]

    async def publishes(self, **arguments):
        proposed = await self.settled(await self.send("propose_publish", arguments))
        return _succeeded(await self.approve(proposed))

    async def edits(self, post_id, **fields):
        found = await self.send("query_command_status", {"post": str(post_id)})
        return await self.publishes(**found["edit"]["arguments"], **fields)

    @property
    def operator(self):
        return Operator(self.desk, self.installation)


def _succeeded(status):
    assert status["state"] == "SUCCESS", status
    return status["command_id"]


@contextlib.asynccontextmanager
async def working(desk, *token_options, token=True):
    async with desk.serving("--uses", "900", *token_options, token=token) as agent:
        yield Bot(desk, agent.send, agent.tools, agent.installation)
