"""A SQLite connection whose queries fetch all their rows at once, as PostgreSQL's do.

A query whose rows were only partly fetched keeps its snapshot beyond a ROLLBACK. Later reads on that connection would
then miss newer commits, such as a revocation.
"""

import sqlite3
from collections.abc import Iterator
from itertools import islice
from typing import Any, Self


class BufferedCursor(sqlite3.Cursor):
    _rows: Iterator[Any] = iter(())

    def execute(self, sql: str, parameters: Any = (), /) -> Self:
        super().execute(sql, parameters)
        self._rows = iter(super().fetchall())
        return self

    def __next__(self) -> Any:
        return next(self._rows)

    def fetchone(self) -> Any:
        return next(self._rows, None)

    def fetchmany(self, size: int | None = None) -> list[Any]:
        return list(islice(self._rows, size or self.arraysize))

    def fetchall(self) -> list[Any]:
        return list(self._rows)


class BufferedConnection(sqlite3.Connection):
    def cursor(self, factory: Any = BufferedCursor) -> Any:
        return super().cursor(factory)
