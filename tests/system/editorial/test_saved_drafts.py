"""The block editor rewrites a whole draft when it saves. Only what the editor herself changed is a correction."""

import json
import re
from datetime import UTC, datetime, timedelta

import httpx
import pytest

from execution.articles.publishing.steps import draft_revision
from execution.articles.publishing.steps.saved_text import SavedText
from server.console.app import console_app
from server.jobs.alerts.reminder_alerts import reminder_alerts
from tests.server.console.visitor import Visitor
from tests.support.pictures import data_url, png
from tests.support.wordpress.correcting import report_worker
from tests.support.wordpress.editing import MARCH, PARAGRAPH, Site
from tests.support.wordpress.rewriting import as_the_editor_saves
from tests.system.editorial.steps import new_article, swap

ARTICLE = "You recieve plums.\n\n## Boiling\n\n- Halve them.\n- Stir."
LITERAL = f"{ARTICLE}\n\nWrite [gallery] to show them."
NOTE_IDS = [f"{digit * 8}-0000-4000-8000-000000000000" for digit in "ab"]


async def save(site, draft, old="", new="", **fields):
    content = as_the_editor_saves((await site.stored(draft))["content"]).replace(old, new)
    await site.write(f"posts/{draft}", content=content, **fields)
    return content


async def open_page(site, proposed):
    """Return the page, once Remit has read the draft again."""
    return (await site.screens(proposed))[0]


def corrections(page):
    return page.partition('id="corrections"')[2].partition("</section>")[0]


def changed_words(page):
    return re.findall(r"<(?:del|ins)>(.*?)</", corrections(page))


async def watched(room):
    await report_worker(room)
    return Site(room)


async def approve(site, proposed):
    return await site.approve(await site.status(proposed))


async def audit_findings(room, proposed):
    """Other tests leave their drafts on the real site, which the audit reports too."""
    findings = (await room.desk.asks("audit")).document["findings"]
    return [each for each in findings if proposed["command_id"] in str(each)]


async def approve_for_later(site, proposed):
    later = (datetime.now(UTC) + timedelta(hours=2)).replace(microsecond=0)
    signed = f"--hash {proposed['approval']['content_hash']} --operator-key {site.room.desk.home}/operators/olivia.pem"
    await site.room.remit(f"approve {proposed['command_id']} {signed} --at {later.isoformat()}")
    assert (await site.status(proposed))["state"] == "SCHEDULED"


async def test_a_corrected_word_is_the_only_change_and_a_later_version_may_keep_it(any_room):
    site = await watched(any_room)
    article = new_article(content=ARTICLE)
    proposed = await any_room.propose(**article)
    draft = await site.draft(proposed)
    saved = await save(site, draft, "recieve", "receive")
    page = await open_page(site, proposed)
    assert changed_words(page) == ["recieve", "receive"]
    assert ("wp:" in corrections(page), "/wp-admin/post.php" in page, 'id="draft-link"' in page) == (False, True, True)
    assert (await site.stored(draft))["content"] == saved
    assert (await approve(site, proposed))["editor_changes"] == ["content"]

    second = await any_room.propose(**article | {"version": 2, "content": ARTICLE.replace("recieve", "receive")})
    assert "Reverts" not in str((await site.shown(second))["cautions"])


@pytest.mark.parametrize("publishes", [False, True])
async def test_untouched_blocks_reach_readers_as_they_were_proposed(any_room, publishes):
    site = await watched(any_room)
    article = new_article(content=LITERAL)
    proposed = await any_room.propose(**article)
    draft = await site.draft(proposed)
    before = (await site.stored(draft))["content"]
    await save(
        site, draft, "recieve", "receive", **({"status": "publish", "slug": article["article_id"]} if publishes else {})
    )
    page = await open_page(site, proposed)
    assert ("/wp-admin/post.php" in page, 'id="draft-link"' in page, "might run a script" in page) == (
        True,
        False,
        False,
    )
    assert not (await site.shown(await site.status(proposed)))["subject"].keys() & {"losses", "additions"}
    await approve(site, proposed)
    assert (await site.stored(draft))["content"].split() == before.replace("recieve", "receive").split()
    assert await audit_findings(any_room, proposed) == []


async def test_a_shortcode_that_she_adds_removes_both_links(room):
    site = await watched(room)
    proposed = await room.propose(**new_article(content=LITERAL))
    await save(site, await site.draft(proposed), "plums", "[video]")
    page = await open_page(site, proposed)
    assert ("wp-admin" in page, 'id="draft-link"' in page) == (False, False)


@pytest.mark.services
async def test_the_signed_text_is_recognized_after_the_site_has_filtered_it(real_room, wordpress):
    site = await watched(real_room)
    plugin = wordpress.directory / "site/wp-content/mu-plugins/filtered.php"
    plugin.write_text("<?php define('DISALLOW_UNFILTERED_HTML', true);")
    try:
        content = PARAGRAPH.format("You recieve plums.") + PARAGRAPH.format("<a href='/a'>&#091;a]</a><br/>b")
        proposed = await real_room.propose(**new_article(content=content, content_format="blocks"))
        draft = await site.draft(proposed)
        await save(site, draft, "recieve", "receive")
        await open_page(site, proposed)
        await approve(site, proposed)
        assert "&#091;a]</a><br />" in (await site.stored(draft))["content"]
        assert await audit_findings(real_room, proposed) == []
    finally:
        plugin.unlink()


async def test_a_save_without_a_change_asks_again_says_so_and_alerts_once(room):
    site = await watched(room)
    proposed = await room.propose(**new_article(content=LITERAL))
    draft = await site.draft(proposed)
    before = (await site.stored(draft))["content"]

    async def alerts():
        return [(each.kind, *each.lines) for each in await reminder_alerts(room.at, room.at.clock.now_ms())]

    await approve_for_later(site, proposed)
    assert await alerts() == []
    await save(site, draft)
    await open_page(site, proposed)
    page, terminal = await site.screens(proposed)
    assert ["Nothing changed" in each and "Approving keeps it" in each for each in (page, terminal)] == [True, True]
    assert ('id="corrections"' in page, "Approve for the chosen time" in page) == (False, True)
    ((kind, line),) = await alerts()
    assert (kind, "will miss that time" in line, await alerts()) == ("proposals.time_at_stake", True, [])

    signed = (await site.status(proposed))["approval"]["content_hash"]
    key = room.desk.home / "operators/olivia.pem"
    await room.remit(f"approve {proposed['command_id']} --hash {signed} --operator-key {key} --at now")
    done = await site.status(proposed)
    assert (done["state"], "editor_changes" in done, (await site.stored(draft))["content"]) == (
        "SUCCESS",
        False,
        before,
    )


async def test_a_request_of_an_earlier_release_keeps_the_text_that_it_signed(room, monkeypatch):
    async def whole_draft(ports, context, values, changed):
        return SavedText(content=values["content"])

    site = await watched(room)
    proposed = await room.propose(**new_article(content=ARTICLE))
    draft = await site.draft(proposed)
    with monkeypatch.context() as released:
        released.setattr(draft_revision, "text_to_sign", whole_draft)
        saved = await save(site, draft, "recieve", "receive")
        await open_page(site, proposed)
        waiting = await site.status(proposed)
    assert changed_words(await open_page(site, proposed)) == ["recieve", "receive"]
    await site.approve(waiting)
    assert (await site.stored(draft))["content"] == saved


async def test_a_save_of_an_edits_draft_does_not_write_the_content(any_room):
    site = await watched(any_room)
    content = PARAGRAPH.format("Write &#091;gallery].")
    post = await site.post(content=content)
    proposed = await site.edit(post, title="Plums")
    await save(site, await site.draft(proposed))
    assert "Nothing changed" in await open_page(site, proposed)
    await approve(site, proposed)
    assert (await site.stored(post)).items() >= {"title": "Plums", "content": content}.items()


def footnote_mark(number):
    note = NOTE_IDS[number - 1]
    return f'<sup data-fn="{note}" class="fn"><a href="#{note}" id="{note}-link">{number}</a></sup>'


@pytest.mark.services
@pytest.mark.parametrize("known", [[], ["From Kent."]])
async def test_footnotes_go_to_the_draft_of_an_edit_and_back(real_room, known):
    site = await watched(real_room)
    notes = [{"content": text, "id": note} for text, note in zip([*known, "Ripe ones."], NOTE_IDS, strict=False)]
    listing = "\n\n<!-- wp:footnotes /-->"
    content = PARAGRAPH.format(f"Plums{footnote_mark(1) * len(known)} and figs.") + listing * len(known)
    post = await site.post(content=content, meta={"footnotes": json.dumps(notes[:-1]) if known else ""})

    async def stored_notes(number):
        return json.loads((await site.stored(number))["meta"]["footnotes"] or "[]")

    proposed = await site.edit(post, **swap("figs", "pears"))
    draft = await site.draft(proposed)
    assert await stored_notes(draft) == notes[:-1]
    marked = content.replace("figs", f"pears{footnote_mark(len(notes))}").removesuffix(listing) + listing
    await site.write(f"posts/{draft}", content=marked, meta={"footnotes": json.dumps(notes)})
    page = await open_page(site, proposed)
    assert ("Ripe ones." in "".join(changed_words(page)), "Kent" in "".join(changed_words(page))) == (True, False)
    assert (NOTE_IDS[0] in corrections(page), "/wp-admin/post.php" in page) == (False, True)
    assert (await approve(site, proposed))["editor_changes"] == ["content", "footnotes"]
    assert await stored_notes(post) == notes

    await site.approve(await real_room.propose(undo=proposed["command_id"]))
    assert await stored_notes(post) == notes[:-1]


@pytest.mark.services
async def test_the_page_names_the_saved_fields_that_the_post_will_not_get(real_room):
    site = await watched(real_room)
    post = await site.post(content="<p>Plums.</p>")
    proposed = await site.edit(post, **swap("Plums", "Pears"))
    await site.write(f"posts/{await site.draft(proposed)}", sticky=True, format="aside", date_gmt=MARCH)
    await open_page(site, proposed)
    for screen in await site.screens(proposed):
        assert ("not applied" in screen, "date, post format, sticky." in screen) == (True, True)
        assert "Nothing changed" not in screen
    await approve(site, proposed)
    assert (await site.stored(post)).items() >= {"content": "<p>Pears.</p>", "sticky": False}.items()


@pytest.mark.services
async def test_the_page_names_the_settings_that_a_new_article_keeps_from_its_draft(real_room):
    site = await watched(real_room)
    proposed = await real_room.propose(**new_article(content=ARTICLE))
    draft = await site.draft(proposed)
    await site.write(f"posts/{draft}", sticky=True, format="aside", date="2020-02-02T10:00:00")
    await open_page(site, proposed)
    for screen in await site.screens(proposed):
        assert [word for word in ("sticky", "aside", "2020-02-02 10:00") if word not in screen.lower()] == []
        assert "Nothing changed" not in screen
    assert (await approve(site, proposed))["editor_changes"] == ["date", "format", "sticky"]
    assert (await site.stored(draft)).items() >= {"status": "publish", "sticky": True}.items()
    await site.write(f"posts/{draft}", sticky=False)  # other tests read this site's home page


async def test_warnings_follow_a_correction_that_makes_a_shortcode_run(any_room):
    site = await watched(any_room)
    proposed = await any_room.propose(**new_article(content=LITERAL))
    draft = await site.draft(proposed)
    await save(site, draft, "recieve", "receive")
    assert "will now run" not in await open_page(site, proposed)

    await save(site, draft, "to show", "to list")
    await open_page(site, proposed)
    stale = "Before the correction: This is shown as text"
    for screen in await site.screens(proposed):
        assert ("will now run" in screen, stale in screen) == (True, True)
    warnings = (await approve(site, proposed))["warnings"]
    assert [each.startswith(stale) for each in warnings if "shown as text" in each] == [True]


async def upload(site, name, number, **parameters):
    headers = {"Content-Disposition": f"attachment; filename={name}", "Content-Type": "image/png"}
    content = png(number, 90, 40)
    return (await site.room.person.post("media", content=content, headers=headers, params=parameters)).json()


async def test_corrected_pictures_are_shown_as_pictures(any_room):
    site = await watched(any_room)
    pictures = "\n\n".join(f"![{alt}]({data_url(png(number))})" for number, alt in ((1, "Jars"), (2, "Lids")))
    cover, other, pot = [await upload(site, f"{name}.png", 3 + at) for at, name in enumerate(("cover", "other", "pot"))]
    proposed = await any_room.propose(
        **new_article(content=f"{ARTICLE}\n\n{pictures}", featured_image=str(cover["id"]))
    )
    draft = await site.draft(proposed)
    lids = re.findall(r'src="([^"]+)"', (await site.stored(draft))["content"])[1]
    await save(site, draft, lids, pot["source_url"], featured_media=other["id"])
    page = await open_page(site, proposed)
    assert [words for words in ("no copy", "media library item", "wp:image") if words in corrections(page)] == []
    assert "Remit has no copy" not in page
    visitor = Visitor(console_app(any_room.at))
    await visitor.logs_in()
    sources = re.findall(r'<img src="([^"&]+)', corrections(page))
    assert [(await visitor.get(each)).content for each in sources] == [
        png(2),
        *(png(number, 90, 40) for number in (5, 3, 4)),
    ]
    await approve(site, proposed)


@pytest.mark.services
async def test_the_pictures_that_she_uploads_in_an_edits_draft_become_public_with_the_post(real_room, wordpress):
    site = await watched(real_room)
    post = await site.post(content=PARAGRAPH.format("Plums."))
    proposed = await site.edit(post, **swap("Plums", "Pears"))
    draft = await site.draft(proposed)
    cover, inline, unused = [await upload(site, f"{number}.png", number, post=draft) for number in range(3)]
    picture = f'<img src="{inline["source_url"]}" alt="" class="wp-image-{inline["id"]}">'
    await save(site, draft, "Pears.", f"Pears. {picture}", featured_media=cover["id"])
    assert "wp-image" not in (await open_page(site, proposed)).partition("<details><summary>Changes to the HTML")[0]
    await approve(site, proposed)
    async with httpx.AsyncClient(base_url=f"{wordpress.url}/wp-json/wp/v2/") as visitor:
        statuses = [(await visitor.get(f"media/{each['id']}")).status_code for each in (cover, inline, unused)]
    assert (statuses, (await site.stored(draft))["status"]) == ([200, 200, 401], "trash")
