"""Finds the values of a write's rows in the result of an earlier query."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Final

from adapters.database.reads.results import CUT
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row
from adapters.database.rows.dialect import Dialect
from adapters.database.stale_reads import spelling
from adapters.database.stale_reads.cells import column_values, member_values, stated_values
from adapters.database.stale_reads.documents import Path
from adapters.database.stale_reads.member_edits import Edits
from adapters.database.stale_reads.relations import Scan, Term
from adapters.database.stale_reads.result_rows import Cells, ScanInResult
from adapters.database.stale_reads.selects import Select, Target, trace_select
from adapters.database.stale_reads.views import View
from remit import AgentRead, ReplacedValue

NO_ROW: Final = {"row": None}
"""The value of each column of a row that does not exist."""
_SEARCHED_ROWS_MAX: Final = 20
_WORD: Final = re.compile(r"[a-z0-9]+")
_Key = tuple[str, ...]


@dataclass(eq=False)
class WrittenRow:
    """A row as the write finds it. Its values, and the edits and members of its JSON documents, are by column."""

    row: Row
    values: dict[str, ReplacedValue]
    edits: dict[str, Edits] = field(default_factory=dict)
    members: dict[str, dict[Path, ReplacedValue]] = field(default_factory=dict)

    def all_values(self) -> list[ReplacedValue]:
        return [*self.values.values(), *(value for members in self.members.values() for value in members.values())]


@dataclass(eq=False)
class WrittenTable:
    """The rows of one table whose values are compared with reads.

    selecting_keys: the columns by which the statements choose their rows. They serve where a read has no unique key.
    selections: the queries by which statements find their only row through other tables, each with that row.
    """

    dialect: Dialect
    table: Table
    rows: list[WrittenRow]
    selecting_keys: list[_Key] = field(default_factory=list)
    selections: list[tuple[Select, WrittenRow]] = field(default_factory=list)

    def may_be_in(self, read: AgentRead) -> bool:
        """Rule out most reads by their text, which costs far less than parsing them."""
        sql = read.arguments_json.lower()
        if self._name_word not in sql:
            return False
        pattern = None if self.selections else self._key_pattern
        return pattern is None or bool(pattern.search(sql) or pattern.search(read.result_json.lower()))

    def trace(self, sql: str) -> Select | None:
        """Follow a normalized query to this table."""
        return trace_select(sql, self.dialect.kind, self._target)

    def shown_in(self, select: Select, result: Mapping[str, Any]) -> Iterator[tuple[ReplacedValue, Any]]:
        """Yield what the result shows of the values, in rows that a key identifies."""
        labels = [self.dialect.name(str(label)) for label in result["columns"]]
        found: dict[ReplacedValue, list[Any]] = {}
        for scan in select.scans:
            if not scan.is_target:
                continue
            source = ScanInResult(select, scan, labels)
            for cells in result["rows"]:
                for value, options in self._shown_in_row(scan, source, cells).items():
                    known = found.setdefault(value, [])
                    known += [each for each in options if each not in known]
            if scan is select.lookup and not result["rows"]:
                key, written = self._find_row(source, (), frozenset())
                if written is not None and self._is_lookup(scan, key):
                    found |= {value: [NO_ROW] for value in written.all_values()}
        for value, options in found.items():
            yield value, ReplacedValue.one_of(options)

    def _shown_in_row(self, scan: Scan, source: ScanInResult, cells: Cells) -> dict[ReplacedValue, list[Any]]:
        present = source.present_sides(cells)
        key, written = self._find_row(source, cells, present)
        if written is None:
            return {}
        has_row = scan.sides <= present
        if not has_row and not (len(scan.sides) == 1 and self._is_lookup(scan, key)):
            return {}  # another condition may have kept the row out of an outer join
        shown = {}
        for term, constants in source.stated(present) if has_row else ():
            name = self._names[term.column]
            value = written.members.get(name, {}).get(term.view.path) if term.view.path else written.values.get(name)
            if value and (options := stated_values(self.table.columns[name], term.view, constants, value.before)):
                shown[value] = options
        for position, term in source.shown:
            for value, options in self._shown_in_cell(written, term, cells[position]):
                if options:
                    shown[value] = options if has_row else [*options, NO_ROW]
        return shown

    def _shown_in_cell(
        self, written: WrittenRow, term: Term, cell: str | None
    ) -> Iterator[tuple[ReplacedValue, list[Any]]]:
        name = self._names[term.column]
        if value := written.values.get(name):
            yield value, column_values(self.table.columns[name], term.view, cell, value.before)
        for path, member in written.members.get(name, {}).items():
            yield member, member_values(path, term.view, cell, member.before)

    def _find_row(self, source: ScanInResult, cells: Cells, present: frozenset[int]) -> tuple[_Key, WrittenRow | None]:
        """The first key that the result's row has decides, and the unique ones come first."""
        for key, rows in self._rows_by_key.items():
            texts = source.key_in(cells, [self.dialect.name(name) for name in key], present)
            if texts is not None:
                return key, rows.get(self._read_key(key, texts))
        found = (row for selection, row in self.selections if cells and source.meets(selection, cells, present))
        return (), next(found, None)

    def _is_lookup(self, scan: Scan, key: _Key) -> bool:
        """Only a unique key says that there was no row. A row may since have got the values of other columns."""
        return key in self._keys and scan.lookup == set(map(self.dialect.name, key))

    def hinted_in(
        self, select: Select | None, result: Mapping[str, Any], values: Collection[ReplacedValue]
    ) -> Iterator[ReplacedValue]:
        """Yield the values that the result has under their column's name, in a row that may be theirs."""
        labels = [str(label).lower() for label in result["columns"]]
        names = [{label} for label in labels]
        if select is not None and len(select.names) == len(labels):
            names = [{label, *words} for label, words in zip(labels, select.names, strict=True)]
        yield from self._hinted_members(select, result, names, values)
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

    def _hinted_members(
        self,
        select: Select | None,
        result: Mapping[str, Any],
        names: Sequence[set[str]],
        values: Collection[ReplacedValue],
    ) -> Iterator[ReplacedValue]:
        labels = [str(label).lower() for label in result["columns"]]
        for written in self.rows:
            members = [(name, *each) for name, by_path in written.members.items() for each in by_path.items()]
            for name, path, value in members:
                words = {each.lower() for each in (name, *path)}
                positions = [position for position, each in enumerate(names) if words & each] if value in values else []
                whole = written.values[name].before
                for cells in result["rows"] if positions else ():
                    is_shown = any(_may_show(cells[position], path, value.before, whole) for position in positions)
                    if is_shown and self._may_be_row(written, select, labels, cells):
                        yield value
                        break

    def _may_be_row(
        self, written: WrittenRow, select: Select | None, labels: Sequence[str], cells: Sequence[str | None]
    ) -> bool:
        """A row is another one if it has another value under the name of a key's column."""
        facts = (each for each in (select.facts if select else ()) if len(each.constants) == 1 and not each.sides)
        stated = {each.term.column.lower(): each.constants[0].text for each in facts if each.constants[0].text}
        known = stated | {label: cell for label, cell in zip(labels, cells, strict=True) if labels.count(label) == 1}
        for name in {name for key in self._keys for name in key if name.lower() in known}:
            if self._read_key((name,), [known[name.lower()]]) != self._stored_key((name,), written.row):
                return False
        return True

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
        selecting = [key for key in self.selecting_keys if key and set(key) <= set(self.table.visible)]
        for key in dict.fromkeys([*self._keys, *selecting]):
            groups: dict[tuple[str | None, ...], list[WrittenRow]] = {}
            for written in self.rows:
                groups.setdefault(self._stored_key(key, written.row), []).append(written)
            index[key] = {texts: rows[0] for texts, rows in groups.items() if None not in texts and len(rows) == 1}
        return index

    @cached_property
    def _names(self) -> dict[str, str]:
        """The names of the columns, by their spelling in a query."""
        return {self.dialect.name(name): name for name in self.table.visible}

    @cached_property
    def _target(self) -> Target:
        table = self.table
        schema = self.dialect.name(table.schema)
        schemas = (schema, "") if table.label == table.name else (schema,)
        return Target(schemas, self.dialect.name(table.name), tuple(self._names))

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


def _may_show(cell: str | None, path: Path, present: Any, whole: Any) -> bool:
    """Whether a cell may be the present member, a document around it, or the beginning of the column."""
    if cell is not None and cell.endswith(CUT):
        return str(whole).startswith(cell.removesuffix(CUT))
    views = (View(path=path[:length]) for length in range(len(path) + 1))
    # Any cell that is no object lacks a member, so only NULL and objects say that it is missing.
    if present is None and cell is not None:
        return cell.startswith("{") and member_values(path, View(), cell, present) == [None]
    return any(present in member_values(path, view, cell, present) for view in views)


def _longest_word(text: str) -> str:
    return max(_WORD.findall(text.lower()), key=len, default="")
