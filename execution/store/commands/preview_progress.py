"""How far a slow preview has come. Only statuses read it, and no decision depends on it."""

from dataclasses import asdict, dataclass
from typing import Final

from sqlalchemy import Connection, delete, insert, or_, select

from execution.store.schema import PREVIEW_PROGRESS

LOCKS: Final = ("preview_progress",)
REPORT_INTERVAL_S: Final = 3.0
"""How often a worker records progress. Work that ends sooner records nothing."""
_COLUMNS: Final = PREVIEW_PROGRESS.c


@dataclass(frozen=True, slots=True, kw_only=True)
class PreviewProgress:
    """A worker's latest report. It expires, so that a status does not show the work of a worker that has died."""

    root_id: str
    note: str
    requests: int
    began_at_ms: int
    expires_at_ms: int


def record(conn: Connection, progress: PreviewProgress, now_ms: int) -> None:
    """Replace the command's report. The caller holds LOCKS."""
    clear(conn, progress.root_id, now_ms)
    conn.execute(insert(PREVIEW_PROGRESS).values(asdict(progress)))


def clear(conn: Connection, root_id: str, now_ms: int) -> None:
    """Delete the command's report and all expired ones. The caller holds LOCKS."""
    conn.execute(delete(PREVIEW_PROGRESS).where(or_(_COLUMNS.root_id == root_id, _COLUMNS.expires_at_ms <= now_ms)))


def find(conn: Connection, root_id: str, now_ms: int) -> PreviewProgress | None:
    """Return the command's current report."""
    query = select(PREVIEW_PROGRESS).where(_COLUMNS.root_id == root_id, _COLUMNS.expires_at_ms > now_ms)
    row = conn.execute(query).first()
    return None if row is None else PreviewProgress(**row._mapping)
