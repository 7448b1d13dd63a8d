"""The order in which backlogs start and permits are given, and what a sweep reads, on a clock that the test moves."""

import asyncio
from dataclasses import replace

import pytest

from execution.core.command import SagaState
from execution.core.lanes import Lane, WorkKind, lane_of
from execution.engine.scheduling import backlogs as backlogs_module
from execution.engine.scheduling import sweep_range
from execution.engine.scheduling.backlogs import GIVE_WAY_S, START_EVERY_S, Backlogs
from execution.engine.scheduling.permits import PASSES_MAX
from execution.engine.scheduling.spare_time import SAMPLE_S, SMOOTHING_S
from execution.engine.scheduling.throttle import Throttle, ThrottleRules
from execution.store.commands.due_work import DueWork
from tests.execution.store.building import NOW, opened

RULES = ThrottleRules(concurrent=5, waiting=2)
PREVIEWS = Lane("acme", "agent:w", WorkKind.PROPOSAL, "noop", "blog")
WRITES = PREVIEWS._replace(kind=WorkKind.APPROVED)
LOOKUPS = PREVIEWS._replace(kind=WorkKind.RECOVERY)
OTHERS = PREVIEWS._replace(agent="agent:other")


class Clock:
    def __init__(self):
        self.s = 0.0

    def now_ms(self):
        return NOW + int(self.s * 1000)

    def awake_s(self):
        return self.s


@pytest.fixture
def clock():
    return Clock()


@pytest.fixture
def backlogs(clock):
    return Backlogs(clock, lambda place: RULES)


def due(lane, name, count):
    return [DueWork(f"{name}{number}", NOW - 1000 + number, lane) for number in range(count)]


def saga_of(root_id, **columns) -> SagaState:
    return opened(root_id, **columns)[1]


async def start_one(backlogs):
    """Start the next saga and return its ID, or None if none may start now."""
    waiting = asyncio.create_task(backlogs.next())
    await asyncio.sleep(0)
    if not waiting.done():
        waiting.cancel()
        await asyncio.wait({waiting})
        return None
    backlogs.begin(waiting.result())
    return waiting.result().root_id


async def start_all(backlogs):
    started = []
    while root_id := await start_one(backlogs):
        started.append(root_id)
    return started


async def run_one_at_a_time(backlogs):
    order = []
    while root_id := await start_one(backlogs):
        order.append(root_id)
        backlogs.finish(root_id)
    return order


def test_only_a_lane_with_more_work_than_its_throttle_holds_is_queued(backlogs):
    few = due(OTHERS, "o", 7)
    assert backlogs.sort_out(due(PREVIEWS, "p", 8) + few) == few
    assert len(backlogs) == 8
    assert not backlogs.admit(saga_of("late"))
    assert backlogs.admit(saga_of("other", principal="agent:other"))


async def test_backlogs_take_turns_and_keep_their_order(backlogs):
    backlogs.sort_out(due(PREVIEWS, "p", 10) + due(OTHERS, "o", 10))
    assert await run_one_at_a_time(backlogs) == [f"{name}{number}" for number in range(10) for name in "po"]


@pytest.mark.parametrize("urgent", [WRITES, LOOKUPS])
async def test_urgent_work_goes_first_but_does_not_starve_previews(backlogs, urgent):
    backlogs.sort_out(due(PREVIEWS, "p", 10) + due(urgent, "u", 60))
    kinds = "".join(root_id[0] for root_id in await run_one_at_a_time(backlogs))
    assert kinds.startswith(("u" * PASSES_MAX + "p") * 10)


async def test_a_backlog_leaves_a_permit_free_and_each_lane_runs_one_saga(backlogs):
    backlogs.sort_out(due(PREVIEWS, "p", 10))
    assert await start_all(backlogs) == ["p0", "p1", "p2", "p3"]
    backlogs.sort_out(due(OTHERS, "o", 10))
    assert await start_all(backlogs) == ["o0"]
    for root_id in ("p0", "p1"):
        backlogs.finish(root_id)
    assert await start_all(backlogs) == ["o1"]


async def test_sagas_that_hang_at_a_later_system_make_room_at_the_first(backlogs):
    backlogs.sort_out(due(WRITES, "w", 10))
    for root_id in await start_all(backlogs):
        backlogs.note_place(root_id, "mail/blog")
    assert await start_all(backlogs) == ["w4", "w5", "w6", "w7"]


async def test_a_busy_worker_runs_a_backlog_one_at_a_time_and_an_idle_one_runs_more(backlogs, clock):
    backlogs.spare_time.busy_s = lambda: clock.s
    backlogs.sort_out(due(PREVIEWS, "p", 10))
    clock.s += 2 * SAMPLE_S
    assert await start_all(backlogs) == ["p0"]
    backlogs.finish("p0")
    assert await start_all(backlogs) == ["p1"]

    clock.s += 2 * START_EVERY_S  # one saga that computes for long does not stop its lane
    assert await start_all(backlogs) == ["p2"]

    used_s = clock.s
    backlogs.spare_time.busy_s = lambda: used_s
    clock.s += 2 * SAMPLE_S
    assert await start_all(backlogs) == []
    clock.s += SMOOTHING_S
    assert await start_all(backlogs) == ["p3"]


async def test_on_a_busy_worker_a_backlog_of_proposals_gives_way_for_a_limited_time(backlogs, clock):
    backlogs.spare_time.busy_s = lambda: clock.s
    backlogs.sort_out(due(PREVIEWS, "p", 10))
    assert backlogs.admit(saga_of("other", principal="agent:other"))
    assert await start_all(backlogs) == []
    clock.s += GIVE_WAY_S
    assert await start_all(backlogs) == ["p0"]
    for root_id in ("other", "p0"):
        backlogs.finish(root_id)
    assert await start_all(backlogs) == ["p1"]


async def test_a_queued_saga_that_another_worker_has_run_is_not_claimed(backlogs):
    backlogs.sort_out(due(PREVIEWS, "p", 10))
    await start_all(backlogs)
    assert not backlogs.admit(saga_of("p0", next_check_at_ms=NOW + 60_000))
    assert backlogs.admit(saga_of("p1", next_check_at_ms=NOW))


async def test_a_saga_whose_turn_has_come_does_not_go_to_the_back(backlogs):
    backlogs.sort_out(due(PREVIEWS, "p", 10))
    assert not backlogs.admit(saga_of("woken", created_at_ms=NOW - 5000, next_check_at_ms=NOW + 30_000))
    assert await start_one(backlogs) == "woken"


async def test_a_full_lane_takes_nothing_new_before_those_it_left_out(backlogs, monkeypatch):
    monkeypatch.setattr(backlogs_module, "QUEUED_MAX", 8)
    backlogs.sort_out(due(PREVIEWS, "p", 10))
    backlogs.finish(await start_one(backlogs))
    assert not backlogs.admit(saga_of("new"))
    assert await run_one_at_a_time(backlogs) == [f"p{number}" for number in range(1, 8)]


def test_the_call_of_a_plan_counts_as_approved_before_its_preview():
    saga = saga_of("call")
    call = replace(saga.root, params='{"group":{"group_id":"cmd_plan","position":0,"rollback":false}}')
    assert lane_of(saga).kind is WorkKind.PROPOSAL
    assert lane_of(replace(saga, root=call)).kind is WorkKind.APPROVED


async def test_permits_go_by_kind_and_no_kind_starves(clock):
    pace = Throttle(clock, common=ThrottleRules(concurrent=1))
    order = []

    async def use(name):
        await pace.wait("cms", tenant=name, urgent=name == "l", approved=name == "w")
        order.append(name)
        pace.release("cms")

    assert pace.try_acquire("cms")
    users = asyncio.gather(*map(use, "ppq" + "w" * 8 + "l" * 8))
    await asyncio.sleep(0)
    pace.release("cms")
    await users
    assert "".join(order) == "llllwp" + "lllwq" + "lwwwp" + "www"


async def test_a_queue_full_of_previews_turns_away_only_that_agents_previews(clock):
    pace = Throttle(clock, common=ThrottleRules(concurrent=1, waiting=2))
    assert pace.try_acquire("cms")
    waiting = asyncio.gather(*(pace.wait("cms", tenant=PREVIEWS.share, urgent=False) for _ in range(2)))
    await asyncio.sleep(0)
    assert list(pace.full_systems(PREVIEWS.share, urgent=False)) == ["cms"]
    assert pace.full_systems(OTHERS.share, urgent=False) == {}
    assert pace.full_systems(WRITES.share, urgent=False, approved=True) == {}
    assert pace.has_full_queue()
    pace.release("cms")
    assert not pace.has_full_queue()
    pace.release("cms")
    await waiting


def test_a_backlog_is_read_in_pages_and_then_only_once_in_a_while(monkeypatch):
    rows = [DueWork(f"old{number}", NOW - 60_000, PREVIEWS) for number in range(5)]

    def due_page(conn, after, now_ms, limit, definitions):
        return [each for each in rows if (each.due_ms, each.root_id) > after and each.due_ms <= now_ms][:limit]

    monkeypatch.setattr(sweep_range, "due_page", due_page)
    progress = sweep_range.SweepRange()

    def sweep(second, has_backlog=True):
        now_ms = NOW + second * 1000
        after = progress.next_page(now_ms, has_backlog=has_backlog, pass_every_ms=30_000)
        found, resume_after = progress.read(None, after, now_ms, 3, ())
        progress.advance(now_ms, after, resume_after)
        return [each.root_id for each in found]

    rows.append(DueWork("new", NOW, OTHERS))
    assert sweep(0) == ["old0", "old1", "old2", "new"]
    rows.pop()
    assert sweep(1) == ["old3", "old4"]
    assert sweep(2) == []
    rows.append(DueWork("late", NOW + 1000, OTHERS))  # its commit came after the sweep that was due to find it
    assert sweep(3) == ["late"]
    rows.pop()
    assert sweep(31) == ["old0", "old1", "old2"]
    assert sweep(32) == ["old3", "old4"]
    assert sweep(33, has_backlog=False) == ["old0", "old1", "old2"]
