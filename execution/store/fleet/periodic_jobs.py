"""Records when each periodic job last ran and its result, so that only one worker runs it."""

from dataclasses import dataclass
from typing import Final

from sqlalchemy import Connection, bindparam, select, update

from execution.store import schema
from execution.store.sql.statements import CompiledQuery, insert_new

AUDIT: Final = "audit"
LOG: Final = "log"
QUESTIONS: Final = "questions"
RETENTION: Final = "retention"
RETURNED_TOKENS: Final = "returned_tokens"
STUCK_WRITES: Final = "stuck_writes"
WORKER: Final = "worker"
"""The job name for worker heartbeats."""
_RUN: Final = schema.ROUNDS.c
_LAST_RUN: Final = CompiledQuery(
    select(_RUN.began_ms, _RUN.ended_ms, _RUN.result).where(_RUN.name == bindparam("name_")), "name_"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class JobRun:
    """One run of a periodic job. `ended_ms` is None if it is running or its worker died. `result` is canonical JSON."""

    name: str
    began_ms: int
    ended_ms: int | None
    result: str


def claim_run(conn: Connection, name: str, *, now_ms: int, every_ms: int) -> bool:
    """Claim the next run. Return False if any worker started one within `every_ms`."""
    if insert_new(conn, schema.ROUNDS, {"name": name, "began_ms": now_ms, "ended_ms": None, "result": "{}"}):
        return True
    r = schema.ROUNDS
    due = update(r).where(r.c.name == name, r.c.began_ms <= now_ms - every_ms)
    return conn.execute(due.values(began_ms=now_ms, ended_ms=None, result="{}")).rowcount == 1


def finish_run(conn: Connection, name: str, *, now_ms: int, result: str) -> None:
    """Record the run's result."""
    r = schema.ROUNDS
    conn.execute(update(r).where(r.c.name == name).values(ended_ms=now_ms, result=result))


def record_running(conn: Connection, name: str, *, now_ms: int) -> None:
    """Record that the job is running now, without claiming it."""
    if not insert_new(conn, schema.ROUNDS, {"name": name, "began_ms": now_ms, "ended_ms": None, "result": "{}"}):
        conn.execute(update(schema.ROUNDS).where(schema.ROUNDS.c.name == name).values(began_ms=now_ms))


def record_once(conn: Connection, name: str, *, now_ms: int, result: str) -> None:
    """Record the result of a job that runs only once. An earlier result stays."""
    insert_new(conn, schema.ROUNDS, {"name": name, "began_ms": now_ms, "ended_ms": now_ms, "result": result})


def last_seen_ms(conn: Connection) -> int:
    """Return the time of the last worker heartbeat, or 0."""
    found = last_run(conn, WORKER)
    return 0 if found is None else found.began_ms


def last_run(conn: Connection, name: str) -> JobRun | None:
    """Return the job's latest run, or None."""
    row = _LAST_RUN.first(conn, name)
    if row is None:
        return None
    began_ms, ended_ms, result = row
    return JobRun(name=name, began_ms=began_ms, ended_ms=ended_ms, result=result)
