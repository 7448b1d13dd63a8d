"""Tells the agent when row security narrows a read, or makes it fail."""

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

import psycopg

from adapters.database.connection.session import Rows, Session
from adapters.database.statement.text import tokenize
from remit import ErrorCode, Rejected

_READ_POLICIES: Final = """
pg_policy WHERE polrelid = c.oid AND polcmd IN ('r', '*') AND polqual IS NOT NULL
  AND EXISTS (SELECT FROM unnest(polroles) AS role WHERE CASE role WHEN 0 THEN true ELSE pg_has_role(role, 'USAGE') END)
"""
# The transaction holds a lock on each table that it has read, also through a view or a function.
NARROWED: Final = f"""
SELECT c.oid::regclass FROM pg_class c
WHERE relrowsecurity AND row_security_active(c.oid)
  AND c.oid IN (SELECT relation FROM pg_locks WHERE pid = pg_backend_pid())
  AND (SELECT bool_or(polpermissive AND pg_get_expr(polqual, polrelid) = 'true') AND bool_and(polpermissive)
    FROM {_READ_POLICIES}) IS NOT TRUE
ORDER BY relname
"""  # noqa: S608 - only a constant is inserted
# Each row is a relation that the query names, and a table with policies that is that relation or lies behind it.
_SUSPECTS: Final = f"""
WITH RECURSIVE reached (named, oid) AS (
  SELECT oid, oid FROM pg_class
  WHERE relname IN (SELECT json_array_elements_text($1::json)::name) AND relkind IN ('r', 'p', 'v')
    AND has_schema_privilege(relnamespace, 'USAGE') AND has_any_column_privilege(oid, 'SELECT')
  UNION SELECT named, refobjid FROM reached JOIN pg_rewrite r ON ev_class = reached.oid
  JOIN pg_depend ON classid = 'pg_rewrite'::regclass AND objid = r.oid AND refclassid = 'pg_class'::regclass)
SELECT named::regclass, c.oid::regclass, (SELECT string_agg(polname, ' or ' ORDER BY polname) FROM {_READ_POLICIES})
FROM reached JOIN pg_class c ON c.oid = reached.oid WHERE row_security_active(c.oid) ORDER BY named <> c.oid, relname
"""  # noqa: S608 - only a constant is inserted
_BACK: Final = "ROLLBACK TO SAVEPOINT remit_read"


def row_security_notes(narrowed: Rows) -> list[str]:
    """Name the tables that the transaction has read, and of which policies may hide rows from the reader."""
    tables = ", ".join(name for (name,) in narrowed.rows)
    if not tables:
        return []
    return [
        f"Row security may hide rows of {tables}, so rows may be missing and counts too low. Tell the user. "
        "An operator can change what Remit sees with `remit wrap`."
    ]


@asynccontextmanager
async def naming_failed_policies(session: Session, sql: str) -> AsyncIterator[None]:
    """Blame a policy for an error in the block if the plainest read of its table gets the same error.

    The transaction stays usable after an error.
    """
    await session.defer("SAVEPOINT remit_read")
    try:
        yield
    except Rejected as error:
        await session.defer(_BACK)
        cause = error.__cause__
        if isinstance(cause, psycopg.Error) and not cause.diag.statement_position and error.code != ErrorCode.TIMEOUT:
            await _require_working_policies(session, sql, error)
        raise


async def _require_working_policies(session: Session, sql: str, error: Rejected) -> None:
    names = sorted(tokenize(sql, "postgresql").names)
    for relation, table, policies in (await session.run(_SUSPECTS, [json.dumps(names)])).rows:
        if policies and await _error_of(session, f"SELECT FROM {relation} LIMIT 1") == error.message:
            raise Rejected(
                "policy_failed",
                f"The row security policy {policies} on {table} fails for Remit's reader: {error.message} "
                "Changing the query will not help. An operator must run `remit wrap` again, and give Remit's logins "
                "their own policy or the setting or right that this one needs.",
            )


async def _error_of(session: Session, sql: str) -> str:
    try:
        await session.run(sql)
    except Rejected as error:
        await session.defer(_BACK)
        return error.message
    return ""
