"""The console of a home with wrapped servers, and what an operator does in its inbox."""

import contextlib
import html
import re

from capabilities.keys import load_operator_key
from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from tests.server.console.visitor import Visitor, forms
from tests.server.setup.wrapping.selections import key_file


class Operator(Visitor):
    async def selection(self, *statuses):
        """Return the inbox's form with these proposals selected and signed."""
        page = await self.get("/")
        fields = next(form for form in forms(page) if form.action == "/queue").fields
        for command_id in (status["command_id"] for status in statuses):
            found = re.search(f'name="approve-{command_id}" value="(.*?)" data-message="(.*?)"', page.text)
            fields[f"approve-{command_id}"] = found[1]
            fields[f"signature-{command_id}"] = self.signature(found[2])["signature"]
        return fields

    async def proposal(self, status):
        return await self.get(f"/approvals/{status['command_id']}")

    async def command(self, status):
        return await self.get(f"/commands/{status['command_id']}")

    async def approves(self, status):
        return (await self.submit(await self.proposal(status), f"/approvals/{status['command_id']}")).json()


@contextlib.asynccontextmanager
async def operating(desk):
    """Yield the home's operator, logged in."""
    async with open_installation(load_config(desk.home)) as at:
        operator = Operator(console_app(at), f"http://remit.localhost:{at.config.settings.console.port}")
        operator.at = at
        await operator.logs_in(key=load_operator_key(key_file(desk)))
        yield operator


def diff_of(page):
    """Return the lines of the page's diffs, with changed words in brackets."""
    lines = re.findall(r'<span class="(?:add|del|same)">(.*?)</span>', page.text)
    return [
        html.unescape(re.sub("</?b>", "", re.sub("<(?:ins|del)>(.*?)</(?:ins|del)>", r"[\1]", line))) for line in lines
    ]


def count_of(page):
    return int(re.search(r'id="count" class="count">(\d*)<', page.text)[1] or 0)
