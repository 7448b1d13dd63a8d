"""What restricts a site also restricts its connector, and what permits the site's writes does not reach it."""

import asyncio
import time

import pytest

from server.app import throttle_rules
from server.configuration.loader import load_config
from server.intents.registry import build_catalog
from server.operations.access.own_agents import own_grants
from server.permissions.operators import may_approve
from tests.adapters.upkeep.commenting import add_comments, statuses
from tests.adapters.upkeep.filing import answer
from tests.server.operations.people.conftest import Team, editing
from tests.server.setup.wrapping.conftest import _SERVING
from tests.support.connectors import call, connected
from tests.support.intents.shipped import page

pytestmark = pytest.mark.services
MODERATE, REDIRECT = "blog_upkeep_moderate_comments", "blog_upkeep_add_redirects"
REDIRECTS = [{"from_url": "/dead/", "to_url": "/cup-one/"}]


async def reached(agent, status, state):
    async with asyncio.timeout(60):
        while status["state"] != state and not status["done"]:
            status = await agent.send("query_command_status", {"command_id": status["command_id"], "wait_seconds": 1})
            await asyncio.sleep(0.05)
    return status["state"]


async def test_a_freeze_of_wordpress_stops_reads_and_approved_writes(site, ids, agent):
    (comment,) = add_comments(site, {})
    single = await agent.propose(MODERATE, {"spam": [comment]})
    plan = await agent.plan(call(REDIRECT, redirects=REDIRECTS))
    assert (await agent.desk.asks("freeze", "on", "--scope", "system:wordpress", "--reason", "relaunch")).code == 0
    assert (await agent.read("blog_upkeep_comments"))["code"] == "frozen"
    for waiting in (single, plan):
        assert "relaunch" in await page(agent.desk, waiting)
        await agent.desk.approve(waiting)
        assert await reached(agent, waiting, "HELD") == "HELD"
    assert (statuses(site, [comment]), answer(site, "/dead/")) == (["0"], 404)
    assert (await agent.desk.asks("freeze", "off", "--scope", "system:wordpress")).code == 0
    assert [(await agent.ended(each))["state"] for each in (single, plan)] == ["SUCCESS"] * 2
    assert (statuses(site, [comment]), answer(site, "/dead/")) == (["spam"], "/cup-one/")


@pytest.mark.parametrize(("system", "state"), [("wordpress", "SCHEDULED"), ("mail", "SUCCESS")])
async def test_only_a_window_for_wordpress_holds_its_writes(site, ids, desk, system, state):
    (comment,) = add_comments(site, {})
    begins, ends = (time.strftime("%Y-%m-%dT%H:%M", time.gmtime(time.time() + hours * 3600)) for hours in (-1, 9))
    with editing(desk) as settings:
        settings["window"] = [{"from": begins, "until": ends, "zone": "UTC", "system": system}]
    async with connected(desk) as agent:
        for tool, arguments in ((MODERATE, {"spam": [comment]}), (REDIRECT, {"redirects": REDIRECTS})):
            waiting = await agent.propose(tool, arguments)
            assert ("freeze window" in (await page(desk, waiting)).lower()) == (system == "wordpress")
            await desk.approve(waiting)
            assert await reached(agent, waiting, state) == state
    effects = (statuses(site, [comment]), answer(site, "/dead/"))
    assert effects == ((["0"], 404) if system == "wordpress" else (["spam"], "/cup-one/"))


async def test_the_sites_limit_for_one_approver_counts_its_changes(site, ids, desk):
    small, *large = add_comments(site, {}, {}, {})
    limit = ("people", "two-approvers", "blog", "--rows", "1", "--deletions")
    assert (await desk.asks(*limit)).error == "too_few_approvers"
    assert (await desk.asks("rule", "add", "all", "--system", "blog_upkeep", "--count", "9", "--plans")).code == 0
    with editing(desk) as settings:
        settings["operator"]["ben"] = {"key": desk.staffed("ben"), "roles": ["approve"]}
    async with connected(desk, "--allow-rules", "--operator", "olivia") as agent:
        team = Team(desk, _SERVING[desk.home][0])
        assert "through blog_upkeep, and not for articles" in (await team.run(*limit, as_json=False)).stdout
        assert (await agent.propose(MODERATE, {"spam": [small]}))["state"] == "SUCCESS"
        waiting = [
            await agent.plan(*(call(MODERATE, spam=[each]) for each in large)),
            await agent.propose("blog_upkeep_delete_term", {"kind": "tag", "term": "Expresso"}),
        ]
        for status in waiting:
            assert "On blog, this" in await agent.page(status)
            assert await team.approve("ben", status) is None
            assert (await agent.settled(status))["state"] == "AWAITING_APPROVAL"
        assert (statuses(site, large), answer(site, "/tag/expresso/")) == (["0", "0"], 200)
        for status in waiting:
            assert await team.approve("olivia", status) is None
            assert (await agent.ended(status))["state"] == "SUCCESS"
    assert (statuses(site, large), answer(site, "/tag/expresso/")) == (["spam", "spam"], 404)


def test_it_shares_the_request_limits_of_its_site(desk):
    with editing(desk) as settings:
        settings["site"]["blog"].update(concurrent=2, per_minute=30.0)
        settings["site"]["shop"] = dict(settings["site"]["blog"])
    config = load_config(desk.home)
    rules = throttle_rules(config.settings, build_catalog(config))
    host = rules["wordpress/blog"].within
    assert {name for name, each in rules.items() if each.within == host} == {"wordpress/blog", "blog_upkeep/blog"}
    assert (rules[host].concurrent, rules[host].per_minute) == (2, 30)


@pytest.mark.parametrize(
    ("limit", "grants"),
    [
        ({"systems": ["blog"]}, ["publish"]),
        ({"sites": ["blog"]}, ["publish"]),
        ({"systems": ["blog_upkeep"], "sites": ["blog"]}, ["blog_upkeep"]),
        ({}, ["publish", "blog_upkeep"]),
    ],
)
def test_a_role_on_the_site_does_not_include_it(desk, limit, grants):
    with editing(desk) as document:
        document["operator"]["ben"] = {"key": desk.staffed("ben"), "roles": ["approve", "use"], **limit}
    settings = load_config(desk.home).settings
    assert [each for each in settings.grants() if may_approve(settings, "ben", each, "blog")] == grants
    assert own_grants(settings, "ben") == [(each, "blog") for each in grants]


async def test_a_rule_or_a_token_for_the_site_does_not_reach_it(site, desk):
    (comment,) = add_comments(site, {})
    added = await desk.asks(
        "rule", "add", "drafts", "--system", "publish", "--place", "blog", "--drafts", "--count", "9"
    )
    assert added.code == 0, added.stdout
    async with connected(desk, "--allow-rules") as agent:
        assert (await agent.propose(MODERATE, {"spam": [comment]}))["state"] == "AWAITING_APPROVAL"
    issue = ("token", "issue", "--agent", "author", "--site", "blog", "--out", str(desk.home / "tokens/writer"))
    assert (await desk.asks(*issue)).code == 0
    async with desk.serving(token=False) as agent:
        assert "command_id" not in await agent.propose(MODERATE, {"trash": [comment]})
    assert statuses(site, [comment]) == ["0"]
