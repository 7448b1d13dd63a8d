"""Screens SQLite's statements."""

from __future__ import annotations

from adapters.database.preview.screening import StatementChecks


class SqliteStatementChecks(StatementChecks):
    """SQLite does not ask its authorizer about the columns that a join compares by name."""

    explain = "EXPLAIN QUERY PLAN"
    checks_joined_columns = False
