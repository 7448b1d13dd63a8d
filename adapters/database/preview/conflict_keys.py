"""Finds the stored rows with which the proposed rows of an upsert conflict. An unknown key may conflict with any."""

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import Final

from adapters.database.connection.rounds import both, together
from adapters.database.preview.clock import varies_only_with_time
from adapters.database.preview.row_tests import attempt
from adapters.database.preview.trigger_adjustments import settable_columns
from adapters.database.rows.catalog import Column, Table, UniqueKey
from adapters.database.rows.changes import Row, RowId, Unknown, Value
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.source import RowSource, Searched
from adapters.database.statement.routine_code import tokens_of
from remit import Rejected

_GIVES_NEW_VALUES: Final = re.compile(
    r"nextval|gen_random_\w+|uuid(v\d|_generate_v[14]\w*|_v\d|_short)?|random_?(blob|bytes)"
)


@dataclass
class Proposal:
    """A proposed row.

    Attributes:
        row: Its values. In keys, the current time is that of the search.
        stored: The rows with which it conflicts, each with the first key in which it does.
        entries: Its values in each key in which it can conflict. Values that the key takes as equal are the same.
        unknown: The columns whose unknown values may hide a conflict.
    """

    row: Row
    stored: dict[RowId, UniqueKey] = field(default_factory=dict)
    entries: set[tuple[UniqueKey, Searched]] = field(default_factory=set)
    unknown: list[str] = field(default_factory=list)


async def find_conflicts(
    source: RowSource, table: Table, keys: Sequence[UniqueKey], rows: Sequence[Row]
) -> list[Proposal]:
    """Return what is known about the conflicts of each row."""
    proposals = [Proposal(row) for row in await _at_current_time(source, table, keys, rows)]

    async def search(key: UniqueKey) -> tuple[dict[Searched, RowId], dict[Searched, Searched]]:
        entries = [entry for proposal in proposals if (entry := key.entry(proposal.row))]
        matches, same = await both(
            source.session,
            source.matching(table, key.columns, entries, comparison=key.comparison),
            source.representatives(table, key, entries),
        )
        return {match.values: match.id for match in matches}, same

    for key, (stored, same) in zip(keys, await together(source.session, map(search, keys)), strict=True):
        for proposal in proposals:
            entry = key.entry(proposal.row)
            if entry is None:
                proposal.unknown += _unknown_columns(source.dialect, table, key, proposal.row)
                continue
            proposal.entries.add((key, same[entry]))
            if entry in stored:
                proposal.stored.setdefault(stored[entry], key)
    return proposals


def adjusted_columns(dialect: Dialect, table: Table, keys: Sequence[UniqueKey]) -> list[str]:
    """Return the columns of these keys that a trigger may set before the database looks for a conflict."""
    settable = set_before_conflict(dialect, table)
    return [name for key in keys for name in key.columns if name in settable]


def computed_defaults(dialect: Dialect, table: Table, keys: Sequence[UniqueKey], written: Collection[str]) -> list[str]:
    """Return the columns of these keys that are left to a default which no search knows, and which may repeat."""
    names = []
    for column in (table.columns[name] for key in keys for name in key.columns if name not in written):
        text = tokens_of(column.default, dialect.kind)
        is_unknown = dialect.is_computed_default(text, column) and not varies_only_with_time(dialect, text)
        if text and is_unknown and not any(map(_GIVES_NEW_VALUES.fullmatch, text.calls)):
            names.append(column.name)
    return names


def conflict_doubt(table: Table, names: str) -> str:
    """Return the note for a conflict that the write would not turn into an update."""
    return (
        f"Remit cannot tell whether an existing row of {table.label} conflicts with a new one in {names}. "
        "If one does, the call is rolled back."
    )


def set_before_conflict(dialect: Dialect, table: Table) -> set[str]:
    """Return the columns that a trigger may set in a proposed row, also in one that turns out to conflict."""
    triggers = (trigger for trigger in table.fired_by("insert") if trigger.is_before_row)
    return {name for trigger in triggers for name in settable_columns(dialect, table, trigger, "insert")}


def _unknown_columns(dialect: Dialect, table: Table, key: UniqueKey, row: Row) -> list[str]:
    """Return the key's unknown columns, unless a null or a newly generated value rules out a conflict."""
    if not key.comparison.nulls_are_equal and any(row[name] is None for name in key.columns):
        return []
    unknown = {name: value for name in key.columns if isinstance(value := row[name], Unknown)}
    if any(_is_new(dialect, table.columns[name], value) for name, value in unknown.items()):
        return []
    return list(unknown)


def _is_new(dialect: Dialect, column: Column, value: Unknown) -> bool:
    """Whether it is the next serial number or a random ID. The write checks that no row has it."""
    if not value.sql:
        return column.is_serial and value.description == "generated"
    return any(map(_GIVES_NEW_VALUES.fullmatch, tokens_of(value.sql, dialect.kind).calls))


async def _at_current_time(
    source: RowSource, table: Table, keys: Sequence[UniqueKey], rows: Sequence[Row]
) -> list[Row]:
    """Fill in keys such as `date('now')`. The write searches again, and stops if it finds other rows."""
    names = {name for key in keys for name in key.columns}
    values: dict[tuple[str, str], str | None] = {}
    completed: list[Row] = []
    for row in rows:
        filled: dict[str, Value] = dict(row)
        for name in sorted(names):
            if isinstance(value := row[name], Unknown) and value.sql:
                if (name, value.sql) not in values:
                    values[name, value.sql] = await _current_value(source, table.columns[name], value.sql)
                filled[name] = values[name, value.sql] or value
        completed.append(filled)
    return completed


async def _current_value(source: RowSource, column: Column, sql: str) -> str | None:
    """Return None unless the expression depends on nothing but the time."""
    text = tokens_of(sql, source.dialect.kind)
    if "select" in text.words or not varies_only_with_time(source.dialect, text):
        return None
    if sql == column.default and await source.catalog.unsafe_functions(source.session, text.calls, (), ()):
        return None
    result = await attempt(source, f"SELECT {source.dialect.read_assigned(sql, column)}")
    return None if isinstance(result, Rejected) else source.dialect.decode(result[0][0])
