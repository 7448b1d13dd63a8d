"""Finds the recent writes that workers check on, and loads what they observed. Observations are erasable documents."""

import json
from collections.abc import Callable, Collection, Iterable
from typing import Any, Final, NamedTuple

from sqlalchemy import Connection, Select, bindparam, select

from execution.core.calls.attachments import AttachmentKind
from execution.core.command import Command
from execution.core.plans.readiness import Observation
from execution.core.root_kinds import Kind
from execution.core.states import State
from execution.store import schema
from execution.store.approvals.recent import is_recent
from execution.store.columns import text_constant
from execution.store.commands import registry
from execution.store.commands.registry import C
from execution.store.objects.undone import undone_by
from execution.store.sql.statements import CompiledQuery

FOLLOWED_COMMANDS_MAX: Final = 1_000
_ATTACHED: Final = schema.ATTACHMENTS.c
_DOCUMENTS: Final = (
    select(_ATTACHED.root_id, schema.ARTIFACTS.c.content)
    .join_from(schema.ATTACHMENTS, schema.ARTIFACTS, _ATTACHED.sha256 == schema.ARTIFACTS.c.sha256)
    .where(_ATTACHED.kind == text_constant(AttachmentKind.READINESS.value))
)
_NEWEST: Final = CompiledQuery(
    _DOCUMENTS.where(_ATTACHED.root_id == bindparam("root_")).order_by(_ATTACHED.seq.desc()).limit(1), "root_"
)
_ReadEach = Callable[[Connection, Iterable[Any], Callable[[Connection, Any], Any]], list[Any]]
"""Reads about each item of a list. The inbox passes `lockstep.read_each`, which belongs to a higher layer."""


class StuckWrite(NamedTuple):
    """`job` is the plan that `call` belongs to, or the call itself."""

    call: Command
    job: Command
    seen: Observation


def load_observation(conn: Connection, root_id: str) -> Observation | None:
    """Return the command's newest observation, unless it has none or it was erased."""
    row = _NEWEST.first(conn, root_id)
    return Observation.of(json.loads(bytes(row[1]))) if row and row[1] else None


def observation_at(conn: Connection, root_id: str, at_ms: int) -> Observation | None:
    """Return the observation that was the command's newest at that time."""
    documents = conn.execute(_DOCUMENTS.where(_ATTACHED.root_id == root_id).order_by(_ATTACHED.seq.desc()))
    observed = (Observation.of(json.loads(bytes(content))) for _, content in documents.all() if content)
    return next((each for each in observed if each.since_ms <= at_ms), None)


def recent_writes(conn: Connection, tenant: str, systems: Collection[str], since_ms: int) -> list[str]:
    """Return the commands on these systems that have succeeded since that time, newest first."""
    is_followed = is_recent(tenant, FOLLOWED_COMMANDS_MAX) & (C.completed_at_ms > since_ms)
    wanted = select(C.command_id).where(is_followed, C.object_kind.in_(systems))
    return list(conn.scalars(wanted.where(C.state == State.SUCCESS.value).order_by(C.completed_at_ms.desc())))


def _in_turn(conn: Connection, items: Iterable[Any], read: Callable[[Connection, Any], Any]) -> list[Any]:
    return [read(conn, item) for item in items]


def stuck_jobs(conn: Connection, tenant: str, since_ms: int, read_each: _ReadEach = _in_turn) -> list[str]:
    """Return the recent commands that got stuck since that time and were not undone. A plan stands for its calls."""
    return list(dict.fromkeys(each.job.command_id for each in stuck_writes(conn, tenant, since_ms, read_each)))


def stuck_writes(conn: Connection, tenant: str, since_ms: int, read_each: _ReadEach = _in_turn) -> list[StuckWrite]:
    """Return the writes that got stuck since that time, newest first, unless they were undone or their plan runs."""
    recent = select(C.command_id).where(is_recent(tenant), C.state == State.SUCCESS.value)
    observed = _observations(conn, _DOCUMENTS.where(_ATTACHED.root_id.in_(recent)).order_by(_ATTACHED.seq))
    newest_first = sorted(observed.items(), key=lambda each: -each[1].since_ms)
    stuck = [(root_id, seen) for root_id, seen in newest_first if seen.needs_attention and seen.since_ms > since_ms]
    found = read_each(conn, stuck, lambda conn, each: _unless_settled(conn, *each))
    return [each for each in found if each is not None]


def _unless_settled(conn: Connection, root_id: str, seen: Observation) -> StuckWrite | None:
    root = registry.find(conn, root_id)
    if root is None or root.saga_kind is Kind.PLAN or undone_by(conn, root):
        return None
    job = registry.find_plan(conn, root) if root.role.is_in_plan else root
    if job is None or not job.is_terminal:
        return None
    return StuckWrite(root, job, seen)


def _observations(conn: Connection, documents: Select[str, bytes]) -> dict[str, Observation]:
    """Of several documents of one command, the last counts."""
    last = {root_id: content for root_id, content in conn.execute(documents)}  # noqa: C416 (a result is no mapping)
    return {root_id: Observation.of(json.loads(bytes(content))) for root_id, content in last.items() if content}
