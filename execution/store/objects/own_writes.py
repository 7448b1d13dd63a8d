"""Loads what an agent's own writes have done to the values of a system."""

from collections.abc import Mapping
from typing import Any, Final

from sqlalchemy import Connection, or_, select

from execution.core.calls.attachments import full_receipt, unsealed_plan
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.read_back import DIFFERS, READ_BACK, SHOWN_OTHERWISE
from execution.core.calls.readings import from_document
from execution.core.calls.undo import part_size, undoes
from execution.core.command import Command, SagaState, parse_receipt
from execution.core.plans.groups import Outcome, outcome_of
from execution.core.principals import PERSON
from execution.core.stale_reads.own_writes import (
    OwnWrite,
    ValueChange,
    as_observed,
    reversed_changes,
    unpack_changes,
    with_unknown_results,
)
from execution.core.stale_reads.sessions import named_session
from execution.core.states import State
from execution.store.commands import registry
from execution.store.commands.registry import ROOTS, C
from execution.store.commands.saved_values import load_saved_values
from execution.store.errors import CommandNotFound
from execution.store.objects.undone import undone_by

_SEARCHED_MAX: Final = 5_000
"""How many of the agent's newest commands are searched. One that waited for its approval may be older than the read."""


def writers_since(conn: Connection, root: Command, system: str, place: str, since_ms: int) -> list[str]:
    """Return the agent's other commands that may have written there after that time, the last to end first.

    Those that a person proposed in the agent's name are left out, because the agent does not know of them.
    """
    newest = (
        select(C.command_id, C.object_kind, C.site, C.state, C.capability_id, C.completed_at_ms)
        .where(ROOTS, C.tenant == root.tenant, C.principal == root.principal)
        .order_by(C.created_at_ms.desc())
        .limit(_SEARCHED_MAX)
        .subquery()
        .c
    )
    found = (
        select(newest.command_id)
        .where(newest.object_kind == system, newest.site == place, newest.command_id != root.command_id)
        .where(newest.state != State.FAILED.value, ~newest.capability_id.startswith(PERSON))
        .where(or_(newest.completed_at_ms.is_(None), newest.completed_at_ms >= since_ms))
        .order_by(newest.completed_at_ms.desc().nulls_first(), newest.command_id.desc())
    )
    return list(conn.scalars(found))


def load_own_write(conn: Connection, command_id: str) -> OwnWrite | None:
    """Return None if the command has sent nothing that can have had an effect, or has been archived."""
    try:
        saga = registry.load_saga(conn, command_id)
        original_id = undoes(saga.root)
        original = registry.load_saga(conn, original_id) if original_id else None
    except CommandNotFound:
        return None
    if part_size(saga.root):  # only its system knows which rows went back, so they count as someone else's change
        return None
    if not any(saga.effective_attempts(row.command_id) for row in saga.members):
        return None
    changes = _changes_of(conn, saga) if original is None else reversed_changes(_changes_of(conn, original))
    return OwnWrite(
        changes=changes,
        arguments=unsealed_plan(saga)["arguments"].get("arguments"),
        has_landed=outcome_of(saga) is Outcome.DONE,
        ended_at_ms=saga.root.completed_at_ms,
        session=session_of(conn, saga.root),
        record=_record_of(original or saga),
        is_undo=original is not None,
        is_undone=original is None and undone_by(conn, saga.root) is not None,
    )


def session_of(conn: Connection, root: Command) -> str:
    """Return the ID of the session that proposed the command, or its plan."""
    return named_session(registry.find_plan(conn, root) or root)


def _results_of(saga: SagaState) -> list[Mapping[str, Any]]:
    return [full_receipt(saga, parse_receipt(row.receipt)).data for row in saga.members if row.receipt]


def _record_of(saga: SagaState) -> str | None:
    records = (PreviewData.of(data).record_json for data in reversed(_results_of(saga)))
    return next(filter(None, records), None)


def _changes_of(conn: Connection, saga: SagaState) -> dict[str, ValueChange]:
    results = _results_of(saga)
    changes: dict[str, ValueChange] = {}
    for data in results:
        if packed := PreviewData.of(data).packed_values:
            changes |= unpack_changes(packed)
    if any(data.get(READ_BACK) in (DIFFERS, SHOWN_OTHERWISE) for data in results):
        changes = with_unknown_results(changes)
    saved = load_saved_values(conn, saga.root.command_id)
    return as_observed(changes, from_document(saved.before) or {}, from_document(saved.after) or {})
