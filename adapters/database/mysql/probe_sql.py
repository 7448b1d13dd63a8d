"""The expressions for the rows that have secrets."""

from collections.abc import Sequence
from typing import Final

from adapters.database.mysql.names import literal
from adapters.database.privacy.probes.sql import ProbeSql

_LATIN1_BYTES: Final = {ord(bytes([byte]).decode("cp1252", "ignore") or chr(byte)): byte for byte in range(256)}
"""The server's latin1 is cp1252, with a character for each of the bytes that this lacks."""


class MysqlProbeSql(ProbeSql):
    """A text column is not cast, because it would lose its collation."""

    with_case = "(?-i)"
    whole_types = frozenset({"char", "json"})

    def literal(self, text: str) -> str:
        """Return a string constant."""
        return literal(text)

    def identity(self, columns: Sequence[str]) -> str:
        """Join hexadecimal values, which compare exactly in every collation."""
        values = ", ".join(f"IFNULL(HEX(CAST({column} AS BINARY)), '-')" for column in columns)
        return f"CONCAT_WS(',', {values})"

    def text(self, column: str, type_name: str) -> str:
        """Bytes that are not UTF-8 would be lost in a cast, and MySQL would return NULL for the whole value."""
        if _is_binary(type_name):
            return f"CONVERT({column} USING latin1)"
        return column if _is_text(type_name) else f"CAST({column} AS char)"

    def content(self, text: str | bytes, type_name: str) -> str | bytes:
        """Reverse the conversion of a binary value."""
        is_converted = _is_binary(type_name)
        return text.translate(_LATIN1_BYTES).encode("latin-1") if is_converted and isinstance(text, str) else text

    def typed(self, text: str, type_name: str) -> str:
        """Return a text as a value of a column's type."""
        if _is_text(type_name):
            return text
        return f"CAST({text} AS {'JSON' if type_name == 'json' else 'BINARY'})"

    def subquery_end(self, query: str) -> str:
        """JSON_TABLE fails on an expression of a subquery that was merged into the query, which LIMIT prevents."""
        return f" LIMIT {2**63}" if "json_table" in query.lower() else ""

    def replaced(self, text: str, pattern: str, mask: str) -> str:
        """MySQL writes a group as `$1`, and MariaDB with a backslash."""
        group = f"IF(VERSION() LIKE '%MariaDB%', {literal(chr(92))}, '$')"
        return f"REGEXP_REPLACE({text}, {pattern}, CONCAT({group}, {literal(f'1{mask}')}))"


def _is_binary(type_name: str) -> bool:
    return type_name.endswith(("binary", "blob"))


def _is_text(type_name: str) -> bool:
    return type_name.endswith(("char", "text"))
