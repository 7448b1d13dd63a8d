"""Turns the arguments for an index into its definition, with only the catalog's names."""

import hashlib
import re
from dataclasses import dataclass
from typing import Final

import psycopg

from adapters.database.postgresql.maintenance.server import Connection, Row, rows_of
from adapters.database.postgresql.maintenance.settings import MaintenanceSettings
from adapters.database.postgresql.maintenance.tables import Table, find_table, require_owned
from adapters.database.postgresql.maintenance.tools import Index, IndexColumn
from adapters.database.settings import quoted
from remit import ErrorCode, Rejected

_KEY_CHARS: Final = 10
OWN_NAME: Final = f"_remit_[0-9a-f]{{{_KEY_CHARS}}}$"
"""Matches the names of the indexes that Remit creates."""
_STEM_CHARS_MAX: Final = 46
_ENTRY_CHARS_MAX: Final = 670
"""A B-tree entry has at most 2,704 bytes, and a character up to four."""
_COLUMNS: Final = """
SELECT attname AS name, quote_ident(attname) AS sql, format_type(atttypid, atttypmod) AS type,
  typcategory = 'S' AS is_text,
  CASE WHEN typlen > 0 OR typcategory = 'N' THEN 0 WHEN typcategory = 'S' AND atttypmod > 4 THEN atttypmod - 4 END
    AS chars
FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
WHERE attrelid = $1::int8::oid AND attnum > 0 AND NOT attisdropped
  AND has_column_privilege($2::name, attrelid, attnum, 'SELECT')
"""
_EXISTING: Final = """
SELECT relname AS name, ARRAY(
  SELECT replace(pg_get_indexdef(indexrelid, k + 1, true), '::text)', ')')
    || CASE indoption[k] WHEN 0 THEN '' WHEN 3 THEN ' DESC' ELSE ' OTHER' END
    || CASE WHEN (SELECT opcdefault FROM pg_opclass o WHERE o.oid = indclass[k]) THEN '' ELSE ' OTHER' END
  FROM generate_series(0, indnkeyatts - 1) k ORDER BY k) AS keys
FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_am am ON am.oid = relam
WHERE indrelid = $1::int8::oid AND amname = 'btree' AND indisvalid AND indpred IS NULL ORDER BY relname
"""


@dataclass(frozen=True, kw_only=True)
class Definition:
    """An index. `keys` are its columns in SQL, and `may_be_long` says that a value may not fit an entry."""

    table: Table
    name: str
    keys: list[str]
    may_be_long: bool

    @property
    def statement(self) -> str:
        """The statement that builds it."""
        return f"CREATE INDEX CONCURRENTLY {quoted(self.name)} ON {self.table.sql} ({', '.join(self.keys)})"


async def define(connection: Connection, settings: MaintenanceSettings, args: Index, key: str) -> Definition:
    """Raises Rejected unless Remit can build this index. The write's `key` makes its name unique."""
    table = await find_table(connection, settings, args.table)
    require_owned(table, settings)
    if table.is_partitioned:
        problem = f"{table.label} is partitioned, so a build would block writes. Create an index on each partition."
        raise Rejected("unsupported_table", problem)
    readable = {row["name"]: row for row in await rows_of(connection, _COLUMNS, table.oid, settings.reader)}
    keys = [await _key(connection, table, column, readable.get(column.name)) for column in args.columns]
    if len({(column.name, column.function) for column in args.columns}) < len(keys):
        raise Rejected(ErrorCode.INVALID_VALUE, "Name each column once.")
    lengths = [readable[column.name]["chars"] for column in args.columns]
    words = "_".join([table.name, *(readable[column.name]["name"] for column in args.columns)])
    stem = re.sub("[^a-z0-9]+", "_", words.lower())[:_STEM_CHARS_MAX]
    name = f"{stem}_remit_{hashlib.sha256(key.encode()).hexdigest()[:_KEY_CHARS]}"
    may_be_long = None in lengths or sum(lengths) > _ENTRY_CHARS_MAX
    return Definition(table=table, name=name, keys=keys, may_be_long=may_be_long)


async def covering_indexes(connection: Connection, definition: Definition) -> dict[str, bool]:
    """Return the indexes that begin with the same keys, each with whether it has no others."""
    wanted = definition.keys
    rows = await rows_of(connection, _EXISTING, definition.table.oid)
    return {row["name"]: row["keys"] == wanted for row in rows if row["keys"][: len(wanted)] == wanted}


async def _key(connection: Connection, table: Table, column: IndexColumn, found: Row | None) -> str:
    if found is None:
        raise Rejected(ErrorCode.INVALID_VALUE, f'{table.label} has no column "{column.name}" that agents can read.')
    key: str = found["sql"]
    if column.function:
        if not found["is_text"]:
            raise Rejected(ErrorCode.INVALID_VALUE, f"{column.function} needs text, but {key} is {found['type']}.")
        key = f"{'lower' if column.function == 'lower' else 'upper'}({key})"
    try:
        await connection.execute(f"SELECT NULL::{found['type']} WHERE false ORDER BY 1".encode())
    except psycopg.errors.UndefinedFunction:
        raise Rejected(ErrorCode.INVALID_VALUE, f"{key} is {found['type']}, which a B-tree cannot sort.") from None
    return f"{key} DESC" if column.descending else key
