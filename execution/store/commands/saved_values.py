"""Loads and expires what a command read just before and just after its write. Both are erasable attachments."""

import json
import math
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any, Final

from sqlalchemy import Connection, func, or_, select, text

from execution.core.calls.attachments import AttachmentKind
from execution.core.calls.undo import undo_object_id, undoes, undone_id
from execution.core.plans.groups import listed_calls, progress_of
from execution.core.root_kinds import GROUP, Kind
from execution.store import schema
from execution.store.commands import artifacts, attachments, registry
from execution.store.commands.registry import ROOTS, UNFINISHED, C

EARLIER_MAX: Final = 200
_KINDS: Final = (AttachmentKind.BEFORE.value, AttachmentKind.AFTER.value, AttachmentKind.OBSERVED.value)


@dataclass(frozen=True, slots=True, kw_only=True)
class SavedValues:
    """Readings by name. Each side is None if it was never stored or has been erased."""

    before: Mapping[str, Any] | None
    after: Mapping[str, Any] | None


def load_saved_values(conn: Connection, root_id: str) -> SavedValues:
    """Return the readings of a command's latest attempt."""
    newest = attachments.newest_digests(conn, root_id)
    steps = list({step for step, kind in newest if kind in _KINDS})
    if len(steps) > 1:
        steps.sort(key=lambda step: _position(conn, step))

    def readings(kind: AttachmentKind) -> Mapping[str, Any] | None:
        sha256 = next((newest[step, kind] for step in reversed(steps) if (step, kind) in newest), None)
        found = artifacts.get(conn, sha256) if sha256 else None
        return dict(json.loads(found.content)["readings"]) if found and found.content else None

    return SavedValues(before=readings(AttachmentKind.BEFORE), after=readings(AttachmentKind.AFTER))


def load_observation(conn: Connection, root_id: str) -> Mapping[str, Any] | None:
    """Return the `observed` of a command's receipt, unless it has expired or was erased."""
    newest = attachments.newest_digests(conn, root_id)
    sha256 = next((digest for (_, kind), digest in newest.items() if kind == AttachmentKind.OBSERVED), None)
    found = artifacts.get(conn, sha256) if sha256 else None
    return dict(json.loads(found.content)) if found and found.content else None


def saved_value_digests(conn: Connection, root_id: str) -> list[str]:
    """Return the hashes of the readings of all of a command's attempts."""
    attached = schema.ATTACHMENTS.c
    return list(conn.scalars(select(attached.sha256).where(attached.root_id == root_id, attached.kind.in_(_KINDS))))


def saved_at_ms(conn: Connection, root_ids: Collection[str]) -> int | None:
    """Return when the newest earlier value of these commands was saved, or None if none is stored any more."""
    attached, stored = schema.ATTACHMENTS.c, schema.ARTIFACTS.c
    newest = (
        select(func.max(stored.created_at_ms))
        .join_from(schema.ATTACHMENTS, schema.ARTIFACTS, attached.sha256 == stored.sha256)
        .where(attached.root_id.in_(root_ids), attached.kind == AttachmentKind.BEFORE.value)
    )
    saved_ms: int | None = conn.scalar(newest.where(stored.content.is_not(None)))
    return saved_ms


def _position(conn: Connection, step_id: str) -> int:
    row = registry.find(conn, step_id)
    return row.position if row else 0


def writes_while_waiting(conn: Connection, root_id: str) -> list[SavedValues]:
    """Return the readings of the calls that `calls_while_waiting` finds."""
    return [load_saved_values(conn, each) for each in calls_while_waiting(conn, root_id)]


def calls_while_waiting(conn: Connection, root_id: str) -> list[str]:
    """Return the agent's earlier calls to the system that had not ended when this one was made."""
    root = registry.find(conn, root_id)
    if root is None:
        return []
    found = (
        select(C.command_id, C.completed_at_ms)
        .where(ROOTS, C.tenant == root.tenant, C.principal == root.principal, C.created_at_ms <= root.created_at_ms)
        .where(C.object_kind == root.object_kind, C.site == root.site, C.command_id != root_id)
        .order_by(C.created_at_ms.desc())
        .limit(EARLIER_MAX)
    )
    ended = sorted((math.inf if at_ms is None else at_ms, each) for each, at_ms in conn.execute(found))
    return [each for at_ms, each in ended if at_ms >= root.created_at_ms]


def expired_saved_values(conn: Connection, before_ms: int, limit: int, after: str = "") -> list[str]:
    """Return the hashes of readings that were stored before that time, and that no unfinished work needs.

    They are in order, so `after` continues from the last one.
    """
    attached, stored = schema.ATTACHMENTS.c, schema.ARTIFACTS.c
    found = (
        select(attached.sha256)
        .join_from(schema.ATTACHMENTS, schema.ARTIFACTS, attached.sha256 == stored.sha256)
        .join(schema.COMMANDS, C.command_id == attached.root_id)
        .where(attached.kind.in_((*_KINDS, AttachmentKind.PROPOSED.value)))
        .where(stored.created_at_ms < before_ms, stored.content.is_not(None))
        .where(C.completed_at_ms.is_not(None), C.command_id.not_in(sorted(commands_being_undone(conn))))
        # The planner may walk either table's index, so both get the bound.
        .where(attached.sha256 > after, stored.sha256 > after)
        .order_by(attached.sha256)
    )
    return list(conn.scalars(found.limit(limit)))


def commands_being_undone(conn: Connection) -> set[str]:
    """Return the commands that a waiting or running undo reverses, and those that their plan may still roll back."""
    may_undo = or_(C.command_type == GROUP, C.object_id.startswith(undo_object_id("")))
    command_ids: set[str | None] = set()
    # With the condition and the order of `ix_commands_unfinished`, the planner reads no finished command.
    unfinished = select(C.command_id).where(text(schema._UNFINISHED_ROOT), may_undo)
    for root_id in conn.scalars(unfinished.order_by(C.tenant, C.workflow_id, C.command_id)).all():
        saga = registry.load_saga(conn, root_id)
        command_ids.add(undoes(saga.root))
        if saga.kind is Kind.PLAN:
            command_ids.update(progress_of(saga).commands)
            command_ids.update(undone_id(call["object_id"]) for call in listed_calls(saga.root))
    return set(filter(None, command_ids))


def oldest_needed_ms(conn: Connection, system: str, place: str) -> int | None:
    """Return when the system's oldest command was proposed whose saved values unfinished work still needs."""
    is_needed = or_(UNFINISHED, C.command_id.in_(sorted(commands_being_undone(conn))))
    oldest = select(func.min(C.created_at_ms)).where(ROOTS, is_needed, C.object_kind == system, C.site == place)
    oldest_ms: int | None = conn.scalar(oldest)
    return oldest_ms
