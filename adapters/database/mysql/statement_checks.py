"""Screens MySQL's statements."""

from typing import Final

from adapters.database.mysql.clauses import UnqualifiedColumn
from adapters.database.mysql.errors import error_number
from adapters.database.mysql.session import MysqlSession
from adapters.database.mysql.text import normalized
from adapters.database.preview.screening import StatementChecks
from adapters.database.statement.clauses import ACTIONS, Statement, first_name
from adapters.database.statement.text import tokenize
from remit import ErrorCode, Rejected

_READS_OWN_TABLE: Final = (1093, 1443)
"""The server cannot run such a statement, and tells only the writer. Remit reads the rows and writes them by key."""
_NO_SUCH_TABLE: Final = 1146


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
        sql = normalized(sql)
        write = self._without_leading_with(sql)
        try:
            await super().compile(write or sql)
        except Rejected as error:
            if error_number(error) not in (*_READS_OWN_TABLE, *([_NO_SUCH_TABLE] if write else [])):
                raise
        if self.source.sees_hidden and session.is_aborted:
            await session.run("ROLLBACK TO SAVEPOINT remit_explain")

    def _without_leading_with(self, sql: str) -> str:
        """Return the rest of a write that starts with a WITH clause, as one with files does, if the server has no such
        syntax. That clause runs only in the derived queries.
        """
        if not sql.lstrip().lower().startswith("with"):
            return ""
        text = tokenize(sql, "mysql")
        start = text.find(*ACTIONS)
        assert isinstance(self.source.session, MysqlSession)
        return str(text[start:]) if self.source.session.is_mariadb or text.at(start) == "insert" else ""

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
