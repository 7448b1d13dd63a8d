"""Screens SQLite's statements."""

from adapters.database.preview.screening import StatementChecks
from adapters.database.sqlite.quoted_names import require_known_names


class SqliteStatementChecks(StatementChecks):
    """SQLite does not ask its authorizer about the columns that a join compares by name."""

    explain = "EXPLAIN QUERY PLAN"
    checks_joined_columns = False

    async def compile(self, sql: str) -> None:
        await super().compile(sql)
        await require_known_names(self.source.session, sql)
