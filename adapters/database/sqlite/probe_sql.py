"""The expressions for the rows that have secrets."""

import re
import sqlite3
from collections.abc import Sequence
from typing import Final

from adapters.database.privacy.probes.coarse_masks import has_hint, is_secret_setting, without_secret_parts
from adapters.database.privacy.probes.sql import ProbeSql

_TEXT_AFFINITY: Final = re.compile(r"(?!.*int).*(char|clob|text)", re.I)


class SqliteProbeSql(ProbeSql):
    """SQLite has no regular expressions, so functions of the reader's connection apply them."""

    system_columns = frozenset({"rowid", "oid", "_rowid_"})

    def literal(self, text: str) -> str:
        """A statement cannot contain a NUL character."""
        return super().literal(text).replace("\0", "' || char(0) || '")

    def identity(self, columns: Sequence[str]) -> str:
        """Join hexadecimal values."""
        return " || ',' || ".join(f"hex({column})" for column in columns)

    def like_column(self, value: str, type_name: str) -> str:
        """Only a column or a cast makes `= 5` match the text `5`."""
        return f"CAST({value} AS text)" if _TEXT_AFFINITY.match(type_name) else value

    def is_secret_setting(self, name: str, text: str) -> str:
        """Return the test of a setting."""
        return f"remit_is_secret({_bytes(name)}, {_bytes(text)})"

    def has_hint(self, text: str) -> str:
        """Return the test of a value or a name."""
        return f"remit_has_hint({_bytes(text)})"

    def has_secret_parts(self, text: str) -> str:
        """Return the test of a value. Each pattern has a colon or `=>`."""
        return f"(({text} LIKE '%:%' OR {text} LIKE '%=>%') AND {self.without_secret_parts(text)} <> {text})"

    def without_secret_parts(self, text: str) -> str:
        """Return the masked value."""
        return f"remit_masked({_bytes(text)})"


def add_coarse_masks(connection: sqlite3.Connection) -> None:
    """Create the functions that those expressions call."""
    connection.create_function("remit_is_secret", 2, lambda name, text: is_secret_setting(_text(name), _text(text)))
    connection.create_function("remit_has_hint", 1, lambda text: has_hint(_text(text)))
    connection.create_function("remit_masked", 1, lambda text: without_secret_parts(_text(text)))


def _bytes(text: str) -> str:
    """The driver cannot pass a function text that is not valid UTF-8."""
    return f"CAST({text} AS blob)"


def _text(value: bytes | None) -> str:
    return (value or b"").decode(errors="replace")
