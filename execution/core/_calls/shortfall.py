"""What a write in batches has left out, although it ran to its end."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from execution.core._calls.attachments import full_receipt
from execution.core._calls.batches import runs_in_batches
from execution.core.command import Command, SagaState, parse_receipt
from execution.core.states import EffectClass

SKIPPED_SOME: Final = "skipped_some"
"""The error code of such a command. Unlike the result, it is never erased, and queries can find it."""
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
