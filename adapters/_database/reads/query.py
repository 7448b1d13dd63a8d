"""The tool `query_NAME_sql`. The database keeps it from writing, and this module bounds its result."""

from __future__ import annotations

import json
import math
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing, suppress
from typing import Any, Final

from pydantic import BaseModel, Field
from sqlglot import Dialect, TokenType
from sqlglot.errors import SqlglotError

from adapters._database.connection.client import Database
from adapters._database.connection.session import Row, Rows, Session
from adapters._database.privacy.masks import with_pseudonyms
from adapters._database.privacy.screening import require_screened
from adapters._database.reads import diagnostics, policies
from adapters._database.reads.diagnostics import Explain
from adapters._database.sqlite.session import SqliteSession
from remit import Call, Read, Rejected

RESULT_BYTES_MAX: Final = 60_000
VALUE_CHARS_MAX: Final = 10_000
_FETCH_CHARS_MAX: Final = 20_000_000
_SQL_CHARS_MAX: Final = 100_000
_CUT: Final = "[cut]"
_QUERY_TOKENS: Final = (TokenType.SELECT, TokenType.VALUES, TokenType.TABLE, TokenType.L_PAREN)
_ONLY_QUERIES: Final = "This tool runs one SELECT, EXPLAIN or SHOW. To change rows, use the propose tool."
_LEFT_OUT: Final = "Some tables and columns are left out. Name the columns instead of *; the schema tool lists them."
_MASKED: Final = (
    "Masked: {}. Each value is a text pseudonym. Equal values have equal pseudonyms, so joins and groups work, but a "
    "real value or a pattern matches nothing."
)


class Query(BaseModel):
    """The arguments of a read."""

    sql: str = Field(
        min_length=1, max_length=_SQL_CHARS_MAX, description="One SELECT, EXPLAIN or SHOW, with literal values."
    )


async def run_query(call: Call[Query, Database]) -> dict[str, Any]:
    """Return the statement's first rows. Say if there are more, or if masks or row security affect them."""
    database = call.client
    explain = diagnostics.parse_explain(call.args.sql, is_sqlite=database.settings.is_sqlite)
    sql = explain.statement if explain else call.args.sql
    try:
        if diagnostics.is_show(sql) and not explain:
            return await _listed(database, *await diagnostics.show(database, sql))
        if explain and explain.is_write and not database.settings.is_sqlite:
            return await _listed(database, await diagnostics.explain_write(database, explain), [])
        async with database.reading() as session:
            return await _read(session, sql, explain)
    except Rejected as error:
        advice = _advice(error, sql, has_hidden=bool(database.settings.leave_out), is_diagnostic=explain is not None)
        raise Rejected(error.code, f"{error.message.rstrip('.')}. {advice}" if advice else error.message) from None


async def _read(session: Session, sql: str, explain: Explain | None) -> dict[str, Any]:
    """Run a query as it is. If it is denied, it may be using a masked column, so run it with pseudonyms."""
    try:
        return await _run(session, sql, explain, [])
    except Rejected as error:
        is_denied = error.code == "permission_denied" or "is prohibited" in error.message
        masked = await with_pseudonyms(session, sql) if is_denied else None
        if masked is None:
            raise
    note = _MASKED.format(", ".join(masked.columns))
    try:
        return await _run(session, masked.sql, explain, [note], is_screened=session.settings.is_sqlite)
    except Rejected as error:
        if error.code not in ("invalid_sql", "invalid_value"):
            raise
        raise Rejected(error.code, f"{error.message} Left-out columns cannot be read. {note}") from None


async def _run(
    session: Session, sql: str, explain: Explain | None, notes: list[str], *, is_screened: bool = False
) -> dict[str, Any]:
    is_sqlite = session.settings.is_sqlite
    async with policies.naming_failed_policies(session, sql):
        if not is_sqlite and (explain is None or explain.runs_statement):
            await session.run(
                f"DECLARE checked NO SCROLL CURSOR FOR {sql}"
            )  # accepts only one query that does not write
        if not is_screened:
            await require_screened(session, sql)
        if is_sqlite:
            source = _sqlite_rows(session, explain.of(sql) if explain else sql)
        elif explain:
            source = _rows_of(await session.run(explain.of(sql)))
        else:
            source = _postgresql_rows(session, sql)
        async with aclosing(source) as rows:
            result = await _bounded_result(await anext(rows), rows, session.settings.read_rows_max)
    return _with_notes(result, [*notes, *await policies.row_security_notes(session)])


async def _listed(database: Database, found: Rows, notes: Sequence[str]) -> dict[str, Any]:
    async with aclosing(_rows_of(found)) as rows:
        return _with_notes(await _bounded_result(await anext(rows), rows, database.settings.read_rows_max), notes)


def _with_notes(result: dict[str, Any], notes: Sequence[str]) -> dict[str, Any]:
    return result | {"note": " ".join(notes)} if notes else result


async def _rows_of(found: Rows) -> AsyncGenerator[Row, None]:
    for row in (found.columns, *found.rows):
        yield row


async def _bounded_result(columns: Row, rows: AsyncGenerator[Row, None], rows_max: int) -> dict[str, Any]:
    kept: list[list[str | None]] = []
    room = RESULT_BYTES_MAX - json_size(columns)
    notes = {}
    async for row in rows:
        values = _cut(row, VALUE_CHARS_MAX)
        if not kept and json_size(values) > room:
            values = _cut(row, max(1, room // (4 * len(row))))
        room -= json_size(values)
        if kept and (room < 0 or len(kept) == rows_max):
            notes["rows"] = (
                f"Only the first {len(kept)} rows are shown. Add a WHERE, an aggregate, or LIMIT and OFFSET."
            )
            break
        if values != list(row):
            notes["values"] = f"Values that end in {_CUT} are incomplete. Read them in parts with substr()."
        kept.append(values)
    result = {"columns": list(columns), "rows": kept}
    return result | {"truncated": " ".join(notes.values())} if notes else result


async def _postgresql_rows(session: Session, sql: str) -> AsyncGenerator[Row, None]:
    """Yield the column names of the cursor `checked`, and then the rows of a second one, which cuts long values."""
    columns = (await session.run("FETCH 0 FROM checked")).columns
    if not columns:
        raise Rejected("invalid_sql", "The query returns no columns.")
    yield columns
    names = [f"c{position}" for position in range(len(columns))]
    # format() uses each type's output function, where a cast would spell some values differently.
    values = (
        f"CASE num_nulls({name}) WHEN 0 THEN left(format('%s', {name}), {VALUE_CHARS_MAX + 1}) END" for name in names
    )
    source = f"(SELECT * FROM (\n{_without_semicolon(sql)}\n) AS query OFFSET 0) AS query ({', '.join(names)})"  # noqa: S608 - the reader may run any query
    await session.run(f"DECLARE bounded NO SCROLL CURSOR FOR SELECT {', '.join(values)} FROM {source}")  # noqa: S608 - as above
    batch_rows = min(session.settings.read_rows_max + 1, _FETCH_CHARS_MAX // (VALUE_CHARS_MAX * len(columns)))
    while True:
        batch = await session.run(f"FETCH {batch_rows} FROM bounded")
        for row in batch.rows:
            yield row
        if batch.count < batch_rows:
            return


async def _sqlite_rows(session: Session, sql: str) -> AsyncGenerator[Row, None]:
    """Yield the column names and then the rows. Values are cut as they are read, so a batch of rows stays small."""
    assert isinstance(session, SqliteSession)
    session.driver.row_factory = _sqlite_row  # type: ignore[assignment]  # sqlite3 takes any callable
    with session.translating(sql):
        cursor = await session.cursor(sql)
        if not cursor.description:
            raise Rejected("invalid_sql", "The statement returns no columns.")
        yield tuple(column[0] for column in cursor.description)
        async for row in cursor:
            yield tuple(row)


def _sqlite_row(cursor: object, row: Row) -> Row:
    return tuple(map(_sqlite_text, row))


def _sqlite_text(value: object) -> str | None:
    """Numbers are text too, because many JSON parsers round large integers."""
    if isinstance(value, bytes):
        return f"X'{value[:VALUE_CHARS_MAX].hex().upper()}'"
    if isinstance(value, float) and math.isinf(value):
        return "9e999" if value > 0 else "-9e999"
    return None if value is None else str(value)[: VALUE_CHARS_MAX + 1]


def _cut(row: Sequence[str | None], chars_max: int) -> list[str | None]:
    return [value[:chars_max] + _CUT if value and len(value) > chars_max else value for value in row]


def json_size(value: object) -> int:
    """Return the bytes that a value adds to a JSON list."""
    return len(json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode()) + 1


def _without_semicolon(sql: str) -> str:
    """PostgreSQL has accepted the text as one statement, so only comments can follow its first semicolon."""
    if ";" in sql:
        with suppress(SqlglotError):
            tokens = Dialect.get_or_raise("postgres").tokenize(sql)
            return next((sql[: token.start] for token in tokens if token.token_type is TokenType.SEMICOLON), sql)
    return sql.rstrip("; \t\r\n")


def _advice(error: Rejected, sql: str, *, has_hidden: bool, is_diagnostic: bool) -> str:
    with suppress(SqlglotError):
        kinds = [token.token_type for token in Dialect.get_or_raise("postgres").tokenize(sql)]
        if kinds and kinds[0] not in (*_QUERY_TOKENS, TokenType.WITH, TokenType.SHOW) and not is_diagnostic:
            return _ONLY_QUERIES
    if error.code == "read_only" or "data-modifying" in error.message:
        return _ONLY_QUERIES
    return _LEFT_OUT if error.code == "permission_denied" and has_hidden else ""


SQL_READ: Final = Read(
    "sql",
    run_query,
    summary=(
        "Run one SELECT, EXPLAIN or SHOW. It needs no approval and cannot change anything. Every value is exact text, "
        "or null. A long result is cut, and then has `truncated`."
    ),
    arguments=Query,
)
