"""Finds the rows of a table that the writer has changed, by comparing its view with the committed one."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

from adapters.database.rows.catalog import Column, Table
from adapters.database.rows.changes import Row, RowChange, by_table, known
from adapters.database.rows.source import RowSource
from adapters.database.settings import quoted
from adapters.database.side_effects.model import ROWS_MAX, TableEffect
from adapters.database.side_effects.related_rows import referenced_rows
from adapters.database.tools import Action

SCANNED_ROWS_MAX: Final = 10_000
"""Of a larger table, only the newest rows and those related to the listed ones are compared."""
_RELATED_ROWS_MAX: Final = 30_000
_INTEGERS: Final = frozenset({"tinyint", "smallint", "mediumint", "int", "bigint"})
_Fingerprints = Counter[tuple[Any, ...]]
"""Each row's key, followed by the checksums of its values."""


@dataclass
class TableComparison:
    """Compares one table. The writer can read it.

    Attributes:
        committed: A second connection, which sees each commit at once and none of the writer's changes.
        has_all_new_rows: Set by `changes` if it has searched all places in which a new row can be.
    """

    writer: RowSource
    committed: RowSource
    table: Table
    has_all_new_rows: bool = False

    async def changes(self, listed: Sequence[RowChange], actions: frozenset[Action]) -> TableEffect:
        """Return the changes that it finds, including listed ones. `actions` are those that triggers can make."""
        table = self.table
        is_large = bool(await self._run(f"SELECT 1 FROM {table.sql} LIMIT 1 OFFSET {SCANNED_ROWS_MAX}"))
        conditions = await self._likely_rows(listed) if is_large else ["TRUE"]
        differences = await self._differences(conditions)
        if differences is None:
            self.has_all_new_rows = False
            return TableEffect(table, Counter(), may_have_more=True)
        gone, added = differences
        if not table.key:
            updated = min(gone.total(), added.total()) if "update" in actions else 0
            counts = Counter[Action](
                {"insert": added.total() - updated, "update": updated, "delete": gone.total() - updated}
            )
            return TableEffect(table, +counts, may_have_more=is_large)
        keys = [self.writer.decode(table.key, each) for each in (*gone, *added)]
        before = await self.committed.by_key(table, keys)
        after = await self.writer.by_key(table, keys)
        rows = [RowChange(table, key, before.get(key), after.get(key)) for key in before | after]
        rows = [change for change in rows if change.before != change.after]
        counts = Counter(change.action for change in rows)
        self.has_all_new_rows &= counts["insert"] < ROWS_MAX
        return TableEffect(table, counts, rows, may_have_more=is_large)

    async def _differences(self, conditions: Sequence[str]) -> tuple[_Fingerprints, _Fingerprints] | None:
        """Return the rows that only the committed view has, and those that only the writer's has. None if too many.

        The writer reads before and after the other connection. What others commit meanwhile differs between its reads.
        """
        sources = (self.writer, self.committed, self.writer)
        first, committed, second = [await self._fingerprints(source, conditions) for source in sources]
        if max(first.total(), committed.total(), second.total()) >= _RELATED_ROWS_MAX:
            return None
        gone = committed - (first | second)
        added = (first & second) - committed
        if gone or added:  # the writer holds locks on its own rows, so their committed versions cannot change
            committed = await self._fingerprints(self.committed, conditions)
            gone &= committed - second
            added &= second - committed
        return gone, added

    async def _fingerprints(self, source: RowSource, conditions: Sequence[str]) -> _Fingerprints:
        table = self.table
        checksums = (f"IFNULL(CRC32({item}), '-')" for item in source.select_list(table, table.columns))
        items = ", ".join([*source.select_list(table, table.key), f"CONCAT_WS(' ', {', '.join(checksums)})"])
        found = _Fingerprints()
        for condition in conditions:
            query = f"SELECT {items} FROM {table.sql} WHERE {condition} LIMIT {_RELATED_ROWS_MAX}"
            found |= Counter((await source.session.run(query)).rows)
        return found

    async def _likely_rows(self, listed: Sequence[RowChange]) -> list[str]:
        """Return conditions, each on an index, for the rows that triggers usually write."""
        table = self.table
        conditions = []
        parents = await referenced_rows(self.writer, table, listed)
        for columns, names, rows in [(table.key, table.key, parents), *self._links(listed)]:
            if wanted := {values for row in rows if (values := known(map(row.get, names)))}:
                conditions.append(self.writer.dialect.among([table.columns[name] for name in columns], sorted(wanted)))
        for name in (name for name, column in table.columns.items() if column.is_serial):
            newest = f"SELECT {quoted(name)} FROM {table.sql} ORDER BY 1 DESC LIMIT 1 OFFSET {SCANNED_ROWS_MAX // 2}"
            conditions += [f"{quoted(name)} >= {int(lowest)}" for (lowest,) in await self._run(newest)]
            self.has_all_new_rows = True
        return conditions

    def _links(self, listed: Sequence[RowChange]) -> Iterator[tuple[Sequence[str], Sequence[str], list[Row]]]:
        """Yield columns of this table, the columns of a listed table that they seem to copy, and that table's rows."""
        table = self.table
        for other, changes in by_table(listed).items():
            rows = [row for change in changes for row in (change.before, change.after) if row]
            for key in table.references:
                if key.parent == (other.schema, other.name):
                    yield key.columns, key.parent_columns, rows
            for names in {other.key, table.key}:
                if len(names) == len(table.key) and all(
                    name in other.columns and _are_alike(other.columns[name], table.columns[own])
                    for name, own in zip(names, table.key, strict=True)
                ):
                    yield table.key, names, rows

    async def _run(self, query: str) -> list[Any]:
        return (await self.writer.session.run(query)).rows


def _are_alike(first: Column, second: Column) -> bool:
    """Whether a value of one column is a valid literal of the other."""
    return first.base == second.base or {first.base, second.base} <= _INTEGERS
