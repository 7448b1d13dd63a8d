"""Screens PostgreSQL's statements."""

from __future__ import annotations

from adapters._database.postgresql.application_functions import objection
from adapters._database.preview.screening import StatementChecks


class PostgresqlStatementChecks(StatementChecks):
    """PostgreSQL checks the reader's rights last, and that error would end the transaction."""

    async def compile(self, sql: str) -> None:
        await self.source.session.run("SAVEPOINT remit_compile")
        await super().compile(sql)
        await self.source.session.run("ROLLBACK TO SAVEPOINT remit_compile")

    async def objection(self, function: str, *, only_selects_rows: bool) -> str:
        return await objection(self.source, function, only_selects_rows=only_selects_rows)
