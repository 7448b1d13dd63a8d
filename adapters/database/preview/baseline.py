"""Compares a later preview of a call with the rows that its approver sees, which the first preview's memo lists.

An approval holds a digest of the rows. Where a bookkeeping timestamp has moved on, the later preview puts the listed
value back before it computes that digest. Any other edit still changes the digest, and the list tells in which row.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from adapters.database.preview.bookkeeping import bookkeeping_columns
from adapters.database.preview.prediction import Effect, Mode, compared_columns, digest_of, signature_hash
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import RowChange, by_table
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.display import joined, row_keys
from adapters.database.rows.timestamps import can_advance, is_newer

_VERSION: Final = {"version": "1"}
"""Keeps a memo from being empty, as it is for the commands of releases up to 0.5.0."""
_CHARS_MAX: Final = 3_900_000
_FINGERPRINT_CHARS: Final = 3
"""Enough to name a changed row, and too few to confirm a guess at its values."""
_NO_TIME: Final = "?"


class _Listed(NamedTuple):
    fingerprint: str
    is_own: bool
    times: Mapping[str, str | None]


@dataclass(frozen=True)
class Baseline:
    """The memo has a text for each statement and table: a line of column names, and then a line for each row."""

    dialect: Dialect
    memo: Mapping[str, str]

    @classmethod
    def of(cls, dialect: Dialect, effects: Sequence[Effect]) -> Baseline:
        """List the existing rows that have a key. If they do not fit, every value must stay as it is."""
        memo = {
            _prefix(index) + table.root: "\n".join(_lines(dialect, effect, table, changes))
            for index, effect in enumerate(effects)
            for table, changes in _existing(effect).items()
        }
        return cls(dialect, _VERSION | (memo if sum(map(len, memo.values())) <= _CHARS_MAX else {}))

    def columns(self, index: int, table: Table) -> list[str]:
        """Return the columns in which a statement's rows may have newer times."""
        header = self.memo.get(_prefix(index) + table.root, "").partition("\n")[0]
        return [name for name in header.split("\t") if name in table.columns]

    def rewound(self, index: int, effect: Effect) -> Effect:
        """Return the effect with the listed times in place of newer ones."""
        earlier = {}
        for table, changes in _existing(effect).items():
            if not self.columns(index, table):
                continue
            listed = _parse(self.memo[_prefix(index) + table.root])
            for name, change in _by_name(self.dialect, changes).items():
                if name in listed and (times := self._overtaken(change, listed[name])):
                    earlier[id(change)] = replace(change, before={**(change.before or {}), **times})
        if not earlier:
            return effect
        changes = [earlier.get(id(change), change) for change in effect.changes]
        return replace(effect, changes=changes, digest=digest_of(changes))

    def _overtaken(self, change: RowChange, listed: _Listed) -> dict[str, str | None]:
        if change.after is None:  # the memos of release 0.6.0 also list the times of rows to delete
            return {}
        row = change.before or {}
        return {
            name: old
            for name, old in listed.times.items()
            if row.get(name, old) != old and is_newer(self.dialect, change.table.columns[name], old, row[name])
        }

    def difference(self, later: Baseline) -> str:
        """Name the rows in which a later baseline differs. Empty if the lists do not show one."""
        if later.memo == _VERSION or not any(place.startswith("rows ") for place in self.memo):
            return ""
        changed: list[str] = []
        gone: list[str] = []
        added: list[str] = []
        for place in sorted({*self.memo, *later.memo}):
            texts = (self.memo.get(place, ""), later.memo.get(place, ""))
            if texts[0] != texts[1]:
                old, new = map(_parse, texts)
                changed += [name for name in old if name in new and old[name].fingerprint != new[name].fingerprint]
                gone += [name for name in old if name not in new]
                added += [name for name in new if name not in old]
        return _sentences(changed, gone, added)

    def count_difference(self, index: int, table: Table, found: Sequence[RowChange]) -> str:
        """Name the rows that make a statement's count differ. If it is higher, `found` has only one row too many."""
        listed = _parse(self.memo.get(_prefix(index) + table.root, ""))
        old = dict.fromkeys(name for name, row in listed.items() if row.is_own)
        new = _by_name(self.dialect, [change for change in found if change.before])
        if not old:
            return ""
        gone = [name for name in old if name not in new] if len(new) < len(old) else []
        return _sentences([], gone, [name for name in new if name not in old])


def _sentences(changed: Sequence[str], gone: Sequence[str], added: Sequence[str]) -> str:
    parts = {
        "Rows with other values than in the preview": changed,
        "Rows that were deleted or no longer match": gone,
        "Rows that it would now change too": added,
    }
    return " ".join(f"{what}: {joined(list(dict.fromkeys(names)))}." for what, names in parts.items() if names)


def _prefix(index: int) -> str:
    return f"rows {index} "


def _existing(effect: Effect) -> dict[Table, list[RowChange]]:
    changes = effect.changes if effect.mode is Mode.LISTED else ()
    return by_table(change for change in changes if change.before and change.table.visible_key)


def _by_name(dialect: Dialect, changes: Sequence[RowChange]) -> dict[str, RowChange]:
    """Rows whose keys are masked or cut can share a name. They are omitted, so their times must stay as they are."""
    if not changes:
        return {}
    keys = row_keys(dialect, changes[0].table, [change.before or {} for change in changes])
    names = [" ".join(key.split()) for key in keys]
    counts = Counter(names)
    return {name: change for name, change in zip(names, changes, strict=True) if counts[name] == 1}


def _lines(dialect: Dialect, effect: Effect, table: Table, changes: Sequence[RowChange]) -> Iterator[str]:
    rows = _by_name(dialect, changes)
    candidates = filter(str.isprintable, bookkeeping_columns(dialect, effect.screened.statement, table))
    columns = [name for name in candidates if any(_time(dialect, each, name) != _NO_TIME for each in rows.values())]
    yield "\t".join(columns)
    for name, change in rows.items():
        fingerprint = signature_hash(change).hex()[:_FINGERPRINT_CHARS]
        times = [_time(dialect, change, column) for column in columns] if columns else ()
        yield "\t".join([name, fingerprint, "" if change.cause else "own", *times])


def _time(dialect: Dialect, change: RowChange, name: str) -> str:
    """Return a time as it is listed. Null is an empty string."""
    if change.after is None:  # new activity in a row stops its deletion
        return _NO_TIME
    value = (change.before or {})[name]
    if name in compared_columns(change) and can_advance(dialect, change.table.columns[name], value):
        return str(value or "")
    return _NO_TIME


def _parse(text: str) -> dict[str, _Listed]:
    columns, *lines = (line.split("\t") for line in text.split("\n"))
    rows = {}
    for name, fingerprint, own, *values in lines:
        times = {column: value or None for column, value in zip(columns, values, strict=False) if value != _NO_TIME}
        rows[name] = _Listed(fingerprint, bool(own), times)
    return rows
