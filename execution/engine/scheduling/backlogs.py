"""Holds back the sagas of a lane that has more work than its system's throttle can take.

Such a lane has a backlog until its queue is empty. Its sagas wait here as IDs, without a lease, a slot or a commit, so
they cost the other lanes nothing. They run one at a time, and more at once while their system has permits to
spare and the worker has time to spare. On a busy worker, a backlog of proposals also pauses briefly for other work.

Nothing here is durable. A queued saga stays due in the journal, where the sweep of any worker finds it.
"""

import asyncio
import heapq
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from execution.core.command import Command, SagaState
from execution.core.lanes import Lane, WorkKind, lane_of
from execution.engine.scheduling.permits import PASSES_MAX, without_reserve
from execution.engine.scheduling.spare_time import SAMPLE_S, SpareTime
from execution.engine.scheduling.throttle import ThrottleRules
from execution.ports import Clock
from execution.store.commands.due_work import DueWork

QUEUED_MAX: Final = 20_000
"""The limit for each lane. A later sweep finds the rest."""
START_EVERY_S: Final = 1.0
"""A lane waits no longer than this for spare time, so one long saga cannot stop the rest of its lane."""
GIVE_WAY_S: Final = 0.25
"""The longest pause between two proposals of a backlog."""


@dataclass(frozen=True, slots=True, order=True)
class Queued:
    """A queued saga. `due_ms` is the due time that its row had."""

    rank_ms: int
    root_id: str
    lane: Lane = field(compare=False)
    due_ms: int | None = field(compare=False)


@dataclass(slots=True)
class _Backlog:
    """One lane's queue. The heap may also hold entries that were removed, which `size` does not count.

    `moved_s` is when one of the lane's sagas last started or ended.
    """

    turn: int
    moved_s: float
    heap: list[Queued] = field(default_factory=list)
    size: int = 0
    has_overflowed: bool = False


class Backlogs:
    """One worker's queues, and its count of the sagas that run in each lane and at each system."""

    def __init__(self, clock: Clock, rules_of: Callable[[str], ThrottleRules]) -> None:
        self.spare_time = SpareTime(clock)
        self._clock = clock
        self._rules_of = rules_of
        self._backlogs: dict[Lane, _Backlog] = {}
        self._queued: dict[str, Queued] = {}
        self._released: dict[str, Queued] = {}
        self._running: dict[str, tuple[Lane, str]] = {}
        self._in_lane = Counter[Lane]()
        self._at_place = Counter[str]()
        self._turns = 0
        self._changed = asyncio.Event()

    def __len__(self) -> int:
        return len(self._queued)

    def holds(self, root_id: str, due_ms: int | None) -> bool:
        """Whether the saga is queued, and its due time has not changed since."""
        entry = self._queued.get(root_id)
        return entry is not None and entry.due_ms == due_ms

    # Taking work in

    def admit(self, saga: SagaState) -> bool:
        """Return whether a saga that has just been loaded may be claimed now. Otherwise it is queued, or has run."""
        root = saga.root
        released = self._released.pop(root.command_id, None)
        if released is not None:
            return not self._has_run_elsewhere(root, released)
        lane = lane_of(saga)
        if self._must_queue(lane, 1):
            self._queue(Queued(self._rank_ms(root), root.command_id, lane, root.next_check_at_ms))
            return False
        self._remove(root.command_id)
        self._count_running(root.command_id, lane)
        return True

    def sort_out(self, found: Sequence[DueWork]) -> list[DueWork]:
        """Queue the sagas of a sweep whose lanes have too much work. Return the others, which can be woken."""
        fresh = [each for each in found if not self.holds(each.root_id, each.due_ms)]
        counts = Counter(each.lane for each in fresh)
        crowded = {lane for lane, count in counts.items() if self._must_queue(lane, count)}
        for each in fresh:
            if each.lane in crowded:
                self._queue(Queued(each.due_ms, each.root_id, each.lane, each.due_ms))
        return [each for each in fresh if each.lane not in crowded]

    def _must_queue(self, lane: Lane, count: int) -> bool:
        rules = self._rules_of(lane.place)
        return lane in self._backlogs or self._in_lane[lane] + count > rules.concurrent + rules.waiting

    def _rank_ms(self, root: Command) -> int:
        """A saga that is woken early has got what it waited for, such as its turn. It keeps the place of its age."""
        due_ms = root.next_check_at_ms
        if due_ms is None or due_ms > self._clock.now_ms():
            return root.created_at_ms
        return due_ms

    def _has_run_elsewhere(self, root: Command, entry: Queued) -> bool:
        """Every worker queues the same sagas, and only one of them needs to claim each."""
        due_ms = root.next_check_at_ms
        return due_ms != entry.due_ms and (due_ms is None or due_ms > self._clock.now_ms())

    def _queue(self, entry: Queued) -> None:
        known = self._queued.get(entry.root_id)
        if known is not None and (known.lane, known.due_ms) == (entry.lane, entry.due_ms):
            return
        self._remove(entry.root_id)
        backlog = self._backlogs.get(entry.lane)
        if backlog is None:
            backlog = _Backlog(turn=self._turns, moved_s=self._clock.awake_s())
            self._backlogs[entry.lane] = backlog
        if backlog.has_overflowed or backlog.size >= QUEUED_MAX:
            # Until the queue is empty, so that new sagas do not keep taking the places of those that were left out.
            backlog.has_overflowed = True
            return
        self._queued[entry.root_id] = entry
        heapq.heappush(backlog.heap, entry)
        backlog.size += 1
        self._changed.set()

    def _remove(self, root_id: str) -> None:
        entry = self._queued.pop(root_id, None)
        if entry is None:
            return
        backlog = self._backlogs[entry.lane]
        backlog.size -= 1
        if not backlog.size:
            del self._backlogs[entry.lane]

    # Counting what runs

    def begin(self, entry: Queued) -> None:
        """Count a saga from `next` as running. `admit` does not queue it again."""
        self._remove(entry.root_id)  # a sweep may have found it while it waited for a slot
        self._released[entry.root_id] = entry
        self._count_running(entry.root_id, entry.lane)

    def note_place(self, root_id: str, place: str) -> None:
        """Record the system that a running saga has reached. It then leaves room at the previous one."""
        if root_id not in self._running:
            return
        lane, previous = self._running[root_id]
        if place != previous:
            self._running[root_id] = (lane, place)
            _decrement(self._at_place, previous)
            self._at_place[place] += 1
            self._announce_room()

    def finish(self, root_id: str) -> None:
        """Record that the saga is no longer running here."""
        self._released.pop(root_id, None)
        if root_id not in self._running:
            return
        lane, place = self._running.pop(root_id)
        _decrement(self._in_lane, lane)
        _decrement(self._at_place, place)
        if lane in self._backlogs:
            self._backlogs[lane].moved_s = self._clock.awake_s()
        self._announce_room()

    def _announce_room(self) -> None:
        if self._backlogs:
            self._changed.set()

    def _count_running(self, root_id: str, lane: Lane) -> None:
        self._running[root_id] = (lane, lane.place)
        self._in_lane[lane] += 1
        self._at_place[lane.place] += 1

    # Giving work out

    async def next(self) -> Queued:
        """Wait until a queued saga may start, and remove it from its queue. Call `begin` when its task starts."""
        while True:
            self._changed.clear()
            lanes = [lane for lane in self._backlogs if self._has_room(lane)]
            if not lanes:
                await self._changed.wait()
                continue
            startable = [lane for lane in lanes if self._is_owed_a_start(lane)]
            if not startable and self.spare_time.take():
                startable = lanes
            if startable:
                return self._take(min(startable, key=self._precedence))
            with suppress(TimeoutError):
                async with asyncio.timeout(SAMPLE_S):
                    await self._changed.wait()

    def _has_room(self, lane: Lane) -> bool:
        if not self._in_lane[lane]:
            return True
        return self._at_place[lane.place] < without_reserve(self._rules_of(lane.place).concurrent)

    def _is_owed_a_start(self, lane: Lane) -> bool:
        waited_s = self._clock.awake_s() - self._backlogs[lane].moved_s
        if self._in_lane[lane]:
            return waited_s >= START_EVERY_S
        if lane.kind is WorkKind.PROPOSAL and self._is_other_work_running():
            return waited_s >= GIVE_WAY_S
        return True

    def _is_other_work_running(self) -> bool:
        """Whether anything runs besides the backlogs of proposals."""
        return any(lane.kind is not WorkKind.PROPOSAL or lane not in self._backlogs for lane in self._in_lane)

    def _precedence(self, lane: Lane) -> tuple[int, int]:
        """Prefer the lane with the fewest running sagas, and then take turns. Urgent kinds get a limited lead."""
        lead = 0
        if lane.kind is not WorkKind.PROPOSAL:
            lead = PASSES_MAX
        return self._in_lane[lane], self._backlogs[lane].turn - lead

    def _take(self, lane: Lane) -> Queued:
        backlog = self._backlogs[lane]
        entry = heapq.heappop(backlog.heap)
        while self._queued.get(entry.root_id) is not entry:
            entry = heapq.heappop(backlog.heap)
        self._turns += 1
        backlog.turn = self._turns
        backlog.moved_s = self._clock.awake_s()
        self._remove(entry.root_id)
        return entry


def _decrement[T](counts: Counter[T], key: T) -> None:
    counts[key] -= 1
    if not counts[key]:
        del counts[key]
