"""The simulated network between a worker and a fake system: loss, delay and duplication within declared bounds.

A request is prepared, connected, sent, and received after a transit time of at most D. It takes effect within the run
time M after that, even if the client has stopped waiting. A server that declares H drops a request that is incomplete H
after the connection was opened. Only a `lying` wire exceeds its `Bounds`, and then the invariants require only that the
result is detected.
"""

import asyncio
import hashlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from random import Random
from typing import Any, Final

from _remit.progress import awaiting_response
from execution.core.events import canonical
from execution.core.outcomes import CannotTell, FailureClass, Landed, Lost, Receipt, Refused, Unsent, WriteOutcome
from execution.core.quiescence import Bounds
from server.simulation.engine.loop import SimulatedProcess, VirtualLoop, current_process

SOURCE: Final = "the model ends it"
READ_GIVES_UP_S: Final = 4.0
HALVED: Final = "01234567"
"""Leading digits that select requests for a partial write on failure, without drawing a random number."""
STALLS_S: Final = (0.4, 4.0, 12.0, 30.0)
"""How long a process stalls between fence and write."""
HASTE_S: Final = 0.2
"""Latency of an ordinary exchange, each way."""


class RequestFate(StrEnum):
    """What happens to one request after it was sent."""

    ORDINARY = "ordinary"
    SLOW = "slow"
    REQUEST_LOST = "request_lost"
    REPLY_LOST = "reply_lost"
    LINGERS = "lingers"
    ERROR_AFTER_EFFECT = "error_after_effect"
    ERROR_WITHOUT_EFFECT = "error_without_effect"
    THROTTLED = "throttled"
    RESET_BEFORE = "reset_before"
    REFUSED = "refused"


_WEIGHTS: Final[Mapping[RequestFate, float]] = {
    RequestFate.SLOW: 3.0,
    RequestFate.REQUEST_LOST: 2.0,
    RequestFate.REPLY_LOST: 4.0,
    RequestFate.LINGERS: 4.0,
    RequestFate.ERROR_AFTER_EFFECT: 2.0,
    RequestFate.ERROR_WITHOUT_EFFECT: 2.0,
    RequestFate.THROTTLED: 2.0,
    RequestFate.RESET_BEFORE: 1.0,
    RequestFate.REFUSED: 0.3,
}
_FATES: Final = tuple(_WEIGHTS)
_CHANCES: Final = tuple(_WEIGHTS.values())


@dataclass(frozen=True, slots=True, kw_only=True)
class SystemLimits:
    """The true limits of one system, in seconds, and whether its owner knows M and H."""

    transit_s: float = 4.0
    run_s: float = 5.0
    incomplete_s: float | None = 6.0
    stale_s: float = 0.0
    pause_s: float = 1.0
    run_known: bool = True
    read_s: float = 0.0
    """The time that every read takes at least, also after the faults have ended."""

    def bounds(self) -> Bounds:
        """What an honest owner declares."""
        return Bounds(
            max_run_s=self.run_s if self.run_known else None,
            max_run_source=SOURCE if self.run_known else "",
            incomplete_s=self.incomplete_s,
            incomplete_source=SOURCE if self.incomplete_s is not None else "",
            transit_s=self.transit_s,
            pause_s=self.pause_s,
            stale_s=self.stale_s,
            clock_s=0.5,
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class FaultRates:
    """Fault probabilities.

    duplicates: a reverse proxy repeats requests.
    lying: the declared bounds do not hold.
    stalls: a process pauses between fence and write (SIGSTOP or suspend).
    """

    write: float = 0.0
    read: float = 0.0
    connect: float = 0.0
    duplicates: float = 0.0
    lying: float = 0.0
    stalls: float = 0.0


OUTAGE_ERRORS: Final = ("connect_failed", "http_502", "http_503", "rate_limited")
"""How a system fails during an outage. A mail relay responds with 451 in place of each HTTP status."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Outage:
    """The system that gets exchange number `at_exchange` (a read, connect or send, from 0) is down for `seconds`."""

    at_exchange: int
    error: str
    seconds: float
    writes_only: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordedEffect:
    """A change in an external system, from `was` to `now`. `half` means that the system crashed mid-write."""

    at_s: float
    system: str
    operation: str
    key: str
    digest: str
    request: int
    by: str = "remit"
    was: str = ""
    now: str = ""
    half: bool = False


@dataclass(slots=True)
class EffectLog:
    """The true history of all systems of one schedule. `in_flight` holds what may still take effect; `heard` which
    receipts have reached the process that had sent the request."""

    effects: list[RecordedEffect] = field(default_factory=list)
    sent: list[SimulatedRequest] = field(default_factory=list)
    heard: list[tuple[SimulatedRequest, Receipt]] = field(default_factory=list)
    in_flight: dict[int, int] = field(default_factory=dict)
    broken: list[str] = field(default_factory=list)
    on_send: Callable[[SimulatedRequest], None] = lambda request: None
    requests: int = 0
    outage: Outage | None = None
    exchanges: list[tuple[float, str]] = field(default_factory=list)


class SimulatedNetwork:
    """One system's connections. `trouble` is cleared when the faults end."""

    def __init__(
        self, loop: VirtualLoop, rng: Random, log: EffectLog, system: str, limits: SystemLimits, trouble: FaultRates
    ) -> None:
        self.loop = loop
        self.rng = rng
        self.log = log
        self.system = system
        self.limits = limits
        self.trouble = trouble
        self.unwritten: dict[int, SimulatedProcess | None] = {}
        self.down_until_s = 0.0

    @property
    def bounds(self) -> Bounds:
        return self.limits.bounds()

    def request(self, operation: str, key: str, fields: Mapping[str, Any], work: Work) -> SimulatedRequest:
        """Prepare a request. `work` applies it at the server and returns the response."""
        self.log.requests += 1
        return SimulatedRequest(self, self.log.requests, operation, key, fields, work)

    def happens_by_chance(self, chance: float) -> bool:
        """Whether something of that probability happens; one number is drawn in any case."""
        return self.rng.random() < chance

    def outage_error(self, *, write: bool) -> str | None:
        """Record an exchange, and return its error code if the system is down."""
        outage, now_s = self.log.outage, self.loop.time()
        if outage is not None and outage.at_exchange == len(self.log.exchanges):
            self.down_until_s = now_s + outage.seconds
        self.log.exchanges.append((now_s, self.system))
        if outage is None or now_s >= self.down_until_s or (outage.writes_only and not write):
            return None
        return outage.error

    async def read[T](self, history: Callable[[float], T], hopeless: bool = False) -> T | CannotTell:
        """Read the state at some instant between (start − staleness) and the end of the read."""
        started, worse = self.loop.time(), self.happens_by_chance(self.trouble.read)
        latency = self.rng.random() * (READ_GIVES_UP_S if worse else HASTE_S)
        with awaiting_response():
            await asyncio.sleep(self.limits.read_s + latency)
        if error := self.outage_error(write=False):
            return CannotTell(code=error)
        if worse and self.rng.random() < 0.6:
            return CannotTell(code="no_answer_in_time")
        oldest = started - self.limits.stale_s
        return history(oldest + (self.loop.time() - oldest) * self.rng.random())


Work = Callable[["SimulatedRequest"], WriteOutcome]


class SimulatedRequest:
    """`execution.core.definition.Prepared` over a wire."""

    def __init__(
        self, wire: SimulatedNetwork, number: int, operation: str, key: str, fields: Mapping[str, Any], work: Work
    ) -> None:
        self.wire = wire
        self.number = number
        self.operation = operation
        self.key = key
        self.process = current_process()
        self.sent_at_s: float | None = None
        self.written: Callable[[], None] = _no_op_written_callback
        self.half = False
        self._work = work
        self._connected_at_s: float | None = None
        text = canonical([wire.system, operation, dict(fields)])
        self._digest = hashlib.sha256(text.encode()).hexdigest()

    @property
    def request_digest(self) -> str:
        return self._digest

    @property
    def bounds(self) -> Bounds:
        return self.wire.bounds

    async def connect(self) -> WriteOutcome | None:
        wire = self.wire
        await asyncio.sleep(wire.rng.random() * HASTE_S)
        if wire.outage_error(write=True) == "connect_failed" or wire.happens_by_chance(wire.trouble.connect):
            return Unsent(code="connect_refused")
        self._connected_at_s = wire.loop.time()
        wire.unwritten[self.number] = self.process
        return None

    async def send(self, deadline_s: float) -> WriteOutcome:
        wire = self.wire
        if wire.trouble.stalls:
            await self._stall_before_send()
        if self._connected_at_s is None or self.number not in wire.unwritten:
            return Unsent(code="no_connection")
        del wire.unwritten[self.number]
        self.sent_at_s = wire.loop.time()
        wire.log.sent.append(self)
        self.written()
        wire.log.on_send(self)
        answer: asyncio.Future[WriteOutcome] = wire.loop.create_future()
        self._deliver_response(deadline_s, Lost(code="no_answer_in_time"), answer)
        self._transmit_to_server(answer)
        heard: WriteOutcome = await answer
        if isinstance(heard, Landed):
            wire.log.heard.append((self, heard.receipt))
        return heard

    async def close(self) -> None:
        self.wire.unwritten.pop(self.number, None)

    async def _stall_before_send(self) -> None:
        """Stall after the clock check: for any time if the server's idle timeout is known, otherwise at most P."""
        wire = self.wire
        if self.process is None or not wire.happens_by_chance(wire.trouble.stalls):
            return
        seconds = wire.rng.choice(STALLS_S)
        patient = wire.limits.incomplete_s is not None
        wire.loop.pause(self.process, seconds if patient else min(seconds, wire.limits.pause_s))
        await asyncio.sleep(0)

    def _transmit_to_server(self, answer: asyncio.Future[WriteOutcome]) -> None:
        wire, rng = self.wire, self.wire.rng
        if error := wire.outage_error(write=True):
            self._deliver_response(HASTE_S, _outage_response(wire.system, error), answer)
            return
        fate = self._choose_network_outcome()
        transit, run, back = (rng.random() * HASTE_S for _ in range(3))
        if fate in (RequestFate.SLOW, RequestFate.LINGERS):
            transit, run = rng.random() * wire.limits.transit_s, rng.random() * wire.limits.run_s
        if wire.happens_by_chance(wire.trouble.lying):
            transit += rng.random() * 120.0
            fate = RequestFate.LINGERS
        match fate:
            case RequestFate.REQUEST_LOST:
                return
            case RequestFate.RESET_BEFORE:
                self._deliver_response(transit, Lost(code="connection_lost"), answer)
            case RequestFate.ERROR_WITHOUT_EFFECT:
                self._deliver_response(transit + run + back, Lost(code="undocumented_503"), answer)
            case RequestFate.THROTTLED:
                asked = rng.choices((None, 1.0, 5.0, float("nan"), -3.0, float("inf")), (4, 4, 4, 4, 4, 0.2))[0]
                refused = Refused(failure=FailureClass.TRANSIENT, code="rate_limited", retry_after_s=asked)
                self._deliver_response(transit + back, refused, answer)
            case RequestFate.REFUSED:
                self._deliver_response(
                    transit + back, Refused(failure=FailureClass.BUSINESS, code="content_refused"), answer
                )
            case _:
                self._arrive_at_server(fate, transit, run, back, answer)

    def _choose_network_outcome(self) -> RequestFate:
        wire = self.wire
        assert self._connected_at_s is not None
        if wire.limits.incomplete_s is not None:
            waited = wire.loop.time() - self._connected_at_s
            if waited > wire.limits.incomplete_s:
                return RequestFate.RESET_BEFORE
        if not wire.happens_by_chance(wire.trouble.write):
            return RequestFate.ORDINARY
        return wire.rng.choices(_FATES, _CHANCES)[0]

    def _arrive_at_server(
        self, fate: RequestFate, transit: float, run: float, back: float, answer: asyncio.Future[WriteOutcome]
    ) -> None:
        """Deliver the request, unless the server has already dropped it as incomplete."""
        wire = self.wire
        assert self._connected_at_s is not None
        received = wire.loop.time() + transit
        dropped = wire.limits.incomplete_s is not None and received > self._connected_at_s + wire.limits.incomplete_s
        if dropped and not wire.trouble.lying:
            self._deliver_response(transit, Lost(code="connection_lost"), answer)
            return
        if fate is RequestFate.LINGERS:
            self._deliver_response(wire.rng.random(), Lost(code="connection_reset"), answer)
        heard = fate in (RequestFate.ORDINARY, RequestFate.SLOW)
        again = wire.happens_by_chance(wire.trouble.duplicates)
        self._schedule_effect(
            transit + run, fate, back, answer if heard or fate is RequestFate.ERROR_AFTER_EFFECT else None
        )
        if again:
            self._schedule_effect(transit + run + wire.rng.random() * 2.0, RequestFate.LINGERS, 0.0, None)
        if fate is RequestFate.REPLY_LOST and wire.rng.random() < 0.7:
            self._deliver_response(transit + run + back, Lost(code="connection_lost"), answer)

    def _schedule_effect(
        self, delay: float, fate: RequestFate, back: float, answer: asyncio.Future[WriteOutcome] | None
    ) -> None:
        flying = self.wire.log.in_flight
        flying[self.number] = flying.get(self.number, 0) + 1
        self.wire.loop.schedule_external(delay, self._take_effect, fate, back, answer)

    def _take_effect(self, fate: RequestFate, back: float, answer: asyncio.Future[WriteOutcome] | None) -> None:
        flying = self.wire.log.in_flight
        flying[self.number] -= 1
        if not flying[self.number]:
            del flying[self.number]
        self.half = fate is RequestFate.ERROR_AFTER_EFFECT and self._digest[0] in HALVED
        found = self._work(self)
        if answer is None:
            return
        if fate is RequestFate.ERROR_AFTER_EFFECT and isinstance(found, Landed):
            found = Lost(code="undocumented_500")
        self._deliver_response(back, found, answer)

    def _deliver_response(self, delay: float, value: WriteOutcome, answer: asyncio.Future[WriteOutcome]) -> None:
        self.wire.loop.schedule_external(delay, _resolve_future, answer, value)


def _outage_response(system: str, error: str) -> WriteOutcome:
    """Return what the real adapters report for a write to a system that is down."""
    if error == "connect_failed":
        return Unsent(code="connection_closed")
    if system == "mail":
        return Refused(failure=FailureClass.TRANSIENT, code="message_refused")
    return Refused(failure=FailureClass.TRANSIENT, code=error) if error == "rate_limited" else Lost(code=error)


def _no_op_written_callback() -> None:
    """Until somebody wants to know when the bytes left."""


def _resolve_future(answer: asyncio.Future[WriteOutcome], value: WriteOutcome) -> None:
    if not answer.done():
        answer.set_result(value)
