"""Describes reads to operators, for the command line and the console."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, Final

from execution.store import _reads
from execution.text.timestamps import format_timestamp

if TYPE_CHECKING:
    from server.installation import Installation

SUMMARY_CHARS_MAX: Final = 200


async def recent_reads(
    at: Installation, limit: int, *, agent: str | None = None, place: str | None = None
) -> list[dict[str, Any]]:
    """Return the newest reads."""
    now_ms, principal = at.clock.now_ms(), agent and f"agent:{agent.removeprefix('agent:')}"
    found = await at.store.read(
        lambda conn: _reads.recent(conn, at.tenant, now_ms, limit, principal=principal, place=place)
    )
    return list(map(_read_json, found))


async def find_read(at: Installation, command_id: str) -> dict[str, Any] | None:
    """Return the read with this ID, and its result while that is kept."""
    read = await at.store.read(lambda conn: _reads.find(conn, command_id, at.clock.now_ms()))
    return None if read is None else _read_json(read) | {"result": json.loads(read.result or "null")}


def _outcome(read: _reads.ReadRecord) -> str:
    if read.refusal_code:
        return f"refused: {read.refusal_code}"
    return read.error_code or read.state


def _read_json(read: _reads.ReadRecord) -> dict[str, Any]:
    arguments = json.loads(read.arguments or "null")
    summary = f"{read.operation} {json.dumps(arguments, ensure_ascii=False)}" if arguments else read.operation
    return {
        "command_id": read.command_id,
        "kind": "read",
        "state": _reads.REFUSED if read.refusal_code else read.state,
        "error_code": read.refusal_code or read.error_code,
        "outcome": _outcome(read),
        "at": format_timestamp(read.created_at_ms),
        "agent": read.principal,
        "token_id": read.token_id,
        "decision_id": read.decision_id,
        "intent": read.intent,
        "place": read.place,
        "operation": read.operation,
        "scopes": read.scopes.split(),
        "summary": summary if len(summary) <= SUMMARY_CHARS_MAX else f"{summary[: SUMMARY_CHARS_MAX - 1]}…",
        "arguments": arguments,
        "worker": read.worker,
        "bytes": read.size,
        "result_sha256": read.result_sha256,
    }
