"""Cancels what an undo's triggers do besides reversing the write."""

from __future__ import annotations

from collections.abc import Sequence

from adapters.database.preview.trigger_scope import TriggerScope
from adapters.database.rows.changes import RowChange
from adapters.database.rows.display import PARTS_MAX, joined
from adapters.database.side_effects.model import Counts, TableEffect
from adapters.database.side_effects.observer import Observer
from adapters.database.side_effects.unreversed import TriggerComparison, not_reversed


def cancellation_note(scope: TriggerScope) -> str:
    """Return the sentence for the page of an undo whose triggers can write to other rows."""
    if not (scope.tables or scope.unknown):
        return ""
    where = "" if scope.unknown else f" in {joined(sorted(scope.tables))}"
    return (
        f"If triggers change a value{where} without reversing what the command did, Remit rolls "
        "the undo back. Timestamps, version counters and added rows stay."
    )


async def cancel_unreversed(observer: Observer, comparison: TriggerComparison) -> tuple[list[TableEffect], str]:
    """Return the undo's remaining side effects, and a sentence on the cancelled ones. Raises Rejected."""
    effects = await observer.side_effects(comparison.own_changes, Counts())
    comparison.require_readable(effects)
    updates = comparison.cancellations(effects)
    if not updates:
        return effects, ""
    raise not_reversed(_columns(updates))


def _columns(updates: Sequence[RowChange]) -> str:
    return joined(sorted({f"{each.table.label}.{name}" for each in updates for name in each.written})[:PARTS_MAX])
