"""Finds the columns that may hold a copy of a left-out column, such as those of an audit log."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from adapters.database.privacy.column_types import TableName, Types
from adapters.database.privacy.nouns import is_same_noun, singulars
from adapters.database.privacy.secret_names import can_hold_text, words
from adapters.database.settings import Settings

ColumnName = tuple[str, str, str]

_NOT_COPYING: Final = re.compile(
    r"--[^\n]*|/\*.*?\*/|\b(?:return|raise)\b[^;]*|\bend\s+if\b|\b(?:els)?if\b[^;]*?\bthen\b", re.S
)
_INSERT: Final = re.compile(
    r"\b(?:insert|replace)(?:\s+or\s+\w+|\s+ignore)?\s+into\s+(?:(\w+)\.)?(\w+)\s*(?:\(([\w\s,]*)\))?"
)
_WHOLE_ROW: Final = re.compile(r"\b(?:new|old)\b(?!\.\w)|\bcurrent_query\b")
_ABOUT_THE_CHANGE: Final = re.compile(
    r"(^|_)(id|op|operation|action|event|type|kind|label|table|schema|name|user|by|role|addr|ip|oid|relid)$"
)
HISTORY_WORDS: Final = r"(?:audit(?:s|_?logs?|_trail)?|histor(?:y|ies|ical)|versions?|revisions?|logs?|archive|backup)"
_HISTORY_MARKS: Final = (
    re.compile(rf"_{HISTORY_WORDS}$|^{HISTORY_WORDS}_|historical"),
    re.compile(rf"(?<=.)_?{HISTORY_WORDS}$"),  # PostgreSQL folds SalaryHistory into one word
)
_HISTORY_TABLE: Final = re.compile(r"audit|histor|(^|_)(versions?|revisions?|activity_log|logged_actions)$")
_RECORD_COLUMN: Final = re.compile(
    r"object(_changes)?|(audited_|recorded_)?changes(_text)?|serialized_data|row_data|changed_fields|(old_)?record"
    r"|(old|new|previous|original)_(values?|data|row|record)"
)


@dataclass(frozen=True)
class _Trigger:
    """A trigger that inserts rows. `targets` has the tables, each with the columns that it may fill."""

    table: TableName
    columns: frozenset[str]
    copies_rows: bool
    targets: Mapping[TableName, Sequence[str]]


@dataclass(frozen=True)
class DataFlow:
    """The columns' types, and the ways in which the database copies values."""

    types: Types = field(default_factory=dict)
    triggers: Sequence[_Trigger] = ()
    derived: Sequence[tuple[ColumnName, ColumnName]] = ()

    def copies(self, settings: Settings) -> Iterator[ColumnName]:
        """Yield the columns that may repeat something that is left out."""
        hidden = {
            table: found
            for table, columns in self.types.items()
            if table[0] != settings.marker_schema
            and (found := {column.lower() for column in columns if settings.hides(*table, column)})
        }
        for column, source in self.derived:
            if settings.hides(*source) and not settings.hides(*source[:2]):
                yield column
        for trigger in self.triggers:
            yield from self._copied_by(trigger, hidden.get(trigger.table, set()))
        if hidden:
            yield from self._in_history_tables(hidden)

    def _copied_by(self, trigger: _Trigger, hidden: set[str]) -> Iterator[ColumnName]:
        source = {column.lower(): type_name for column, type_name in self.types.get(trigger.table, {}).items()}
        copied = hidden if trigger.copies_rows else hidden & trigger.columns
        has_text = any(can_hold_text(source[column]) for column in copied)
        for table, columns in trigger.targets.items() if copied else ():
            for column in columns:
                type_name = self.types[table][column]
                if column.lower() in source:
                    is_copy = column.lower() in copied
                else:
                    fits = can_hold_text(type_name) or not (has_text or trigger.copies_rows)
                    is_copy = fits and not _ABOUT_THE_CHANGE.search(words(column))
                    is_copy |= any(words(column).endswith(f"_{name}") for name in copied - {"id"})
                if is_copy:
                    yield (*table, column)

    def _in_history_tables(self, hidden: Mapping[TableName, set[str]]) -> Iterator[ColumnName]:
        """An application can keep a history without triggers, so only the names tell."""
        originals = Originals(hidden)
        for table, types in self.types.items():
            name = words(table[1])
            repeated = {column for each in originals.of(table) for column in hidden[each]} - {"id"}
            is_history = _HISTORY_TABLE.search(name) or _HISTORY_TABLE.search(words(table[0]))
            for column, type_name in types.items():
                holds_records = is_history and _RECORD_COLUMN.fullmatch(words(column)) and can_hold_text(type_name)
                if holds_records or column.lower() in repeated:
                    yield (*table, column)


class Originals:
    """Finds the tables after which a history table is named, as `salary_history` is after `salaries`."""

    def __init__(self, tables: Iterable[TableName]) -> None:
        self._by_last_word: defaultdict[str, list[tuple[TableName, list[str]]]] = defaultdict(list)
        for table in tables:
            own = words(table[1]).split("_")
            for form in singulars(own[-1]):
                self._by_last_word[form].append((table, own))

    def of(self, history: TableName) -> set[TableName]:
        """Return those in any schema, or none if the name is not that of a history."""
        name = words(history[1])
        found = set()
        for original in {mark.sub("", name) for mark in _HISTORY_MARKS} - {name}:
            wanted = original.split("_")
            for form in singulars(wanted[-1]):
                for table, own in self._by_last_word.get(form, ()):
                    if len(own) == len(wanted) and all(map(is_same_noun, own, wanted)):
                        found.add(table)
        return found


def tables_by_name(types: Types) -> Mapping[str, Sequence[TableName]]:
    """Group the tables of all schemas by their name in lower case."""
    tables = defaultdict(list)
    for table in types:
        tables[table[1].lower()].append(table)
    return tables


def copying_trigger(table: TableName, code: str, types: Types, tables: Mapping[str, Sequence[TableName]]) -> _Trigger:
    """Read from a trigger's code what it copies, and where to."""
    text = _NOT_COPYING.sub(" ", re.sub(r'["`\[\]]', "", code.lower()))
    targets: defaultdict[TableName, list[str]] = defaultdict(list)
    for schema, name, listed in _INSERT.findall(text):
        for target in tables.get(name, ()):
            if target != table and schema in ("", target[0].lower()):
                filled = [column for column in types[target] if column.lower() in re.findall(r"\w+", listed)]
                targets[target] += filled or types[target]
    columns = frozenset(re.findall(r"\b(?:new|old)\.(\w+)", text))
    return _Trigger(table, columns, _WHOLE_ROW.search(text) is not None, targets)
