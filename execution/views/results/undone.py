"""The parts of a status that concern an undo: of the command that was undone, and of the undo itself."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final, Protocol, runtime_checkable

from execution.catalog import Catalog
from execution.core.calls.attachments import unsealed_plan
from execution.core.calls.batches import runs_in_batches
from execution.core.calls.existing import was_already_there
from execution.core.calls.read_back import NOT_RESTORED
from execution.core.calls.readings import from_document, is_same_state
from execution.core.calls.shown_values import AS_SHOWN
from execution.core.calls.undo import ROWS, UNGUARDED, part_size, undoes
from execution.core.command import Command, SagaState, parse_params
from execution.core.plans.groups import Reversibility, call_ids, call_link_of, progress_of
from execution.core.root_kinds import Kind
from execution.core.saga_outcome import CommandOutcome, Extent, StepOutcome, command_outcome, is_authors_saga
from execution.core.states import ApprovalState, State
from execution.proposal import CommandView, UndonePart
from execution.store.commands import registry
from execution.store.commands.saved_values import load_saved_values
from execution.store.connection import Connection
from execution.store.objects.undone import is_last_part, is_standing_undo, standing_parts, undone_by, undos_of
from execution.text.phrases import phrase, step_names
from execution.text.plurals import count_of
from execution.views.ending import describe_run
from execution.views.results.read_back import is_only_accepted, step_fields, was_stored_differently
from execution.views.titles import UNDO_PREFIX, quoted_title

_NAMED_ROWS_MAX: Final = 10


@runtime_checkable
class _ShownValuesSupport(Protocol):
    def undoes_as_shown(self, root: Command) -> bool:
        """Whether the command's undo writes back what a read returned, which may have altered it."""


def with_undo_status(
    conn: Connection, view: CommandView, saga: SagaState, catalog: Catalog, calls_left: Sequence[str] = ()
) -> CommandView:
    """Report a command as undone, or add what an undo leaves behind.

    `saga` is unsealed. `calls_left` are sentences about the calls of a plan that no undo has wholly reversed.
    """
    root = saga.root
    if plan_id := root.plan_id:
        view = replace(view, group_id=plan_id)
    if part_size(root):
        view = replace(view, leaves_rest=not is_last_part(conn, root), external_version=None)
    if original := undoes(root):
        return replace(view, undoes=original, warnings=(*view.warnings, *filter(None, [_note_of(saga)])))
    if root.state is not State.SUCCESS:
        return view
    if root.saga_kind is Kind.PLAN:
        undo_id = _undo_of_plan(conn, saga, catalog)
        if undo_id is None:
            return view
        view = replace(view, revision_advice=None)  # it would offer this undo
        return _with_undo(conn, view, saga, catalog, undo_id, calls_left)
    undos = _own_undos(conn, root, catalog)
    standing = next((each for each in undos if is_standing_undo(conn, each)), None)
    if standing is not None:
        return _with_undo(conn, view, saga, catalog, standing.command_id)
    if not undos or runs_in_batches(saga):  # the progress of an undo in batches is counted in rows
        return view
    sagas = {each.command_id: registry.load_saga(conn, each.command_id) for each in undos}
    view = _with_parts(view, [sagas[each.command_id] for each in standing_parts(conn, undos)])
    return _with_unfinished_undo(view, saga, list(sagas.values()))


def _with_parts(view: CommandView, undos: Sequence[SagaState]) -> CommandView:
    """A key is the system's content, so the message only counts the rows."""
    if not undos:
        return view
    parts = []
    for undo in undos:
        names = unsealed_plan(undo)["arguments"].get(ROWS, ())
        rows = tuple(names[:_NAMED_ROWS_MAX])
        parts.append(UndonePart(command_id=undo.root.command_id, count=part_size(undo.root), rows=rows))
    listed = ", ".join(f"{count_of(part.count, 'row')} by {part.command_id}" for part in parts)
    outcome = f"{describe_run(view)}, and partly undone later"
    view = view.with_outcome(outcome, f"Put back: {listed}.", "The rest stands.")
    return replace(view, undone_parts=tuple(parts))


def _note_of(undo: SagaState) -> str:
    return str(unsealed_plan(undo).get("arguments", {}).get("note") or "")


def notes_of_undo(undo: SagaState) -> list[str]:
    """Return what an undo's declaration says that it leaves behind, such as a hidden copy of a new file."""
    note = _note_of(undo).removesuffix(UNGUARDED).strip()  # that warns before an undo, and says nothing after it
    return [note] if note else []


def _with_undo(
    conn: Connection, view: CommandView, saga: SagaState, catalog: Catalog, undo_id: str, left: Sequence[str] = ()
) -> CommandView:
    """Describe a command whose undo has run to its end."""
    is_as_shown = is_undone_as_shown(conn, catalog, call_ids(saga))
    reversal = f"Remit later put back {AS_SHOWN}" if is_as_shown else "was undone later"
    calls = registry.load_calls(conn, registry.load_saga(conn, undo_id))
    partial = [call for call in calls if call.root.state is State.SUCCESS and command_outcome(call).incomplete_steps]
    if partial or left or command_outcome(saga).steps_that_are(StepOutcome.UNKNOWN):
        outcome = f"{describe_run(view)}, and was only partly undone later"
        view = view.with_outcome(outcome, *left, *_describe_rest(saga, partial))
        return replace(view, undone_by=undo_id, is_partly_undone=True, live=False)
    if any(map(is_only_accepted, calls)):
        reversal = "the server later accepted an undo, whose result Remit has not seen"
    elif is_as_shown and any(map(_left_other_values, calls)):
        reversal = "an undo later ran, but the server's read does not show all the earlier values"
    view = view.with_outcome(f"{describe_run(view)}, and {reversal}")
    if saga.root.saga_kind is not Kind.PLAN:  # a plan names each call's undo among its notices
        own = (call for call in calls if undoes(call.root) == saga.root.command_id)
        view = replace(view, warnings=(*view.warnings, *(note for call in own for note in notes_of_undo(call))))
    return replace(view, undone_by=undo_id, is_partly_undone=False, live=False)


def _with_unfinished_undo(view: CommandView, original: SagaState, undos: Sequence[SagaState]) -> CommandView:
    """Say so if an open or failed undo has reversed a part of the command or may have, or if one awaits approval."""
    for undo in reversed(undos):
        outcome = command_outcome(undo)
        is_open = outcome.extent is Extent.OPEN
        if undo.root.state is State.SUCCESS or outcome.extent is Extent.WITHOUT_EFFECT:
            continue
        if _may_have_reversed(undo, outcome):
            undone = "partly undone" if part_size(undo.root) else "undone"
            reversal = f"is being {undone}" if is_open else f"may have been {undone} later"
            view = view.with_outcome(f"{describe_run(view)}, and {reversal}", *_describe_rest(original, [undo]))
            return replace(view, live=False)
    waiting = next((undo.root.command_id for undo in undos if _awaits_approval(undo)), None)
    if waiting is None:
        return view
    return replace(view.with_notes("An undo is waiting for approval."), waiting_undo=waiting)


def _may_have_reversed(undo: SagaState, outcome: CommandOutcome) -> bool:
    """Each step of an author's undo reverses one. Remit's own only prepare, as with a draft, until their pivot."""
    begun = (StepOutcome.STANDING, StepOutcome.RUNNING, StepOutcome.UNKNOWN)
    return bool(outcome.steps_that_are(*begun)) if is_authors_saga(undo) else outcome.pivot in begun


def _awaits_approval(undo: SagaState) -> bool:
    is_open = not undo.root.is_terminal and undo.root.ending is None
    return is_open and any(each.state is ApprovalState.PENDING for each in undo.approvals)


def _describe_rest(original: SagaState, undos: Sequence[SagaState]) -> list[str]:
    """Name the steps that are not undone. A declared inverse call belongs to no one step, so it keeps its own name."""
    left = []
    # No undo includes a step of which it is unknown whether it stands.
    unconfirmed = [row.command_type for row in command_outcome(original).steps_that_are(StepOutcome.UNKNOWN)]
    for undo in undos:
        for row, outcome in command_outcome(undo).steps:
            reversed_step = original.find_part(row.command_type.removeprefix("UNDO_"))
            name = (reversed_step or row).command_type
            if outcome.is_unconfirmed:
                unconfirmed.append(name)
            elif not outcome.is_complete:
                left.append(name)
    groups = {"Not undone: {steps}.": left, "Not confirmed as undone: {steps}.": unconfirmed}
    return [phrase(template, steps=step_names(names)) for template, names in groups.items() if names]


def _left_other_values(undo: SagaState) -> bool:
    return was_stored_differently(undo) or any(NOT_RESTORED in data for data in step_fields(undo))


def is_undone_as_shown(conn: Connection, catalog: Catalog, command_ids: Iterable[str]) -> bool:
    """Whether the undo of one of these commands writes back what a read returned."""
    for root in filter(None, (registry.find(conn, each) for each in command_ids)):
        definition = catalog.find_or_newest(root.command_type, root.definition_version)
        support: object = catalog.intents[definition.intent].undo if definition else None
        if isinstance(support, _ShownValuesSupport) and support.undoes_as_shown(root):
            return True
    return False


def _own_undos(conn: Connection, root: Command, catalog: Catalog) -> list[Command]:
    definition = catalog.find_or_newest(root.command_type, root.definition_version)
    has_none = definition is not None and catalog.intents[definition.intent].undo is None
    return [] if has_none else undos_of(conn, root)


def _undo_of_plan(conn: Connection, plan: SagaState, catalog: Catalog) -> str | None:
    """Return the last undo, or its plan, once nothing is left of any call but harmless effects."""
    last = None
    for root in (registry.find(conn, call_id) for call_id in reversed(progress_of(plan).commands)):
        if root is None or root.state is not State.SUCCESS:
            continue
        undo_id = undone_by(conn, root)
        if undo_id is None and not _left_nothing_to_undo(conn, root, catalog):
            return None
        last = undo_id or last
    undo = registry.find(conn, last) if last else None
    link = call_link_of(undo) if undo else None
    return link.group_id if link else last


def _left_nothing_to_undo(conn: Connection, root: Command, catalog: Catalog) -> bool:
    definition = catalog.find_or_newest(root.command_type, root.definition_version)
    support = catalog.intents[definition.intent].undo if definition else None
    if support and support.outlook(parse_params(root.params)["plan"], {}).kind == Reversibility.STAYS:
        return True
    saga = registry.load_saga(conn, root.command_id)
    if was_already_there(saga):
        return True
    if is_only_accepted(saga):  # its readings are equal because the second one came too early
        return False
    saved = load_saved_values(conn, root.command_id)
    before, after = from_document(saved.before), from_document(saved.after)
    return bool(before and after and is_same_state(before, after))


def puts_back_shown_values(conn: Connection, view: CommandView, catalog: Catalog) -> bool:
    """Whether a finished undo has written back values that a server's read may have altered."""
    originals = [call.undoes for call in view.group.calls] if view.group else [view.undoes]
    return view.done and is_undone_as_shown(conn, catalog, filter(None, originals))


def with_finished_undo(view: CommandView, *, is_as_shown: bool = False) -> CommandView:
    """Say that the change was undone, if its undo has completed and Remit has verified that."""
    message = view.message_parts
    is_undo = view.undoes or (view.group and all(call.undoes for call in view.group.calls))
    is_plain_success = message.is_completion and not message.reservations
    if not (is_undo and is_plain_success and view.verified):
        return view
    if is_as_shown:
        details = ("Anything that its read left out or altered is not restored.", *message.details)
        return view.with_message(replace(message, outcome=f"put back {AS_SHOWN}", details=details))
    if not view.short_title.startswith(UNDO_PREFIX):
        return view
    title = quoted_title(view.short_title.removeprefix(UNDO_PREFIX))
    view = replace(view, name="The change", titled_name=title)
    return view.with_message(replace(message, outcome="was undone"))
