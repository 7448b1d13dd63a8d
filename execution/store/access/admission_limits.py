"""The limits that proposals for different objects share: a token's open commands and a tenant's quotas.

Admissions that defer their writes run side by side, so each may have read a count that the others are about to raise.
The server therefore checks these limits again just before the commit, under the lock of the tenant's counters.
"""

from dataclasses import dataclass
from typing import Any, Final

from sqlalchemy import Connection, Select, bindparam, func, literal_column, select, update

from execution.core.command import Command
from execution.core.states import TERMINAL, Blocker, State
from execution.store import schema
from execution.store.sql import deferred
from execution.store.sql.statements import CompiledQuery

_C: Final = schema.COMMANDS.c
_U: Final = schema.USAGE.c
_EMPTY: Final[Any] = literal_column("''")
_OF_TENANT: Final = select(func.count()).where(
    _C.tenant == bindparam("tenant_"),
    _C.parent_id.is_(None),
    _C.state.in_([literal_column(f"'{state.value}'") for state in State if state not in TERMINAL]),
)
# The concatenations keep the planner away from two indexes that hold the agent's whole history.
_OF_TOKEN: Final = _OF_TENANT.where(
    _C.principal + _EMPTY == bindparam("principal_"), _C.decision_id + _EMPTY == bindparam("decision_")
)
_IS_SCHEDULED: Final = _C.not_before_ms.is_not(None) & (
    func.replace(_C.blockers, literal_column(f"'{Blocker.SCHEDULED.value}'"), _EMPTY) != _C.blockers
)
_COUNTS: Final[dict[bool, Select[int]]] = {True: _OF_TOKEN, False: _OF_TOKEN.where(~_IS_SCHEDULED)}
_NAMES: Final = ("tenant_", "principal_", "decision_")
_COUNT_OPEN: Final = {key: CompiledQuery(count, *_NAMES) for key, count in _COUNTS.items()}
_OPEN_WITHIN: Final = {
    key: CompiledQuery(select(count.scalar_subquery() <= bindparam("most_")), *_NAMES, "most_")
    for key, count in _COUNTS.items()
}
_OWN_USAGE: Final = _U.tenant == bindparam("tenant_")
_RECOUNT: Final = CompiledQuery(
    update(schema.USAGE)
    .where(_OWN_USAGE, _U.open_most > bindparam("open_"))
    .values(open_most=_OF_TENANT.scalar_subquery()),
    "tenant_",
    "tenant_",
    "open_",
)
_QUOTAS_HOLD: Final = CompiledQuery(
    select(
        (_U.open_most <= bindparam("open_"))
        & (_U.proposals <= bindparam("proposals_"))
        & (_U.content_bytes <= bindparam("bytes_"))
    ).where(_OWN_USAGE),
    "open_",
    "proposals_",
    "bytes_",
    "tenant_",
)


@dataclass(frozen=True, slots=True)
class OpenCommands:
    """An agent's unfinished commands under one decision, with or without those that wait for their scheduled time."""

    tenant: str
    principal: str
    decision_id: str
    with_scheduled: bool

    def includes(self, root: Command) -> bool:
        """Return whether an unfinished root of the tenant is one of them."""
        is_scheduled = root.not_before_ms is not None and Blocker.SCHEDULED in root.blocked_by
        is_own = (root.principal, root.decision_id) == (self.principal, self.decision_id)
        return is_own and (self.with_scheduled or not is_scheduled)


def count_open(conn: Connection, wanted: OpenCommands) -> int:
    found = _COUNT_OPEN[wanted.with_scheduled].rows(conn, wanted.tenant, wanted.principal, wanted.decision_id)
    return sum(count for (count,) in found)


def require_open(conn: Connection, wanted: OpenCommands, most: int) -> None:
    """If writes are deferred, commit only if there are then at most this many open commands."""
    if deferred.is_deferring(conn):
        query = _OPEN_WITHIN[wanted.with_scheduled]
        deferred.require_at_commit(conn, query.bound(conn, wanted.tenant, wanted.principal, wanted.decision_id, most))


def require_quotas(conn: Connection, tenant: str, open_max: int, proposals_max: int, bytes_max: int) -> None:
    """If writes are deferred, commit only if the tenant's usage is then within these quotas."""
    if deferred.is_deferring(conn):
        deferred.write_last(conn, _RECOUNT.bound(conn, tenant, tenant, open_max))
        deferred.require_at_commit(conn, _QUOTAS_HOLD.bound(conn, open_max, proposals_max, bytes_max, tenant))
