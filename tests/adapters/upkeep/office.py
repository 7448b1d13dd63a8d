"""An agent that writes articles and does upkeep on a real WordPress, and the person who approves both."""

import contextlib
import re
from datetime import UTC, datetime, timedelta

from server.console.app import console_app
from server.operations.approvals.articles.draft_check import check_draft
from tests.server.console.visitor import Visitor, forms, text
from tests.server.setup.wrapping.conftest import QuickApprover
from tests.support.wordpress.correcting import report_worker
from tests.system.editorial.steps import new_article
from tests.system.reads.conftest import newsroom

_UPKEEP = '\n[engine]\nsweep_s = 0.05\n[intent.blog_upkeep]\nconnector = "upkeep"\nfor_site = "blog"\n'
BLAMES_EDITOR = re.compile(r"an editor (made|changed|added|removed)|changed in WordPress|corrected in|was saved", re.I)


def next_week():
    return (datetime.now(UTC) + timedelta(days=7)).isoformat()


@contextlib.asynccontextmanager
async def office_of(home, site):
    editor = site.users["editor"]
    settings = "create_categories = true"
    async with newsroom(home, site.url, editor.login, editor.application_password, settings, is_started=False) as room:
        room.desk.settings.write_text(room.desk.settings.read_text() + _UPKEEP)
        await room.token("--site blog --intent blog_upkeep,publish --unpublish --repeat --uses 900 --open 50")
        await room.start()
        await report_worker(room)
        console = Visitor(console_app(room.at))
        await console.logs_in()
        yield Office(room, console)


class Office:
    """Each method takes and returns the status of a command."""

    def __init__(self, room, console):
        self.room, self.console = room, console
        self._calls = 0

    async def article(self, **arguments):
        return await self.room.propose(**new_article(**arguments))

    async def edit(self, post_id, **changes):
        found = await self.room.query(post=str(post_id))
        return await self.room.propose(**found["edit"]["arguments"], **changes)

    async def upkeep(self, tool, **arguments):
        self._calls += 1
        given = {"arguments": arguments, "request_id": f"chore-{self._calls}"}
        return await self.room.settled(await self.room.call(f"propose_blog_upkeep_{tool}", given))

    async def tidy(self, tool, **arguments):
        return await self.apply(await self.upkeep(tool, **arguments))

    async def undo(self, status):
        proposed = await self.room.desk.asks("undo", status["command_id"])
        return await self.status(proposed.document) if "command_id" in proposed.document else proposed.document

    async def status(self, status):
        return await self.room.settled(await self.room.query(command_id=status["command_id"]))

    async def saga(self, status):
        return await self.room.at.status.saga(status["command_id"])

    async def corrected_fields(self, status):
        return (await self.room.at.status.view(status["command_id"])).editor_changes

    async def page(self, status):
        """Open the link of a waiting command, which must offer a decision, and return its text."""
        path = f"/approvals/{status['command_id']}"
        page = await self.console.get(path)
        assert {path, f"{path}/preview"} & {form.action for form in forms(page)}, text(page)
        return text(page)

    async def history(self, status):
        page = await self.console.get(f"/commands/{status['command_id']}")
        assert page.status_code == 200
        return text(page)

    async def approve(self, status):
        """Approve, after a new preview if the page asks for one."""
        path = f"/approvals/{status['command_id']}"
        page = await self.console.get(path)
        if path not in [form.action for form in forms(page)]:
            await self.console.submit(page, f"{path}/preview")
            status = await self.status(status)
            if status["done"]:
                return status
            await self.page(status)
        await QuickApprover(self.room.desk, self.room.at).approve(await self.status(status))
        return await self.status(status)

    async def apply(self, status):
        assert status.get("state") == "AWAITING_APPROVAL", status
        done = await self.approve(status)
        assert done["state"] == "SUCCESS", done
        return done

    async def reject(self, status):
        page = await self.console.get(f"/approvals/{status['command_id']}")
        await self.console.does(page, "reject", subject=status["command_id"])
        return await self.status(status)

    async def advice(self, status):
        """Return what `remit why` advises, and the commands that it says to undo."""
        advice = (await self.room.desk.asks("why", status["command_id"])).document["next"]
        return advice, re.findall(r"remit undo (cmd_\w+)", advice)

    async def post_id(self, status, step="CREATE_WORDPRESS_DRAFT"):
        return int((await self.saga(status)).find_part(step).external_resource_id)

    async def post(self, post_id):
        return (await self.room.person.get(f"posts/{post_id}?context=edit")).json()

    async def renew(self, *statuses):
        """Do what the worker's periodic check of waiting drafts does."""
        for status in statuses:
            assert await check_draft(self.room.at, await self.saga(status), "olivia")
