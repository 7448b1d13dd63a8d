"""Ends one transaction. Its process, the start of that process and its own start identify it, so a resend is safe."""

import asyncio
from datetime import datetime
from typing import Final

from adapters.database.postgresql.maintenance.functions import TERMINATE, remits_logins
from adapters.database.postgresql.maintenance.redaction import without_values
from adapters.database.postgresql.maintenance.server import Connection, Server, value_of
from adapters.database.postgresql.maintenance.sessions import Session, grant_advice, read_sessions
from adapters.database.postgresql.maintenance.tools import Transaction
from remit import (
    Call,
    Change,
    ChangeAction,
    ChangeList,
    ErrorCode,
    InProgress,
    Preview,
    Rejected,
    Result,
    Unavailable,
    plural,
)

_Call = Call[Transaction, Server]
_ENDED: Final = "This transaction has already ended, so nothing was done. Read the activity again."
_GONE: Final = (
    "The transaction is gone. A response was lost, so Remit cannot tell whether it was rolled back or had finished."
)
_WARNING: Final = "Its uncommitted changes are lost, and its client gets an error and loses the connection."
_POLLS: Final = 100
_POLL_S: Final = 0.1
_MAY_SIGNAL: Final = """
SELECT CASE WHEN pg_has_role(proowner, target.oid, 'USAGE')
    OR pg_has_role(proowner, 'pg_signal_backend', 'USAGE') AND NOT rolsuper THEN 'owner'
  WHEN pg_has_role('pg_signal_backend', 'USAGE') AND pg_has_role('pg_read_all_stats', 'USAGE') AND NOT rolsuper
    THEN 'login' WHEN rolsuper THEN 'superuser' END
FROM pg_proc, pg_roles target WHERE pg_proc.oid = $1::text::regproc AND rolname = $2::name
"""


async def preview(call: _Call) -> Preview:
    """Describe the transaction and what waits for it. Raises Rejected if it cannot be ended."""
    async with call.client.transaction() as connection:
        sessions = await read_sessions(call.client, connection)
        session = _find(call, sessions)
        if session is None:
            raise Rejected("transaction_ended", _ENDED)
        await _route(call.client, connection, session)
        (statement,) = await without_values(connection, [session.query or ""])
    waiting = sum(session.pid in each.blocked_by for each in sessions)
    details = {
        "login": session.usename,
        "application": session.application_name,
        "state": session.state,
        "open for": f"{session.seconds_since(session.xact_start):,} s",
        "latest statement": statement,
        "tables": ", ".join(session.tables),
        "has changed or locked rows": "yes" if session.has_written else "no",
        "blocks": f"{waiting} {plural('session', waiting)}",
    }
    change = Change(
        kind="transaction",
        name=f"process {session.pid} ({session.application_name or session.usename})",
        key=f"process {session.pid}",
        action=ChangeAction.DELETE,
        verb="end",
        before={name: value for name, value in details.items() if value},
        irreversible="A transaction that was rolled back cannot be resumed.",
    )
    state = {"pid": session.pid, "backend_start": str(session.backend_start), "xact_start": str(session.xact_start)}
    return Preview(ChangeList((change,)), state=state, warning=_WARNING)


async def apply(call: _Call) -> Result:
    """Terminate the process if it is still in the approved transaction, and wait until that is gone."""
    server = call.client
    async with server.transaction(writes=True) as connection:
        session = _find(call, await read_sessions(server, connection))
        if session is None or not await _terminate(call, connection, session):
            if call.is_resend:
                return Result(call.args.transaction, notice=_GONE)
            raise Rejected("transaction_ended", _ENDED)
    for _ in range(_POLLS):
        try:
            if await lookup(call):
                return Result(call.args.transaction)
        except Rejected, Unavailable:  # the signal was sent, so this must not count as a refusal
            break
        await asyncio.sleep(_POLL_S)
    raise InProgress


async def lookup(call: _Call) -> Result | None:
    """Report only whether the transaction is gone."""
    async with call.client.transaction() as connection:
        session = _find(call, await read_sessions(call.client, connection))
    return None if session else Result(call.args.transaction, notice=_GONE)


def _find(call: _Call, sessions: list[Session]) -> Session | None:
    pid = int(call.args.transaction.partition("-")[0])
    session = next((each for each in sessions if each.pid == pid), None)
    if session is not None and session.is_hidden:
        problem = f"Remit may neither see nor end the sessions of {session.usename}."
        raise Rejected(ErrorCode.PERMISSION_DENIED, f"{problem} {grant_advice(call.client.settings.login)}")
    return session if session is not None and session.transaction == call.args.transaction else None


async def _route(server: Server, connection: Connection, session: Session) -> str:
    """Return whether the "owner" or the "login" may end the session. Raises Rejected if neither may."""
    if session.is_remits:
        raise Rejected(ErrorCode.PERMISSION_DENIED, "This is Remit's own transaction. It ends by its time limit.")
    if session.backend_type != "client backend":
        raise Rejected(ErrorCode.PERMISSION_DENIED, f"This is PostgreSQL's own {session.backend_type}.")
    route = await value_of(connection, _MAY_SIGNAL, server.function("remit_end_transaction"), session.usename)
    if route == "superuser":
        raise Rejected(ErrorCode.PERMISSION_DENIED, f"{session.usename} is a superuser, so only another can end this.")
    if route is None:
        problem = f"Remit may not end the sessions of {session.usename}. {grant_advice(server.settings.login)}"
        raise Rejected(ErrorCode.PERMISSION_DENIED, problem)
    return "owner" if route == "owner" and session.is_owners else "login"


async def _terminate(call: _Call, connection: Connection, session: Session) -> bool:
    server = call.client
    settings = server.settings
    approved = call.approved
    identity = [approved["pid"], *(datetime.fromisoformat(approved[key]) for key in ("backend_start", "xact_start"))]
    if await _route(server, connection, session) == "owner":
        query = f"SELECT {server.function('remit_end_transaction')}($1::int4, $2, $3)"
        return bool(await value_of(connection, query, *identity))
    await connection.execute("SELECT pg_stat_clear_snapshot()")
    logins = remits_logins(settings.marker_schema, settings.reader, settings.writer)
    return bool(await value_of(connection, TERMINATE, *identity, logins))
