"""Records which agent has been given which file. The bytes are an artifact, so erasure covers them.

A file expires, unless an unfinished command needs it or its bytes are also stored for another purpose.
"""

import re
from collections.abc import Iterable
from dataclasses import asdict, dataclass
from typing import Final

from sqlalchemy import ColumnElement, Connection, and_, delete, insert, select

from execution.core.calls.attachments import AttachmentKind
from execution.store.commands import artifacts
from execution.store.commands.registry import UNFINISHED, C
from execution.store.schema import ARTIFACTS, ATTACHMENTS, COMMANDS, GIVEN_FILES
from execution.store.sql import deferred
from execution.store.sql.statements import for_connection

PREFIX: Final = "artifact://files/"
REFERENCE: Final = re.compile(PREFIX + "([0-9a-f]{64})")
MEDIA_TYPE: Final = "application/vnd.remit.given-file"
BYTES_MAX: Final = 8 * 2**20
KEPT_DAYS: Final = 7
KEPT_MS: Final = KEPT_DAYS * 86_400_000
NAME_CHARS_MAX: Final = 100
MISSING: Final = "file_missing"
MISSING_ADVICE: Final = (
    f"You were given no file with this reference, or it was erased or has expired after {KEPT_DAYS} days. "
    "Ask the user to drop it on the console's Files page, or to run `remit give FILE`."
)
LOCKS: Final = ("uploads",)
_FILE: Final = GIVEN_FILES.c
_STORED: Final = (
    select(GIVEN_FILES)
    .join(ARTIFACTS, ARTIFACTS.c.sha256 == _FILE.sha256)
    .where(ARTIFACTS.c.content.is_not(None))
    .order_by(_FILE.created_at_ms.desc(), _FILE.sha256)
)


@dataclass(frozen=True, slots=True, kw_only=True)
class FileRecord:
    """One file for one agent. `given_by` is an operator, or the agent itself."""

    tenant: str
    principal: str
    sha256: str
    name: str
    given_by: str
    size: int
    created_at_ms: int

    @property
    def ref(self) -> str:
        """What the agent calls it."""
        return PREFIX + self.sha256

    @property
    def expires_at_ms(self) -> int:
        """Until when the agent can use it."""
        return self.created_at_ms + KEPT_MS


def put(
    conn: Connection, content: bytes, *, tenant: str, principal: str, name: str, by: str, now_ms: int
) -> FileRecord:
    """Store a file, or start its time again. The transaction must hold LOCKS."""
    sha256 = artifacts.put(conn, content, media_type=MEDIA_TYPE, now_ms=now_ms, bytes_max=BYTES_MAX)
    record = FileRecord(
        tenant=tenant,
        principal=principal,
        sha256=sha256,
        name="".join(filter(str.isprintable, name))[:NAME_CHARS_MAX] or "file",
        given_by=by,
        size=len(content),
        created_at_ms=now_ms,
    )
    conn.execute(delete(GIVEN_FILES).where(_has_key(record)))
    conn.execute(insert(GIVEN_FILES).values(asdict(record)))
    return record


def current(conn: Connection, tenant: str, now_ms: int, principal: str | None = None) -> list[FileRecord]:
    """Return the files that have not expired, newest first."""
    query = _STORED.where(_FILE.tenant == tenant, _FILE.created_at_ms > now_ms - KEPT_MS)
    if principal is not None:
        query = query.where(_FILE.principal == principal)
    return [FileRecord(**row._mapping) for row in conn.execute(query)]


def records_of(conn: Connection, tenant: str, sha256: str) -> list[FileRecord]:
    """Return a stored file's record for each agent that was given it, newest first, even if it has expired."""
    query = _STORED.where(_FILE.tenant == tenant, _FILE.sha256 == sha256)
    return [FileRecord(**row._mapping) for row in conn.execute(query)]


def load(conn: Connection, records: Iterable[FileRecord], ref: str) -> tuple[FileRecord, bytes] | None:
    """Return the one of these files that has the reference, and its bytes."""
    record = next((each for each in records if each.ref == ref), None)
    stored = artifacts.get(conn, record.sha256) if record else None
    return (record, stored.content) if record and stored and stored.content is not None else None


def may_propose_with(conn: Connection, tenant: str, principal: str, sha256: str, now_ms: int) -> bool:
    """Whether the agent has the file. That of a waiting plan outlasts its time, because the plan's calls come later."""
    own = [each for each in records_of(conn, tenant, sha256) if each.principal == principal]
    return bool(own) and (now_ms < own[0].expires_at_ms or _is_needed(conn, sha256))


def attach(conn: Connection, root_id: str, sha256: str) -> None:
    """Keep the file while the command is unfinished, and erase it with the command."""
    row = (root_id, sha256, root_id, AttachmentKind.FILE.value, 0)
    deferred.write(conn, for_connection(conn).upsert_attachment, row)


def expired(conn: Connection, now_ms: int) -> list[FileRecord]:
    """Return the records whose time is up."""
    query = select(GIVEN_FILES).where(_FILE.created_at_ms <= now_ms - KEPT_MS)
    return [FileRecord(**row._mapping) for row in conn.execute(query)]


def remove(conn: Connection, record: FileRecord) -> None:
    """Remove a result of `expired`. Its bytes stay if anyone has stored them since."""
    if _is_needed(conn, record.sha256):
        return
    if conn.scalar(select(ARTIFACTS.c.media_type).where(ARTIFACTS.c.sha256 == record.sha256)) == MEDIA_TYPE:
        artifacts.remove_archived(conn, [record.sha256], record.created_at_ms + 1)
    conn.execute(delete(GIVEN_FILES).where(_has_key(record), _FILE.created_at_ms == record.created_at_ms))


def forget(conn: Connection, sha256: str) -> None:
    """Delete the names of an erased file."""
    conn.execute(delete(GIVEN_FILES).where(_FILE.sha256 == sha256))


def _has_key(record: FileRecord) -> ColumnElement[bool]:
    return and_(_FILE.tenant == record.tenant, _FILE.principal == record.principal, _FILE.sha256 == record.sha256)


def _is_needed(conn: Connection, sha256: str) -> bool:
    users = select(C.command_id).join_from(ATTACHMENTS, COMMANDS, C.command_id == ATTACHMENTS.c.root_id)
    return conn.execute(users.where(ATTACHMENTS.c.sha256 == sha256, UNFINISHED).limit(1)).first() is not None
