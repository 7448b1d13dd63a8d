"""A step that waits follows what happens to its article, and statuses and pages say so."""

import contextlib
import sqlite3
from dataclasses import replace

import pytest

from execution.core.plans.groups import APPROVAL_SUFFIX
from execution.core.plans.step_notices import StepNotice
from server.console.app import console_app
from server.simulation.sandbox.faults import ArmedFault, FaultKind
from tests.server.console.visitor import Visitor, text
from tests.support.added_steps import COPY, chain_at, states
from tests.support.step_runs import asking_step
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import swap

TITLE = '{ title = "${article.title}" }'
TEXT = '{ title = "Price", html = "${article.html}" }'
RELEASE = '{ title = "${steps.drafts.id}" }'
EVERYTHING = (
    '{ title = "${article.description || article.title}", html = "${article.html}", '
    'cover = "${article.picture_url}", draft = "${article.url}" }'
)
SECOND_REQUEST = '[[steps]]\nname = "release"\nrequest = "POST /release"\njson = { title = "${args.title}" }\n'
KEYED = COPY + 'idempotency_header = "Idempotency-Key"\n'
LOOKUP = 'lookup = { request = "GET /posts", items = "body", match = "item.title == args.title" }\n'


@pytest.fixture
async def chain(tmp_path):
    (home := tmp_path / "home").mkdir()
    async with chain_at(home) as made:
        yield made


async def refused_article(chain, name="price", **values):
    """Publish an article whose step is refused, and so waits until an operator rules `continue`."""
    chain.social.fail_next(422)
    return await chain.run(await chain.article(name, **{"title": "Only 99", "content": "It costs 99."} | values))


async def edit(chain, article, **changes):
    done = await chain.run(await chain.edit(article["url"], **changes))
    assert done["state"] == "SUCCESS", done
    return done


async def ended(chain, article):
    return await chain.until(article, lambda view: view.done)


async def inbox(chain):
    visitor = Visitor(console_app(chain.room.at))
    await visitor.logs_in()
    return text(await visitor.get("/"))


async def cautions(chain, status):
    return str((await chain.shown(status))["cautions"])


async def test_a_delayed_step_asks_before_it_sends_a_corrected_text(chain):
    await chain.restart(chain.copy("news", TEXT))
    for _ in range(100):  # no retry may succeed before the edit
        chain.social.fail_next(429)
    article = await chain.article("price", content="It costs 99.")
    await chain.sign(article)
    view = await chain.until(article, lambda view: view.live and chain.social.requests)
    correction = await chain.edit(view.reference, **swap("99", "999"))
    screens = await chain.screens(correction)
    await chain.run(correction)
    chain.social.recover()

    step = await asking_step(chain, article)
    for screen in screens:
        assert "The step news has not finished, and has the old text." in screen
    for screen in await chain.screens(step):
        assert "Approving sends the old text" in screen
        assert "their key" not in screen
    assert "Sends an outdated version" in await inbox(chain)
    assert chain.social.posted == []
    await chain.sign(step)
    await ended(chain, article)
    assert ["costs 99." in body["html"] for _, body in chain.social.posted] == [True]


async def test_a_step_asks_if_the_draft_that_it_releases_was_corrected_while_the_article_was_down(chain):
    await chain.restart(chain.copy("drafts", TEXT), chain.copy("release", RELEASE))
    chain.social.fail_next(200, {"id": "draft-1"})
    article = await refused_article(chain)
    await chain.until(article, lambda view: view.reviews)
    await edit(chain, article, unpublish=True)
    await chain.write("posts/1", content="It costs 999.")
    await chain.run(await chain.edit(1, status="publish"))
    await chain.rule(article, "continue")
    step = await asking_step(chain, article)
    assert "old text" in await cautions(chain, step)
    assert chain.social.posted == []

    # No signature covers the text of an approval that repeats the article's, so its notice must not count.
    request = (await chain.room.at.status.saga(step["command_id"])).approvals[-1]
    repeated = replace(request, approval_id=request.approval_id + APPROVAL_SUFFIX)
    assert (StepNotice.of(request).changed, StepNotice.of(repeated)) == (["html"], StepNotice())


async def check_each_value(chain):
    await chain.restart(chain.copy("news", EVERYTHING))
    values = {"excerpt": "Tea & cake", "content": "Tea & cake<br>cost 99.", "featured_image": str(await chain.image())}
    article = await refused_article(chain, fresh_name(), **values)
    changes = {"excerpt": "Coffee", "slug": fresh_name(), "featured_image": str(await chain.image())}
    proposed = await chain.edit(article["url"], **changes, **swap("99", "999"))
    assert "old description and text and featured image and URL." in await cautions(chain, proposed)
    await chain.run(proposed)
    undo = await chain.room.propose(undo=proposed["command_id"])
    assert "news" not in await cautions(chain, undo)
    await chain.run(undo)
    unrelated = await chain.edit(article["url"], title="A title that the step does not send")
    assert "news" not in await cautions(chain, unrelated)
    await chain.run(unrelated)
    assert states(await chain.rule(article, "continue")) == {"news": "SUCCESS"}


async def test_an_edit_that_was_undone_or_changes_nothing_that_is_sent_holds_no_step(chain):
    await check_each_value(chain)
    assert len(chain.social.posted) == 1


@pytest.mark.services
async def test_what_wordpress_itself_alters_holds_no_step(tmp_path, wordpress):
    async with chain_at(tmp_path, wordpress) as chain:
        await check_each_value(chain)
        assert len(chain.social.posted) == 1


async def test_a_description_that_the_site_never_stored_does_not_count_as_edited(chain):
    await chain.restart(chain.copy("news", '{ title = "${article.description}" }'))
    article = await refused_article(chain, meta_description="Tea for 99")
    await edit(chain, article, title="Tea")
    await chain.rule(article, "continue")
    assert [body["title"] for _, body in chain.social.posted] == ["Tea for 99"]


async def test_a_step_s_own_approval_covers_only_the_edit_that_its_page_described(chain):
    await chain.restart(chain.copy("news", TITLE))
    article = await refused_article(chain)
    await edit(chain, article, title="Only 999")
    await chain.rule(article, "continue")
    chain.social.fail_next(422)
    await chain.run(await asking_step(chain, article))
    await edit(chain, article, title="Sold out")
    await chain.rule(article, "continue")
    step = await asking_step(chain, article)

    await edit(chain, article, title="Only 99")
    step = await asking_step(chain, article, replacing=step)
    assert ("old title" in await cautions(chain, step), chain.social.posted) == (False, [])


async def test_a_plan_names_and_holds_the_steps_that_its_edits_outdate(chain):
    await chain.restart(chain.copy("news", TITLE))
    article = await refused_article(chain)
    reads = [await chain.room.query(post=str(post)) for post in (await chain.post(), article["url"])]
    first, second = (read["edit"]["arguments"] | {"title": "Only 999"} for read in reads)
    plan = await chain.room.propose(**first, more_edits=[second])
    for screen in await chain.screens(plan):
        assert "Call 2: The step news has not finished" in screen
    await chain.run(plan)
    assert states(await chain.rule(article, "continue")) == {"news": "AWAITING_APPROVAL"}


async def test_a_step_waits_for_an_edit_whose_response_has_not_arrived(chain):
    await chain.restart(chain.copy("news", TITLE))
    article = await refused_article(chain)
    correction = await chain.edit(article["url"], title="Only 999")
    faults = chain.room.site.faults
    faults.arm(ArmedFault(match="POST /wp-json/", kind=FaultKind.PAUSE_AFTER_COMMIT))
    await chain.sign(correction)
    assert await faults.wait_until_fired(FaultKind.PAUSE_AFTER_COMMIT, 60)
    await chain.submit_ruling(article, "continue")
    refusals = "SELECT 1 FROM events WHERE body LIKE '%the article is being changed%'"
    await chain.until(article, lambda view: view.done or chain.sql(refusals))
    faults.clear()
    await asking_step(chain, article)
    assert chain.social.posted == []


@pytest.mark.parametrize(("verdict", "state"), [("present", "SUCCESS"), ("absent", "AWAITING_APPROVAL")])
async def test_a_lost_step_is_settled_before_it_is_called_outdated(chain, verdict, state):
    await chain.restart(chain.copy("keyed", TITLE, KEYED))
    chain.social.lose_next_response()
    for _ in range(100):  # no resend may succeed before the edit
        chain.social.fail_next(429)
    article = await chain.article("price")
    await chain.sign(article)
    view = await chain.until(article, lambda view: view.live and chain.social.posted)
    await chain.run(await chain.edit(view.reference, title="Only 999"))
    chain.social.recover()
    view = await chain.until(article, lambda view: view.done or view.reviews)
    assert [review.kind for review in view.reviews] == ["OUTCOME_UNKNOWN"]
    assert (states(await chain.rule(article, verdict)), len(chain.social.posted)) == ({"keyed": state}, 1)


@pytest.mark.parametrize("change", [{"title": "Only 999"}, {"unpublish": True}], ids=["edit", "withdrawal"])
async def test_a_lost_step_that_its_lookup_finds_late_has_succeeded(chain, change):
    await chain.restart(chain.copy("keyed", TITLE, KEYED + LOOKUP))
    listed = []
    post = chain.social.respond
    chain.social.respond = lambda request: (200, listed) if request.method == "GET" else post(request)
    chain.social.lose_next_response()
    for _ in range(100):  # no resend may succeed before the change
        chain.social.fail_next(429)
    article = await chain.article("price")
    await chain.sign(article)
    view = await chain.until(article, lambda view: view.live and chain.social.posted)
    await chain.run(await chain.edit(view.reference, **change))
    chain.social.recover()
    refusals = "SELECT 1 FROM events WHERE body LIKE '%article_changed%'"
    await chain.until(article, lambda view: view.done or chain.sql(refusals))
    listed.append({"id": "1", "title": "Fair"})
    assert ((await ended(chain, article)).nested_sagas[0].state, len(chain.social.posted)) == ("SUCCESS", 1)


async def test_the_second_request_of_a_step_needs_a_ruling_after_each_edit(chain):
    await chain.restart(chain.copy("news", TITLE, COPY + SECOND_REQUEST))
    chain.social.fail_next(200, {"id": "draft-1"})
    article = await refused_article(chain)
    for title in ("Only 999", "Sold out"):
        await edit(chain, article, title=title)
        assert (states(await chain.rule(article, "continue")), chain.social.posted) == ({"news": "NEEDS_REVIEW"}, [])
    (review,) = (await chain.room.remit("review ls"))["reviews"]
    assert "Continuing sends the old version" in str(await chain.room.remit(f"review show {review['review_id']}"))
    await chain.rule(article, "continue")
    assert chain.social.posted == [("/release", {"title": "Only 99"})]


@pytest.mark.parametrize("is_approved", [False, True])
async def test_a_withdrawal_stops_a_step_with_an_approval_of_its_own(chain, is_approved):
    await chain.restart(chain.mastodon())
    proposed = await chain.article("price")
    await chain.restart(chain.mastodon().replace('"public"', '"unlisted"'))
    chain.social.fail_next(422)
    article = await chain.run(proposed)
    step = await asking_step(chain, article)
    if is_approved:
        await chain.run(step)
    await edit(chain, article, unpublish=True)
    if is_approved:
        await chain.rule(article, "continue")
    view = await ended(chain, article)
    assert (view.nested_sagas[0].error_code, chain.social.posted) == ("article_changed", [])
    assert chain.sql("SELECT root_id FROM approvals WHERE state = 'PENDING'") == []


async def test_a_withdrawal_s_page_names_the_copies_that_stay(chain):
    await chain.restart(chain.indexnow(), chain.copy("refused", TITLE), chain.copy("news", TITLE))
    article = await refused_article(chain)
    await chain.until(article, lambda view: view.nested_sagas[-1].state == "SUCCESS")
    await edit(chain, article, title="Only 999")
    for screen in await chain.screens(await chain.edit(article["url"], unpublish=True)):
        assert "What the step news (Copy the article) has sent stays." in screen
        assert screen.count("What the step") == 1


async def test_the_agent_and_the_console_say_that_the_article_is_published_and_its_step_failed(chain):
    await chain.restart(*(chain.copy(name, TITLE) for name in ("wechat_draft", "newsletter", "channel", "archive")))
    article = await refused_article(chain, "the-prices-of-green-tea-in-the-spring-of-next-year")
    await chain.until(article, lambda view: view.nested_sagas[-1].state == "SUCCESS")
    said = (await chain.room.query(command_id=article["command_id"]))["say_to_user"]
    failure = "Step failed or refused, which an administrator must look into: wechat_draft."
    assert ("is published" in said, failure in said) == (True, True), said

    following = await chain.article("figs")
    chain.social.fail_next(422)
    visitor = Visitor(console_app(chain.room.at))
    await visitor.logs_in()
    path = f"/approvals/{following['command_id']}"
    await visitor.submit(await visitor.get(path), path)
    await chain.until(following, lambda view: view.reviews)
    page = text(await visitor.get(f"/approvals/{(await chain.article('pears'))['command_id']}"))
    failure = failure.replace("wechat_draft", "WeChat draft")
    assert ("is published" in page, failure in page, "did not succeed" in page) == (True, True, False), page


async def publish_and_restore(chain, *, has_approval):
    """Send an article and its step, and go back to a backup from before both."""
    section = chain.copy("news", TITLE)
    await chain.restart(section)
    article = await chain.article("price")
    await chain.stop()
    if has_approval:
        await chain.sign(article)
    with contextlib.closing(sqlite3.connect(":memory:")) as backup:
        with contextlib.closing(sqlite3.connect(chain.home / "remit.db")) as journal:
            journal.backup(backup)
        await chain.restart(section)
        if not has_approval:
            await chain.sign(article)
        await ended(chain, article)
        await chain.stop()
        with contextlib.closing(sqlite3.connect(chain.home / "remit.db")) as journal:
            backup.backup(journal)
    (chain.home / "remit.db.incarnation").unlink()
    await chain.restart(section)
    await chain.room.remit(f"freeze off --all --operator-key {chain.home}/operators/olivia.pem")
    return article


async def test_a_step_is_unknown_after_a_restore_from_before_the_approval(chain):
    article = await publish_and_restore(chain, has_approval=False)
    view = await chain.until(article, lambda view: view.live and view.nested_sagas[0].state != "AUTHORIZED")
    assert (view.nested_sagas[0].state, len(chain.social.posted)) == ("OUTCOME_UNKNOWN", 1)
    assert "Step with an unknown outcome: news." in view.say_to_user
    assert "withdrawn" not in str(view.warnings)


async def test_a_step_that_asks_after_a_restore_is_a_risk_and_is_never_called_unsent(chain):
    article = await publish_and_restore(chain, has_approval=True)
    step = await asking_step(chain, article)
    assert "May have been sent already" in await cautions(chain, step)
    assert "May have been sent already. Open it to decide." in await inbox(chain)
    await chain.until(article, lambda view: view.has_succeeded)
    key = chain.home / "operators/olivia.pem"
    withdrawal = await chain.room.remit(f"withdraw {article['command_id']} --reason wrong --operator-key {key}")
    withdrawal["state"] = (await chain.until(withdrawal, lambda view: view.approval.state == "PENDING")).state
    assert "may have sent stays" in await cautions(chain, withdrawal)
    await chain.sign(withdrawal)
    assert (await ended(chain, step)).answers.executed == "unknown"
    view = await chain.room.at.status.view(article["command_id"])
    assert (view.nested_sagas[0].state, len(chain.social.posted)) == ("OUTCOME_UNKNOWN", 1)
