"""Finds the rows that several statements of one call edit, so that a page counts each of them once."""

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
    """Join a row's updates of the same columns into one, from its values before the first to those after the last."""
    joined: dict[int, RowChange | None] = {}
    for edits in repeated:
        firsts: dict[frozenset[str], RowChange] = {}
        for change in edits:
            written = frozenset(change.written)
            first = firsts.get(written)
            if change.cause:
                continue
            firsts[written] = first or change
            if first is not None:
                joined[id(first)] = first.with_rows(first.before, change.after)
                joined[id(change)] = None
    return [kept for change in changes if (kept := joined.get(id(change), change)) is not None]


def first_edits(statements: Sequence[Sequence[RowChange]]) -> list[RowChange]:
    """Return the changes without those that assign the same columns of a row again."""
    again = set()
    for edits in edits_by_row(statements):
        firsts = {(change.written, bool(change.cause)): change for change in reversed(edits)}
        again |= set(map(id, edits)) - set(map(id, firsts.values()))
    return [change for changes in statements for change in changes if id(change) not in again]
