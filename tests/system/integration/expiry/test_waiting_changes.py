"""Whoever approved a change hears when it will not run, and its status says so."""

import shutil
import sqlite3
from contextlib import closing

import pytest

from execution.store import schema
from execution.store.fleet import conditions
from execution.text.timestamps import format_timestamp
from server.jobs.alerts.digest import WRITTEN_WITHIN_MS, claim_due_alerts
from server.machine import SystemClock
from server.runtime.conditions.findings import Explanation
from tests.support.conditions import shown_to_people
from tests.support.connectors import call
from tests.system.integration.expiry.conftest import GROW_SHELF, RAISE_PRICE

HOUR = 1 / 24


async def alerts(laptop, kind="commands.failed"):
    async with laptop.opened() as at:
        due = await claim_due_alerts(at, at.clock.now_ms() + WRITTEN_WITHIN_MS)
    return [line for each in due if each.kind == kind for line in each.lines]


async def propose(agent, kind, **options):
    if kind == "plan":
        return await agent.plan(call("shop_sql", **RAISE_PRICE), call("shop_sql", **GROW_SHELF), **options)
    return await agent.propose("shop_sql", RAISE_PRICE, **options)


async def approve_for_later(laptop, status, days):
    saga = await laptop.until(status, lambda saga: saga.approvals[-1].state == "PENDING")
    run_at = format_timestamp(SystemClock().now_ms() + int(days * 86_400_000))
    (key,) = laptop.desk.home.glob("operators/*.pem")
    signing = ("--hash", saga.approvals[-1].content_hash, "--operator-key", str(key))
    await laptop.remit("approve", status["command_id"], *signing, "--at", run_at)
    await laptop.until(status, lambda saga: "SCHEDULED" in saga.root.blocked_by)


async def scheduled(laptop, kind="call", days=2):
    async with laptop.running() as agent:
        status = await propose(agent, kind)
        await approve_for_later(laptop, status, days)
    return status


@pytest.mark.parametrize(
    ("kind", "run_in_days", "off_days", "edit"),
    [
        ("call", HOUR / 30, HOUR / 30, "UPDATE item SET price = 7"),
        ("plan", 2, 2, "UPDATE item SET price = 7"),
        ("call", 2, 40, "DELETE FROM item"),
    ],
)
async def test_a_failure_after_a_wait_is_announced_once(laptop, kind, run_in_days, off_days, edit):
    status = await scheduled(laptop, kind, run_in_days)
    laptop.sql(edit)
    laptop.pass_days(off_days)
    async with laptop.running():
        await laptop.ended(status)
    (line,) = await alerts(laptop)
    assert status["command_id"] in line
    laptop.pass_days(HOUR)
    assert await alerts(laptop) == []


async def test_an_approver_hears_of_every_ending_but_those_that_they_caused(laptop):
    own = await scheduled(laptop)
    async with laptop.running() as agent, laptop.opened() as at:
        await laptop.remit("cancel", own["command_id"], "--reason", "No longer needed.")
        await laptop.ended(own)
        quick = await agent.propose("shop_sql", GROW_SHELF)
        laptop.sql("UPDATE shelf SET size = 7")
        assert (await agent.approve(quick))["state"] == "FAILED"
        stopped = await agent.propose("shop_sql", GROW_SHELF)
        await approve_for_later(laptop, stopped, 2)
        await at.operations().cancel(stopped["command_id"], operator="operator:ben", reason="Not this week.")
        await laptop.ended(stopped)
    cancelled, failed = await alerts(laptop)
    assert stopped["command_id"] in cancelled
    assert "was cancelled" in cancelled
    assert quick["command_id"] in failed


async def move_database(laptop):
    laptop.database = laptop.database.rename(laptop.database.with_name("moved.db"))
    await laptop.remit("wrap", "shop", "--database", str(laptop.database), "--yes")


async def test_a_scheduled_change_asks_early_for_what_it_needs_after_a_move(laptop):
    status = await scheduled(laptop)
    command_id = status["command_id"]
    await move_database(laptop)
    advice = f"remit reauthorize {command_id}"
    assert advice in await laptop.remit("why", command_id)
    assert advice in await laptop.remit("ls")
    assert advice in (await alerts(laptop, "commands.reconfigured"))[0]

    await laptop.remit("reauthorize", command_id)
    async with laptop.running():
        await approve_for_later(laptop, status, 2)
    assert "No action needed" in await laptop.remit("why", command_id)
    laptop.pass_days(2)
    async with laptop.running():
        await laptop.ended(status)
    assert laptop.values() == (101, 10)


async def test_a_scheduled_plan_warns_of_an_unreachable_system_and_of_its_move(laptop):
    command_id = (await scheduled(laptop, "plan"))["command_id"]
    async with laptop.opened() as at:
        report = Explanation("connect_failed", "It is gone.", "Wrap NAME again.").report("shop", "default", 1)
        await at.store.transact(lambda conn: conditions.save(conn, report))
    assert "Wrap shop again" in await laptop.remit("why", command_id)
    await move_database(laptop)
    assert f"remit cancel {command_id}" in await laptop.remit("why", command_id)
    inbox, _, _ = await shown_to_people(laptop.desk)
    assert f"remit cancel {command_id}" in inbox

    await laptop.remit("cancel", command_id, "--reason", "The database has moved.")
    async with laptop.running() as agent:
        await laptop.ended({"command_id": command_id})
        await agent.approve(await propose(agent, "plan", repeat_of=command_id))
    assert laptop.values() == (101, 11)


async def test_narrower_access_closes_what_remit_up_gave_before(laptop):
    async with laptop.running() as agent:
        status = await propose(agent, "call")
    await laptop.desk.approve(status)
    other = shutil.copy(laptop.database, laptop.database.with_name("crm.db"))
    await laptop.remit("wrap", "crm", "--database", str(other), "--yes")
    opening = ("access", "open", "--agent", "writer", "--days", "20", "--system")
    separate = (await laptop.desk.asks(*opening, "shop")).document["decision_id"]
    async with laptop.opened() as at:
        renewal = await laptop.renewal(at)  # adds crm to a copy of the first access
        narrow = (await laptop.desk.asks(*opening, "crm")).document["decision_id"]
        await renewal.choose_decision(narrow, new=False, days=30)
        decisions = await at.store.read(lambda conn: conn.execute(schema.DECISIONS.select()).all())
    assert {each.decision_id for each in decisions if each.closed_at_ms is None} == {narrow, separate}

    laptop.pass_days(5)
    async with laptop.running():
        await laptop.until(status, lambda saga: saga.approvals[-1].state == "PENDING")
        assert "access was ended" in await laptop.remit("approve", status["command_id"], "--show")
        await laptop.desk.approve(status)
        await laptop.until(status, lambda saga: "AWAITING_AUTHORIZATION" in saga.root.blocked_by)
    assert laptop.values() == (100, 10)

    laptop.pass_days(16)
    async with laptop.opened() as at:
        renewal = await laptop.renewal(at)
        await renewal.check()
        assert "--new-access" in renewal.problem
        for advice in await alerts(laptop, "access.ending"):
            assert "--access ID" in advice
        await laptop.renew_access()
        await renewal.check()
    assert (renewal.problem, [str(each.intent) for each in renewal.decision.permissions]) == (None, ["crm"])


def copy_database(source, target):
    with closing(sqlite3.connect(source)) as original, closing(sqlite3.connect(target)) as copy:
        original.backup(copy)


@pytest.mark.parametrize("kind", ["call", "plan"])
async def test_a_change_that_a_restore_lost_says_so_and_can_be_proposed_again(laptop, tmp_path, kind):
    status = await scheduled(laptop, kind)
    laptop.pass_days(2)
    copy_database(laptop.database, tmp_path / "before.db")
    async with laptop.running() as agent:
        await laptop.ended(status)
        copy_database(laptop.database, tmp_path / "after.db")
        written = laptop.values()
        for backup, is_lost in (("before.db", True), ("after.db", False), ("before.db", True)):
            copy_database(tmp_path / backup, laptop.database)
            audit = await laptop.desk.asks("audit", "--since", "1d", "--pace", "0")
            found = await agent.settled(status)
            assert bool(audit.document["findings"]) == is_lost
            assert ("lost" in found["say_to_user"], found["verified"]) == (is_lost, not is_lost), found
        again = await propose(agent, kind)
        assert again["state"] == "AWAITING_APPROVAL"
        await agent.approve(again)
        assert (await propose(agent, kind))["command_id"] == again["command_id"]
    assert laptop.values() == written
    await laptop.remit("verify")
