"""Whether a stored write works: what a connector reports about it, and what a plan makes of that.

A write succeeds when it is stored. What it starts, such as a service, may become ready later or never.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from typing import Any, ClassVar, Final

from _remit.error_codes import ErrorCode
from execution.core.calls.attachments import full_receipt
from execution.core.calls.check_fields import PreviewData
from execution.core.command import Command, SagaState, parse_receipt
from execution.core.events import canonical
from execution.core.plans.groups import listed_calls
from execution.core.states import CommandKind

NOT_READY: Final = ErrorCode.NOT_READY
"""The error code of a plan that stopped because a call did not become ready."""
WAIT_MAX_S: Final = 3_600
FOLLOW_MS: Final = 86_400_000
"""How long after a write Remit checks on it."""
_PROVEN_MS: Final = 600_000
"""A write that has been ready for this long is not held responsible for a later failure."""
CONTINUES: Final = "continues"
"""Marks a plan's call that is followed by another part of the same request. The plan does not wait between them."""


class ReadinessState(StrEnum):
    """PENDING is on its way, and STUCK has met an obstacle. REVERTED means that the earlier values are back."""

    PENDING = "pending"
    READY = "ready"
    STUCK = "stuck"
    REVERTED = "reverted"


@dataclass(frozen=True)
class Readiness:
    """How a stored write is doing now.

    Args:
        state: A `ReadinessState`. A write that starts nothing is READY unless it was reverted.
        reason: A fixed sentence for people, such as `An image cannot be pulled.` It must not quote the system.
        detail: The system's own explanation. It is shown as untrusted text.
        confirm_s: How long READY or STUCK must last before a waiting plan goes on or gives up. With None, the plan
            goes on at once if it is READY, and waits until its time is up if it is STUCK. For PENDING, it is how
            long the same `reason` may last before the write counts as stuck.
        is_superseded: A later change has replaced this one, so `state` no longer describes this write alone. Remit
            stops checking on it, but a waiting plan still uses `state`.
    """

    state: ReadinessState
    reason: str = ""
    detail: str = ""
    confirm_s: float | None = None
    is_superseded: bool = False


@dataclass(frozen=True)
class Startup:
    """Says in a `Preview` that the write starts or restarts something, which takes time to become ready.

    Args:
        wait_s: How long a plan waits for it, at most 3,600 seconds. With 0, the plan does not wait.
        reads: The objects that it will read when an undo starts it again, as the `kind` and `name` of their `Change`.
            A rollback restores a plan's earlier changes of those objects first.
    """

    WAIT_MAX_S: ClassVar[int] = WAIT_MAX_S

    wait_s: int = 0
    reads: Sequence[tuple[str, str]] = ()

    def to_json(self) -> str:
        """Return the text that is stored and signed."""
        return canonical(asdict(self))


@dataclass(frozen=True, slots=True)
class Observation:
    """The readiness that was journaled last, and since when it has been so."""

    readiness: Readiness
    since_ms: int

    @staticmethod
    def of(document: Mapping[str, Any]) -> Observation:
        """Parse a stored document."""
        fields = document["readiness"]
        return Observation(Readiness(**{**fields, "state": ReadinessState(fields["state"])}), document["since_ms"])

    @property
    def is_last(self) -> bool:
        """Whether there is nothing more to learn about the write."""
        return self.readiness.is_superseded or self.readiness.state is ReadinessState.REVERTED

    @property
    def needs_attention(self) -> bool:
        """Whether the write belongs in the inbox."""
        return self.readiness.state is ReadinessState.STUCK and not self.readiness.is_superseded


def next_observation(known: Observation | None, found: Readiness, now_ms: int) -> Observation:
    """Combine a new report with the journaled one. If nothing has changed, `since_ms` stays."""
    if known is None:
        return Observation(found, now_ms)
    last = known.readiness
    lasted_ms = now_ms - known.since_ms
    is_same_reason = (last.reason, last.is_superseded) == (found.reason, found.is_superseded)
    if found.state is ReadinessState.PENDING and found.confirm_s is not None and is_same_reason:
        is_overdue = last.state is ReadinessState.PENDING and lasted_ms >= found.confirm_s * 1000
        if is_overdue or last.state is ReadinessState.STUCK:
            found = replace(found, state=ReadinessState.STUCK, confirm_s=None)
    if is_same_reason and last.state is found.state:
        return Observation(found, known.since_ms)
    seen = Observation(found, now_ms)
    has_proved_itself = last.state is ReadinessState.READY and lasted_ms > _PROVEN_MS
    return known if has_proved_itself and not seen.is_last else seen


class WaitVerdict(StrEnum):
    """What a plan does about one call that it waits for."""

    GO_ON = "go_on"
    WAIT = "wait"
    GIVE_UP = "give_up"


def wait_verdict(seen: Observation, now_ms: int, deadline_ms: int) -> WaitVerdict:
    """Judge a call by an observation that has just been confirmed."""
    state, confirm_s = seen.readiness.state, seen.readiness.confirm_s
    has_lasted = now_ms - seen.since_ms >= (confirm_s or 0) * 1000
    if state is ReadinessState.READY:
        return WaitVerdict.GO_ON if has_lasted else WaitVerdict.WAIT
    is_hopeless = state is ReadinessState.STUCK and confirm_s is not None and has_lasted
    if is_hopeless or state is ReadinessState.REVERTED or now_ms >= deadline_ms:
        return WaitVerdict.GIVE_UP
    return WaitVerdict.WAIT


def awaited_positions(group: Command, finished: int) -> range:
    """Return the calls that a plan checks after that many have finished: all parts of the last request, or none."""
    listed = listed_calls(group)
    if not finished or CONTINUES in listed[finished - 1]:
        return range(0)
    first = finished
    while first > 1 and CONTINUES in listed[first - 2]:
        first -= 1
    return range(first, finished + 1)


def startup_in(results: Iterable[Mapping[str, Any]]) -> Startup | None:
    """Return the startup in the data of a call's checks."""
    for data in results:
        if text := PreviewData.of(data).startup_json:
            fields = json.loads(text)
            return Startup(fields["wait_s"], tuple(map(tuple, fields["reads"])))
    return None


def startup_of(saga: SagaState) -> Startup | None:
    """Return what the command's preview said that it starts."""
    checks = (row.receipt for row in saga.members if row.kind is CommandKind.GATE and row.receipt)
    return startup_in(full_receipt(saga, parse_receipt(receipt)).data for receipt in checks)


def write_step(saga: SagaState) -> Command:
    """Return the only step of a connector's command."""
    return next(row for row in saga.members if row.kind is CommandKind.STEP)
