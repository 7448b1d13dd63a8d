"""Marks a command whose write was made, but cost its object values that the page did not show."""

from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.calls.attachments import full_receipt
from execution.core.calls.read_back import LOST_VALUES
from execution.core.command import SagaState, parse_receipt
from execution.core.states import CommandKind

VALUES_LOST: Final = ErrorCode.VALUES_LOST
"""The error code of such a command. Unlike the result, it is never erased, and queries can find it."""


def has_lost_values(saga: SagaState) -> bool:
    """Whether the result of one of its steps reports such a loss."""
    receipts = (row.receipt for row in saga.members if row.kind is CommandKind.STEP and row.receipt)
    return any(LOST_VALUES in full_receipt(saga, parse_receipt(receipt)).data for receipt in receipts)
