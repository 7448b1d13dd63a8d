"""Reads through a cursor, which takes only one query that does not write."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator
from contextlib import suppress
from typing import Final

from sqlglot import Dialect, TokenType
from sqlglot.errors import SqlglotError

from adapters._database.connection.session import Row, Session
from adapters._database.postgresql.read_policies import naming_failed_policies, row_security_notes
from adapters._database.privacy.screening import require_screened
from adapters._database.privacy.secret_names import looks_secret
from adapters._database.reads.diagnostics import (
    Explain,
    checked_explain,
    screened_write,
    shown_name,
    split_explain,
    writers_plan,
)
from adapters._database.reads.reader import Reader
from adapters._database.reads.results import VALUE_CHARS_MAX, Result, bounded_result, listed_result, with_notes
from adapters._database.statement.text import tokenize
from remit import Rejected

_FETCH_CHARS_MAX: Final = 20_000_000
_RUNNING_OPTION: Final = re.compile(r"analy[sz]e\b(?!\s+(false|off|0)$)")
_OVERRIDDEN: Final = "SELECT name, concat(reset_val, unit) FROM pg_settings WHERE source = 'session' ORDER BY 1"


class PostgresqlReader(Reader):
    """An agent's reads on PostgreSQL."""

    def parse_explain(self, sql: str) -> Explain | None:
        """Return None for other statements. Refuse an EXPLAIN that would run a write."""
        if (parts := split_explain(sql)) is None:
            return None
        options, statement = parts
        prefix = f"EXPLAIN ({', '.join(options or ['costs'])})"
        runs_statement = any(map(_RUNNING_OPTION.match, options))
        return checked_explain(prefix, tokenize(statement, "postgresql"), runs_statement=runs_statement)

    async def show(self, sql: str) -> Result:
        """Return the settings, and a note on those that Remit sets for its own transactions."""
        wanted = shown_name(sql) or ""
        if "." in wanted and looks_secret(wanted):
            raise Rejected("left_out", f"The setting {wanted} looks like a secret, so it is not shown.")
        async with self.database.reading() as session:
            result = await listed_result(await session.run(sql), self.settings)
            overridden = (await session.run(_OVERRIDDEN)).rows
        if usual := [f"{name} is {value}" for name, value in overridden if wanted in ("all", name.lower())]:
            note = f"Remit changes some settings for its own reads. Without that, {'; '.join(usual)}."
            return with_notes(result, [note])
        return result

    async def explain_write(self, explain: Explain) -> Result:
        """Plan a write, which only the writer may do."""
        sql = await screened_write(self.database, explain.statement)
        async with self.database.writing(self.settings.read_timeout_s) as session:
            await session.run("SET TRANSACTION READ ONLY")
            return await listed_result(await writers_plan(session, explain, sql), self.settings)

    async def query(self, session: Session, sql: str, explain: Explain | None, *, is_masked: bool = False) -> Result:
        """Run or explain a query, and say if row security affects it."""
        async with naming_failed_policies(session, sql):
            if explain is None or explain.runs_statement:
                await session.run(f"DECLARE checked NO SCROLL CURSOR FOR {sql}")
            await require_screened(session, sql)
            if explain:
                result = await listed_result(await session.run(explain.of(sql)), self.settings)
            else:
                result = await bounded_result(_rows(session, sql), self.settings)
        return with_notes(result, await row_security_notes(session))


async def _rows(session: Session, sql: str) -> AsyncGenerator[Row, None]:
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


def _without_semicolon(sql: str) -> str:
    """PostgreSQL has accepted the text as one statement, so only comments can follow its first semicolon."""
    if ";" in sql:
        with suppress(SqlglotError):
            tokens = Dialect.get_or_raise("postgres").tokenize(sql)
            return next((sql[: token.start] for token in tokens if token.token_type is TokenType.SEMICOLON), sql)
    return sql.rstrip("; \t\r\n")
