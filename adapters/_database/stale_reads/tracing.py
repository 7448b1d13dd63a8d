"""Finds the values of a write's rows in the result of an earlier query."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final

from adapters._database.rows.catalog import Table
from adapters._database.rows.changes import Row
from adapters._database.rows.dialect import Dialect
from adapters._database.stale_reads import spelling
from adapters._database.stale_reads.selects import STAR, Select, Source
from remit import AgentRead, ReplacedValue

NO_ROW: Final = {"row": None}
"""The value of each column of a row that does not exist."""
_SEARCHED_ROWS_MAX: Final = 20
_WORD: Final = re.compile(r"[a-z0-9]+")
_Key = tuple[str, ...]


@dataclass(eq=False)
class WrittenRow:
    """A row as the write finds it, and its values by column."""

    row: Row
    values: dict[str, ReplacedValue]


@dataclass(eq=False)
class WrittenTable:
    """The rows of one table whose values are compared with reads."""

    dialect: Dialect
    table: Table
    rows: list[WrittenRow]

    def may_be_in(self, read: AgentRead) -> bool:
        """Rule out most reads by their text, which costs far less than parsing them."""
        sql = read.arguments_json.lower()
        if self._name_word not in sql:
            return False
        pattern = self._key_pattern
        return pattern is None or bool(pattern.search(sql) or pattern.search(read.result_json.lower()))

    def shown_in(self, select: Select, result: Mapping[str, Any]) -> Iterator[tuple[ReplacedValue, Any]]:
        """Yield the values that are plain columns of the result, in rows that a unique key identifies."""
        for source in filter(self._is_source, select.sources):
            positions = self._positions(select, source, result["columns"])
            fixed = self._fixed_columns(select, source)
            key = next((each for each in self._rows_by_key if set(each) <= {*positions, *fixed}), None)
            if key is None:
                continue
            for cells in result["rows"]:
                texts = [cells[positions[name]] if name in positions else fixed[name] for name in key]
                for name, value in self._values_of_row(key, texts).items():
                    if name in positions:
                        yield value, spelling.of_read(self.table.columns[name], cells[positions[name]])
            is_by_key = select.is_lookup and len(select.conditions) == len(key) and fixed.keys() == set(key)
            if is_by_key and not result["rows"]:
                values = self._values_of_row(key, [fixed[name] for name in key])
                yield from ((value, NO_ROW) for value in values.values())

    def hinted_in(
        self, select: Select | None, result: Mapping[str, Any], values: Collection[ReplacedValue]
    ) -> Iterator[ReplacedValue]:
        """Yield the values that the result has under their column's name, in a row that may be theirs."""
        labels = [str(label).lower() for label in result["columns"]]
        names = [{label} for label in labels]
        if select is not None and len(select.items) == len(labels):
            names = [{label, *map(str.lower, item.names)} for label, item in zip(labels, select.items, strict=True)]
        for name, column in self.table.columns.items():
            positions = [position for position, each in enumerate(names) if name.lower() in each]
            holders: dict[Any, list[Sequence[str | None]]] = {}
            for cells in result["rows"] if positions else ():
                for position in positions:
                    holders.setdefault(spelling.of_read(column, cells[position]), []).append(cells)
            for written in self.rows if holders else ():
                value = written.values.get(name)
                rows = holders.get(value.before, ()) if value in values and value is not None else ()
                if value is not None and any(self._may_be_row(written, select, labels, each) for each in rows):
                    yield value

    def _may_be_row(
        self, written: WrittenRow, select: Select | None, labels: Sequence[str], cells: Sequence[str | None]
    ) -> bool:
        """A row is another one if it has another value under the name of a key's column."""
        stated = {each.column.lower(): each.value for each in select.conditions if each.value} if select else {}
        known = stated | {label: cell for label, cell in zip(labels, cells, strict=True) if labels.count(label) == 1}
        for name in {name for key in self._keys for name in key if name.lower() in known}:
            if self._read_key((name,), [known[name.lower()]]) != self._stored_key((name,), written.row):
                return False
        return True

    def _is_source(self, source: Source) -> bool:
        table = self.table
        if source.table != self.dialect.name(table.name):
            return False
        return source.schema == self.dialect.name(table.schema) if source.schema else table.label == table.name

    def _positions(self, select: Select, source: Source, labels: Sequence[str]) -> dict[str, int]:
        """Return where the result has each column of this source. Items after a star are counted from the end."""
        stars = [index for index, item in enumerate(select.items) if item.column == STAR]
        extra = len(labels) - len(select.items)
        positions = self._star_positions(select, source, labels, stars) if stars else {}
        for index, item in enumerate(select.items):
            column = self.dialect.column(self.table, item.column) if item.qualifier in ("", source.alias) else None
            if column is None or (stars and stars[0] < index < stars[-1]) or (extra and not stars):
                continue
            position = index + extra if stars and index > stars[-1] else index
            if labels[position].lower() == item.label.lower():
                positions[column.name] = position
        return positions

    def _star_positions(
        self, select: Select, source: Source, labels: Sequence[str], stars: Sequence[int]
    ) -> dict[str, int]:
        """A name that several tables have belongs to this one only if its columns come first or last."""
        if stars[-1] - stars[0] >= len(stars):
            return {}
        expanded = []
        for index in stars:
            qualifier = select.items[index].qualifier
            expanded += [each for each in select.sources if qualifier in ("", each.alias)]
        if source not in expanded:
            return {}
        span = range(stars[0], stars[-1] + len(labels) - len(select.items) + 1)
        positions = {}
        for name in self.table.visible:
            found = [position for position in span if labels[position] == name]
            if len(found) == 1 or (found and source == expanded[0]):
                positions[name] = found[0]
            elif found and source == expanded[-1]:
                positions[name] = found[-1]
        return positions

    def _fixed_columns(self, select: Select, source: Source) -> dict[str, str]:
        fixed = {}
        for condition in select.conditions:
            column = self.dialect.column(self.table, condition.column)
            if column is not None and condition.value is not None and condition.qualifier in ("", source.alias):
                fixed[column.name] = condition.value
        return fixed

    def _values_of_row(self, key: _Key, texts: Sequence[str | None]) -> Mapping[str, ReplacedValue]:
        written = self._rows_by_key[key].get(self._read_key(key, texts))
        return written.values if written else {}

    def _read_key(self, key: _Key, texts: Sequence[str | None]) -> tuple[str | None, ...]:
        columns = (self.table.columns[name] for name in key)
        return tuple(
            spelling.as_key(each, spelling.of_read(each, text)) for each, text in zip(columns, texts, strict=True)
        )

    def _stored_key(self, key: _Key, row: Row) -> tuple[str | None, ...]:
        columns = [self.table.columns[name] for name in key]
        texts = (spelling.of_stored(self.dialect, each, row.get(each.name)) for each in columns)
        return tuple(
            spelling.as_key(each, text) if isinstance(text, str) else None
            for each, text in zip(columns, texts, strict=True)
        )

    @cached_property
    def _keys(self) -> list[_Key]:
        keys = dict.fromkeys((self.table.key, *self.table.uniques.values()))
        return [key for key in keys if key and set(key) <= set(self.table.visible)]

    @cached_property
    def _rows_by_key(self) -> dict[_Key, dict[tuple[str | None, ...], WrittenRow]]:
        index = {}
        for key in self._keys:
            keyed = ((self._stored_key(key, written.row), written) for written in self.rows)
            index[key] = {texts: written for texts, written in keyed if None not in texts}
        return index

    @cached_property
    def _name_word(self) -> str:
        return _longest_word(self.table.name)

    @cached_property
    def _key_pattern(self) -> re.Pattern[str] | None:
        """Matches a part of each key that no quoting or escaping changes. None if that would rule out nothing."""
        if len(self.rows) > _SEARCHED_ROWS_MAX:
            return None
        patterns = []
        for key, rows in self._rows_by_key.items():
            column = self.table.columns[key[-1]]
            for *_, text in rows:
                word = _longest_word(text or "")
                if not word or not spelling.is_plain(column):
                    return None
                patterns.append(rf"{word}(?!\d)(?<![1-9]{word})" if spelling.is_integer(column) else word)
        return re.compile("|".join(patterns))


def _longest_word(text: str) -> str:
    return max(_WORD.findall(text.lower()), key=len, default="")
