"""Stores a command's erasable documents as artifacts, and lists which of them belong to which command."""

import hashlib
from collections.abc import Sequence
from typing import Any, Final

from sqlalchemy import Connection, bindparam, delete, select

from execution.core.calls.attachments import Attachment, AttachmentKind, sealed_digest, unseal_params
from execution.core.events import canonical
from execution.store import schema
from execution.store.commands import artifacts
from execution.store.connection import Statement
from execution.store.sql import deferred
from execution.store.sql.statements import CompiledQuery, fetch, for_connection

_T: Final = schema.ATTACHMENTS.c
_OF_ROOT: Final = CompiledQuery(
    select(_T.command_id, _T.kind, _T.sha256).where(_T.root_id == bindparam("root_")).order_by(_T.seq), "root_"
)
_OF_KIND: Final = CompiledQuery(
    select(schema.ARTIFACTS.c.content)
    .join_from(schema.ATTACHMENTS, schema.ARTIFACTS, _T.sha256 == schema.ARTIFACTS.c.sha256)
    .where(_T.root_id == bindparam("root_"), _T.kind == bindparam("kind_")),
    "root_",
    "kind_",
)


def put_attachment(conn: Connection, root_id: str, attachment: Attachment, now_ms: int) -> None:
    """Store the document, or mark it as the newest of its kind if it is stored already."""
    content = attachment.text.encode()
    sha256 = artifacts.put(conn, content, media_type="application/json", now_ms=now_ms, bytes_max=len(content))
    row = (root_id, sha256, attachment.command_id, attachment.kind.value, attachment.seq)
    deferred.write(conn, for_connection(conn).upsert_attachment, row)


def load_sealed_documents(conn: Connection, root_id: str) -> dict[str, str]:
    """Return the sealed documents by hash. The hash is computed here, so an altered document counts as missing."""
    return sealed_documents_of(fetch(conn, *sealed_documents_query(conn, root_id)))


def sealed_documents_query(conn: Connection, root_id: str) -> Statement:
    return _OF_KIND.bound(conn, root_id, AttachmentKind.SEALED.value)


def sealed_documents_of(rows: Sequence[Any]) -> dict[str, str]:
    found = (bytes(content) for (content,) in rows if content)
    return {hashlib.sha256(content).hexdigest(): content.decode(errors="replace") for content in found}


def readable_params(conn: Connection, root_id: str, params: str) -> str:
    """Return a root's stored parameters with their sealed values, for display and search."""
    return canonical(unseal_params(params, load_sealed_documents(conn, root_id))) if sealed_digest(params) else params


def newest_digests(conn: Connection, root_id: str) -> dict[tuple[str, str], str]:
    """Return the hash of the newest document, by step ID and kind."""
    return {(command_id, kind): sha256 for command_id, kind, sha256 in _OF_ROOT.rows(conn, root_id)}


def attachment_digests(conn: Connection, root_id: str) -> list[str]:
    """Return the hashes of all of a command's documents, including erased ones."""
    return [sha256 for _, _, sha256 in _OF_ROOT.rows(conn, root_id)]


def stored_documents(conn: Connection, root_id: str) -> list[str]:
    """Return all of a command's documents that are neither erased nor archived."""
    joined = select(schema.ARTIFACTS.c.content).join_from(
        schema.ATTACHMENTS, schema.ARTIFACTS, _T.sha256 == schema.ARTIFACTS.c.sha256
    )
    return [bytes(each).decode(errors="replace") for each in conn.scalars(joined.where(_T.root_id == root_id)) if each]


def attachment_owners(conn: Connection, sha256: str) -> list[str]:
    """Return the IDs of the commands that the document is attached to."""
    return list(conn.scalars(select(_T.root_id).where(_T.sha256 == sha256)))


def index_owner(sha256: str) -> str:
    """Return what the entries of `name_index` hold to refer to this document."""
    return f"#{sha256[-24:]}"


def delete_index_entries(conn: Connection, sha256: str) -> None:
    """Remove the command that this document belongs to from the index of names."""
    conn.execute(delete(schema.NAME_INDEX).where(schema.NAME_INDEX.c.document == index_owner(sha256)))
