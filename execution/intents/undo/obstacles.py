"""Finds a call of a plan that stays, and that has changed an object which the undo of an earlier call needs."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from execution.core.calls.readings import is_same_state
from execution.core.command import SagaState
from execution.core.plans.undo_projection import CallReadings
from execution.intents.undo.guard import load_call_readings
from execution.plans.snapshots import AS_LEFT, load_snapshots
from execution.store.connection import Connection
from execution.views.titles import command_title

_LISTED_MAX: Final = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class StandingCall:
    """A call whose effect stands. It `is_harmless` if it stays, but did not prevent a rollback."""

    position: int
    saga: SagaState
    has_undo: bool
    is_harmless: bool = False
    is_past_pivot: bool = False

    @property
    def name(self) -> str:
        return f"{self.position} ({command_title(self.saga)})"


def find_obstacle(conn: Connection, calls: Sequence[StandingCall]) -> str:
    """Return why the undo of these calls could not finish, or an empty string. The last call comes first."""
    if all(call.has_undo for call in calls):
        return ""
    readings = {call.position: load_call_readings(conn, call.saga.root) for call in calls}
    blocked = {}
    for index, call in enumerate(calls):
        if call.has_undo and (reason := _reason(conn, call, calls[:index][::-1], readings)):
            blocked[call.position] = reason
    if not blocked:
        return ""
    others = [call.saga.root.command_id for call in calls if call.has_undo and call.position not in blocked]
    advice = f" You can try its other calls one by one, starting with: {', '.join(others[:_LISTED_MAX])}."
    return next(iter(blocked.values())) + (advice if others else "")


def _reason(
    conn: Connection, call: StandingCall, later: Sequence[StandingCall], readings: dict[int, CallReadings]
) -> str:
    own = readings[call.position]
    staying = [each for each in later if not each.has_undo and _has_changed(readings[each.position])]
    same_system = [each for each in staying if readings[each.position].system == own.system]
    for each in same_system:
        if any(map(readings[each.position].displaces, own.after.values())):
            return _describe(each, call, "prevents")
    if not staying or (snapshots := load_snapshots(conn, call.saga.root)).at_end in ("", AS_LEFT):
        return ""
    undone = [each for each in later if each.has_undo]
    is_explained = any(readings[each.position].system == own.system for each in undone)
    suspects = same_system if is_explained else same_system or staying
    if undone:
        suspects = [each for each in suspects if not each.is_harmless]
    if snapshots.at_pivot == snapshots.at_end:
        suspects = [each for each in suspects if not each.is_past_pivot]
    if not suspects:
        return ""
    return _describe(suspects[0], call, "may prevent" if undone or suspects[1:] else "prevents")


def _has_changed(call: CallReadings) -> bool:
    return not (call.after and is_same_state(call.before, call.after))


def _describe(obstacle: StandingCall, call: StandingCall, verb: str) -> str:
    return f"Call {obstacle.name} cannot be undone, and it {verb} the undo of call {call.name}."
