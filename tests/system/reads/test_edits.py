"""An agent edits posts and saves drafts on a site where people keep working.

It is a real WordPress, except where only the journal is the subject.
"""

import asyncio

import pytest

from server.jobs import waiting_drafts
from tests.support.wordpress.editing import CONTENT, FIXED, MARCH, PARAGRAPH, TYPO, Site
from tests.system.e2e.real import fresh_name, page
from tests.system.integration.world import eventually
from tests.system.reads.conftest import newsroom

pytestmark = pytest.mark.services


@pytest.fixture
def site(real_room):
    return Site(real_room)


async def test_a_revised_edit_shows_what_changed_since_it_was_sent_back(room):
    site = Site(room)
    number = await site.post()
    arguments = (await site.room.query(post=str(number)))["edit"]["arguments"]
    first = await site.room.propose(**arguments, **TYPO)
    await site.room.remit(f"request-changes {first['command_id']} --comment Simpler")
    returned = await site.status(first)
    assert returned["next_action"] == "fix_input"
    arguments |= {"version": returned["next_version"], "replacements": [{"old": "recieve", "new": "get"}]}
    second = await site.room.propose(**arguments)
    assert list((await site.shown(second))["revises"]["changes"]) == ["content"]
    assert "<del>receive</del>" in (await site.screens(second))[0]
    await site.approve(second)
    assert (await site.stored(number))["content"] == CONTENT.replace("recieve", "get")
    other = (await site.room.query(post=str(number)))["edit"]["arguments"] | {"article_id": "other", "title": "Mine"}
    assert (await site.room.propose(**other))["code"] == "post_already_managed"


async def test_edit_changes_only_its_own_fields_despite_concurrent_manual_edits(site):
    """Each round gives every field to the agent, to a person who saves during the approval, or to nobody."""
    image = await site.image()
    number = await site.post(excerpt="Sweet & <b>sour</b>", featured_media=image, sticky=False)
    for by_agent, by_person in (
        (["content", "tags", "featured_media"], ["title", "categories"]),
        (["title", "categories", "featured_media"], ["content", "excerpt"]),
        (["excerpt"], ["tags", "featured_media"]),
    ):
        word, before = fresh_name(), await site.stored(number)
        tag, category = [(await site.write(kind, name=word))["id"] for kind in ("tags", "categories")]
        text = {"replacements": [{"old": "You", "new": f"{word} You"}]}
        picture = (
            ({"clear": ["featured_image"]}, 0) if before["featured_media"] else ({"featured_image": str(image)}, image)
        )
        changes = {
            "content": (text, before["content"].replace("You", f"{word} You")),
            "title": ({"title": word}, word),
            "excerpt": ({"excerpt": word}, word),
            "tags": ({"tags": [word]}, [tag]),
            "categories": ({"categories": [word]}, [category]),
            "featured_media": picture,
        }
        names = by_agent + by_person
        proposed = await site.edit(number, **{k: v for name in by_agent for k, v in changes[name][0].items()})
        await site.write(f"posts/{number}", author=1, **{name: changes[name][1] for name in by_person})
        assert (await site.approve(proposed))["live"]
        assert await site.stored(number) == before | {name: changes[name][1] for name in names} | {"author": 1}, names


async def test_manual_change_to_the_same_field_fails_the_edit_and_survives_a_retry(site):
    number, added = await site.post(excerpt="Sweet"), PARAGRAPH.format("By a person.")
    stale = (await site.room.query(post=str(number)))["edit"]["arguments"]
    proposed = await site.edit(number, **TYPO)
    shown = await site.shown(proposed)
    assert (shown["cautions"], shown["changes"], proposed.get("warnings")) == ({}, {}, None)
    assert [line[:15] for line in shown["diff"][2:] if line[0] in "+-"] == ["-<p>You recieve", "+<p>You receive"]
    await site.write(f"posts/{number}", content=CONTENT + added)
    for ended in (
        await site.approve(proposed, "COMPENSATED"),
        await site.room.propose(**stale | {"version": 2}, **TYPO),
    ):
        assert (ended["error_code"], ended["next_action"]) == ("base_changed", "fix_input")
    await site.approve(await site.edit(number, **TYPO, append="The **end**."))
    content = (await site.stored(number))["content"]
    assert content.strip() == f"{FIXED}{added}\n\n{PARAGRAPH.format('The <strong>end</strong>.')}"
    await site.write(f"posts/{number}", content="People keep working.")
    findings = (await site.room.desk.asks("audit")).document["findings"]
    # Posts with lower IDs were left on the shared site by other tests.
    assert [each for each in findings if each["kind"] != "ORPHAN" or int(each["facts"]["id"]) >= number] == []


async def test_edit_sets_tags_and_slug_and_appends_a_paragraph_to_a_classic_post(site, wordpress):
    name, old = fresh_name(), await site.write("tags", name=fresh_name())
    number = await site.post(content="One.\n\nTwo.", tags=[old["id"]])
    await site.approve(await site.edit(number, tags=[old["name"], name]))
    assert len((await site.stored(number))["tags"]) == 2
    await site.approve(await site.edit(number, tags=[f"{name}-b"], slug=name, append="Three."))
    assert len((await site.stored(number))["tags"]) == 1
    assert "<p>One.</p>\n<p>Two.</p>\n<p>Three.</p>" in page(f"{wordpress.url}/{name}/")[1]


async def test_mistakes_are_refused_with_their_cause(site):
    number = await site.post()
    arguments = (await site.room.query(post=str(number)))["edit"]["arguments"]
    for change, code in (
        ({}, "nothing_to_change"),
        ({"tags": [], "replacements": [], "title": ""}, "nothing_to_change"),
        ({"replacements": [{"old": "absent", "new": "", "all": None}]}, "text_not_found"),
        ({"replacements": [{"old": "", "new": "x"}]}, "invalid_argument"),
        ({"status": "draft"}, "not_a_draft"),
        (TYPO | {"content": "All"}, "invalid_argument"),
        (TYPO | {"base_version": None}, "missing_argument"),
        ({"append": "x" * 300_000}, "limit_exceeded"),
    ):
        assert (await site.room.propose(**arguments | change)).get("code") == code, list(change)
    assert (await site.edit(number, meta_description="No plugin stores this."))["error_code"] == "nothing_to_change"


async def test_a_retry_and_an_operators_repeat_work_after_the_read_has_expired(room):
    site = Site(room)
    number = await site.post()
    arguments = (await site.room.query(post=str(number)))["edit"]["arguments"] | TYPO
    first, key = await site.room.propose(**arguments), f"--operator-key {site.room.desk.home}/operators/olivia.pem"
    site.sql("DELETE FROM reads")
    assert (await site.room.propose(**arguments))["command_id"] == first["command_id"]
    await site.room.remit(f"reject {first['command_id']} --reason later {key}")
    await site.status(first)
    await site.approve(await site.status(await site.room.remit(f"repeat {first['command_id']} --reason now {key}")))
    assert (await site.stored(number))["content"] == FIXED


async def test_an_edit_fails_if_saving_would_strip_untouched_markup(tmp_path, wordpress):
    editor = wordpress.users["editor"]
    plugin = wordpress.directory / "site/wp-content/mu-plugins/filter-html.php"
    async with newsroom(tmp_path, wordpress.url, editor.login, editor.application_password) as room:
        site = Site(room)
        number = await site.post()
        plugin.write_text("<?php define('DISALLOW_UNFILTERED_HTML', true);")
        try:
            ended = await site.edit(number, title="Only the title")
        finally:
            plugin.unlink()
        assert (ended["state"], ended["error_code"]) == ("COMPENSATED", "markup_stripped")
        assert (await site.stored(number))["content"] == CONTENT


@pytest.mark.parametrize(
    ("state", "kept", "taken_over", "status"),
    [
        ({"status": "private"}, "stays private", "from private to public", "publish"),
        ({"date_gmt": MARCH}, "stays scheduled for 2099-03-01", "stays scheduled for 2099-03-01", "future"),
        ({"password": "plums"}, "protected by a password", "protected by a password", "publish"),
    ],
)
async def test_visibility_is_kept_by_an_edit_and_shown_for_a_take_over(site, state, kept, taken_over, status):
    await site.room.token("--site blog --read-drafts")
    name, number = fresh_name(), await site.post(**state)
    before, done = await site.stored(number), await site.approve(await site.edit(number, **TYPO))
    assert await site.stored(number) == before | {"content": FIXED}
    assert (done["live"], kept in str(done["warnings"])) == ("password" in state, True)

    number = await site.post(slug=name, **state)
    proposed = await site.article(name, take_over=True)
    for screen in (*await site.screens(proposed), proposed["say_to_user"]):
        assert taken_over in screen
    assert (await site.approve(proposed))["live"] == (status == "publish")
    assert (await site.stored(number))["status"] == status


async def test_a_scheduled_post_and_a_persons_draft_can_be_published_now(site):
    await site.room.token("--site blog --read-drafts")
    for state in ({"date_gmt": MARCH}, {"status": "draft"}):
        number = await site.post(**state)
        proposed = await site.edit(number, status="publish")
        shown = await site.shown(proposed)
        assert "Changes who can read this post" in shown["cautions"]
        assert (await site.approve(proposed))["live"]
        assert "You recieve" in page(shown["subject"]["target"]["url"])[1]


async def test_a_path_selects_the_page_to_take_over(site):
    name, pages = fresh_name(), {}
    for city in (f"berlin-{name}", f"paris-{name}"):
        parent = await site.write("pages", title=city, slug=city)
        pages[city] = (await site.write("pages", title="Contact", slug=name, parent=parent["id"]))["id"]
    ambiguous = await site.article(name, take_over=True, post_type="page")
    for city, number in reversed(pages.items()):
        assert f"{city}/{name}" in ambiguous["problems"][0]
        await site.approve(
            await site.article(city, slug=f"{city}/{name}", take_over=True, post_type="page", title=city)
        )
        assert (await site.stored(number, "pages"))["title"] == city


async def test_edit_accepts_a_korean_slug_and_a_changed_author_is_no_conflict(site):
    name = fresh_name()
    number = await site.post(slug=f"자두-잼-{name}")
    await site.approve(await site.article(name, slug=f"자두-잼-{name}", take_over=True))
    arguments = (await site.room.query(article_id=name, for_edit=True))["edit"]["arguments"]
    await site.write(f"posts/{number}", author=1)
    await site.approve(await site.room.propose(**arguments | {"title": "Second"}))
    assert (await site.stored(number)).items() >= {"title": "Second", "author": 1}.items()


async def test_a_draft_is_saved_with_its_slug_and_published_later(site, wordpress):
    name = fresh_name()
    proposed = await site.article(name, status="draft", tags=[name])
    number, saved = await site.draft(proposed), await site.approve(proposed)
    assert (saved["live"], "is saved as a draft" in saved["say_to_user"]) == (False, True)
    assert (await site.stored(number)).items() >= {"status": "draft", "slug": name}.items()
    await site.write(f"posts/{number}", content="On 4 May.")
    arguments = (await site.room.query(article_id=name, for_edit=True))["edit"]["arguments"]
    assert (await site.approve(await site.room.propose(**arguments | {"status": "publish"})))["live"]
    assert "On 4 May." in page(f"{wordpress.url}/{name}/")[1]
    assert len((await site.stored(number))["tags"]) == 1


async def test_an_approval_from_before_an_editors_change_is_not_used(site):
    name, image, category = fresh_name(), await site.image(), (await site.write("categories", name=fresh_name()))["id"]
    proposed = await site.article(name, tags=[name])
    number = await site.draft(proposed)
    changes = {"content": "On 4 May.", "title": "Spring fair", "featured_media": image, "categories": [category]}
    await site.write(f"posts/{number}", **changes)
    again = await site.approve(proposed, "AWAITING_APPROVAL")
    assert (await site.stored(number))["status"] == "draft"
    for screen in await site.screens(again):
        assert ["4 May" in screen, "featured image" in screen, "3 May" in screen] == [True, True, False]
    await site.approve(again)
    assert (await site.stored(number)).items() >= (changes | {"status": "publish", "slug": name}).items()


@pytest.mark.parametrize("action", ["corrects", "publishes", "corrects the preview of an edit"])
async def test_one_approval_is_enough_after_an_editor_changed_the_waiting_draft(site, monkeypatch, action):
    name, env = fresh_name(), site.room.worker.env
    live = await site.post(slug=name) if "preview" in action else None
    proposed = await (site.edit(live, **TYPO) if live else site.article(name))
    number, change = (
        await site.draft(proposed),
        {"status": "publish"} if action == "publishes" else {"content": "4 May"},
    )
    await site.write(f"posts/{number}", **change)

    async def renewed():
        return (await site.status(proposed))["approval"]["content_hash"] != proposed["approval"]["content_hash"]

    monkeypatch.setattr(waiting_drafts, "EVERY_S", 0.2)
    watching = asyncio.create_task(waiting_drafts.watch_waiting_drafts(site.room.at, env.performer.ports, env.pace))
    try:
        await eventually(renewed, "a new approval request")
        current = await site.status(proposed)
        waiting = "is not applied" if live else "is not published"
        assert (waiting in current["say_to_user"]) == (action != "publishes")
        assert (await site.approve(current))["live"]
    finally:
        watching.cancel()
        await asyncio.wait({watching})
    assert (await site.stored(live or number)).items() >= (change | {"status": "publish", "slug": name}).items()
