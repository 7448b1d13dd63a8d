"""Screens SQLite's statements."""

from __future__ import annotations

from collections.abc import Set

from adapters._database.preview.screening import StatementChecks
from adapters._database.statement.text import Fragment


class SqliteStatementChecks(StatementChecks):
    """SQLite does not ask its authorizer about the columns that a join compares by name."""

    explain = "EXPLAIN QUERY PLAN"

    def may_use_unchecked(self, text: Fragment, hidden: Set[str]) -> bool:
        if "natural" in text.words:
            return bool(hidden)
        named = text.names | {token.text.lower() for token in text.tokens if token.kind == "string"}
        return "using" in text.words and bool(hidden & named)
