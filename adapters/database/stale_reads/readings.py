"""Finds a write's rows in an earlier query and in its result."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from sqlglot import exp

from adapters.database.privacy.statement_reach import Reach
from adapters.database.stale_reads import spelling
from adapters.database.stale_reads.origins import Origin, Origins
from adapters.database.stale_reads.outline import Outline, outline_of
from adapters.database.stale_reads.reach import may_name
from adapters.database.stale_reads.written import (
    CheckedValue,
    Name,
    WrittenRow,
    WrittenTable,
    is_small,
    plain_label,
    words_of,
)
from adapters.database.statement.json_paths import Path
from adapters.database.statement.syntax import Node, parse
from remit import AgentRead

Cells = Sequence[str | None]
_BARE_KEYS: Final = frozenset({"id", "pk", "key", "code", "no", "number", "name"})
"""Many tables have a column of such a name."""


@dataclass
class Matches:
    """The rows of a result that are about each written row.

    Attributes:
        keyed: Those that have one of its keys.
        named: Those that have another of its names, and no other row's key.
        names: The names that were found, with the position of each.
        by_form: The indexes of its columns that have been needed so far.
    """

    rows: Sequence[Cells]
    keyed: dict[WrittenRow, list[Cells]] = field(default_factory=lambda: defaultdict(list))
    named: dict[WrittenRow, list[Cells]] = field(default_factory=lambda: defaultdict(list))
    names: dict[WrittenRow, dict[Name, int]] = field(default_factory=lambda: defaultdict(dict))
    by_form: dict[str, Mapping[str | None, Sequence[int]]] = field(default_factory=dict)

    @cached_property
    def numbers(self) -> Mapping[tuple[str | None, ...], Sequence[int]]:
        """Where each of the result's rows occurs."""
        found = defaultdict(list)
        for number, cells in enumerate(self.rows):
            found[tuple(cells)].append(number)
        return found

    def of(self, written: WrittenRow) -> list[Cells]:
        """Return both kinds of rows."""
        return [*self.keyed.get(written, ()), *self.named.get(written, ())]


@dataclass(eq=False)
class Reading:
    """One read that returned rows, as it concerns one written table. `sql` is normalized.

    `reach` and the `definitions` of its views need the catalog, so they are set only if the read may matter.
    """

    read: AgentRead
    sql: str
    table: WrittenTable
    reach: Reach | None = None
    definitions: Mapping[str, Sequence[str | None]] = field(default_factory=dict)
    _showing: dict[str, list[int]] = field(default_factory=dict)

    @cached_property
    def labels(self) -> list[str]:
        """The names of the result's columns."""
        return [str(each) for each in self.read.result["columns"]]

    @cached_property
    def outline(self) -> Outline | None:
        """What the query's text says for certain."""
        return outline_of(self._tree, self.labels, self.table.dialect, self.table.table)

    @cached_property
    def matches(self) -> Matches:
        """The written rows in the result that the agent got."""
        return self.match(self.read.result["rows"])

    @cached_property
    def named_in_sql(self) -> dict[WrittenRow, set[Name]]:
        """The names that the query itself has."""
        found = defaultdict(set)
        for name in self._names_in_sql():
            found[name.row].add(name)
        return dict(found)

    @property
    def asked_for(self) -> Iterator[WrittenRow]:
        """The rows that the query names. The `code` in a key such as (`person_id`, `code`) names only a kind of row."""
        table = self.table.table
        parents = {name for key in table.references for name in key.columns}
        kinds = set(table.key) - parents if parents.intersection(table.key) else set()
        return (row for row, names in self.named_in_sql.items() if any(name.column not in kinds for name in names))

    @property
    def is_direct(self) -> bool:
        """Whether the query uses no view or function that may read the table."""
        return self.reach is not None and self.reach.is_direct

    @property
    def is_lookup(self) -> bool:
        """Whether the query lists the keys of its rows, and so names each written row that can have shaped it."""
        if not (self.outline and self.outline.is_only_use and self.is_direct):
            return False
        table = self.table.table
        is_plain = all(spelling.is_plain(table.columns[name]) for name in table.key)
        return is_plain and self.table.has_named_keys and set(table.key) <= set(self.outline.fixed)

    @cached_property
    def used(self) -> frozenset[str]:
        """The table's columns that can shape the result."""
        table = self.table.table
        reach = self.reach
        assert reach is not None
        if self.outline and reach.is_direct:
            return self.outline.used
        partitioned = table.root.rpartition('."')[2].strip('"')
        names = [name for name in dict.fromkeys((table.name, partitioned)) if reach.mentions(name)]
        if reach.is_unknown or (names and reach.mentions("natural")):
            return frozenset(table.columns)
        texts = [self.sql, *(code for codes in self.definitions.values() for code in codes)]
        if names == [partitioned] == [table.name] and not may_name(texts, reach.kind, table.schema, table.name):
            return frozenset()
        used = frozenset(column for column in table.columns if any(reach.may_use(name, column) for name in names))
        return frozenset(table.columns) if any(table.columns[name].is_generated for name in used) else used

    def has_returned(self, written: WrittenRow) -> bool:
        """Whether the result has the row, and not just a reference to it or a total."""
        return bool(self.used and self.matches.of(written)) and not (self.outline and self.outline.is_total)

    def teaches(self, written: WrittenRow) -> bool:
        """Whether the result has a name that the query lacks, and by which the write may have chosen the row."""
        literals = written.selection.literals
        found = self.matches.names.get(written, {})
        unasked = [each for each in found if each not in self.named_in_sql.get(written, ())]
        if unasked and any(each.words in literals for each in self.table.names_of(written)):
            unasked = [each for each in unasked if each.words in literals]
        if self.used:
            return bool(unasked)
        # Another table's own ID may be the same number.
        return any(
            not spelling.is_numeral(each.words[0]) or self._refers_to(self.labels[found[each]], each.column)
            for each in unasked
        )

    def selects(self, column: str) -> bool:
        """Whether a cell is certainly computed from this column of one row."""
        if self.outline:
            return any(column in each.mentioned and not each.is_summary for each in self.outline.outputs)
        own = Origin(column.lower(), self.table.table.name.lower())
        return not self._origins.is_unclear and any(own in self._origins.of(label) for label in self.labels)

    def showing(self, column: str) -> list[int]:
        """Return the positions whose cells may be computed from this column of one row."""
        if column not in self._showing:
            positions = range(len(self.labels))
            self._showing[column] = [each for each in positions if self._is_computed_from(each, column)]
        return self._showing[column]

    def _is_computed_from(self, position: int, column: str) -> bool:
        if self.outline:
            output = self.outline.outputs[position]
            return column in output.mentioned and not output.is_aggregate
        tables = ("", self.table.table.name.lower())
        origins = self._origins.of(self.labels[position])
        return any(each.column == column.lower() and each.table in tables and not each.is_summary for each in origins)

    @property
    def shows_key(self) -> bool:
        """Whether each of the table's rows in the result has its key beside it."""
        return bool(self.outline and self.outline.is_only_use) and self.table.table.key in self._shown_keys

    def cells_of(self, written: WrittenRow, column: str) -> set[str | None]:
        """Return what the result has for a column, beside the row's key."""
        rows = self.matches.keyed.get(written, ())
        return {cells[position] for cells in rows for position in self.positions_of(column)}

    def views_of(self, written: WrittenRow, column: str) -> Iterator[tuple[Path, str | None]]:
        """Yield the cells that have all of a column or of one of its members, with the member's path.

        Without a key, a result's row counts only if it is the only one that the row's names lead to.
        """
        views = self._whole_views.get(column)
        if not views:
            return
        rows = self.matches.keyed.get(written)
        if not rows:
            rows = self.matches.of(written) or self.rows_about(self.matches, written, column)
            rows = rows if len(rows) == 1 else []
        for position, path in views:
            yield from ((path, cells[position]) for cells in rows)

    @cached_property
    def _whole_views(self) -> dict[str, list[tuple[int, Path]]]:
        """By column, the positions that have all of it or of one of its members."""
        found = defaultdict(list)
        for position, output in enumerate(self.outline.outputs if self.outline else ()):
            view = output.view
            if view is None or len(output.mentioned) != 1:
                continue
            if view.length is None and not (view.is_rounded or view.is_scalar):
                (column,) = output.mentioned
                found[column].append((position, view.path or ()))
        return dict(found)

    def states_present(self, written: WrittenRow, column: str) -> bool:
        """Whether the read has returned the row under the condition that a column has its present value."""
        texts = self.outline.fixed.get(column, ()) if self.outline else ()
        is_stated = len(texts) == 1 and self.table.shows_present(written, column, texts[0])
        return is_stated and written in self.matches.keyed

    def unconfirmed_conditions(self, written: WrittenRow) -> list[str]:
        """Return the row's columns that the read's condition may use, and that may have changed since."""
        outline = self.outline if self.is_direct else None
        columns = {*outline.filters, *outline.fixed} if outline else self.used
        unconfirmed = []
        for name in sorted(columns - set(self.table.table.key)):
            cells = self.cells_of(written, name)
            is_shown = bool(cells) and all(self.table.shows_present(written, name, each) for each in cells)
            listed = outline.fixed.get(name, ()) if outline and name not in outline.filters else ()
            if not (is_shown or any(self.table.shows_present(written, name, each) for each in listed)):
                unconfirmed.append(name)
        return unconfirmed

    def may_rest_on(self, checked: CheckedValue) -> bool:
        """Whether a value can have shaped a result that does not name its row."""
        if self.used.isdisjoint(checked.columns) or self.excludes(checked.row, checked.column):
            return False
        if self.outline and self.is_direct and self.outline.shaping.isdisjoint(checked.columns):
            return bool(self.rows_about(self.matches, checked.row, checked.column))
        return True

    def rows_about(self, matches: Matches, written: WrittenRow, checked: str) -> list[Cells]:
        """Return the rows of a result that the written row can have shaped through this column."""
        named = matches.of(written)
        columns = tuple(name for name in self._columns_that_tell_apart(written) if name != checked)
        rows = self._candidate_rows(matches, written, columns)
        return [cells for cells in rows if cells in named or not self._is_about_others(cells, written, columns)]

    def _candidate_rows(self, matches: Matches, written: WrittenRow, columns: Sequence[str]) -> Sequence[Cells]:
        """Leave out rows that `_is_about_others` is certain to reject, or each written row would meet them all."""
        for name in columns:
            column = self.table.table.columns[name]
            present = self.table.present(written, name)
            if self.positions_of(name) and spelling.is_plain(column) and isinstance(present, str) and present.isascii():
                index = self._rows_by_form(matches, name)
                form = present if spelling.is_integer(column) else plain_label(present)
                numbers = {*index.get(form, ()), *index.get(None, ())}
                numbers.update(number for cells in matches.of(written) for number in matches.numbers[tuple(cells)])
                return [matches.rows[number] for number in sorted(numbers)]
        return matches.rows

    def _rows_by_form(self, matches: Matches, name: str) -> Mapping[str | None, Sequence[int]]:
        """Index a result by one plain column. The rows under None may have any value in it."""
        if name not in matches.by_form:
            column = self.table.table.columns[name]
            index: dict[str | None, list[int]] = defaultdict(list)
            for number, cells in enumerate(matches.rows):
                for text in (cells[position] for position in self.positions_of(name)):
                    form = spelling.of_read(column, text)
                    if form is None or form in ("true", "false") or not str(text).isascii():
                        index[None].append(number)
                    else:
                        index[form if spelling.is_integer(column) else plain_label(form)].append(number)
            matches.by_form[name] = index
        return matches.by_form[name]

    def positions_of(self, column: str) -> list[int]:
        """Return where the result shows a column as it is stored. Without an outline, only its label says so."""
        return self._positions.get(column, [])

    def match(self, rows: Sequence[Cells]) -> Matches:
        """Find the written rows in this or a later result of the query."""
        found = Matches(rows)
        for cells in rows:
            keyed = self._keyed_row(cells)
            if keyed is not None:
                found.keyed[keyed].append(cells)
            named = set()
            is_about_one_row = bool(self.outline and self.outline.is_only_use and self._has_key(cells))
            for position, name in self._names_in_row(cells):
                if name.row is keyed or not is_about_one_row:
                    found.names[name.row].setdefault(name, position)
                    named.add(name.row)
            for written in named - {keyed}:
                found.named[written].append(cells)
        return found

    def _columns_that_tell_apart(self, written: WrittenRow) -> Collection[str]:
        if self.outline is not None and self.outline.is_only_use:
            return self._grouping_columns
        return () if written in self.named_in_sql else self._telling_key

    def _is_about_others(self, cells: Cells, written: WrittenRow, columns: Collection[str]) -> bool:
        """Whether a result's row has another key than the written row, or belongs to another group."""
        for column in columns:
            texts = [cells[position] for position in self.positions_of(column)]
            if texts and self._differs_from_all(written, column, texts):
                return True
        return False

    def excludes(self, written: WrittenRow, checked: str) -> bool:
        """Whether the query's condition on another column keeps the row out."""
        if self.outline is None or not self.outline.is_only_use:
            return False
        fixed = self.outline.fixed.items()
        return any(column != checked and self._differs_from_all(written, column, texts) for column, texts in fixed)

    def _differs_from_all(self, written: WrittenRow, name: str, texts: Sequence[str | None]) -> bool:
        """Databases compare by type and collation, so only a difference on which they all agree counts."""
        column = self.table.table.columns[name]
        present = self.table.present(written, name)
        if not (spelling.is_plain(column) and isinstance(present, str)) or None in texts:
            return False
        if spelling.is_integer(column):
            return {present, "true", "false"}.isdisjoint(spelling.of_read(column, text) for text in texts)
        if not f"{present}{texts}".isascii():
            return False
        return plain_label(present) not in {plain_label(spelling.of_read(column, text) or "") for text in texts}

    @cached_property
    def _tree(self) -> Node | None:
        return parse(self.sql, self.table.dialect.kind, self.table.table.columns)

    @cached_property
    def _origins(self) -> Origins:
        kind = self.table.dialect.kind
        trees = [parse(code, kind) if code else None for codes in self.definitions.values() for code in codes]
        return Origins([self._tree, *trees], self.definitions)

    @cached_property
    def _positions(self) -> dict[str, list[int]]:
        positions = defaultdict(list)
        if self.outline:
            for position, output in enumerate(self.outline.outputs):
                if output.column:
                    positions[output.column].append(position)
            return dict(positions)
        computed = {each.alias.lower() for each in self._aliases if not isinstance(each.this, exp.Column)}
        for name in self.table.table.columns:
            sources = {each.this.name.lower() for each in self._aliases if each.alias.lower() == name.lower()}
            if name.lower() not in computed and sources <= {name.lower()}:
                positions[name] = [index for index, label in enumerate(self.labels) if label.lower() == name.lower()]
        return dict(positions)

    @cached_property
    def _aliases(self) -> list[Node]:
        return list(self._tree.find_all(exp.Alias)) if self._tree else []

    @cached_property
    def _shown_keys(self) -> list[tuple[str, ...]]:
        fixed = self.outline.fixed if self.outline else {}
        shown = {name for name, positions in self._positions.items() if len(positions) == 1 or self.outline}
        if self.outline and not self.outline.is_total:
            shown |= {name for name, texts in fixed.items() if len(texts) == 1}
        return [key for key in self.table.keys if set(key) <= shown]

    def _key_texts(self, cells: Cells, key: Sequence[str]) -> list[str | None]:
        fixed = self.outline.fixed if self.outline else {}
        return [cells[found[0]] if (found := self.positions_of(name)) else fixed[name][0] for name in key]

    def _keyed_row(self, cells: Cells) -> WrittenRow | None:
        for key in self._shown_keys:
            forms = tuple(
                self.table.key_form(*each) or "" for each in zip(key, self._key_texts(cells, key), strict=True)
            )
            if (written := self.table.rows_by_key[key].get(forms)) is not None:
                return written
        return None

    def _has_key(self, cells: Cells) -> bool:
        """A key counts only if reads spell it as it is stored, or the written row's own would seem to be another."""
        key = self.table.table.key
        columns = self.table.table.columns
        is_comparable = key in self._shown_keys and all(spelling.is_plain(columns[name]) for name in key)
        return is_comparable and None not in self._key_texts(cells, key)

    @cached_property
    def _telling_key(self) -> tuple[str, ...]:
        """The key, if its label cannot be that of another table's."""
        key = self.table.table.key
        sources = {each.name.lower() for each in self._tree.find_all(exp.Table)} if self._tree else set()
        sources -= {each.alias.lower() for each in self._tree.find_all(exp.CTE)} if self._tree else set()
        is_own = sources == {self.table.table.name.lower()}
        return tuple(name for name in key if is_own or plain_label(name) not in _BARE_KEYS)

    @cached_property
    def _grouping_columns(self) -> tuple[str, ...]:
        """A window function lets a row shape those of other groups too."""
        assert self._tree is not None
        if self._tree.find(exp.Window):
            return ()
        return tuple(self._positions) if self._tree.args.get("group") else self.table.table.key

    def _names_in_row(self, cells: Cells) -> Iterator[tuple[int, Name]]:
        for position, cell in enumerate(cells):
            words = words_of(cell) if cell else ()
            for name in self.table.names_in(words):
                if self._may_hold(position, name, cell or "", is_whole=len(words) == len(name.words)):
                    yield position, name

    def _may_hold(self, position: int, name: Name, cell: str, *, is_whole: bool) -> bool:
        """Whether a value that equals a name can be that name, rather than a count or another table's ID."""
        output = self.outline.outputs[position] if self.outline else None
        if output and output.column:
            return output.column == name.column or not name.column
        if not is_small(name.words):
            return True
        if output and name.column in output.mentioned:
            return not (is_whole and output.is_count)
        if not is_whole:
            beside_column = rf"{re.escape(name.column)}\W{{1,4}}{re.escape(name.words[0])}\b"
            is_joined = output is None and self._is_label_of(self.labels[position], name.column)
            return is_joined or bool(name.column and re.search(beside_column, cell, re.I))
        label = self.labels[position]
        return self._refers_to(label, name.column) or (output is None and self._is_label_of(label, name.column))

    def _refers_to(self, label: str, column: str) -> bool:
        """Whether a label may be that of another table's column with the same values."""
        table = self.table.table.name.lower()
        others = (each.column for each in self._origins.of(label) if each.table != table)
        return not self.table.related_labels.get(column, set()).isdisjoint(map(plain_label, (label, *others)))

    def _is_label_of(self, label: str, column: str) -> bool:
        """Whether a label may be that of the table's column."""
        origins = self._origins.of(label)
        if origins and self._origins.is_unclear:
            return True
        own = (each.column for each in origins if each.table in ("", self.table.table.name.lower()))
        return plain_label(column) in map(plain_label, (label, *own))

    def _names_in_sql(self) -> Iterator[Name]:
        if not isinstance(self._tree, exp.Query):
            yield from self.table.names_in(words_of(self.sql))
            return
        for literal in self._tree.find_all(exp.Literal):
            if isinstance(literal.parent, exp.Limit | exp.Offset | exp.Fetch):
                continue
            text = literal.name if literal.is_string else spelling.of_number(literal.name)
            for name in self.table.names_in(words_of(text)):
                if not is_small(name.words) or self._is_compared_with(literal, name.column):
                    yield name

    def _is_compared_with(self, literal: Node, column: str) -> bool:
        """A row of VALUES or the argument of a table's function has no column beside it, and may be any."""
        if self.outline and literal.name in self.outline.fixed.get(column, ()):
            return True
        place = literal.find_ancestor(exp.Predicate, exp.Values, exp.Anonymous, exp.Select)
        if isinstance(place, exp.Anonymous):
            return place.find(exp.Column) is None
        if not isinstance(place, exp.Predicate):
            return isinstance(place, exp.Values)
        if isinstance(place, exp.GT | exp.GTE | exp.LT | exp.LTE | exp.NEQ):
            return False
        for each in place.find_all(exp.Column):
            is_foreign = bool(self.outline and self.outline.is_only_use) and self._is_foreign(each)
            if not is_foreign and self._is_label_of(each.name, column):
                return True
            if self._refers_to(each.name, column):
                return True
        return False

    def _is_foreign(self, column: Node) -> bool:
        assert self.outline is not None
        return column.table.lower() not in ("", self.outline.alias.lower())
