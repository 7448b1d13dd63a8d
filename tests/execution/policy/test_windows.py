"""Freeze windows block even approved publications, which resume automatically afterwards."""

import asyncio
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final
from zoneinfo import ZoneInfo

import pytest

from execution.core.windows import NONE, FreezeWindow, FreezeWindows, OneOffPeriod
from execution.proposal import IntakeRefused
from server.simulation.sandbox.faults import FaultKind
from tests.system.integration.passage import NOTIFY, PUBLISH
from tests.system.integration.world import PROPOSER, SETTINGS, World, eventually, proposal, world_at

HOUR_S: Final = 3600
BERLIN: Final = ZoneInfo("Europe/Berlin")


def frozen(begins_s: float, ends_s: float, **of: str) -> FreezeWindows:
    """A window from that many seconds from now on until then."""
    now = datetime.now(UTC).replace(microsecond=0)
    when = OneOffPeriod(begins=now + timedelta(seconds=begins_s), ends=now + timedelta(seconds=ends_s))
    return FreezeWindows((FreezeWindow(when=when, zone=BERLIN, **of),))


def within(path: Path, windows: FreezeWindows, **more: Any) -> AbstractAsyncContextManager[World]:
    return world_at(path, settings=replace(SETTINGS, windows=windows), **more)


@pytest.mark.behaviour("window.waits")
async def test_article_approved_in_a_freeze_window_is_scheduled_for_its_end(tmp_path: Path) -> None:
    async with within(tmp_path, frozen(-HOUR_S, 60 * HOUR_S)) as world:
        command_id = await world.until_approval()
        await world.approve(command_id)
        view = await world.settle(command_id)
        ((_, closed),) = world.settings.windows.in_force(world.clock.now_ms())
        ends = datetime.fromtimestamp(closed.until_ms / 1000, UTC)
        told = f"{ends:%Y-%m-%dT%H:%M:%SZ} ({ends.astimezone(BERLIN).isoformat()}[Europe/Berlin])"
        assert (view.state, view.live, view.next_action) == ("SCHEDULED", False, "tell_user")
        assert f"It is waiting for the end of a freeze window, {told}." in view.say_to_user
        facts = await world.facts(command_id)
        for _ in range(3):
            world.clock.move_on(19 * HOUR_S)
            await world.turn(command_id)
        assert await world.facts(command_id) == facts  # to look again leaves no trace
        assert (world.reality().live, world.passage.sent.count(PUBLISH)) == ([], 0)
        world.clock.move_on(3 * HOUR_S)
        view = await world.settle(command_id)
        assert (view.state, view.live, world.passage.sent.count(PUBLISH)) == ("SUCCESS", True, 1)
        assert (await world.facts(command_id)).count("APPROVAL_REQUESTED") == 1


async def test_article_is_published_on_restart_after_its_freeze_window_is_removed(tmp_path: Path) -> None:
    async with within(tmp_path, frozen(-HOUR_S, 60 * HOUR_S)) as world, world.another(windows=NONE) as restarted:
        command_id = await world.until_approval()
        await world.approve(command_id)
        assert (await world.settle(command_id)).state == "SCHEDULED"
        await world.first.worker.relay_outbox()  # nothing else wakes it
        stop = asyncio.Event()
        working = asyncio.create_task(restarted.worker.run(stop))

        async def published() -> bool:
            return (await world.view(command_id)).done

        try:
            await eventually(published, "published")
        finally:
            stop.set()
            await working
        assert world.passage.sent.count(PUBLISH) == 1


@pytest.mark.behaviour("window.fence")
async def test_freeze_window_starting_just_before_the_fence_blocks_publication(tmp_path: Path) -> None:
    async with within(tmp_path, frozen(HOUR_S, 9 * HOUR_S)) as world:
        command_id = await world.until_approval()
        await world.approve(command_id)

        async def an_hour_passes() -> None:
            world.clock.move_on(HOUR_S - 1)

        world.passage.before_fence[PUBLISH] = an_hour_passes
        view = await world.settle(command_id)
        assert (view.state, world.passage.sent.count(PUBLISH), world.reality().live) == ("SCHEDULED", 0, [])
        world.clock.move_on(8 * HOUR_S + 1)
        assert (await world.settle(command_id)).live


async def test_request_sent_before_a_freeze_window_is_reconciled_during_it(tmp_path: Path) -> None:
    async with within(tmp_path, frozen(HOUR_S, 60 * HOUR_S)) as world:
        command_id = await world.until_approval(proposal(notify=["team"]))
        await world.approve(command_id)

        async def the_window_begins() -> None:
            world.clock.move_on(HOUR_S)

        world.passage.after_send[PUBLISH] = the_window_begins
        world.arm("POST /wp-json/wp/v2/posts/", FaultKind.DROP_AFTER)
        view = await world.settle(command_id)
        assert (view.state, view.done, world.passage.sent.count(PUBLISH)) == ("SUCCESS", True, 1)


async def test_refused_publication_is_not_retried_during_a_freeze_window(tmp_path: Path) -> None:
    async with within(tmp_path, frozen(HOUR_S, 20 * HOUR_S)) as world:
        command_id = await world.until_approval()
        await world.approve(command_id)

        async def the_window_begins() -> None:
            world.clock.move_on(HOUR_S)

        world.passage.after_send[PUBLISH] = the_window_begins
        world.arm("POST /wp-json/wp/v2/posts/", FaultKind.STATUS_BEFORE, status=429)
        view = await world.settle(command_id)
        assert (view.state, world.passage.sent.count(PUBLISH), view.live) == ("SCHEDULED", 1, False)
        world.clock.move_on(19 * HOUR_S)
        view = await world.settle(command_id)
        assert (view.state, world.passage.sent.count(PUBLISH), view.live) == ("SUCCESS", 2, True)


@pytest.mark.behaviour("window.time-stands-still")
async def test_freeze_window_does_not_expire_schedules_or_approvals(tmp_path: Path) -> None:
    async with within(tmp_path, frozen(2 * HOUR_S, 22 * HOUR_S), approval_ttl_s=3.0 * HOUR_S) as world:
        due = datetime.fromtimestamp(world.clock.now_ms() // 1000 + 4 * HOUR_S, UTC).isoformat()
        scheduled = await world.until_approval(proposal(publish_at=due))
        asked = await world.until_approval(proposal(article="article-0029", slug="another"))
        await world.approve(scheduled)
        world.clock.move_on(21 * HOUR_S)
        assert (await world.settle(asked)).state == "AWAITING_APPROVAL"
        await world.approve(asked)
        for command_id in (scheduled, asked):
            assert (await world.settle(command_id)).state == "SCHEDULED"
        world.clock.move_on(1.5 * HOUR_S)
        assert [(await world.settle(command_id)).live for command_id in (scheduled, asked)] == [True, True]


@pytest.mark.behaviour("approval.withdrawn")
@pytest.mark.parametrize("scheduled", [False, True])
async def test_withdrawn_approval_of_a_scheduled_command_is_requested_again_immediately(
    tmp_path: Path, scheduled: bool
) -> None:
    async with within(tmp_path, frozen(-HOUR_S, HOUR_S if scheduled else 20 * HOUR_S)) as world:
        due = datetime.fromtimestamp(world.clock.now_ms() // 1000 + 20 * HOUR_S, UTC).isoformat()
        command_id = await world.until_approval(proposal(publish_at=due) if scheduled else proposal())
        for _ in range(2):
            await world.approve(command_id)
            assert (await world.settle(command_id)).state == "SCHEDULED"
            await world.operations.unapprove(command_id, operator="operator:olivia", reason="not yet")
            assert (await world.settle(command_id)).state == "AWAITING_APPROVAL"
        await world.approve(command_id)
        world.clock.move_on(20 * HOUR_S)
        assert (await world.settle(command_id)).live


@pytest.mark.behaviour("window.withdraw")
async def test_article_can_be_withdrawn_during_a_freeze_window(tmp_path: Path) -> None:
    async with within(tmp_path, frozen(HOUR_S, 60 * HOUR_S)) as world:
        published = await world.published()
        world.clock.move_on(2 * HOUR_S)
        down = await world.withdrawal(published)
        assert (await world.settle(down)).state == "AWAITING_APPROVAL"
        await world.approve(down, "operator:pat")
        assert ((await world.settle(down)).state, world.reality().live) == ("SUCCESS", [])


@pytest.mark.behaviour("window.emergency")
async def test_freeze_window_override_applies_to_only_one_command(tmp_path: Path) -> None:
    async with within(tmp_path, frozen(-HOUR_S, 60 * HOUR_S)) as world:
        waiting = [await world.until_approval(proposal(article=f"article-{n}", slug=f"a-{n}")) for n in range(2)]
        for command_id in waiting:
            await world.approve(command_id)
            assert (await world.settle(command_id)).state == "SCHEDULED"
        await world.reauthorize(waiting[0])
        assert (await world.settle(waiting[0])).state == "SCHEDULED"  # authority alone is not about windows
        await world.reauthorize(waiting[0], in_window=True)
        assert [(await world.settle(command_id)).state for command_id in waiting] == ["SUCCESS", "SCHEDULED"]
        assert world.passage.sent.count(PUBLISH) == 1


async def test_mail_freeze_window_delays_notifications_but_not_publication(tmp_path: Path) -> None:
    async with within(tmp_path, frozen(-HOUR_S, 8 * HOUR_S, system="mail")) as world:
        command_id = await world.until_approval(proposal(notify=["team"]))
        await world.approve(command_id)
        view = await world.settle(command_id)
        assert (view.state, view.live, view.done) == ("SCHEDULED", True, False)
        assert "The remaining work is waiting for the end of a freeze window" in view.say_to_user
        assert world.passage.sent.count(NOTIFY) == 0
        world.clock.move_on(8 * HOUR_S)
        assert (await world.settle(command_id)).done
        assert world.passage.sent.count(NOTIFY) == 1


async def test_publications_are_spaced_out_after_a_freeze_window(tmp_path: Path) -> None:
    settings = replace(SETTINGS, windows=frozen(-HOUR_S, 8 * HOUR_S), spacing_s={"blog": 300.0})
    async with world_at(tmp_path, settings=settings) as world:
        waiting = [await world.until_approval(proposal(article=f"article-{n}", slug=f"a-{n}")) for n in range(2)]
        for command_id in waiting:
            await world.approve(command_id)
        world.clock.move_on(8 * HOUR_S + 1)
        assert sorted([(await world.settle(command_id)).state for command_id in waiting]) == ["SCHEDULED", "SUCCESS"]
        world.clock.move_on(300)
        assert [(await world.settle(command_id)).live for command_id in waiting] == [True, True]


async def test_proposal_is_refused_if_its_grant_expires_before_the_freeze_window_ends(tmp_path: Path) -> None:
    async with within(tmp_path, frozen(-HOUR_S, 60 * HOUR_S)) as world:
        short = replace(PROPOSER, grant_until_s=world.clock.now_ms() // 1000 + 24 * HOUR_S)
        with pytest.raises(IntakeRefused, match="window_beyond_grant") as caught:
            await world.propose(proposer=short)
        assert caught.value.retryable
        assert 59 * HOUR_S < (caught.value.retry_after_s or 0) <= 60 * HOUR_S
        assert await world.accepted()
