"""Says when a person can end a saga after its pivot, and keep what is done.

Recovery after the pivot normally goes forward. But the later steps of an author's own saga are often its purpose, such
as the remaining payouts, so a person must be able to end them. That is allowed only while the saga stands still.
Otherwise a cancellation that lost its race against the pivot could split a transfer.

`decisions.stopping` ends such a saga.
"""

import json
from typing import Final

from execution.core.calls.batches import has_stopped_early, runs_in_batches
from execution.core.command import Command, Review, SagaState, parse_params
from execution.core.next_action import UNSTARTED, WAITING
from execution.core.root_kinds import Role
from execution.core.states import Blocker, CommandKind, EffectClass, Phase, ReviewKind

STOPPING: Final = "stopping"
"""The root's `ending` from the request to stop until every sent write is settled."""
KEEP_DONE: Final = "keep_done"
"""Marks a signed cancellation, and its event, as a request to stop without a rollback."""
AFTER: Final = "after"
"""The key under which a signed hold and its event name the step after which the saga pauses (`pause_points`)."""
HOLDS_STEPS: Final = "holds_remaining_steps"
"""Marks the facts of a review of a withdrawn approval, if the steps after the pivot wait for its ruling."""
_STANDSTILLS: Final = frozenset(
    {Blocker.HELD, Blocker.AWAITING_AUTHORIZATION, Blocker.AWAITING_APPROVAL, Blocker.SCHEDULED}
)


def is_stopping(root: Command) -> bool:
    """Whether a person has stopped the saga, and it has not ended yet."""
    return root.ending == STOPPING


def is_own_saga(root: Command) -> bool:
    """Whether it runs an author's intent by itself, unlike an article's steps, provisioning, a plan or an undo."""
    has_intent = "arguments" in parse_params(root.params).get("plan", {})
    return has_intent and root.role is Role.STANDALONE and not root.is_undo


def has_steps_to_stop(saga: SagaState) -> bool:
    """Whether an author's own saga is past its pivot, and a step after the pivot has not ended."""
    root = saga.root
    if root.is_terminal or root.phase is not Phase.POST_PIVOT:
        return False
    if not is_own_saga(root):
        return False
    steps = [row for row in saga.members if row.kind is CommandKind.STEP]
    return steps[-1].effect_class is not EffectClass.PIVOT and any(not row.is_terminal for row in steps)


def can_stop_here(saga: SagaState) -> bool:
    """Whether a request to stop and keep what is done would be accepted now."""
    if not has_steps_to_stop(saga) or is_stopping(saga.root):
        return False
    # Only a restore lets a nested saga's rollback outlast the pivot. A stop would leave that rollback unfinished.
    rollbacks = (row for row in saga.members if row.kind is CommandKind.COMPENSATION and not row.removes)
    return all(row.is_terminal for row in rollbacks) and _stands_still(saga)


def _stands_still(saga: SagaState) -> bool:
    if saga.root.blocked_by & _STANDSTILLS or awaits_ruling_on_withdrawal(saga):
        return True
    unfinished = [row for row in saga.members if row.kind is CommandKind.STEP and not row.is_terminal]
    if any(row.state in WAITING for row in unfinished):
        return True
    # Other reviews are findings, which hold up only a stuck step or an irreversible one.
    next_step = unfinished[0]
    reviews = [review for review in saga.reviews if review.closed_at_ms is None]
    if not reviews or next_step.state not in UNSTARTED:
        return False
    is_stuck = any(review.command_id == next_step.command_id and review.kind is ReviewKind.STUCK for review in reviews)
    return is_stuck or next_step.effect_class is EffectClass.IRREVERSIBLE


def holds_remaining_steps(saga: SagaState, review: Review) -> bool:
    """Whether the review is about a withdrawn approval, and steps are waiting for its ruling."""
    if review.closed_at_ms is not None or review.kind is not ReviewKind.LATE_FACT:
        return False
    return HOLDS_STEPS in json.loads(review.facts) and has_steps_to_stop(saga) and not is_stopping(saga.root)


def awaits_ruling_on_withdrawal(saga: SagaState) -> bool:
    """Whether the approval was withdrawn after the pivot, and nobody has decided yet if the remaining steps run."""
    return any(holds_remaining_steps(saga, review) for review in saga.reviews)


def was_stopped_here(saga: SagaState) -> bool:
    """Whether the saga has ended with only some of its steps, because a person stopped it."""
    return has_stopped_early(saga.root) and not runs_in_batches(saga)
