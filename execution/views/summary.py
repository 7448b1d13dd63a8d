"""Reduces a saga's rows to one state and lists of steps. Unknown outcomes take precedence, then blockers."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from execution.admission.history import ObjectState, _saved_unpublished_article
from execution.core import nested
from execution.core.command import Command, Review, SagaState
from execution.core.decisions.stale_gates import is_overtaken
from execution.core.definition import CheckGate, SagaDefinition
from execution.core.saga_outcome import StepOutcome, step_outcome, was_never_tried
from execution.core.states import (
    CANCELLED,
    IN_DOUBT,
    NOT_RUN,
    SKIPPED,
    ApprovalState,
    Blocker,
    CommandKind,
    EffectClass,
    ReviewKind,
    State,
    Verdict,
)
from execution.ports import Ports

_BLOCKING: Final = (
    Blocker.HELD,
    Blocker.AWAITING_APPROVAL,
    Blocker.AWAITING_AUTHORIZATION,
    Blocker.LOCKED,
    Blocker.AWAITING_TURN,
    Blocker.SCHEDULED,
)

_CALLED_OFF: Final = frozenset({"cancelled", "superseded", "withdrawn", "revoked"})


@dataclass(frozen=True, slots=True, kw_only=True)
class SagaSummary:
    """The summary of a saga.

    word: the state shown.
    proven: the pivot's effect was read back. unproven: it may have taken effect.
    live: it is proven, and no later command has replaced it.
    overtaken: gates that were never passed, because the pivot had already taken effect.
    ruled: every open review has a ruling that the worker has yet to apply.
    """

    word: str
    proven: bool
    live: bool
    done: bool
    unknown: tuple[str, ...]
    review: tuple[str, ...]
    succeeded: tuple[str, ...]
    remaining: tuple[str, ...]
    given_up: tuple[str, ...]
    overtaken: tuple[str, ...]
    pivot: Command | None
    unproven: bool
    ruled: bool


def summarize_saga(
    saga: SagaState, definition: SagaDefinition[Ports] | None, standing: ObjectState | None
) -> SagaSummary:
    """Summarize a saga."""
    own = _steps_and_compensations(saga)
    forward = [row for row in own if row.compensates is None]
    pivot = next((row for row in forward if row.effect_class is EffectClass.PIVOT), None)
    open_reviews = [review for review in saga.reviews if review.closed_at_ms is None]
    unfinished = [row for row in forward if not row.is_terminal]
    proven = pivot is not None and pivot.state is State.SUCCESS and pivot.verified_at_ms is not None
    takes_down = definition is not None and definition.takes_down
    checks = _precondition_names(definition)
    return SagaSummary(
        word=_overall_state(saga),
        proven=proven,
        live=proven and not takes_down and not _saved_without_publishing(saga) and not is_replaced(saga, standing),
        done=saga.root.is_terminal and not open_reviews and not saga.is_removing_duplicate,
        unknown=_names_of_matching_steps(own, lambda row: row.state in IN_DOUBT and not row.is_pending),
        review=_names_of_matching_steps(own, lambda row: _is_in_review(saga, row)),
        succeeded=_names_of_matching_steps(forward, lambda row: _has_run(saga, row) and row.command_type not in checks),
        remaining=() if saga.root.is_terminal else _names_of_matching_steps(unfinished, lambda row: True),
        given_up=_names_of_matching_steps(
            forward, lambda row: nested.blocks_pivot(saga, row) and not is_overtaken(saga.root, row)
        ),
        overtaken=_names_of_matching_steps(forward, lambda row: is_overtaken(saga.root, row)),
        pivot=pivot,
        unproven=pivot is not None and not pivot.is_terminal and step_outcome(saga, pivot).is_unconfirmed,
        ruled=(bool(open_reviews) or saga.is_removing_duplicate)
        and all(review.verdict is not None for review in open_reviews),
    )


def _has_run(saga: SagaState, row: Command) -> bool:
    return row.state is State.SUCCESS and step_outcome(saga, row) is not StepOutcome.SKIPPED


def _saved_without_publishing(saga: SagaState) -> bool:
    """Whether the command saved its object without making it public."""
    return any(row.state is State.SUCCESS and _saved_unpublished_article(row) for row in saga.members)


def _precondition_names(definition: SagaDefinition[Ports] | None) -> set[str]:
    """Return the checks of a custom intent. They are named after their failure, as in REFUND_NOT_PAID."""
    if definition is None:
        return set()
    prefix = f"{definition.name.partition('.')[0]}_"
    return {part.name for part in definition.parts if isinstance(part, CheckGate) and part.name.startswith(prefix)}


def shown_state(root: Command, row: Command) -> str:
    """Return the state to show for a step or gate. One that never started is not shown as failed."""
    if row.is_pending:
        return State.RUNNING
    if row.is_skipped:
        return SKIPPED
    if row.state is not State.FAILED or not was_never_tried(row):
        return row.state
    if row.kind is CommandKind.GATE and row.started_at_ms is not None:
        return CANCELLED if root.ending in _CALLED_OFF or is_overtaken(root, row) else row.state
    return NOT_RUN


def shown_error(saga: SagaState, row: Command) -> str | None:
    """A step that was ruled to have happened keeps the code that led to its review, which is no error any more."""
    if row.is_pending or row.is_skipped:
        return None
    if row.state is State.SUCCESS and any(_was_settled_by(review, row) for review in saga.reviews):
        return None
    return row.error_code


def _was_settled_by(review: Review, row: Command) -> bool:
    is_about_code = review.command_id == row.command_id and review.cause == row.error_code
    return is_about_code and review.verdict == Verdict.PRESENT


def is_replaced(saga: SagaState, standing: ObjectState | None) -> bool:
    """Whether another command has since changed the object."""
    return standing is not None and standing.root_id != saga.root.command_id


def describe_later_change(saga: SagaState, standing: ObjectState | None, past: str = "published") -> str | None:
    """Describe what another command has since done to the object."""
    if standing is None or not is_replaced(saga, standing):
        return None
    if standing.saved_as:
        return f"Version {standing.version} was saved since, and is not public."
    if not standing.live:
        return "It was withdrawn since."
    past = "published" if _saved_without_publishing(saga) else past
    if saga.root.external_resource_id is not None:
        return "A later command has changed the same object."
    again = standing.version == saga.root.object_version
    return f"It was {past} again since." if again else f"Version {standing.version} was {past} since."


def is_pivot_running(saga: SagaState, now_ms: int) -> bool:
    """Whether a live worker is sending or verifying the pivot, and none of its responses has been lost."""
    root = saga.root
    pivot = next((row for row in saga.members if row.effect_class is EffectClass.PIVOT), None)
    if pivot is None or pivot.state is not State.RUNNING or (root.lease_until_ms or 0) <= now_ms:
        return False
    unanswered = saga.open_attempts(pivot.command_id)
    return all(attempt.lease_epoch == root.lease_epoch and attempt.code is None for attempt in unanswered)


def _is_in_review(saga: SagaState, row: Command) -> bool:
    """A finished step of a failed nested saga also counts, while its review holds the parent."""
    holding = (ReviewKind.NESTED_SAGA_FAILED, ReviewKind.COMPENSATION_FAILED) if saga.root.ending is None else ()
    asked = any(r.command_id == row.command_id and r.kind in holding and not r.closed_at_ms for r in saga.reviews)
    return asked or row.state in (State.NEEDS_REVIEW, State.CONFLICT)


def _steps_and_compensations(saga: SagaState) -> list[Command]:
    """Return the steps and their compensations, without removals of duplicates."""
    return [row for row in saga.members if not row.removes]


def _names_of_matching_steps(
    rows: list[Command] | tuple[Command, ...], wanted: Callable[[Command], bool]
) -> tuple[str, ...]:
    return tuple(row.command_type for row in rows if wanted(row))


def _overall_state(saga: SagaState) -> str:
    """Return the state to show."""
    root, states = saga.root, {row.state for row in _steps_and_compensations(saga) if not row.is_pending}
    if root.is_terminal:
        return root.state
    if State.RECONCILING in states:
        return State.RECONCILING
    if State.OUTCOME_UNKNOWN in states:
        return State.OUTCOME_UNKNOWN
    if root.state is State.NEEDS_REVIEW or any(_is_in_review(saga, row) for row in _steps_and_compensations(saga)):
        return State.NEEDS_REVIEW
    if root.state is State.COMPENSATING:
        return Blocker.HELD if Blocker.HELD in root.blocked_by else State.COMPENSATING
    for blocker in _BLOCKING:
        if blocker in root.blocked_by and not (blocker is Blocker.AWAITING_APPROVAL and _is_approval_decided(saga)):
            return blocker
    if State.RETRY_PENDING in states:
        return State.RETRY_PENDING
    return Blocker.FINDING_OPEN if Blocker.FINDING_OPEN in root.blocked_by else root.state


def _is_approval_decided(saga: SagaState) -> bool:
    """Whether the approval was decided, even if the worker has not acted on that yet."""
    answered = bool(saga.approvals) and saga.approvals[-1].state is not ApprovalState.PENDING
    return answered or saga.root.ending is not None
