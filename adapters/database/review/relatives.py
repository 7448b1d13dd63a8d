"""Reads what a page needs beyond a change's own rows to let a person recognize them. Agents get none of it."""

from collections import defaultdict
from collections.abc import Hashable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from adapters.database.connection.client import Database
from adapters.database.connection.rounds import both, together
from adapters.database.review.crossings import Crossing, crossings
from adapters.database.review.labels import Labels, labels_in, usable_keys
from adapters.database.review.neighbours import (
    has_one_row,
    read_namesakes,
    read_parent_namesakes,
    read_sample,
    read_unusual_nulls,
)
from adapters.database.review.probable_keys import probable_keys
from adapters.database.rows.catalog import Catalog, ForeignKey, Name, Table
from adapters.database.rows.changes import Row, RowChange, by_table, known, pick
from adapters.database.rows.source import RowSource
from remit import Rejected

_TABLES_MAX: Final = 10
_SEARCHED_MAX: Final = 2_000
"""For each key. Further rows stay unnamed."""
_Values = tuple[str, ...]
_Rows = Mapping[Table, Sequence[Row]]
Estimates = dict[Hashable, str | None]


def estimate_key(change: RowChange, name: str) -> Hashable:
    """Identify a new value that is not known. A row of a sample has no ID."""
    before = change.before or {}
    identity = change.id or tuple(map(before.get, change.table.visible_key or change.table.visible))
    return change.table, identity, name, before.get(name), change.row[name]


class Relative(NamedTuple):
    """A row that another refers to."""

    table: Table
    row: Row


@dataclass
class Relatives:
    """The parents and grandparents of a change's own rows.

    They are kept apart from `labels`, whose names agents get and History stores.

    Attributes:
        probable: The references without a foreign key.
        whole_rows: By table and key, the rows of a sample that was read with only some columns.
        estimates: What the values that depend on the clock would be at the preview, by `estimate_key`.
        namesakes: For a table with one changed row, the result of `read_namesakes`.
        parent_namesakes: The parents to which a table's rows are all made to refer, each with its namesakes.
        tables_of_one_row: The parents' tables that have a single row.
        crossings: The written references that lead into another parent, unlike those of the table's other rows.
        unusual_nulls: For a table with new rows, the result of `read_unusual_nulls`.
        near_misses: The rows that a statement's condition only just leaves out.
    """

    labels: Labels
    probable: dict[Table, list[ForeignKey]] = field(default_factory=dict)
    parents: dict[tuple[ForeignKey, _Values], Relative] = field(default_factory=dict)
    whole_rows: dict[tuple[Table, _Values | None], Row] = field(default_factory=dict)
    estimates: Estimates = field(default_factory=dict)
    namesakes: dict[Table, list[Row]] = field(default_factory=dict)
    parent_namesakes: list[tuple[Relative, list[Row]]] = field(default_factory=list)
    tables_of_one_row: set[Name] = field(default_factory=set)
    crossings: dict[Table, list[Crossing]] = field(default_factory=dict)
    unusual_nulls: dict[Table, list[str]] = field(default_factory=dict)
    near_misses: dict[Table, list[str]] = field(default_factory=dict)

    def keys(self, table: Table) -> list[ForeignKey]:
        """Return the declared and the probable keys that the reader can follow, in the order of their columns."""
        keys = [*usable_keys(table), *self.probable.get(table, ())]
        return sorted(keys, key=lambda key: table.visible.index(key.columns[0]))

    def is_probable(self, table: Table, key: ForeignKey) -> bool:
        """Whether no foreign key confirms this reference."""
        return key in self.probable.get(table, ())

    def parent(self, key: ForeignKey, row: Row) -> Relative | None:
        """Return the row that a key of this row refers to, if it was found."""
        values = known(map(row.get, key.columns))
        return self.parents.get((key, values)) if values else None

    def row(self, change: RowChange) -> Row:
        """Return a row as it is before the change, or as it is inserted."""
        row = change.before or change.row
        if not self.whole_rows or change.before is None:
            return row
        return {**self.whole_rows.get((change.table, known(map(row.get, change.table.visible_key))), {}), **row}


async def read_relatives(database: Database, catalog: Catalog, changes: Sequence[RowChange]) -> Relatives:
    """Like `relatives_in`, in a transaction of its own."""
    async with database.reading() as session:
        return await relatives_in(RowSource(session, catalog), changes)


async def relatives_in(source: RowSource, changes: Sequence[RowChange]) -> Relatives:
    """Read the labels and the relatives. The source must be the reader's, without these changes."""
    own = dict(list(by_table(change for change in changes if not change.cause).items())[:_TABLES_MAX])
    found = Relatives(Labels(source.dialect))
    extras = [_complete_rows(source, table, group, found) for table, group in own.items()]
    extras += [_add_probable_keys(source, table, found) for table in own]
    extras += [_add_namesakes(source, group[0], found) for group in own.values() if len(group) == 1]
    samples: dict[Table, list[Row]] = {}
    extras += [_add_sample(source, group, samples) for group in own.values()]
    extras += [_add_unusual_nulls(source, group, found) for group in own.values()]
    reads = both(source.session, labels_in(source, changes), together(source.session, extras, is_isolated=True))
    found.labels, _ = await reads
    found.parents = {reference: Relative(*each) for reference, each in found.labels.parents.items()}
    rows = {
        table: [*map(found.row, group), *(each.row for each in group if each.action == "update")]
        for table, group in own.items()
    }
    inserted = by_table(change for change in changes if change.before is None)
    parents = await _read_parents(source, rows, inserted, found)
    await together(source.session, [_add_probable_keys(source, table, found) for table in parents], is_isolated=True)
    tables = dict.fromkeys(key.parent for table in (*own, *parents) for key in found.keys(table))
    extras = [_add_if_one_row(source, name, found) for name in tables]
    extras += [_add_crossings(source, own[table], sample, found) for table, sample in samples.items()]
    extras += [_add_parent_namesakes(source, each, found) for group in own.values() for each in _assigned(group, found)]
    comparisons = together(source.session, extras, is_isolated=True)
    await both(source.session, _read_parents(source, parents, inserted, found), comparisons)
    return found


async def _add_namesakes(source: RowSource, change: RowChange, found: Relatives) -> None:
    found.namesakes[change.table] = await read_namesakes(source, change)


async def _add_unusual_nulls(source: RowSource, changes: Sequence[RowChange], found: Relatives) -> None:
    if new := [each for each in changes if each.action == "insert"]:
        found.unusual_nulls[new[0].table] = await read_unusual_nulls(source, new)


def _assigned(changes: Sequence[RowChange], found: Relatives) -> Iterator[Relative]:
    """Yield the parents that these changes give to all of their rows."""
    first = changes[0]
    for key in found.keys(first.table) if first.after else ():
        parent = None if set(key.columns).isdisjoint(first.written) else found.parent(key, first.row)
        if parent and all(found.parent(key, each.row) is parent for each in changes):
            yield parent


async def _add_parent_namesakes(source: RowSource, parent: Relative, found: Relatives) -> None:
    if namesakes := await read_parent_namesakes(source, *parent):
        found.parent_namesakes.append((parent, namesakes))


async def _add_if_one_row(source: RowSource, name: Name, found: Relatives) -> None:
    if await has_one_row(source, name):
        found.tables_of_one_row.add(name)


async def _add_sample(source: RowSource, changes: Sequence[RowChange], samples: dict[Table, list[Row]]) -> None:
    """Only a written reference beside another can lead into another parent."""
    table = changes[0].table
    keys = usable_keys(table)
    columns = dict.fromkeys(name for key in keys for name in key.columns)
    if len(keys) > 1 and any(each.after and not columns.keys().isdisjoint(each.written) for each in changes):
        samples[table] = await read_sample(source, table, list(columns))


async def _add_crossings(
    source: RowSource, changes: Sequence[RowChange], sample: Sequence[Row], found: Relatives
) -> None:
    table = changes[0].table
    if candidates := crossings(found, changes):
        await _read_parents(source, {table: sample}, {}, found)
        found.crossings[table] = [each for each in candidates if each.is_unusual(found, sample)]


async def _add_probable_keys(source: RowSource, table: Table, found: Relatives) -> None:
    if table not in found.probable:
        found.probable[table] = await probable_keys(source, table)


async def _complete_rows(source: RowSource, table: Table, changes: Sequence[RowChange], found: Relatives) -> None:
    partial = [each.before for each in changes if each.before and not each.before.keys() >= set(table.visible)]
    if not (partial and table.visible_key):
        return
    with suppress(Rejected):
        for row in (await source.by_key(table, partial[:_SEARCHED_MAX])).values():
            found.whole_rows[table, known(pick(row, table.visible_key))] = row


async def _read_parents(
    source: RowSource, children: _Rows, inserted: Mapping[Table, Sequence[RowChange]], found: Relatives
) -> _Rows:
    """Read the parents that `found` lacks, and return all parents of these children."""
    parents: defaultdict[Table, list[Row]] = defaultdict(list)

    async def read(key: ForeignKey, rows: Sequence[Row]) -> None:
        distinct = dict.fromkeys(tuple(map(row.get, key.columns)) for row in rows)
        wanted = [values for values in map(known, distinct) if values][:_SEARCHED_MAX]
        if missing := [values for values in wanted if (key, values) not in found.parents]:
            with suppress(Rejected):  # a policy may fail for a table that the statement does not use
                await _read_missing(source, key, missing, inserted, found)
        for values in wanted:
            if parent := found.parents.get((key, values)):
                parents[parent.table].append(parent.row)

    reads = [read(key, rows) for table, rows in children.items() for key in found.keys(table)]
    await together(source.session, reads, is_isolated=True)
    return parents


async def _read_missing(
    source: RowSource,
    key: ForeignKey,
    missing: Sequence[_Values],
    inserted: Mapping[Table, Sequence[RowChange]],
    found: Relatives,
) -> None:
    parent = await source.table(key.parent)
    if not set(key.parent_columns) <= set(parent.visible):
        return
    for match in await source.matching(parent, key.parent_columns, missing):
        found.parents[key, match.values] = Relative(parent, match.row)
    for change in inserted.get(parent, ()):
        if values := known(map(change.row.get, key.parent_columns)):
            found.parents[key, values] = Relative(parent, change.row)
