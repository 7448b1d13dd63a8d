"""An approver signs the time at which a change runs."""

import contextlib
import sqlite3
from datetime import datetime
from zoneinfo import ZoneInfo

import pytest

from execution.text.timestamps import format_timestamp
from server.console.app import COOKIE
from server.jobs.alerts.digest import WRITTEN_WITHIN_MS, claim_due_alerts
from server.machine import SystemClock
from tests.server.console.visitor import forms, text
from tests.server.operations.people.conftest import in_both, rename
from tests.system.integration.world import eventually

HOUR_MS = 3_600_000


@pytest.fixture
def pass_hours(monkeypatch):
    def move_clock(hours):
        earlier = SystemClock.now_ms
        monkeypatch.setattr(SystemClock, "now_ms", lambda clock: earlier(clock) + hours * HOUR_MS)

    return move_clock


def in_hours(team, hours):
    return format_timestamp(team.at.clock.now_ms() + hours * HOUR_MS)


async def reaches(team, status, *states):
    async def has_state():
        return (await team.at.status.view(status["command_id"])).state in states

    await eventually(has_state, " or ".join(states))
    return await team.at.status.view(status["command_id"])


async def scheduled(team, *, as_plan=False):
    agent = await team.agent("ann.codex")
    status = await (agent.plan(*in_both("x")) if as_plan else agent.propose("shop_sql", rename("x")))
    assert await team.approve("ben", status, "--at", in_hours(team, 8)) is None
    await reaches(team, status, "SCHEDULED")

    async def is_released():
        return (await team.at.status.saga(status["command_id"])).root.lease_owner is None

    await eventually(is_released, "the worker's last commit")
    return agent, status


def execute(path, sql):
    with contextlib.closing(sqlite3.connect(path, isolation_level=None, timeout=60)) as database:
        database.execute(sql)


@pytest.mark.parametrize("as_plan", [False, True])
async def test_it_waits_for_its_time_and_holds_up_no_later_change(team, pass_hours, as_plan):
    agent, status = await scheduled(team, as_plan=as_plan)
    later = await agent.propose("shop_sql", rename("y", row=2))
    assert await team.approve("ben", later) is None
    await reaches(team, later, "SUCCESS")
    assert team.names() == ["a", "y", "c"]
    pass_hours(8)
    await reaches(team, status, "SUCCESS")
    assert team.names() == ["x", "y", "c"]


@pytest.mark.parametrize("as_plan", [False, True])
async def test_a_missed_time_returns_the_proposal_to_the_inbox(team, pass_hours, as_plan):
    _, status = await scheduled(team, as_plan=as_plan)
    pass_hours(10)
    await reaches(team, status, "AWAITING_APPROVAL")
    assert team.names()[0] == "a"
    assert "could not start it then" in text(await (await team.console("ben")).proposal(status))
    assert await team.approve("ben", status) is None
    await reaches(team, status, "SUCCESS")


@pytest.mark.parametrize("event", ["edit", "revocation"])
async def test_guards_and_revocations_apply_at_that_time(team, pass_hours, event):
    _, status = await scheduled(team)
    if event == "edit":
        execute(team.desk.home.parent / "shop.db", "UPDATE customer SET name = 'theirs' WHERE id = 1")
    else:
        await team.run("revoke", "agent", "ann.codex", "--reason", "lost laptop", "--operator", "olivia")
    pass_hours(8)
    await reaches(team, status, "FAILED", "COMPENSATED")
    assert team.names()[0] != "x"


async def test_removing_the_time_in_the_journal_voids_the_approval(team):
    _, status = await scheduled(team)
    journal = team.desk.home / "remit.db"
    execute(journal, "UPDATE approvals SET signature = substr(signature, length('at.1234567890123.') + 1)")
    execute(journal, "UPDATE commands SET not_before_ms = NULL, next_check_at_ms = 1 WHERE parent_id IS NULL")
    await reaches(team, status, "AWAITING_APPROVAL")
    assert team.names()[0] == "a"


async def test_withdrawing_the_approval_withdraws_its_time(team):
    _, status = await scheduled(team)
    await team.run("unapprove", status["command_id"], "--operator", "ben")

    async def is_requested_again():
        return len((await team.at.status.saga(status["command_id"])).approvals) == 2

    await eventually(is_requested_again, "a new request")
    for unusable in ("tonight", "2099-01-01T00:00", in_hours(team, -1), in_hours(team, 24 * 30)):
        assert await team.approve("ben", status, "--at", unusable) == "usage"
    assert await team.approve("ben", status) is None
    await reaches(team, status, "SUCCESS")


async def test_the_console_signs_a_time_in_the_browsers_zone(team):
    status = await (await team.agent("ann.codex")).propose("shop_sql", rename("x"))
    ben = await team.console("ben")
    path = f"/approvals/{status['command_id']}"
    run_at_ms = (team.at.clock.now_ms() // HOUR_MS + 3) * HOUR_MS
    local_time = datetime.fromtimestamp(run_at_ms / 1000, ZoneInfo("Asia/Tokyo")).strftime("%Y-%m-%dT%H:%M")
    (form,) = (each for each in forms(await ben.proposal(status)) if each.action == f"{path}/later")
    cookies = f"{COOKIE}={ben.cookie}; remit-zone=Asia/Tokyo"
    prepared = await ben.post(form.action, form.fields | {"time": local_time}, Cookie=cookies)
    page = await ben.get(prepared.json()["go"])
    for altered in ("", str(run_at_ms - HOUR_MS)):
        assert (await ben.submit(page, path, run_at_ms=altered)).json()["error"] == "bad_signature"
    assert (await ben.submit(page, path)).status_code == 200
    assert (await reaches(team, status, "SCHEDULED")).publish_at_ms == run_at_ms
    (exported,) = (await team.run("approvals")).document["approvals"]
    assert exported["run_at"] == format_timestamp(run_at_ms)


async def test_an_expired_approval_is_announced_if_its_person_was_limited_meanwhile(team, pass_hours):
    _, status = await scheduled(team)
    await team.run("people", "set", "ann", "--read-only")
    pass_hours(5 * 24)
    await reaches(team, status, "FAILED", "COMPENSATED")
    alerts = await claim_due_alerts(team.at, team.at.clock.now_ms() + WRITTEN_WITHIN_MS)
    (alert,) = [each for each in alerts if each.kind == "commands.failed"]
    assert status["command_id"] in alert.lines[0]
