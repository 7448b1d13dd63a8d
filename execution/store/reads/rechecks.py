"""Requests to compare a waiting proposal's diff with the live value. Only workers can read that value.

A request is a row among the reads, so that it is claimed, timed out and purged like one. Each command has at most one,
and it stores only whether the value has changed and, for a plan, at which call.
"""

import json
from typing import Any, Final

from sqlalchemy import Connection, delete

from execution.core.command import Command
from execution.store.reads import reads
from execution.store.reads.reads import RECHECK, ReadRecord
from execution.store.schema import READS

TIMEOUT_MS: Final = 30_000
CHANGED: Final = '{"changed":true}'
UNCHANGED: Final = '{"changed":false}'
_PREFIX: Final = "recheck_"


def request_recheck(conn: Connection, root: Command, operator: str, now_ms: int) -> None:
    """Replace the command's earlier request. The caller holds the locks of the reads."""
    forget_recheck(conn, root.command_id)
    request = ReadRecord(
        command_id=_PREFIX + root.command_id,
        tenant=root.tenant,
        principal=operator,
        client_id="",
        issuer="",
        token_id="",
        key_id="",
        decision_id="",
        intent=RECHECK[0],
        place=root.site,
        operation=RECHECK[1],
        scopes="",
        created_at_ms=now_ms,
        deadline_at_ms=now_ms + TIMEOUT_MS,
        size=0,
    )
    reads.add(conn, request)


def forget_recheck(conn: Connection, command_id: str) -> None:
    """Remove the command's request and its result."""
    conn.execute(delete(READS).where(READS.c.command_id == _PREFIX + command_id))


def find_recheck(conn: Connection, command_id: str, now_ms: int) -> ReadRecord | None:
    """Return the command's latest request."""
    return reads.find(conn, _PREFIX + command_id, now_ms)


def changed_call(position: int, *, runs_anyway: bool, code: str = "") -> str:
    """Return the result for a plan whose call at this position is no longer as its preview shows it."""
    return json.dumps({"changed": True, "call": position, "runs_anyway": runs_anyway, "code": code})


def found_change(request: ReadRecord | None) -> dict[str, Any]:
    """Return the request's result if it found a change, and otherwise an empty dictionary."""
    result: dict[str, Any] = json.loads(request.result) if request and request.result else {}
    return result if result.get("changed") else {}


def rechecked_command(request: ReadRecord) -> str:
    """Return the ID of the command that a request is about."""
    return request.command_id.removeprefix(_PREFIX)
