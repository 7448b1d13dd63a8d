"""Screens PostgreSQL's statements."""

from adapters.database.postgresql.application_functions import objection
from adapters.database.preview.screening import StatementChecks


class PostgresqlStatementChecks(StatementChecks):
    """Reads the code of the application's functions."""

    async def objection(self, function: str, *, only_selects_rows: bool) -> str:
        return await objection(self.source, function, only_selects_rows=only_selects_rows)
