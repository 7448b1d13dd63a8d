"""A step's problems show before the approval, and a person can run it for the article as it is now."""

import asyncio
import subprocess
import sys
import threading
import tomllib
from functools import partial

import pytest

from execution.admin import retention
from execution.outcome_events.events import build_event, outcome_of
from server.console.app import console_app
from server.intents.declared.expressions import render_templates
from server.intents.shipped import mail
from server.operations.repair.step_runs import run_steps
from server.simulation.sandbox.faults import ArmedFault, FaultKind
from tests.server.console.visitor import Visitor, text
from tests.support.added_steps import COPY, chain_at, guide_block, states
from tests.support.console.signing import selection
from tests.support.step_runs import ask, finish, new_run, operate
from tests.system.e2e.real import fresh_name
from tests.system.e2e.world import environment
from tests.system.editorial.steps import swap
from tests.testbeds.tools_mcp import Upstream, tool

TEXT = '{ title = "${article.title}", html = "${article.html}" }'
RELEASE = '{ title = "${steps.drafts.id}" }'
SHORT_TITLE = COPY.replace('title = "string"', 'title = { type = "string", max = 9 }')
WARNING = '[[warn]]\nmessage = "Tables are removed"\nwhen = "contains(args.html, \'table\')"\n'
CHECK = (
    '[[checks]]\nname = "is_open"\nmessage = "The channel is closed."\nrequest = "GET /state"\nrequire = "body.open"\n'
)


@pytest.fixture
async def chain(tmp_path):
    (home := tmp_path / "home").mkdir()
    async with chain_at(home) as made:
        yield made


async def without_step(chain):
    await chain.restart(chain.copy("news", TEXT))
    return await chain.run(await chain.article("price", content="It costs 99.", skip_steps=["news"]))


async def event_of(chain, article):
    view = await chain.until(article, lambda view: view.done)
    event = await chain.room.at.store.read(lambda conn: build_event(conn, view, outcome_of(view), lambda *_: "", None))
    return event.message.data


async def risks(chain, status):
    page, _ = await chain.screens(status)
    return page.partition('<section id="risks"')[2].partition("</section>")[0]


async def test_steps_that_are_left_out_or_lose_something_are_in_the_risks_the_status_and_the_event(chain):
    later = '{ title = "${article.title}", draft = "${steps.drafts.id}" }'
    await chain.restart(
        chain.copy("drafts", TEXT, COPY.replace("the article", "the article. Pass its id on.") + WARNING),
        chain.copy("short", TEXT, SHORT_TITLE),
        chain.copy("later", later, SHORT_TITLE),
    )
    article = await chain.article("price", title="A rather long title", content="See the table.", tags=["Oolong"])
    shown = await risks(chain, article)
    for sentence in ("Drafts: Tables are removed", "Short is not sent", "Later is not sent"):
        assert sentence in shown
    page = (await chain.screens(article))[0].partition("All signed fields")[0]
    before, _, rest = page.partition('id="correcting"')
    correcting, _, after = rest.partition("</section>")
    assert "Pass its id" not in page
    assert (correcting.count("Oolong"), (before + after).count("Oolong")) == (1, 1)
    done = await chain.run(article)
    assert "Tables are removed" in str(done["warnings"])
    assert "with a loss or a warning: drafts" in done["say_to_user"]
    event = await event_of(chain, article)
    assert event["outcome"] == "succeeded"
    assert event["incomplete_steps"] == {"drafts": "partial", "short": "left_out", "later": "left_out"}


@pytest.mark.parametrize(("status", "risk"), [(200, "The channel is closed."), (503, "could not be completed")])
async def test_a_failed_check_or_an_outage_warns_and_holds_nothing_up(chain, status, risk):
    await chain.restart(chain.copy("news", TEXT, COPY + CHECK))
    post = chain.social.respond
    chain.social.respond = lambda request: (status, {"open": False})
    article = await chain.article("price")
    assert risk in await risks(chain, article)
    chain.social.respond = lambda request: (200, {"open": True}) if request.method == "GET" else post(request)
    assert risk not in str(await chain.run(article))
    assert len(chain.social.posted) == 1


async def test_a_system_that_never_responds_does_not_hold_up_the_approval(chain, monkeypatch):
    monkeypatch.setattr("execution.articles.added_steps.checks.CHECKS_S_MAX", 0.2)
    await chain.restart(chain.copy("news", TEXT, COPY + CHECK))
    released = threading.Event()
    chain.social.respond = lambda request: (200, {"open": released.wait(60)})
    article = await chain.article("price")
    released.set()
    assert "could not be completed" in await risks(chain, article)


async def test_the_page_of_a_plan_has_the_risks_of_its_steps(chain):
    await chain.restart(chain.copy("short", TEXT, SHORT_TITLE) + 'on = ["edit"]')
    edits = []
    for title in ("Tea", "A rather long title"):
        read = await chain.room.query(post=str(await chain.post()))
        edits.append(read["edit"]["arguments"] | {"title": title})
    shown = await risks(chain, await chain.room.propose(**edits[0], more_edits=edits[1:]))
    assert "Call 2: short is not sent" in shown
    assert "Call 1: short" not in shown


async def test_the_undo_of_an_agents_work_has_the_risks_of_its_steps_in_a_terminal(chain):
    await chain.restart(chain.copy("short", TEXT, SHORT_TITLE) + 'on = ["edit"]')
    await chain.run(await chain.edit(await chain.post(title="A rather long title"), title="Tea"))
    undo = await chain.room.remit("undo --agent writer --since 1h")
    await chain.until(undo, lambda view: view.state == "AWAITING_APPROVAL")
    for screen in await chain.screens(undo):
        assert "Steps that may not deliver everything" in screen


async def test_ordinary_articles_with_steps_have_no_warning_and_take_one_selection(chain):
    await chain.restart(chain.indexnow())
    articles = [await chain.article(f"jam-{number}", title=f"Jam, part {number}") for number in range(10)]
    visitor = Visitor(console_app(chain.room.at))
    await visitor.logs_in()
    inbox = await visitor.get("/")
    assert ("flag state bad" in inbox.text, "Open it to decide" in inbox.text) == (False, False)
    await visitor.post("/queue", await selection(visitor, *(each["command_id"] for each in articles)))
    assert [states(await chain.rested(each)) for each in articles] == [{"indexnow": "SUCCESS"}] * 10


async def test_lengths_are_checked_in_advance_for_a_wrapped_tool_that_uses_a_result(chain, tmp_path):
    four_characters = {"type": "string", "minLength": 4, "maxLength": 4}
    notes = Upstream(tmp_path / "notes", tool("add_note", {"text": four_characters, "draft": four_characters}))
    wrap = (sys.executable, "-m", "server", "wrap", "notes", "--yes", "--home", str(chain.home), "--", *notes.command)
    await asyncio.to_thread(subprocess.run, wrap, env=environment(), stdin=subprocess.DEVNULL, check=True)
    chain.base = chain.room.desk.settings.read_text()
    arguments = '{ text = "${article.title}", draft = "${steps.drafts.id}" }'
    step = f'[site.blog.steps.note]\nintent = "notes.add_note"\narguments = {arguments}'
    await chain.restart(chain.copy("drafts", TEXT), step)
    assert "5 characters, and at most 4" in await risks(chain, await chain.article("long", title="Plums"))
    assert "3 characters, and at least 4" in await risks(chain, await chain.article("short", title="Tea"))
    await chain.run(await chain.article("fitting", title="西湖龙井"))
    assert [call["arguments"] for call in notes.received()] == [{"text": "西湖龙井", "draft": "id-1"}]


def test_the_mail_step_of_the_guide_has_valid_arguments():
    step = tomllib.loads(guide_block("steps.mail"))["site"]["blog"]["steps"]["mail"]
    article = {"id": "tea", "title": "Tea", "url": "https://blog.example/tea"}
    assert mail.Arguments(**render_templates(step["arguments"], {"article": article})).subject == "Tea"


async def check_corrected_chain(chain):
    await chain.restart(chain.copy("drafts", TEXT), chain.copy("release", RELEASE))
    chain.social.fail_next(422)
    article = await chain.run(await chain.article(fresh_name(), title=f"Tea & {fresh_name()}", content="It costs 99."))
    await chain.run(await chain.edit(article["url"], **swap("99", "999")))
    assert (await operate(chain, "revoke", "agent", "writer")).code == 0
    run = await new_run(chain, article, "release")
    assert await new_run(chain, article, "drafts") == run
    assert "sent before" not in await risks(chain, run)
    event = await event_of(chain, article)
    assert (event["url"], event["incomplete_steps"]) == (article["url"], {"drafts": "stopped", "release": "stopped"})
    assert chain.social.posted == []

    assert (await finish(chain, run)).state == "SUCCESS"
    (_, draft), (_, release) = chain.social.posted
    assert ("costs 999." in draft["html"], draft["title"][:6], release["title"]) == (True, "Tea & ", "id-1")
    assert (await new_run(chain, article, "release"))["command_id"] == run["command_id"]
    old_step = article["nested_sagas"][0]["resource_id"]
    assert "repeat_of_not_newest" in (await operate(chain, "repeat", old_step)).stdout
    assert "--step NAME" in (await operate(chain, "repeat", run["command_id"])).stdout


async def test_a_run_sends_the_corrected_chain_once_although_the_agent_is_revoked(chain):
    await check_corrected_chain(chain)
    assert len(chain.social.posted) == 2


@pytest.mark.services
async def test_a_run_reads_the_article_from_wordpress(tmp_path, wordpress):
    async with chain_at(tmp_path, wordpress) as chain:
        await check_corrected_chain(chain)
        assert len(chain.social.posted) == 2


@pytest.mark.services
async def test_a_run_ends_if_the_post_has_been_given_a_password(tmp_path, wordpress):
    async with chain_at(tmp_path, wordpress) as chain:
        await chain.restart(chain.copy("news", TEXT))
        proposed = await chain.article(fresh_name(), title=fresh_name(), skip_steps=["news"])
        post_id = await chain.draft(proposed)
        article = await chain.run(proposed)
        await chain.write(f"posts/{post_id}", password="secret")
        assert (await new_run(chain, article))["error_code"] == "not_live"


async def test_the_console_runs_a_step_and_later_pages_name_its_copy(chain):
    article = await without_step(chain)
    visitor = Visitor(console_app(chain.room.at))
    await visitor.logs_in()
    await visitor.does(await visitor.get(f"/commands/{article['command_id']}"), "repeat", steps="news", reason="late")
    assert (await ask(chain, article)).document["deduplicated"]
    run = await new_run(chain, article)
    assert text(await visitor.get("/")).lower().count("followed by") == 1
    await finish(chain, run)
    assert "Run news for" in text(await visitor.get(f"/commands/{run['command_id']}"))
    page = text(await visitor.get(f"/commands/{article['command_id']}"))
    assert ("sent by a later run" in page, "left out" in page) == (True, False)
    await chain.run(await chain.edit(article["url"], title="Sold out"))
    assert "news was sent before" in await risks(chain, await new_run(chain, article))
    assert "has sent stays" in await risks(chain, await chain.edit(article["url"], unpublish=True))
    assert len(chain.social.posted) == 1


async def test_the_pages_of_a_run_name_it_plainly_and_offer_no_revision_by_an_agent(chain):
    run = await new_run(chain, await without_step(chain))
    for proposal, is_offered in ((run, False), (await chain.article("figs"), True)):
        assert ["request-changes" in screen for screen in await chain.screens(proposal)] == [is_offered] * 2
    visitor = Visitor(console_app(chain.room.at))
    await visitor.logs_in()
    pages = [text(await visitor.get(path)) for path in (f"/commands/{run['command_id']}", "/objects")]
    status = await chain.room.desk.asks("status", run["command_id"], as_json=False)
    for page in (*pages, status.stdout):
        assert "step run" in page.lower()
        assert "article-steps" not in page.lower().split()


async def test_a_run_takes_over_the_steps_of_one_that_waits_for_approval(chain):
    await chain.restart(chain.copy("news", TEXT), chain.copy("forum", TEXT))
    article = await chain.run(await chain.article("price", skip_steps=["news", "forum"]))
    first = await new_run(chain, article, "news")
    second = await new_run(chain, article, "forum")
    assert (await chain.until(first, lambda view: view.done)).ending == "superseded"
    await finish(chain, second)
    assert [path for path, _ in chain.social.posted] == ["/news", "/forum"]


async def test_two_requests_at_once_give_one_run(chain):
    article = await without_step(chain)
    request = partial(run_steps, chain.room.at, article["command_id"], ["news"], operator="operator:olivia", reason="x")
    first, second = await asyncio.gather(request(), request())
    assert first.command_id == second.command_id


async def test_a_run_is_refused_while_a_lost_request_may_land(chain):
    await chain.restart(chain.copy("news", TEXT))
    chain.social.lose_next_response()
    article = await chain.run(await chain.article("price"))
    assert "not_repeatable_yet" in (await ask(chain, article)).stdout
    await chain.rule(article, "abandon")
    await chain.until(article, lambda view: not chain.sql("SELECT 1 FROM attempts WHERE settlement = 'OPEN'"))
    assert "news may have been sent before" in await risks(chain, await new_run(chain, article))


async def test_a_run_is_refused_while_the_outcome_of_an_edit_is_unknown(chain):
    article = await without_step(chain)
    correction = await chain.edit(article["url"], title="Only 999")
    faults = chain.room.site.faults
    faults.arm(ArmedFault(match="POST /wp-json/", kind=FaultKind.PAUSE_AFTER_COMMIT))
    await chain.sign(correction)
    assert await faults.wait_until_fired(FaultKind.PAUSE_AFTER_COMMIT, 60)
    assert "earlier_version_in_doubt" in (await ask(chain, article)).stdout
    faults.clear()


@pytest.mark.parametrize("change", ["edit", "withdrawal", "undo"])
async def test_a_run_sends_nothing_if_the_article_changes_before_its_approval(chain, change):
    article = await without_step(chain)
    run = await new_run(chain, article)
    if change == "undo":
        await chain.run(await chain.room.propose(undo=article["command_id"]))
    else:
        await chain.run(
            await chain.edit(article["url"], **({"title": "New"} if change == "edit" else {"unpublish": True}))
        )
    assert "has changed since" in await risks(chain, run)
    view = await finish(chain, run)
    assert (view.error_code, chain.social.posted) == ("article_changed" if change == "edit" else "not_live", [])
    assert ("not_live" in (await ask(chain, article)).stdout) == (change != "edit")


async def test_a_run_ends_if_the_post_was_hidden_in_wordpress(chain):
    article = await without_step(chain)
    await chain.write("posts/1", status="draft")
    assert (await new_run(chain, article))["error_code"] == "not_live"


async def test_an_edit_holds_the_step_of_a_run_and_the_next_run_replaces_it(chain):
    article = await without_step(chain)
    chain.social.fail_next(422)
    run = await new_run(chain, article)
    await finish(chain, run)
    correction = await chain.edit(article["url"], **swap("99", "999"))
    assert "news has not finished" in await risks(chain, correction)
    await chain.run(correction)
    version = await chain.room.at.status.saga(article["command_id"])
    assert not await chain.room.at.store.read(lambda conn: retention._is_archivable(conn, version, 2**62))
    await chain.submit_ruling(run, "continue")
    view = await chain.until(run, lambda view: view.done or view.state == "AWAITING_APPROVAL")
    step = {"command_id": view.waiting_step}
    assert "with Run a step on the article" in await risks(chain, step)
    assert "--step news" in " ".join((await chain.screens(step))[1].split())
    await finish(chain, await new_run(chain, step))
    assert (await chain.until(step, lambda view: view.done)).ending == "cancelled"
    assert ["costs 999." in body["html"] for _, body in chain.social.posted] == [True]


@pytest.mark.parametrize(
    ("slug", "cause"), [("rss", "reserves"), ("2027", "reserves"), ("remit-" + "a" * 16, "its drafts")]
)
async def test_a_refused_slug_names_its_cause(chain, slug, cause):
    await chain.restart()
    assert cause in str(await chain.article("price", slug=slug))
