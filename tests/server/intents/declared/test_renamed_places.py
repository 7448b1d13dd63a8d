"""Renaming a place does not let the same refund run again unnoticed."""

import pytest

from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, serving
from tests.support.wrapping.rules import DONE, WAITS, add
from tests.testbeds.tools_mcp import Upstream, tool

REFUND = """
name = "refund"
summary = "Refund an order"
key = "order"
systems.bank.url = "${settings.url}"
arguments.order = "string"
[[steps]]
name = "pay"
request = "POST /refunds"
json = { reference = "${key}", order = "${args.order}" }
lookup = { request = "GET /refunds", items = "body.data", match = "item.reference == key" }
"""


@pytest.fixture
async def refunds(desk, api, tmp_path):
    await desk.wrapped("other", command=Upstream(tmp_path / "server", tool("wipe")).command)
    (desk.home / "refund.toml").write_text(REFUND)
    with desk.settings.open("a") as settings:
        settings.write('\n[intent.refund]\nfile = "refund.toml"\n')
        settings.writelines(f'[intent.refund.{place}]\nurl = "{api.url}"\n' for place in ("eu", "eu-west", "live"))
    return api.collection("/refunds")


async def refund(agent, order, place):
    return await agent.settled(await agent.send("propose_refund", {"order": order, "place": place}))


async def test_a_key_that_ran_under_the_old_name_waits_for_a_person(desk, refunds):
    assert (await add(desk, "--intent", "refund", name="before")).code == 0
    async with serving(desk, "--allow-rules") as agent:
        done = [await refund(agent, *each) for each in (("a", "live"), ("b", "live"), ("c", "eu"), ("d", "eu-west"))]
        assert [each["state"] for each in done] == [DONE] * 4

    desk.rewrite("[intent.refund.live]", "[intent.refund.shop]")
    assert (await add(desk, "--intent", "refund", name="after")).code == 0
    async with serving(desk, "--allow-rules") as agent:
        again = await refund(agent, "a", "shop")
        assert again["state"] == WAITS
        shown = (await desk.asks("approve", again["command_id"], "--show")).document
        assert any(done[0]["command_id"] in risk["text"] for risk in shown["risks"])

        calls = [{"tool": "propose_refund", "arguments": {"order": "b", "place": "shop"}}]
        plan = await approved(agent, await agent.send("propose_plan", {"title": "Refund", "calls": calls}))
        assert not plan["done"]

        # The key of a place that still exists names another object.
        assert [(await refund(agent, order, "shop"))["state"] for order in "ce"] == [DONE, DONE]
        assert [each["order"] for each in refunds] == list("abcdce")
        assert (await approved(agent, again))["state"] == DONE
