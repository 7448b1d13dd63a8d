"""An approver with emergency access approves their own change with a signed reason, and a colleague reviews it."""

import csv

import pytest

from server.jobs.alerts.digest import claim_due_alerts
from tests.server.console.visitor import forms, text
from tests.server.operations.people.conftest import in_both, rename

REASON = 'Checkout is down, <b>"Ben"</b> & Zoë are asleep'


async def page_to_sign(console, status, reason=REASON):
    asked = await console.submit(
        await console.proposal(status), f"/approvals/{status['command_id']}/emergency", reason=reason
    )
    return await console.get(asked.json()["go"]) if asked.status_code == 200 else asked


async def approve_in_emergency(console, status, **changed):
    return await console.submit(await page_to_sign(console, status), f"/approvals/{status['command_id']}", **changed)


async def emergency_alerts(team):
    return [
        each for each in await claim_due_alerts(team.at, team.at.clock.now_ms()) if each.kind == "approval.emergency"
    ]


@pytest.mark.parametrize("as_plan", [False, True])
async def test_it_runs_alerts_at_once_and_stays_in_the_inbox_until_a_colleague_reviews_it(team, as_plan):
    agent, ann, ben = await team.agent("ann.codex"), await team.console("ann"), await team.console("ben")
    status = await (agent.plan(*in_both("x")) if as_plan else agent.propose("shop_sql", rename("x")))
    assert "emergency" not in text(await ann.proposal(status))
    await team.run("people", "emergency", "ann")
    assert await team.approve("ann", status) == "own_agent"
    assert (await approve_in_emergency(ann, status)).status_code == 200
    (alert,) = await emergency_alerts(team)
    assert ("ann" in alert.summary, alert.changes, await emergency_alerts(team)) == (True, (f"Reason: {REASON}",), [])
    assert (await agent.ended(status))["state"] == "SUCCESS"
    assert team.names()[0] == "x"

    inbox = await ben.get("/")
    assert (REASON in text(inbox), "<b>" in inbox.text, "1 item needs attention" in text(inbox)) == (True, False, True)
    title = (await team.at.status.view(status["command_id"])).short_title
    assert f"ann approved their own change {title}" in text(inbox)
    (action,) = (form.action for form in forms(inbox) if form.action.startswith("/emergencies/"))
    for name, is_shown in (("ann", True), ("carla", False), ("dan", False)):
        console = await team.console(name)
        assert (await console.post(action, forms(await console.get("/passkeys"))[-1].fields)).status_code == 409
        assert (REASON in text(await console.get("/"))) == is_shown
    assert (await ben.submit(inbox, action)).status_code == 200
    assert REASON not in text(await ann.get("/"))
    assert f"{REASON} Reviewed by ben" in text(await ann.command(status))
    trail = (await team.run("acts")).stdout
    assert ("emergency approve" in trail, "emergency review" in trail) == (True, True)

    rows = list(csv.DictReader((await team.run("history", "--csv", as_json=False)).stdout.splitlines()))
    assert {row["approved_by"] for row in rows if row["event"] == "changed"} == {"ann (emergency)"}
    (remark,) = (row["remark"] for row in rows if row["event"] == "approved")
    assert remark.startswith("Emergency")
    assert remark.endswith(REASON)
    assert {row["comment"] for row in (await team.run("approvals")).document["approvals"]} == {remark}


async def test_the_signature_covers_the_reason_and_workers_check_the_right(team):
    agent, ann = await team.agent("ann.codex"), await team.console("ann")
    status = await agent.propose("shop_sql", rename("x"))
    await team.run("people", "emergency", "ann")
    for reason in (" ", "x" * 501):
        assert (await page_to_sign(ann, status, reason)).json()["error"] == "usage"
    assert (await approve_in_emergency(ann, status, emergency="Another reason")).json()["error"] == "bad_signature"
    assert (await approve_in_emergency(ann, status, emergency="")).json()["error"] == "own_agent"
    assert await emergency_alerts(team) == []

    await team.run("hold", status["command_id"], "--reason", "wait", "--operator", "olivia")
    page = await page_to_sign(ann, status)
    assert (await ann.submit(page, f"/approvals/{status['command_id']}")).status_code == 200
    await team.run("people", "emergency", "ann", "--off")
    await team.run("resume", status["command_id"], "--operator", "olivia")
    assert (await agent.ended(status, or_state="AWAITING_APPROVAL"))["state"] == "AWAITING_APPROVAL"
    assert team.names()[0] == "a"


async def test_it_counts_as_one_of_two_approvers_and_only_on_the_persons_systems(team):
    await team.run("people", "emergency", "ann", "carla")
    await team.run("people", "two-approvers", "--rows", "0")
    agent, ann = await team.agent("ann.codex"), await team.console("ann")
    status = await agent.propose("shop_sql", rename("x"))
    assert (await approve_in_emergency(ann, status)).status_code == 200
    assert ((await agent.settled(status))["state"], team.names()[0]) == ("AWAITING_APPROVAL", "a")
    assert await team.approve("ben", status) is None
    assert (await agent.ended(status))["state"] == "SUCCESS"

    outside = await (await team.agent("carla.codex")).propose("shop_sql", rename("y"))
    assert "emergency" not in text(await (await team.console("carla")).proposal(outside))
    for name, code in (("dan", "role_missing"), ("nobody", "unknown_operator"), ("", "usage")):
        assert (await team.desk.asks("people", "emergency", name)).error == code
