"""Copies of the files in `intent-versions/`. They are untrusted until `server.intents.sharing` has verified them."""

from collections.abc import Collection
from typing import NamedTuple

from sqlalchemy import Connection, delete, select

from execution.store.schema import INTENT_FILES
from execution.store.sql.statements import insert_new


class IntentFile(NamedTuple):
    """`path` is relative to the folder."""

    signature: str
    path: str
    content: str


def load(conn: Connection) -> list[IntentFile]:
    """Return all files."""
    return [IntentFile(*row) for row in conn.execute(select(INTENT_FILES).order_by(INTENT_FILES.c.signature))]


def save(conn: Connection, files: Collection[IntentFile]) -> None:
    """Store the files, replacing damaged copies."""
    for file in files:
        conn.execute(delete(INTENT_FILES).where(INTENT_FILES.c.signature == file.signature))
        insert_new(conn, INTENT_FILES, file._asdict())
