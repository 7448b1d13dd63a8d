"""Records which agent uploaded which picture. The bytes are an artifact, so erasure and archives cover them.

Every use of an artifact changes its timestamp. An artifact that still has the timestamp in an upload's `unused_stamp`
therefore exists only because of uploads: other agents cannot refer to it, and it can expire.
"""

import hashlib
from dataclasses import dataclass
from typing import Final

from sqlalchemy import Connection, and_, delete, insert, select, update

from execution.store.commands import artifacts
from execution.store.schema import ARTIFACTS, UPLOADS

PREFIX: Final = "artifact://uploads/"
KEPT_MS: Final = 24 * 3_600_000
"""How long an unused picture is kept, and how long any upload counts against the quota."""
LOCKS: Final = ("uploads",)
_UPLOAD: Final = UPLOADS.c
_ARTIFACT: Final = ARTIFACTS.c
_IS_STORED: Final = and_(_ARTIFACT.sha256 == _UPLOAD.sha256, _ARTIFACT.content.is_not(None))
_IS_UNUSED: Final = and_(_IS_STORED, _ARTIFACT.created_at_ms == _UPLOAD.unused_stamp)


@dataclass(frozen=True, slots=True, kw_only=True)
class Upload:
    """An agent's latest upload of one picture."""

    sha256: str
    principal: str
    size: int
    created_at_ms: int
    unused_stamp: int | None


def put(conn: Connection, principal: str, content: bytes, *, media_type: str, now_ms: int) -> None:
    """Store a picture, or start its time again."""
    sha256 = hashlib.sha256(content).hexdigest()
    can_expire = artifacts.size_and_head(conn, sha256, 1) is None or is_unused(conn, sha256)
    stamp = now_ms - 1  # a use within the same millisecond must change it too
    artifacts.put(conn, content, media_type=media_type, now_ms=stamp if can_expire else now_ms, bytes_max=len(content))
    record(conn, principal, sha256, len(content), now_ms, stamp if can_expire else None)


def record(conn: Connection, principal: str, sha256: str, size: int, now_ms: int, stamp: int | None = None) -> None:
    """Count an upload against the quotas."""
    conn.execute(delete(UPLOADS).where(_UPLOAD.sha256 == sha256, _UPLOAD.principal == principal))
    row = {"sha256": sha256, "principal": principal, "size": size, "created_at_ms": now_ms}
    conn.execute(insert(UPLOADS).values(**row, unused_stamp=stamp))


def is_uploader(conn: Connection, principal: str, sha256: str) -> bool:
    """Whether this agent has uploaded these bytes."""
    own = select(_UPLOAD.sha256).where(_UPLOAD.sha256 == sha256, _UPLOAD.principal == principal)
    return conn.execute(own).first() is not None


def is_unused(conn: Connection, sha256: str) -> bool:
    """Whether these bytes are stored only because agents uploaded them."""
    return conn.execute(select(_UPLOAD.sha256).where(_UPLOAD.sha256 == sha256, _IS_UNUSED)).first() is not None


def recent(conn: Connection, now_ms: int) -> list[Upload]:
    """Return the uploads that count against the quotas, oldest first."""
    query = select(UPLOADS).where(_UPLOAD.created_at_ms > now_ms - KEPT_MS).order_by(_UPLOAD.created_at_ms)
    return [Upload(**row._mapping) for row in conn.execute(query)]


def expired(conn: Connection, now_ms: int) -> list[Upload]:
    """Return the unused uploads whose time is up."""
    query = select(UPLOADS).where(_UPLOAD.created_at_ms <= now_ms - KEPT_MS, _IS_UNUSED)
    return [Upload(**row._mapping) for row in conn.execute(query)]


def mark_used(conn: Connection, upload: Upload) -> None:
    """Exempt a picture from expiry."""
    conn.execute(update(UPLOADS).where(_UPLOAD.sha256 == upload.sha256).values(unused_stamp=None))


def remove(conn: Connection, upload: Upload) -> None:
    """Remove a result of `expired`, unless the picture was used or uploaded again since."""
    if is_unused(conn, upload.sha256) and artifacts.remove_archived(conn, [upload.sha256], upload.created_at_ms):
        conn.execute(delete(UPLOADS).where(_UPLOAD.sha256 == upload.sha256))
