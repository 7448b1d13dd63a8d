"""An agent's reads on MySQL and MariaDB.

The reader's grants and its read-only session keep a read from writing. This module refuses what those two allow: other
statements than queries, locks, and output to a variable or a file.
"""

import re
from collections.abc import AsyncGenerator
from contextlib import aclosing
from dataclasses import replace
from functools import partial
from typing import Final

from asyncmy.constants import FIELD_TYPE

from adapters.database.connection.session import Row, Session
from adapters.database.mysql.effects import require_no_effects
from adapters.database.mysql.errors import error_number
from adapters.database.mysql.inspection.readable_columns import keywords_of
from adapters.database.mysql.session import MysqlSession
from adapters.database.mysql.text import normalized
from adapters.database.mysql.values.types import as_text
from adapters.database.privacy.screening import require_screened
from adapters.database.reads.diagnostics import Explain, checked_explain, screened_write, writers_plan
from adapters.database.reads.reader import ONLY_QUERIES, Reader
from adapters.database.reads.results import (
    DATABASE_WARNED,
    VALUE_CHARS_MAX,
    Result,
    binary_text,
    bounded_result,
    listed_result,
    with_notes,
)
from adapters.database.reads.whole_results import ROW_CHARS_MAX, ValueKind, whole_rows
from adapters.database.statement.text import Fragment, tokenize
from remit import ErrorCode, Export, Rejected

_QUERY_STARTS: Final = ("select", "with", "values", "table", "(")
_LOCK: Final = re.compile(r"for (update|share)\b|lock in share mode")
_INTO: Final = re.compile(r"(?<![a-z_])n?into\b")  # \N is a literal too
_EXPLAIN: Final = re.compile(
    r"\s*(?:(?:explain|desc|describe)\b\s*|(?=analyze\b(?!\s+table\b)))"
    r"(?P<analyze>analyze\b\s*)?(?P<format>format\s*=\s*\w+\s*)?",
    re.I,
)
_DESCRIBE: Final = re.compile(r'\s*(?:explain|desc|describe)\s+(?P<table>(?:[\w$.]|`[^`]*`|"[^"]*")+)[\s;]*', re.I)
# Others show the hash of the reader's password, or the queries of other agents.
_SHOWABLE: Final = re.compile(
    r"((full|extended|global|session) )*(tables|table status|columns|fields|index|indexes|keys|create (table|view)"
    r"|databases|schemas|variables|status|engines|collation|character|charset)\b"
)
_SESSION_LISTS: Final = {("information_schema", "processlist"), ("performance_schema", "processlist")}
_OWN_SESSIONS: Final = (
    "Without the PROCESS privilege, Remit's reader sees only its own sessions in processlist, so a busy server may "
    "look idle. Tell the user."
)
_VECTOR: Final = 242
_NEVER_TEXT: Final = (FIELD_TYPE.BIT, FIELD_TYPE.GEOMETRY, _VECTOR)
_NUMBERS: Final = ("DECIMAL", "NEWDECIMAL", "TINY", "SHORT", "INT24", "LONG", "LONGLONG", "FLOAT", "DOUBLE", "YEAR")
_KINDS: Final = {
    **{getattr(FIELD_TYPE, name): ValueKind.NUMBER for name in _NUMBERS},
    **{getattr(FIELD_TYPE, name): ValueKind.TEMPORAL for name in ("DATE", "TIME", "DATETIME", "TIMESTAMP")},
}
_WARNINGS_MAX: Final = 3
_CUT_WARNINGS: Final = (1260, 1301, 1931)
"""A value exceeded group_concat_max_len or max_allowed_packet, or MariaDB reached LIMIT ROWS EXAMINED."""
_CUT_BY_SERVER: Final = (
    "Nothing was exported, because the server cut the result, as it does with a long GROUP_CONCAT(). "
    "Select the rows or values themselves."
)
_DENIED_ROUTINE: Final = re.compile(r"execute command denied .* for routine '(.*)'\.")
_TABLE_DENIED: Final = 1142
_VIEW_NOT_EXPLAINED: Final = 1345
_OUT_OF_RANGE: Final = 1690


class MysqlReader(Reader):
    """Runs the agent's text, with only its quotes and comments changed."""

    def normalized(self, sql: str) -> str:
        """Return the text for the session's mode. Raises Rejected for an executable comment or a second statement."""
        text = tokenize(normalized(sql), "mysql")
        end = text.find(";")
        if any(token.text != ";" for token in text.tokens[end:]):
            raise Rejected(ErrorCode.INVALID_SQL, f"The text has several statements. {ONLY_QUERIES}")
        statement = str(text[:end])
        described = _DESCRIBE.fullmatch(statement)
        return f"SHOW COLUMNS FROM {described['table']}" if described else statement

    def parse_explain(self, sql: str) -> Explain | None:
        """Return None for other statements. MariaDB's ANALYZE counts as EXPLAIN ANALYZE."""
        match = _EXPLAIN.match(sql)
        if match is None:
            return None
        prefix = f"{'EXPLAIN ANALYZE' if match['analyze'] else 'EXPLAIN'} {match['format'] or ''}"
        return checked_explain(prefix, tokenize(sql[match.end() :], "mysql"), runs_statement=bool(match["analyze"]))

    async def show(self, sql: str) -> Result:
        """Run a SHOW about the schema or the server's state."""
        text = tokenize(sql, "mysql")
        subject = " ".join(token.text for token in text.tokens[1:])
        if not _SHOWABLE.match(subject):
            raise Rejected(
                ErrorCode.INVALID_SQL,
                "This tool can SHOW TABLES, TABLE STATUS, COLUMNS, INDEX, CREATE TABLE, VARIABLES and STATUS. "
                "The schema tool lists keys and triggers.",
            )
        async with self.database.reading() as session:
            result = await self._result(session, sql)
        if "variables" in text.words and "global" not in text.words:
            note = "Remit sets sql_mode and limits for its reads. SHOW GLOBAL VARIABLES has the server's."
            return with_notes(result, [note])
        return result

    async def explain_write(self, explain: Explain) -> Result:
        """Plan a write, which only the writer may do. Its transaction is never committed."""
        sql = await screened_write(self.database, explain.statement)
        async with self.database.writing(self.settings.read_timeout_s) as session:
            return await listed_result(await writers_plan(session, explain, sql), self.settings)

    async def query(self, session: Session, sql: str, explain: Explain | None, *, is_masked: bool = False) -> Result:
        """Run or explain a query, and pass on the server's warnings."""
        assert isinstance(session, MysqlSession)
        text = tokenize(sql, "mysql")
        if text.at(0) not in _QUERY_STARTS:
            raise Rejected(ErrorCode.INVALID_SQL, "The statement is not a query.")
        if explain and explain.runs_statement and session.is_mariadb:
            explain = replace(explain, prefix=explain.prefix.removeprefix("EXPLAIN "))
        is_whole = self.is_export and explain is None
        if explain is None:  # lets the server stop sorting and sending early
            rows_max = Export.ROWS_MAX if is_whole else self.settings.read_rows_max
            await session.defer(f"SET sql_select_limit = {rows_max + 1}")
        try:
            statement = explain.of(sql) if explain else sql
            result = await self._result(session, statement, is_screened=is_masked, is_whole=is_whole)
        except Rejected as error:
            raise _reworded(error, is_masked=is_masked) from error.__cause__
        if any((schema.lower(), name.lower()) in _SESSION_LISTS for schema, name in text.qualified_names()):
            result = with_notes(result, [_OWN_SESSIONS])
        if explain or session.is_running:
            return result
        (warned,) = await session.finish(["SHOW WARNINGS"])
        if is_whole and any(int(number) in _CUT_WARNINGS for _, number, _ in warned.rows):
            raise Rejected("result_too_large", _CUT_BY_SERVER)
        warnings = list(dict.fromkeys(message for *_, message in warned.rows))
        return with_notes(result, [f"{DATABASE_WARNED}{each.rstrip('.')}." for each in warnings[:_WARNINGS_MAX]])

    async def _result(self, session: Session, sql: str, *, is_screened: bool = False, is_whole: bool = False) -> Result:
        assert isinstance(session, MysqlSession)
        text = tokenize(sql, "mysql")
        _refuse_locks_and_output(text)
        require_no_effects(text)
        if not is_screened:
            await require_screened(session, sql)
        if not is_whole:
            return await bounded_result(_rows(session, sql, VALUE_CHARS_MAX), self.settings)
        source = _rows(session, sql, ROW_CHARS_MAX)
        columns = await anext(source)
        kinds = [_KINDS.get(each, ValueKind.TEXT) for each in session.field_types]
        return {"columns": columns, "rows": await whole_rows(source), "kinds": kinds}


def _reworded(error: Rejected, *, is_masked: bool) -> Rejected:
    """Name the cause of an error. The server denies access to a table or function even if it does not exist."""
    number = error_number(error)
    if number == _VIEW_NOT_EXPLAINED:
        return Rejected(ErrorCode.INVALID_SQL, "EXPLAIN cannot be used on a view or a masked column.")
    if number == _OUT_OF_RANGE and is_masked:  # its message prints the view's expressions
        return Rejected(error.code, "A number is out of range.")
    if routine := _DENIED_ROUTINE.fullmatch(error.message):
        problem = f"The function {routine[1]} does not exist, or the operator has not granted it to Remit's reader."
        return Rejected(ErrorCode.INVALID_SQL, problem)
    if number == _TABLE_DENIED:
        return Rejected(error.code, f"{error.message} A table that does not exist gets the same error.")
    return error


def _refuse_locks_and_output(text: Fragment) -> None:
    if _LOCK.search(keywords_of(text)):
        raise Rejected(ErrorCode.READ_ONLY, "A read cannot lock rows.")
    if _INTO.search(keywords_of(text)):
        raise Rejected(ErrorCode.READ_ONLY, "A read cannot use INTO.")


async def _rows(session: MysqlSession, sql: str, chars_max: int) -> AsyncGenerator[Row]:
    """Yield the column names and then the rows."""
    shown = partial(_shown, chars_max=chars_max)
    with session.translating(sql):
        async with aclosing(session.columns_and_rows(sql)) as rows:
            async for row in rows:
                yield tuple(map(shown, row, session.field_types) if bytes in map(type, row) else row)


def _shown(value: str | bytes | None, field_type: int, chars_max: int) -> str | None:
    if not isinstance(value, bytes):
        return value
    text = None if field_type in _NEVER_TEXT else as_text(value)
    return binary_text(value, chars_max) if text is None else text
