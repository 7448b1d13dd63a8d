"""What the console and the terminal say about an edit and its undo."""

import re

import pytest

from server.console.app import console_app
from tests.server.console.visitor import Visitor, text
from tests.support.wordpress.editing import Site
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import applied, new_article


async def test_a_tag_that_stays_is_not_struck_out(room):
    article = new_article(tags=["autumn", "plums"])
    await applied(room, await room.propose(**article))
    edit = await room.propose(**article | {"version": 2, "tags": ["plums", "lowsugar"]})

    async def struck(status):
        page, _ = await Site(room).screens(status)
        return re.findall("autumn|plums|lowsugar", " ".join(re.findall(r"<del\b[^>]*>(.*?)</del>", page, re.DOTALL)))

    assert await struck(edit) == ["autumn"]
    await applied(room, edit)
    assert await struck(await room.propose(undo=edit["command_id"])) == ["lowsugar"]


@pytest.mark.services
async def test_a_slug_edit_and_its_undo_are_described_as_they_are(real_room):
    site = Site(real_room)
    slug = fresh_name()
    proposed = await site.edit(await site.post(title="Fig jam", content="<p>Figs</p>"), slug=slug)
    page, terminal = await site.screens(proposed)
    await site.approve(proposed)

    visitor = Visitor(console_app(real_room.at))
    await visitor.logs_in()
    timeline = text(await visitor.get(f"/commands/{proposed['command_id']}"))
    printed = (await real_room.desk.asks("undo", proposed["command_id"], as_json=False)).stdout
    undo = await real_room.remit(f"undo {proposed['command_id']}")
    await site.status(undo)
    place = f"/approvals/{undo['command_id']}"
    await visitor.submit(await visitor.get(place), place)
    inbox = text(await visitor.get("/"))

    assert page.count("<dt>slug</dt>") == terminal.count(f"slug {slug}") == 1
    assert "Notifies" not in page
    assert "no automatic rollback" in timeline
    assert "point of no return" not in timeline
    assert 'Undo the edit of "Fig jam". To approve it' in " ".join(printed.split())
    assert "Approved “Fig jam” (undo)." in inbox
    assert (await site.status(undo))["state"] == "SUCCESS"
