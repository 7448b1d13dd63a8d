"""A comment that is deleted for good, by a person or by a spam filter, stops neither a moderation nor its undo."""

import pytest

from tests.adapters.upkeep.commenting import add_comments, replies, statuses
from tests.adapters.upkeep.filing import refusal
from tests.adapters.upkeep.reading import approval_page, read
from tests.adapters.upkeep.site import php
from tests.support.connectors import call, message
from tests.support.wordpress.hosting import hosted_with

pytestmark = pytest.mark.services
MODERATE, REPLY = "blog_upkeep_moderate_comments", "blog_upkeep_reply_to_comment"
DELETES_SPAM = "add_action('spammed_comment', fn($id) => wp_delete_comment($id, true));"


def delete(site, *ids):
    assert all(php(site, f"return array_map(fn($id) => wp_delete_comment($id, true), {list(ids)});"))


def make_reply(site, reply, parent):
    site.sql(f"UPDATE wp_comments SET comment_parent = {parent} WHERE comment_ID = {reply}")


async def test_emptied_spam_leaves_the_rest_of_a_moderation_to_undo(site, agent):
    good, emptied, its_reply, late = add_comments(site, {}, {}, {}, {})
    make_reply(site, its_reply, emptied)
    done = await agent.approve(await agent.propose(MODERATE, {"approve": [good], "spam": [emptied, its_reply, late]}))
    delete(site, emptied)
    undo = await agent.propose_undo(done)
    page = await approval_page(agent, undo)
    assert "Hold 3 comments for moderation" in page
    assert f"Comment {emptied} is no longer on the site" in page

    delete(site, late)
    undone = await agent.approve(undo)
    assert undone["state"] == "SUCCESS", undone
    assert statuses(site, [good, its_reply]) == ["0", "0"]
    assert f"Comments {emptied}, {late} are no longer" in await read(agent, f"/commands/{undo['command_id']}")


@pytest.mark.parametrize("others", [0, 50], ids=["call", "plan"])
async def test_a_waiting_moderation_goes_on_without_a_deleted_comment(site, agent, others):
    good, hidden, its_reply, deleted, orphan, *rest = add_comments(
        site, {}, {"approved": "1"}, {"approved": "1"}, {}, {}, *[{}] * others
    )
    make_reply(site, its_reply, hidden)
    make_reply(site, orphan, deleted)
    lists = {"approve": [good, orphan], "hold": [hidden], "spam": [deleted, *rest]}
    waiting = await agent.propose(MODERATE, lists)
    delete(site, deleted, its_reply)
    done = await agent.ended(await agent.approve(waiting))
    assert done["state"] == "SUCCESS", done
    assert statuses(site, [good, orphan, hidden, *rest]) == ["1", "1", "0", *["spam"] * others]
    assert f"Comment {deleted} is no longer on the site" in await read(agent, f"/commands/{done['command_id']}")

    delete(site, *rest)
    assert (await agent.ended(await agent.undo(done)))["state"] == "SUCCESS"
    assert statuses(site, [good, orphan, hidden]) == ["0", "0", "1"]


async def test_a_deletion_between_the_last_preview_and_the_write_stops_nothing_but_an_edit_does(site, tools):
    kept, deleted, edited = add_comments(site, {}, {}, {})
    steps = [await tools.preview("moderate_comments", approve=[each, deleted]) for each in (kept, edited)]
    delete(site, deleted)
    site.sql(f"UPDATE wp_comments SET comment_content = 'Pills' WHERE comment_ID = {edited}")
    assert (await tools.apply(steps[0])).result.data == {"approved": 1, "gone": [deleted]}
    assert await refusal(tools.apply(steps[1])) == "current_value_changed"
    assert statuses(site, [kept, edited]) == ["1", "0"]
    assert await refusal(tools.preview("moderate_comments", spam=[deleted])) == "unknown_comment"


async def test_a_plugin_may_delete_spam_at_once(site, agent):
    good, spam, trashed = add_comments(site, {}, {}, {})
    make_reply(site, trashed, spam)
    with hosted_with(site, DELETES_SPAM):
        waiting = await agent.propose(MODERATE, {"approve": [good], "spam": [spam], "trash": [trashed]})
        done = await agent.approve(waiting)
        assert done["state"] == "SUCCESS", done
        assert f"no undo restores them: {spam}" in done["say_to_user"]
        assert statuses(site, [good, trashed]) == ["1", "trash"]
        assert (await agent.undo(done))["state"] == "SUCCESS"
    assert statuses(site, [good, trashed]) == ["0", "0"]
    assert site.sql(f"SELECT comment_ID FROM wp_comments WHERE comment_ID = {spam}") == []


async def test_an_undo_with_nothing_left_to_restore_asks_nobody(site, agent):
    (spam,) = add_comments(site, {})
    done = await agent.approve(await agent.propose(MODERATE, {"spam": [spam]}))
    delete(site, spam)
    undo = await agent.propose_undo(done)
    assert undo["error_code"] == "nothing_to_change"
    assert f"Comment {spam} is no longer" in message(undo)


async def test_a_reply_is_undone_after_its_comment_was_deleted(site, agent):
    parent, other = add_comments(site, {}, {})
    plan = await agent.plan(call(MODERATE, approve=[parent, other]), call(REPLY, comment_id=parent, text="Finer."))
    done = await agent.ended(await agent.approve(plan))
    assert replies(site, parent) == [["Finer.", "1"]]
    delete(site, parent)
    assert (await agent.ended(await agent.undo(done)))["state"] == "SUCCESS"
    assert statuses(site, [other, other + 1]) == ["0", "trash"]
