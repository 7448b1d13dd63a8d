"""EXPLAIN and SHOW in the read tool. Neither writes or uses a column that is left out."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

from adapters._database.connection.client import Database
from adapters._database.connection.session import Rows
from adapters._database.preview.inserts import derive
from adapters._database.preview.screening import screen
from adapters._database.privacy.screening import require_screened
from adapters._database.privacy.secret_names import looks_secret
from adapters._database.rows.source import RowSource, open_catalog
from adapters._database.statement.clauses import ACTIONS
from adapters._database.statement.text import tokenize
from remit import Rejected

_GAP: Final = r"(?>(?:\s|--[^\n]*|/\*.*?\*/)*)"
_EXPLAIN: Final = re.compile(
    rf"{_GAP}explain\b{_GAP}(?:\((?!\s*(?:select|values|table|with)\b)(?P<listed>[\w\s,]+)\){_GAP})?"
    rf"(?P<plain>(?:(?:analy[sz]e|verbose|query\s+plan)\b{_GAP})*)",
    re.I | re.S,
)
_SHOW: Final = re.compile(rf"{_GAP}show\b{_GAP}(?P<name>[\w.\"]*)", re.I | re.S)
_RUNNING_OPTION: Final = re.compile(r"analy[sz]e\b(?!\s+(false|off|0)$)")
_OVERRIDDEN: Final = "SELECT name, concat(reset_val, unit) FROM pg_settings WHERE source = 'session' ORDER BY 1"


@dataclass(frozen=True)
class Explain:
    """An EXPLAIN, taken apart so that nothing in `statement` can add an option."""

    prefix: str
    statement: str
    runs_statement: bool
    is_write: bool

    def of(self, sql: str) -> str:
        """Return this EXPLAIN for another text of its statement."""
        return f"{self.prefix} {sql}"


def parse_explain(sql: str, *, is_sqlite: bool) -> Explain | None:
    """Return None for other statements. Raises Rejected for an EXPLAIN that would run a write."""
    match = _EXPLAIN.match(sql)
    if match is None:
        return None
    options = [option.strip() for option in (match["listed"] or "").lower().split(",") if option.strip()]
    options += re.findall(r"analy[sz]e|verbose", re.sub(r"--[^\n]*|/\*.*?\*/", "", match["plain"].lower(), flags=re.S))
    statement = sql[match.end() :]
    text = tokenize(statement, is_sqlite=is_sqlite)
    verb = text.at(text.find(*ACTIONS, "merge", "select") if text.at(0) == "with" else 0)
    is_write = verb in (*ACTIONS, "merge")
    runs_statement = any(map(_RUNNING_OPTION.match, options))
    if is_sqlite and options:
        raise Rejected("invalid_sql", "SQLite's EXPLAIN has no options and no ANALYZE. Use EXPLAIN QUERY PLAN.")
    if runs_statement and is_write:
        raise Rejected("read_only", f"EXPLAIN ANALYZE would run the {verb.upper()}. Remove ANALYZE to get its plan.")
    prefix = "EXPLAIN QUERY PLAN" if is_sqlite else f"EXPLAIN ({', '.join(options or ['costs'])})"
    return Explain(prefix, statement, runs_statement, is_write)


async def explain_write(database: Database, explain: Explain) -> Rows:
    """Plan a write, which PostgreSQL lets only the writer do.

    A plan's estimates tell about values, and planning calls functions. So the statement must first pass a preview's
    checks, which prove that it uses only what the reader can read.
    """
    catalog = await open_catalog(database)
    async with database.reading() as session:
        source = RowSource(session, catalog)
        screened = await screen(source, explain.statement)
        await (await derive(source, screened)).check()
    sql = screened.statement.sql
    async with database.writing(database.settings.read_timeout_s) as session:
        await session.run("SET TRANSACTION READ ONLY")
        try:
            await require_screened(session, sql)
            return await session.run(explain.of(sql))
        except Rejected as error:
            if error.code not in ("invalid_value", "refused_by_trigger"):
                raise
            message = "Planning failed. The message is withheld, because it may quote a left-out value."
            raise Rejected(error.code, message) from None


def is_show(sql: str) -> bool:
    """Return whether the statement starts with SHOW."""
    return _SHOW.match(sql) is not None


async def show(database: Database, sql: str) -> tuple[Rows, list[str]]:
    """Return the settings, and a note on those that Remit sets for its own transactions."""
    if database.settings.is_sqlite:
        raise Rejected("invalid_sql", "SQLite has no SHOW. The schema tool lists the tables and their columns.")
    match = _SHOW.match(sql)
    assert match is not None
    wanted = match["name"].replace('"', "").lower()
    if "." in wanted and looks_secret(wanted):
        raise Rejected("left_out", f"The setting {wanted} looks like a secret, so it is not shown.")
    async with database.reading() as session:
        found = await session.run(sql)
        overridden = (await session.run(_OVERRIDDEN)).rows
    if usual := [f"{name} is {value}" for name, value in overridden if wanted in ("all", name.lower())]:
        return found, [f"Remit changes some settings for its own reads. Without that, {'; '.join(usual)}."]
    return found, []
