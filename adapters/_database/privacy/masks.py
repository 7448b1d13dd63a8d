"""Gives a query the pseudonyms of masked columns.

A masked column is left out, so the database refuses every query that uses it. Such a query runs again with each masked
table replaced by one that has pseudonyms. A reference that escapes the replacement is still refused.
"""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from __future__ import annotations

import hmac
import json
import re
import sqlite3
from collections import Counter
from dataclasses import dataclass
from functools import partial
from typing import Final

from adapters._database.connection.session import Session
from adapters._database.privacy.column_types import SQLITE_TYPES, types_by_table
from adapters._database.settings import SQLITE_SCHEMA, Settings, literal, quoted
from adapters._database.sqlite.session import SqliteSession
from adapters._database.statement.text import tokenize
from remit import Rejected

KEY_ROW: Final = "mask key"
"""The row of the marker table whose summary is the masks' key. The reader cannot read that table."""
PREFIX: Final = "masked:"
DIGITS: Final = 20
PSEUDONYM: Final = re.compile(rf"{PREFIX}[0-9a-f]{{{DIGITS}}}")
_COLUMNS: Final = """
SELECT nspname, relname, pg_table_is_visible(c.oid), to_regclass(quote_ident(relname)) IS NOT NULL,
  (SELECT json_agg(json_build_array(attname, has_column_privilege(c.oid, attnum, 'SELECT')) ORDER BY attnum)
    FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped)
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p') AND relname IN (SELECT json_array_elements_text($1::json)::name) ORDER BY 1, 2
"""


@dataclass(frozen=True)
class MaskedQuery:
    """The query to run in place of the agent's, and the masked columns of the tables that it names."""

    sql: str
    columns: list[str]


def function_name(settings: Settings) -> str:
    """Return the name of the PostgreSQL function that computes pseudonyms."""
    return quoted(settings.marker_schema, "pseudonym")


def mask_removal(settings: Settings) -> list[str]:
    """Return the SQL that drops that function. The key goes with the marker table."""
    if settings.is_sqlite or not settings.mask:
        return []
    return [f"DROP FUNCTION IF EXISTS {function_name(settings)}"]


def refuse_pseudonyms(settings: Settings, sql: str) -> None:
    """Raises Rejected if a write has a pseudonym, which it would store or compare as if it were the value."""
    if settings.mask and PSEUDONYM.search(sql.lower()):
        advice = "Find the rows' keys with the query tool and use those. Ask the user for a value that you must store."
        raise Rejected("left_out", f"A pseudonym is not the real value, so a write cannot use it. {advice}")


async def with_pseudonyms(session: Session, sql: str) -> MaskedQuery | None:
    """Return None if the query names no table with a masked column."""
    if not session.settings.mask:
        return None
    if isinstance(session, SqliteSession):
        return await _sqlite_query(session, sql)
    return await _postgresql_query(session, sql)


async def _postgresql_query(session: Session, sql: str) -> MaskedQuery | None:
    """Shadow each table with a WITH query, which the planner merges into the query, so indexes are still used."""
    settings = session.settings
    text = tokenize(sql, is_sqlite=False)
    tables = (await session.run(_COLUMNS, [json.dumps(sorted(text.names))])).rows
    namesakes = Counter(row[1] for row in tables)
    shadows = []
    renamed = {}
    masked = []
    for schema, table, is_visible, is_name_taken, columns in tables:
        items = []
        for column, is_readable in json.loads(columns):
            if settings.masks(schema, table, column):
                entry = literal(f"{schema}.{table}.{column}")
                items.append(f"{function_name(settings)}({entry}, tableoid, ctid) AS {quoted(column)}")
                masked.append(f"{table}.{column}")
                keeps_name = is_visible == "t" or (is_name_taken == "f" and namesakes[table] == 1)
                renamed[schema, table] = quoted(table if keeps_name else f"{schema}.{table}")
            elif is_readable:
                items.append(quoted(column))
        if name := renamed.get((schema, table)):
            shadows.append(f"{name} AS NOT MATERIALIZED (SELECT {', '.join(items)} FROM {quoted(schema, table)})")
    if not shadows:
        return None
    body = text[: text.find(";")].replacing(renamed)
    return MaskedQuery(f"WITH {', '.join(shadows)} SELECT * FROM (\n{body}\n) AS query", masked)


async def _sqlite_query(session: SqliteSession, sql: str) -> MaskedQuery | None:
    """Shadow each table with a temporary view.

    Only the inner views may read masked columns. Their names and that of the hash function are random, and last for
    one query, so the query can neither pose as such a view nor hash a guess.
    """
    settings = session.settings
    text = tokenize(sql, is_sqlite=True)
    types = types_by_table((await session.run(SQLITE_TYPES)).rows)
    ((function,),) = (await session.run("SELECT 'remit_' || hex(randomblob(16))")).rows
    views = {}
    masked = []
    for table, columns in types.items():
        own = [column for column in columns if settings.masks(*table, column)]
        if own and table[1].lower() in text.names:
            masked += [f"{table[1]}.{column}" for column in own]
            views[table[1]] = ", ".join(
                f"{function}({quoted(column)}) AS {quoted(column)}" if column in own else quoted(column)
                for column in columns
                if column in own or not settings.hides(*table, column)
            )
    if not views:
        return None
    await session.driver.set_authorizer(None)
    keys = (await session.run(f"SELECT summary FROM {settings.marker} WHERE key = ?1", [KEY_ROW])).rows
    for name, items in views.items():
        inner = quoted(function + name)
        await session.run(f"CREATE TEMP VIEW {inner} AS SELECT {items} FROM {quoted(SQLITE_SCHEMA, name)}")
        await session.run(f"CREATE TEMP VIEW {quoted(name)} AS SELECT * FROM {inner}")

    def authorize(action: int, first: str | None, second: str | None, schema: str | None, view: str | None) -> int:
        if action == sqlite3.SQLITE_READ and (schema == "temp" or (view or "").startswith(function)):
            return sqlite3.SQLITE_OK
        return session.authorize_reader(action, first, second)

    await session.driver.set_authorizer(authorize)
    if not keys:
        raise Rejected("mask_broken", "The masks' key is missing. An operator must run `remit wrap` again.")
    await session.driver.create_function(function, 1, partial(_pseudonym, keys[0][0]), deterministic=True)
    return MaskedQuery(text.replacing({(SQLITE_SCHEMA, name.lower()): quoted(name) for name in views}), masked)


def _pseudonym(key: str, value: object) -> str | None:
    if value is None:
        return None
    data = value if isinstance(value, bytes) else str(value).encode()
    return PREFIX + hmac.digest(key.encode(), data, "sha256").hex()[:DIGITS]
