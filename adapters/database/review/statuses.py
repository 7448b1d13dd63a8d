"""Says which state a row is in, and how several rows split by their states."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from enum import IntEnum
from typing import Final, NamedTuple

from adapters.database.review.naming import Naming
from adapters.database.review.relatives import Relatives
from adapters.database.review.telling_columns import Kind, is_default, is_routine, kind_of, readable_columns, text_of
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row, Value
from adapters.database.rows.timestamps import words

_RARE_SHARE: Final = 0.25
_VALUES_MAX: Final = 4
_VALUE_CHARS_MAX: Final = 30
_STATUS: Final = re.compile(r"(.* )?(status|state|stage|phase)( id| code)?")
_DELETION: Final = re.compile(r"(is |soft |date )?(archived|deleted|discarded|removed|trashed)( at| on| date| time)?")
_ADJECTIVE: Final = re.compile(r"(.* )?(\w+(ed|ive|ble)|paid|sent|done|public|valid|hidden|hold)")
_EVENT_TIME: Final = re.compile(r"(.* )?(\w+ed|paid|sent) (at|on|date)")
_IN_USE: Final = re.compile(r"(is )?(active|available|enabled|valid|visible)")
_ADDRESS_PART: Final = re.compile(r"city|zip|post(al)? ?code")
_TRUTH: Final = {"true": True, "1": True, "false": False, "0": False}


class Role(IntEnum):
    """What a column says about its row, the most important first."""

    DELETION = 0
    STATUS = 1
    SWITCH = 2
    EVENT = 3
    """A time that is null until something has happened, such as `paid_at`."""
    CLASS = 4


class Split(NamedTuple):
    """The states of some rows in one column. `is_plain` says that they share one which is to be expected.

    prefix: the column's name, where its values would not be understood without it.
    """

    column: str
    role: Role
    counts: Counter[str]
    is_plain: bool
    prefix: str = ""

    @property
    def rare(self) -> list[tuple[str, int]]:
        """The states of the few rows that are unlike the rest."""
        (_, usual), *others = self.counts.most_common()
        return others if self.counts.total() - usual <= self.counts.total() * _RARE_SHARE else []

    def text(self, *, has_counts: bool = True) -> str:
        """Return text such as `open`, or `open (37), paid (3)`."""
        if len(self.counts) == 1 or not has_counts:
            return self.prefix + ", ".join(self.counts)
        return self.prefix + ", ".join(f"{state} ({count:,})" for state, count in self.counts.most_common())


def splits(relatives: Relatives, table: Table, rows: Sequence[Row]) -> list[Split]:
    """Return a split for each column that has few values in these rows, the most important first."""
    return sorted(_splits(relatives, table, rows), key=lambda split: split.role)


def status_of(relatives: Relatives, table: Table, row: Row) -> str:
    """Return the most important state of one row, or an empty string."""
    found = (each for each in splits(relatives, table, [row]) if each.role <= Role.SWITCH and not each.is_plain)
    return next((each.text() for each in found), "")


def _splits(relatives: Relatives, table: Table, rows: Sequence[Row]) -> Iterator[Split]:
    references = {name: key for key in relatives.keys(table) for name in key.columns}
    for name in readable_columns(table):
        key = references.get(name)
        if name in table.key or (key and not _STATUS.fullmatch(words(name))) or name not in rows[0]:
            continue
        stored = Counter(row.get(name) for row in rows)
        is_marker = _DELETION.fullmatch(words(name)) or _EVENT_TIME.fullmatch(words(name))
        if len(stored) > _VALUES_MAX and not is_marker:
            continue
        if is_marker and not all(value in (None, *_TRUTH) for value in stored):
            yield _of_time(name, stored)
            continue
        texts = {
            value: Naming(relatives).parent_text(key, {name: value}, is_short=True)
            if key
            else text_of(relatives.labels.dialect, table, name, value)
            for value in stored
        }
        counts = Counter[str]()
        for value, count in stored.items():
            counts[texts[value]] += count
        if split := _of_texts(table, name, counts):
            yield split


def _of_time(name: str, stored: Counter[Value]) -> Split:
    counts = Counter[str]()
    for value, count in stored.items():
        is_set = value not in (None, "", "0") and not str(value).startswith("0000-")
        counts["set" if is_set else "not set"] += count
    role = Role.DELETION if _DELETION.fullmatch(words(name)) else Role.EVENT
    is_plain = len(counts) == 1 and (role is Role.EVENT or "not set" in counts)
    return Split(name, role, counts, is_plain, f"{name} ")


def _of_texts(table: Table, name: str, counts: Counter[str]) -> Split | None:
    example = next(filter(None, counts), "")
    if not example or max(map(len, counts)) > _VALUE_CHARS_MAX:
        return None
    kind = kind_of(table, name, example)
    named = words(name)
    if (kind is Kind.FLAG or _ADJECTIVE.fullmatch(named)) and all(text in ("", *_TRUTH) for text in counts):
        return _of_switch(table, name, counts)
    is_status = _STATUS.fullmatch(named) and not (
        named.endswith("state") and any(_ADDRESS_PART.search(words(each)) for each in table.columns)
    )
    if not (is_status or kind in (Kind.STATE, Kind.TEXT) or (kind is Kind.NUMBER and len(counts) > 1)):
        return None
    prefix = f"{name} " if example.isdigit() or not is_status else ""
    states = Counter({text or ("none" if prefix else f"no {name}"): count for text, count in counts.items()})
    is_plain = not is_status and len(counts) == 1 and is_routine(table, name, example)
    return Split(name, Role.STATUS if is_status else Role.CLASS, states, is_plain, prefix)


def _of_switch(table: Table, name: str, counts: Counter[str]) -> Split:
    named = words(name)
    states = Counter[str]()
    for text, count in counts.items():
        states[f"{'' if _TRUTH.get(text) else 'not '}{named.removeprefix('is ')}"] += count
    text = next(iter(counts))
    column = table.columns[name]
    if column.default and not _IN_USE.fullmatch(named):
        is_usual = is_default(column, text)
    else:
        is_usual = _TRUTH.get(text, False) == bool(_IN_USE.fullmatch(named))
    role = Role.DELETION if _DELETION.fullmatch(named) else Role.SWITCH
    return Split(name, role, states, len(states) == 1 and is_usual)
