"""EXPLAIN and SHOW in the read tool. Neither writes or uses a column that is left out."""

import re
from dataclasses import dataclass
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.connection.session import Rows, Session
from adapters.database.preview.inserts import derive
from adapters.database.preview.screening import screen
from adapters.database.privacy.probes.refusals import refuse_probes
from adapters.database.privacy.probes.statements import Inspected
from adapters.database.privacy.screening import require_screened
from adapters.database.privacy.secret_sources import finder_of
from adapters.database.rows.source import RowSource, open_catalog
from adapters.database.statement.clauses import ACTIONS
from adapters.database.statement.text import Fragment
from remit import ErrorCode, Rejected

_GAP: Final = r"(?>(?:\s|--[^\n]*|/\*.*?\*/)*)"
_EXPLAIN: Final = re.compile(
    rf"{_GAP}explain\b{_GAP}(?:\((?!\s*(?:select|values|table|with)\b)(?P<listed>[\w\s,]+)\){_GAP})?"
    rf"(?P<plain>(?:(?:analy[sz]e|verbose|query\s+plan)\b{_GAP})*)",
    re.I | re.S,
)
_SHOW: Final = re.compile(rf"{_GAP}show\b{_GAP}(?P<name>[\w.\"]*)", re.I | re.S)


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


def split_explain(sql: str) -> tuple[list[str], str] | None:
    """Return the options and the statement of an EXPLAIN, or None for other statements."""
    match = _EXPLAIN.match(sql)
    if match is None:
        return None
    options = [option.strip() for option in (match["listed"] or "").lower().split(",") if option.strip()]
    options += re.findall(r"analy[sz]e|verbose", re.sub(r"--[^\n]*|/\*.*?\*/", "", match["plain"].lower(), flags=re.S))
    return options, sql[match.end() :]


def checked_explain(prefix: str, text: Fragment, *, runs_statement: bool) -> Explain:
    """Return the EXPLAIN of a statement. Raises Rejected if it would run a write."""
    verb = text.at(text.find(*ACTIONS, "merge", "select") if text.at(0) == "with" else 0)
    is_write = verb in (*ACTIONS, "merge")
    if runs_statement and is_write:
        raise Rejected(
            ErrorCode.READ_ONLY, f"EXPLAIN ANALYZE would run the {verb.upper()}. Remove ANALYZE to get its plan."
        )
    return Explain(prefix, text.source, runs_statement, is_write)


async def screened_write(database: Database, sql: str) -> str:
    """Return the text of a write that the writer may plan.

    A plan's estimates tell about values, and planning calls functions. So the statement must first pass a preview's
    checks, which prove that it uses only what the reader can read.
    """
    if database.settings.read_only:
        raise Rejected(ErrorCode.PERMISSION_DENIED, "This database is read-only, so only a query can be explained.")
    catalog = await open_catalog(database)
    async with database.reading() as session:
        inspected = Inspected([sql], database.settings.kind, is_write=True)
        probes = await finder_of(database).learn(session, sql, catalog.secrets, inspected)
        source = RowSource(session, catalog)
        screened = await screen(source, sql)
        refuse_probes(probes)
        await (await derive(source, screened)).check()
    return screened.statement.sql


async def writers_plan(session: Session, explain: Explain, sql: str) -> Rows:
    """Plan a screened write in the writer's session."""
    try:
        await require_screened(session, sql)
        return await session.run(explain.of(sql))
    except Rejected as error:
        if error.code not in (ErrorCode.INVALID_VALUE, ErrorCode.REFUSED_BY_TRIGGER):
            raise
        message = "Planning failed. The message is withheld, because it may quote a left-out value."
        raise Rejected(error.code, message) from None


def shown_name(sql: str) -> str | None:
    """Return the name after SHOW in lower case, or None for other statements."""
    match = _SHOW.match(sql)
    return match["name"].replace('"', "").lower() if match else None
