"""Whatever an editor does with a waiting draft in WordPress, Remit names it, and its status matches the public site."""

import asyncio
import html
import itertools
import re
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import httpx
import pytest

from server.console.app import console_app
from server.jobs import waiting_drafts
from server.machine import SystemClock
from tests.server.console.visitor import Visitor, forms, text
from tests.support.console.signing import selection
from tests.support.pictures import data_url, png
from tests.support.wordpress.correcting import report_worker
from tests.support.wordpress.editing import Site
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import swap

HEADINGS = {
    "autosaved": "The draft has unsaved changes",
    "pending": "The draft is marked as pending review",
    "future": "The draft is scheduled in WordPress",
    "private": "The draft was made private",
    "publish": "public",
    "trash": "The draft is in the trash",
    "deleted": "The draft was deleted",
}
LABELS = {
    "autosaved": "unsaved changes",
    "pending": "pending review",
    "future": "scheduled in WordPress",
    "private": "private in WordPress",
    "publish": "published in WordPress",
    "trash": "draft in the trash",
    "deleted": "draft deleted",
}
BLOCKING = ("future", "private", "trash", "deleted")
IN_A_WEEK = timedelta(days=7)
_WIDTHS = itertools.count(40)
"""Each picture differs, because Remit reuses one that the library already has."""


@dataclass
class Case:
    """One proposal. Only its new text has `words`."""

    state: str
    words: str
    command_id: str
    draft: str
    picture_url: str


class Office(Site):
    """An editor with the console open, and a visitor of the public site."""

    async def open(self):
        await self.room.token("--site blog --uses 50")
        await report_worker(self.room)
        self.console = Visitor(console_app(self.room.at))
        await self.console.logs_in()
        return self

    async def waiting(self, kind, state):
        words = fresh_name()
        cover = {"featured_image": data_url(png(1, next(_WIDTHS), 30))}
        if kind == "new":
            proposed = await self.article(fresh_name(), content=f"Plums {words}", **cover)
        else:
            post = await self.post(title=fresh_name(), content="<p>Plums ripen.</p>")
            proposed = await self.edit(post, **swap("ripen", words), **cover)
        saga = await self.room.at.status.saga(proposed["command_id"])
        draft, picture = (saga.find_part(name) for name in ("CREATE_WORDPRESS_DRAFT", "UPLOAD_FEATURED_IMAGE"))
        return Case(state, words, proposed["command_id"], draft.external_resource_id, picture.result_reference)

    async def put_in_state(self, case, wordpress=None):
        path = f"posts/{case.draft}"
        if case.state == "autosaved":  # WordPress writes the author's own autosave into the draft
            other = wordpress.users["administrator"]
            login = (other.login, other.application_password)
            saved = await self.room.person.post(f"{path}/autosaves", json={"content": "Her work"}, auth=login)
            saved.raise_for_status()
        elif case.state in ("trash", "deleted"):
            (await self.room.person.delete(path, params={"force": case.state == "deleted"})).raise_for_status()
        elif case.state == "future":
            await self.write(path, status="future", date_gmt=f"{datetime.now(UTC) + IN_A_WEEK:%FT%T}")
        else:
            await self.write(path, status=case.state)

    async def page(self, case):
        """On a busy machine, a page may stop waiting for the worker that reads the draft."""
        for _ in range(5):
            page = await self.console.get(f"/approvals/{case.command_id}")
            if 'id="draft-unchecked">' not in page.text:
                break
        return page

    async def rolled_back(self, case):
        """Wait for the picture's turn, which comes after that of the draft, even if the draft has a review."""
        async with asyncio.timeout(120):
            while True:
                mark = self.room.at.signals.mark()
                saga = await self.room.at.status.saga(case.command_id)
                if saga.find_part("UPLOAD_FEATURED_IMAGE").compensation_state == "DONE":
                    return
                await self.room.at.signals.wait(case.command_id, mark, 0.25)

    async def status_of(self, case):
        return await self.room.settled(await self.room.query(command_id=case.command_id, detail="detailed"))

    async def draft_status(self, case):
        return (await self.room.person.get(f"posts/{case.draft}?context=edit")).json().get("status", "deleted")

    async def public_posts(self, case):
        """Return the posts in which a visitor reads the proposed text."""
        listed = await self.room.person.get("posts", params={"search": case.words}, auth=None)
        return [str(post["id"]) for post in listed.raise_for_status().json()]

    async def is_served(self, url):
        async with httpx.AsyncClient(trust_env=False) as visitor:
            return (await visitor.get(url)).status_code == 200

    async def reviews(self, case):
        saga = await self.room.at.status.saga(case.command_id)
        return [review for review in saga.reviews if review.closed_at_ms is None]


def notice(page):
    found = re.search(r'id="draft-state">(.*?)</(?:li|p)>', page.text, re.DOTALL)
    return html.unescape(found[1]) if found else ""


def offers_approval(page, case):
    return any(form.action == f"/approvals/{case.command_id}" for form in forms(page))


def move_clock(monkeypatch, by):
    real = SystemClock.now_ms
    monkeypatch.setattr(SystemClock, "now_ms", lambda clock: real(clock) + int(by.total_seconds() * 1000))


async def check_it_is_named(office, case):
    page = await office.page(case)
    assert HEADINGS[case.state] in notice(page), case
    assert offers_approval(page, case) is (case.state not in BLOCKING), case
    inbox = (await office.console.get("/")).text
    row = inbox.partition(f'data-id="{case.command_id}"')[2].partition("</li>")[0]
    assert f">{LABELS[case.state]}<" in row, case
    assert f'name="approve-{case.command_id}"' not in row or case.state == "pending", case
    terminal = await office.room.desk.asks("approve", case.command_id, "--show", as_json=False)
    assert HEADINGS[case.state] in " ".join(terminal.stdout.split()), case


async def check_approval(office, case, kind):
    if case.state in BLOCKING:
        shown = await office.room.remit(f"approve {case.command_id} --show")
        key = office.room.desk.home / "operators/olivia.pem"
        signed = ("--hash", shown["content_hash"], "--operator-key", str(key))
        refused = await office.room.desk.asks("approve", case.command_id, *signed)
        assert (refused.code, "draft_changed" in refused.stdout) == (1, True), case
        assert ((await office.status_of(case))["state"], await office.public_posts(case)) == ("AWAITING_APPROVAL", [])
        if case.state == "deleted":
            return
        await office.write(f"posts/{case.draft}", status="draft")  # as the page advises
    signed = await office.console.submit(await office.page(case), f"/approvals/{case.command_id}")
    assert "go" in signed.json(), case
    status, public = await office.status_of(case), await office.public_posts(case)
    has_duplicate = kind == "edit" and case.state == "publish"
    assert (status["live"], len(public)) == (True, 1 + has_duplicate), (case, status)
    assert ("a duplicate of the article is public" in str(status)) is has_duplicate, case
    assert len(await office.reviews(case)) == has_duplicate, (case, status)
    if kind == "edit" and case.state == "autosaved":
        assert (await office.draft_status(case), "unsaved changes" in str(status)) == ("draft", True)


async def check_ending(office, case, kind):
    status = await office.status_of(case)
    said, public = status["say_to_user"], await office.public_posts(case)
    page = await office.console.get(f"/commands/{case.command_id}")
    assert (status["live"], public) == (False, [case.draft] * (case.state == "publish")), case
    assert len(await office.reviews(case)) == (case.state in ("future", "publish")), (case, status)
    assert await office.draft_status(case) == case.state.replace("autosaved", "draft"), case
    if case.state == "future":
        assert ("WordPress will still publish" in said, "not published" in said) == (True, False), said
        assert re.search(rf'href="[^"]*/wp-admin/post.php\?post={case.draft}&', page.text)
    elif case.state == "publish":
        assert ("was made public" if kind == "new" else "a duplicate of the article is public") in str(status), status
    else:
        assert (status["state"], "was not" in said) == ("COMPENSATED", True), (case, status)
    stays = await office.is_served(case.picture_url)
    assert stays is (case.state not in ("trash", "deleted")), case
    assert (case.picture_url in str(status.get("warnings")), "stays on the site" in text(page)) == (stays, stays), case
    assert not stays or f'<a href="{case.picture_url}"' in page.text.partition('id="controls"')[0], case


async def check_table(room, kind, decision, states, monkeypatch, wordpress=None):
    """Check each state, and return those in which a visitor reads the proposed text in the end."""
    office = await Office(room).open()
    cases = [await office.waiting(kind, state) for state in states]
    for case in cases:
        await office.put_in_state(case, wordpress)
        if decision == "approve":
            await check_it_is_named(office, case)
            await check_approval(office, case, kind)
        elif decision == "reject":
            await office.console.does(await office.page(case), "reject", subject=case.command_id)
    if decision == "expire":  # nobody opens a page, so Remit first meets each state when it rolls back
        move_clock(monkeypatch, timedelta(hours=73))
        await room.token("--site blog")
        await office.console.logs_in()
    for case in cases if decision != "approve" else ():
        await office.rolled_back(case)
        await check_ending(office, case, kind)
    return [case.state for case in cases if await office.public_posts(case)]


def expected_public(decision, states):
    if decision == "approve":
        return [state for state in states if state != "deleted"]
    return [state for state in states if state == "publish"]


TABLE = [(kind, decision) for kind in ("new", "edit") for decision in ("approve", "reject", "expire")]


@pytest.mark.parametrize(("kind", "decision"), TABLE)
async def test_each_state_with_each_decision(room, kind, decision, monkeypatch):
    """The fake site has no autosaves."""
    states = [state for state in HEADINGS if state != "autosaved"]
    assert await check_table(room, kind, decision, states, monkeypatch) == expected_public(decision, states)


@pytest.mark.services
@pytest.mark.parametrize(("kind", "decision"), TABLE)
async def test_each_state_with_each_decision_in_wordpress(real_room, wordpress, kind, decision, monkeypatch):
    states = list(HEADINGS)
    public = await check_table(real_room, kind, decision, states, monkeypatch, wordpress)
    assert public == expected_public(decision, states)


@pytest.mark.services
async def test_saving_the_autosaved_work_ends_the_notice(real_room, wordpress):
    office = await Office(real_room).open()
    case = await office.waiting("new", "autosaved")
    signed = await selection(office.console, case.command_id)
    await office.put_in_state(case, wordpress)
    await office.console.post("/queue", signed)  # the inbox was loaded before she typed
    assert (await office.status_of(case))["state"] == "AWAITING_APPROVAL"
    assert "Save draft" in notice(await office.page(case))

    await asyncio.sleep(1)  # WordPress stores whole seconds, and an autosave of the same second counts as newer
    await office.write(f"posts/{case.draft}", content="Her work")
    page = await office.page(case)
    assert (notice(page), "Her work" in text(page)) == ("", True)


async def test_a_rejected_article_is_not_called_unpublished_once_its_time_has_come(room, monkeypatch):
    office = await Office(room).open()
    case, following = [await office.waiting("new", state) for state in ("future", "draft")]
    await office.put_in_state(case)
    await office.console.does(await office.page(case), "reject", subject=case.command_id)
    await office.rolled_back(case)
    news = text(await office.page(following))
    assert ("WordPress will still publish it" in news, "which you approved" in news) == (True, False)
    (review,) = await office.reviews(case)
    assert "WordPress will still publish it" in text(await office.console.get(f"/reviews/{review.review_id}"))
    assert "not published" not in text(await office.console.get(f"/commands/{case.command_id}"))

    move_clock(monkeypatch, IN_A_WEEK + timedelta(minutes=1))
    said = (await room.at.status.view(case.command_id)).say_to_user
    assert ("WordPress has published it" in said, "not published" in said) == (True, False)


@pytest.mark.parametrize("kind", ["new", "edit"])
async def test_setting_a_draft_back_closes_its_review(any_room, kind, monkeypatch):
    office = await Office(any_room).open()
    left, *cases = [await office.waiting(kind, state) for state in ("future", "future", "publish")]
    for case in (left, *cases):
        await office.put_in_state(case)
        await office.console.does(await office.page(case), "reject", subject=case.command_id)
        await office.rolled_back(case)
        assert len(await office.reviews(case)) == 1
    for case in cases:
        await office.write(f"posts/{case.draft}", status="draft")

    env = any_room.worker.env
    monkeypatch.setattr(waiting_drafts, "EVERY_S", 0.2)
    monkeypatch.setattr(waiting_drafts, "DRAFTS_MAX", 1)  # the one that is left must not keep the others waiting
    watching = asyncio.create_task(waiting_drafts.watch_waiting_drafts(any_room.at, env.performer.ports, env.pace))
    try:
        async with asyncio.timeout(60):
            for case in cases:
                while not (await any_room.at.status.saga(case.command_id)).root.is_terminal:
                    await any_room.at.signals.wait(case.command_id, any_room.at.signals.mark(), 0.25)
    finally:
        watching.cancel()
        await asyncio.wait({watching})
    for case in cases:
        status = await office.status_of(case)
        assert status["state"] == "COMPENSATED"
        assert not re.search("will still publish|is public at|made public|review", status["say_to_user"]), status
        assert await office.reviews(case) == []
        assert await office.draft_status(case) == "draft"
    assert len(await office.reviews(left)) == 1
    assert await office.draft_status(left) == "future"
    assert (await any_room.desk.asks("verify")).code == 0


async def test_the_page_of_an_approved_article_names_the_state_of_its_draft(room):
    office = await Office(room).open()
    proposed = await office.article("later", publish_at=f"{datetime.now(UTC) + timedelta(days=2):%FT%TZ}")
    draft = await office.draft(proposed)
    await office.approve(proposed, ends="SCHEDULED")
    (await room.person.delete(f"posts/{draft}")).raise_for_status()
    page = await office.console.get(f"/commands/{proposed['command_id']}")
    assert "/wp-admin/edit.php?post_type=post&post_status=trash" in notice(page)
    assert "Edit in WordPress" not in text(page)


async def test_a_draft_that_might_run_a_script_is_linked_through_the_list_of_posts(room):
    office = await Office(room).open()
    proposed = await office.article("risky", content="<p>[video]</p>", content_format="html")
    await office.write(f"posts/{await office.draft(proposed)}", status="private")
    page = await office.console.get(f"/approvals/{proposed['command_id']}")
    assert ("post_status=private" in notice(page), "post.php" in page.text) == (True, False)


async def test_the_page_tells_the_editor_to_close_her_tab(room):
    office = await Office(room).open()
    case = await office.waiting("new", "draft")
    await office.write(f"posts/{case.draft}", title="Plum jam")
    above_the_article = (await office.page(case)).text.partition('id="preview"')[0]
    assert "Close the WordPress tab" in above_the_article
