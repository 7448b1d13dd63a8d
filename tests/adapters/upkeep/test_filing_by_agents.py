"""An agent reorganizes terms and repairs URLs through the engine, with one approval for each call or plan."""

import re

import pytest

from tests.adapters.upkeep.filing import answer, tables
from tests.system.integration.plans.conftest import call

pytestmark = pytest.mark.services
DEAD = [f"/dead-{number}/" for number in range(5)]
REPAIRS = [{"from_url": url, "to_url": "/cup-one/"} for url in DEAD]


async def test_one_plan_merges_tags_moves_a_category_and_repairs_urls(site, ids, agent):
    before = tables(site)
    assert "Expresso" in str(await agent.read("blog_upkeep_terms", kind="tag", search="presso"))
    plan = await agent.plan(
        call("blog_upkeep_merge_terms", kind="tag", term="Expresso", into="Espresso"),
        call("blog_upkeep_change_term", kind="category", term="Brews", parent="Beans"),
        call("blog_upkeep_add_redirects", redirects=REPAIRS),
    )
    page = await agent.page(plan)
    assert all(text in page for text in ("post in the status draft", "/category/beans/brews/mocha/", *DEAD))
    assert "Duplicate" not in page
    done = await agent.approve(plan)
    assert done["state"] == "SUCCESS", done
    paths = ("/tag/expresso/", "/category/drinks/brews/", *DEAD)
    assert [answer(site, path) for path in paths] == ["/tag/espresso/", "/category/beans/brews/", *["/cup-one/"] * 5]
    assert (await agent.undo(done))["state"] == "SUCCESS"
    assert tables(site) == before


async def test_a_plan_whose_calls_build_on_each_other_asks_again_and_is_undone_at_once(site, ids, agent):
    before = tables(site)
    plan = await agent.plan(
        call("blog_upkeep_change_term", kind="tag", term=ids["espresso"], slug="short"),
        call("blog_upkeep_delete_term", kind="tag", term=ids["espresso"]),
    )
    paused = await agent.ended(await agent.approve(plan), or_state="AWAITING_APPROVAL")
    assert (paused["done"], answer(site, "/tag/short/")) == (False, 200), paused
    (deletion,) = set(re.findall(r"cmd_\w+", str(paused))) - {plan["command_id"]}
    await agent.desk.approve({**paused, "command_id": deletion})
    done = await agent.ended(paused)
    assert (done["state"], answer(site, "/tag/short/")) == ("SUCCESS", 404), done
    undone = await agent.undo(done)
    assert (undone["state"], tables(site)) == ("SUCCESS", before), undone
