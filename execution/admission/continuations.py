"""Decides whether a request that has had an effect may get one more command, which only a person can approve."""

from typing import Final

from execution.core.calls.batches import has_left_some_for_later, has_stopped_early, shortfall_of
from execution.core.calls.losses import is_lost
from execution.core.calls.undo import undone_id
from execution.core.command import Command, SagaState
from execution.core.plans.groups import Outcome, call_ids, listed_calls, outcome_of
from execution.core.plans.readiness import ReadinessState
from execution.core.root_kinds import Kind
from execution.proposal import Proposal
from execution.store.approvals.readiness import load_observation
from execution.store.commands import registry, requests
from execution.store.connection import Connection

_NOT_WORKING: Final = (ReadinessState.STUCK, ReadinessState.REVERTED)


def has_left_work(conn: Connection, root: Command) -> bool:
    """Whether the command has ended without doing its whole job, so that its status advises another proposal."""
    if not root.is_terminal:
        return False
    saga = registry.load_saga(conn, root.command_id)
    outcome = outcome_of(saga)
    if outcome is Outcome.OPEN:  # one of its requests can still land
        return False
    if outcome is not Outcome.DONE or root.ending != "completed":
        return True
    if has_stopped_early(root) or shortfall_of(saga) is not None or has_left_some_for_later(saga):
        return True
    return _is_lost(conn, saga) or _is_stuck_or_reverted(conn, saga)


def undoes_more_of_job(conn: Connection, known: Command, proposal: Proposal) -> bool:
    """Whether both undo commands of one request or plan. Such a job can need several undos."""
    if not known.is_terminal:
        return False
    job = _undone_job(conn, proposal.calls[0].proposal.object_id if proposal.calls else proposal.object_id)
    if job is None:
        return False
    object_id = listed_calls(known)[0]["object_id"] if known.saga_kind is Kind.PLAN else known.object_id
    return job == _undone_job(conn, object_id)


def _is_lost(conn: Connection, saga: SagaState) -> bool:
    return any(map(is_lost, registry.load_calls(conn, saga)))


def _is_stuck_or_reverted(conn: Connection, saga: SagaState) -> bool:
    for command_id in call_ids(saga):
        seen = load_observation(conn, command_id)
        if seen is not None and seen.readiness.state in _NOT_WORKING and not seen.readiness.is_superseded:
            return True
    return False


def _undone_job(conn: Connection, object_id: str) -> str | None:
    """For the object of an undo, return the request key or else the plan of the command that it reverses."""
    command_id = undone_id(object_id)
    original = registry.find(conn, command_id) if command_id else None
    if original is None:
        return None
    row = requests.row_of_command(conn, original.command_id)
    if row is not None and row.request_key:
        return row.request_key
    return original.plan_id
