"""The state in which a worker last found each waiting draft, for the processes that cannot read the site.

It is a finished row among the reads, so that it expires and is purged like one. An ordinary draft has none.
"""

from typing import Final

from sqlalchemy import Connection, delete

from execution.core.command import Command
from execution.core.draft_state import DraftLookup
from execution.core.states import State
from execution.store.reads import reads
from execution.store.reads.reads import CONTENT_KEPT_MS, RECHECK, ReadRecord
from execution.store.schema import READS

_PREFIX: Final = "draft_"
_RENEW_AFTER_MS: Final = CONTENT_KEPT_MS // 2


def find_draft_state(conn: Connection, command_id: str, now_ms: int) -> DraftLookup | None:
    """Return what was last found of the command's draft, unless it was ordinary or the result has expired."""
    row = reads.find(conn, _PREFIX + command_id, now_ms)
    return DraftLookup.from_json(row.result) if row and row.result else None


def is_recorded(conn: Connection, command_id: str, found: DraftLookup, now_ms: int) -> bool:
    """Whether recording this state would add nothing."""
    row = reads.find(conn, _PREFIX + command_id, now_ms)
    if row is None:
        return found.is_ordinary
    return row.result == found.to_json() and now_ms - row.created_at_ms < _RENEW_AFTER_MS


def record_draft_state(conn: Connection, root: Command, found: DraftLookup, now_ms: int) -> None:
    """Replace the recorded state. The caller holds the locks of the reads."""
    conn.execute(delete(READS).where(READS.c.command_id == _PREFIX + root.command_id))
    if found.is_ordinary:
        return
    row = ReadRecord(
        command_id=_PREFIX + root.command_id,
        tenant=root.tenant,
        principal="remit",
        client_id="",
        issuer="",
        token_id="",
        key_id="",
        decision_id="",
        intent=RECHECK[0],
        place=root.site,
        operation=RECHECK[1],
        scopes="",
        state=State.SUCCESS.value,
        created_at_ms=now_ms,
        completed_at_ms=now_ms,
        deadline_at_ms=now_ms,
        size=0,
        result=found.to_json(),
    )
    reads.add(conn, row)
