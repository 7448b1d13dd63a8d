"""Approvers hear once of a proposal that is about to expire, with default settings."""

import asyncio
import re
from datetime import UTC, datetime, time, timedelta
from unittest.mock import AsyncMock

from execution.store.approvals.deadlines import ApprovalDeadline, approval_deadlines
from server.cli.run import up_notices
from server.jobs.alerts import expiry_alerts
from server.jobs.alerts.digest import claim_due_alerts
from server.jobs.alerts.reminder_alerts import reminder_alerts
from server.machine import SystemClock
from tests.server.setup.wrapping.console import operating
from tests.system.integration.expiry.conftest import GROW_SHELF, RAISE_PRICE

MINUTE_MS = 60_000
HOUR_MS = 3_600_000
TODAY = datetime.now(UTC).date()
FRIDAY = TODAY + timedelta(days=11 - TODAY.weekday())


def friday_ms(hour):
    """Return that hour of next week's Friday, in the machine's zone."""
    return int(datetime.combine(FRIDAY, time(hour)).timestamp()) * 1000


def set_clock(laptop, now_ms):
    laptop.offset_ms += now_ms - SystemClock().now_ms()


async def reminders(at, now_ms):
    return [each for each in await claim_due_alerts(at, now_ms) if each.kind == "proposals.expiring"]


async def test_a_proposal_from_friday_night_is_reminded_of_once_on_friday(laptop, monkeypatch):
    set_clock(laptop, friday_ms(2))
    async with laptop.running() as agent:
        waiting = await agent.propose("shop_sql", RAISE_PRICE)
        decided = await agent.propose("shop_sql", GROW_SHELF)
        await laptop.remit("reject", decided["command_id"], "--reason", "No")
    async with laptop.opened() as one, laptop.opened() as two:
        assert await reminders(one, friday_ms(14) - 1) == []
        first, second = await asyncio.gather(reminders(one, friday_ms(14)), reminders(two, friday_ms(14)))
        (alert,) = first + second
        # A worker whose clock is behind must not make the others forget the reminder.
        assert await reminders(two, friday_ms(13)) == []
    assert alert.summary.startswith("a proposal expires on Monday ")
    assert alert.pages == (("Approve or reject", "approvals", waiting["command_id"]),)
    assert "Raise" in alert.changes[0]

    for hour, highlighted in ((13, 0), (14, 1)):
        set_clock(laptop, friday_ms(hour))
        async with operating(laptop.desk) as browser:
            assert len(re.findall(r'class="soon">[^<]* left<', (await browser.get("/")).text)) == highlighted

    desktop = AsyncMock()
    monkeypatch.setattr(up_notices, "desktop_of", lambda config: desktop)
    set_clock(laptop, friday_ms(15))
    for _ in range(2):
        async with laptop.opened() as restarted:
            assert await reminders(restarted, friday_ms(15) + 58 * HOUR_MS) == []
            notices = up_notices.ServerNotices(restarted, None)
            await notices.announce()
            await asyncio.gather(*notices._showing)
    assert [each.args[0] for each in desktop.show.call_args_list] == [f"Remit: {alert.summary}"]


async def test_a_token_with_a_short_authorization_sets_the_deadline(laptop):
    async with laptop.desk.serving("--effects", "2h") as agent:
        status = await agent.propose("shop_sql", RAISE_PRICE)
    async with laptop.opened() as at:
        shown = await at.status.view(status["command_id"])
        (found,) = await at.store.read(lambda conn: approval_deadlines(conn, at.tenant, at.clock.now_ms()))
        assert found.deadline_ms == shown.approval.expires_at_ms <= at.clock.now_ms() + 2 * HOUR_MS
        assert await reminders(at, found.deadline_ms) == []
        assert len(await reminders(at, found.deadline_ms - MINUTE_MS)) == 1


async def test_500_proposals_share_few_messages(laptop, monkeypatch):
    async def messages(at, start_ms, lifetime_ms, turns):
        """One proposal arrives every ten seconds."""
        times_ms = range(start_ms, start_ms + 500 * 10_000, 10_000)
        waiting = [ApprovalDeadline(f"cmd_{each}", each, each + lifetime_ms) for each in times_ms]

        def unexpired(conn, tenant, now_ms):
            return [each for each in waiting if each.deadline_ms > now_ms]

        monkeypatch.setattr(expiry_alerts, "approval_deadlines", unexpired)
        return [alert for now_ms in turns for alert in await reminder_alerts(at, now_ms)]

    async with laptop.opened() as at:
        (alert,) = await messages(at, friday_ms(2), 72 * HOUR_MS, range(friday_ms(9), friday_ms(20), HOUR_MS))
        assert alert.summary.startswith("500 proposals expire soon")
        assert (len(alert.lines), len(alert.pages), len(alert.changes)) == (7, 5, 5)

        # At night, each of these has a reminder time of its own.
        alerts = await messages(at, friday_ms(19), HOUR_MS, range(friday_ms(19), friday_ms(22), 6 * MINUTE_MS))
        counts = [int(each.summary.split()[0]) for each in alerts]
        assert (len(counts), sum(counts)) == (5, 500)
