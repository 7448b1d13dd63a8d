"""Screens MySQL's statements."""

from __future__ import annotations

from typing import Final

from adapters.database.mysql.clauses import UnqualifiedColumn
from adapters.database.mysql.errors import error_number
from adapters.database.mysql.text import normalized
from adapters.database.preview.screening import StatementChecks
from adapters.database.statement.clauses import Statement, first_name
from remit import ErrorCode, Rejected

_READS_OWN_TABLE: Final = (1093, 1443)
"""The server cannot run such a statement, and tells only the writer. Remit reads the rows and writes them by key."""


class MysqlStatementChecks(StatementChecks):
    """The server checks only a write's syntax before it refuses the reader. The derived queries check the names."""

    reader_errors = (ErrorCode.PERMISSION_DENIED, ErrorCode.READ_ONLY)
    checks_joined_columns = False

    async def parse(self, sql: str) -> Statement:
        try:
            return await super().parse(sql)
        except UnqualifiedColumn as error:
            return await super().parse(await self._qualified(error))

    async def compile(self, sql: str) -> None:
        """The writer may not explain a statement that reads a view, and its transaction must survive that error."""
        session = self.source.session
        if self.source.sees_hidden:
            await session.defer("SAVEPOINT remit_explain")
        try:
            await super().compile(normalized(sql))
        except Rejected as error:
            if error_number(error) not in _READS_OWN_TABLE:
                raise
        if self.source.sees_hidden and session.is_aborted:
            await session.run("ROLLBACK TO SAVEPOINT remit_explain")

    async def _qualified(self, error: UnqualifiedColumn) -> str:
        """Return the statement with the name of the only table that has the column. Otherwise raise the error."""
        source = self.source
        resolved = await source.catalog.resolve(source.session, [(each.schema, each.table) for each in error.tables])
        owners = []
        for reference in error.tables:
            name = resolved.get((reference.schema, reference.table))
            if name and source.dialect.column(await source.table(name), first_name(error.column)):
                owners.append(reference.text[-1:])
        if len(owners) != 1:
            raise error
        return error.text.substituting([(error.column, f" {owners[0]}.{error.column}")])
