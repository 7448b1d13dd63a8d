"""Stops a process from writing once another release has migrated its journal.

Every write transaction compares the schema with the one that the process opened. A proposal, a claim and a fence are
all writes, so the process takes no new work and sends nothing. It may still record the response to a request that it
has sent, whose outcome would otherwise be unknown.
"""

from collections.abc import Sequence
from typing import Final
from weakref import WeakKeyDictionary

from sqlalchemy import Connection, Engine

from execution.core.unit_of_work import CommitUnit
from execution.store.batches.jobs import StoreJob, fail_jobs
from execution.store.connection import Statement
from execution.store.errors import StoreUnavailable
from execution.store.sql import locking
from execution.store.sql.statements import fetch

VERSION_QUERY: Final[Statement] = ("SELECT version_num FROM alembic_version", ())
_EXPECTED: Final[WeakKeyDictionary[Engine, str]] = WeakKeyDictionary()


def expect_schema(engine: Engine, version: str) -> None:
    """Let the engine's batches write only while the journal has this schema."""
    _EXPECTED[engine] = version


def refuse_if_migrated(conn: Connection, jobs: Sequence[StoreJob]) -> None:
    """Fail the jobs that may not be written. The transaction must hold its locks, which exclude a migration."""
    expected = _EXPECTED.get(conn.engine)
    if expected is None:
        return
    rows = fetch(conn, *VERSION_QUERY)
    # The table is empty while a dump is being restored, which `history` reports.
    if not rows or rows[0][0] == expected:
        return
    error = StoreUnavailable(
        f"the journal's schema changed from {expected} to {rows[0][0]} while this process was running",
        "stop this process, and start the release that has that schema",
    )
    fail_jobs([job for job in jobs if not only_records_response(job)], error)


def schema_conditions(conn: Connection, jobs: Sequence[StoreJob]) -> list[Statement]:
    """Return conditions that hold only if `refuse_if_migrated` would fail none of the jobs."""
    expected = _EXPECTED.get(conn.engine)
    if expected is None or all(map(only_records_response, jobs)):
        return []
    return [(f"({VERSION_QUERY[0]}) = %s", (expected,))]


def only_records_response(job: StoreJob) -> bool:
    """Whether the job updates an attempt, and only a change of its own saga can refuse it."""
    return isinstance(job.work, CommitUnit) and bool(job.work.attempts) and _needs_only_its_saga(job.work)


def only_ends_run(job: StoreJob) -> bool:
    """Whether the job releases a worker's lease, and only a change of its own saga can refuse it."""
    unit = job.work
    if not isinstance(unit, CommitUnit) or not _needs_only_its_saga(unit):
        return False
    root, _ = unit.cas[0]
    return root.lease_owner is None and bool(unit.changed) and "lease_owner" in unit.changed[0]


def _needs_only_its_saga(unit: CommitUnit) -> bool:
    return unit.fence is None and not unit.locks_take and locking.waits_for_root(unit)
