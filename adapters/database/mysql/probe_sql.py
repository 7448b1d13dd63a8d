"""The expressions for the rows that have secrets."""

from collections.abc import Sequence

from adapters.database.mysql.names import literal
from adapters.database.privacy.probes.sql import ProbeSql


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
        """Return a column's value as text."""
        return column if _is_text(type_name) else f"CAST({column} AS char)"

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


def _is_text(type_name: str) -> bool:
    return type_name.endswith(("char", "text"))
