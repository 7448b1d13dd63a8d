"""Records the rows that a write changes, and turns a session's records into the tables as they were before them.

A query that gives its earlier result on those tables differs only because of the session's own writes.
"""

import json
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from adapters.database.preview.prediction import Effect, Mode
from adapters.database.rows.catalog import Name, Table
from adapters.database.rows.changes import Row, RowChange, by_table, known, pick
from adapters.database.rows.dialect import Dialect
from adapters.database.stale_reads import spelling
from adapters.database.stale_reads.table_versions import TableVersion, Values, identity_of
from adapters.database.stale_reads.written import WrittenTable
from remit import ReplacedValue

RECORDED_ROWS_MAX: Final = 500
_VALUE_CHARS_MAX: Final = 2_000
_TABLE_CHARS_MAX: Final = 100_000
_REVERTED_ROWS_MAX: Final = 1_000


class OwnChange(NamedTuple):
    """One row of a record. It has only values that a query shows, and of an update only the changed ones.

    `identity` is the row's key. If the write has yet to generate that, or there is none, it has its other values.
    """

    identity: Values
    before: Values | None
    after: Values | None


def record_of(dialect: Dialect, effects: Sequence[Effect], *, is_partial: bool) -> list[Any]:
    """Return each changed table with its changes, or with None if they are not listed or too many."""
    unlisted = {each.table for each in effects if is_partial or each.mode is not Mode.LISTED}
    listed = by_table(change for each in effects for change in each.changes)
    record = []
    for table in dict.fromkeys([*listed, *unlisted]):
        changes = None
        if table not in unlisted and len(listed[table]) <= RECORDED_ROWS_MAX:
            shown = WrittenTable(dialect, table)
            changes = [_own_change(shown, each) for each in listed[table]]
        record.append([table.schema, table.name, changes if len(json.dumps(changes)) <= _TABLE_CHARS_MAX else None])
    return record


def record_of_unlisted(table: Table) -> list[Any]:
    """Return the record of a change whose rows are not known."""
    return [[table.schema, table.name, None]]


def _own_change(shown: WrittenTable, change: RowChange) -> OwnChange:
    table = shown.table
    row = change.after or change.row
    key = table.visible_key
    if not (key and known(pick(row, key))):
        key = tuple(name for name in table.visible if spelling.is_plain(table.columns[name]))
    identity = _shown_values(shown, row, key)
    if change.before is None or change.after is None:
        values = _shown_values(shown, row, table.visible)
        return OwnChange(identity, None, values) if change.before is None else OwnChange(identity, values, None)
    names = [name for name in change.written if change.before.get(name) != change.after.get(name)]
    return OwnChange(identity, _shown_values(shown, change.before, names), _shown_values(shown, change.after, names))


def _shown_values(shown: WrittenTable, row: Row, names: Iterable[str]) -> Values:
    values = {}
    for name in names:
        value = row.get(name)
        if value is not None and not (isinstance(value, str) and len(value) <= _VALUE_CHARS_MAX):
            continue
        if shown.without_secret(row, name) is not ReplacedValue.UNKNOWN:
            values[name] = value
    return values


@dataclass
class OwnChanges:
    """What a session has changed since a read, in the tables that the read can use.

    Attributes:
        listed: The changes of each table, newest first.
        is_complete: False if there are further ones.
    """

    listed: dict[Name, list[OwnChange]] = field(default_factory=lambda: defaultdict(list))
    is_complete: bool = True

    @classmethod
    def of(cls, records: Iterable[tuple[Any, bool]], names: Collection[str]) -> OwnChanges:
        """Take the records, newest first, of the tables that have one of these names."""
        found = cls()
        for record, is_undo in records:
            for schema, name, rows in record:
                if name not in names and name.lower() not in names:
                    continue
                if rows is None or len(found.listed[schema, name]) + len(rows) > _REVERTED_ROWS_MAX:
                    found.is_complete = False
                elif is_undo:
                    found.listed[schema, name] += [OwnChange(key, after, before) for key, before, after in rows]
                else:
                    found.listed[schema, name] += [OwnChange(*each) for each in reversed(rows)]
        return found


def without_changes(table: Table, changes: Iterable[OwnChange], checked: Iterable[Row]) -> TableVersion:
    """Return the table without these changes, which are given newest first.

    `checked` are the rows that are about to be written. A value that someone else has stored in one since must stay.
    """
    version = TableVersion(table)
    present = {identity_of(_key_values(table, row)): dict(row) for row in checked}
    for identity, before, after in changes:
        if not identity or not identity.keys() <= table.columns.keys():
            continue
        if before is None:
            version.remove(identity)
        elif after is None:
            version.added.append({**identity, **before})
        elif (row := present.get(identity_of(identity))) is None:
            version.update(identity, before)
        else:
            left = [name for name in before if name in after and name in row and after[name] == row[name]]
            reverted = {name: before[name] for name in left}
            for name in before:  # someone's newer value may equal what an older write of the session had left
                row.pop(name, None)
            row.update(reverted)
            version.update(identity, reverted)
    return version


def _key_values(table: Table, row: Row) -> Mapping[str, Any]:
    plain = (name for name in table.visible if spelling.is_plain(table.columns[name]))
    return {name: row.get(name) for name in table.visible_key or plain}
