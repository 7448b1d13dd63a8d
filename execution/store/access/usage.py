"""Tracks a tenant's quota usage: unfinished commands, and proposals and bytes per UTC day.

Admission increments one row, so a check takes constant time. `open_most` is an upper bound that is not decremented when
a command ends; commands are recounted only when it reaches the quota.
"""

from dataclasses import dataclass
from typing import Final

from sqlalchemy import Connection, bindparam, func, literal_column, select, update

from execution.core.states import TERMINAL, State
from execution.store import schema
from execution.store.sql import deferred
from execution.store.sql.statements import CompiledQuery, execute_one, for_connection, insert_new

DAY_MS: Final = 86_400_000
C: Final = schema.COMMANDS.c
U: Final = schema.USAGE.c
_UNFINISHED: Final = (
    select(literal_column("1"))
    .where(
        C.tenant == bindparam("tenant_"),
        C.parent_id.is_(None),
        C.state.in_([literal_column(f"'{state.value}'") for state in State if state not in TERMINAL]),
    )
    .limit(bindparam("most_"))
    .subquery()
)
_OPEN_NOW: Final = CompiledQuery(select(func.count()).select_from(_UNFINISHED), "tenant_", "most_")
_TAKEN: Final = CompiledQuery(
    select(U.day, U.proposals, U.content_bytes, U.open_most).where(U.tenant == bindparam("tenant_")), "tenant_"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class QuotaUsage:
    """A tenant's quota usage.

    `proposals` and `content_bytes` count from midnight UTC. `open_now` counts unfinished commands, up to the quota.
    """

    proposals: int
    content_bytes: int
    open_now: int


def stored_usage(conn: Connection, tenant: str) -> tuple[int, int, int, int] | None:
    """Return the tenant's day, proposals, bytes and upper bound of open commands, if it has a row."""
    row: tuple[int, int, int, int] | None = _TAKEN.first(conn, tenant)
    return row


def read_quota_usage(conn: Connection, tenant: str, *, open_max: int, now_ms: int) -> QuotaUsage:
    """Read the tenant's quota usage."""
    row = stored_usage(conn, tenant)
    day, proposals, content_bytes, open_most = row or (0, 0, 0, open_max)
    today = day == now_ms // DAY_MS
    return QuotaUsage(
        proposals=proposals if today else 0,
        content_bytes=content_bytes if today else 0,
        open_now=open_most if open_most < open_max else _OPEN_NOW.first(conn, tenant, open_max)[0],
    )


def count_proposal(conn: Connection, tenant: str, before: QuotaUsage, *, content_bytes: int, now_ms: int) -> None:
    """Count an accepted proposal. `before` must have been read in this transaction."""
    if deferred.is_deferring(conn):  # other transactions are counting too; see `admission_limits.require_quotas`
        deferred.write(
            conn, for_connection(conn).count_usage, (tenant, now_ms // DAY_MS, 1, content_bytes, before.open_now + 1)
        )
        return
    row = stored_usage(conn, tenant)
    if row is None:
        nothing = {"tenant": tenant, "day": 0, "proposals": 0, "content_bytes": 0, "open_most": before.open_now}
        insert_new(conn, schema.USAGE, nothing)
    elif row[3] > before.open_now:
        conn.execute(update(schema.USAGE).where(U.tenant == tenant).values(open_most=before.open_now))
    execute_one(conn, for_connection(conn).count_usage, (tenant, now_ms // DAY_MS, 1, content_bytes, 1))
