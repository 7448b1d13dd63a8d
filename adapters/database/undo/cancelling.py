"""Cancels what an undo's triggers do besides reversing the write."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from adapters.database.preview.trigger_scope import TriggerScope
from adapters.database.rows.changes import RowChange, by_table
from adapters.database.rows.display import PARTS_MAX, joined
from adapters.database.rows.hidden_errors import without_hidden_values
from adapters.database.side_effects.model import Counts, TableEffect
from adapters.database.side_effects.observer import Observer
from adapters.database.side_effects.unreversed import TriggerComparison, not_reversed
from adapters.database.undo.restoring import restore


def cancellation_note(scope: TriggerScope) -> str:
    """Return the sentence for the page of an undo whose triggers can write to other rows."""
    if not (scope.tables or scope.unknown):
        return ""
    where = "" if scope.unknown else f" in {joined(sorted(scope.tables))}"
    return (
        f"If triggers change a value{where} without reversing what the command did, Remit cancels that change or rolls "
        "the undo back. Timestamps, version counters and added rows stay."
    )


async def cancel_unreversed(observer: Observer, comparison: TriggerComparison) -> tuple[list[TableEffect], str]:
    """Return the undo's remaining side effects, and a sentence on the cancelled ones. Raises Rejected."""
    effects = await observer.side_effects(comparison.own_changes, Counts())
    comparison.require_readable(effects)
    updates = comparison.cancellations(effects)
    if not updates:
        return effects, ""
    tables = by_table(updates)
    for table, changes in tables.items():
        columns = (table.columns[name] for change in changes for name in change.written)
        if "update" not in table.rights or any("update" in column.denied for column in columns):
            raise not_reversed(_columns(changes))
    with without_hidden_values(tables, comparison.dialect.kind):
        await restore(observer.writer, [updates])
    first = {effect.table.root: effect for effect in effects}
    later = await observer.side_effects(comparison.own_changes, Counts())
    effects = [_without_cancelled(first.get(each.table.root), each) for each in later]
    effects = [each for each in effects if each.counts or each.is_truncated or each.may_have_more]
    comparison.require_readable([each for each in effects if each.table.root not in first])
    if remaining := comparison.cancellations(effects):
        raise not_reversed(_columns(remaining))
    return effects, f"Remit cancelled what the undo's triggers did to {_columns(updates)}."


def _without_cancelled(first: TableEffect | None, later: TableEffect) -> TableEffect:
    """The database's counters keep both a trigger's update and its cancellation, although the row is as it was."""
    if first is None or later.is_complete:
        return later
    unread = max(first.counts["update"] - len(first.changes("update")), 0)
    counts = Counter(later.counts)
    counts["update"] = unread + len(later.changes("update"))
    return replace(later, counts=+counts, may_have_more=first.may_have_more)


def _columns(updates: Sequence[RowChange]) -> str:
    return joined(sorted({f"{each.table.label}.{name}" for each in updates for name in each.written})[:PARTS_MAX])
