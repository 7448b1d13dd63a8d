"""Works out the proposals that undo a command, or the finished calls of a plan. Nothing is written."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Protocol, runtime_checkable

from execution.admission.groups import group_proposal
from execution.catalog import Catalog
from execution.core.calls.attachments import is_erased
from execution.core.calls.undo import (
    ALREADY_UNDONE,
    NO_LONGER_CONFIGURED,
    NOT_UNDOABLE,
    NOT_YET,
    NOTHING_TO_UNDO,
    SAVED_DAYS,
    SAVED_MS,
    UNDER_WAY,
    part_size,
)
from execution.core.command import Command, SagaState
from execution.core.identity import workflow_id
from execution.core.plans.groups import GROUP_KIND, Outcome, outcome_of, progress_of, signed_steps
from execution.core.plans.selection import Selected
from execution.core.plans.undo_order import undo_order
from execution.core.root_kinds import Kind
from execution.core.states import State
from execution.intents.undo.compiler import other_undo_refusal
from execution.intents.undo.obstacles import StandingCall, find_obstacle
from execution.intents.undo.original import bound_to_original
from execution.plans.snapshots import pivot_of
from execution.proposal import GroupCall, IntakeRefused, Proposal, Proposer
from execution.store.commands import registry
from execution.store.commands.saved_values import saved_at_ms
from execution.store.connection import Connection
from execution.store.maintenance.archives import archive_file_of
from execution.store.objects import history as object_history
from execution.store.objects.undone import is_standing_undo, undone_by, undos_of
from execution.text.phrases import with_agent_advice
from execution.views.titles import command_title


@runtime_checkable
class _UndoesParts(Protocol):
    @property
    def takes_rows(self) -> bool:
        """Whether an undo can name rows."""

    def proposal(self, conn: Connection, original: SagaState, rows: Sequence[str] = ()) -> Proposal:
        """Like that of `UndoSupport`, for those rows."""


@dataclass(frozen=True, slots=True, kw_only=True)
class UndoRequest:
    """The commands to reverse, each with its undo, in the order in which those run.

    title: set if they form a plan. left: a sentence for each call of the original plan that stays as it is.
    selected: set if they are the work of an agent in a period.
    """

    calls: Sequence[tuple[Command, Proposal]]
    title: str = ""
    left: Sequence[str] = ()
    selected: Selected | None = None

    def as_proposal(self, conn: Connection, proposers: Sequence[Proposer]) -> tuple[Proposal, Proposer]:
        """Return what to admit, given the proposer of each call. A plan that has ended without success is repeated."""
        if not self.title:
            return self.calls[0][1], proposers[0]
        pairs = zip(self.calls, proposers, strict=True)
        calls = [GroupCall(proposal=undo, proposer=who, tool="propose_undo", strict=True) for (_, undo), who in pairs]
        plan, proposer = group_proposal(self.title, calls, selected=self.selected)
        workflow = workflow_id(proposer.tenant, GROUP_KIND, plan.site, plan.object_id)
        earlier = object_history.newest_root(conn, proposer.tenant, workflow)
        if earlier is not None:
            plan = replace(plan, repeat_of=earlier.command_id if earlier.is_terminal else earlier.repeat_of)
        return plan, proposer


def undo_request(
    conn: Connection, catalog: Catalog, root_id: str, now_ms: int = 0, rows: Sequence[str] = ()
) -> UndoRequest:
    """Return how to undo the command, or only those of its rows. Raises IntakeRefused with the reason why not.

    With `now_ms`, saved values that have expired count as gone, even if no worker has erased them yet.
    """
    saga = registry.load_saga(conn, root_id)
    if saga.kind is Kind.PLAN and rows:
        raise _refusal(NOT_UNDOABLE, "It is a plan. To undo some rows, give the ID of the call that changed them.")
    if saga.kind is Kind.PLAN:
        return _undo_of_plan(conn, catalog, saga, now_ms)
    if registry.is_in_unfinished_plan(conn, saga.root):
        reason = f"It is a call of the unfinished plan {saga.root.plan_id}. Cancel that, or wait for it."
        raise _refusal(NOT_YET, reason)
    return UndoRequest(calls=[(saga.root, undo_of_command(conn, catalog, saga, now_ms, rows))])


def undo_of_command(
    conn: Connection, catalog: Catalog, saga: SagaState, now_ms: int, rows: Sequence[str] = ()
) -> Proposal:
    """Return the undo of one command. Raises IntakeRefused."""
    root = saga.root
    definition = catalog.find_or_newest(root.command_type, root.definition_version)
    support = catalog.intents[definition.intent].undo if definition else None
    if support is not None:
        _require_saved_values(conn, saga, now_ms)
        if not rows:
            return bound_to_original(conn, support.proposal(conn, saga), saga)
        if not (isinstance(support, _UndoesParts) and support.takes_rows):
            raise _refusal(NOT_UNDOABLE, "Its tool can undo a change only as a whole, so name no rows.")
        return bound_to_original(conn, support.proposal(conn, saga, rows), saga)
    if root.saga_kind.writes_article:
        advice = 'To bring the post back, propose an edit with status "publish".'
        raise _refusal(NOT_UNDOABLE, with_agent_advice("It is a takedown.", advice))
    if root.is_undo:
        raise _refusal(NOT_UNDOABLE, "It is an undo. To make the change again, repeat the original command.")
    if definition is None:
        raise _refusal(NOT_UNDOABLE, f"{NO_LONGER_CONFIGURED} An undo needs {root.object_kind} to be set up again.")
    raise _refusal(NOT_UNDOABLE, "Its tool declares no way to undo a call.")


def _require_saved_values(conn: Connection, saga: SagaState, now_ms: int) -> None:
    root = saga.root
    saved_ms = saved_at_ms(conn, [root.command_id])
    if saved_ms is None or root.state is not State.SUCCESS:
        return
    if any(not undo.is_terminal or is_standing_undo(conn, undo) for undo in undos_of(conn, root)):
        return  # the request is a duplicate of that undo
    if saved_ms + SAVED_MS <= now_ms:
        raise _refusal(NOT_UNDOABLE, f"Remit keeps the earlier values for {SAVED_DAYS} days, which have passed.")
    if is_erased(saga) and archive_file_of(conn, root.command_id):
        raise _refusal(NOT_UNDOABLE, f"It was archived. First run `remit archive restore {root.command_id}`.")


def _undo_of_plan(conn: Connection, catalog: Catalog, plan: SagaState, now_ms: int) -> UndoRequest:
    if not plan.root.is_terminal:
        raise _refusal(NOT_YET, "The plan is unfinished. Cancel it, or wait for it.")
    progress = progress_of(plan)
    steps = signed_steps(plan)
    pivot = pivot_of(steps) or math.inf
    calls: list[tuple[Command, Proposal]] = []
    standing: list[StandingCall] = []
    left: list[str] = []
    undone: list[str] = []
    fixed = 0
    for position in (each for each in undo_order(steps) if progress.command_at(each)):
        call = registry.load_saga(conn, progress.calls[position - 1])
        require_no_running_undo(conn, call.root)
        if undo_id := undone_by(conn, call.root):
            undone.append(undo_id)
        elif call.root.ending == "completed" or call.attempts:
            found = StandingCall(position=position, saga=call, has_undo=True, is_past_pivot=position >= pivot)
            try:
                calls.append((call.root, undo_of_command(conn, catalog, call, now_ms)))
            except IntakeRefused as error:
                if error.code not in (NOT_UNDOABLE, NOTHING_TO_UNDO):
                    error.detail = f"Call {position}: {error.detail}"
                    raise
                fixed += error.code == NOT_UNDOABLE
                if call.root.ending == "completed":
                    left.append(f"Call {position} ({command_title(call)}) is not undone. {error.detail}")
                found = replace(found, has_undo=False, is_harmless=error.code == NOTHING_TO_UNDO)
            if outcome_of(call) is not Outcome.FAILED:
                standing.append(found)
    if not calls and undone:
        raise _refusal(ALREADY_UNDONE, "Everything in this plan that can be undone has been undone.", undone[-1])
    if not calls:
        detail = " ".join(reversed(left[-3:])) or "The plan has left nothing to undo."
        raise _refusal(NOT_UNDOABLE if fixed else NOTHING_TO_UNDO, detail)
    if obstacle := find_obstacle(conn, standing):
        raise _refusal(NOT_UNDOABLE, obstacle)
    share = f" {len(calls)} of {len(calls) + fixed} calls" if fixed else ""
    return UndoRequest(calls=calls, title=f"Undo{share}: {command_title(plan)}", left=left[::-1])


def require_no_running_undo(conn: Connection, root: Command) -> None:
    """Raise IntakeRefused if an undo of the command, or that undo's plan, is unfinished."""
    for undo in undos_of(conn, root):
        owner = registry.find_plan(conn, undo) or undo
        if part_size(undo) and not undo.is_terminal:
            raise other_undo_refusal(undo)
        if not owner.is_terminal:
            raise _refusal(UNDER_WAY, f"It is already being undone by {owner.command_id}.", owner.command_id)


def _refusal(code: str, detail: str, command_id: str | None = None) -> IntakeRefused:
    return IntakeRefused(code, field="command_id", detail=detail, command_id=command_id, retryable=code == NOT_YET)
