"""Keeps the files that reads have exported, for a day.

A file is not part of its read's result, so no agent gets it. Writers hold the locks of `reads`.
"""

from collections.abc import Collection
from typing import Final, NamedTuple

from sqlalchemy import Connection, delete, func, insert, select, update

from execution.core.exported_file import ExportedFile
from execution.store.commands import artifacts
from execution.store.reads.reads import DAY_MS, PURGE_BATCH
from execution.store.schema import READ_EXPORTS, READS

KEPT_MS: Final = DAY_MS
_R: Final = READS.c
_E: Final = READ_EXPORTS.c


class ExportSummary(NamedTuple):
    """What can be said of a file without loading it."""

    rows: int
    size: int
    note: str


def add(conn: Connection, command_id: str, file: ExportedFile, now_ms: int) -> None:
    """Store the file of a read that is about to finish, unless it has already ended. It counts for the quota."""
    is_open = (_R.command_id == command_id, _R.completed_at_ms.is_(None), _R.deadline_at_ms > now_ms)
    marked = update(READS).where(*is_open).values(export_until_ms=now_ms + KEPT_MS, size=_R.size + len(file.content))
    if conn.execute(marked).rowcount:
        row = {"command_id": command_id, "row_count": file.rows, "note": file.note, "content": file.content}
        conn.execute(insert(READ_EXPORTS), row)


def summary_of(conn: Connection, command_id: str) -> ExportSummary | None:
    """Describe a stored file, even if it has expired."""
    found = select(_E.row_count, func.length(_E.content), _E.note).where(_E.command_id == command_id)
    row = conn.execute(found).first()
    return None if row is None else ExportSummary(*row)


def content_of(conn: Connection, command_id: str) -> bytes | None:
    """Return a stored file, even if it has expired."""
    content: bytes | None = conn.scalar(select(_E.content).where(_E.command_id == command_id))
    return content


def expired_ids(conn: Connection, now_ms: int) -> list[str]:
    """Return one batch of the reads whose files have expired."""
    until_ms = select(_R.export_until_ms).where(_R.command_id == _E.command_id).scalar_subquery()
    return list(conn.scalars(select(_E.command_id).where(func.coalesce(until_ms, 0) <= now_ms).limit(PURGE_BATCH)))


def erase(conn: Connection, command_ids: Collection[str]) -> None:
    """Delete the files of these reads, which stay marked as exports."""
    artifacts._enable_secure_delete(conn)
    conn.execute(delete(READ_EXPORTS).where(_E.command_id.in_(command_ids)))
    conn.execute(update(READS).where(_R.command_id.in_(command_ids), _R.export_until_ms > 0).values(export_until_ms=0))
