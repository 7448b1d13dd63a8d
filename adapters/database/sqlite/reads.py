"""Reads from a file that is open read-only, under an authorizer."""

import math
from collections.abc import AsyncGenerator, Callable

from adapters.database.connection.session import Row, Session
from adapters.database.privacy.screening import require_screened
from adapters.database.reads.diagnostics import Explain, checked_explain, split_explain
from adapters.database.reads.reader import Reader
from adapters.database.reads.results import VALUE_CHARS_MAX, Result, binary_text, bounded_result
from adapters.database.reads.whole_results import ValueKind, checked_length, pages_of, whole_rows
from adapters.database.sqlite.quoted_names import require_known_names
from adapters.database.sqlite.session import SqliteSession
from adapters.database.statement.text import tokenize
from remit import DecimalText, ErrorCode, Rejected


class SqliteReader(Reader):
    """An agent's reads on SQLite."""

    def parse_explain(self, sql: str) -> Explain | None:
        """Return None for other statements. Every EXPLAIN gives the query plan."""
        if (parts := split_explain(sql)) is None:
            return None
        options, statement = parts
        if options:
            raise Rejected(
                ErrorCode.INVALID_SQL, "SQLite's EXPLAIN has no options and no ANALYZE. Use EXPLAIN QUERY PLAN."
            )
        return checked_explain("EXPLAIN QUERY PLAN", tokenize(statement, "sqlite"), runs_statement=False)

    async def show(self, sql: str) -> Result:
        """Refuse the statement."""
        raise Rejected(ErrorCode.INVALID_SQL, "SQLite has no SHOW. The schema tool lists the tables and their columns.")

    async def explain_write(self, explain: Explain) -> Result:
        """Plan a write as the reader, which can compile it."""
        async with self.database.reading() as session:
            return await self.query(session, explain.statement, explain)

    async def query(self, session: Session, sql: str, explain: Explain | None, *, is_masked: bool = False) -> Result:
        """Run or explain a query."""
        if not is_masked:  # the first attempt was screened, and screening would replace the masks' authorizer
            await require_screened(session, sql)
        await require_known_names(session, sql)
        if self.is_export and explain is None:
            source = _rows(session, sql, _checked_row)
            columns = await anext(source)
            return {"columns": columns, "rows": await whole_rows(source), "kinds": [ValueKind.ANY] * len(columns)}
        return await bounded_result(_rows(session, explain.of(sql) if explain else sql, _row), self.settings)

    async def with_texts(self, result: Result) -> Result:
        """Convert the values only now, because an open read can block the application's writes."""
        rows: list[Row] = []
        async for page in pages_of(result["rows"]):
            rows += (tuple(map(_whole_text, row)) for row in page)
        return result | {"rows": rows}


async def _rows(session: Session, sql: str, row_factory: Callable[[object, Row], Row]) -> AsyncGenerator[Row]:
    """Yield the column names and then the rows. Values are cut as they are read, so a batch of rows stays small."""
    assert isinstance(session, SqliteSession)
    session.driver.row_factory = row_factory  # type: ignore[assignment]  # sqlite3 takes any callable
    with session.translating(sql):
        cursor = await session.cursor(sql)
        if not cursor.description:
            raise Rejected(ErrorCode.INVALID_SQL, "The statement returns no columns.")
        yield tuple(column[0] for column in cursor.description)
        async for row in cursor:
            yield tuple(row)


def _row(cursor: object, row: Row) -> Row:
    return tuple(map(_text, row))


def _checked_row(cursor: object, row: Row) -> Row:
    """Raises Rejected at once, because the driver fetches many rows at a time."""
    checked_length(row)
    return row


def _whole_text(value: object) -> str | None:
    if value is None or isinstance(value, str):
        return value
    return binary_text(value, len(value)) if isinstance(value, bytes) else DecimalText(_text(value))


def _text(value: object) -> str | None:
    """Numbers are text too, because many JSON parsers round large integers."""
    if isinstance(value, bytes):
        return binary_text(value)
    if isinstance(value, float) and math.isinf(value):
        return "9e999" if value > 0 else "-9e999"
    return None if value is None else str(value)[: VALUE_CHARS_MAX + 1]
