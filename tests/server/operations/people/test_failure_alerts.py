"""Somebody hears of every approved change that fails, and a burst of failures makes one message."""

import asyncio
import contextlib
import sqlite3

import pytest

from adapters.database.write import tool
from execution.core.states import State
from execution.store.approvals.dropped_writes import FAILED, DroppedWrite
from execution.views.status import build_status
from server.jobs.alerts import dropped_writes
from server.jobs.alerts.digest import TURN_S, WRITTEN_WITHIN_MS, claim_due_alerts
from tests.execution.core.rows import saga
from tests.server.operations.people.conftest import in_both, rename


async def change_row(team, system="shop"):
    """Make a waiting rename fail. The worker needs this event loop to release a lock, so the edit waits in a thread."""

    def edit():
        with contextlib.closing(sqlite3.connect(team.desk.home.parent / f"{system}.db", timeout=60)) as db:
            db.executescript("UPDATE customer SET name = name || '!'")

    await asyncio.to_thread(edit)


def before_each_write(monkeypatch, action):
    """Await the action between a change's approval and its write."""
    forecast = tool._forecast_for_write

    async def after_action(call):
        await action()
        return await forecast(call)

    monkeypatch.setattr(tool, "_forecast_for_write", after_action)


async def failure_alerts(team):
    due = await claim_due_alerts(team.at, team.at.clock.now_ms() + WRITTEN_WITHIN_MS)
    return [each for each in due if each.kind == "commands.failed"]


async def assert_repeats_status(team, line, status):
    """The alert says of the change what its agent is told, and quotes none of the proposal."""
    said = (await team.at.status.view(status["command_id"])).message_parts.after_subject()
    assert said in status["say_to_user"]
    assert line == f"The approved change {status['command_id']} {said}"
    assert "Rename to" not in line


async def test_changes_that_a_rule_approved_and_that_fail_at_once_make_one_alert(team, monkeypatch):
    before_each_write(monkeypatch, lambda: change_row(team))
    await team.add_rule("ann", "renames")
    agent = await team.agent("helper")
    statuses = [await agent.ended(await agent.propose("shop_sql", rename("Al", row))) for row in (1, 2)]
    assert [each["state"] for each in statuses] == ["FAILED", "FAILED"]

    (alert,) = await failure_alerts(team)
    assert alert.summary == "2 approved changes failed"
    for line, status in zip(reversed(alert.lines), statuses, strict=True):
        await assert_repeats_status(team, line, status)
    assert team.names() == ["a!!", "b!!", "c!!"]


async def test_a_plan_that_stops_at_its_second_call_is_announced(team):
    agent = await team.agent("helper")
    status = await agent.plan(*in_both("Al"))
    await change_row(team, "crm")
    assert await team.approve("ann", status) is None
    status = await agent.settled(status)
    (alert,) = await failure_alerts(team)
    await assert_repeats_status(team, alert.lines[0], status)


@pytest.mark.parametrize("on_terminal", [True, False])
async def test_approve_prints_the_outcome_in_a_terminal_and_only_that_replaces_the_alert(
    team, monkeypatch, on_terminal
):
    monkeypatch.setattr("server.cli.approvals.approve.on_terminal", lambda: on_terminal)
    monkeypatch.setattr("server.cli.approvals.outcome.WAIT_S", 60)
    agent = await team.agent("helper")
    status = await agent.propose("shop_sql", rename("Al"))
    await change_row(team)

    approved = await approve_in_text(team, status)
    assert (await agent.settled(status))["state"] == "FAILED"
    assert ("FAILED: " in approved.stdout) is on_terminal
    assert len(await failure_alerts(team)) == (0 if on_terminal else 1)


async def test_a_failure_that_comes_after_the_terminals_wait_is_announced(team, monkeypatch):
    monkeypatch.setattr("server.cli.approvals.approve.on_terminal", lambda: True)
    monkeypatch.setattr("server.cli.approvals.outcome.WAIT_S", 0)
    agent = await team.agent("helper")
    status = await agent.propose("shop_sql", rename("Al"))
    has_left = asyncio.Event()
    before_each_write(monkeypatch, has_left.wait)
    assert "remit watch" in (await approve_in_text(team, status)).stdout
    await change_row(team)
    has_left.set()
    assert (await agent.ended(status))["state"] == "FAILED"
    assert len(await failure_alerts(team)) == 1


async def approve_in_text(team, status):
    _, request = await team.at.operations().pending(status["command_id"])
    signed = ("--hash", request.content_hash, "--operator-key", str(team.desk.home / "operators/ann.pem"))
    return await team.run("approve", status["command_id"], *signed, as_json=False)


@pytest.mark.parametrize(
    ("failures", "sizes"),
    [
        (dict.fromkeys(range(0, 50, 2), "refused"), [25]),
        (dict.fromkeys(range(0, 600, 2), "refused"), [31, 269]),
        ({0: "refused", 300: "refused"}, [1, 1]),
        ({0: "refused", 30: "another_error"}, [1, 1]),
    ],
    ids=["a burst", "ten minutes", "far apart", "another cause"],
)
async def test_how_many_failures_each_message_has(team, monkeypatch, failures, sizes):
    start_ms = team.at.clock.now_ms()
    writes = [DroppedWrite(f"cmd_{at_s}", FAILED, code, start_ms + at_s * 1000) for at_s, code in failures.items()]
    failed = build_status(saga(state=State.FAILED, ending=FAILED))
    monkeypatch.setattr(team.at.status, "_load_status_view", lambda conn, command_id: failed)
    monkeypatch.setattr(dropped_writes, "describe_change", lambda conn, command_id: command_id)
    messages = []
    for now_ms in range(start_ms, start_ms + 700_000, int(TURN_S * 1000)):

        def ended_since(conn, tenant, since_ms, now_ms=now_ms):
            return [each for each in reversed(writes) if since_ms < each.ended_at_ms <= now_ms]

        monkeypatch.setattr(dropped_writes, "dropped_writes", ended_since)
        messages += [each for each in await claim_due_alerts(team.at, now_ms) if each.kind == "commands.failed"]
    assert [len(each.lines) for each in messages] == sizes
