"""Rules for steps whose outcome is unknown only because the journal was restored.

Such a step has only placeholder attempts (`execution.engine.after_restore`), which never become quiescent. Waiting
would prove nothing, so its review opens after one lookup, and an operator can rule on a restore's reviews together.
A step that compares readings of its objects needs no review if they show that it has not run.
"""

from dataclasses import replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.command import Attempt, Command, Review, SagaState
from execution.core.decisions.apply import RULED_ABSENT, action_of
from execution.core.definition import SagaDefinition
from execution.core.plans.groups import RESTORED
from execution.core.states import (
    IN_DOUBT,
    AttemptCause,
    AttemptSettlement,
    CommandKind,
    EffectClass,
    ResendPolicy,
    ReviewKind,
)
from execution.core.unit_of_work import UnitOfWork

STATE_CHANGED: Final = ErrorCode.STATE_CHANGED
"""The code of a lookup that finds the objects neither as the approver saw them nor as the write would leave them."""
STATE_NOT_RECORDED: Final = ErrorCode.STATE_NOT_RECORDED
"""The code of a lookup that has no earlier reading, or no present one, to compare."""
LOOKUP_NEEDS_RESULT: Final = ErrorCode.LOOKUP_NEEDS_RESULT
"""The lookup follows an ID from the write's response, which was lost."""
NOTHING_CHANGED: Final = "nothing_changed"
"""Why Remit closed the review of a restored plan that still needs its approval."""
_READ_UNCHANGED: Final = "read_unchanged"


def asks_whether_it_ran(review: Review) -> bool:
    """Whether the review is open, and is about a write or a plan that may have taken effect."""
    return review.closed_at_ms is None and (review.kind is ReviewKind.OUTCOME_UNKNOWN or review.cause == RESTORED)


def open_placeholders(saga: SagaState, command_id: str) -> list[Attempt]:
    """Return the step's placeholder attempts that are not settled."""
    return [attempt for attempt in saga.open_attempts(command_id) if attempt.cause is AttemptCause.RECOVERY]


def settle_placeholders(draft: UnitOfWork, command_id: str) -> None:
    """Settle the placeholders of a step whose objects show no write that the journal lacks."""
    for attempt in open_placeholders(draft.saga, command_id):
        settled = replace(attempt, settlement=AttemptSettlement.QUIET, settled_at_ms=draft.now_ms, code=_READ_UNCHANGED)
        draft.put_attempt(settled)


def is_restored(saga: SagaState, command_id: str) -> bool:
    """Whether the step has placeholder attempts and no others."""
    attempts = saga.attempts_of(command_id)
    return bool(attempts) and all(attempt.cause is AttemptCause.RECOVERY for attempt in attempts)


def awaits_earlier_lookup(saga: SagaState, row: Command) -> bool:
    """Whether an earlier step is still being looked up, so that its receipt may yet appear."""
    return any(other.state in IN_DOUBT and other.position < row.position for other in saga.members)


def settle_followers(draft: UnitOfWork, definition: SagaDefinition[Any], absent: Command) -> None:
    """If a restored pivot was ruled absent, settle the placeholders of the steps that cannot have run without it.

    A step that must not be repeated keeps its placeholder and its own review.
    """
    if absent.effect_class is not EffectClass.PIVOT or not is_restored(draft.saga, absent.command_id):
        return
    followers = {absent.command_type}
    for part in definition.parts:
        if followers.intersection(definition.requirements(part.name)):
            followers.add(part.name)
    for row in draft.saga.members:
        is_follower = row.kind is CommandKind.STEP and row.command_type in followers and not row.is_terminal
        if not is_follower or row.effect_class is not EffectClass.RETRYABLE or row.human_review_required:
            continue
        if (
            is_restored(draft.saga, row.command_id)
            and action_of(definition, draft.saga, row).repeat is not ResendPolicy.NEVER
        ):
            for attempt in draft.saga.open_attempts(row.command_id):
                settled = replace(
                    attempt, settlement=AttemptSettlement.QUIET, settled_at_ms=draft.now_ms, code=RULED_ABSENT
                )
                draft.put_attempt(settled)
