"""A risk gets its kind where it is found, and an ordinary change has none."""

import asyncio
import json

import pytest

import remit
from execution.core.calls.call_risks import SignedCall, call_risks, why_no_rule_approves
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.risk_kinds import OF_PREVIEW_WARNINGS, Lists, Refusal, RiskKind
from execution.intents.connectors.calls import _preview_problem
from tests.server.console.visitor import text
from tests.server.setup.wrapping.console import operating
from tests.support.connectors import call, connected
from tests.support.first_screens import propose, shop_home, sql

BROKEN = remit.Finding(RiskKind.BROKEN_VALUE, "It breaks a value.", 3)


async def risks(agent, status):
    return {each["kind"]: each for each in json.loads(await agent.page(status))["risks"]}


def test_the_warning_is_filled_from_the_findings_that_warn():
    findings = [BROKEN, remit.Finding(RiskKind.DETAIL, "By the way."), remit.Finding(RiskKind.MAY_FAIL, "It may fail.")]
    preview = remit.Preview(remit.ChangeList(), state=1, warning="It is slow.", findings=findings)
    assert preview.warning == "It is slow. It breaks a value. It may fail."


def test_every_kind_of_warning_keeps_a_call_from_rules_and_lists():
    for kind in OF_PREVIEW_WARNINGS:
        assert isinstance(kind.by_rule, Refusal)
        assert kind.offered_in is Lists.NONE


@pytest.mark.parametrize(
    ("stored", "kinds"),
    [
        ('[["broken_value", "It breaks a value.", 3]]', ["broken_value", "warning"]),
        ('[["of_a_later_release", "It breaks a value.", 3]]', ["warning"]),
        ('[["note", "It breaks a value. It is slow.", 0]]', ["warning"]),
        ('[["detail", "It breaks a value. It is slow.", 0]]', ["detail", "warning"]),
        ('[["broken_value", "It br', ["warning"]),
        (None, ["warning"]),
    ],
)
def test_no_part_of_a_stored_warning_is_lost(stored, kinds):
    data = PreviewData(warning="It breaks a value. It is slow.", findings_json=stored, diff="(no difference)").stored()
    found = call_risks(SignedCall(intent="t", arguments={}, results=[data]))
    assert [risk.kind for risk in found] == kinds
    assert found[-1].text.endswith("It is slow.")
    assert why_no_rule_approves("T", {"facts": {"preview": {"data": data}}})


@pytest.mark.parametrize(
    "finding",
    [
        remit.Finding(RiskKind.PIVOT, "Not for connectors."),
        remit.Finding("warning", "Not a kind."),
        remit.Finding(RiskKind.WARNING, " "),
        remit.Finding(RiskKind.WARNING, "Negative.", -1),
    ],
)
def test_an_invalid_finding_is_explained_to_the_connectors_author(finding):
    assert "finding" in _preview_problem(remit.Preview(remit.ChangeList(), state=1, findings=[finding]), ())


async def test_broken_json_is_grave_and_an_ordinary_update_has_no_remark(tmp_path):
    async with connected(await shop_home(tmp_path)) as agent:
        broken = await agent.propose("shop_sql", sql("UPDATE customer SET options = '{plan' WHERE id = 1"))
        assert (await risks(agent, broken))["broken_value"]["gravity"] == "destructive"
        stamped = sql("UPDATE delivery SET state = 10, updated_at = CURRENT_TIMESTAMP WHERE id = 1")
        assert await risks(agent, await agent.propose("shop_sql", stamped)) == {}


async def test_a_plan_adds_up_its_deletions_and_starts_with_the_largest(tmp_path):
    desk = await shop_home(tmp_path)
    async with connected(desk) as agent:
        few = call("shop_sql", **sql("DELETE FROM delivery WHERE id < 3", 2, "Few"))
        many = call("shop_sql", **sql("DELETE FROM visit WHERE id <= 710", 710, "Many"))
        plan = await agent.plan(few, many)
    terminal = await desk.asks("approve", plan["command_id"], "--show", as_json=False)
    assert "Call 2, Many: Deletes 710 rows. Likewise: call 1 (2 rows). In all: 712 rows." in terminal.stdout
    async with operating(desk) as operator:
        page = text(await operator.proposal(plan))
    assert "Many Deletes 710 rows. Likewise: Few (2 rows). In all: 712 rows." in page


@pytest.mark.parametrize("has_versions", [False, True])
async def test_an_undo_says_if_it_cannot_notice_an_edit(tmp_path, has_versions):
    desk = await shop_home(tmp_path, has_versions=has_versions)
    async with connected(desk) as agent:
        done = await agent.approve(await propose(agent, "seat", customer="acme", holder="ann"))
        undo = await agent.propose_undo(done)
        assert ("unguarded" in await risks(agent, undo)) != has_versions
        async with operating(desk) as operator:
            inbox = text(await operator.get("/"))
        assert ("does not check for other people's edits" in inbox) != has_versions
        assert (await agent.approve(undo))["state"] == "SUCCESS"


async def test_a_lost_response_concerns_no_call_with_another_business_key(tmp_path):
    desk = await shop_home(tmp_path)
    async with connected(desk) as agent:
        lost = await propose(agent, "seat", customer="acme", holder="timeout")
        await desk.approve(lost)
        async with asyncio.timeout(30):
            while lost["state"] != "OUTCOME_UNKNOWN":
                lost = await agent.send("query_command_status", {"command_id": lost["command_id"], "wait_seconds": 1})
        other = await propose(agent, "seat", customer="zenith", holder="ann")
        plan = await agent.plan(*(call("seat", customer=name, holder="ann") for name in ("north", "south")))
        for waiting in (other, plan):
            assert "earlier_unknown" not in await risks(agent, waiting)
    async with operating(desk) as operator:
        assert f'name="approve-{other["command_id"]}"' in (await operator.get("/")).text
