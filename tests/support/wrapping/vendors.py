"""A vendor's MCP server in front of a mock of its back end, wrapped with default settings."""

import contextlib
import re
from dataclasses import dataclass

from tests.server.console.visitor import text
from tests.server.setup.wrapping.console import diff_of, operating
from tests.server.setup.wrapping.profiled import approved, serving, undo


@dataclass
class Proposal:
    status: dict
    page: str
    diff: list

    def lines(self, sign):
        return "\n".join(line for line in self.diff if line.startswith(sign)).replace("[", "").replace("]", "")


@dataclass
class Session:
    agent: object
    operator: object

    async def propose(self, tool, **arguments):
        status = await self.agent.propose(f"work_{tool}", arguments)
        assert status.get("state") == "AWAITING_APPROVAL", status
        page = await self.operator.proposal(status)
        return Proposal(status, " ".join(text(page).split()), diff_of(page))

    async def approve(self, proposal):
        return await approved(self.agent, proposal.status)

    async def download(self, proposal):
        """Return the copy of the object that a deletion saves."""
        page = await self.operator.proposal(proposal.status)
        link = re.search(r'href="([^"]*/deleted[^"]*)"', page.text)
        assert link, proposal.page
        return (await self.operator.get(link[1])).text

    async def undo(self, done):
        return await undo(self.agent, done)


async def wrap(desk, monkeypatch, api):
    """Pass each variable by its name, as the vendors' instructions do."""
    options = []
    for name, value in api.variables.items():
        monkeypatch.setenv(name, value)
        options += ["--env", name]
    await desk.wrapped("work", *options, command=api.command())


@contextlib.asynccontextmanager
async def working(desk):
    async with serving(desk) as agent, operating(desk) as operator:
        yield Session(agent, operator)
