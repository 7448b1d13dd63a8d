"""What a step's attempts show about its effect. Both the decisions and the outcome of a step build on this."""

from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.calls.batches import BATCH
from execution.core.command import Command, SagaState, parse_receipt
from execution.core.outcomes import FailureClass, Receipt
from execution.core.states import AttemptSettlement, State

REBASED: Final = ErrorCode.REBASED
"""The code of an attempt that was settled by a `rebase` ruling."""
RULED_PRESENT: Final = ErrorCode.RULED_PRESENT
"""The code of an attempt that an operator ruled to have taken effect, although nothing confirmed that."""
RULED_RECEIPT: Final = Receipt(resource_id="ruled", data={"ruled": True})


def is_ruled(receipt: Receipt) -> bool:
    """Whether an operator ruled the step present without a lookup, so that its object's ID is unknown."""
    return receipt.resource_id == RULED_RECEIPT.resource_id and bool(receipt.data.get("ruled"))


def rests_on_ruling(saga: SagaState, row: Command) -> bool:
    """Whether only an operator's word says that the step took effect."""
    if not row.receipt or row.verified_at_ms is not None or not is_ruled(parse_receipt(row.receipt)):
        return False
    attempts = saga.attempts_of(row.command_id)
    return not any(each.settlement is AttemptSettlement.LANDED and each.code != BATCH for each in attempts)


def landed_receipt(saga: SagaState, row: Command) -> Receipt | None:
    """Return the step's receipt, from its row or from an attempt that a late result settled."""
    if row.receipt:
        return parse_receipt(row.receipt)
    for attempt in saga.attempts:
        if attempt.code == BATCH:
            continue
        if attempt.command_id == row.command_id and attempt.settlement is AttemptSettlement.LANDED and attempt.receipt:
            return parse_receipt(attempt.receipt)
    return None


def is_refusal_unconfirmed(saga: SagaState, row: Command) -> bool:
    """Whether the step's last write got an error response and no lookup has confirmed yet that it had no effect."""
    in_review = row.state is State.NEEDS_REVIEW and row.error_class == FailureClass.UNKNOWN
    retrying = row.state in (State.RETRY_PENDING, State.DISPATCHING) and row.error_class == FailureClass.TRANSIENT
    return (in_review or retrying) and saga.refused_attempt(row.command_id) is not None
