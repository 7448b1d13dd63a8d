"""Decides whether a plan may go on, once a call has started something that must become ready.

The plan holds no lease and no slot between two checks. Its deadline counts from the end of the call in the journal, so
a restart neither shortens nor extends the wait.
"""

from dataclasses import dataclass
from functools import partial
from typing import Final

from execution.core.command import Command, SagaState
from execution.core.outcomes import CannotTell
from execution.core.plans.groups import Progress
from execution.core.plans.readiness import (
    Observation,
    Readiness,
    ReadinessState,
    WaitVerdict,
    awaited_positions,
    startup_of,
    wait_verdict,
    write_step,
)
from execution.engine.leased_saga import WorkerContext
from execution.engine.readiness import is_followed, observe_readiness
from execution.store.commands import registry
from execution.store.connection import Connection

_POLL_MIN_S: Final = 0.5
_POLL_MAX_S: Final = 5.0
_UNREADABLE_GRACE_MS: Final = 120_000
"""One failed read at the deadline, as just after a restart, should not roll back a change that works."""
_UNREADABLE: Final = Readiness(ReadinessState.PENDING, "Remit could not read its state.")


@dataclass(frozen=True, slots=True)
class Holdup:
    """The call at `position` is not ready. Unless it `is_final`, the plan checks again after `poll_s`."""

    position: int
    seen: Observation
    is_final: bool
    poll_s: float


async def find_holdup(env: WorkerContext, group: Command, progress: Progress, newest: SagaState) -> Holdup | None:
    """Check the calls that the plan waits for after `newest`, which has succeeded. Return None if it may go on.

    An undo is waited for too, but the next undo runs even if it does not become ready.
    """
    if not is_followed(env, newest):
        return None
    awaited = await env.store.hot(partial(_awaited_calls, group, progress, newest))
    began_ms = newest.root.completed_at_ms or 0
    holdup = None
    for position, (call, wait_s) in awaited.items():
        found = await observe_readiness(env, call)
        now_ms = env.clock.now_ms()
        deadline_ms = began_ms + wait_s * 1000
        if isinstance(found, CannotTell):
            found = Observation(_UNREADABLE, now_ms)
            deadline_ms += _UNREADABLE_GRACE_MS
        verdict = wait_verdict(found, now_ms, deadline_ms)
        poll_s = min(max((now_ms - began_ms) / 10_000, _POLL_MIN_S), _POLL_MAX_S)
        if verdict is WaitVerdict.GIVE_UP and not call.root.is_undo:
            return Holdup(position, found, True, poll_s)
        if verdict is WaitVerdict.WAIT:
            holdup = holdup or Holdup(position, found, False, poll_s)
    return holdup


def _awaited_calls(
    group: Command, progress: Progress, newest: SagaState, conn: Connection
) -> dict[int, tuple[SagaState, int]]:
    """Return each call with its time limit. Of two calls on one object, only the later one can still become ready."""
    if progress.undos:
        calls = {progress.newest_undo: newest}
    else:
        positions = awaited_positions(group, len(progress.calls))
        calls = {each: registry.load_saga(conn, progress.calls[each - 1]) for each in positions}
    by_object = {}
    for position, call in calls.items():
        if (startup := startup_of(call)) and startup.wait_s:
            by_object[write_step(call).external_resource_id] = position, (call, startup.wait_s)
    return dict(by_object.values())
