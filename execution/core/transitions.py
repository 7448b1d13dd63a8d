"""The state transition table. A transition that is not listed raises `IllegalTransition`, which is always a bug.

Each transition is journaled as an event named after its `Trigger`, so replaying a command's events must give the state
in the registry.

Admission runs from RECEIVED to QUEUED in one transaction. Roots and gates send nothing, so they run from QUEUED to
RUNNING in one. A FAILED saga with completed steps moves to COMPENSATING in the same transaction, or it would look
finished.

Blockers never move a command out of RUNNING, OUTCOME_UNKNOWN or RECONCILING. QUEUED and RETRY_PENDING can be given up
only if no attempt is unproven; otherwise DOUBT_REMAINS leads back to reconciliation.

A write in batches returns to QUEUED after each one. If a later batch is given up, those before it are its result.
"""

from collections.abc import Iterable, Mapping
from enum import StrEnum
from types import MappingProxyType
from typing import Final

from execution.core.states import State as S


class Trigger(StrEnum):
    """The cause of a state transition."""

    VALIDATION_STARTED = "VALIDATION_STARTED"
    POLICY_REFUSED = "POLICY_REFUSED"
    COMMAND_AUTHORIZED = "COMMAND_AUTHORIZED"
    ENQUEUED = "ENQUEUED"
    CLAIMED = "CLAIMED"
    STARTED = "STARTED"
    FENCED = "FENCED"
    FENCE_REFUSED = "FENCE_REFUSED"
    LEASE_LOST = "LEASE_LOST"
    ADOPTED = "ADOPTED"
    SKIPPED = "SKIPPED"
    FOUND_FOREIGN = "FOUND_FOREIGN"
    VERSION_DIFFERS = "VERSION_DIFFERS"
    NOT_APPLIED = "NOT_APPLIED"
    SUCCEEDED = "SUCCEEDED"
    REFUSED = "REFUSED"
    OUTCOME_LOST = "OUTCOME_LOST"
    INCARNATION_CHANGED = "INCARNATION_CHANGED"
    PROBING = "PROBING"
    FOUND_PRESENT = "FOUND_PRESENT"
    FOUND_ABSENT = "FOUND_ABSENT"
    REPEATABLE = "REPEATABLE"
    STILL_UNKNOWN = "STILL_UNKNOWN"
    ABANDONED = "ABANDONED"
    DOUBT_REMAINS = "DOUBT_REMAINS"
    DUE = "DUE"
    GIVEN_UP = "GIVEN_UP"
    PERSON_NEEDED = "PERSON_NEEDED"
    UNWIND_STARTED = "UNWIND_STARTED"
    UNWOUND = "UNWOUND"
    RULED_PRESENT = "RULED_PRESENT"
    RULED_ABSENT = "RULED_ABSENT"
    RULED_ABANDON = "RULED_ABANDON"
    RULED_CONTINUE = "RULED_CONTINUE"
    RULED_ACCEPT = "RULED_ACCEPT"
    RULED_COMPENSATE = "RULED_COMPENSATE"
    ANSWERED_LATE = "ANSWERED_LATE"
    BATCH_ENDED = "BATCH_ENDED"
    STOPPED_EARLY = "STOPPED_EARLY"
    LANDED_LATE = "LANDED_LATE"


T = Trigger
_DOUBT: Final[Mapping[Trigger, S]] = {T.INCARNATION_CHANGED: S.OUTCOME_UNKNOWN}

TRANSITIONS: Final[Mapping[S, Mapping[Trigger, S]]] = MappingProxyType(
    {
        S.RECEIVED: {T.VALIDATION_STARTED: S.VALIDATING},
        S.VALIDATING: {T.COMMAND_AUTHORIZED: S.AUTHORIZED, T.POLICY_REFUSED: S.FAILED},
        S.AUTHORIZED: {T.ENQUEUED: S.QUEUED, T.GIVEN_UP: S.FAILED, **_DOUBT},
        S.QUEUED: {T.CLAIMED: S.DISPATCHING, T.GIVEN_UP: S.FAILED, T.DOUBT_REMAINS: S.OUTCOME_UNKNOWN, **_DOUBT},
        S.DISPATCHING: {
            T.STARTED: S.RUNNING,
            T.FENCED: S.RUNNING,
            T.FENCE_REFUSED: S.QUEUED,
            T.LEASE_LOST: S.QUEUED,
            T.ADOPTED: S.SUCCESS,
            T.SKIPPED: S.SUCCESS,
            T.FOUND_FOREIGN: S.CONFLICT,
            T.VERSION_DIFFERS: S.CONFLICT,
            T.NOT_APPLIED: S.RETRY_PENDING,
            **_DOUBT,
        },
        S.RUNNING: {
            T.SUCCEEDED: S.SUCCESS,
            T.NOT_APPLIED: S.RETRY_PENDING,
            T.REFUSED: S.FAILED,
            T.VERSION_DIFFERS: S.CONFLICT,
            T.OUTCOME_LOST: S.OUTCOME_UNKNOWN,
            T.BATCH_ENDED: S.QUEUED,
            **_DOUBT,
        },
        S.RETRY_PENDING: {T.DUE: S.QUEUED, T.GIVEN_UP: S.FAILED, T.DOUBT_REMAINS: S.OUTCOME_UNKNOWN, **_DOUBT},
        S.OUTCOME_UNKNOWN: {T.PROBING: S.RECONCILING},
        S.RECONCILING: {
            T.FOUND_PRESENT: S.SUCCESS,
            T.FOUND_ABSENT: S.RETRY_PENDING,
            T.REPEATABLE: S.RETRY_PENDING,
            T.ABANDONED: S.FAILED,
            T.FOUND_FOREIGN: S.CONFLICT,
            T.VERSION_DIFFERS: S.CONFLICT,
            T.STILL_UNKNOWN: S.OUTCOME_UNKNOWN,
            T.BATCH_ENDED: S.QUEUED,
            T.PERSON_NEEDED: S.NEEDS_REVIEW,
            **_DOUBT,
        },
        S.CONFLICT: {T.PERSON_NEEDED: S.NEEDS_REVIEW},
        S.FAILED: {
            T.PERSON_NEEDED: S.NEEDS_REVIEW,
            T.UNWIND_STARTED: S.COMPENSATING,
            T.STOPPED_EARLY: S.SUCCESS,
            T.LANDED_LATE: S.SUCCESS,
        },
        S.COMPENSATING: {T.UNWOUND: S.COMPENSATED, T.PERSON_NEEDED: S.NEEDS_REVIEW, T.LANDED_LATE: S.SUCCESS},
        S.NEEDS_REVIEW: {
            T.RULED_PRESENT: S.SUCCESS,
            T.RULED_ACCEPT: S.SUCCESS,
            T.RULED_ABSENT: S.RETRY_PENDING,
            T.RULED_ABANDON: S.FAILED,
            T.RULED_CONTINUE: S.QUEUED,
            T.RULED_COMPENSATE: S.COMPENSATING,
            T.ANSWERED_LATE: S.OUTCOME_UNKNOWN,
        },
        S.SUCCESS: {},
        S.COMPENSATED: {T.LANDED_LATE: S.SUCCESS},
    }
)


class IllegalTransition(AssertionError):
    """Code requested a transition that is not in the table. This is a bug."""


def next_state(state: S, trigger: Trigger) -> S:
    """Return the next state, or raise `IllegalTransition`."""
    try:
        return TRANSITIONS[state][trigger]
    except KeyError:
        raise IllegalTransition(f"{trigger} cannot happen in {state}") from None


def replay_transitions(triggers: Iterable[Trigger], start: S = S.RECEIVED) -> S:
    """Return the state reached by a sequence of transitions."""
    state = start
    for trigger in triggers:
        state = next_state(state, trigger)
    return state


def state_diagram() -> str:
    """Return the table as a Mermaid state diagram."""
    arrows: dict[tuple[S, S], list[str]] = {}
    for state, moves in TRANSITIONS.items():
        for trigger, target in moves.items():
            arrows.setdefault((state, target), []).append(trigger.value.lower())
    lines = ["stateDiagram-v2", "    [*] --> RECEIVED"]
    lines += [f"    {a} --> {b}: {', '.join(names)}" for (a, b), names in arrows.items()]
    lines += [f"    {state} --> [*]" for state in (S.SUCCESS, S.FAILED, S.COMPENSATED)]
    return "\n".join(lines)
