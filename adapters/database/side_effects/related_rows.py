"""Finds the rows that changed rows refer to. Triggers usually keep totals in those."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from adapters.database.connection.rounds import together
from adapters.database.rows.catalog import ForeignKey, Table
from adapters.database.rows.changes import Row, RowChange, by_table, known
from adapters.database.rows.source import RowSource
from adapters.database.side_effects.model import ROWS_MAX

_PARENT_LEVELS: Final = 2


async def referenced_rows(source: RowSource, table: Table, listed: Sequence[RowChange]) -> list[Row]:
    """Return the rows of a table that are parents or grandparents of the listed rows."""
    level = {
        child: [row for each in changes for row in (each.before, each.after) if row]
        for child, changes in by_table(listed).items()
    }
    found: list[Row] = []
    for _ in range(_PARENT_LEVELS):
        level = await _parents(replace(source, locks=False), level)
        found += [row for parent, rows in level.items() if parent.root == table.root for row in rows]
    return found


async def _parents(source: RowSource, children: dict[Table, list[Row]]) -> dict[Table, list[Row]]:
    parents: dict[Table, list[Row]] = {}

    async def read(key: ForeignKey, rows: list[Row]) -> None:
        parent = await source.table(key.parent)
        if "select" in parent.rights and parent.visible:
            searched = [values for row in rows if (values := known(map(row.get, key.columns)))]
            matches = await source.matching(parent, key.parent_columns, searched, limit=ROWS_MAX)
            parents.setdefault(parent, []).extend(match.row for match in matches)

    await together(source.session, [read(key, rows) for child, rows in children.items() for key in child.references])
    return parents
