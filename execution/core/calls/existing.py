"""Finds the steps that succeeded without a write, because their lookup found the effect already there."""

from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.calls.tools import SETS_STATE
from execution.core.command import Attempt, Command, SagaState, parse_params
from execution.core.root_kinds import UNDOES
from execution.core.states import AttemptSettlement, CommandKind, State

_REFUSED_BEFORE_WRITING: Final = (
    ErrorCode.ALREADY_EXISTS,
    ErrorCode.CONFLICT,
    ErrorCode.HTTP_409,
    ErrorCode.RATE_LIMITED,
    ErrorCode.NOT_AUTHENTICATED,
)
"""After any other error, the system may have made the object that the lookup then finds."""


def steps_found_existing(saga: SagaState) -> list[str]:
    """Return the names of those steps. What they found may be someone else's, so no undo may remove it."""
    if not saga.approvals:  # archiving removes them together with the attempts
        return []
    plan = parse_params(saga.root.params or "{}").get("plan", {})
    # Built-in intents and connectors find only what carries their own marker.
    if "arguments" not in plan or SETS_STATE in plan or UNDOES in plan:
        return []
    unwritten = (row for row in _successful_steps(saga) if all(map(_wrote_nothing, saga.attempts_of(row.command_id))))
    return [row.command_type.lower() for row in unwritten]


def was_already_there(saga: SagaState) -> bool:
    """Whether that holds for every step, so that the command has written nothing."""
    return 0 < len(steps_found_existing(saga)) == len(_successful_steps(saga))


def _successful_steps(saga: SagaState) -> list[Command]:
    steps = (row for row in saga.members if row.kind is CommandKind.STEP and row.compensates is None)
    return [row for row in steps if row.state is State.SUCCESS and not row.is_skipped]


def _wrote_nothing(attempt: Attempt) -> bool:
    if attempt.settlement is AttemptSettlement.REFUSED:
        return attempt.code in _REFUSED_BEFORE_WRITING
    return attempt.settlement is AttemptSettlement.UNSENT
