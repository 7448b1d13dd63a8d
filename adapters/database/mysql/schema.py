"""Describes tables for the schema tool. Keys and triggers come from the catalog procedure."""

from collections.abc import Collection, Iterator, Sequence
from itertools import groupby
from typing import Any, Final

from adapters.database.connection.session import Row, Session
from adapters.database.mysql.inspection.inventory import Inventories, Inventory, describe
from adapters.database.mysql.names import database_name, literal, quoted
from adapters.database.mysql.session import MysqlSession
from adapters.database.mysql.text import unescaped
from adapters.database.privacy.column_types import TableName
from adapters.database.reads.schema import TEXT_CHARS_MAX, Schema, with_masks

_TABLES: Final = """
SELECT table_name FROM information_schema.tables WHERE table_schema = DATABASE() AND table_type <> 'SEQUENCE'
ORDER BY table_type = 'VIEW', table_name
"""
_TABLE: Final = """
SELECT IF(table_type = 'VIEW', NULL, table_comment), table_rows FROM information_schema.tables
WHERE table_schema = DATABASE() AND table_name = $1
"""
_COLUMNS: Final = """
SELECT column_name, column_type, is_nullable, column_default, extra, generation_expression, column_comment
FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = $1 AND privileges LIKE '%select%'
ORDER BY ordinal_position
"""
_INDEXES: Final = """
SELECT index_name, index_type, column_name, sub_part FROM information_schema.statistics
WHERE table_schema = DATABASE() AND table_name = $1 AND non_unique = 1 ORDER BY index_name, seq_in_index
"""
_DEFAULT_RULES: Final = ("RESTRICT", "NO ACTION")


class MysqlSchema(Schema):
    """The tables of the wrapped database on which the reader has rights."""

    async def names(self, session: Session) -> dict[str, str]:
        """Return the names that agents use, by the key that the catalog uses."""
        settings = session.settings
        rows = (await session.run(_TABLES)).rows
        return {name: name for (name,) in rows if not settings.hides(database_name(settings), name)}

    async def closed_tables(self, session: Session) -> list[TableName]:
        """Return the tables and views that exist, but of which agents can read nothing."""
        database = database_name(session.settings)
        inventory = await Inventories().of(session, database)
        readable = await self.names(session)
        tables = (name for name, kind in inventory.kinds.items() if kind in ("table", "view"))
        return [(database, name) for name in sorted(tables) if name not in readable]

    async def details(self, session: Session, chosen: dict[str, str]) -> list[dict[str, Any]]:
        """Describe the chosen tables."""
        assert isinstance(session, MysqlSession)
        if not chosen:
            return []
        inventory = await Inventories().of(session, database_name(session.settings))
        return [await _table(session, inventory, name) for name in chosen]


async def _table(session: MysqlSession, inventory: Inventory, name: str) -> dict[str, Any]:
    database = database_name(session.settings)
    columns, indexes, checks, *_ = await describe(session, database, name)
    readable = {row[0]: row for row in (await session.run(_COLUMNS, [name])).rows}
    comment, estimate = next(iter((await session.run(_TABLE, [name])).rows), (None, None))
    constraints = [*_unique_keys(indexes), *_foreign_keys(inventory, database, name)]
    constraints += [f"CHECK ({row[1] if session.is_mariadb else unescaped(row[1])})" for row in checks]
    kind = inventory.kinds.get(name)
    table = {
        "name": name,
        "kind": None if kind == "table" else kind,
        "read_only_engine": inventory.other_engines.get(name),
        "comment": (comment or "")[:TEXT_CHARS_MAX],
        "estimated_rows": int(estimate or 0),
        "columns": [_column(row, is_mariadb=session.is_mariadb) for row in readable.values()],
        "left_out": [column for column, *_ in columns if column not in readable],
        "constraints": [each[:TEXT_CHARS_MAX] for each in constraints],
        "indexes": list(_other_indexes((await session.run(_INDEXES, [name])).rows, readable)),
        "triggers": [trigger.name for trigger in inventory.triggers[name]],
    }
    return with_masks(session.settings, (database, name), table)


def _column(row: Row, *, is_mariadb: bool) -> str:
    """MariaDB's catalog has a default as SQL, and MySQL's has its value unless it is an expression."""
    name, type_name, nullable, default, extra, expression, comment = row
    parts = [_name(name), type_name]
    if nullable == "NO":
        parts.append("NOT NULL")
    if default is not None and not (is_mariadb or "DEFAULT_GENERATED" in extra or type_name.startswith("bit")):
        default = literal(default)
    if default not in (None, "NULL"):
        parts.append(f"DEFAULT {default}")
    parts.append(extra.removeprefix("DEFAULT_GENERATED").strip().upper())
    if expression:
        parts.append(f"AS ({expression})")
    if comment:
        parts.append(f"-- {comment}")
    return " ".join(part[:TEXT_CHARS_MAX] for part in parts if part)


def _unique_keys(indexes: Sequence[Row]) -> Iterator[str]:
    for index, rows in groupby(indexes, lambda row: row[0]):
        columns = ", ".join(_name(row[1]) if row[1] else "an expression" for row in rows)
        yield f"{'PRIMARY KEY' if index == 'PRIMARY' else 'UNIQUE'} ({columns})"


def _other_indexes(rows: Sequence[Row], readable: Collection[str]) -> Iterator[str]:
    """Describe the indexes that are not unique and have no left-out column."""
    for (_, method), group in groupby(rows, lambda row: row[:2]):
        parts = [row[2:] for row in group]
        if all(column is None or column in readable for column, _ in parts):
            columns = ", ".join(_index_part(*part) for part in parts)
            yield f"{method} ({columns})".removeprefix("BTREE ")


def _index_part(column: str | None, prefix_length: str | None) -> str:
    if column is None:
        return "an expression"
    return f"{_name(column)}({prefix_length})" if prefix_length else _name(column)


def _foreign_keys(inventory: Inventory, database: str, table: str) -> Iterator[str]:
    for (schema, child, constraint, parent_schema, parent), pairs in sorted(inventory.links.items()):
        if (schema, child) == (database, table):
            own, referenced = (", ".join(map(_name, columns)) for columns in zip(*pairs, strict=True))
            target = _name(parent) if parent_schema == database else quoted(parent_schema, parent)
            rules = zip(("DELETE", "UPDATE"), inventory.rules.get((table, constraint), ()), strict=False)
            actions = "".join(f" ON {event} {rule}" for event, rule in rules if rule not in _DEFAULT_RULES)
            yield f"FOREIGN KEY ({own}) REFERENCES {target}({referenced}){actions}"


def _name(name: str) -> str:
    return name if name.isidentifier() else quoted(name)
