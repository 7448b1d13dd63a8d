"""Listing, moderating and answering comments on a real WordPress."""

import json

import pytest

import remit
from adapters.upkeep.comments import Moderation
from tests.adapters.upkeep.commenting import EMAIL, IP, add_comments, replies, statuses, tables
from tests.adapters.upkeep.site import php
from tests.support.wordpress.hosting import hosted_with

pytestmark = pytest.mark.services
STORED = {"approve": "1", "hold": "0", "spam": "spam", "trash": "trash"}


async def refusal(attempt):
    with pytest.raises(remit.Rejected) as error:
        await attempt
    return error.value.code


def post_of(site, comment_id):
    return int(site.sql(f"SELECT comment_post_ID FROM wp_comments WHERE comment_ID = {comment_id}")[0][0])


async def test_every_change_of_status_is_shown_and_undone_exactly(site, tools):
    pairs = [(old, new) for old in STORED for new in STORED]
    ids = add_comments(site, *({"approved": "0" if old == "hold" else "1"} for old, _ in pairs))
    for old, function in (("spam", "wp_spam_comment"), ("trash", "wp_trash_comment")):
        php(
            site,
            f"return array_map('{function}', {[id for id, pair in zip(ids, pairs, strict=True) if pair[0] == old]});",
        )
    before = tables(site)
    lists = {action: [id for id, (_, new) in zip(ids, pairs, strict=True) if new == action] for action in STORED}

    done = await tools.run("moderate_comments", **lists)
    assert statuses(site, ids) == [STORED[new] for _, new in pairs]
    shown = {each.name: (each.before["status"], each.after["status"]) for each in done.preview.changes.changes}
    names = {"approve": "approved", "hold": "pending", "spam": "spam", "trash": "trash"}
    assert shown == {
        f"#{id}": (names[old], names[new]) for id, (old, new) in zip(ids, pairs, strict=True) if old != new
    }
    assert site.sql(f"SELECT DISTINCT comment_author_IP FROM wp_comments WHERE comment_ID >= {ids[0]}") == [[IP]]

    await tools.undo(done)
    assert tables(site) == before


@pytest.mark.parametrize(
    "edit",
    ["comment_content = 'Buy pills'", "comment_author_url = 'https://pills.example'", "comment_approved = 'trash'"],
)
async def test_nothing_is_written_after_someones_change(site, tools, edit):
    other, pending, approved, moderated = add_comments(site, {}, {}, {"approved": "1"}, {})
    replied = await tools.run("reply_to_comment", comment_id=approved, text="First")
    steps = [
        await tools.preview("moderate_comments", approve=[other, pending]),
        await tools.preview("reply_to_comment", comment_id=approved, text="Second"),
    ]
    finished = [await tools.run("moderate_comments", spam=[moderated]), replied]
    undos = [await tools.preview_undo(done) for done in finished]
    edited = (pending, approved, moderated, replied.result.data["reply_id"])
    site.sql(f"UPDATE wp_comments SET {edit} WHERE comment_ID IN {edited}")
    before = tables(site)
    assert [await refusal(tools.apply(step)) for step in steps] == ["current_value_changed"] * 2
    assert [await refusal(tools.apply(undo)) for undo in undos] == ["changed_since"] * 2
    assert [await refusal(tools.preview_undo(done)) for done in finished] == ["changed_since"] * 2
    assert tables(site) == before


async def test_a_reply_reads_as_it_was_approved(site, tools):
    (parent,) = add_comments(site, {"approved": "1"})
    text = "<script>alert(1)</script> 3 < 4 &amp; C:\\new 🙂"
    done = await tools.run("reply_to_comment", comment_id=parent, text=text)
    shown = php(site, f"return apply_filters('comment_text', get_comment_text({done.result.data['reply_id']}), null);")
    assert "&lt;script&gt;alert(1)&lt;/script&gt; 3 &lt; 4 &amp;amp; C:\\new" in shown
    assert done.preview.changes.changes[0].after["text"] == text
    assert await refusal(tools.preview("reply_to_comment", comment_id=parent, text=text)) == "already_replied"


async def test_what_cannot_be_done_is_refused(site, tools):
    pending, note, gone = add_comments(site, {}, {"type": "order_note", "approved": "1"}, {"approved": "post-trashed"})
    assert await refusal(tools.preview("reply_to_comment", comment_id=pending, text="Hi")) == "comment_not_approved"
    assert await refusal(tools.preview("moderate_comments", spam=[note])) == "unknown_comment"
    assert await refusal(tools.preview("moderate_comments", approve=[gone])) == "comment_unavailable"
    assert (await tools.read("comments", comment_id=note))["comments"] == []


async def test_without_a_trash_no_comment_is_deleted(site, tools):
    (comment,) = add_comments(site, {"approved": "1"})
    step = await tools.preview("moderate_comments", trash=[comment])
    with hosted_with(site, "define('EMPTY_TRASH_DAYS', 0);"):
        assert await refusal(tools.preview("moderate_comments", trash=[comment])) == "trash_disabled"
        assert await refusal(tools.apply(step)) == "trash_disabled"
        reply = await tools.preview("reply_to_comment", comment_id=comment, text="Hi")
    assert (statuses(site, [comment]), bool(reply.preview.changes.changes[0].irreversible)) == (["1"], True)


async def test_hiding_a_thread_warns_and_a_new_reply_stops_it(site, tools):
    (parent,) = add_comments(site, {"approved": "1"})
    unwarned = await tools.preview("moderate_comments", hold=[parent])
    reply_id = (await tools.run("reply_to_comment", comment_id=parent, text="Hi")).result.data["reply_id"]
    assert (unwarned.preview.warning, await refusal(tools.apply(unwarned))) == ("", "current_value_changed")
    assert "1 published reply" in (await tools.preview("moderate_comments", hold=[parent])).preview.warning
    assert not (await tools.preview("moderate_comments", hold=[parent, reply_id])).preview.warning


async def test_the_previews_of_a_plan_and_its_undo_foresee_the_earlier_calls(site, tools):
    (parent,) = add_comments(site, {})
    planned = {}
    steps = [
        await tools.preview("moderate_comments", planned, approve=[parent]),
        await tools.preview("reply_to_comment", planned, comment_id=parent, text="Hi"),
        await tools.preview("moderate_comments", planned, spam=[parent]),
    ]
    finished = [await tools.apply(step) for step in steps]
    assert (statuses(site, [parent]), replies(site, parent)) == (["spam"], [["Hi", "1"]])
    planned = {}
    for undo in [await tools.preview_undo(done, planned) for done in reversed(finished)]:
        await tools.apply(undo)
    assert (statuses(site, [parent]), replies(site, parent)) == (["0"], [["Hi", "trash"]])


async def test_a_list_has_pages_and_no_address(site, tools):
    telling = {"author": EMAIL, "author_url": f"mailto:{EMAIL}", "content": f"I am {IP}. Ask jörg@bücher.example"}
    ids = add_comments(site, telling, {"content": "é" * 3000}, {})
    first = await tools.read("comments", post_id=post_of(site, ids[0]), limit=2)
    second = await tools.read("comments", post_id=post_of(site, ids[0]), before_id=first["next_before_id"])
    listed = first["comments"] + second["comments"]
    assert ([each["id"] for each in listed], first["total"], second["next_before_id"]) == (ids[::-1], 3, None)
    assert not any(part in json.dumps(listed) for part in ("@", IP, "gravatar"))
    assert (listed[1]["text_is_cut"], listed[2]["text"]) == (True, "I am [address]. Ask [address]")
    assert (await tools.read("comments", comment_id=ids[1]))["comments"][0]["text"] == "é" * 3000


@pytest.mark.parametrize("post", [{"post_status": "private"}, {"post_password": "x"}])
async def test_a_list_withholds_what_visitors_cannot_read(site, tools, post):
    (comment,) = add_comments(site, {}, post=post)
    (listed,) = (await tools.read("comments", comment_id=comment))["comments"]
    assert set(listed) == {"id", "status", "date", "post_id", "withheld"}


def test_a_long_list_is_split_into_pages_of_fifty():
    call = Moderation(approve=list(range(1, 31)), spam=list(range(31, 121)))
    assert [len(page.statuses()) for page in call.pages()] == [50, 50, 20]
    assert {id: status for page in call.pages() for id, status in page.statuses().items()} == call.statuses()
    with pytest.raises(ValueError, match="two lists"):
        Moderation(approve=[1], spam=[1])
