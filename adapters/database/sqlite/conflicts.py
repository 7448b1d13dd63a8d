"""Finds the stored rows that a new row conflicts with. REPLACE deletes those without firing a DELETE trigger.

`PRAGMA recursive_triggers` would fire it, but would also change what the application's own triggers do.
"""

# ruff: noqa: S608 (names are quoted)

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import Final

from adapters.database.connection.session import Session
from adapters.database.rows.catalog import Column, Table
from adapters.database.settings import quoted
from adapters.database.sqlite.rowids import rowid_name
from adapters.database.statement.text import tokenize

_UNIQUE_KEYS: Final = """
SELECT i.name, c.name, c.coll FROM pragma_index_list(?1) i, pragma_index_xinfo(i.name) c
WHERE i."unique" AND c.key ORDER BY i.name, c.seqno
"""


@dataclass(frozen=True)
class Conflicts:
    """How a BEFORE trigger finds the rows of one table that REPLACE may delete.

    Attributes:
        identity: The rowid, or else the primary key. Unlike `Table.key`, it is never null.
        conditions: One for each unique key. They may select more rows than are then replaced.
    """

    identity: tuple[str, ...] = ()
    conditions: Sequence[str] = ()


async def conflicts_of(session: Session, table: Table) -> Conflicts:
    """Return the conditions for a table's rowid and unique indexes."""
    identity = table.key
    conditions = []
    if rowid := await rowid_name(session, table):
        identity = (rowid,)
        conditions.append(f"{rowid} = NEW.{rowid}")
    keys = (await session.run(_UNIQUE_KEYS, [table.name])).rows
    for index, rows in groupby(keys, lambda row: row[0]):
        conditions.append(_same_key(table, index, [(row[1], row[2]) for row in rows]))
    return Conflicts(identity, conditions) if identity else Conflicts()


def _same_key(table: Table, name: str, keys: Sequence[tuple[str, str]]) -> str:
    """Compare as the index does, so that SQLite can also search it. `keys` are columns with their collations."""
    index = next((each for each in table.expression_indexes if each.name == name), None)
    expressions = index.keys if index else [quoted(column) for column, _ in keys]
    new_row = ", ".join(f"{_new_value(column)} AS {quoted(column.name)}" for column in table.columns.values())
    terms = [f"({index.condition})"] if index else []
    for expression, (_, collation) in zip(expressions, keys, strict=True):
        terms.append(f"({expression}) COLLATE {quoted(collation)} = (SELECT {expression} FROM (SELECT {new_row}))")
    return " AND ".join(terms)


def _new_value(column: Column) -> str:
    """REPLACE stores the default instead of a null that the column forbids. Only a literal is safe to repeat."""
    value = f"NEW.{quoted(column.name)}"
    is_literal = bool(column.default) and not tokenize(column.default, "sqlite").names
    if column.is_required and is_literal:
        return f"coalesce({value}, {column.default})"
    return value
