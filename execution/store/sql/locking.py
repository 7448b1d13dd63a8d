"""Decides which batches may run at the same time on PostgreSQL. SQLite has one writer and needs none of this.

A batch takes its locks when it begins, always in this order, and holds them until it ends:

1. The journal lock. It is exclusive if a function in the batch declares no locks, so code written for a single writer
   stays correct. Otherwise it is shared.
2. The named locks that its jobs declare, sorted: an object, a resource, an approval rule.
3. The root rows of its units, sorted. A claim skips a locked root, because another process is working on that saga.
4. For admissions, the lock of each tenant's counters. It is normally taken in the round trip that commits, so it is
   never held while the server waits for this process.
"""

import json
import zlib
from collections.abc import Collection, Iterable, Sequence
from typing import Final

from sqlalchemy import Connection

from execution.core.unit_of_work import CommitUnit
from execution.store.connection import Statement
from execution.store.sql.statements import fetch

Locks = Collection[str] | None
"""The names of the locks that a job needs, or None if it must run alone."""

ADMISSION: Final = ("admission",)
"""Excludes every batch that accepts a proposal or takes a resource lock, because those hold it in shared mode."""
STALLED_S: Final = 5
_JOURNAL: Final = 0x52454D4A
_NAMED: Final = 0x52454D4E
_COUNTERS: Final = 0x52454D43
_OBJECT, _RESOURCE = "object:", "resource:"
_LOCK: Final = """
SELECT count(CASE WHEN (l -> 2)::bool THEN pg_advisory_xact_lock_shared((l -> 0)::int, (l -> 1)::int)
  ELSE pg_advisory_xact_lock((l -> 0)::int, (l -> 1)::int) END) FROM jsonb_array_elements(%s::jsonb) l"""
"""Takes advisory locks in the order of a JSON array of [class, key, is shared]."""
_LOCK_ROOTS: Final = """
WITH changed AS (
  SELECT c.command_id, c.version FROM jsonb_object_keys(%s::jsonb) id JOIN commands c ON c.command_id = id
  ORDER BY c.command_id FOR NO KEY UPDATE OF c
), claimed AS (
  SELECT c.command_id, c.version FROM jsonb_each(%s::jsonb) w JOIN commands c ON c.command_id = w.key
  WHERE c.version <= w.value::bigint FOR NO KEY UPDATE OF c SKIP LOCKED
)
SELECT * FROM changed UNION ALL SELECT * FROM claimed"""
_END_STALLED: Final = """
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE datname = current_database() AND usename = session_user AND state = 'active' AND wait_event_type = 'Client'
  AND state_change < clock_timestamp() - make_interval(secs => %s)
  AND pid IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND classid::bigint = %s AND granted)"""


def unit_locks(unit: CommitUnit) -> tuple[str, ...]:
    """Return the named locks that a transaction needs to write the unit."""
    return tuple(_RESOURCE + resource for resource in unit.locks_take)


def admission_locks(workflows: Iterable[str], resources: Iterable[str]) -> tuple[str, ...]:
    """Return the named locks that accepting a proposal for these objects needs."""
    return (*(_OBJECT + workflow for workflow in workflows), *(_RESOURCE + resource for resource in resources))


def lock_query(declared: Sequence[Locks]) -> Statement:
    """Return the query that takes the journal lock and the named locks of a batch."""
    if None in declared:
        return _LOCK, (json.dumps([(_JOURNAL, 0, False)]),)
    names = {name for locks in declared for name in locks or ()}
    is_shared = (
        {_advisory_lock_key(*ADMISSION): True} if any(name.startswith((_OBJECT, _RESOURCE)) for name in names) else {}
    )
    is_shared |= {_advisory_lock_key(name): False for name in names}
    return _LOCK, (json.dumps([(_JOURNAL, 0, True), *((_NAMED, *lock) for lock in sorted(is_shared.items()))]),)


def lock_statement(declared: Sequence[Locks]) -> str:
    """Return `lock_query` as SQL without parameters."""
    text, (locks,) = lock_query(declared)
    return text % f"'{locks}'"


def counters_query(names: Iterable[str]) -> Statement:
    """Return the query that takes the locks of these counters."""
    return _LOCK, (json.dumps([(_COUNTERS, key, False) for key in sorted(set(map(_advisory_lock_key, names)))]),)


def _advisory_lock_key(name: str) -> int:
    return zlib.crc32(name.encode(errors="replace")) >> 1


def roots_query(units: Sequence[CommitUnit]) -> Statement | None:
    """Return the query that `lock_roots` makes, if any."""
    guards = [(unit.root_id, *_root_version_guard(unit)) for unit in units]
    changed = {root_id: version for root_id, version, is_claim in guards if version is not None and not is_claim}
    claimed = {root_id: version for root_id, version, is_claim in guards if is_claim}
    return (_LOCK_ROOTS, (json.dumps(changed), json.dumps(claimed))) if changed or claimed else None


def lock_roots(conn: Connection, units: Sequence[CommitUnit]) -> list[bool]:
    """Lock the units' roots, and return for each unit whether it has already lost to another process."""
    query = roots_query(units)
    stored = dict(fetch(conn, *query)) if query else {}
    return [
        version is not None and (stored[unit.root_id] > version if unit.root_id in stored else is_claim)
        for unit, (version, is_claim) in zip(units, map(_root_version_guard, units), strict=True)
    ]


def waits_for_root(unit: CommitUnit) -> bool:
    """Return whether the unit expects a version of its root and waits for its lock, which a claim does not."""
    version, is_claim = _root_version_guard(unit)
    return version is not None and not is_claim


def _root_version_guard(unit: CommitUnit) -> tuple[int | None, bool]:
    """Return the version that the unit expects its root to have, and whether it claims the lease."""
    if not unit.cas or unit.cas[0][0].command_id != unit.root_id:
        return None, False
    return unit.cas[0][1], bool(unit.changed) and "lease_epoch" in unit.changed[0]


def end_stalled_batches(conn: Connection) -> None:
    """End the batches of processes that stopped in the middle of a statement, where no server timeout applies."""
    fetch(conn, _END_STALLED, (STALLED_S, _JOURNAL))
