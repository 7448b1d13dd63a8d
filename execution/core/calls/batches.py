"""What the journal knows about a write that is made in batches.

Each batch is one attempt of the command's only step. Until the last one, an attempt's receipt says how far the write
has come, and does not count as the step's result.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from itertools import takewhile
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.calls.attachments import full_receipt
from execution.core.calls.check_fields import PreviewData
from execution.core.command import Attempt, Command, SagaState, parse_receipt
from execution.core.events import canonical
from execution.core.outcomes import Absent, Landed, Receipt
from execution.core.states import AttemptSettlement, CommandKind, EffectClass, Phase

BATCH: Final = ErrorCode.BATCH
"""The code of an attempt whose response was a report of progress."""
STOPPED_EARLY: Final = ErrorCode.STOPPED_EARLY
"""The error code of a command that ended after some of its batches. Its step's code is the cause."""
BATCHES_IN_PLAN: Final = "batches_in_plan"
BATCHES_IN_PLAN_MESSAGE: Final = (
    "A change in batches, or its undo, cannot be part of a plan, because it can stop halfway. Propose it by itself."
)
_LEFT_FOR_LATER: Final = "left_for_later"
_PROGRESS: Final = "remit_progress"


@dataclass(frozen=True, slots=True, kw_only=True)
class Progress:
    """How far a write in batches has come. It is never erased, so it must not contain the system's content.

    Attributes:
        batches: How many batches the system has committed.
        done: How many objects those have dealt with.
        total: How many are expected in all.
        unit: What they are, as a plural noun such as `rows`.
        wait_s: How long to wait before the next batch.
        waiting_for: Completes "It is waiting for", if the system holds the write up.
        pace: A few numbers that the next batch needs, such as its size.
    """

    batches: int
    done: int
    total: int
    unit: str
    wait_s: float = 0.0
    waiting_for: str = ""
    pace: dict[str, Any] = field(default_factory=dict)


def with_progress(receipt: Receipt, progress: Progress) -> Receipt:
    """Mark a receipt as that of an unfinished write."""
    return replace(receipt, data={**receipt.data, _PROGRESS: canonical(asdict(progress))})


def without_progress(receipt: Receipt) -> Receipt:
    """Return the result that stands if no more batches are sent."""
    return replace(receipt, data={name: value for name, value in receipt.data.items() if name != _PROGRESS})


def progress_in(receipt: Receipt | None) -> Progress | None:
    """Return the progress that a receipt reports, or None if it is a final result."""
    if receipt is None or _PROGRESS not in receipt.data:
        return None
    return Progress(**json.loads(str(receipt.data[_PROGRESS])))


def reported_progress(outcome: object) -> Receipt | None:
    """Return the receipt of a response or lookup that reports progress. An unfinished write counts as absent."""
    receipt = outcome.receipt if isinstance(outcome, Landed | Absent) else None
    return receipt if receipt is not None and _PROGRESS in receipt.data else None


def is_batch(attempt: Attempt) -> bool:
    """Whether the attempt's receipt reports progress."""
    return attempt.code == BATCH and attempt.settlement is AttemptSettlement.LANDED


def since_last_batch(attempts: Sequence[Attempt]) -> tuple[Attempt, ...]:
    """Return the attempts at the current batch. For any other write, that is all of them."""
    for index in reversed(range(len(attempts))):
        if is_batch(attempts[index]):
            return tuple(attempts[index + 1 :])
    return tuple(attempts)


def last_batch_receipt(saga: SagaState) -> Receipt | None:
    """Return the furthest report. A delayed request can make a batch after later attempts could not."""
    reports = (parse_receipt(each.receipt or "") for each in reversed(saga.attempts) if is_batch(each))
    newest = next(reports, None)
    if newest is None:
        return None
    count = batches_in(newest)
    return max((newest, *takewhile(lambda each: batches_in(each) >= count, reports)), key=batches_in)


def batches_in(receipt: Receipt | None) -> int:
    """Return how many batches a report of progress counts."""
    progress = progress_in(receipt)
    return progress.batches if progress else 0


def recorded_progress(saga: SagaState) -> Progress | None:
    """Return how far the journal knows the write to have come."""
    return progress_in(last_batch_receipt(saga))


def runs_in_batches(saga: SagaState) -> bool:
    """Whether the command's preview has announced batches."""
    checks = (row.receipt for row in saga.members if row.kind is CommandKind.GATE and row.receipt)
    return any(PreviewData.of(full_receipt(saga, parse_receipt(each)).data).is_in_batches for each in checks)


def is_amid_batches(saga: SagaState) -> bool:
    """Whether a write in batches has begun and not ended. Its phase cannot tell, because it changes with each batch."""
    if saga.root.is_terminal or not runs_in_batches(saga):
        return False
    return saga.root.phase is Phase.POST_PIVOT or any(map(is_batch, saga.attempts))


def has_stopped_early(root: Command) -> bool:
    """Whether the command has ended with only some of its batches made."""
    return root.error_code == STOPPED_EARLY


def has_left_some_for_later(undo: SagaState) -> bool:
    """Whether the result of an undo in batches says that another undo can restore more."""
    steps = (row.receipt for row in undo.members if row.kind is CommandKind.STEP and row.receipt)
    return any(full_receipt(undo, parse_receipt(each)).data.get(_LEFT_FOR_LATER) for each in steps)


SKIPPED_SOME: Final = ErrorCode.SKIPPED_SOME
"""The error code of a command that ran to its end but left rows out. Unlike the result, it is never erased."""
SHORTFALL: Final = "remit_shortfall"
"""The key in the result's data that has the fields of `Shortfall`."""
_SKIPPED: Final = "skipped"


@dataclass(frozen=True, slots=True, kw_only=True)
class Shortfall:
    """The part of an approved change that did not happen.

    Attributes:
        outcome: Follows the command's name, as in "left 3 of the 500 chosen rows in place".
        advice: What the agent can do about it.
        is_total: Nothing was changed at all.
    """

    outcome: str = "skipped a part of the approved change"
    advice: str = ""
    is_total: bool = False


def has_skipped_some(root: Command) -> bool:
    """Whether the command has made its last batch without making the whole approved change."""
    return root.error_code == SKIPPED_SOME


def shortfall_of(saga: SagaState) -> Shortfall | None:
    """Return what the command's result says that it has left out, if anything."""
    receipts = (row.receipt for row in saga.members if row.effect_class is EffectClass.PIVOT and row.receipt)
    for receipt in receipts:
        data: Mapping[str, Any] = full_receipt(saga, parse_receipt(receipt)).data
        if isinstance(fields := data.get(SHORTFALL), dict):
            return Shortfall(**fields)
        if data.get(_SKIPPED) and runs_in_batches(saga):  # releases up to 0.8.0 recorded only this count
            return Shortfall()
    if has_skipped_some(saga.root):  # its result was erased
        return Shortfall()
    return None
