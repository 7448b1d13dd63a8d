"""Recognizes a reworded retry by its effect, so that no rule approves the same payment twice.

A connector's preview names the effects that add up if the write is made again (`Preview.cumulative_effects`). The first
fence of each write adds them to the index of names, under its agent. Rules consult that index when they approve, and
again in the fence, where the writes of one agent to one system take turns.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final

from execution.core.calls.attachments import full_subject, sealed_digest
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.losses import is_lost
from execution.core.calls.requests import request_id_of
from execution.core.command import Approval, Command, SagaState
from execution.core.outcomes import Receipt
from execution.core.plans.groups import Outcome, outcome_of
from execution.core.unit_of_work import CommitUnit
from execution.engine.hooks import Guard
from execution.store.commands import registry, requests
from execution.store.connection import Connection
from execution.store.errors import CommandNotFound
from execution.store.objects import name_index
from execution.store.objects.undone import undone_by

PERIOD_MS: Final = 86_400_000
_WRITES_MAX: Final = 20
"""How many of the newest writes with one effect are examined."""


def with_recorded_effects(saga: SagaState, receipts: Iterable[Receipt], other: Guard | None) -> Guard | None:
    """Extend the guard of a command's first fence, so that it indexes the command's effects."""
    root = saga.root
    names = [] if saga.attempts else _index_names(root, (receipt.data for receipt in receipts))
    if not names:
        return other

    def guard(conn: Connection, unit: CommitUnit) -> None:
        if other is not None:
            other(conn, unit)
        if unit.fence is not None:
            write = name_index.Write(unit.fence.now_ms, root.command_id)
            name_index.add_unfinished(conn, root.tenant, write, names, sealed_digest(root.params))

    return guard


def same_effect_needs_person(conn: Connection, saga: SagaState, request: Approval, now_ms: int) -> str | None:
    """Return a reason if a call that names neither its request nor a repeat has an effect of its agent's last day."""
    root = saga.root
    if saga.attempts or root.repeat_of is not None:
        return None
    facts = (full_subject(saga, request) or {}).get("facts", {})
    names = _index_names(root, (result["data"] for result in facts.values()))
    if not names or _has_request_id(conn, saga):
        return None
    indexed = name_index.newest_writes(conn, root.tenant, names, limit=_WRITES_MAX)
    recent = {each.write for writes in indexed for each in writes if not each.ended_before(now_ms - PERIOD_MS)}
    for write in sorted(recent, reverse=True):
        if _is_other_standing_job(conn, write.command_id, root):
            return (
                f"Approval rules do not apply, because {write.command_id} had the same effect within a day, and this "
                "call may be its retry. A separate job needs a request ID."
            )
    return None


def _index_names(root: Command, results: Iterable[Mapping[str, Any]]) -> list[str]:
    digests = {each for data in results for each in (PreviewData.of(data).cumulative_digests or "").split()}
    return [f"cumulative\n{root.principal}\n{digest}" for digest in sorted(digests)]


def _has_request_id(conn: Connection, saga: SagaState) -> bool:
    if plan_id := saga.root.plan_id:
        return requests.row_of_command(conn, plan_id) is not None
    return request_id_of(saga) is not None


def _is_other_standing_job(conn: Connection, command_id: str, own: Command) -> bool:
    """A plan that has one effect twice means to."""
    try:
        other = registry.load_saga(conn, command_id)
    except CommandNotFound:
        return False
    if other.root.job_id == own.job_id or outcome_of(other) is Outcome.FAILED:
        return False
    return not is_lost(other) and undone_by(conn, other.root) is None
