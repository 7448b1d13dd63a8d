"""Finds the rows that several statements of one call edit, so that a page counts each of them once."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Sequence

from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row, RowChange


def edits_by_row(statements: Sequence[Sequence[RowChange]]) -> list[list[RowChange]]:
    """Return the updates of each row that has several, in their order."""
    if len(statements) < 2:
        return []
    rows: list[list[RowChange]] = []
    edited: defaultdict[Hashable, list[list[RowChange]]] = defaultdict(list)
    for changes in statements:
        # A statement can give one row the key that another had, so its results count only after all its rows.
        results = []
        for change in changes:
            earlier = edited.get(_identity(change.table, change.before)) if change.before is not None else None
            edits = earlier.pop() if earlier else []
            if change.action == "update":
                if not edits:
                    rows.append(edits)
                edits.append(change)
                results.append((_identity(change.table, change.row), edits))
        for identity, edits in results:
            edited[identity].append(edits)
    return [edits for edits in rows if len(edits) > 1]


def _identity(table: Table, row: Row) -> Hashable:
    """Equal rows without a key cannot be told apart, and need not be."""
    return table, tuple(map(row.get, table.key or table.columns))


def net_changes(changes: Iterable[RowChange], repeated: Sequence[Sequence[RowChange]]) -> list[RowChange]:
    """Join a row's consecutive updates of the same columns into one, from its first values to its last."""
    joined: dict[int, RowChange | None] = {}
    for first, *others in repeated:
        start = first
        net = first
        for change in others:
            if set(change.written) == set(net.written) and not (change.cause or net.cause):
                net = net.with_rows(net.before, change.after)
                joined[id(start)] = net
                joined[id(change)] = None
            else:
                start = change
                net = change
    return [kept for change in changes if (kept := joined.get(id(change), change)) is not None]
