"""An exhaustive model checker for the write protocol on one key.

The model has two workers, crashes, pauses and lease loss at any point, several attempts, and requests that take effect
late. Time is counted in ticks and cannot advance past a declared bound. `check_model` searches all reachable states
breadth-first and returns the shortest path to a violation: two effects, an effect after the step was abandoned, or
success without an effect.

The bounds are W (send budget), P (pause between check and write), D (transit time), M (run time on the server), S
(staleness of a read) and H (how long the server waits for an incomplete request). A lookup is conclusive if it began
when the attempt was older than Q = W + P + D + M + S. If H is known, H + M + S is enough for any pause and transit
time. One tick is the smallest unit, so "older than" is exact.
"""

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, NamedTuple


class OptionalLaw(StrEnum):
    """Laws that a check can leave out."""

    WRITE_AHEAD = "send before the attempt is committed"
    DOUBT = "a time-out is a failure"
    LOOK = "send again without looking"
    QUIESCENCE = "believe an absence at once"
    TRANSIT = "quiescence without the way to the server"
    ALL_ATTEMPTS = "only the last attempt counts"
    EPOCH = "an owner that was replaced commits"
    TAKEOVER = "what a lost owner left running is sent again"
    BUDGET = "no look at the clock before the write"
    STAMP = "the clock is looked at from the commit's answer on"
    CONNECTION = "connect after the fence"
    ABANDON = "give up without quiescence"
    EVIDENCE = "a late receipt is not used"


class ModelInvariant(StrEnum):
    """What must hold in every state."""

    ONE_EFFECT = "at most one effect"
    NO_ORPHAN = "nothing takes effect that was given up"
    NO_FALSE_SUCCESS = "a success has its effect"


@dataclass(frozen=True, slots=True, kw_only=True)
class ModelBounds:
    """The model's timing bounds, in ticks.

    pause: None makes both the pause between check and write and the network delay unbounded. `idle` (H) must then be
    known.
    unique: the server enforces the idempotency key, so a resend need not wait. Abandoning a step still must.
    early: how far the worker's quiescence falls short of the formula.
    """

    budget: int = 1
    pause: int | None = 0
    transit: int = 1
    run: int = 1
    stale: int = 0
    idle: int | None = None
    attempts: int = 2
    unique: bool = False
    early: int = 0

    def quiescence(self, dropped: frozenset[OptionalLaw]) -> int:
        """The age above which an attempt cannot land any more, as this checker's worker computes it."""
        transit = 0 if OptionalLaw.TRANSIT in dropped else self.transit
        by_budget = None if self.pause is None else self.budget + self.pause + transit + self.run + self.stale
        by_idle = None if self.idle is None else self.idle + self.run + self.stale
        known = [q for q in (by_budget, by_idle) if q is not None]
        if not known:
            raise ValueError("neither the pause nor the server's idle timeout is bounded: an operator must decide")
        return max(known) - self.early


class _WorkerPhase(StrEnum):
    IDLE = "idle"
    OWNS = "owns"
    LOOKED = "looked"
    STAMPED = "stamped"
    COMMITTED = "committed"
    FENCED = "fenced"
    CHECKED = "checked"
    SENT = "sent"


class _RequestLocation(StrEnum):
    HELD = "held"
    WIRE = "wire"
    SERVER = "server"
    LANDED = "landed"
    GONE = "gone"


class _RowState(StrEnum):
    QUEUED = "QUEUED"
    RUNNING = "RUNNING"
    UNKNOWN = "UNKNOWN"
    SUCCESS = "SUCCESS"
    FAILED = "FAILED"


class _ModelWorker(NamedTuple):
    """A model worker: its current attempt, and the ticks since its timestamp and since its budget check."""

    pc: _WorkerPhase = _WorkerPhase.IDLE
    epoch: int = 0
    attempt: int = -1
    stamp: int = 0
    checked: int = 0


class _ModelAttempt(NamedTuple):
    """A model attempt: ticks since its fence, the request's location and time there, and whether it is unsettled."""

    age: int
    where: _RequestLocation
    there: int
    open: bool
    landed: bool = False


class ModelState(NamedTuple):
    """Journal, workers and world. evidence: the journal holds a receipt; fresh: ticks since the last effect."""

    row: _RowState
    epoch: int
    attempts: tuple[_ModelAttempt, ...]
    workers: tuple[_ModelWorker, _ModelWorker]
    evidence: bool
    effects: int
    fresh: int


START: Final = ModelState(_RowState.QUEUED, 0, (), (_ModelWorker(), _ModelWorker()), False, 0, 0)
EPOCHS_MAX: Final = 4
STATES_MAX: Final = 3_000_000


@dataclass(frozen=True, slots=True, kw_only=True)
class ModelCheckResult:
    """A model check result. `way` is the shortest counterexample, or empty if there is none."""

    states: int
    broken: ModelInvariant | None
    way: tuple[str, ...]


def check_model(
    dropped: frozenset[OptionalLaw] = frozenset(),
    bounds: ModelBounds | None = None,
    *,
    promises: frozenset[ModelInvariant] = frozenset(ModelInvariant),
    states_max: int = STATES_MAX,
) -> ModelCheckResult:
    """Visit every state until one of the promises is broken. Raises MemoryError beyond `states_max` states."""
    model = _ProtocolModel(dropped, bounds or ModelBounds())
    before: dict[ModelState, tuple[ModelState, str] | None] = {START: None}
    waiting = deque([START])
    while waiting:
        state = waiting.popleft()
        broken = _broken_invariant(state)
        if broken in promises:
            return ModelCheckResult(states=len(before), broken=broken, way=_events_leading_to(before, state))
        for event, following in model.next_states(state):
            if following not in before:
                before[following] = (state, event)
                waiting.append(following)
        if len(before) > states_max:
            raise MemoryError(f"more than {states_max} states")
    return ModelCheckResult(states=len(before), broken=None, way=())


def _broken_invariant(state: ModelState) -> ModelInvariant | None:
    if state.effects > 1:
        return ModelInvariant.ONE_EFFECT
    if state.row is _RowState.FAILED and state.effects:
        return ModelInvariant.NO_ORPHAN
    if state.row is _RowState.SUCCESS and not state.effects:
        return ModelInvariant.NO_FALSE_SUCCESS
    return None


def _events_leading_to(before: dict[ModelState, tuple[ModelState, str] | None], state: ModelState) -> tuple[str, ...]:
    events: list[str] = []
    step = before[state]
    while step is not None:
        events.append(step[1])
        step = before[step[0]]
    return tuple(reversed(events))


class _ProtocolModel:
    def __init__(self, dropped: frozenset[OptionalLaw], bounds: ModelBounds) -> None:
        self._dropped, self._bounds = dropped, bounds
        self._q = bounds.quiescence(dropped)
        self._oldest = bounds.quiescence(frozenset()) + bounds.early + 1
        self._stamp_max = max(bounds.budget, bounds.idle or 0) + 1

    def _is_law_enforced(self, law: OptionalLaw) -> bool:
        return law not in self._dropped

    def next_states(self, state: ModelState) -> Iterator[tuple[str, ModelState]]:
        """Every event that can happen now, with the state after it."""
        for number in (0, 1):
            yield from self._worker_events(state, number)
        for number in range(len(state.attempts)):
            yield from self._network_events(state, number)
        later = self._advance_one_tick(state)
        if later is not None:
            yield "a tick passes", later

    # -- a worker ------------------------------------------------------------------------------------------------------

    def _worker_events(self, state: ModelState, number: int) -> Iterator[tuple[str, ModelState]]:
        worker, name = state.workers[number], f"worker {number + 1}"
        if worker.pc is not _WorkerPhase.IDLE:
            yield f"{name} dies", self._crash_worker(state, number)
        elif state.row in (_RowState.QUEUED, _RowState.RUNNING, _RowState.UNKNOWN) and state.epoch < EPOCHS_MAX:
            yield f"{name} takes over", self._claim_saga(state, number)
        match worker.pc:
            case _WorkerPhase.OWNS:
                yield from self._lookup_events(state, number, name)
            case _WorkerPhase.LOOKED if len(state.attempts) < self._bounds.attempts:
                yield (
                    f"{name} opens a connection and takes a timestamp",
                    _with_worker(state, number, worker._replace(pc=_WorkerPhase.STAMPED, stamp=0)),
                )
            case _WorkerPhase.STAMPED:
                yield from self._fence_events(state, number, name)
            case _WorkerPhase.COMMITTED:
                stamp = worker.stamp if self._is_law_enforced(OptionalLaw.STAMP) else 0
                told = worker._replace(pc=_WorkerPhase.FENCED, stamp=stamp)
                yield f"{name} receives the commit acknowledgement", _with_worker(state, number, told)
            case _WorkerPhase.FENCED:
                yield from self._looks_at_clock(state, number, name)
            case _WorkerPhase.CHECKED:
                yield from self._write_events(state, number, name)
            case _WorkerPhase.SENT:
                yield from self._response_events(state, number, name)
            case _:
                pass

    def _owns_lease(self, state: ModelState, worker: _ModelWorker) -> bool:
        return worker.epoch == state.epoch or not self._is_law_enforced(OptionalLaw.EPOCH)

    def _claim_saga(self, state: ModelState, number: int) -> ModelState:
        row, made = state.row, state.attempts
        if row is _RowState.RUNNING:
            row = _RowState.UNKNOWN
            if not self._is_law_enforced(OptionalLaw.TAKEOVER):
                row, made = _RowState.QUEUED, tuple(attempt._replace(open=False) for attempt in made)
        epoch = state.epoch + 1
        return _with_worker(
            state._replace(row=row, epoch=epoch, attempts=made), number, _ModelWorker(pc=_WorkerPhase.OWNS, epoch=epoch)
        )

    def _crash_worker(self, state: ModelState, number: int) -> ModelState:
        """Crash a worker. Its pending request is never sent."""
        worker = state.workers[number]
        made = state.attempts
        if (
            worker.pc in (_WorkerPhase.COMMITTED, _WorkerPhase.FENCED, _WorkerPhase.CHECKED)
            and made
            and made[worker.attempt].where is _RequestLocation.HELD
        ):
            made = _replace_attempt(made, worker.attempt, made[worker.attempt]._replace(where=_RequestLocation.GONE))
        return _with_worker(state._replace(attempts=made), number, _ModelWorker())

    def _lookup_events(self, state: ModelState, number: int, name: str) -> Iterator[tuple[str, ModelState]]:
        worker = state.workers[number]
        if not self._owns_lease(state, worker) or state.row not in (_RowState.QUEUED, _RowState.UNKNOWN):
            return
        resting = worker._replace(pc=_WorkerPhase.LOOKED)
        if state.attempts and (self._bounds.unique or not self._is_law_enforced(OptionalLaw.LOOK)):
            yield f"{name} skips the lookup", _with_worker(state._replace(row=_RowState.QUEUED), number, resting)
        if state.evidence and self._is_law_enforced(OptionalLaw.EVIDENCE):
            yield (
                f"{name} uses the receipt on record",
                _with_worker(state._replace(row=_RowState.SUCCESS), number, _ModelWorker()),
            )
            return
        if state.effects:
            yield f"{name} looks: present", _with_worker(state._replace(row=_RowState.SUCCESS), number, _ModelWorker())
            if state.fresh >= self._bounds.stale:
                return
        if self._no_attempt_can_still_land(state, OptionalLaw.QUIESCENCE):
            queued = state._replace(row=_RowState.QUEUED)
            yield f"{name} looks: absent", _with_worker(queued, number, resting)
        if self._no_attempt_can_still_land(state, OptionalLaw.ABANDON) and state.attempts:
            yield f"{name} gives up", _with_worker(state._replace(row=_RowState.FAILED), number, _ModelWorker())

    def _no_attempt_can_still_land(self, state: ModelState, law: OptionalLaw) -> bool:
        """Whether no open attempt can land any more, as far as this worker knows."""
        if not self._is_law_enforced(law):
            return True
        counted = state.attempts if self._is_law_enforced(OptionalLaw.ALL_ATTEMPTS) else state.attempts[-1:]
        return all(not attempt.open or attempt.age > self._q for attempt in counted)

    def _fence_events(self, state: ModelState, number: int, name: str) -> Iterator[tuple[str, ModelState]]:
        worker = state.workers[number]
        queued = state.row is _RowState.QUEUED or (
            not self._is_law_enforced(OptionalLaw.EPOCH) and state.row is not _RowState.FAILED
        )
        if not self._owns_lease(state, worker) or not queued or len(state.attempts) >= self._bounds.attempts:
            return
        made = (*state.attempts, _ModelAttempt(age=0, where=_RequestLocation.HELD, there=worker.stamp, open=True))
        fenced = worker._replace(pc=_WorkerPhase.COMMITTED, attempt=len(made) - 1)
        if self._is_law_enforced(OptionalLaw.WRITE_AHEAD):
            yield (
                f"{name} commits the attempt",
                _with_worker(state._replace(row=_RowState.RUNNING, attempts=made), number, fenced),
            )
            return
        unwritten = _replace_attempt(made, len(made) - 1, made[-1]._replace(open=False))
        yield f"{name} commits nothing", _with_worker(state._replace(attempts=unwritten), number, fenced)

    def _looks_at_clock(self, state: ModelState, number: int, name: str) -> Iterator[tuple[str, ModelState]]:
        worker = state.workers[number]
        if worker.stamp <= self._bounds.budget or not self._is_law_enforced(OptionalLaw.BUDGET):
            yield f"{name} is in time", _with_worker(state, number, worker._replace(pc=_WorkerPhase.CHECKED, checked=0))
            return
        yield f"{name} is too late and sends nothing", self._settle_as_unsent(state, number)

    def _settle_as_unsent(self, state: ModelState, number: int) -> ModelState:
        worker = state.workers[number]
        gone = state.attempts[worker.attempt]._replace(where=_RequestLocation.GONE, open=False)
        made = _replace_attempt(state.attempts, worker.attempt, gone)
        row = _RowState.QUEUED if self._owns_lease(state, worker) and state.row is _RowState.RUNNING else state.row
        return _with_worker(state._replace(attempts=made, row=row), number, _ModelWorker())

    def _write_events(self, state: ModelState, number: int, name: str) -> Iterator[tuple[str, ModelState]]:
        worker = state.workers[number]
        attempt = state.attempts[worker.attempt]
        if (
            self._bounds.idle is not None
            and attempt.there > self._bounds.idle
            and self._is_law_enforced(OptionalLaw.CONNECTION)
        ):
            yield f"{name} finds its connection closed", self._settle_as_unsent(state, number)
            return
        since = 0 if self._bounds.idle is None or not self._is_law_enforced(OptionalLaw.CONNECTION) else attempt.there
        sent = _replace_attempt(
            state.attempts, worker.attempt, attempt._replace(where=_RequestLocation.WIRE, there=since)
        )
        yield (
            f"{name} writes",
            _with_worker(state._replace(attempts=sent), number, worker._replace(pc=_WorkerPhase.SENT)),
        )

    def _response_events(self, state: ModelState, number: int, name: str) -> Iterator[tuple[str, ModelState]]:
        worker = state.workers[number]
        attempt = state.attempts[worker.attempt]
        mine = self._owns_lease(state, worker) and state.row in (_RowState.RUNNING, _RowState.QUEUED)
        if attempt.where is _RequestLocation.LANDED:
            settled = _replace_attempt(state.attempts, worker.attempt, attempt._replace(open=False, landed=True))
            row = _RowState.SUCCESS if mine else state.row
            heard = state._replace(attempts=settled, row=row, evidence=True)
            yield f"{name} receives the response", _with_worker(heard, number, _ModelWorker())
        if mine:
            doubt = _RowState.UNKNOWN if self._is_law_enforced(OptionalLaw.DOUBT) else _RowState.FAILED
            waits = worker._replace(pc=_WorkerPhase.OWNS) if doubt is _RowState.UNKNOWN else _ModelWorker()
            yield f"{name} times out", _with_worker(state._replace(row=doubt), number, waits)

    # -- the world -----------------------------------------------------------------------------------------------------

    def _network_events(self, state: ModelState, number: int) -> Iterator[tuple[str, ModelState]]:
        attempt, name = state.attempts[number], f"request {number + 1}"

        def with_location(where: _RequestLocation, effects: int = 0) -> ModelState:
            moved = _replace_attempt(state.attempts, number, attempt._replace(where=where, there=0))
            fresh = 0 if effects else state.fresh
            return state._replace(attempts=moved, effects=min(2, state.effects + effects), fresh=fresh)

        if attempt.where is _RequestLocation.WIRE:
            yield f"{name} is lost", with_location(_RequestLocation.GONE)
            if self._bounds.idle is None or attempt.there <= self._bounds.idle:
                yield f"{name} arrives", with_location(_RequestLocation.SERVER)
        if attempt.where is _RequestLocation.SERVER:
            yield f"{name} fails in the server", with_location(_RequestLocation.GONE)
            if not (self._bounds.unique and state.effects):
                yield f"{name} takes effect", with_location(_RequestLocation.LANDED, effects=1)

    def _advance_one_tick(self, state: ModelState) -> ModelState | None:
        """Advance time by one tick, or return None if a bound forbids it."""
        bounds = self._bounds
        for attempt in state.attempts:
            if attempt.where is _RequestLocation.WIRE and bounds.idle is None and attempt.there >= bounds.transit:
                return None
            if attempt.where is _RequestLocation.SERVER and attempt.there >= bounds.run:
                return None
        for worker in state.workers:
            if worker.pc is _WorkerPhase.CHECKED and bounds.pause is not None and worker.checked >= bounds.pause:
                return None
        made = tuple(self._age_attempt(attempt) for attempt in state.attempts)
        one, other = (self._age_worker(worker) for worker in state.workers)
        fresh = min(bounds.stale, state.fresh + 1) if state.effects else 0
        return state._replace(attempts=made, workers=(one, other), fresh=fresh)

    def _age_attempt(self, attempt: _ModelAttempt) -> _ModelAttempt:
        moving = attempt.where in (_RequestLocation.HELD, _RequestLocation.WIRE, _RequestLocation.SERVER)
        there = min(self._oldest, attempt.there + 1) if moving else 0
        age = min(self._oldest, attempt.age + 1) if attempt.open else 0
        return attempt._replace(age=age, there=there)

    def _age_worker(self, worker: _ModelWorker) -> _ModelWorker:
        stamped = worker.pc in (_WorkerPhase.STAMPED, _WorkerPhase.COMMITTED, _WorkerPhase.FENCED)
        checked = worker.pc is _WorkerPhase.CHECKED
        stamp = min(self._stamp_max, worker.stamp + 1) if stamped else 0
        return worker._replace(stamp=stamp, checked=min(self._oldest, worker.checked + 1) if checked else 0)


def _with_worker(state: ModelState, number: int, worker: _ModelWorker) -> ModelState:
    one, other = state.workers
    return state._replace(workers=(worker, other) if number == 0 else (one, worker))


def _replace_attempt(made: tuple[_ModelAttempt, ...], number: int, attempt: _ModelAttempt) -> tuple[_ModelAttempt, ...]:
    return (*made[:number], attempt, *made[number + 1 :])
