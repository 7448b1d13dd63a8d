"""What a status and an approval screen say about other commands on the same object."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from execution.core.agent_withdrawal import has_begun
from execution.core.calls.file_paths import depends_on
from execution.core.calls.objects import is_title_hash, objects_of, stored_paths
from execution.core.calls.order import proposal_order
from execution.core.command import Command, SagaState
from execution.core.plans.groups import progress_of
from execution.core.root_kinds import Kind
from execution.core.states import Blocker
from execution.proposal import CommandView
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.prerequisites import unmet_prerequisites
from execution.store.objects.same_object import Unfinished, overwritten_among, unfinished_on_same_object
from execution.text.phrases import Quotation, join_phrases
from execution.text.plurals import and_more
from execution.views.ending import Ending
from execution.views.titles import command_title

_NAMED_MAX: Final = 3


def with_later_write(conn: Connection, view: CommandView, saga: SagaState) -> CommandView:
    """A finished write is no longer `live` once a command with another key has changed its object."""
    if not overwritten_among(conn, [saga.root]):
        return view
    view = view.with_outcome("was carried out", "A later command has changed the same object.")
    return replace(view, live=False, verified_at_ms=None, external_version=None)


def warnings_for_agent(conn: Connection, root: Command) -> list[str]:
    """Name the unfinished commands on the same object. Those of other agents are mentioned without their IDs."""
    others = unfinished_on_same_object(conn, root)
    if not others:
        return []
    warnings = []
    waiting = others
    for saga in _load(conn, others[:_NAMED_MAX]):  # the oldest are the first to be sent
        if progress := _progress(saga):
            other = saga.root
            name = other.command_id if other.principal == root.principal else "A proposal of another agent"
            warnings.append(f"{name}, proposed {_relation(root, [other])}, {progress}.")
            waiting = [each for each in waiting if each.command_id != other.command_id]
    if own := [each for each in waiting if each.principal == root.principal]:
        names = ", ".join(each.command_id for each in own[-_NAMED_MAX:]) + and_more(len(own) - _NAMED_MAX)
        advice = "If the user no longer wants one of them, withdraw it by undoing its command_id."
        if _share_only_title(root, own):
            advice = "Separate jobs need no action. If this one replaces another, undo that one's command_id."
        warnings.append(f"Also waiting {_relation(root, own)}: {names}. Each runs if it is approved. {advice}")
    if foreign := [each for each in waiting if each.principal != root.principal]:
        warnings.append(f"A proposal of another agent is also waiting {_relation(root, foreign)}.")
    return warnings


def notes_for_approver(
    conn: Connection, root: Command, own_ending: Callable[[SagaState], Ending], unfinished: Unfinished | None = None
) -> list[str]:
    """Name the calls that it depends on, and the other unfinished commands on the same object."""
    needed = unmet_prerequisites(conn, root)
    named_ids = {saga.root.command_id for saga in needed}
    others = [each for each in unfinished_on_same_object(conn, root, unfinished) if each.command_id not in named_ids]
    notes = [_note_on_prerequisite(earlier, own_ending(earlier)) for earlier in needed]
    notes += [_note_for_approver(root, saga) for saga in _load(conn, others[-_NAMED_MAX:])]
    if len(others) > _NAMED_MAX:
        notes.append(f"In all, {len(others)} other proposals {_relation(root, others)} are unfinished.")
    return notes


def _note_on_prerequisite(earlier: SagaState, ending: Ending) -> str:
    if earlier.root.ending is not None:
        state = f"that {ending.predicate}"
        advice = "Approve this one only if it is safe without that."
    elif Blocker.AWAITING_APPROVAL in earlier.root.blocked_by:
        state = "that still waits"
        advice = "Approve or reject that one first, or this one is held."
    else:
        state = "that has not finished"
        advice = "This one does not run before it."
    opening = f"This depends on an earlier {earlier.kind.noun} {state}:"
    return join_phrases((opening, Quotation(f"“{command_title(earlier)}”"), f"({earlier.root.command_id}).", advice))


def _note_for_approver(root: Command, saga: SagaState) -> str:
    other = saga.root
    is_later = proposal_order(other) > proposal_order(root)
    kind = f"{'A later' if is_later else 'An earlier'} {other.saga_kind.noun}"
    relation = _relation(root, [other])
    opening = f"{kind} is also waiting {relation}:"
    advice = "If only one of them is wanted, reject the other."
    if _share_only_title(root, [other]):
        advice = "They may be separate jobs, or one may replace the other."
    if other.principal == root.principal and depends_on(stored_paths(other), stored_paths(root)):
        advice = "It depends on this one." if is_later else "This one depends on it."
    if progress := _progress(saga):
        opening = f"{kind} {relation} {progress}:"
        advice = "Check its outcome before you approve this one."
    return join_phrases((opening, Quotation(f"“{command_title(saga)}”"), f"({other.command_id}).", advice))


def _load(conn: Connection, roots: Sequence[Command]) -> list[SagaState]:
    from execution.store.batches.lockstep import read_each  # few statuses need it

    return list(read_each(conn, [root.command_id for root in roots], registry.load_saga))


def _progress(saga: SagaState) -> str:
    """Say how far a command has come, if it is too late to reject it."""
    if saga.kind is Kind.PLAN:
        return "has already started" if progress_of(saga).calls else ""
    if not has_begun(saga):
        return ""
    if any(review.closed_at_ms is None for review in saga.reviews):
        return "has already been sent, and its outcome is under review"
    return "has already been sent, and has not finished"


def _relation(root: Command, others: Sequence[Command]) -> str:
    return "under the same title" if _share_only_title(root, others) else "to change the same object"


def _share_only_title(root: Command, others: Sequence[Command]) -> bool:
    named = {each for each in objects_of(root) if not is_title_hash(each)}
    return all(named.isdisjoint(objects_of(other)) for other in others)
