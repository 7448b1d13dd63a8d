"""An editor corrects the waiting draft in WordPress, and her version is the one that goes everywhere."""

import html
import json
import re
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from execution.articles.publishing import saga as publishing
from server.machine import SystemClock
from server.simulation.sandbox.faults import ArmedFault, FaultKind
from tests.server.console.visitor import forms, text
from tests.support.pictures import png
from tests.support.wechat_copies import add_to_library
from tests.support.wordpress.correcting import (
    announced,
    archived,
    console_of,
    correcting,
    need_two_approvers,
    outcome_event,
    report_worker,
    requests_of,
)
from tests.support.wordpress.editing import MARCH, Site
from tests.support.wordpress.plugins import with_plugins
from tests.system.editorial.steps import new_article, swap

TYPO = "You recieve the plums in May.\n\nBoil them for an hour."


@pytest.fixture
async def chain(tmp_path):
    (home := tmp_path / "home").mkdir()
    async with correcting(home) as made:
        yield made


async def propose(chain, **more):
    cover = await add_to_library(chain, png(1, 90, 40))
    return await chain.article(
        "jam", **{"title": "Plum jma", "content": TYPO, "featured_image": str(cover["id"])} | more
    )


async def correct(chain, proposed, **fields):
    """Fix the typo in the draft, and return the draft's ID."""
    number = await chain.draft(proposed) if "draft" not in fields else fields.pop("draft")
    content = (await chain.stored(number))["content"].replace("recieve", "receive")
    await chain.write(f"posts/{number}", **{"content": content} | fields)
    return number


async def open_page(chain, proposed, name="erin"):
    visitor = await console_of(chain, name)
    return visitor, await visitor.get(f"/approvals/{proposed['command_id']}")


async def approve_on_page(chain, proposed, name="erin"):
    visitor, page = await open_page(chain, proposed, name)
    code = re.search(r"type <code>(\d+)</code>", page.text)
    signed = await visitor.submit(page, f"/approvals/{proposed['command_id']}", **({"slug": code[1]} if code else {}))
    assert "go" in signed.json(), signed.text
    return page


def section(page, name):
    return html.unescape(page.text.partition(f'id="{name}"')[2].partition("</section>")[0])


async def finished(chain, proposed):
    await chain.until(proposed, lambda view: view.done)
    return await chain.room.query(command_id=proposed["command_id"])


async def approve_for_later(chain, proposed):
    later = (datetime.now(UTC) + timedelta(hours=2)).replace(microsecond=0)
    key = chain.home / "operators/olivia.pem"
    signed = f"--hash {proposed['approval']['content_hash']} --operator-key {key}"
    await chain.room.remit(f"approve {proposed['command_id']} {signed} --at {later.isoformat()}")
    await chain.until(proposed, lambda view: view.state == "SCHEDULED")
    return int(later.timestamp() * 1000)


async def test_the_corrected_version_reaches_the_archive_the_copy_the_status_and_the_events(chain):
    data = {"@context": "https://schema.org", "@type": "Article", "headline": "Plum jma"}
    proposed = await propose(chain, notify=["hook"], structured_data=data)
    cover = await add_to_library(chain, png(2, 90, 40))
    await correct(chain, proposed, title="Plum jam", featured_media=cover["id"])
    page = await approve_on_page(chain, proposed)
    assert "<del>recieve</del><ins>receive</ins>" in section(page, "corrections")
    assert re.search("lacks the editor's changes.*headline is still .Plum jma", section(page, "risks"), re.DOTALL)

    done = await finished(chain, proposed)
    changes = ["content", "featured_image", "title"]
    assert (done["state"], done["editor_changes"]) == ("SUCCESS", changes)
    assert await requests_of(chain, proposed) == [("VOID", 0), ("CONSUMED", 1)]
    assert "recieve" in archived(chain, "jam/v1")["content.html"]
    files = archived(chain, "jam/v1-corrected")
    assert ("You receive" in files["content.html"], json.loads(files["metadata.json"])["title"]) == (True, "Plum jam")
    assert len(chain.others.effects()["pulls"]) == 2
    (copy,) = chain.account.published
    assert (copy["title"], "You receive" in copy["content"]) == ("Plum jam", True)
    assert png(2, 90, 40) in chain.account.pictures.values()
    assert [(each["title"], each["editor_changes"]) for each in announced(chain)] == [("Plum jam", ",".join(changes))]
    assert (await outcome_event(chain, proposed))["editor_changes"] == changes
    history = text(await (await console_of(chain)).get("/history"))
    assert ("Plum jam" in history, "jma" in history) == (True, False)
    assert (await chain.room.desk.asks("audit")).code == 0


async def test_an_article_that_nobody_corrected_does_not_need_the_archive_again(chain):
    proposed = await propose(chain, notify=["hook"])
    chain.others.faults.arm(ArmedFault(match="GET /github", kind=FaultKind.STATUS_BEFORE, left=0))
    await approve_on_page(chain, proposed)
    done = await finished(chain, proposed)
    effects = chain.others.effects()
    assert (done["state"], len(effects["branches"]), len(effects["pulls"])) == ("SUCCESS", 1, 1)
    assert ("editor_changes" in done, "editor_changes" in announced(chain)[0]) == (False, False)
    chain.others.faults.clear()
    assert (await chain.room.desk.asks("audit")).code == 0


async def test_an_outage_of_the_archive_delays_only_the_notifications(chain):
    proposed = await propose(chain, notify=["hook"])
    number = await correct(chain, proposed)
    chain.others.faults.arm(ArmedFault(match="POST /github", kind=FaultKind.STATUS_BEFORE, left=0))
    await approve_on_page(chain, proposed)
    await chain.until(proposed, lambda _: chain.account.published)
    assert (await chain.stored(number))["status"] == "publish"
    assert (archived(chain, "jam/v1-corrected"), announced(chain)) == (None, [])
    chain.others.faults.clear()
    assert (await finished(chain, proposed))["state"] == "SUCCESS"
    assert (bool(archived(chain, "jam/v1-corrected")), len(announced(chain))) == (True, 1)


async def test_opening_a_page_voids_no_signature_on_an_unchanged_draft(chain):
    await need_two_approvers(chain)
    proposed = await propose(chain)
    number = await chain.draft(proposed)
    await approve_on_page(chain, proposed)
    await chain.write(f"posts/{number}", title="Plum jma")  # saved without a change
    visitor, page = await open_page(chain, proposed, "pat")
    await visitor.get(f"/approvals/{proposed['command_id']}?again&check_draft")
    assert re.search(r'id="draft-unchecked" hidden', page.text)
    assert await requests_of(chain, proposed) == [("PENDING", 1)]

    await correct(chain, proposed)
    await approve_on_page(chain, proposed, "pat")
    await open_page(chain, proposed)
    assert await requests_of(chain, proposed) == [("VOID", 1), ("PENDING", 1)]
    assert (await chain.stored(number))["status"] == "draft"


async def test_the_page_says_if_the_draft_could_not_be_read(chain):
    proposed = await propose(chain)
    chain.room.site.faults.arm(ArmedFault(match="GET /wp-json", kind=FaultKind.STATUS_BEFORE, left=0))
    _, page = await open_page(chain, proposed)
    assert 'id="draft-unchecked">' in page.text
    assert await requests_of(chain, proposed) == [("PENDING", 0)]


async def test_without_a_worker_the_page_and_the_terminal_say_that_the_draft_was_not_read(chain, monkeypatch):
    proposed = await propose(chain)
    monkeypatch.setattr("execution.store.fleet.workers.live_workers", lambda conn, now_ms: [])
    page, terminal = await chain.screens(proposed)
    assert 'id="draft-unchecked">' in page
    assert "could not read the draft" in terminal


@pytest.mark.parametrize("where", ["page", "terminal", "now on the page", "now in a terminal"])
async def test_a_chosen_time_is_kept_unless_the_approver_drops_it(chain, where):
    proposed = await propose(chain)
    number = await chain.draft(proposed)
    chosen_ms = await approve_for_later(chain, proposed)
    visitor, _ = await open_page(chain, proposed)
    assert "Edit in WordPress" in text(await visitor.get(f"/commands/{proposed['command_id']}"))
    assert await requests_of(chain, proposed) == [("APPROVED", 1)]

    await correct(chain, proposed, draft=number)
    await open_page(chain, proposed)
    await correct(chain, proposed, draft=number, title="Plum jam")  # a second request that nobody signed
    visitor, page = await open_page(chain, proposed)
    chosen = datetime.fromtimestamp(chosen_ms / 1000, UTC)
    assert f"{chosen:%H:%M}" in section(page, "risks")
    assert f"{chosen:%H:%M:%S}Z. Approving keeps it" in (await chain.screens(proposed))[1]
    path = f"/approvals/{proposed['command_id']}"
    if "page" in where:
        form = [each for each in forms(page) if each.action == path]["now" in where]
        await visitor.post(path, form.fields | visitor.signature(form.message))
    else:
        signed = (
            f"--hash {(await chain.shown(proposed))['content_hash']} --operator-key {chain.home}/operators/olivia.pem"
        )
        await chain.room.remit(f"approve {proposed['command_id']} {signed}" + " --at now" * ("now" in where))
    view = await chain.until(proposed, lambda view: view.done or view.state == "SCHEDULED")
    expected = (None, "publish") if "now" in where else (chosen_ms, "draft")
    assert (view.publish_at_ms, (await chain.stored(number))["status"]) == expected


async def test_the_page_says_that_the_chosen_time_has_passed(chain, monkeypatch):
    proposed = await propose(chain)
    number = await chain.draft(proposed)
    chosen_ms = await approve_for_later(chain, proposed)
    await correct(chain, proposed, draft=number)
    await open_page(chain, proposed)
    await chain.restart(*chain.sections, has_worker=False)
    monkeypatch.setattr(SystemClock, "now_ms", lambda _: chosen_ms + 1000)
    _, page = await open_page(chain, proposed)
    assert ("has passed" in section(page, "risks"), 'name="run_at_ms"' in page.text) == (True, False)


async def test_the_draft_of_an_edit_has_the_terms_and_the_cover_of_the_post(any_room):
    site = Site(any_room)
    prefix = new_article()["title"]
    tags = [(await site.write("tags", name=f"{prefix}-{number}"))["id"] for number in range(4)]
    headers = {"Content-Disposition": "attachment; filename=jam.png", "Content-Type": "image/png"}
    cover = (await any_room.person.post("media", content=png(1), headers=headers)).json()["id"]
    category = (await site.write("categories", name=prefix))["id"]
    live = {"tags": tags[:3], "categories": [category], "featured_media": cover}
    post = await site.post(content="<p>You recieve plums.</p>", **live)
    proposed = await site.edit(post, **swap("plums", "pears"))
    draft = await site.draft(proposed)
    assert (await site.stored(draft)).items() >= live.items()

    await site.write(f"posts/{draft}", tags=tags)
    await site.write(f"posts/{post}", featured_media=0)  # a colleague changes what the editor did not touch
    await report_worker(any_room)
    page, _ = await site.screens(proposed)
    assert ("<dd>content, tags</dd>" in page, "Removed from the live article" in page) == (True, False)
    done = await site.approve(await site.status(proposed))
    assert done["editor_changes"] == ["tags"]
    assert (await site.stored(post)).items() >= (live | {"tags": tags, "featured_media": 0}).items()


@pytest.mark.services
async def test_a_future_date_on_the_draft_is_named_and_does_not_schedule_the_post(real_room):
    site = Site(real_room)
    proposed = await real_room.propose(**new_article())
    draft = await site.draft(proposed)
    await site.write(f"posts/{draft}", date_gmt=MARCH)
    await report_worker(real_room)
    assert "a future date, which is not used" in (await site.screens(proposed))[0]
    done = await site.approve(await site.status(proposed))
    assert (done["live"], "editor_changes" in done, (await site.stored(draft))["status"]) == (True, False, "publish")


async def test_an_edit_that_waits_on_an_earlier_saga_version_finishes_on_it(chain, monkeypatch):
    tag = (await chain.write("tags", name="plums"))["id"]
    post = await chain.post(content="<p>You recieve plums.</p>", tags=[tag])
    with monkeypatch.context() as released:
        intent = chain.room.at.catalog.intents["propose_publish"]
        version_4 = chain.room.at.catalog.definition(intent.definition.name, 4)
        released.setitem(chain.room.at.catalog.intents, intent.name, replace(intent, definition=version_4))
        proposed = await chain.edit(post, **swap("plums", "pears"))
    saga = await chain.room.at.status.saga(proposed["command_id"])
    assert saga.root.definition_version == publishing.SEO_ARTICLE_PUBLISH_V4.version
    await correct(chain, proposed)
    page = await approve_on_page(chain, proposed)
    assert "This draft lacks the post's tags" in section(page, "correcting")
    assert (await finished(chain, proposed))["state"] == "SUCCESS"
    assert (await chain.stored(post)).items() >= {"content": "<p>You receive pears.</p>", "tags": [tag]}.items()


@pytest.mark.parametrize("is_proposed", [False, True])
async def test_the_page_sends_the_editor_to_the_agent_only_for_a_time_that_she_cannot_choose(chain, is_proposed):
    time = {"publish_at": f"{datetime.now(UTC) + timedelta(days=2):%FT%TZ}"} if is_proposed else {}
    _, page = await open_page(chain, await propose(chain, **time))
    assert ("time of publication" in section(page, "correcting")) is is_proposed
    assert ('id="run-later"' in page.text) is not is_proposed


async def test_a_withdrawal_names_the_corrected_title(chain):
    proposed = await propose(chain)
    await correct(chain, proposed, title="Plum jam")
    await approve_on_page(chain, proposed)
    await finished(chain, proposed)
    key = chain.home / "operators/olivia.pem"
    started = await chain.room.remit(f"withdraw {proposed['command_id']} --reason wrong --operator-key {key}")
    assert (await chain.room.at.status.view(started["command_id"])).short_title == 'Withdraw "Plum jam"'


async def test_a_rule_for_drafts_names_the_saga_version_that_earlier_releases_signed(room):
    await room.token("--site blog --allow-rules")
    await room.remit("rule add drafts --intent publish --drafts --count 2")
    ((terms,),) = Site(room).sql("SELECT what FROM acts WHERE what LIKE '%definition%'")
    assert '"definition":4' in terms
    assert (await room.propose(**new_article(status="draft")))["state"] == "SUCCESS"


async def test_the_page_names_what_cannot_be_corrected_and_a_draft_that_it_does_not_link(chain):
    _, page = await open_page(chain, await propose(chain, tags=["Plmus"]))
    for words in ("“Plmus”", "SEO title and description", "Request changes", "Save draft", "/wp-admin/post.php?post="):
        assert words in section(page, "correcting")
    risky = await chain.article("risky", content="<p>[video]</p>", content_format="html")
    _, page = await open_page(chain, risky)
    assert ("wp-admin" in page.text, "wp-login" in page.text) == (False, False)
    assert re.search(rf"Fair.*ID {await chain.draft(risky)}\).*Save draft", section(page, "correcting"))


@pytest.mark.services
async def test_the_seo_fields_can_be_corrected_on_a_site_with_an_seo_plugin(real_room, wordpress):
    with with_plugins(wordpress, "yoast"):
        page, _ = await Site(real_room).screens(await real_room.propose(**new_article()))
    assert ("What you cannot correct" in page, "need an SEO plugin" in page) == (True, False)


@pytest.mark.parametrize("answer", ["approve", "reject"])
async def test_a_published_draft_of_an_edit_is_named_as_a_duplicate(chain, answer):
    post = await chain.post(content="<p>You recieve plums.</p>")
    proposed = await chain.edit(post, **swap("plums", "pears"))
    draft = await correct(chain, proposed, status="publish")
    url = (await chain.room.person.get(f"posts/{draft}")).json()["link"]
    named = f"a duplicate of the article is public at {url}"
    visitor, page = await open_page(chain, proposed)
    assert named in section(page, "risks")
    assert named in str((await chain.room.query(command_id=proposed["command_id"]))["warnings"])
    if answer == "approve":
        await approve_on_page(chain, proposed)
    else:
        await visitor.does(page, "reject", subject=proposed["command_id"])
    view = await chain.until(proposed, lambda view: view.reviews)
    review = text(await visitor.get(f"/reviews/{view.reviews[0].review_id}"))
    assert (named in review, "has not changed what readers see" in review) == (True, False)
    assert ("You receive pears" in (await chain.stored(post))["content"]) == (answer == "approve")
