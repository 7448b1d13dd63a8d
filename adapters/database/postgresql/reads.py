"""Reads through a cursor, which takes only one query that does not write."""

# ruff: noqa: S608 (the reader may run any query)

import re
from collections.abc import AsyncGenerator, Sequence
from dataclasses import replace
from typing import Final

from psycopg.postgres import types

from adapters.database.connection.rounds import ask_all, both
from adapters.database.connection.session import Row, Rows, Session
from adapters.database.postgresql.effects import require_no_effects
from adapters.database.postgresql.hidden_statistics import RESTRICTED_VIEWS, statistics_notes
from adapters.database.postgresql.row_security.read_policies import NARROWED, naming_failed_policies, row_security_notes
from adapters.database.postgresql.secret_columns import planning, secrets_in_plan
from adapters.database.privacy.screening import refuse_secrets, require_screened
from adapters.database.privacy.secret_names import looks_secret
from adapters.database.reads.diagnostics import (
    Explain,
    checked_explain,
    screened_write,
    shown_name,
    split_explain,
    writers_plan,
)
from adapters.database.reads.reader import ONLY_QUERIES, Reader
from adapters.database.reads.results import (
    RESULT_BYTES_MAX,
    VALUE_CHARS_MAX,
    Result,
    listed_result,
    with_notes,
)
from adapters.database.reads.whole_results import ROW_CHARS_MAX, ValueKind, row_too_long, whole_rows
from adapters.database.settings import Settings
from adapters.database.statement.text import tokenize, tokenize_request
from remit import ErrorCode, Export, Rejected

_RUNNING_OPTION: Final = re.compile(r"analy[sz]e\b(?!\s+(false|off|0)$)")
_OVERRIDDEN: Final = "SELECT name, concat(reset_val, unit) FROM pg_settings WHERE source = 'session' ORDER BY 1"
_MONEY: Final = types["money"].oid
_KINDS: Final = {
    **{types[name].oid: ValueKind.NUMBER for name in ("int2", "int4", "int8", "float4", "float8", "numeric", "money")},
    **{types[name].oid: ValueKind.TEMPORAL for name in ("date", "time", "timestamp", "timestamptz")},
    types["bool"].oid: ValueKind.BOOLEAN,
}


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
        if tokenize_request(sql, "postgresql").at(0) != "show":  # the word was in a nested comment
            raise Rejected(ErrorCode.INVALID_SQL, f"Remove the comment before the statement. {ONLY_QUERIES}")
        wanted = shown_name(sql) or ""
        if "." in wanted and looks_secret(wanted):
            raise Rejected(ErrorCode.LEFT_OUT, f"The setting {wanted} looks like a secret, so it is not shown.")
        async with self.database.reading() as session:
            shown, overridden = await session.finish([sql, _OVERRIDDEN])
        result = await listed_result(shown, self.settings)
        if usual := [f"{name} is {value}" for name, value in overridden.rows if wanted in ("all", name.lower())]:
            note = f"Remit changes some settings for its own reads. Without that, {'; '.join(usual)}."
            return with_notes(result, [note])
        return result

    async def explain_write(self, explain: Explain) -> Result:
        """Plan a write, which only the writer may do."""
        sql = await screened_write(self.database, explain.statement)
        async with self.database.writing(self.settings.read_timeout_s) as session:
            await session.defer("SET TRANSACTION READ ONLY")
            return await listed_result(await writers_plan(session, explain, sql), self.settings)

    async def query(self, session: Session, sql: str, explain: Explain | None, *, is_masked: bool = False) -> Result:
        """Run or explain a query, and say if values may be hidden. If that succeeds, it ends the transaction."""
        async with naming_failed_policies(session, sql):
            if explain is None or explain.runs_statement:
                await session.defer(f"DECLARE checked NO SCROLL CURSOR FOR {sql}")
            if explain:
                await both(session, require_screened(session, sql), require_no_effects(session, sql))
                found, narrowed, restricted = await session.finish([explain.of(sql), NARROWED, RESTRICTED_VIEWS])
            else:
                described, _ = await both(session, _screened_columns(session, sql), require_no_effects(session, sql))
                if self.is_export:
                    return await _whole_result(session, sql, described, self.settings)
                bounded = _bounded_query(sql, len(described.columns), self.settings.read_rows_max + 1)
                await session.defer(f"DECLARE bounded NO SCROLL CURSOR FOR {bounded}")
                found, narrowed, restricted = await session.finish(
                    ["FETCH ALL FROM bounded", NARROWED, RESTRICTED_VIEWS]
                )
                found = replace(found, columns=described.columns)
        notes = [*row_security_notes(narrowed), *statistics_notes(restricted, self.settings)]
        return with_notes(await listed_result(found, self.settings), notes)


async def _screened_columns(session: Session, sql: str) -> Rows:
    """Return the columns of the cursor `checked`, without running its query. Raises Rejected."""
    described, *planned = await ask_all(session, ["FETCH 0 FROM checked", *planning(sql)])
    refuse_secrets(await secrets_in_plan(session, sql, planned))
    if not described.columns:
        raise Rejected(ErrorCode.INVALID_SQL, "The query returns no columns.")
    return described


async def _whole_result(session: Session, sql: str, described: Rows, settings: Settings) -> Result:
    """Stream the rows, because the server would compute all those of a FETCH before it sends the first."""

    async def source() -> AsyncGenerator[Row]:
        async with session.stream(_whole_query(sql, described.type_ids)) as stream:
            async for row in stream:
                if row[0] != "t":
                    raise row_too_long()
                yield row[1:]

    rows = await whole_rows(source())
    narrowed, restricted = await session.finish([NARROWED, RESTRICTED_VIEWS])
    kinds = [_KINDS.get(each, ValueKind.TEXT) for each in described.type_ids]
    result = {"columns": described.columns, "rows": rows, "kinds": kinds}
    return with_notes(result, [*row_security_notes(narrowed), *statistics_notes(restricted, settings)])


def _whole_query(sql: str, type_ids: Sequence[int]) -> str:
    """Return a query whose first column says whether the row is short enough. Otherwise its values are not sent."""
    names = [f"c{position}" for position in range(len(type_ids))]
    listed = ", ".join(names)
    values = [f"{name}::numeric" if each == _MONEY else name for name, each in zip(names, type_ids, strict=True)]
    texts = _texts(sql, values, ROW_CHARS_MAX + 1, Export.ROWS_MAX + 1)
    fits = f"length(array_to_string(ARRAY[{listed}], '')) <= {ROW_CHARS_MAX}"
    sent = ", ".join(f"CASE WHEN fits THEN {name} END" for name in names)
    return f"SELECT fits, {sent} FROM (SELECT {listed}, {fits} AS fits FROM {texts} OFFSET 0) AS sized"


def _bounded_query(sql: str, column_count: int, rows_max: int) -> str:
    """Return a query that cuts long values, and returns only a little more than a result can hold."""
    names = [f"c{position}" for position in range(column_count)]
    listed = ", ".join(names)
    texts = _texts(sql, names, VALUE_CHARS_MAX + 1, rows_max)
    # A first row of any size is cut to fit, and the row that no longer fits shows that there are more.
    size = f"least(length(array_to_string(ARRAY[{listed}], '')), {RESULT_BYTES_MAX})"
    sized = f"SELECT {listed}, sum({size}) OVER (ROWS UNBOUNDED PRECEDING) AS total FROM {texts}"
    return f"SELECT {listed} FROM ({sized}) AS sized WHERE total <= {3 * RESULT_BYTES_MAX}"


def _texts(sql: str, values: Sequence[str], chars_max: int, rows_max: int) -> str:
    """Return a FROM item with the start of each value as text. Its columns, like the query's, are c0, c1 and so on."""
    listed = ", ".join(f"c{position}" for position in range(len(values)))
    # format() uses each type's output function, where a cast would spell some values differently.
    texts = (
        f"CASE num_nulls({value}) WHEN 0 THEN left(format('%s', {value}), {chars_max}) END COLLATE \"C\""
        for value in values
    )
    source = f"(SELECT * FROM (\n{_without_semicolon(sql)}\n) AS query OFFSET 0) AS query ({listed})"
    return f"(SELECT {', '.join(texts)} FROM {source} LIMIT {rows_max}) AS texts ({listed})"


def _without_semicolon(sql: str) -> str:
    """PostgreSQL has accepted the text as one statement, so only comments can follow its first semicolon."""
    if ";" not in sql:
        return sql
    text = tokenize(sql, "postgresql")
    return str(text[: text.find(";")])
