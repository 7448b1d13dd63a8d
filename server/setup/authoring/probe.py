"""Sits between the engine and a test system, injects one scenario's fault, and records what really happened.

The probe sees the responses that it hides from the engine. It therefore knows which writes the system acknowledged,
independently of the intent's lookups, and can tell when a lookup is wrong.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.outcomes import (
    Absent,
    CannotTell,
    FailureClass,
    Landed,
    LookupResult,
    Lost,
    Pending,
    Present,
    Receipt,
    Refused,
    Unprepared,
    WriteOutcome,
)
from execution.core.request import Prepared
from execution.intents.calls import AnyContext, Hooks
from execution.intents.faults import CONNECTION_LOST, InjectedFault, InterceptedRequest, Send
from execution.intents.model import Compensation, Effect, Intent, Step
from execution.intents.user_code import UserCodeError, call_user_code
from execution.intents.watch import upload_steps

POLL_S: Final = 0.25
PENDING_MAX_S: Final = 600.0
LOOKUP_TIMEOUT_S: Final = 15.0
INJECTED_REJECTION: Final = "rejected_by_test"
LOST_THEN_REJECTED: Final = "lost-then-rejected"


@dataclass(frozen=True)
class FaultScenario:
    """One command, with `fault` at the write `target`. The step `rejected` is refused, which starts a rollback."""

    fault: InjectedFault = InjectedFault.NONE
    target: str = ""
    rejected: str = ""
    precedes_rejection: bool = False
    """The target is a step, whose compensation then has only what the recovery has found."""

    @property
    def fault_name(self) -> str:
        return LOST_THEN_REJECTED if self.precedes_rejection else self.fault.value

    @property
    def name(self) -> str:
        return f"{self.target}:{self.fault_name}" if self.target else self.fault_name


@dataclass
class ObservedWrite:
    """What the probe saw of one step or compensation."""

    name: str
    operation: Step | Compensation
    undoes: ObservedWrite | None = None
    key: str = ""
    lag_s: float = 0.0
    quiescent_s: float = 0.0
    attempted: bool = False
    responses: list[WriteOutcome] = field(default_factory=list)
    read: Callable[[], Awaitable[LookupResult]] | None = None
    last_lookup: LookupResult | None = None
    rows: int = 0
    """The most matches that a lookup returned."""
    visible_by_s: float | None = None
    """Until the lookup finds an acknowledged write: the loop time by which it must."""
    missed: bool = False
    found_unwritten: bool = False

    @property
    def receipts(self) -> list[Receipt]:
        return [response.receipt for response in self.responses if isinstance(response, Landed)]

    @property
    def ids(self) -> set[str]:
        """The IDs that the system returned. A response without one has the key in its place."""
        return {each.resource_id for each in self.receipts if each.resource_id != self.key or "id" in each.data}

    @property
    def is_harmlessly_repeated(self) -> bool:
        """Whether it was sent more than once, and its author has declared that this does no harm."""
        return isinstance(self.operation, Step) and self.operation.harmless and len(self.responses) > 1

    @property
    def finds_lost_write(self) -> bool:
        """Whether it has a lookup that works without the write's response."""
        needs_result = isinstance(self.operation, Step) and self.operation.lookup_needs_result
        return self.operation.lookup is not None and not needs_result

    @property
    def has_unknown_outcome(self) -> bool:
        """Whether one of the system's own responses left the outcome unknown."""
        return any(isinstance(response, Lost) for response in self.responses)

    async def look(self) -> LookupResult | None:
        """Repeat the engine's latest lookup, if there was one."""
        if self.read is None:
            return None
        try:
            return self.record(await asyncio.wait_for(self.read(), LOOKUP_TIMEOUT_S))
        except Unprepared as error:
            return self.record(CannotTell(code=error.code))
        except TimeoutError:
            return self.record(CannotTell(code=ErrorCode.NO_ANSWER_IN_TIME))

    def record(self, found: LookupResult) -> LookupResult:
        self.last_lookup = found
        if isinstance(found, Present):
            self.rows, self.visible_by_s = max(self.rows, found.rows), None
        return found

    async def wait_until_visible(self) -> None:
        """The engine's clock skips waits, but the system needs real time for its declared lag and its jobs."""
        # A lookup that compares readings first runs after the write, and only if the read-back has not shown it.
        while self.visible_by_s is not None and self.read is not None:
            late_s = asyncio.get_running_loop().time() - self.visible_by_s
            if isinstance(found := await self.look(), Present):
                return
            if late_s >= (PENDING_MAX_S if isinstance(found, Pending) else 0):
                self.missed, self.visible_by_s = True, None
            else:
                await asyncio.sleep(POLL_S)


def empty_write_records(intent: Intent, *, pictures: int = 0) -> dict[str, ObservedWrite]:
    """Return an empty record for each step, and then for each compensation in the order of a rollback.

    pictures: how many the intent's HTML has. The journal of a fault test has none that a text could name.
    """
    uploads = upload_steps(intent, start=pictures)
    writes = {step.name: ObservedWrite(step.name, step) for step in intent.all_steps if step.name not in uploads}
    for step in reversed(intent.all_steps):
        if step.compensation and intent.effects[step.name] is Effect.COMPENSABLE:
            writes[f"undo_{step.name}"] = ObservedWrite(f"undo_{step.name}", step.compensation, writes[step.name])
    return writes


class FaultProbe(Hooks):
    """The hooks of one scenario. Kills are left to the harness."""

    def __init__(self, intent: Intent, scenario: FaultScenario) -> None:
        self.writes = empty_write_records(intent)
        self._scenario = scenario
        self._delayed: Callable[[], Awaitable[None]] | None = None
        self._delay_left_s = math.inf

    def write(self, ctx: AnyContext, prepared: Prepared) -> Prepared:
        write, bounds = self.writes[ctx.step], prepared.bounds
        write.key, write.lag_s, write.quiescent_s = ctx.key, bounds.stale_s, bounds.quiescent_after_s() or 0
        return InterceptedRequest(prepared, partial(self._send_with_injected_fault, ctx, prepared))

    async def lookup(self, ctx: AnyContext, read: Callable[[], Awaitable[LookupResult]]) -> LookupResult:
        write = self.writes[ctx.step]
        write.read, step = read, write.undoes
        found = write.record(await read())
        if not (write.finds_lost_write or isinstance(found, Present) or write.missed or write.visible_by_s):
            write.visible_by_s = asyncio.get_running_loop().time() + write.lag_s  # its job needs real time
        if isinstance(found, Present) and not write.receipts and not write.has_unknown_outcome:
            # A compensation is rightly done if its step never happened, or another compensation removed the object.
            write.found_unwritten |= step is None or (bool(step.receipts) and not isinstance(await step.look(), Absent))
        return found

    async def before_wait(self, seconds: float) -> None:
        """Deliver a delayed request as late as its bounds allow, and let the lookups catch up."""
        self._delay_left_s -= seconds
        if self._delay_left_s <= 0:
            await self.deliver_delayed()
        for write in self.writes.values():
            await write.wait_until_visible()

    async def deliver_delayed(self) -> None:
        delayed, self._delayed = self._delayed, None
        if delayed is not None:
            await delayed()

    async def _send_with_injected_fault(
        self, ctx: AnyContext, prepared: Prepared, send: Send, deadline_s: float
    ) -> WriteOutcome:
        write, scenario, bounds = self.writes[ctx.step], self._scenario, prepared.bounds
        fault = scenario.fault if write.name == scenario.target and not write.attempted else InjectedFault.NONE
        write.attempted = True
        if write.name == scenario.rejected:
            return Refused(failure=FailureClass.BUSINESS, code=INJECTED_REJECTION)
        if fault is InjectedFault.LATE_COMMIT:
            self._delayed = partial(_send_duplicate_request, write, ctx, prepared)
            self._delay_left_s = math.inf if bounds.max_run_s is None else bounds.transit_s + bounds.max_run_s
        if fault in (InjectedFault.LOST_REQUEST, InjectedFault.LATE_COMMIT):
            return CONNECTION_LOST
        response = await _send_and_record(write, partial(send, deadline_s))
        await self.deliver_delayed()  # the resent request has overtaken it
        if fault is InjectedFault.SENT_TWICE:
            await _send_duplicate_request(write, ctx, prepared)
        return CONNECTION_LOST if fault is InjectedFault.LOST_RESPONSE else response


async def _send_and_record(write: ObservedWrite, send: Callable[[], Awaitable[WriteOutcome]]) -> WriteOutcome:
    write.responses.append(Lost(code=ErrorCode.NO_ANSWER_IN_TIME))  # stays if a timeout cancels the call
    response = write.responses[-1] = await send()
    if isinstance(response, Landed) and write.finds_lost_write and not write.missed:
        write.visible_by_s = asyncio.get_running_loop().time() + write.lag_s
    if write.undoes:
        write.undoes.visible_by_s = None
    return response


async def _send_duplicate_request(write: ObservedWrite, ctx: AnyContext, original: Prepared) -> None:
    """An action can be called again, but a prepared request has one connection and must be built again."""
    prepare, timeout_s = write.operation.prepare, write.operation.timeout_s

    async def send_duplicate() -> WriteOutcome:
        try:
            async with asyncio.timeout(timeout_s):
                copy: Prepared = (
                    await call_user_code(write.name, partial(prepare, ctx), threads=True) if prepare else original
                )
                try:
                    return await copy.connect() or await copy.send(timeout_s)
                finally:
                    await copy.close()
        except Unprepared as error:
            return Refused(failure=error.failure, code=error.code)
        except UserCodeError:
            return Lost(code="prepare_raised")
        except TimeoutError:
            return Lost(code=ErrorCode.NO_ANSWER_IN_TIME)

    await _send_and_record(write, send_duplicate)
