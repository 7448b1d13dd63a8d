"""Finds the values that are valid JSON or PHP-serialized data before a change, and are not afterwards."""

import json
import re
from collections import defaultdict
from collections.abc import Hashable, Iterable
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, Final, NoReturn

from adapters.database.rows.catalog import Column
from adapters.database.rows.changes import RowChange, Unknown, Value
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.display import row_key
from adapters.database.rows.php_serialized import SERIALIZED_ADVICE, parse_serialized
from remit import Finding, RiskKind, plural

_PHP_START: Final = re.compile(rb"\s*(?:[aOCEsidb]:|N;)")
_JSON_START: Final = re.compile(rb"\s*[\[{]")
"""Only objects and arrays count, because a plain text such as `12` is valid JSON too."""
_MAY_NEST: Final = re.compile(rb'"(?:[aOCs]:\d|[\[{])')
_NAMED_ROWS_MAX: Final = 3


class Damage(Enum):
    """What a change does to a value. Each is a warning, with the place to fill in."""

    PHP = "The change breaks PHP-serialized data in {}, so the application can no longer read it. " + SERIALIZED_ADVICE
    JSON = "The change breaks JSON in {}, so the application can no longer read it."
    UNCHECKED_PHP = "The change may break PHP-serialized data in {}, because the new value is known only at the write."


def damage_to(old: bytes, new: bytes) -> Damage | None:
    """Return which format the new value has lost, also inside a string of a document that stays valid."""
    try:
        if old == new:
            return None
        if _PHP_START.match(old):
            return _php_damage(old, new)
        if _JSON_START.match(old):
            return _json_damage(old, new)
    except RecursionError:  # far deeper than applications read
        return None
    return None


def _php_damage(old: bytes, new: bytes) -> Damage | None:
    before = parse_serialized(old.strip())  # WordPress trims a value too
    if before is None:
        return None
    after = parse_serialized(new.strip())
    if after is None or (after.rest and not before.rest):
        return Damage.PHP
    return _inner_damage(before.strings, after.strings)


def _json_damage(old: bytes, new: bytes) -> Damage | None:
    try:
        before = _parse_json(old)
    except ValueError:
        return None
    try:
        after = _parse_json(new)
    except ValueError:
        return Damage.JSON
    return _inner_damage(before, after) if _MAY_NEST.search(old) else None


def _parse_json(data: bytes) -> Any:
    # Numbers do not matter here, and `int` refuses very long ones.
    return json.loads(data.decode(), parse_int=len, parse_constant=_refuse_constant)


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not JSON")


def _inner_damage(old: Any, new: Any) -> Damage | None:
    """Compare the strings that are at the same place in two documents."""
    if isinstance(old, str) and isinstance(new, str):
        return damage_to(old.encode(errors="replace"), new.encode(errors="replace"))
    if isinstance(old, bytes):
        return damage_to(old, new)
    pairs = []
    if isinstance(old, dict) and isinstance(new, dict):
        pairs = [(member, new.get(name)) for name, member in old.items()]
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        kept = set(map(repr, new))  # an item that has only moved is intact
        pairs = [(item, other) for item, other in zip(old, new, strict=True) if repr(item) not in kept]
    return next(filter(None, (_inner_damage(*pair) for pair in pairs)), None)


def _value_damage(dialect: Dialect, column: Column, old: Value, new: Value) -> Damage | None:
    """NULL is no broken value, but none at all."""
    if not isinstance(old, str) or new is None:
        return None
    before = dialect.content(old, column)
    if before is None:
        return None
    if isinstance(new, Unknown):
        return Damage.UNCHECKED_PHP if parse_serialized(before.strip()) else None
    after = dialect.content(new, column) or b""
    if column.collation.startswith("latin1") and _PHP_START.match(before) and not parse_serialized(before.strip()):
        # The application has counted the bytes in the column's own character set.
        return damage_to(_one_byte_each(before), _one_byte_each(after))
    return damage_to(before, after)


def _one_byte_each(text: bytes) -> bytes:
    return text.decode().encode("ascii", errors="replace")


@dataclass
class _Rows:
    """The rows with one kind of damage in one column."""

    count: int = 0
    names: list[str] = field(default_factory=list)


class BrokenValues:
    """Collects the damage of a call's changes, in bounded memory."""

    def __init__(self, dialect: Dialect) -> None:
        self._dialect = dialect
        self._found: defaultdict[tuple[Damage, str], _Rows] = defaultdict(_Rows)

    def add(self, change: RowChange) -> None:
        """Judge one change by itself."""
        if change.before is None or change.after is None:
            return
        for name in change.written:
            if damage := self._damage(change, name, change.before.get(name)):
                self._count(damage, change, name)

    def add_in_turn(self, changes: Iterable[RowChange]) -> None:
        """Judge what the statements of one call leave, since a later one may correct a length."""
        broken: dict[Hashable, tuple[Value, Damage, RowChange, str]] = {}
        for change in changes:
            if change.before is None or change.after is None:
                continue
            for name in change.written:
                old = change.before.get(name)
                place = (change.table.root, change.id, name)
                if place in broken:
                    old = broken.pop(place)[0]
                if damage := self._damage(change, name, old):
                    broken[place] = (old, damage, change, name)
        for _, damage, change, name in broken.values():
            self._count(damage, change, name)

    def _damage(self, change: RowChange, name: str, old: Value) -> Damage | None:
        return _value_damage(self._dialect, change.table.columns[name], old, change.row[name])

    def _count(self, damage: Damage, change: RowChange, name: str) -> None:
        rows = self._found[damage, f"{change.table.label}.{name}"]
        rows.count += 1
        if change.table.visible_key and len(rows.names) < _NAMED_ROWS_MAX:
            rows.names.append(row_key(self._dialect, change.table, change.before or {}))

    def findings(self, *, is_sample: bool = False) -> list[Finding]:
        """Return a finding for each column. Agents get them too, so they quote no value."""
        findings = []
        for (damage, column), rows in self._found.items():
            place = f"{column} of {'at least ' if is_sample else ''}{rows.count:,} {plural('row', rows.count)}"
            if rows.names:
                place += f" ({', '.join(rows.names)}{', …' if rows.count > len(rows.names) else ''})"
            findings.append(Finding(RiskKind.BROKEN_VALUE, damage.value.format(place), rows.count))
        return findings
