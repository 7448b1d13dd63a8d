"""Writes to the journal behind Remit's back, and checks what changed or was refused."""

import hashlib
import sqlite3
from contextlib import closing
from typing import Any

from execution.core.command import Approval
from execution.core.states import ApprovalState
from tests.system.integration.passage import CREATE, STAGE
from tests.system.integration.world import World

OLIVIA = "operator:olivia"


def plant(world: World, approval: Approval, **columns: Any) -> None:
    """Write the row as somebody does who has the database and nothing else."""
    row = {"state": "APPROVED", "decided_by": OLIVIA, "decided_at_ms": approval.requested_at_ms, **columns}
    with sqlite3.connect(world.database, isolation_level=None) as raw:
        names = ", ".join(f"{name} = ?" for name in row)
        raw.execute(f"UPDATE approvals SET {names} WHERE approval_id = ?", (*row.values(), approval.approval_id))
    raw.close()


async def refused(world: World, approval: Approval) -> None:
    """Nothing was published, that yes is void, and somebody is asked anew."""
    view = await world.settle(approval.root_id)
    assert (view.state, view.live, world.passage.sent) == ("AWAITING_APPROVAL", False, [CREATE, STAGE])
    *_, before, asked = (await world.saga(approval.root_id)).approvals
    assert (before.approval_id, before.state, before.reason) == (approval.approval_id, "VOID", "APPROVAL_INVALID")
    assert asked.state is ApprovalState.PENDING


def tampered(world: World, statement: str, *values: str) -> None:
    with sqlite3.connect(world.database, isolation_level=None) as raw:
        assert raw.execute(statement, values).rowcount == 1
    raw.close()


def alter(shelf, statement, *values):
    with closing(sqlite3.connect(shelf.desk.home / "remit.db", timeout=30)) as journal, journal:
        return journal.execute(statement, values).fetchall()


def written(world: World) -> str:
    """Everything in the journal's database."""
    conn = sqlite3.connect(world.database)
    try:
        return hashlib.sha256("\n".join(conn.iterdump()).encode()).hexdigest()
    finally:
        conn.close()
