"""The expressions for the rows that have secrets."""

import re
import sqlite3
from collections.abc import Sequence
from typing import Final

from adapters.database.privacy.probes.coarse_masks import has_hint, is_secret_setting, without_secret_parts
from adapters.database.privacy.probes.sql import ProbeSql
from adapters.database.privacy.secret_names import can_hold_secrets

_TEXT_AFFINITY: Final = re.compile(r"(?!.*int).*(char|clob|text)", re.I)


class SqliteProbeSql(ProbeSql):
    """SQLite has no regular expressions, so functions of the reader's connection apply them."""

    system_columns = frozenset({"rowid", "oid", "_rowid_"})
    enforces_types = False

    def literal(self, text: str) -> str:
        """A statement cannot contain a NUL character."""
        return super().literal(text).replace("\0", "' || char(0) || '")

    def identity(self, columns: Sequence[str]) -> str:
        """Join hexadecimal values."""
        return " || ',' || ".join(f"hex({column})" for column in columns)

    def start(self, column: str, type_name: str, chars_max: int) -> str:
        """The functions for text stop at a NUL character. Numbers and times need no search where they are expected."""
        is_binary = f"typeof({column}) = 'blob' OR instr({column}, char(0))"
        is_text = "1" if can_hold_secrets(type_name) else f"{column} GLOB '*[^0-9a-fA-F:.+ TZ-]*'"
        value = f"CASE WHEN {is_binary} THEN {_bytes(column)} WHEN {is_text} THEN {self.text(column, type_name)} END"
        return f"substr({value}, 1, {chars_max})"

    def like_column(self, value: str, type_name: str) -> str:
        """Only a column or a cast makes `= 5` match the text `5`."""
        return f"CAST({value} AS text)" if _TEXT_AFFINITY.match(type_name) else value

    def is_secret_setting(self, name: str, text: str) -> str:
        """Return the test of a setting."""
        return f"remit_is_secret({_bytes(name)}, {_bytes(text)})"

    def has_hint(self, text: str) -> str:
        """Return the test of a value or a name."""
        return f"({text} IS NOT NULL AND remit_has_hint({_bytes(text)}))"

    def has_secret_parts(self, text: str) -> str:
        """Return the test of a value. Each pattern has a colon or `=>`."""
        has_separator = f"(instr({text}, ':') OR instr({text}, '=>'))"
        return f"({has_separator} AND {self.without_secret_parts(text)} <> CAST({text} AS text))"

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
