"""Ranks a table's columns by how well their values let a person recognize a row."""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping
from enum import IntEnum
from functools import lru_cache
from itertools import zip_longest
from typing import Final

from adapters.database.review.labels import page_label_columns
from adapters.database.rows.catalog import Column, Table
from adapters.database.rows.changes import Masked, Row, Unknown, Value
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.display import shown_safely
from adapters.database.rows.timestamps import can_advance, records_activity, records_modification, unix_time, words

_CHARS_MAX: Final = 80
_DATE: Final = re.compile(r"\d{4}-\d\d-\d\d($|[ T]\d\d:\d\d)")
_FRACTION: Final = re.compile(r"(?<=:\d\d)\.\d+")
_NUMBER: Final = re.compile(r"-?\d+(\.\d+)?")
_UNREADABLE: Final = re.compile(r"[0-9a-fA-F-]{24,}$|[0-9a-fA-F-]{24,}…|\\x|x'|0x|(\{\}|\[\])$")
"""Digests, UUIDs, binary values and empty documents."""
_CREATION: Final = re.compile(r"((date|time) ?)?(created?|creation|inserted|added)( ?(at|on|time|date|unix|utc))*")
_IDENTIFIER: Final = re.compile(r"(.* )?(name|title|number|no|code|sku|slug|reference)|version")
_STATE: Final = re.compile(r"(.* )?(status|state|type|kind|role|stage|level|category|currency|unit)")
_FLAG: Final = re.compile(r"(is|has|can) .*")
_REFERENCE: Final = re.compile(r".* (id|by)")


class Kind(IntEnum):
    """What a column holds. The kinds before REFERENCE take turns, so that twenty flags cannot crowd out a date."""

    IDENTIFIER = 0
    DATE = 1
    STATE = 2
    TEXT = 3
    NUMBER = 4
    FLAG = 5
    REFERENCE = 6
    DOCUMENT = 7
    BOOKKEEPING = 8


@lru_cache(maxsize=256)
def readable_columns(table: Table) -> tuple[str, ...]:
    """Return the columns that a context may quote. Whether a setting's value is a secret depends on its name."""
    unreviewed = {name for name, column in table.columns.items() if column.is_unreviewed or column.is_masked}
    return tuple(name for name in table.visible if name not in unreviewed and name not in table.name_columns)


@lru_cache(maxsize=256)
def identifier_columns(table: Table) -> tuple[str, ...]:
    """Return the columns besides the key and the references that tell rows apart, such as a version or a code."""
    referring = {name for key in table.references for name in key.columns}
    unique = {name for columns in table.uniques.values() for name in columns}
    names = [
        name
        for name in readable_columns(table)
        if name not in referring and name not in table.key and not _REFERENCE.fullmatch(words(name))
    ]
    names = [name for name in names if not _holds_flags(table.columns[name])]
    named = [name for name in names if _IDENTIFIER.fullmatch(words(name))]
    return tuple(dict.fromkeys([*(name for name in names if name in unique), *named]))


def _holds_flags(column: Column) -> bool:
    is_boolean = column.type.lower() in ("bool", "boolean", "tinyint(1)", "bit(1)")
    return is_boolean or _FLAG.fullmatch(words(column.name)) is not None


def text_of(dialect: Dialect, table: Table, name: str, value: Value) -> str:
    """Return a value without its secrets, on one short line. Empty if it would tell a person nothing."""
    if not isinstance(value, str):
        return ""
    if time := unix_time(dialect, table.columns[name], value):
        return f"{time:%Y-%m-%d %H:%M} UTC"
    shown = shown_safely(dialect, table, name, value, _CHARS_MAX)
    if isinstance(shown, bool):
        return str(shown).lower()
    text = " ".join(str(shown).split())
    if _DATE.match(text):
        return _FRACTION.sub("", text)
    return "" if _UNREADABLE.match(text) else re.sub(r"… <[\d,]+ characters in all>$", "…", text)


def is_date(text: str) -> bool:
    """Whether a result of `text_of` is a date or a timestamp."""
    return _DATE.match(text) is not None


def kind_of(table: Table, name: str, text: str) -> Kind:
    """Classify a column, given one of its values. SQLite has no types for dates and flags."""
    column = table.columns[name]
    named = words(name)
    if is_date(text):
        return Kind.BOOKKEEPING if records_modification(column) else Kind.DATE
    if name in page_label_columns(table) or name in identifier_columns(table):
        return Kind.IDENTIFIER
    if _REFERENCE.fullmatch(named):
        return Kind.REFERENCE
    if text in ("true", "false") or _holds_flags(column):
        return Kind.FLAG
    if _STATE.fullmatch(named):
        return Kind.STATE
    if text.startswith(("{", "[")):
        return Kind.DOCUMENT
    return Kind.NUMBER if _NUMBER.fullmatch(text) else Kind.TEXT


def ranked(table: Table, texts: Mapping[str, str]) -> list[str]:
    """Return the columns that have a text, the most telling first."""
    by_kind = defaultdict(list)
    defaults = []
    routine_times = []
    for name, text in texts.items():
        if not text:
            continue
        kind = kind_of(table, name, text)
        if kind in (Kind.TEXT, Kind.NUMBER, Kind.FLAG) and is_default(table.columns[name], text):
            defaults.append(name)
        elif kind is Kind.DATE and _is_routine_time(table.columns[name]):
            routine_times.append(name)
        else:
            by_kind[kind].append(name)
    turns = zip_longest(*(by_kind[kind] for kind in Kind if kind < Kind.REFERENCE), routine_times)
    first = [name for turn in turns for name in turn if name is not None]
    return [*first, *defaults, *(name for kind in Kind if kind >= Kind.REFERENCE for name in by_kind[kind])]


def is_routine(table: Table, name: str, text: str) -> bool:
    """Whether a value says little about a row: a default, a time of creation or use, or a document."""
    column = table.columns[name]
    kind = kind_of(table, name, text)
    if kind is Kind.DATE:
        return _is_routine_time(column)
    return kind >= Kind.DOCUMENT or (kind is not Kind.STATE and is_default(column, text))


def is_default(column: Column, text: str) -> bool:
    """Whether a result of `text_of` is the column's default."""
    default = column.default.partition("::")[0].strip("'()").lower()
    return text.lower() in (default, {"true": "1", "false": "0"}.get(default))


def _is_routine_time(column: Column) -> bool:
    return records_activity(column) or _CREATION.fullmatch(words(column.name)) is not None


def stamps_among(dialect: Dialect, table: Table, names: Iterable[str], row: Row) -> list[str]:
    """Return the columns in which a row has only the time of its last write, or the write's as that of its creation."""
    stamps = []
    for name in names:
        column = table.columns[name]
        value = row.get(name)
        is_computed = isinstance(value, Unknown) and not isinstance(value, Masked)
        if records_modification(column):
            if is_computed or can_advance(dialect, column, value):
                stamps.append(name)
        elif is_computed and _CREATION.fullmatch(words(name)):
            stamps.append(name)
    return stamps
