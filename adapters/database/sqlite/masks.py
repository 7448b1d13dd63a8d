"""Gives a query the pseudonyms of masked columns, which Remit computes itself."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

import hmac
import sqlite3
from functools import partial

from adapters.database.connection.session import Session
from adapters.database.privacy.column_types import types_by_table
from adapters.database.privacy.masks import DIGITS, KEY_ROW, PREFIX, MaskedQuery, Masks
from adapters.database.settings import quoted
from adapters.database.sqlite.column_types import SQLITE_TYPES
from adapters.database.sqlite.location import SQLITE_SCHEMA
from adapters.database.sqlite.session import SqliteSession
from adapters.database.statement.text import tokenize
from remit import Rejected


class SqliteMasks(Masks):
    """Pseudonyms from a function of the connection."""

    async def rewrite(self, session: Session, sql: str) -> MaskedQuery | None:
        """Shadow each table with a temporary view.

        Only the inner views may read masked columns. Their names and that of the hash function are random, and last for
        one query, so the query can neither pose as such a view nor hash a guess.
        """
        assert isinstance(session, SqliteSession)
        settings = session.settings
        text = tokenize(sql, "sqlite")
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
