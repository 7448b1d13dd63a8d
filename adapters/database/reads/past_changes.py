"""Reduces what the pages of earlier commands showed to what an agent can read now.

A page had the real values of masked columns, labels from other tables, and columns that may be left out since. So each
change is built again from the parts that belong to a readable column, and whatever cannot be attributed is dropped.
"""

# ruff: noqa: S608 (the table's name is quoted)

import json
import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final

from adapters.database.connection.client import Database
from adapters.database.connection.rounds import together
from adapters.database.privacy.secret_sources import finder_of
from adapters.database.review.naming import identifiers, identifying_columns
from adapters.database.rows.catalog import Name, Table
from adapters.database.rows.changes import Row
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.display import row_key, shown_safely
from adapters.database.rows.source import RowSource, open_catalog
from remit import CREDENTIAL_MASK, Call, Change, ChangeAction, Rejected

_TABLE_WORDS_MAX: Final = 6
_NAME_CHARS_MAX: Final = 255
_PART_OF_COLUMN: Final = re.compile(r"[.\[]|, passage ")
"""What follows a column's name in that of a JSON member or a passage."""
_PLAIN_VALUE: Final = re.compile(r"-?[0-9]+(\.[0-9]+)?|[0-9a-f-]{36}|[0-9]{4}-[0-9: .+-]+")
"""A number, a UUID or a time. Another text is from a key that has been replaced, and would fail the lookup."""
_NEW: Final = "(new)"


async def readable_changes(call: Call[Any, Database]) -> list[Change | None]:
    """See `Connector.readable_changes`."""
    changes: Sequence[Change] = call.args
    by_table = defaultdict(list)
    for position, name in enumerate(await _table_names(call.client, changes)):
        if name is not None:
            by_table[name].append(position)
    readable: list[Change | None] = [None] * len(changes)
    for name, positions in by_table.items():
        own = await _readable_in(call.client, name, [changes[position] for position in positions])
        for position, change in zip(positions, own, strict=True):
            readable[position] = change
    return readable


async def _table_names(database: Database, changes: Sequence[Change]) -> list[Name | None]:
    """Return each row's table, or None if there is none or it is not certain."""
    catalog = await open_catalog(database)
    labels = [_possible_labels(change) for change in changes]
    tables: dict[str, Table] = {}
    async with database.reading() as session:
        source = RowSource(session, catalog)

        async def find(label: str) -> None:
            spelling = source.dialect.name(label)
            schema, _, relation = spelling.rpartition(".")
            with suppress(Rejected):
                for name in (await catalog.resolve(session, {("", spelling), (schema, relation)})).values():
                    if (table := await source.table(name)).label == label:
                        tables[label] = table

        await together(session, map(find, {label for own in labels for label in own}), is_isolated=True)
    names: list[Name | None] = []
    for change, own in zip(changes, labels, strict=True):
        found = [tables[label] for label in own if label in tables]
        if len(found) > 1:
            found = [table for table in found if all(_column_of(table, name) for name in _field_names(change))]
        names.append((found[0].schema, found[0].name) if len(found) == 1 else None)
    return names


def _possible_labels(change: Change) -> list[str]:
    """A key starts with its table's label, which can have spaces. An entry that only counts rows has no key."""
    if change.kind != "row":
        return []
    if not change.key:
        return [change.name.rpartition(": ")[0]] if ": " in change.name else []
    words = change.key.split(" ")
    return [" ".join(words[:count]) for count in range(1, min(len(words), _TABLE_WORDS_MAX + 1))]


def _field_names(change: Change) -> list[str]:
    return [name for side in (change.before, change.after) if isinstance(side, Mapping) for name in side]


def _column_of(table: Table, field: str) -> str | None:
    """Return the column that a page's field is, or is a part of. None unless there is exactly one."""
    names = [field, *(field[: found.start()] for found in _PART_OF_COLUMN.finditer(field))]
    columns = [name for name in names if name in table.columns]
    return columns[0] if len(columns) == 1 else None


async def _readable_in(database: Database, name: Name, changes: Sequence[Change]) -> list[Change | None]:
    """Like a query of the whole table, this first judges its new columns and learns its secrets."""
    catalog = await open_catalog(database)
    async with database.reading() as session:
        source = RowSource(session, catalog)
        query = f"SELECT * FROM {'.'.join(map(source.dialect.quoted, name))}"
        await finder_of(database).learn(session, query, catalog.secrets)
        table = await source.table(name)
        if not table.visible:
            return [None] * len(changes)
        (rows,) = await together(session, [_present_rows(source, table, changes)], is_isolated=True)
    return list(map(_ReadableTable(source.dialect, table, rows).readable, changes))


async def _present_rows(source: RowSource, table: Table, changes: Sequence[Change]) -> dict[str, Row]:
    """Return the rows that the reader finds under these changes' keys, by key."""
    keys = filter(None, (_key_values(table, change.key) for change in changes))
    searched = [tuple(map(source.dialect.from_shown, key.values())) for key in keys]
    try:
        matches = await source.matching(table, table.visible_key, searched)
    except Rejected, ValueError:  # the key's type has changed
        return {}
    return {row_key(source.dialect, table, match.row): match.row for match in matches}


def _key_values(table: Table, key: str) -> dict[str, str]:
    """Return the values in a result of `row_key`. Empty unless they fit the table's present key, which is readable."""
    names = table.visible_key
    text = key.removeprefix(f"{table.label} ")
    pattern = "(.*)" if len(names) == 1 else rf"\({', '.join(f'{re.escape(name)} (.*)' for name in names)}\)"
    found = re.fullmatch(pattern, text, re.DOTALL)
    if not (names and key and found) or text == _NEW:
        return {}
    values = dict(zip(names, found.groups(), strict=True))
    fits = all(table.columns[name].is_text or _PLAIN_VALUE.fullmatch(value) for name, value in values.items())
    return values if fits else {}


@dataclass(frozen=True)
class _ReadableTable:
    """A table as the reader has it now, with those of the changed rows that it still finds."""

    dialect: Dialect
    table: Table
    rows: Mapping[str, Row]

    @cached_property
    def _columns(self) -> set[str]:
        return {name for name in self.table.visible if not self.table.columns[name].is_unreviewed}

    def readable(self, change: Change) -> Change | None:
        """Return what an agent may have of a change."""
        row = self.rows.get(change.key)
        if self.table.is_filtered and row is None:  # row security may hide it
            return None
        if not change.key:
            return Change(kind=change.kind, name=change.name, action=change.action, count=change.count)
        settings = self._setting_names(change, row)
        known = identifiers(self.dialect, self.table, [row])[0] if row else {}
        stored = self._fields(change.identifiers, settings) or {}
        # Those of 0.14.0 can have the label of another table's row under the name of a column.
        known |= {name: stored[name] for name in identifying_columns(self.table) if name in stored}
        key = self._key(change, row)
        return Change(
            kind=change.kind,
            name=key,
            key=key,
            action=change.action,
            before=None if change.action is ChangeAction.CREATE else self._fields(change.before, settings),
            after=None if change.action is ChangeAction.DELETE else self._fields(change.after, settings),
            identifiers={name: text for name, text in known.items() if CREDENTIAL_MASK not in text},
        )

    def _key(self, change: Change, row: Row | None) -> str:
        """A key's text does not say which column it came from, and the table may have had another key."""
        table = self.table
        values = _key_values(table, change.key)
        if values and self._fields(values, {}) == values:
            whole = change.before if change.action is ChangeAction.DELETE else change.after
            is_listed = isinstance(whole, Mapping) and all(str(whole.get(name)) == values[name] for name in values)
            is_named = len(values) > 1
            is_numbered = all(table.columns[name].is_serial for name in values)
            if row or is_listed or is_named or is_numbered or self._columns.issuperset(table.columns):
                return change.key
        return f"{table.label} {_NEW if change.key == f'{table.label} {_NEW}' else '(key not shown)'}"

    def _setting_names(self, change: Change, row: Row | None) -> dict[str, set[str]]:
        """Return, for each column that holds the values of settings, the names that this row's setting has had."""
        sides = [side for side in (change.before, change.after) if isinstance(side, Mapping)]
        sides += [change.identifiers, _key_values(self.table, change.key)]
        found = {}
        for column, name in self.table.name_columns.items():
            found[column] = {str(side[name]) for side in sides if name in side}
            if row:
                found[column].add(str(shown_safely(self.dialect, self.table, name, row[name], _NAME_CHARS_MAX)))
        return found

    def _fields(self, side: object, settings: Mapping[str, set[str]]) -> dict[str, Any] | None:
        if not isinstance(side, Mapping):
            return None
        fields = {}
        for field, value in side.items():
            column = _column_of(self.table, field)
            if column is None or column not in self._columns or self._has_label(column, value):
                continue
            if self._masked(column, field, set()) == field:  # a JSON member's name can be a secret too
                fields[field] = self._value(column, field, value, settings.get(column))
        return fields

    def _has_label(self, column: str, value: object) -> bool:
        """Early releases stored a foreign key only together with the label of another table's row."""
        is_reference = any(column in key.columns for key in self.table.references)
        return is_reference and isinstance(value, str) and " (" in value and value.endswith(")")

    def _value(self, column: str, field: str, value: object, settings: set[str] | None) -> object:
        """A page shows the secrets that the proposing agent wrote, and masks may have been turned on since."""
        if value is None or self.table.masker is None:
            return value
        if settings is not None and not settings:  # without the name, any value may be a secret
            return CREDENTIAL_MASK
        text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
        members = re.findall(r"[\w-]+", field.removeprefix(column).partition(", passage ")[0])
        if any(self.table.masker.is_secret(member, text) for member in members):
            return CREDENTIAL_MASK
        masked = self._masked(column, text, settings or set())
        return value if masked == text else masked

    def _masked(self, column: str, text: str, settings: set[str]) -> str:
        masker = self.table.column_maskers.get(column)
        return masker.value(text, settings) if masker else text
