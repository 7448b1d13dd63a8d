"""The record of reads: QUEUED by a gateway, RUNNING in one worker, and then SUCCESS, REFUSED or FAILED.

A refused read has a result, which is the system's error. A failed read has none.

A read has no effect, so it is never retried or deduplicated. One that is unfinished at its deadline has failed, whether
or not a process lived to record that.
"""

import hashlib
import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from typing import Any, Final, NamedTuple

from sqlalchemy import Connection, and_, bindparam, delete, func, insert, literal_column, select, text, update

from capabilities.reads import read_resource
from execution.core.exported_file import EXPORTED_ROWS
from execution.core.states import State
from execution.store.commands import artifacts
from execution.store.schema import READS
from execution.store.sql.statements import CompiledQuery

CONTENT_KEPT_MS: Final = 3_600_000
DAY_MS: Final = 86_400_000
ROW_KEPT_MS: Final = 30 * DAY_MS
PURGE_BATCH: Final = 200
TIMED_OUT: Final = "read_timeout"
CANCELLED: Final = "read_cancelled"
REFUSED: Final = "REFUSED"
"""Stored as `REFUSED:CODE`. `error_code` stays empty, because to a gateway it means that there is no result."""
RECHECK: Final = ("remit", "recheck-diff")
"""The intent and operation of the requests of `rechecks`, which are not an agent's reads."""
LOCKS: Final = ("reads",)
_SUMMARY: Final = '{"kept_arguments":'
"""After an hour, a read whose arguments are kept has none in `arguments`, and a `ReadSummary` as its result."""
_R: Final = READS.c
_OPEN: Final = (State.QUEUED.value, State.RUNNING.value)


class ReadSummary(NamedTuple):
    """A read's arguments as JSON, and the number of rows that it returned if its result was a table."""

    arguments: str | None = None
    rows: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ReadRecord:
    """One read. `arguments` and `result` are JSON, and None once deleted. A failure's `result` holds its advice.

    scopes: the scopes that it ran with, separated by spaces. size: the bytes of its arguments and result.
    session, digests: what `core.stale_reads` needs. The digests replace the arguments and the result after an hour.
    export_until_ms: when its file expires, 0 once that is deleted, and None if it has exported none.
    """

    command_id: str
    tenant: str
    principal: str
    client_id: str
    issuer: str
    token_id: str
    key_id: str
    decision_id: str
    intent: str
    place: str
    operation: str
    scopes: str
    created_at_ms: int
    deadline_at_ms: int
    size: int
    state: str = State.QUEUED.value
    completed_at_ms: int | None = None
    worker: str | None = None
    error_code: str | None = None
    result_sha256: str | None = None
    base_version: str | None = None
    arguments: str | None = None
    result: str | None = None
    session: str | None = None
    digests: str | None = None
    export_until_ms: int | None = None

    @property
    def is_open(self) -> bool:
        """Whether a worker has yet to finish it."""
        return self.state in _OPEN

    @property
    def refusal_code(self) -> str | None:
        """Why the system refused the read, if it did."""
        state, _, code = self.state.partition(":")
        return code if state == REFUSED else None

    def has_export(self, now_ms: int) -> bool:
        """Whether a person can still get its file."""
        return now_ms < (self.export_until_ms or 0)

    def is_covered_by(self, resources: Collection[str]) -> bool:
        """Whether a token with these read resources could have made this read."""
        return all(read_resource(self.intent, self.place, scope) in resources for scope in self.scopes.split())

    def as_of(self, now_ms: int) -> ReadRecord:
        """Apply the deadline and the retention period, which hold even while no worker runs."""
        read = self
        if read.is_open and now_ms >= read.deadline_at_ms:
            read = replace(read, state=State.FAILED.value, error_code=TIMED_OUT)
        if now_ms - read.created_at_ms > CONTENT_KEPT_MS or read._has_summary:
            return replace(read, arguments=None, result=None)
        return read

    @property
    def _has_summary(self) -> bool:
        return self.arguments is None and (self.result or "").startswith(_SUMMARY)

    def summary(self) -> ReadSummary:
        """Return what may outlive the result. Call it on the stored record, not on that of `as_of`."""
        result = json.loads(self.result or "{}")
        if self._has_summary:
            return ReadSummary(result["kept_arguments"], result["rows"])
        if self.export_until_ms is not None:
            return ReadSummary(self.arguments, result.get(EXPORTED_ROWS))
        rows = result.get("rows") if isinstance(result, dict) else None
        return ReadSummary(self.arguments, len(rows) if isinstance(rows, list) else None)


_FIELDS: Final = tuple(field.name for field in fields(ReadRecord))
_WHOLE: Final = select(*(_R[name] for name in _FIELDS))
_HAS_ID: Final = _R.command_id == bindparam("id_")
_IS_OPEN: Final = and_(text("state IN ('QUEUED', 'RUNNING')"), _R.deadline_at_ms > bindparam("now_"))
_IS_QUEUED: Final = and_(text("state = 'QUEUED'"), _R.deadline_at_ms > bindparam("now_"))  # selects the partial index
_ADD: Final = CompiledQuery(insert(READS).values({c.name: bindparam(c.name) for c in _R}), *(c.name for c in _R))
_FIND: Final = CompiledQuery(_WHOLE.where(_HAS_ID), "id_")
_QUEUED: Final = CompiledQuery(_WHOLE.where(_IS_QUEUED).order_by(_R.deadline_at_ms), "now_")
_CLAIM: Final = CompiledQuery(
    update(READS).where(_HAS_ID).values(state=literal_column("'RUNNING'"), worker=bindparam("worker_")),
    "worker_",
    "id_",
)
_OUTCOME: Final = ("state", "completed_at_ms", "error_code", "result_sha256", "size", "base_version", "result")
_FINISH: Final = CompiledQuery(
    update(READS)
    .where(_HAS_ID, _IS_OPEN)
    .values({name: bindparam(f"{name}_") for name in _OUTCOME} | {"size": _R.size + bindparam("size_")}),
    *(f"{name}_" for name in _OUTCOME),
    "id_",
    "now_",
)
_USAGE: Final = CompiledQuery(
    select(func.count(), func.sum(_R.size), func.count().filter(_IS_OPEN), func.min(_R.created_at_ms)).where(
        _R.tenant == bindparam("tenant_"),
        _R.principal == bindparam("principal_"),
        _R.created_at_ms > bindparam("since_"),
    ),
    "now_",
    "tenant_",
    "principal_",
    "since_",
)


def _parse_read_row(row: Sequence[Any]) -> ReadRecord:
    return ReadRecord(**dict(zip(_FIELDS, row, strict=True)))


class ReadUsage(NamedTuple):
    """An agent's reads in a period."""

    reads: int
    size: int
    open: int
    oldest_ms: int


def add(conn: Connection, read: ReadRecord) -> None:
    """Record a new read."""
    _ADD.write(conn, tuple(getattr(read, column.name) for column in _R))


def read_usage(conn: Connection, tenant: str, principal: str, since_ms: int, now_ms: int) -> ReadUsage:
    """Sum up an agent's reads since that time."""
    return ReadUsage(*(int(value or 0) for value in _USAGE.one(conn, now_ms, tenant, principal, since_ms)))


def queued_read_ids(conn: Connection, now_ms: int, known: Collection[tuple[str, str]]) -> list[ReadRecord]:
    """Return the waiting reads whose intent and operation are known, most urgent first."""
    return [read for read in map(_parse_read_row, _QUEUED.rows(conn, now_ms)) if (read.intent, read.operation) in known]


def claim(
    conn: Connection, now_ms: int, known: Collection[tuple[str, str]], worker: str, limit: int
) -> list[ReadRecord]:
    """Take the most urgent of the waiting reads. The caller holds LOCKS."""
    if taken := queued_read_ids(conn, now_ms, known)[:limit]:
        _CLAIM.write(conn, *((worker, read.command_id) for read in taken))
    return taken


def extend(conn: Connection, command_id: str, now_ms: int, *, until_ms: int) -> None:
    """Move the deadline, unless the read has already ended. The caller holds LOCKS."""
    moved = update(READS).where(_HAS_ID, _IS_OPEN).values(deadline_at_ms=until_ms)
    conn.execute(moved, {"id_": command_id, "now_": now_ms})


def finish(
    conn: Connection,
    command_id: str,
    now_ms: int,
    *,
    result: str,
    error_code: str | None = None,
    base_version: str | None = None,
    refusal_code: str | None = None,
) -> None:
    """Record the outcome, unless the read has already ended."""
    encoded = result.encode()
    state, digest = (State.FAILED, None) if error_code else (State.SUCCESS, hashlib.sha256(encoded).hexdigest())
    stored = f"{REFUSED}:{refusal_code}" if refusal_code else state.value
    _FINISH.write(conn, (stored, now_ms, error_code, digest, len(encoded), base_version, result, command_id, now_ms))


def find(conn: Connection, command_id: str, now_ms: int) -> ReadRecord | None:
    """Return the read with this ID."""
    row = _FIND.first(conn, command_id)
    return None if row is None else _parse_read_row(row).as_of(now_ms)


def find_base(
    conn: Connection, tenant: str, principal: str, place: str, base_version: str, now_ms: int
) -> ReadRecord | None:
    """Return the agent's newest read that gave this `base_version`, while its result is kept."""
    own = (_R.tenant == tenant, _R.principal == principal, _R.created_at_ms >= now_ms - CONTENT_KEPT_MS)
    named = select(READS).where(*own, _R.place == place, _R.base_version == base_version)
    row = conn.execute(named.order_by(_R.created_at_ms.desc()).limit(1)).first()
    return None if row is None else ReadRecord(**row._mapping).as_of(now_ms)


def expired_read_ids(conn: Connection, now_ms: int, kept_ms: int = 0) -> tuple[list[str], list[str]]:
    """Return one batch of the reads whose content has expired, and one of those whose record has."""
    ids = select(_R.command_id).limit(PURGE_BATCH)
    contents = ids.where(_R.arguments.is_not(None), _R.created_at_ms < now_ms - CONTENT_KEPT_MS)
    rows = ids.where(_R.created_at_ms < now_ms - max(ROW_KEPT_MS, kept_ms))
    return list(conn.scalars(contents)), list(conn.scalars(rows))


def expired_summary_ids(conn: Connection, since_ms: int, before_ms: int) -> list[str]:
    """Return one batch of the reads of this period that still have a summary."""
    in_period = (_R.created_at_ms >= since_ms, _R.created_at_ms < before_ms)
    found = select(_R.command_id).where(*in_period, _R.arguments.is_(None), _R.result.is_not(None))
    return list(conn.scalars(found.limit(PURGE_BATCH)))


def summaries_of(conn: Connection, command_ids: Collection[str], since_ms: int) -> dict[str, str]:
    """Return the text that replaces the result of each of these reads that is not older than that."""
    found = {}
    for row in conn.execute(_WHOLE.where(_R.command_id.in_(command_ids), _R.created_at_ms >= since_ms)):
        read = _parse_read_row(row)
        summary = read.summary()
        found[read.command_id] = json.dumps({"kept_arguments": summary.arguments, "rows": summary.rows})
    return found


def purge(
    conn: Connection, contents: Collection[str], rows: Collection[str], summaries: Mapping[str, str] | None = None
) -> None:
    """Delete what `expired_read_ids` returned, and store these summaries unless their reads were erased meanwhile."""
    artifacts._enable_secure_delete(conn)
    summaries = summaries or {}
    for command_id, summary in summaries.items():
        unerased = update(READS).where(_R.command_id == command_id, _R.arguments.is_not(None))
        conn.execute(unerased.values(arguments=None, result=summary))
    cleared = [command_id for command_id in contents if command_id not in summaries]
    conn.execute(update(READS).where(_R.command_id.in_(cleared)).values(arguments=None, result=None))
    conn.execute(delete(READS).where(_R.command_id.in_(rows)))
