"""Reads the console's pages of an upkeep command, as an editor does."""

import re

import httpx

from server.console.app import console_app
from tests.server.console.visitor import Visitor, text
from tests.server.setup.wrapping.conftest import _SERVING

_FOLDED = re.compile(r'<details class="exact-values">.*?</details>', re.DOTALL)


async def html_of(agent, path):
    """Return a page without its folded exact values."""
    visitor = Visitor(console_app(_SERVING[agent.desk.home][0]))
    await visitor.logs_in()
    page = await visitor.get(path)
    assert page.status_code == 200, page.text
    return _FOLDED.sub("", page.text)


async def read(agent, path):
    return text(httpx.Response(200, text=await html_of(agent, path)))


async def approval_page(agent, status):
    return await read(agent, f"/approvals/{status['command_id']}")


def worded(step):
    """Return the names of the objects below each heading of a preview."""
    return {each.heading: [item.name for item in each.items] for each in step.preview.changes.wording}
