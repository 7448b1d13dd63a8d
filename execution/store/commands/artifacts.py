"""Stores content by its SHA-256, and names that are permanently bound to one content.

Erasing removes the bytes and keeps the row. The journal refers only to hashes, so its chains stay valid. Archived
content also leaves a row without bytes, but has no erasure time.
"""

import hashlib
from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

from sqlalchemy import Connection, bindparam, func, select, update

from execution.store import schema
from execution.store.errors import ArtifactTooLarge, NameTaken
from execution.store.sql import deferred
from execution.store.sql.statements import CompiledQuery, for_connection, insert_new

_COLUMNS: Final = tuple(schema.ARTIFACTS.columns.keys())
_A: Final = schema.ARTIFACTS.c
_SHOWN: Final = ("sha256", "content", "size", "media_type", "created_at_ms")
_STORED: Final = CompiledQuery(
    select(*(_A[name] for name in _SHOWN)).where(_A.sha256 == bindparam("sha256_")), "sha256_"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Artifact:
    """Stored content.

    `content` is None after erasure or archiving. `created_at_ms` is when it was last stored, accepted with a
    proposal, or restored.
    """

    sha256: str
    content: bytes | None
    size: int
    media_type: str
    created_at_ms: int


def put(conn: Connection, content: bytes, *, media_type: str, now_ms: int, bytes_max: int) -> str:
    """Store content idempotently and return its SHA-256. Erased content is stored again. Raises ArtifactTooLarge."""
    if len(content) > bytes_max:
        raise ArtifactTooLarge(f"the content has {len(content)} bytes, and the limit is {bytes_max}")
    digest = hashlib.sha256(content).hexdigest()
    row = {"sha256": digest, "content": content, "size": len(content), "media_type": media_type}
    values = tuple((row | {"created_at_ms": now_ms}).get(name) for name in _COLUMNS)
    deferred.write(conn, for_connection(conn).upsert_artifact, values)
    return digest


def refresh_timestamp(conn: Connection, sha256: str, now_ms: int) -> bool:
    """Refresh an artifact's timestamp so that it is not archived. Return False if it is not stored here."""
    return deferred.write_one_row(conn, for_connection(conn).touch_artifact, (now_ms, sha256))


def get(conn: Connection, sha256: str) -> Artifact | None:
    """Return the artifact, or None. Raises ValueError if the stored bytes do not match the hash."""
    row = _STORED.first(conn, sha256)
    if row is None:
        return None
    artifact = Artifact(**dict(zip(_SHOWN, row, strict=True)))
    if artifact.content is not None and hashlib.sha256(artifact.content).hexdigest() != sha256:
        raise ValueError(f"the content of artifact {sha256} does not match its hash")
    return artifact


def size_and_head(conn: Connection, sha256: str, length: int) -> tuple[int, bytes] | None:
    """Size and first bytes of stored content, without reading the rest; None when there is none (any more)."""
    a = schema.ARTIFACTS.c
    wanted = select(a.size, func.substr(a.content, 1, length)).where(a.sha256 == sha256, a.content.is_not(None))
    row = conn.execute(wanted).first()
    return None if row is None else (row[0], bytes(row[1]))


def bind_name(conn: Connection, name: str, sha256: str, now_ms: int) -> None:
    """Bind a name (article/0028/v1) to stored content permanently. Raises NameTaken when it is bound to another."""
    if not insert_new(conn, schema.ARTIFACT_NAMES, {"name": name, "sha256": sha256, "created_at_ms": now_ms}):
        bound = resolve_name(conn, name)
        if bound != sha256:
            raise NameTaken(f"the name {name} already refers to artifact {bound}")


def resolve_name(conn: Connection, name: str) -> str | None:
    """The SHA-256 that a name is bound to."""
    table = schema.ARTIFACT_NAMES.c
    return conn.execute(select(table.sha256).where(table.name == name)).scalar()


def erase(conn: Connection, sha256: str, now_ms: int) -> bool:
    """Erase the content, including from free pages (SQLite overwrites them).

    Return False if it never existed or is already erased.
    """
    a = schema.ARTIFACTS
    _enable_secure_delete(conn)
    held = update(a).where(a.c.sha256 == sha256, a.c.erased_at_ms.is_(None))
    return conn.execute(held.values(content=None, erased_at_ms=now_ms)).rowcount == 1


def remove_archived(conn: Connection, sha256s: Collection[str], before_ms: int) -> int:
    """Remove archived content that has not been used since, and return the count.

    The bytes are overwritten, so that no copy survives a later erasure from the archive.
    """
    a = schema.ARTIFACTS
    _enable_secure_delete(conn)
    held = update(a).where(a.c.sha256.in_(sorted(sha256s)), a.c.content.is_not(None), a.c.created_at_ms < before_ms)
    return conn.execute(held.values(content=None)).rowcount


def restore_from_archive(conn: Connection, artifact: Artifact, now_ms: int) -> None:
    """Restore content from an archive unless it was erased, and exempt it from the next archive run."""
    a = schema.ARTIFACTS
    gone = update(a).where(a.c.sha256 == artifact.sha256, a.c.content.is_(None), a.c.erased_at_ms.is_(None))
    conn.execute(gone.values(content=artifact.content, created_at_ms=now_ms))


def _enable_secure_delete(conn: Connection) -> None:
    if conn.dialect.name == "sqlite":
        conn.exec_driver_sql("PRAGMA secure_delete=ON")


def erased_at_ms(conn: Connection, sha256: str) -> int | None:
    """When its bytes were removed, None when they were not."""
    return conn.execute(select(_A.erased_at_ms).where(_A.sha256 == sha256)).scalar()
