"""Samples the values of columns on SQLite."""

import sqlite3
from typing import Any

from adapters.database.privacy.samples import VALUE_CHARS_MAX, Rows, SampleSql
from adapters.database.settings import Settings
from adapters.database.setup.sampling import Sampling
from adapters.database.sqlite.column_types import SQLITE_COLUMNS


class SqliteSampleSql(SampleSql):
    """A column can hold values of any type, so they travel as they are."""

    columns = SQLITE_COLUMNS

    def cut(self, column: str, type_name: str) -> str:
        """Return the first bytes or characters."""
        return f"substr({column}, 1, {VALUE_CHARS_MAX})"

    def encoded(self, value: str) -> str:
        """Return the value itself."""
        return value

    def decoded(self, value: Any) -> bytes:
        """Return a blob, or text in UTF-8."""
        return value if isinstance(value, bytes) else str(value).encode()


def sample_sqlite(file: sqlite3.Connection, settings: Settings) -> Sampling:
    """Sample the file's tables."""

    def fetch(query: str) -> Rows | None:
        file.text_factory = bytes  # text need not be valid UTF-8
        try:
            return file.execute(query).fetchall()
        except sqlite3.OperationalError:  # such as a collation or a function that only the application has
            return None
        finally:
            file.text_factory = str

    return Sampling(settings, file.execute(SQLITE_COLUMNS).fetchall()).run(fetch)
