"""Lists erased content outside the journal, so that it can be erased again after a restore.

`<database>.erased` is append-only and holds one hash and reason per line. Keep the current file when restoring a
backup. PostgreSQL journals have no such file.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path

from sqlalchemy import Connection, select

from capabilities.keyfile import sync
from execution.store import schema
from execution.store.engine import FILE_MODE, database_path
from execution.store.errors import StoreUnavailable
from remit import _platform

A = schema.ARTIFACTS.c


@dataclass(frozen=True, slots=True, kw_only=True)
class Erased:
    """An erasure record: which content, by whom, when and why."""

    sha256: str
    by: str
    reason: str
    at_ms: int


def note(conn: Connection, erased: Erased) -> None:
    """Record the erasure durably before it takes effect. Raises StoreUnavailable."""
    path = _list_of(conn)
    if path is None:
        return
    try:
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, FILE_MODE), "wb") as file:
            file.write(b"\n" + json.dumps(asdict(erased)).encode() + b"\n")  # the newline ends any torn earlier write
            file.flush()
            _platform.full_sync(file.fileno())
        sync(path.parent)
    except OSError as error:
        raise StoreUnavailable(f"{path.name} cannot be written ({error.strerror})") from None


def listed(conn: Connection) -> tuple[Erased, ...]:
    """Return all erasure records."""
    path = _list_of(conn)
    return () if path is None or not path.exists() else tuple(_read(path))


def came_back(conn: Connection) -> tuple[Erased, ...]:
    """Return the erasures whose content, stored before the erasure, is present again here or in an archive."""
    newest = {each.sha256: each for each in listed(conn)}
    here = select(A.sha256, A.created_at_ms).where(A.erased_at_ms.is_(None))
    found = [conn.execute(here.where(A.sha256 == sha256)).first() for sha256 in newest]
    return tuple(newest[row.sha256] for row in found if row and row.created_at_ms <= newest[row.sha256].at_ms)


def _list_of(conn: Connection) -> Path | None:
    database = database_path(conn.engine.url)
    return None if database is None else database.with_name(f"{database.name}.erased")


def _read(path: Path) -> Iterator[Erased]:
    for line in path.read_bytes().splitlines():
        try:
            yield Erased(**json.loads(line))
        except (ValueError, TypeError):  # an empty line or a torn write
            continue
