"""Approval rules of 0.12.0 approve the single calls that they did, and no plan."""

import pytest

from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.releases import RELEASED, ReleasedHome, wrap_with
from tests.support.wrapping.rules import DONE, TEXT, WAITS
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.world import answer
from tests.system.integration.plans.conftest import Planner, call
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = [pytest.mark.xdist_group(__name__), pytest.mark.slow]


def single_calls(name):
    """Return calls with the state that the rules give them. `name` makes them new."""
    return [
        ("write", {"path": f"/notes/{name}"}, DONE),
        ("write", {"path": f"/etc/{name}"}, WAITS),
        ("pay", {"to": name, "cents": "40"}, DONE),
        ("pay", {"to": name, "cents": "51"}, WAITS),
        ("wipe", {"what": name}, WAITS),
    ]


@pytest.mark.parametrize("release", ["b2d8f313"], indirect=True)
async def test_released_rules_approve_the_same_calls_and_no_plan(release, tmp_path):
    upstream = Upstream(
        tmp_path / "server",
        tool("write", {"path": TEXT}, required=["path"]),
        tool("pay", {"to": TEXT, "cents": TEXT}, required=["to", "cents"]),
        tool("wipe", {"what": TEXT}),
    )
    old = ReleasedHome(tmp_path / "home", release)
    assert old.remit("init", "--operator", "olivia").code == 0
    wrap_with(old, "box", upstream)
    assert old.remit("rule", "add", "notes", "--system", "box.write", "--under", "/notes/", "--count", "9").code == 0
    amounts = ("--amount", "cents", "--each", "50", "--total", "100", "--repeats", "--request-ids")
    assert old.remit("rule", "add", "small", "--system", "box.pay", *amounts).code == 0
    old.issue("--intent", "box", "--allow-rules", "--uses", "50", "--open", "50")
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as released:
            for name, arguments, state in single_calls("before"):
                proposed = answer(await released.call(f"propose_box_{name}", arguments=arguments))
                assert (await released.settled(proposed["command_id"]))["state"] == state

    desk = WrapDesk(old.path)
    assert (await desk.asks("migrate")).code == 0
    rules = (await desk.asks("rule", "ls")).document["rules"]
    assert [(rule["state"], rule["plans"]) for rule in rules] == [("active", False)] * 2
    async with desk.serving(token=False) as served:
        agent = Planner(desk, served.send, served.tools)
        plan = await agent.plan(call("box_write", path="/notes/plan"), call("box_pay", to="plan", cents="1"))
        assert plan["state"] == WAITS
        assert plan["approval"]["why_manual"] == 'Rule "notes" does not apply: it does not cover plans (--plans).'
        for name, arguments, state in single_calls("after"):
            assert (await agent.propose(f"box_{name}", arguments))["state"] == state
        over_budget = await agent.propose("box_pay", {"to": "third", "cents": "21"})
        assert over_budget["state"] == WAITS
    assert [each["name"] for each in upstream.received()] == ["write", "pay"] * 2
