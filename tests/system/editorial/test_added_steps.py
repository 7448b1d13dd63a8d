"""Steps that an operator adds after a publication, an edit or a withdrawal."""

import asyncio
import subprocess
import sys
from datetime import UTC, datetime, timedelta

import pytest

from server.console.app import console_app
from server.simulation.sandbox.faults import ArmedFault, FaultKind
from tests.repo.tree import ROOT
from tests.server.console.visitor import Visitor, text
from tests.support.added_steps import COPY, TOKEN, chain_at, states
from tests.support.wordpress.editing import MARCH, TYPO
from tests.system.e2e.real import fresh_name
from tests.system.e2e.world import environment


@pytest.fixture
async def chain(tmp_path):
    (home := tmp_path / "home").mkdir()
    async with chain_at(home) as made:
        yield made


@pytest.fixture
async def real_chain(tmp_path, wordpress):
    async with chain_at(tmp_path, wordpress) as made:
        yield made


def swap(old, new):
    return {"replacements": [{"old": old, "new": new}]}


def sent_after(shown):
    return [step["name"] for step in shown["subject"].get("added_steps", {}).get("steps", ())]


async def test_a_step_on_a_system_that_the_articles_approver_lacks_waits_for_someone_who_has_it(chain):
    ann = (
        f'[operator.ann]\nkey = "{chain.room.desk.staffed("ann")}"\nroles = ["approve"]\nsystems = ["blog", "indexnow"]'
    )
    await chain.restart(chain.mastodon(), chain.indexnow(), ann)
    proposed = await chain.article("fair")
    signed = f"--hash {(await chain.shown(proposed))['content_hash']} --operator-key {chain.home}/operators/ann.pem"
    await chain.room.remit(f"approve {proposed['command_id']} {signed}")

    view = await chain.until(proposed, lambda view: view.state == "AWAITING_APPROVAL" and chain.engines.announced)
    assert (view.live, chain.social.posted) == (True, [])
    await chain.sign({"command_id": view.waiting_step, "state": "AWAITING_APPROVAL"})
    await chain.until(proposed, lambda view: view.done)
    assert (len(chain.engines.announced), len(chain.social.statuses)) == (1, 1)


async def test_one_approval_covers_the_steps_of_each_occasion(chain):
    await chain.restart(chain.mastodon(), chain.indexnow())
    url = f"{chain.room.site.url}/fair/"

    proposed = await chain.article("fair", title="Fair & <market>")
    assert "Steps to follow: indexnow, mastodon." in proposed["say_to_user"]
    page, terminal = await chain.screens(proposed)
    assert "Sent after the publication" in page
    assert ">cannot be fully undone<" in page
    assert "Fair &amp; &lt;market&gt;<br>" in page
    assert "indexnow (indexnow.announce): Tell the search engines" in terminal
    assert f"| urls: {url}" in terminal
    assert f"| text: Fair & <market> | {url}" in terminal
    assert (chain.engines.announced, chain.social.posted) == ([], [])

    done = await chain.run(proposed)
    assert (done["state"], done["done"], done["live"]) == ("SUCCESS", True, True), done
    assert states(done) == {"indexnow": "SUCCESS", "mastodon": "SUCCESS"}
    assert "Steps accepted, but not verified: indexnow, mastodon." in done["say_to_user"]
    assert (chain.engines.announced, chain.social.statuses) == ([[url]], [f"Fair & <market>\n{url}"])

    edited = await chain.run(await chain.edit(url, **swap("3 May", "4 May")))
    moved = await chain.run(await chain.edit(url, slug="market"))
    new_url = moved["url"]
    assert states(edited) == states(moved) == {"indexnow": "SUCCESS"}
    await chain.run(await chain.room.propose(undo=moved["command_id"]))
    await chain.run(await chain.edit(url, unpublish=True))
    again = await chain.run(await chain.edit(url.removesuffix("fair/") + "?p=1", status="publish"))
    assert states(again) == {"indexnow": "SUCCESS"}
    assert chain.engines.announced == [[url], [url], [new_url, url], [url, new_url], [url], [url]]
    assert len(chain.social.posted) == 1
    assert chain.sql("SELECT facts FROM reviews") == []

    visitor = Visitor(console_app(chain.room.at))
    await visitor.logs_in()
    step_id = done["nested_sagas"][1]["resource_id"]
    assert f"Steps after the change 1 Indexnow done 2 Mastodon {chain.social.url}/@blog/1 done" in text(
        await visitor.get(f"/commands/{done['command_id']}")
    )
    assert "a step after a change of an article" in text(await visitor.get(f"/commands/{step_id}"))
    assert step_id in (await chain.room.desk.asks("status", done["command_id"], as_json=False)).stdout
    await chain.room.remit("verify")


@pytest.mark.services
async def test_nothing_is_sent_for_a_post_that_readers_cannot_see(real_chain):
    chain, name = real_chain, fresh_name()
    await chain.restart(
        chain.mastodon().replace("arguments =", 'on = ["publication", "edit", "withdrawal"]\narguments =')
    )
    scheduled = await chain.article(fresh_name(), publish_at=f"{datetime.now(UTC) + timedelta(days=2):%FT%TZ}")
    assert sent_after(await chain.shown(scheduled)) == ["mastodon"]
    await chain.sign(scheduled)
    draft = await chain.article(name, status="draft")
    assert "added_steps" not in (await chain.shown(draft))["subject"]
    await chain.run(draft)
    for hidden in ({"status": "private"}, {"password": "secret"}, {"status": "future", "date_gmt": MARCH}):
        post = await chain.post(**hidden)
        proposed = await chain.edit(post, **TYPO)
        assert sent_after(await chain.shown(proposed)) == []
        assert (await chain.run(proposed))["state"] == "SUCCESS"
    unscheduled = await chain.run(await chain.edit(post, unpublish=True))
    assert "The step mastodon does not run, because the post is not public." in unscheduled["warnings"]
    assert chain.social.posted == []

    done = await chain.run(await chain.article(name, version=2))
    assert chain.social.statuses == [f"Fair\n{done['url']}"]


async def test_an_agent_can_leave_a_step_out_and_cannot_add_one(chain):
    await chain.restart(chain.mastodon(), chain.indexnow())
    refused = await chain.article("figs", skip_steps=["telegram"])
    assert (refused["code"], refused["field"]) == ("invalid_argument", "skip_steps")
    assert "mastodon, indexnow" in refused["fix"]
    assert (await chain.article("figs", steps=["mastodon"]))["code"] == "unknown_argument"
    assert "command_id" not in await chain.room.call("propose_mastodon", {"text": "Hello"})

    preview = await chain.article("figs", skip_steps=["mastodon"], preview=True)
    assert preview["steps"][-1]["name"] == "indexnow"
    proposed = await chain.article("figs", skip_steps=["mastodon"])
    for screen in await chain.screens(proposed):
        assert "mastodon is not sent, because the agent left it out." in screen.lower()
    done = await chain.run(proposed)
    assert (done["state"], states(done)) == ("SUCCESS", {"indexnow": "SUCCESS", "mastodon": "NOT_RUN"})
    assert (len(chain.engines.announced), chain.social.posted) == (1, [])


async def test_earlier_proposals_neither_gain_a_step_nor_stop(chain):
    await chain.restart()
    posts = [await chain.post() for _ in range(2)]
    edits = [(await chain.room.query(post=str(post)))["edit"]["arguments"] | TYPO for post in posts]
    waiting, plan, approved = (
        await chain.article("figs"),
        await chain.room.propose(**edits[0], more_edits=edits[1:]),
        await chain.article("pears"),
    )
    await chain.stop()
    await chain.sign(approved)
    await chain.restart(chain.mastodon(), chain.indexnow())
    for done in (await chain.rested(approved), await chain.run(waiting), await chain.run(plan)):
        assert (done["state"], done["done"], states(done)) == ("SUCCESS", True, {}), done
    assert (chain.engines.announced, chain.social.posted) == ([], [])

    later = await chain.article("plums")
    await chain.restart(chain.mastodon().partition("[site")[0])
    await chain.sign(later)
    await chain.until(later, lambda view: any(each.state == "SUCCESS" for each in view.nested_sagas))
    done = await chain.rested(later)
    assert (done["live"], states(done)) == (True, {"indexnow": "NOT_RUN", "mastodon": "SUCCESS"}), done
    assert "The step indexnow does not run, because its intent is no longer configured." in done["warnings"]
    view = await chain.until(later, lambda view: view.reviews)
    assert (view.done, [review.kind for review in view.reviews]) == (False, ["LATE_FACT"])
    assert (await chain.rule(later, view.reviews[0].verdicts[0].lower()))["done"]


async def test_a_refused_step_opens_a_review_and_holds_nothing_else(chain):
    await chain.restart(chain.mastodon(), chain.indexnow())
    chain.engines.fail_next(422, {"errorCode": "InvalidRequestParameters"})
    first = await chain.article("fair")
    await chain.sign(first)
    await chain.until(first, lambda view: view.nested_sagas[1].state == "SUCCESS")
    stuck = await chain.rested(first)
    assert (stuck["state"], stuck["live"], stuck["done"]) == ("NEEDS_REVIEW", True, False), stuck
    assert "Step failed or refused, which an administrator must look into: indexnow." in stuck["say_to_user"]
    assert (await chain.room.desk.asks("status", first["command_id"])).code == 5

    assert (await chain.run(await chain.edit(stuck["url"], **swap("3 May", "4 May"))))["state"] == "SUCCESS"
    done = await chain.rule(first, "continue")
    assert (done["state"], done["done"], states(done)["indexnow"]) == ("SUCCESS", True, "SUCCESS"), done
    assert (len(chain.engines.announced), len(chain.social.posted)) == (2, 1)


async def test_a_lost_response_is_resent_only_if_that_is_harmless(chain):
    await chain.restart(chain.mastodon(), chain.indexnow())
    chain.engines.lose_next_response()
    chain.social.lose_next_response()
    proposed = await chain.article("fair")
    await chain.sign(proposed)
    view = await chain.until(proposed, lambda view: view.nested_sagas[0].state == "SUCCESS" and view.reviews)
    assert (view.live, view.done, [review.kind for review in view.reviews]) == (True, False, ["OUTCOME_UNKNOWN"])
    assert "Step with an unknown outcome, which an administrator must check: mastodon." in view.say_to_user
    done = await chain.rule(proposed, "present")
    assert (done["state"], done["done"]) == ("SUCCESS", True), done
    assert (len(chain.engines.announced), len(chain.social.posted)) == (2, 1)


async def test_a_step_that_is_retried_after_a_withdrawal_is_cancelled(chain):
    await chain.restart(chain.mastodon())
    chain.social.fail_next(422, {"error": "Validation failed"})
    proposed = await chain.article("fair")
    stuck = await chain.run(proposed)
    assert (await chain.run(await chain.edit(stuck["url"], unpublish=True)))["state"] == "SUCCESS"
    await chain.rule(proposed, "continue")
    view = await chain.until(proposed, lambda view: view.done)
    assert (view.ending, view.nested_sagas[0].error_code) == ("completed_with_gaps", "article_changed")
    assert "Step stopped: mastodon." in view.say_to_user
    assert chain.social.posted == []


async def test_resending_a_lost_step_after_a_withdrawal_needs_its_own_approval(chain):
    keyed = COPY + 'idempotency_header = "Idempotency-Key"\n'
    await chain.restart(chain.copy("keyed", '{ title = "${article.title}" }', keyed))
    chain.social.lose_next_response()
    for _ in range(100):  # no resend may succeed before the withdrawal
        chain.social.fail_next(503)
    proposed = await chain.article("fair")
    await chain.sign(proposed)
    await chain.until(proposed, lambda view: view.live and chain.social.posted)
    await chain.run(await chain.edit(f"{chain.room.site.url}/fair/", unpublish=True))
    chain.social.recover()

    view = await chain.until(proposed, lambda view: view.nested_sagas[0].state == "AWAITING_APPROVAL")
    assert ("an earlier request may have arrived" in view.warnings[0], len(chain.social.posted)) == (True, 1)
    status = await chain.room.query(command_id=proposed["command_id"])
    step = await chain.room.query(command_id=status["nested_sagas"][0]["resource_id"])
    await chain.sign(step)
    view = await chain.until(proposed, lambda view: view.done)
    assert view.nested_sagas[0].state == "SUCCESS"
    assert len({each.headers["idempotency-key"] for each in chain.social.requests}) == 1


PYTHON = """
import json, urllib.request
import pydantic, remit

class Arguments(pydantic.BaseModel):
    draft: str

class Settings(pydantic.BaseModel):
    url: str
    token: remit.Secret

def send(ctx):
    headers = {"Authorization": f"Bearer {ctx.settings.token.get()}"}
    body = json.dumps({"draft": ctx.args.draft}).encode()
    request = urllib.request.Request(f"{ctx.settings.url}/NAME", body, headers)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
        return json.load(response)

steps = [remit.Step("send", send)]
intent = remit.Intent("NAME", summary="Release", arguments=Arguments, key="draft", settings=Settings, steps=steps)
"""


async def test_a_step_can_use_the_result_of_an_earlier_one(chain):
    await chain.restart(
        chain.copy(
            "drafts", '{ title = "${article.title}", html = "${article.html}", cover = "${article.picture_url}" }'
        ),
        chain.copy("release", '{ draft = "${steps.drafts.id}" }', PYTHON, "py"),
    )
    proposed = await chain.article("tea", title="绿茶", content="先温杯。", featured_image=str(await chain.image()))
    _, terminal = await chain.screens(proposed)
    assert "| html: (the article's HTML)" in terminal
    assert "| draft: (the id from the step drafts)" in terminal
    assert (await chain.run(proposed))["state"] == "SUCCESS"
    (_, draft), release = chain.social.posted
    assert (draft["title"], "<p>先温杯。</p>" in draft["html"], "jam" in draft["cover"]) == ("绿茶", True, True)
    assert release == ("/release", {"draft": "id-1"})

    skipped = await chain.article("figs", skip_steps=["drafts"])
    assert states(skipped) == {"drafts": "NOT_RUN", "release": "NOT_RUN"}
    chain.social.fail_next(400)
    failing = await chain.article("pears")
    assert states(await chain.run(failing)) == {"drafts": "NEEDS_REVIEW", "release": "AUTHORIZED"}
    await chain.rule(failing, "abandon")
    view = await chain.until(failing, lambda view: view.done)
    assert (view.live, view.ending, len(chain.social.posted)) == (True, "completed_with_gaps", 2)
    assert "Step failed: drafts. Step not started: release." in view.say_to_user


TELEGRAM = """
name = "NAME"
summary = "Post to the channel"
key = "text"
arguments = { text = "string" }
systems.telegram = { url = "${settings.url}/bot${secrets.token}" }

[[steps]]
name = "post"
request = "POST /sendMessage"
json = { chat_id = "${settings.channel}", text = "${args.text}" }
rejected = "!body.ok"
result = { id = "body.result.message_id" }
"""


async def test_a_service_can_have_its_token_in_the_path_and_its_errors_in_the_body(chain):
    sections = chain.copy("telegram", '{ text = "${article.title}" }', TELEGRAM)
    await chain.restart(sections.replace("token_file", 'channel = "@blog"\ntoken_file'))
    chain.social.fail_next(200, {"ok": False, "description": "chat not found"})
    proposed = await chain.article("fair")
    page, terminal = await chain.screens(proposed)
    assert "telegram: Post to the channel. Goes to: channel @blog, host 127.0.0.1." in terminal
    assert ("<h3>Telegram</h3>" in page, "channel @blog" in page, TOKEN in page) == (True, True, False)
    assert states(await chain.run(proposed)) == {"telegram": "NEEDS_REVIEW"}
    assert states(await chain.rule(proposed, "continue")) == {"telegram": "SUCCESS"}
    assert chain.social.posted == [("/sendMessage", {"chat_id": "@blog", "text": "Fair"})]


async def test_a_tool_of_an_mcp_server_is_a_step_and_its_error_is_put_to_an_operator(chain):
    notes = chain.home / "../notes.txt"
    server = (sys.executable, str(ROOT / "tests/testbeds/notes_mcp.py"), str(notes))
    wrap = (sys.executable, "-m", "server", "wrap", "notes", "--yes", "--home", str(chain.home), "--", *server)
    await asyncio.to_thread(subprocess.run, wrap, env=environment(), stdin=subprocess.DEVNULL, check=True)
    chain.base = chain.room.desk.settings.read_text()
    arguments = '{ text = "${article.title}", reference = "${article.id}" }'
    await chain.restart(f'[site.blog.steps.note]\nintent = "notes.add_note"\narguments = {arguments}')
    assert states(await chain.run(await chain.article("fair"))) == {"note": "SUCCESS"}

    refused = await chain.article("figs", title="forbidden")
    await chain.sign(refused)
    view = await chain.until(refused, lambda view: view.reviews)
    assert (view.live, view.nested_sagas[0].error_code) == (True, "tool_error")
    assert "Step failed: note." in view.say_to_user
    assert [line.split()[:2] for line in notes.read_text().splitlines()] == [["fair", "Fair"]]


async def test_a_step_whose_values_do_not_fit_is_left_out_before_the_approval(chain):
    await chain.restart(chain.copy("gallery", '{ title = "${article.picture_url}" }'))
    proposed = await chain.article("figs")
    assert "has no featured image" in proposed["warnings"][0]
    assert (await chain.run(proposed))["live"]
    draft = await chain.post(status="draft", featured_media=await chain.image())
    await chain.run(await chain.edit(draft, status="publish"))
    assert ["jam" in body["title"] for _, body in chain.social.posted] == [True]


async def test_a_page_promises_an_undo_only_if_no_step_sends_something_for_good(chain):
    await chain.restart(chain.mastodon(), chain.indexnow())
    page, _ = await chain.screens(await chain.article("figs", skip_steps=["mastodon"]))
    assert ">can be undone<" in page

    reads = [await chain.room.query(post=str(await chain.post(status="draft"))) for _ in range(2)]
    first, second = (read["edit"]["arguments"] | {"status": "publish"} for read in reads)
    for screen in await chain.screens(await chain.room.propose(**first, more_edits=[second])):
        assert "An undo does not recall what the added steps send." in screen
        assert "All can be undone" not in screen


async def test_a_plan_lists_the_steps_of_its_edits_and_sends_them_once_it_has_ended(chain):
    await chain.restart(chain.indexnow())

    async def propose_edits(**more):
        posts = [await chain.post() for _ in range(2)]
        reads = [await chain.room.query(post=str(post)) for post in posts]
        edits = [read["edit"]["arguments"] | TYPO for read in reads]
        return posts, await chain.room.propose(**edits[0], more_edits=edits[1:], **more)

    posts, plan = await propose_edits()
    urls = [(await chain.room.person.get(f"posts/{post}")).json()["link"] for post in posts]
    page, terminal = await chain.screens(plan)
    assert f"| call 1, urls: {urls[0]} | call 2, urls: {urls[1]}" in terminal
    assert "Sent after the plan" in page
    done = await chain.run(plan)
    assert states(done) == {"indexnow of call 1": "SUCCESS", "indexnow of call 2": "SUCCESS"}, done
    assert sorted(chain.engines.announced) == sorted([url] for url in urls)

    _, skipping = await propose_edits(skip_steps=["indexnow"])
    assert set(states(await chain.run(skipping)).values()) == {"NOT_RUN"}

    posts, failing = await propose_edits()
    faults = chain.room.site.faults
    faults.arm(ArmedFault(match="POST /wp-json/", kind=FaultKind.PAUSE_AFTER_COMMIT))
    await chain.sign(failing)
    assert await faults.wait_until_fired(FaultKind.PAUSE_AFTER_COMMIT, 60)
    await chain.write(f"posts/{posts[1]}", content="A colleague's text")
    faults.clear()
    stopped = await chain.rested(failing)
    assert (stopped["state"], stopped["calls"]) == ("FAILED", {"UNDONE": "1", "FAILED": "2"}), stopped
    assert states(stopped) == {"indexnow of call 1": "NOT_RUN"}
    assert len(chain.engines.announced) == 2


async def test_a_steps_command_is_titled_in_words(chain):
    await chain.restart(chain.copy("wechat_draft", '{ title = "${article.title}" }'))
    await chain.run(await chain.article("fair"))
    listed = (await chain.room.remit("ls"))["commands"]
    titles = [(await chain.room.at.status.view(each["command_id"])).short_title for each in listed]
    assert sorted(titles) == ['Publish "Fair"', 'Publish "Fair": step WeChat draft']


async def test_the_approver_is_told_of_a_freeze_that_will_hold_a_step(chain):
    await chain.restart(chain.mastodon(), chain.indexnow())
    reads = [await chain.room.query(post=str(await chain.post())) for _ in range(2)]
    edits = [read["edit"]["arguments"] | TYPO for read in reads]
    plan = await chain.room.propose(**edits[0], more_edits=edits[1:])
    article = await chain.article("fair")
    skipping = await chain.article("market", skip_steps=["indexnow"])
    key = chain.home / "operators/olivia.pem"
    await chain.room.remit(f"freeze on --scope system:indexnow --reason stocktaking --operator-key {key}")

    for proposed, is_told in ((article, True), (plan, True), (skipping, False)):
        page, terminal = await chain.screens(proposed)
        news = page.partition('id="news"')[2].partition("</ul>")[0]
        assert ("stocktaking" in news, "stocktaking" in terminal) == (is_told, is_told)
    await chain.sign(article)
    view = await chain.until(article, lambda view: "HELD" in [each.state for each in view.nested_sagas])
    assert (view.live, chain.engines.announced) == (True, [])


async def test_a_step_asks_again_if_its_destination_has_changed(chain):
    await chain.restart(chain.mastodon())
    proposed = await chain.article("fair")
    await chain.restart(chain.mastodon().replace('"public"', '"unlisted"'))
    waiting = await chain.run(proposed)
    assert (waiting["live"], states(waiting), chain.social.posted) == (True, {"mastodon": "AWAITING_APPROVAL"}, [])
    assert "settings have changed" in waiting["warnings"][0]
    assert "Step waiting for a separate approval: mastodon." in waiting["say_to_user"]
    await chain.run(await chain.room.query(command_id=waiting["nested_sagas"][0]["resource_id"]))
    assert (await chain.until(proposed, lambda view: view.done)).state == "SUCCESS"
    assert [body["visibility"] for _, body in chain.social.posted] == ["unlisted"]


async def test_after_a_restore_a_step_that_had_not_started_asks_for_its_own_approval(chain):
    sections = (
        chain.copy("drafts", '{ title = "${article.title}" }'),
        chain.copy("release", '{ title = "${steps.drafts.id}" }'),
    )
    await chain.restart(*sections)
    chain.social.fail_next(400)
    proposed = await chain.article("fair")
    await chain.run(proposed)
    await chain.stop()
    (chain.home / "remit.db.incarnation").unlink()
    await chain.restart(*sections)
    await chain.room.remit(f"freeze off --all --operator-key {chain.home}/operators/olivia.pem")
    await chain.rule(proposed, "continue")
    view = await chain.until(proposed, lambda view: view.nested_sagas[1].state == "AWAITING_APPROVAL" or view.done)
    assert (view.done, [path for path, _ in chain.social.posted]) == (False, ["/drafts"])
    assert "restored from a backup" in view.warnings[0]


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("steps.mastodon]", "steps.mastadon]", "Did you mean `mastodon`?"),
        ("steps.mastodon]", "steps.my-step]", "a step's name has up to 21 characters"),
        ("article.title", "article.titel", "Did you mean `title`?"),
        ("article.title", "settings.url", "Arguments can use only"),
        ("article.title", "steps.indexnow.id", "is not a result of an earlier step"),
        ("${article.url}", "${article.url", "is not a JMESPath expression"),
        ("{ text =", "{ message =", "the intent has no such argument"),
        ("arguments = { text", "# { text", "requires the argument `text`"),
        ("arguments = { text", 'place = "live"\narguments = { text', "Use one of: default."),
        ("arguments = { text", 'on = ["update"]\narguments = { text', "publication"),
        ('"indexnow.announce"', '"indexnow"', "indexnow.announce"),
        ("article.urls", "article.url", "the intent needs a list"),
        ('"${article.urls}"', '["${steps.mastodon.url}"] }\non = ["edit"]\n#', "does not run on the same occasions"),
    ],
)
async def test_a_mistake_in_a_step_is_reported_with_its_fix(chain, old, new, expected):
    sections = chain.mastodon() + chain.indexnow()
    assert old in sections
    chain.room.desk.settings.write_text(chain.base + sections.replace(old, new))
    checked = await chain.room.desk.asks("intent", "check", as_json=False)
    assert checked.code != 0
    assert expected in " ".join((checked.stdout + checked.stderr).split())
