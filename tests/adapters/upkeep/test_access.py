"""The upkeep connector behind the gateway: pages, rules, freezes, setup and a move of the site."""

import json
import re
import tomllib
from urllib.parse import urlsplit

import pytest

from server.configuration.loader import load_config
from server.configuration.policy import risk_minimum_of
from server.console.app import console_app
from tests.adapters.upkeep.commenting import EMAIL, IP, add_comments, replies, statuses, tables
from tests.adapters.upkeep.site import killed
from tests.repo.tree import text
from tests.server.console.visitor import Visitor
from tests.server.setup.wrapping.conftest import _SERVING, WrapDesk
from tests.support.connectors import call, connected
from tests.support.wordpress.plugins import with_plugins
from tests.testbeds.delay_proxy import delay_proxy

pytestmark = pytest.mark.services
MODERATE, REPLY = "blog_upkeep_moderate_comments", "blog_upkeep_reply_to_comment"


async def test_a_long_queue_takes_one_approval_and_one_undo(site, agent):
    long_text = "Lovely. " * 200 + "Visit pills.example"
    ids = add_comments(site, {"author": EMAIL, "content": long_text}, *[{"content": f"From {IP}"}] * 59)
    before = tables(site)
    seen = [await agent.read("blog_upkeep_comments", limit=100)]
    seen.append(waiting := await agent.propose(MODERATE, {"approve": ids[:2], "spam": ids[2:]}))
    page = await agent.page(waiting)
    assert all(text in page for text in ("Visit pills.example", "Quokka notes", *(f"#{each}" for each in ids)))
    seen.append(done := await agent.approve(waiting))
    assert (done["state"], statuses(site, ids)) == ("SUCCESS", ["1"] * 2 + ["spam"] * 58)
    seen.append(undone := await agent.undo(done))
    assert (undone["state"], tables(site)) == ("SUCCESS", before)
    assert not any(address in json.dumps(seen) for address in (EMAIL, IP))


async def test_the_approver_sees_the_addresses_that_become_public_and_the_agent_does_not(site, agent):
    addresses = (EMAIL, IP, "friend@other.example", "name@other.example")
    comment = {"author": addresses[3], "content": "Write to {} at {}, or to {}.".format(*addresses)}
    alone, planned, other = add_comments(site, comment, comment, {})
    seen = [
        await agent.propose(MODERATE, {"approve": [alone]}),
        await agent.plan(call(MODERATE, spam=[other]), call(MODERATE, approve=[planned])),
    ]
    visitor = Visitor(console_app(_SERVING[agent.desk.home][0]))
    await visitor.logs_in()
    for waiting in seen:
        page = await visitor.get(f"/approvals/{waiting['command_id']}")
        terminal = await agent.desk.asks("approve", waiting["command_id"], "--show", as_json=False)
        for screen in (page.text, terminal.stdout):
            assert [each for each in addresses if each not in screen] == []
    seen += [await agent.ended(await agent.approve(waiting)) for waiting in seen]
    seen.append(await agent.read("blog_upkeep_comments", comment_id=alone))
    assert statuses(site, [alone, planned]) == ["1", "1"]
    assert [each for each in addresses if each in json.dumps(seen)] == []


async def test_no_text_becomes_public_that_the_page_would_cut(site, agent):
    content = "Lovely. " * 700 + "Visit pills.example. " + "Lovely. " * 700
    long, short = add_comments(site, {"content": content}, {})
    assert (await agent.propose(MODERATE, {"approve": [long, short]}))["error_code"] == "too_large_to_preview"
    assert "pills.example" in await agent.page(await agent.propose(MODERATE, {"approve": [long]}))


@pytest.mark.parametrize("when", ["before", "after"])
async def test_a_plan_approves_and_answers_once_although_php_is_killed(site, agent, when):
    (parent,) = add_comments(site, {})
    waiting = await agent.plan(call(MODERATE, approve=[parent]), call(REPLY, comment_id=parent, text="Finer."))
    with killed(site, when):
        done = await agent.ended(await agent.approve(waiting))
    assert (done["state"], statuses(site, [parent]), replies(site, parent)) == ("SUCCESS", ["1"], [["Finer.", "1"]])


async def test_a_rule_marks_spam_and_never_publishes(site, desk):
    spam, pending, approved = add_comments(site, {}, {}, {"approved": "1"})
    added = await desk.asks("rule", "add", "all", "--system", "blog_upkeep", "--count", "20")
    assert added.code == 0, added.stdout
    async with connected(desk, "--allow-rules") as agent:
        assert (await agent.propose(MODERATE, {"spam": [spam]}))["state"] == "SUCCESS"
        for tool, arguments in (
            (MODERATE, {"approve": [pending]}),
            (MODERATE, {"approve": [spam], "spam": [pending]}),
            (REPLY, {"comment_id": approved, "text": "Hi"}),
        ):
            assert (await agent.propose(tool, arguments))["state"] == "AWAITING_APPROVAL"
    assert (statuses(site, [spam, pending]), replies(site, approved)) == (["spam", "0"], [])


async def test_the_guides_rule_marks_only_pending_comments_as_spam(site, desk):
    pending, approved = add_comments(site, {}, {"approved": "1"})
    command = re.search(r"^remit (rule add .*?)\n```", text("docs/guides/upkeep.md"), re.MULTILINE | re.DOTALL)[1]
    assert (await desk.asks(*command.replace("\\\n", "").split())).code == 0
    async with connected(desk, "--allow-rules") as agent:
        states = [(await agent.propose(MODERATE, {"spam": [each]}))["state"] for each in (pending, approved)]
    assert (states, statuses(site, [pending, approved])) == (["SUCCESS", "AWAITING_APPROVAL"], ["spam", "1"])


async def test_a_freeze_of_the_site_stops_proposals_and_approved_writes(site, agent):
    first, second = add_comments(site, {}, {})
    waiting = await agent.propose(MODERATE, {"spam": [first]})
    assert (await agent.desk.asks("freeze", "on", "--scope", "site:blog", "--reason", "relaunch")).code == 0
    assert (await agent.propose(MODERATE, {"spam": [second]}))["code"] == "frozen"
    await agent.desk.approve(waiting)
    held = await agent.send("query_command_status", {"command_id": waiting["command_id"], "wait_seconds": 2})
    assert (held["done"], statuses(site, [first])) == (False, ["0"])
    assert (await agent.desk.asks("freeze", "off", "--scope", "site:blog")).code == 0
    assert ((await agent.ended(waiting))["state"], statuses(site, [first])) == ("SUCCESS", ["spam"])


def test_it_has_at_least_the_risk_of_its_site(desk):
    settings = load_config(desk.home).settings
    risky = settings.model_copy(update={"site": {"blog": settings.site["blog"].model_copy(update={"risk": "high"})}})
    assert [risk_minimum_of(each, "blog", "blog_upkeep").risk for each in (settings, risky)] == ["medium", "high"]


async def test_a_waiting_change_follows_the_site_to_its_new_url(site, desk):
    (comment,) = add_comments(site, {})
    with delay_proxy(urlsplit(site.url).port, 0) as former:
        desk.rewrite(site.url, f"http://127.0.0.1:{former.port}")
        async with connected(desk) as agent:
            waiting = await agent.propose(MODERATE, {"spam": [comment]})
    assert (await desk.asks("move-site", "blog", site.url)).document["continued"] == [waiting["command_id"]]
    async with connected(desk) as agent:
        done = await agent.approve(await agent.settled(waiting))
    assert (done["state"], statuses(site, [comment])) == ("SUCCESS", ["spam"])


async def test_setup_adds_it_only_on_request_and_no_token_gains_a_tool(site, tmp_path):
    desk, editor = WrapDesk(tmp_path / "home"), site.users["editor"]
    (tmp_path / "password").write_text(editor.application_password)
    init = ("init", "--wordpress", site.url, "--user", editor.login, "--password-file", str(tmp_path / "password"))
    with with_plugins(site, remit=False):
        assert ((await desk.asks(*init, "--upkeep")).error, desk.home.exists()) == ("plugin_missing", False)
    assert "--upkeep" in str((await desk.asks(*init)).document["advice"])
    assert "intent" not in tomllib.loads(desk.settings.read_text())
    token = await desk.asks(
        "token", "issue", "--agent", "writer", "--site", "blog", "--out", str(desk.home / "tokens/writer")
    )
    assert token.code == 0, token.stdout
    async with desk.serving(token=False) as agent:
        before = set(agent.tools)

    for is_changed in (True, False):
        added = (await desk.asks(*init, "--upkeep")).document
        assert (added["upkeep"], added["changed"], "--upkeep" in str(added["advice"])) == (
            "blog_upkeep",
            is_changed,
            False,
        )
    async with desk.serving(token=False) as agent:
        assert set(agent.tools) == before
        refused = await agent.propose(MODERATE, {"spam": [1]})
        assert "command_id" not in refused, refused

    assert (await desk.asks("unwrap", "blog_upkeep", "--yes")).code == 0
    assert load_config(desk.home).site_password("blog").value


def test_a_system_cannot_be_named_like_a_site_but_such_a_home_still_opens(desk, tmp_path):
    before = desk.settings.read_text()
    assert desk.remit("wrap", "blog", "--database", f"sqlite:///{tmp_path}/a.db", "--yes").error == "name_taken"
    assert desk.remit("intent", "new", "blog", "--enable").error == "name_taken"
    assert (
        desk.remit(
            "init", "--wordpress", load_config(desk.home).settings.site["blog"].url, "--site", "blog_upkeep"
        ).error
        == "name_taken"
    )
    assert desk.settings.read_text() == before
    desk.rewrite("[intent.blog_upkeep]", "[intent.blog]")
    assert desk.remit("ls").code == 0
