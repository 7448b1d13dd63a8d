"""Notion's server as it is installed, in front of a mock of its API.

Each start of the server takes seconds, so one test runs several checks on the same server.
"""

import copy

import pytest

from tests.support.sampling import sampled
from tests.support.wrapping.vendors import working, wrap
from tests.testbeds.third_party.notion import Notion, rich_text

pytestmark = [pytest.mark.slow, pytest.mark.services]
# A property, what the call sends, a colleague's value, and what the page shows as replaced.
PROPERTIES = [
    ("Amount", {"number": 1500}, 1300, "1200"),
    ("Contact", {"email": "ben@example.com"}, "cy@example.com", "ann@example.com"),
    ("Stage", {"select": {"name": "Won"}}, {"name": "Lost"}, "Lead"),
    ("Due", {"date": {"start": "2027-06-01"}}, {"start": "2027-05-01", "end": "2027-05-09"}, "2027-05-01"),
    ("Notes", {"rich_text": rich_text("Call in June")}, rich_text("Do not call"), "Call in May"),
]
EDITS = {
    "replace_content": {"new_str": "# Plan\nCall in June"},
    "update_content": {"content_updates": [{"old_str": "May", "new_str": "June"}]},
}


async def test_notion(desk, monkeypatch):
    with Notion().serving() as notion:
        await wrap(desk, monkeypatch, notion)
        async with working(desk) as work:
            for row in sampled(PROPERTIES[::3], full=PROPERTIES):
                await check_property(work, notion, *row)
            await check_refused_write(work, notion)
            await check_trash(work, notion)
            for kind in EDITS:
                await check_content(work, notion, kind)
            await check_deleted_block(work, notion)
    assert notion.unknown == []


async def check_property(work, notion, name, sent, colleagues, replaced):
    page_id = notion.add_page()
    proposal = await work.propose("api_patch_page", page_id=page_id, properties={name: sent})
    assert "Acme renewal" in proposal.page
    assert replaced in proposal.lines("-"), proposal.diff
    notion.set_value(page_id, name, colleagues)
    before = copy.deepcopy(notion.value(page_id, name))
    assert (await work.approve(proposal))["error_code"] == "current_value_changed", name
    assert notion.value(page_id, name) == before

    page_id = notion.add_page()
    before = copy.deepcopy(notion.value(page_id, name))
    done = await work.approve(await work.propose("api_patch_page", page_id=page_id, properties={name: sent}))
    assert done["verified"], done
    assert notion.value(page_id, name) != before
    undone = await work.undo(done)
    has_undo = "rich_text" not in sent
    assert (undone.get("state") == "SUCCESS") == has_undo, undone
    assert (notion.value(page_id, name) == before) == has_undo


async def check_refused_write(work, notion):
    """The server does not flag Notion's errors."""
    page_id = notion.add_page()
    proposal = await work.propose("api_patch_page", page_id=page_id, properties={"Amount": {"url": "/price"}})
    assert (await work.approve(proposal))["state"] == "TOOL_ERROR"
    assert notion.value(page_id, "Amount") == 1200


async def check_trash(work, notion):
    page_id = notion.add_page()
    done = await work.approve(await work.propose("api_patch_page", page_id=page_id, in_trash=True))
    assert (done["verified"], notion.pages[page_id]["in_trash"]) == (True, True)
    assert (await work.undo(done))["state"] == "SUCCESS"
    assert not notion.pages[page_id]["in_trash"]


async def check_content(work, notion, kind):
    page_id = notion.add_page("# Plan\nCall in May")
    arguments = {"page_id": page_id, "type": kind, kind: EDITS[kind]}
    proposal = await work.propose("api_update_page_markdown", **arguments)
    assert "Call in May" in proposal.page
    notion.markdown[page_id] = "# Plan\nDo not call in May"
    assert (await work.approve(proposal))["error_code"] == "current_value_changed"
    assert notion.markdown[page_id] == "# Plan\nDo not call in May"

    arguments["page_id"] = page_id = notion.add_page("# Plan\nCall in May")
    assert (await work.approve(await work.propose("api_update_page_markdown", **arguments)))["state"] == "SUCCESS"
    assert notion.markdown[page_id].endswith("June")


async def check_deleted_block(work, notion):
    block_id = notion.add_block("Old price")
    proposal = await work.propose("api_delete_a_block", block_id=block_id)
    assert "Old price" in await work.download(proposal)
    notion.set_text(block_id, "New price")
    assert (await work.approve(proposal))["error_code"] == "current_value_changed"
    assert not notion.blocks[block_id]["in_trash"]

    block_id = notion.add_block("Old price")
    assert (await work.approve(await work.propose("api_delete_a_block", block_id=block_id)))["verified"]
    assert notion.blocks[block_id]["in_trash"]
