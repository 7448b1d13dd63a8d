"""Lists erased content outside the journal, so that it can be erased again after a restore.

`<database>.erased` is append-only and holds one hash and reason per line. Keep the current file when restoring a
backup. With PostgreSQL every home keeps the list, and the table `erasures` carries new entries between them.
"""

import json
import os
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from sqlalchemy import Connection, func, select

from _remit import platform
from capabilities.keyfile import sync_to_disk
from execution.store import schema
from execution.store.drivers import history
from execution.store.drivers.engine import FILE_MODE, database_path
from execution.store.drivers.high_water import give_to_owner
from execution.store.errors import StoreUnavailable
from execution.store.sql.statements import CompiledQuery, insert_new

FILE_NAME: Final = "remit.db.erased"
A = schema.ARTIFACTS.c
_COUNT: Final = CompiledQuery(select(func.count()).select_from(schema.ERASURES))


@dataclass(frozen=True, slots=True, kw_only=True)
class ErasureRecord:
    """An erasure record: which content, by whom, when and why."""

    sha256: str
    by: str
    reason: str
    at_ms: int


def record_erasure(conn: Connection, erased: ErasureRecord) -> None:
    """Record the erasure durably before it takes effect. Raises StoreUnavailable."""
    if conn.dialect.name == "postgresql":
        insert_new(conn, schema.ERASURES, asdict(erased))
    if (path := _erasure_file(conn)) is not None:
        append_erasure(path, erased)


def sync_erasures(conn: Connection) -> tuple[ErasureRecord, ...]:
    """Add this home's erasures to the database, and return those that only the database has."""
    here, shared = set(list_erasures(conn)), _erasures_in_database(conn)
    for each in here - shared:
        insert_new(conn, schema.ERASURES, asdict(each))
    return tuple(shared - here)


def shared_count(conn: Connection) -> int:
    """Return how many erasures the database lists."""
    return int(_COUNT.one(conn)[0])


def _erasures_in_database(conn: Connection) -> set[ErasureRecord]:
    return {ErasureRecord(**row._mapping) for row in conn.execute(select(schema.ERASURES))}


def append_erasure(path: Path, erased: ErasureRecord) -> None:
    """Add a record to the list durably. Raises StoreUnavailable."""
    try:
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, FILE_MODE), "wb") as file:
            file.write(b"\n" + json.dumps(asdict(erased)).encode() + b"\n")  # the newline ends any torn earlier write
            file.flush()
            platform.full_sync(file.fileno())
        give_to_owner(path)
        sync_to_disk(path.parent)
    except OSError as error:
        raise StoreUnavailable(f"{path.name} cannot be written ({error.strerror})") from None


def list_erasures(conn: Connection) -> tuple[ErasureRecord, ...]:
    """Return all erasure records."""
    path = _erasure_file(conn)
    return () if path is None or not path.exists() else tuple(_read_erasure_file(path))


def reappeared_content(conn: Connection) -> tuple[ErasureRecord, ...]:
    """Return the erasures whose content, stored before the erasure, is present again here or in an archive."""
    known = {*list_erasures(conn), *(_erasures_in_database(conn) if conn.dialect.name == "postgresql" else ())}
    newest = {each.sha256: each for each in sorted(known, key=lambda each: each.at_ms)}
    here = select(A.sha256, A.created_at_ms).where(A.erased_at_ms.is_(None))
    found = [conn.execute(here.where(A.sha256 == sha256)).first() for sha256 in newest]
    return tuple(newest[row.sha256] for row in found if row and row.created_at_ms <= newest[row.sha256].at_ms)


def _erasure_file(conn: Connection) -> Path | None:
    guard = history.GUARDS.get(conn.engine)
    if guard is not None and guard.high_water.home is not None:
        return guard.high_water.home / FILE_NAME
    database = database_path(conn.engine.url)
    return None if database is None else database.with_name(f"{database.name}.erased")


def _read_erasure_file(path: Path) -> Iterator[ErasureRecord]:
    for line in path.read_bytes().splitlines():
        try:
            yield ErasureRecord(**json.loads(line))
        except ValueError, TypeError:  # an empty line or a torn write
            continue
