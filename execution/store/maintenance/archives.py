"""Moves old commands from the journal to an archive, and back.

An archive is itself a journal that holds complete sagas. Events and content leave the main journal. Registry rows stay,
for deduplication, status and markers, and so does each event's hash.

A saga is copied first and removed only if it has not changed since. A crash in between leaves it in both places, and
the next run overwrites the copy.
"""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from sqlalchemy import ColumnElement, Connection, Table, delete, func, insert, select, tuple_

from execution.core.calls.attachments import AttachmentKind
from execution.core.identity import ARTICLE
from execution.core.states import TERMINAL, EffectClass, State
from execution.store import schema
from execution.store.commands import artifacts, leaves
from execution.store.commands.artifacts import Artifact
from execution.store.commands.leaves import MerkleLeaf
from execution.store.commands.registry import ROOTS, C
from execution.store.objects import search_texts
from execution.store.sql.driver_errors import corruption_error

Rows = Sequence[Mapping[str, Any]]
A: Final = schema.ARCHIVED.c
E: Final = schema.EVENTS.c
R: Final = schema.REVIEWS.c
_BESIDE: Final = (schema.ATTEMPTS, schema.APPROVALS, schema.REVIEWS, schema.GRANTS)
_NAMING: Final = ("params", "payload_ref", "receipt", "facts")
"""Command and review columns that reference artifacts."""
_DIGEST: Final = re.compile("[0-9a-f]{64}")
_ARCHIVED_KINDS: Final = (AttachmentKind.SEALED.value, AttachmentKind.CALL.value, AttachmentKind.OUTPUT.value)
"""The values for an undo are not among them, because they must expire."""
PAGE: Final = 500
"""Sagas read per query."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SagaRows:
    """All stored rows of a saga. `beside` holds its attempts, approvals, reviews and grant."""

    root_id: str
    commands: Rows
    events: Rows
    beside: Mapping[str, Rows]
    contents: tuple[Artifact, ...]


def attached_documents(conn: Connection, root_id: str) -> list[str]:
    """Return the hashes of the attachments that move with a saga. Only the journal lists them, and no archive."""
    attached = schema.ATTACHMENTS.c
    return list(
        conn.scalars(select(attached.sha256).where(attached.root_id == root_id, attached.kind.in_(_ARCHIVED_KINDS)))
    )


def read_saga(conn: Connection, root_id: str, documents: Collection[str] = ()) -> SagaRows:
    """Read a saga, and those of its artifacts and `attached_documents` that are stored here."""
    commands = _select_rows(conn, schema.COMMANDS, root_id)
    beside = {table.name: _select_rows(conn, table, root_id) for table in _BESIDE}
    of_saga = select(C.command_id).where(C.root_id == root_id)
    events = conn.execute(select(schema.EVENTS).where(E.command_id.in_(of_saga)).order_by(E.position))
    named = _possible_hashes(row.get(name) for row in (*commands, *beside["reviews"]) for name in _NAMING)
    found = [artifacts.get(conn, sha256) for sha256 in sorted({*named, *documents})]
    return SagaRows(
        root_id=root_id,
        commands=commands,
        events=[dict(row._mapping) for row in events],
        beside=beside,
        contents=tuple(each for each in found if each is not None and each.content is not None),
    )


def write_saga(conn: Connection, whole: SagaRows) -> None:
    """Write a saga to an archive, replacing any earlier copy."""
    held = [row["command_id"] for row in _select_rows(conn, schema.COMMANDS, whole.root_id)]
    conn.execute(delete(schema.EVENTS).where(E.command_id.in_(held)))
    for table in (*_BESIDE, schema.COMMANDS):
        conn.execute(delete(table).where(table.c.root_id == whole.root_id))
    _insert_rows(conn, schema.COMMANDS, whole.commands)
    _insert_rows(conn, schema.EVENTS, whole.events)
    for table in _BESIDE:
        _insert_rows(conn, table, whole.beside[table.name])
    for each in whole.contents:
        assert each.content is not None, "only artifacts that have content are archived"
        artifacts.put(conn, each.content, media_type=each.media_type, now_ms=each.created_at_ms, bytes_max=each.size)


def remove_from_journal(conn: Connection, whole: SagaRows, file: str, alone: Collection[str], before_ms: int) -> bool:
    """Remove a saga from the journal after archiving it to `file`.

    Return False if it has changed since. `alone` lists artifacts that no other saga needs; those used since
    `before_ms` are kept.
    """
    ends = select(C.command_id, C.chain_seq, C.chain_head).where(C.root_id == whole.root_id)
    known = {(row["command_id"], row["chain_seq"], row["chain_head"]) for row in whole.commands}
    if {tuple(row) for row in conn.execute(ends)} != known or archive_file_of(conn, whole.root_id) is not None:
        return False
    leaves.store_leaves(conn, [MerkleLeaf(position=event["position"], hash=event["hash"]) for event in whole.events])
    states = {row["command_id"]: row["state"] for row in whole.commands}
    last = {event["command_id"]: event for event in whole.events}
    begun = [
        {"command_id": cid, "seq": end["seq"], "position": end["position"], "state": states[cid], "file": file}
        for cid, end in last.items()
    ]
    _insert_rows(conn, schema.ARCHIVED, begun)
    gone = conn.execute(delete(schema.EVENTS).where(E.command_id.in_(sorted(last)))).rowcount
    if gone != len(whole.events):
        raise corruption_error("the journal", f"the events of {whole.root_id} do not match its registry row")
    artifacts.remove_archived(conn, alone, before_ms)
    search_texts.refresh_owners(conn, alone)
    return True


def restore_saga(conn: Connection, whole: SagaRows, now_ms: int) -> bool:
    """Restore a saga from an archive.

    Return False if nothing was missing. Raises StoreUnusable if the archive lacks what was moved to it.
    """
    held = select(A.command_id, A.seq).where(A.command_id.in_([row["command_id"] for row in whole.commands]))
    moved = {row.command_id: row.seq for row in conn.execute(held)}
    if not moved:
        return False
    events = [event for event in whole.events if event["seq"] <= moved.get(event["command_id"], 0)]
    kept = leaves.leaves_at(conn, [event["position"] for event in events])
    same = all(event["position"] in kept and kept[event["position"]].hash == event["hash"] for event in events)
    if not same or len(events) != sum(moved.values()):
        raise corruption_error("the archive", f"{whole.root_id} has changed since it was archived")
    leaves.delete_leaves(conn, kept)
    conn.execute(delete(schema.ARCHIVED).where(A.command_id.in_(sorted(moved))))
    _insert_rows(conn, schema.EVENTS, events)
    for each in whole.contents:
        artifacts.restore_from_archive(conn, each, now_ms)
    search_texts.refresh_owners(conn, [each.sha256 for each in whole.contents])
    return True


def archive_file_of(conn: Connection, root_id: str) -> str | None:
    """The archive that holds the beginning of a saga's journal; None when all of it is here."""
    return conn.execute(select(A.file).where(A.command_id == root_id)).scalar()


def event_counts_by_file(conn: Connection) -> Mapping[str, int]:
    """Map each of this journal's archives to its event count."""
    counted = select(A.file, func.sum(A.seq).label("events")).group_by(A.file).order_by(A.file)
    return {row.file: int(row.events) for row in conn.execute(counted)}


def count_events(conn: Connection) -> int:
    """Return how many events an archive holds."""
    return conn.execute(select(func.count()).select_from(schema.EVENTS)).scalar_one()


def count_verified_events(conn: Connection, events: Sequence[MerkleLeaf]) -> int:
    """Count the archive's events that match the hashes kept in the journal."""
    kept = leaves.leaves_at(conn, [event.position for event in events])
    return sum(kept.get(event.position) == event for event in events)


def archivable_roots(conn: Connection, before_ms: int, after: str, limit: int) -> tuple[str, ...]:
    """Return unarchived roots that ended before the cutoff and have no check due, in id order.

    The latest saga on an article describes its current state, and is skipped.
    """
    over = (C.state.in_(sorted(TERMINAL)), C.completed_at_ms < before_ms, C.next_check_at_ms.is_(None))
    wanted = select(C.command_id).where(ROOTS, *over, C.command_id > after, ~_is_archived(), ~_is_current_version())
    return tuple(conn.execute(wanted.order_by(C.command_id).limit(limit)).scalars())


def artifacts_by_saga(conn: Connection, after: str, limit: int = PAGE) -> Mapping[str, frozenset[str]]:
    """Map unarchived sagas, in id order, to the artifacts they reference."""
    wanted = select(C.command_id, C.params, C.payload_ref).where(ROOTS, C.command_id > after, ~_is_archived())
    texts = {root_id: list(said) for root_id, *said in conn.execute(wanted.order_by(C.command_id).limit(limit))}
    if texts:
        asked = select(R.root_id, R.facts).where(R.root_id >= min(texts), R.root_id <= max(texts))
        receipts = select(C.root_id, C.receipt).where(C.root_id.in_(list(texts)), C.receipt.is_not(None))
        for root_id, facts in (*conn.execute(asked), *conn.execute(receipts)):
            texts.get(root_id, []).append(facts)
    return {root_id: _possible_hashes(said) for root_id, said in texts.items()}


def _is_archived() -> Any:
    return select(A.command_id).where(A.command_id == C.command_id).exists()


def _is_current_version() -> ColumnElement[bool]:
    """Whether it made something public, or took it down, and no command came after it
    (`execution.admission.history`)."""
    later, pivot = schema.COMMANDS.alias("later"), schema.COMMANDS.alias("pivot")
    same_place = (later.c.tenant == C.tenant, later.c.workflow_id == C.workflow_id, later.c.parent_id.is_(None))
    order = [tuple_(each.object_version, each.created_at_ms, each.command_id) for each in (later.c, C)]
    followed = select(later.c.command_id).where(*same_place, order[0] > order[1]).exists()
    landed = (pivot.c.effect_class == EffectClass.PIVOT.value, pivot.c.state == State.SUCCESS.value)
    is_latest = (C.object_kind == ARTICLE) & ~followed
    return is_latest & select(pivot.c.command_id).where(pivot.c.root_id == C.command_id, *landed).exists()


def _possible_hashes(texts: Iterable[str | None]) -> frozenset[str]:
    """Return every string that could be an artifact hash."""
    return frozenset(found for text in texts if text for found in _DIGEST.findall(text))


def _select_rows(conn: Connection, table: Table, root_id: str) -> Rows:
    order = table.c.position if table is schema.COMMANDS else next(iter(table.primary_key))
    found = conn.execute(select(table).where(table.c.root_id == root_id).order_by(order))
    return [dict(row._mapping) for row in found]


def _insert_rows(conn: Connection, table: Table, rows: Rows) -> None:
    if rows:
        conn.execute(insert(table), list(rows))
