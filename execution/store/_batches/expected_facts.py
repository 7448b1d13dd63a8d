"""Lets a fence commit in one round trip on PostgreSQL, by checking it against the facts that it is expected to find.

Those facts are that none of its scopes is restricted, that its grant is as it was when the saga was claimed, and that
no host's clock is far ahead. The server takes the same lock as for any fence, and then verifies them before it writes.
If one is false, nothing is committed, and the fence is checked again on what the journal holds.
"""

from __future__ import annotations

import threading
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Final

from sqlalchemy import Connection

from execution.core.unit_of_work import CommitUnit, Fence
from execution.store._batches.read_ahead import Results
from execution.store._commands import units
from execution.store._sql import locking, statements
from execution.store._sql.bulk import JsonRows
from execution.store._sql.deferred import assertion
from execution.store.connection import Statement

GRANTS_KEPT_MAX: Final = 1_000
CLOCK_LEAD_MS: Final = 10_000
"""How far the clock's high-water mark may be ahead of a fence. A fence that passes at that time also passes earlier."""

_Grant = tuple[Any, ...]
"""A row of the fence's query for grants. It begins with the root's ID."""
_CLOCK_IS_AT_MOST: Final = "NOT EXISTS (SELECT FROM store_meta WHERE clock_high_ms > %s)"
_FINDS_NOTHING: Final = "NOT EXISTS ({})"
_FINDS_GRANTS: Final = """NOT EXISTS (
  SELECT jsonb_array_elements(%s::jsonb)
  EXCEPT SELECT jsonb_build_array(root_id, grant_until_ms, policy_hash, details) FROM ({}) stored
)"""


@dataclass(frozen=True, slots=True)
class ExpectedFacts:
    results: Results
    """The rows that the queries of a wave's fences are expected to return."""
    checks: Sequence[Statement]
    """Statements that fail unless that is so. They must precede the wave's writes, in the same transaction."""


class ClaimedGrants:
    """The grants of the sagas that this process has claimed most recently. Several threads may share it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._by_root: dict[str, _Grant] = {}

    def remember(self, grants: Iterable[_Grant]) -> None:
        with self._lock:
            for grant in grants:
                self._by_root.pop(grant[0], None)  # so that it becomes the newest
                self._by_root[grant[0]] = grant
            while len(self._by_root) > GRANTS_KEPT_MAX:
                del self._by_root[next(iter(self._by_root))]

    def forget(self, wave: Sequence[CommitUnit]) -> None:
        """Make the sagas' fences read the journal first, until the sagas are claimed again."""
        with self._lock:
            for unit in wave:
                self._by_root.pop(unit.root_id, None)

    def can_predict(self, fence: Fence) -> bool:
        """Whether the fence's grant is known, and it needs no approval, authorization or publication slot."""
        needs_more = fence.approval_id is not None or fence.authorization is not None or fence.spacing is not None
        return not needs_more and fence.root_id in self._by_root

    def expected_facts(self, conn: Connection, wave: Sequence[CommitUnit]) -> ExpectedFacts:
        """Predict the facts for a wave whose fences have passed `can_predict`."""
        fences = [unit.fence for unit in wave if unit.fence is not None]
        if not fences:
            return ExpectedFacts({}, ())
        with self._lock:
            grants = [self._by_root[fence.root_id] for fence in fences if fence.root_id in self._by_root]
        if len(grants) < len(fences):
            return ExpectedFacts({}, ())  # one was dropped meanwhile, so the fences make their queries as usual
        return _expect(conn, fences, grants)


def grant_queries(conn: Connection, wave: Sequence[CommitUnit]) -> list[Statement]:
    """Return the queries for the grants of the sagas that the wave claims."""
    root_ids = [unit.root_id for unit in wave if locking.claims_lease(unit)]
    return list(statements.fetch_in_queries(statements.for_connection(conn).grants, root_ids))


def _expect(conn: Connection, fences: Sequence[Fence], grants: list[_Grant]) -> ExpectedFacts:
    queries = units.pre_send_check_queries(statements.for_connection(conn), fences)
    (lock_authority,), restriction_queries, (grant_query,), _ = queries
    high_ms = max(fence.now_ms for fence in fences) + CLOCK_LEAD_MS
    results: Results = {lock_authority: [(None, high_ms)], grant_query: grants}

    grant_sql, root_ids = grant_query
    conditions = [_CLOCK_IS_AT_MOST, _FINDS_GRANTS.format(grant_sql)]
    values = [high_ms, JsonRows(grants), *root_ids]
    for restriction_sql, scopes in restriction_queries:
        results[restriction_sql, scopes] = []
        conditions.append(_FINDS_NOTHING.format(restriction_sql))
        values.extend(scopes)

    # The lock has its own statement. One that waits for a lock does not see the restriction that was added under it.
    verification = assertion((" AND ".join(conditions), tuple(values)))
    return ExpectedFacts(results, (lock_authority, verification))
