"""Concurrency limit, rate limit and circuit breaker for each external system.

Every request needs a permit. A 429 or `Retry-After` response pauses the system for all commands, and so do several
failures in a row (the breaker opens). When the pause ends, a single request probes the system. Each success then
doubles the number of permits until the limit is reached, so a backlog drains gradually.

A bounded number of commands wait in memory, in the order of `PermitQueue`. The rest are rescheduled. Previews can take
minutes, so those of one lane leave the last permit to other work. Workers exchange their pauses through the journal.
With `SharedRates`, the rate limit and the probe after a pause apply to all workers together. The concurrency limit is
per worker.
"""

import asyncio
import math
import re
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.calls.readings import WRITE_NOT_SHOWN
from execution.core.decisions.outage import PROBE_INTERVAL_MAX_S, Pause, is_misconfigured, is_unavailable
from execution.core.lanes import WorkKind
from execution.core.outcomes import (
    IN_PROGRESS,
    Absent,
    CannotTell,
    FailureClass,
    LookupResult,
    Lost,
    Pending,
    Refused,
    Unsent,
    WriteOutcome,
)
from execution.engine.scheduling.permits import PermitQueue, without_reserve
from execution.ports import Clock
from execution.store.rate_limits import Rate, SharedRates

RETRY_AFTER_MAX_S: Final = 3_600.0
FULL_FOR: Final = 4.0
FULL_MAX_S: Final = 60.0
"""The longest delay for a command that finds the queue full."""
_NEVER_LEFT: Final = frozenset({ErrorCode.SEND_BUDGET, ErrorCode.NO_CONNECTION})
"""Local failures, which say nothing about the system."""
_ANSWERED: Final = frozenset(
    {
        ErrorCode.NOT_AUTHORISED,
        ErrorCode.NOT_PERMITTED,
        ErrorCode.TABLE_MISSING,
        ErrorCode.TABLE_DIFFERS,
        ErrorCode.LOOKUP_PARTIAL_MATCH,
        WRITE_NOT_SHOWN,
    }
)
"""Read errors and inconclusive lookups that show the system to be up."""
_ONE_REQUEST: Final = frozenset(
    {
        ErrorCode.RECIPIENT_DEFERRED,
        ErrorCode.RACED,
        ErrorCode.NOT_YET_VISIBLE,
        ErrorCode.ALTERED_ON_THE_WAY,
        ErrorCode.UPLOAD_NOT_STORED,
        ErrorCode.HTTP_500,
    }
)
"""Failures that one command can cause again and again on a healthy system."""
_ABOUT_THE_REQUEST: Final = re.compile(
    r"not_authorised|tool_error|error_in_response|user_errors|result_id_missing|answer_too_large|http_4\d\d"
)
"""A system that is up gives these responses to a write that is wrong, or that concerns a forbidden object."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ThrottleRules:
    """The limits for one system.

    concurrent: requests in flight. per_minute, burst: the rate limit, if known. waiting: commands queued in memory.
    silent: consecutive failures that open the breaker. pause_s, pause_max_s: the pause if the system names none; it
    doubles after each failed probe. within: the name of further limits, which the system shares with others on its
    host. Each request needs a permit of both, but a pause stops only the system that has failed.
    """

    concurrent: int = 8
    per_minute: float | None = None
    burst: int = 1
    waiting: int = 32
    silent: int = 5
    pause_s: float = 5.0
    pause_max_s: float = PROBE_INTERVAL_MAX_S
    within: str = ""

    def __post_init__(self) -> None:
        if self.concurrent < 1 or self.burst < 1 or self.waiting < 1 or self.silent < 1:
            raise ValueError("pace limits (concurrent, burst, waiting, silent) must be at least 1")
        if self.per_minute is not None and not 0 < self.per_minute < math.inf:
            raise ValueError("the pace per_minute must be a positive, finite number")


def _concerns_only_the_request(outcome: Refused | Lost) -> bool:
    """Whether a failed write shows that the system is up."""
    if isinstance(outcome, Refused) and outcome.code in _ONE_REQUEST:
        return True
    return _ABOUT_THE_REQUEST.fullmatch(outcome.code) is not None and not is_unavailable(outcome.code)


class SystemPaused(Exception):
    """The system is paused. The caller should reschedule instead of waiting."""


@dataclass(slots=True)
class _SystemState:
    """What is known about one system in this process."""

    rules: ThrottleRules
    limit: int
    tokens: float
    refilled_s: float
    under_way: int = 0
    silent: int = 0
    pauses: int = 0
    writes_failing: bool = False
    closed: Pause | None = None
    probing: bool = False
    delayed: set[asyncio.Future[None]] = field(default_factory=set)
    timer: asyncio.TimerHandle | None = None
    full_since_s: float | None = None
    waiting: PermitQueue = field(default_factory=PermitQueue)
    previews: dict[object, str] = field(default_factory=dict)
    """The share of each preview that has a permit."""

    @property
    def queued(self) -> int:
        return len(self.waiting)

    def kept_from_next_permit(self) -> Collection[str]:
        """Return the shares that must leave the next permit to others."""
        if self.under_way < without_reserve(self.rules.concurrent):
            return ()
        return set(self.previews.values())


def _kind_of(*, urgent: bool, approved: bool) -> WorkKind:
    if urgent:
        return WorkKind.RECOVERY
    if approved:
        return WorkKind.APPROVED
    return WorkKind.PROPOSAL


class Throttle:
    """One worker's throttle. Systems without an entry in `rules` use `common`.

    Attributes:
        on_result: Gets each request's system, its error code or an empty string, and whether it was an agent's read.
    """

    def __init__(
        self,
        clock: Clock,
        rules: Mapping[str, ThrottleRules] | None = None,
        common: ThrottleRules | None = None,
        shared: SharedRates | None = None,
    ) -> None:
        self._clock = clock
        self._shared = shared
        self._stopped = False
        self._rules = dict(rules or {})
        self._common = common or ThrottleRules()
        self._systems: dict[str, _SystemState] = {}
        self._news: dict[str, Pause] = {}
        self.on_result: Callable[[str, str, bool], None] = lambda system, code, is_read: None

    # Request slots

    def try_acquire(self, system: str, *, tenant: str = "") -> bool:
        """Take a permit without waiting. If this returns True, the caller must call `release`."""
        at = self._system_state(system)
        asks_others = self._shared is not None and (at.probing or at.rules.per_minute is not None)
        if asks_others or at.queued or not self._has_free_permit(at):
            return False
        if tenant in at.kept_from_next_permit():
            return False
        if at.rules.within and not self.try_acquire(at.rules.within):
            return False
        self._take_permit(at)
        return True

    def release(self, system: str) -> None:
        """Return a permit."""
        at = self._system_state(system)
        if at.rules.within:
            self.release(at.rules.within)
        self._return_permit(at)

    def _return_permit(self, at: _SystemState) -> None:
        at.under_way -= 1
        self._grant_permits(at)

    @contextmanager
    def previewing(self, system: str, tenant: str) -> Iterator[None]:
        """Count a permit that the caller holds as one of a preview."""
        previews = self._system_state(system).previews
        preview = object()
        previews[preview] = tenant
        try:
            yield
        finally:
            del previews[preview]

    async def wait(self, system: str, *, tenant: str, urgent: bool, approved: bool = False) -> None:
        """Wait for a permit. Raises SystemPaused if the system is or becomes paused.

        `tenant` names whose share the request uses. The engine passes the share of the command's lane.
        """
        at = self._system_state(system)
        if self._stopped or self._remaining_pause_s(at) > 0.0:
            raise SystemPaused(system)
        place: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        kind = _kind_of(urgent=urgent, approved=approved)
        at.waiting.put(kind, tenant, place)
        if at.full_since_s is None and at.queued >= at.rules.waiting:
            at.full_since_s = self._clock.awake_s()
        self._grant_permits(at)
        try:
            await place
        except asyncio.CancelledError:
            if place.done() and not place.cancelled() and place.exception() is None:
                at.under_way -= 1
            at.waiting.forget(kind, tenant, place)
            self._grant_permits(at)
            raise
        try:
            if self._shared is not None:
                await self._wait_for_other_workers(at, system, self._shared)
            if at.rules.within:
                await self.wait(at.rules.within, tenant=tenant, urgent=urgent, approved=approved)
        except BaseException:
            self._return_permit(at)
            raise
        if at.rules.within and self._remaining_pause_s(at) > 0.0:
            self.release(system)
            raise SystemPaused(system)

    async def _wait_for_other_workers(self, at: _SystemState, system: str, shared: SharedRates) -> None:
        """Wait for the result of another worker's probe, then for a turn under the common rate limit."""
        rules, rates = at.rules, {}
        if at.probing and at.closed is not None:
            at.probing = False
            rates[f"probe:{system}:{at.closed.until_ms}"] = Rate(interval_s=rules.pause_s)
        if rules.per_minute is not None:
            rates[f"system:{system}"] = Rate(interval_s=60.0 / rules.per_minute, burst=rules.burst, reserve=True)
        paused: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        at.delayed.add(paused)
        try:
            for name, rate in rates.items():
                if wait_s := await shared.take(name, rate):
                    await asyncio.wait({paused}, timeout=wait_s)
                if paused.done():
                    raise SystemPaused(system)
        finally:
            at.delayed.discard(paused)

    def stop(self) -> None:
        """End all present and future waits with SystemPaused, because the worker is draining."""
        self._stopped = True
        for name, at in self._systems.items():
            self._reject_waiters(at, name)

    def load(self) -> tuple[int, bool]:
        """Return the number of permits in use, and whether any system has none left."""
        systems = self._systems.values()
        in_use = sum(at.under_way for at in systems if not at.rules.within)  # the others are counted at their host
        return in_use, any(at.under_way >= at.limit for at in systems)

    def _grant_permits(self, at: _SystemState) -> None:
        """Hand out free permits, and set one timer for when the rate limit frees the next."""
        if at.timer is not None:
            at.timer.cancel()
            at.timer = None
        is_reserved = False
        while at.queued and self._has_free_permit(at):
            place = at.waiting.take(but=at.kept_from_next_permit())
            if place is None:
                is_reserved = True
                break
            if not place.cancelled():
                self._take_permit(at)
                place.set_result(None)
        if at.queued < at.rules.waiting:
            at.full_since_s = None
        if at.queued and at.under_way < at.limit and not is_reserved:
            at.timer = asyncio.get_running_loop().call_later(max(0.01, self._until_room_s(at)), self._grant_permits, at)

    def _has_free_permit(self, at: _SystemState) -> bool:
        self._refill_rate_tokens(at)
        return at.under_way < at.limit and at.tokens >= 1.0 and self._remaining_pause_s(at) <= 0.0

    def _take_permit(self, at: _SystemState) -> None:
        at.under_way += 1
        if at.rules.per_minute is not None:
            at.tokens -= 1.0

    def _refill_rate_tokens(self, at: _SystemState) -> None:
        if at.rules.per_minute is None:
            return
        now = self._clock.awake_s()
        gained = (now - at.refilled_s) * at.rules.per_minute / 60.0
        at.tokens, at.refilled_s = min(float(at.rules.burst), at.tokens + gained), now

    def _until_room_s(self, at: _SystemState) -> float:
        missing = 0.0 if at.rules.per_minute is None else max(0.0, 1.0 - at.tokens) * 60.0 / at.rules.per_minute
        return max(missing, self._remaining_pause_s(at))

    # Feedback from responses

    def record_result(self, system: str, seen: WriteOutcome | LookupResult | None) -> None:
        """Update the circuit breaker with the result of a request."""
        at = self._system_state(system)
        if isinstance(seen, Pending) or (isinstance(seen, Lost) and seen.code == IN_PROGRESS):
            seen = Absent()  # the system responded, and only this command has to wait
        self._announce_result(system, seen)
        match seen:
            case (
                Refused(code=ErrorCode.RATE_LIMITED, retry_after_s=wait)
                | CannotTell(code=ErrorCode.RATE_LIMITED, retry_after_s=wait)
            ):
                at.writes_failing = isinstance(seen, Refused)
                self._pause_system(at, system, ErrorCode.RATE_LIMITED, wait)
            case (
                Refused(retry_after_s=float(wait))
                | CannotTell(retry_after_s=float(wait))
                | Lost(retry_after_s=float(wait))
            ):
                self._pause_system(at, system, ErrorCode.BUSY, wait)
            case None | CannotTell(unasked=True):
                pass  # no request was made
            case Unsent(code=code) if code in _NEVER_LEFT:
                pass
            case Refused() | Lost() if _concerns_only_the_request(seen):
                self._record_response(at)
            case Unsent(code=code) | Lost(code=code) | Refused(failure=FailureClass.TRANSIENT, code=code):
                at.writes_failing = code not in _ONE_REQUEST
                self._record_no_response(at, system)
            case CannotTell(code=code, outage=True) if not is_unavailable(code) and not is_misconfigured(code):
                pass  # the cause may be this command's data, so it must not pause the others
            case CannotTell(code=code, hopeless=False) if code not in _ANSWERED and not is_misconfigured(code):
                self._record_no_response(at, system)
            case Absent() if at.writes_failing:
                # A system can serve lookups while every write fails, so only a write closes the breaker.
                if at.silent < at.rules.silent:
                    self._raise_concurrency_limit(at)
            case _:
                self._record_response(at)

    def _announce_result(self, system: str, seen: WriteOutcome | LookupResult | None) -> None:
        if isinstance(seen, Refused | Unsent | Lost | CannotTell):
            self.on_result(system, seen.code, False)
        elif seen is not None:
            self.on_result(system, "", False)

    def record_progress(self, system: str) -> None:
        """Give out more permits, because unfinished work gets responses. Only its result closes the breaker."""
        at = self._system_state(system)
        if self._remaining_pause_s(at) <= 0.0:
            self._raise_concurrency_limit(at)

    def is_failing(self, system: str) -> bool:
        """Whether the latest request to the system failed."""
        return self._system_state(system).silent > 0

    def _record_response(self, at: _SystemState) -> None:
        at.silent, at.pauses, at.writes_failing = 0, 0, False
        self._raise_concurrency_limit(at)

    def _raise_concurrency_limit(self, at: _SystemState) -> None:
        if at.limit < at.rules.concurrent:
            at.limit = min(at.rules.concurrent, at.limit * 2)
            self._grant_permits(at)

    def _record_no_response(self, at: _SystemState, system: str) -> None:
        at.silent += 1
        if at.silent >= at.rules.silent:
            self._pause_system(at, system, ErrorCode.NO_ANSWER, None)

    def _pause_system(self, at: _SystemState, system: str, code: str, asked_s: float | None) -> None:
        """Pause the system for as long as it asked, or with backoff. One probe is allowed afterwards."""
        own = min(at.rules.pause_max_s, at.rules.pause_s * 2.0**at.pauses)
        usable = asked_s is not None and math.isfinite(asked_s) and asked_s > 0
        wait_s = min(asked_s, RETRY_AFTER_MAX_S) if usable and asked_s is not None else own
        at.pauses, at.limit, at.probing = min(at.pauses + 1, 16), 1, True
        until = self._clock.now_ms() + int(wait_s * 1000)
        if at.closed is None or until > at.closed.until_ms:
            at.closed = self._news[system] = Pause(until_ms=until, code=code)
        self._reject_waiters(at, system)

    def _reject_waiters(self, at: _SystemState, system: str) -> None:
        while at.delayed:
            at.delayed.pop().set_result(None)
        while (place := at.waiting.take()) is not None:
            if not place.done():
                place.set_exception(SystemPaused(system))

    def _remaining_pause_s(self, at: _SystemState) -> float:
        return 0.0 if at.closed is None else (at.closed.until_ms - self._clock.now_ms()) / 1000.0

    # State shared with other workers

    def paused_systems(self) -> dict[str, int]:
        """Return the paused systems and when each pause ends (Unix ms)."""
        found = {name: at.closed.until_ms for name, at in self._systems.items() if at.closed is not None}
        now = self._clock.now_ms() if found else 0
        return {name: until for name, until in found.items() if until > now}

    def has_full_queue(self) -> bool:
        """Whether all places are taken in any system's queue. If not, `full_systems` is empty for everyone."""
        return any(at.queued >= at.rules.waiting for at in self._systems.values())

    def full_systems(self, tenant: str, *, urgent: bool, approved: bool = False) -> dict[str, int]:
        """Return the systems whose queue is full for the tenant, and when to try again.

        The delay grows with the time the queue has been full, which keeps a backlog of thousands cheap.
        """
        kind = _kind_of(urgent=urgent, approved=approved)
        crowded = {name: at for name, at in self._systems.items() if at.waiting.is_full(kind, tenant, at.rules.waiting)}
        if not crowded:
            return {}
        now, awake_s = self._clock.now_ms(), self._clock.awake_s()
        full_s = {name: awake_s - (at.full_since_s or awake_s) for name, at in crowded.items()}
        wait_s = {name: min(full_s[name] / FULL_FOR, FULL_MAX_S) for name in crowded}
        return {name: now + int(max(1.0, wait_s[name], self._until_room_s(at)) * 1000) for name, at in crowded.items()}

    def take_new_pauses(self) -> dict[str, Pause]:
        """Return the pauses that began since the last call."""
        news, self._news = self._news, {}
        return news

    def adopt_pauses(self, closed: Mapping[str, Pause]) -> None:
        """Adopt the pauses that other workers recorded."""
        for name, found in closed.items():
            at = self._system_state(name)
            if at.closed is None or found.until_ms > at.closed.until_ms:
                at.closed, at.limit, at.probing = found, 1, True
                if self._shared is not None and found.code == ErrorCode.NO_ANSWER:  # one failed probe renews the pause
                    at.silent, at.pauses = at.rules.silent, min(at.pauses + 1, 16)
                self._reject_waiters(at, name)

    def rules_of(self, system: str) -> ThrottleRules:
        """Return the limits for a system, or for one of its sites as `SYSTEM/SITE`."""
        return self._rules.get(system) or self._rules.get(system.partition("/")[0]) or self._common

    def _system_state(self, name: str) -> _SystemState:
        at = self._systems.get(name)
        if at is None:
            rules = self.rules_of(name)
            at = self._systems[name] = _SystemState(rules, rules.concurrent, float(rules.burst), self._clock.awake_s())
        return at
