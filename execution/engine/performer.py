"""Calls adapters and step functions, and turns whatever they raise into a result with a stable code.

An exception before sending proves that nothing was sent. An exception during sending is an unknown outcome. Only the
exception's type is logged, because its message may contain text from a provider or an agent.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from typing import Any, Final

from _remit.error_codes import ErrorCode
from _remit.progress import CeilingReached, NoProgress, progress_limit
from _remit.timeouts import timeout
from execution.core.calls.preview_limit import CEILING_S, TOO_LARGE, TOO_LARGE_MESSAGE
from execution.core.command import StepContext
from execution.core.decisions.outage import is_outage
from execution.core.definition import (
    Action,
    ApprovalGate,
    CheckFinding,
    CheckGate,
    Compare,
    Forward,
    ThreeWayComparison,
)
from execution.core.outcomes import (
    STILL_WORKING,
    CannotTell,
    FailureClass,
    LookupResult,
    Lost,
    Receipt,
    Refused,
    Unprepared,
    Unsent,
    WriteOutcome,
    explanation_fields,
)
from execution.core.read_scope import forget_read_objects
from execution.core.request import Prepared
from execution.engine.scheduling.slow_systems import Patience
from execution.ports import Ports, Severity, SupportsProbe, Symptom
from execution.store.errors import StoreUnavailable

_LOG: Final = logging.getLogger("remit.performer")
GRACE_S: Final = 1.0
"""How much longer than its own deadline an exchange may take before it is cut off here."""
PROGRESS_S_MAX: Final = 3_600.0
"""How long reports of progress can extend the wait for a response."""
_BEFORE_THE_FENCE: Final = ("prepare", "check", "subject")
"""If these cannot read content from the journal, the step is not at fault. It resumes when the journal is back."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _AdapterError:
    code: str
    was_silent: bool = False


async def _call_with_deadline[T](what: str, work: Awaitable[T], deadline_s: float) -> T | _AdapterError | Unprepared:
    return await _call_adapter(what, work, timeout(deadline_s))


async def _call_adapter[T](
    what: str, work: Awaitable[T], limit: AbstractAsyncContextManager[object]
) -> T | _AdapterError | Unprepared:
    try:
        async with limit:
            return await work
    except Unprepared as error:
        return error
    except NoProgress:
        return _AdapterError(code=ErrorCode.DEADLINE, was_silent=True)
    except CeilingReached:
        if what in ("check", "prepare"):  # the system is up, so waiting as in an outage would not help
            return Unprepared(FailureClass.TRANSIENT, TOO_LARGE, message=TOO_LARGE_MESSAGE)
        return _AdapterError(code=ErrorCode.DEADLINE)
    except TimeoutError:
        return _AdapterError(code=ErrorCode.DEADLINE)
    except Exception as error:  # the one place where anything an adapter raises becomes an answer
        if isinstance(error, StoreUnavailable) and what in _BEFORE_THE_FENCE:
            raise
        _LOG.warning("adapter_raised", extra={"what": what, "error": type(error).__name__})
        return _AdapterError(code="adapter_error")


@dataclass(frozen=True, slots=True, kw_only=True)
class Performer:
    """Runs a definition's functions against the ports. The only exception that it propagates is StoreUnavailable.

    A function that only reads may go `observe_deadline_s` without progress, and take `ceiling_s` in all.
    """

    ports: Ports
    observe_deadline_s: float
    ceiling_s: float = CEILING_S
    _patience: Patience = field(default_factory=Patience, init=False, repr=False, compare=False)

    async def _call_while_progressing[T](
        self, what: str, work: Awaitable[T], context: StepContext | None = None
    ) -> T | _AdapterError | Unprepared:
        root_id = None if context is None else context.root_id
        idle_s = self.observe_deadline_s * self._patience.factor(root_id)
        result = await _call_adapter(what, work, progress_limit(idle_s, self.ceiling_s))
        if isinstance(result, _AdapterError) and result.was_silent:
            self._patience.double(root_id)
        return result

    async def prepare(self, forward: Forward[Ports], context: StepContext) -> Prepared | Refused:
        """Build the exact request. A failure here means that nothing was sent."""
        made = await self._call_while_progressing("prepare", forward(self.ports, context), context)
        if isinstance(made, Unprepared):
            return Refused(
                failure=made.failure, code=made.code, retry_after_s=made.retry_after_s, **explanation_fields(made)
            )
        if isinstance(made, _AdapterError):
            failure = FailureClass.TRANSIENT if made.code == ErrorCode.DEADLINE else FailureClass.PERMANENT
            return Refused(failure=failure, code=f"prepare_{made.code}")
        return made

    async def probe_before_write(self, action: Action[Ports], context: StepContext) -> Refused | None:
        """Run the action's probe. Return None if the system is up."""
        assert action.probe is not None
        failed = await self._call_while_progressing("probe", action.probe(self.ports, context), context)
        if isinstance(failed, Unprepared):
            wait_s, said = failed.retry_after_s, explanation_fields(failed)
            return Refused(failure=FailureClass.TRANSIENT, code=failed.code, retry_after_s=wait_s, **said)
        return None if failed is None else Refused(failure=FailureClass.TRANSIENT, code=f"probe_{failed.code}")

    async def connect(self, prepared: Prepared, deadline_s: float) -> Unsent | Refused | None:
        """Open the connection. Return None on success."""
        answer = await _call_with_deadline("connect", prepared.connect(), deadline_s + GRACE_S)
        if isinstance(answer, Unprepared):
            return Refused(failure=answer.failure, code=answer.code)
        if isinstance(answer, _AdapterError):
            return Unsent(code=f"connect_{answer.code}")
        return answer if isinstance(answer, Unsent | Refused) else None

    async def send(self, prepared: Prepared, deadline_s: float) -> WriteOutcome:
        """Send the write, and wait while its system reports progress. Any exception is an unknown outcome."""
        give_up_at_s = asyncio.get_running_loop().time() + PROGRESS_S_MAX
        answer = await self.response(prepared.send, deadline_s)
        while isinstance(answer, Lost) and answer.pending and answer.code == STILL_WORKING:
            if asyncio.get_running_loop().time() >= give_up_at_s:
                break
            answer = await self.response(answer.pending, deadline_s)
        return answer

    async def response(self, wait: Callable[[float], Awaitable[WriteOutcome]], deadline_s: float) -> WriteOutcome:
        """Wait for the outcome of a write."""
        answer = await _call_with_deadline("send", wait(deadline_s), deadline_s + GRACE_S)
        if isinstance(answer, Unprepared):
            return Lost(code="send_raised")
        if isinstance(answer, _AdapterError):
            return Lost(code=answer.code)
        return answer

    async def close(self, prepared: Prepared) -> None:
        """Release the connection, ignoring errors."""
        await _call_with_deadline("close", prepared.close(), GRACE_S * 5)

    async def observe(self, action: Action[Ports], context: StepContext) -> LookupResult | None:
        """Look up the effect. Return None if the action has no lookup."""
        if action.observe is None:
            return None
        forget_read_objects()
        return _as_lookup_result(
            await self._call_while_progressing("observe", action.observe(self.ports, context), context)
        )

    async def verify(self, action: Action[Ports], context: StepContext, receipt: Receipt) -> LookupResult:
        """The read-back after success."""
        forget_read_objects()
        look = action.read_back(self.ports, context, receipt)
        return _as_lookup_result(await self._call_while_progressing("verify", look, context))

    async def compare(self, compare: Compare[Ports], context: StepContext) -> ThreeWayComparison | CannotTell:
        """Read the texts that a conflict review shows."""
        made = await self._call_while_progressing("compare", compare(self.ports, context), context)
        return CannotTell(code=made.code) if isinstance(made, Unprepared | _AdapterError) else made

    async def check(
        self, gate: CheckGate[Ports], context: StepContext
    ) -> tuple[CheckFinding, ...] | Receipt | CannotTell:
        """A check gate's findings."""
        return await self.read(gate.check(self.ports, context), context)

    async def read[T](self, work: Awaitable[T], context: StepContext | None = None) -> T | CannotTell:
        """Run a read that precedes the fence."""
        found = await self._call_while_progressing("check", work, context)
        if isinstance(found, Unprepared) and found.code == TOO_LARGE:
            return CannotTell(code=TOO_LARGE, message=found.message)
        if isinstance(found, Unprepared):
            return CannotTell(code=found.code, retry_after_s=found.retry_after_s)
        return CannotTell(code=f"check_{found.code}") if isinstance(found, _AdapterError) else found

    async def subject(self, gate: ApprovalGate[Ports], context: StepContext) -> dict[str, Any] | CannotTell:
        """Build the subject shown to the approver."""
        made = await self._call_while_progressing("subject", gate.subject(self.ports, context), context)
        if isinstance(made, Unprepared) and is_outage(made.code):
            return CannotTell(code=made.code, retry_after_s=made.retry_after_s)
        if isinstance(made, Unprepared | _AdapterError):
            return CannotTell(code=f"subject_{made.code}")
        return made if isinstance(made, CannotTell) else dict(made)

    async def probe(self, system: SupportsProbe) -> tuple[Symptom, ...]:
        """Run an adapter's health probe."""
        found = await self._call_while_progressing("probe", system.probe())
        if isinstance(found, Unprepared | _AdapterError):
            fix = "Check the system's URL in remit.toml and that this machine can reach it."
            return (Symptom(code="probe_failed", severity=Severity.PROBLEM, detail=found.code, fix=fix),)
        return found


def _as_lookup_result(seen: LookupResult | _AdapterError | Unprepared) -> LookupResult:
    if isinstance(seen, Unprepared):
        return CannotTell(
            code=seen.code,
            unasked=seen.failure is FailureClass.PERMANENT,
            retry_after_s=seen.retry_after_s,
            **explanation_fields(seen),
        )
    return CannotTell(code=f"observe_{seen.code}") if isinstance(seen, _AdapterError) else seen
