"""The undo of a publication withdraws a new article, or restores the post that it replaced."""

import asyncio
import html
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest

from adapters.wordpress import site as _site
from execution.intents.undo.requests import undo_request
from server.console.app import console_app
from tests.server.console.visitor import Visitor
from tests.support.sampling import sampled
from tests.support.wordpress.editing import MARCH, Site
from tests.support.wordpress.plugins import head_of, set_search_fields, with_plugins
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import applied, approve, edit, new_article, stored
from tests.system.reads.conftest import newsroom


async def publish(room, **arguments):
    """Return the IDs of the command and its post."""
    subject, done = await approve(room, await room.propose(**arguments))
    assert done["state"] == "SUCCESS", done
    return done["command_id"], subject["target"]["post_id"]


async def test_a_new_article_is_withdrawn_only_with_the_right_to_unpublish(room):
    site = Site(room)
    command, post = await publish(room, **new_article(tags=["new tag"]))
    assert (await room.propose(undo=command))["code"] == "unpublish_not_granted"
    await room.token("--site blog --unpublish")
    undo = await room.propose(undo=command)
    assert (await room.propose(undo=command))["command_id"] == undo["command_id"]
    for screen in await site.screens(undo):
        assert all(text in screen for text in ("public to a draft", "feeds", "New tags")), screen
    await applied(room, undo)
    assert (await site.stored(post))["status"] == "draft"
    assert (await room.query(command_id=command))["undone_by"] == undo["command_id"]
    assert (await room.propose(undo=command))["command_id"] == undo["command_id"]
    assert (await room.propose(undo=undo["command_id"]))["code"] == "not_undoable"


@pytest.mark.parametrize(
    ("earlier", "status"),
    [(None, "draft"), (None, "publish"), ("draft", "draft"), ("draft", "publish"), ("publish", "publish")],
)
async def test_a_page_promises_an_undo_exactly_when_there_is_one(room, earlier, status):
    article = new_article()
    await room.token("--site blog --unpublish")
    if earlier:
        await publish(room, **article | {"status": earlier})
        article |= {"version": 2, "title": "Pears"}
    waiting = await room.propose(**article | {"status": status})
    page, _ = await Site(room).screens(waiting)
    await applied(room, waiting)
    visitor = Visitor(console_app(room.at))
    await visitor.logs_in()
    record = html.unescape((await visitor.get(f"/commands/{waiting['command_id']}")).text)
    verb = "Save draft" if status == "draft" else "Publish"
    assert f'{verb} "{article["title"]}"' in record
    undo = await room.propose(undo=waiting["command_id"])
    has_undo = (earlier, status) != (None, "draft")
    assert undo.get("state", undo.get("code")) == ("AWAITING_APPROVAL" if has_undo else "not_undoable")
    assert ("can be undone" in page) == has_undo
    if earlier:
        undo_page, _ = await Site(room).screens(undo)
        assert ("Undo the publication" in undo_page) == (status == "publish")


async def test_an_edit_is_live_while_its_undo_waits_for_approval(room):
    site, article = Site(room), new_article()
    _, post = await publish(room, **article)
    edited, _ = await publish(room, **article | {"version": 2, "title": "Pears"})
    undo = await room.propose(undo=edited)
    status = await room.query(command_id=edited)
    assert undo["state"] == "AWAITING_APPROVAL"
    assert "Pears" in str((await site.stored(post))["title"])
    assert (status["live"], "being undone" in status["say_to_user"]) == (True, False)
    assert "An undo is waiting for approval" in status["say_to_user"]
    assert status.get("console_url") == undo.get("console_url")
    visitor = Visitor(console_app(room.at))
    await visitor.logs_in()
    assert f'href="/commands/{undo["command_id"]}">see the undo' in (await visitor.get(f"/commands/{edited}")).text
    await applied(room, undo)
    status = await room.query(command_id=edited)
    assert (status["live"], "waiting" in status["say_to_user"]) == (False, False)


async def test_an_operator_undoes_two_versions_in_the_console_and_the_terminal(room):
    site, article = Site(room), new_article(tags=["plums"], excerpt="First")
    first, post = await publish(room, **article)
    before = await site.stored(post)
    second, _ = await publish(room, **article | {"version": 2, "title": "Pears", "tags": ["pears"], "excerpt": ""})
    too_early = await site.status(await room.remit(f"undo {first}"))
    assert too_early["error_code"] == "changed_since"
    assert f"remit undo {second}" in (await room.desk.asks("why", too_early["command_id"])).document["next"]

    visitor = Visitor(console_app(room.at))
    await visitor.logs_in()

    await visitor.undoes(await visitor.get(f"/commands/{second}"), second)
    undo = await room.remit(f"undo {second}")
    assert undo["deduplicated"]
    subject, _ = await applied(room, await site.status(undo))
    assert "plums (was: pears)" in subject
    assert await site.stored(post) == before

    await applied(room, await site.status(await room.remit(f"undo {first}")))
    assert await site.stored(post) == before | {"status": "draft"}


@pytest.mark.parametrize("version", [1, 2])
async def test_a_later_edit_stops_the_undo_before_and_after_its_approval(room, version):
    await room.token("--site blog --unpublish")
    site, article = Site(room), new_article()
    command, post = await publish(room, **article)
    if version == 2:
        command, _ = await publish(room, **article | {"version": 2, "content": "Stew the pears."})
    waiting = await room.propose(undo=command)
    await room.write(f"posts/{post}", title="An editor's title")
    edited = await site.stored(post)
    _, stopped = await approve(room, waiting)
    assert stopped["error_code"] == "base_changed"
    assert (await room.propose(undo=command))["error_code"] == "changed_since"
    assert await site.stored(post) == edited


@pytest.mark.services
@pytest.mark.parametrize("visibility", [{"status": "private"}, {"status": "future", "date_gmt": MARCH}])
async def test_a_replaced_post_gets_back_its_fields_and_visibility(real_room, visibility):
    room, site, slug = real_room, Site(real_room), fresh_name()
    tag = await room.write("tags", name=slug)
    post = await site.post(slug=slug, excerpt="Old", tags=[tag["id"]], featured_media=await site.image(), **visibility)
    before = await site.stored(post)
    article = new_article(slug=slug, take_over=True, status="publish", comment_status="closed")
    command, _ = await publish(room, **article)
    assert (await room.propose(undo=command))["code"] == "unpublish_not_granted"
    await room.token("--site blog --unpublish")
    undo = await room.propose(undo=command)
    assert "recieve" not in str(await room.query(command_id=undo["command_id"], for_edit=True))  # the hidden text
    subject, done = await applied(room, undo)
    assert ("from public to" in subject, done["live"]) == (True, False)
    assert await site.stored(post) == before


@pytest.mark.parametrize("changes", [{}, {"title": "Pears"}])
async def test_a_published_draft_becomes_the_same_draft_again(room, changes):
    await room.token("--site blog --unpublish")
    site = Site(room)
    saved, post = await publish(room, **new_article(status="draft"))
    assert (await room.propose(undo=saved))["code"] == "not_undoable"
    before = await site.stored(post)
    _, done = await applied(room, await edit(room, post, status="publish", **changes))
    await applied(room, await room.propose(undo=done["command_id"]))
    assert await site.stored(post) | {"date_gmt": None} == before | {"date_gmt": None}


async def test_a_new_article_without_recorded_stamps_is_guarded_by_its_version(room, monkeypatch):
    monkeypatch.setattr(_site, "with_written_stamps", lambda seen, post, article: seen)  # as in release 0.7.0
    await room.token("--site blog --unpublish")
    command, post = await publish(room, **new_article(tags=["new tag"]))
    waiting = await room.propose(undo=command)
    await room.write(f"posts/{post}", tags=[])
    _, stopped = await approve(room, waiting)
    assert (stopped["error_code"], (await Site(room).stored(post))["status"]) == ("base_changed", "publish")


async def test_erasing_the_earlier_text_erases_its_saved_copy_and_the_undo_gives_advice(room):
    article = new_article()
    subject, _ = await approve(room, await room.propose(**article))
    command, _ = await publish(room, **article | {"version": 2, "content": "Stew the pears."})
    for reference in ("content_ref", "source_ref"):
        await room.remit(f"artifact erase {subject[reference]} --yes")
    assert Site(room).sql("SELECT size FROM artifacts WHERE instr(CAST(content AS TEXT), 'Boil the plums')") == []
    refused = await room.propose(undo=command)
    assert (refused["code"], "revisions" in refused["fix"]) == ("not_undoable", True)


async def test_edits_and_new_articles_can_be_undone_after_30_days_and_an_archive_can_be_restored(room):
    site = Site(room)
    post = await site.post()
    before = await site.stored(post)
    _, done = await applied(room, await edit(room, post, title="Pears"))
    command = done["command_id"]
    new, _ = await publish(room, **new_article())
    in_40_days = room.at.clock.now_ms() + 40 * 86_400_000
    for each in (command, new):
        request = partial(undo_request, catalog=room.at.catalog, root_id=each, now_ms=in_40_days)
        assert (await room.at.store.read(request)).calls

    _, later = await applied(room, await edit(room, post, title="Quinces"))  # a post's latest change is never archived
    await applied(room, await room.propose(undo=later["command_id"]))
    assert (await room.remit("archive --older-than 0s"))["commands"] == 2
    refused = await room.propose(undo=command)
    assert (refused["code"], "remit archive restore" in refused["fix"]) == ("not_undoable", True)
    await room.remit(f"archive restore {command}")
    await applied(room, await room.propose(undo=command))
    assert await site.stored(post) == before


@pytest.mark.parametrize("by", ["agent", "operator"])
async def test_the_undo_of_a_schedule_cancels_it(room, by):
    site = Site(room)
    tomorrow = (datetime.now(UTC) + timedelta(days=1)).isoformat(timespec="seconds")
    subject, scheduled = await approve(room, await room.propose(**new_article(publish_at=tomorrow)))
    if by == "agent":
        await room.propose(undo=scheduled["command_id"])
    else:
        assert (await room.remit(f"undo {scheduled['command_id']}"))["cancelled"]
    async with asyncio.timeout(120):
        while not scheduled["done"]:
            await asyncio.sleep(0.25)
            scheduled = await site.status(scheduled)
    assert (await site.stored(subject["target"]["post_id"]))["status"] == "trash"


@pytest.mark.services
@pytest.mark.parametrize("seo", sampled(["rank-math"], full=["rank-math", "yoast"]))
async def test_a_replaced_post_gets_back_its_search_appearance(real_room, wordpress, seo):
    room, slug = real_room, fresh_name()

    def appearance():
        head = head_of(post["link"])
        return head.titles, head.descriptions, head.canonicals, head.robots

    with with_plugins(wordpress, seo=seo):
        post = await room.write(title="Jam", slug=slug, content="<p>Old text</p>")
        year = "%%currentyear%%" if seo == "yoast" else "%currentyear%"
        set_search_fields(wordpress, post["id"], title="Old title", description=f"Best of {year}.")
        before = appearance()
        search = {"meta_description": "New.", "seo": {"title": "New title", "index": False}}
        command, _ = await publish(room, **new_article(slug=slug, take_over=True, **search))
        assert appearance()[:2] == (["New title"], ["New."])
        subject, done = await applied(room, await room.propose(undo=command))
        assert "Old title (was: New title)" in subject
        assert (appearance(), done["page_verified"]) == (before, True)


@pytest.mark.services
async def test_a_replaced_post_gets_back_its_acf_fields_and_custom_terms(tmp_path, wordpress):
    editor, slug = wordpress.users["editor"], fresh_name()
    allowed = 'custom_fields = ["subtitle", "servings", "cuisines"]'
    with with_plugins(wordpress, acf=True, remit=False):
        async with newsroom(tmp_path, wordpress.url, editor.login, editor.application_password, allowed) as room:
            old, new = [await room.write("cuisines", name=fresh_name()) for _ in range(2)]
            post = await room.write(title="Jam", slug=slug, acf={"subtitle": "Old"}, cuisines=[old["id"]])
            values = {"subtitle": "New", "servings": 4, "cuisines": [new["name"]]}
            command, _ = await publish(room, **new_article(slug=slug, take_over=True, custom_fields=values))
            subject, _ = await applied(room, await room.propose(undo=command))
            now = await stored(room, post)
    assert (now["acf"]["subtitle"], now["acf"]["servings"] or None, now["cuisines"]) == ("Old", None, [old["id"]])
    assert (old["name"] in subject, now["content"]["raw"]) == (True, "")
