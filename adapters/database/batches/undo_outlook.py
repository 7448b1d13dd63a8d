"""Decides before the approval whether a change in batches can be undone, and estimates the space for that."""

# ruff: noqa: S608 (the agent's own SQL is put into queries that the database keeps from writing)

import math
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from adapters.database.batches.batcher import Batcher
from adapters.database.batches.target import Target
from adapters.database.batches.terms import UNDO_BYTES_MAX
from adapters.database.marker_table import KEPT_DAYS
from adapters.database.preview.derivation import Cell
from adapters.database.preview.prediction import Effect
from adapters.database.preview.reversibility import suspected_deletions, table_obstacle
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import RowChange, Unknown
from adapters.database.settings import quoted
from adapters.database.tools import Action

_MEASURED_ROWS: Final = 1_000
_BYTES_PER_VALUE: Final = 4
_UNSEEN_VALUE_BYTES: Final = 40


async def estimate_bytes(target: Target, cells: Sequence[Cell], effect: Effect) -> int:
    """Estimate the size of the saved rows before compression, from the first rows of each table."""
    table = target.table
    names = target.columns if cells else tuple(table.columns)
    if target.action == "insert":
        names = ()
    values = [target.column(name) for name in names if name in table.visible]
    values += [target.source.dialect.assigned(cell.sql, cell.column) for cell in cells if cell.sql]
    query = target.derived.select_items([_length(target, values)])
    size = effect.rows * await _row_bytes(target, query, len(values), len(names) + len(cells))
    for (child, action), count in effect.counts.items():
        names = tuple(child.columns) if action == "delete" else child.key
        values = [quoted(name) for name in names if name in child.visible]
        query = f"SELECT {_length(target, values)} AS remit_0 FROM {child.sql}"
        size += count * await _row_bytes(target, query, len(values), len(names))
    return math.ceil(size)


def _length(target: Target, values: Sequence[str]) -> str:
    length = Batcher.of(target.source.dialect.kind).length
    return " + ".join(f"coalesce({length.format(value)}, 0)" for value in values) or "0"


async def _row_bytes(target: Target, lengths: str, measured: int, saved: int) -> float:
    result = await target.source.session.run(
        f"SELECT avg(remit_0) FROM ({lengths} LIMIT {_MEASURED_ROWS}) AS remit_rows"
    )
    return float(result.rows[0][0] or 0) + saved * _BYTES_PER_VALUE + (saved - measured) * _UNSEEN_VALUE_BYTES


def obstacle(target: Target, effect: Effect, size_bytes: int) -> str:
    """Return why there is no undo, as far as the page's rows do not show it. Empty if there is one."""
    if size_bytes > UNDO_BYTES_MAX:
        return f"Its undo would need about {_size(size_bytes)}, and the limit is {_size(UNDO_BYTES_MAX)}."
    if target.action == "insert" and (reason := _insert_trigger_obstacle(target.table)):
        return reason
    changes = [_any_change(target.table, target.action, target.written)]
    for link in target.links:
        if not link.is_visible:
            return f"Remit cannot read the rows of {link.child.label} that change with it."
        changes.append(_any_change(link.child, link.action, link.written))
        if reason := table_obstacle(link.child, changes[-1:]):
            return reason
    if suspected := suspected_deletions(replace(effect, changes=changes)):
        return f"{suspected[0]} In batches, Remit cannot test whether an undo brings them back."
    return ""


def _insert_trigger_obstacle(table: Table) -> str:
    """An undo in batches cannot tell what a trigger did to an inserted row from what the application did later."""
    for trigger in table.fired_by("insert"):
        subject = f"The {trigger.kind} {trigger.name}"
        if not table.key and trigger.writes(table.name):
            return f"{subject} changes rows of {table.label}, which has no key by which an undo could find them."
        for key in table.referenced_by:
            if trigger.inserts_into(key.child[1]):
                return f"{subject} adds rows to {key.child[1]}, and an undo in batches keeps rows that others refer to."
    return ""


def keyless_insert_obstacle(target: Target) -> str:
    """Unlike the undo of one transaction, that of batches finds such rows by all their values."""
    table = replace(target.table, key=tuple(target.table.columns))
    return table_obstacle(table, [_any_change(table, "insert", target.written)])


def _any_change(table: Table, action: Action, written: tuple[str, ...]) -> RowChange:
    row = dict.fromkeys(table.columns, Unknown("any value"))
    return RowChange(table, (), None if action == "insert" else row, None if action == "delete" else row, written)


def space_note(size_bytes: int) -> str:
    """Return the sentence for the approver."""
    return (
        f"The undo needs about {_size(size_bytes)} in this database before compression, for at least {KEPT_DAYS} days. "
        f"The limit is {_size(UNDO_BYTES_MAX)}. An undo leaves rows that someone has edited since, and lists them."
    )


def _size(size_bytes: int) -> str:
    return f"{size_bytes / 10**9:.3g} GB" if size_bytes >= 10**9 else f"{math.ceil(size_bytes / 10**6)} MB"
