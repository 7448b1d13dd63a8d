"""Samples the values of columns on SQLite."""

from __future__ import annotations

import sqlite3
from typing import Any, Final

from adapters._database.settings import Settings
from adapters._database.setup.sampling import VALUE_CHARS_MAX, Rows, SampleSql, Sampling

_COLUMNS: Final = r"""
SELECT 'main', m.name, c.name, c.type, CASE WHEN c.pk THEN 'primary'
  WHEN c.name IN (SELECT "from" FROM pragma_foreign_key_list(m.name)) THEN 'foreign' ELSE '' END
FROM sqlite_master m, pragma_table_xinfo(m.name) c
WHERE m.type = 'table' AND m.rootpage > 0 AND m.name NOT LIKE 'sqlite\_%' ESCAPE '\'
"""


class SqliteSampleSql(SampleSql):
    """A column can hold values of any type, so they travel as they are."""

    columns = _COLUMNS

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

    return Sampling(settings, file.execute(_COLUMNS).fetchall()).run(fetch)
