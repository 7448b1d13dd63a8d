"""The undo of an agent's work as a person sees it: before its approval, while it runs, and afterwards.

It has values that other people wrote, so no agent gets it.
"""

from __future__ import annotations

import shlex
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any, Final

from capabilities.scope import WITHDRAW_ACTION
from execution.catalog import Catalog
from execution.core._calls.attachments import full_receipt, full_subject
from execution.core._calls.changes import ChangeAction
from execution.core._calls.shown_values import AS_SHOWN
from execution.core._calls.signed_changes import signed_changes
from execution.core._calls.undo import NOTHING_TO_UNDO
from execution.core._plans.groups import preview_data, progress_of, shown_request
from execution.core._plans.selection import (
    CANDIDATE,
    SORTING,
    AgentWrite,
    EditedValue,
    Selected,
    Selection,
    Sorting,
    Stay,
    StayReason,
    is_work_undo,
    selection_digest,
)
from execution.core.command import Command, SagaState, parse_receipt
from execution.core.identity import ARTICLE
from execution.core.states import ApprovalState
from execution.engine._group_preview import Preview
from execution.policy._people import system_of
from execution.ports._site_parts import SEARCH_FIELD
from execution.proposal import CallView
from execution.store._access import authority
from execution.store._commands import registry
from execution.store._commands.groups import load_document, load_documents
from execution.store._objects.undone import undone_by
from execution.store.connection import Connection
from execution.text._plurals import plural
from execution.text.timestamps import format_timestamp
from execution.views._plans.groups import CallState, load_group
from execution.views._plans.work_totals import Tally, Total
from execution.views._results.change_lists import changes_of
from execution.views._results.undone import is_undone_as_shown
from execution.views.titles import command_title

REASONS: Final = {
    StayReason.EDITED: "Edited since",
    StayReason.BLOCKED: "Blocked by a later change that stays",
    StayReason.WITH_PLAN: "Part of a plan that stays",
    StayReason.NO_UNDO: "Without an undo",
    StayReason.TOO_OLD: "Too old",
    StayReason.UNKNOWN_OUTCOME: "Of unknown outcome",
    StayReason.UNFINISHED: "Unfinished",
    StayReason.OWN_UNDO: "In need of an undo of its own",
    StayReason.NOT_ALLOWED: "In need of another role",
    StayReason.REFUSED: "Refused by its system",
    StayReason.EXCLUDED: "Left out on request",
    StayReason.HARMLESS: "Nothing to put back",
    StayReason.NOT_REACHED: "Not undone, because the undo stopped",
}
BELONGS_TOGETHER: Final = (
    "A change stays whole, including the values that nobody has edited. "
    "What stays may belong with what is undone, as an invoice belongs with its order."
)
WORTH_A_CHECK: Final = "Undone, but worth a check"
_NAMED_MAX: Final = 5
_GUESSED: Final = f"This undo puts back {AS_SHOWN}. Anything that its read left out or altered is not restored."
_PROVISIONAL: Final = "Its result depends on the undos before it, so the run may stop or ask again there."


class Stage(StrEnum):
    """How far the undo has come. One that found nothing to undo, or was rejected, is STOPPED."""

    SORTING = "sorting"
    AWAITING_APPROVAL = "awaiting_approval"
    RUNNING = "running"
    DONE = "done"
    STOPPED = "stopped"


@dataclass(frozen=True, slots=True, kw_only=True)
class StayingChange:
    """A command that is not undone. Its title, detail and values are untrusted text."""

    command_id: str
    title: str
    system: str
    written_at_ms: int
    reason: StayReason
    detail: str
    blocked_by: str
    values: tuple[EditedValue, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class UndoneChange:
    """A command that the approval covers. `state` is that of its undo, which has an ID once its turn has come."""

    command_id: str
    title: str
    system: str
    state: str
    undo_id: str | None
    written_at_ms: int
    requests: str


@dataclass(frozen=True, slots=True)
class ObjectDiff:
    """What the undos of these commands change, from today's value to the earliest one."""

    system: str
    name: str
    diff: str
    command_ids: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Risk:
    """A warning about the undos of these commands."""

    text: str
    command_ids: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkUndo:
    """Once it has ended, `stays` includes what it did not reach, and `totals` counts only what it has put back.

    hidden_count: further commands, outside the roles of the viewer or of the person who asked.
    rest: what to undo next, if the period did not fit into one plan or the run has stopped.
    active_rules: the names of the rules that approved these changes and are still in force.
    """

    command_id: str
    selection: Selection
    stage: Stage
    stays: tuple[StayingChange, ...]
    risks: tuple[Risk, ...]
    totals: tuple[Total, ...]
    diffs: tuple[ObjectDiff, ...]
    changes: tuple[UndoneChange, ...]
    hidden_count: int
    can_still_write: bool
    rest: Selection | None
    active_rules: tuple[str, ...] = ()

    @property
    def caveats(self) -> dict[str, list[UndoneChange]]:
        """The risks of the undos that have run, such as a guessed value, each with its changes."""
        undone = {change.command_id: change for change in self.changes if change.state == CallState.DONE}
        caveats = {}
        for risk in self.risks:
            if changes := [undone[command_id] for command_id in risk.command_ids if command_id in undone]:
                caveats[risk.text] = changes
        return caveats

    @property
    def undone_count(self) -> int:
        return sum(change.state == CallState.DONE for change in self.changes)


@dataclass(frozen=True, slots=True)
class _Undo:
    write: AgentWrite
    original: SagaState
    call: CallView
    preview: Preview

    @property
    def title(self) -> str:
        """The title of an article's call is only that of the article."""
        if self.original.root.object_kind != ARTICLE:
            return self.call.title
        verb = "Withdraw" if self.call.intent == WITHDRAW_ACTION else "Revert the changes to"
        return f'{verb} "{self.call.title}"'

    @property
    def system(self) -> str:
        return system_of(self.original.root.command_type, self.original.root.site)


def read_work_undo(
    conn: Connection, catalog: Catalog, plan: SagaState, may_see: Callable[[Command], bool]
) -> WorkUndo | None:
    """Return None for any other command, and if a document was erased, archived or altered."""
    if not is_work_undo(plan.root):
        return None
    request = shown_request(plan)
    # A later preview can find that everything stays, and then asks nobody.
    is_asked = progress_of(plan).calls or plan.root.error_code != NOTHING_TO_UNDO
    signed = full_subject(plan, request) if request and is_asked else preview_data(plan)
    stored = load_document(conn, selection_digest(plan.root))
    if stored is None or signed is None:
        return None
    sorting = Sorting()
    if SORTING in signed:
        document = load_document(conn, signed[SORTING])
        if document is None:
            return None
        sorting = Sorting.of(document)
    selected = Selected.of(stored)
    covered = _load_undos(conn, plan, selected, signed.get("steps", ()))
    undos = [each for each in covered if may_see(each.original.root)]
    has_ended = plan.root.is_terminal
    unreached = list(_unreached(selected, sorting, covered)) if has_ended else []
    stays, hidden_count = describe_stays(conn, [*selected.stays, *sorting.stays, *unreached], may_see)
    return WorkUndo(
        command_id=plan.root.command_id,
        selection=selected.selection,
        stage=_stage(plan),
        stays=stays,
        risks=_risks(conn, catalog, undos),
        totals=_totals(each for each in undos if not has_ended or each.call.state == CallState.DONE),
        diffs=tuple(_diffs(undos, sorting)),
        changes=tuple(_undone_change(each, sorting) for each in undos),
        hidden_count=selected.hidden_count + hidden_count + len(covered) - len(undos),
        can_still_write=can_still_write(conn, selected.selection.agent),
        rest=selected.selection if unreached else older_rest(selected),
    )


def can_still_write(conn: Connection, agent: str) -> bool:
    """Whether the agent is not revoked. Revoking one token or decision leaves it any others that it has or gets."""
    return not authority.restricted_scopes(conn, (f"revoked:agent:{agent}",))


def older_rest(selected: Selected) -> Selection | None:
    """Return the part of the period that did not fit into the plan."""
    return None if selected.rest_until_ms is None else replace(selected.selection, until_ms=selected.rest_until_ms)


def rest_command(selection: Selection) -> str:
    """Return the shell command for a selection. Its times are absolute, because an age would slide past old changes."""
    words = ["remit", "undo", "--agent", selection.agent]
    words += ["--since", _exact_time(selection.since_ms), "--until", _exact_time(selection.until_ms)]
    for system in selection.systems:
        words += ["--system", system]
    for command_id in selection.excluded:
        words += ["--except", command_id]
    return shlex.join(words)


def _exact_time(at_ms: int) -> str:
    return f"{format_timestamp(at_ms).removesuffix('Z')}.{at_ms % 1000:03}Z"


def describe_stays(
    conn: Connection, stays: Iterable[Stay], may_see: Callable[[Command], bool]
) -> tuple[tuple[StayingChange, ...], int]:
    """Return those that nothing else has undone since, by reason and newest first, and how many more are hidden."""
    order = list(StayReason)
    shown = []
    hidden_count = 0
    for stay in sorted(stays, key=lambda each: (order.index(each.reason), -each.write.written_at_ms)):
        saga = registry.load_saga(conn, stay.write.command_id)
        if undone_by(conn, saga.root):
            continue
        if may_see(saga.root):
            shown.append(_staying_change(stay, saga))
        else:
            hidden_count += 1
    return tuple(shown), hidden_count


def _staying_change(stay: Stay, saga: SagaState) -> StayingChange:
    extent = _describe_extent(saga) if stay.reason is StayReason.EDITED else ""
    return StayingChange(
        command_id=stay.write.command_id,
        title=command_title(saga),
        system=system_of(saga.root.command_type, saga.root.site),
        written_at_ms=stay.write.written_at_ms,
        reason=stay.reason,
        detail="\n".join(filter(None, (stay.detail, extent))),
        blocked_by=stay.blocked_by,
        values=stay.values,
    )


def _describe_extent(saga: SagaState) -> str:
    """Name a command's objects if it has several. Its edited values alone would pass for all that is left to repair."""
    receipts = [full_receipt(saga, parse_receipt(row.receipt)) for row in saga.members if row.receipt]
    changes = signed_changes([receipt.data for receipt in receipts]).changes
    count = sum(change.count for change in changes)
    if count <= 1:
        return ""
    kinds = {change.kind for change in changes}
    noun = plural(kinds.pop() if len(kinds) == 1 else "object", count)
    named = changes[:_NAMED_MAX]
    names = ", ".join(change.name for change in named)
    if others := count - sum(change.count for change in named):
        names += f" and {others:,} more"
    return f"All {count:,} {noun} that this change wrote stay as they are: {names}."


def _load_undos(
    conn: Connection, plan: SagaState, selected: Selected, steps: Sequence[Mapping[str, Any]]
) -> list[_Undo]:
    if not steps:
        return []
    documents = load_documents(conn, [step["preview"] for step in steps])
    undos = []
    for step, call in zip(steps, load_group(conn, plan).calls, strict=True):
        write = selected.candidates[step[CANDIDATE]]
        document = documents.get(step["preview"])
        preview = Preview.of(document) if document else Preview()
        undos.append(_Undo(write, registry.load_saga(conn, write.command_id), call, preview))
    return undos


def _undone_change(undo: _Undo, sorting: Sorting) -> UndoneChange:
    return UndoneChange(
        command_id=undo.write.command_id,
        title=command_title(undo.original),
        system=undo.system,
        state=undo.call.state,
        undo_id=undo.call.command_id,
        written_at_ms=undo.write.written_at_ms,
        requests=sorting.requests.get(undo.write.command_id, ""),
    )


def _unreached(selected: Selected, sorting: Sorting, undos: Sequence[_Undo]) -> Iterator[Stay]:
    staying = {stay.write for stay in sorting.stays}
    calls = {undo.write: undo.call for undo in undos}
    for write in selected.candidates:
        call = calls.get(write)
        if write in staying or (call and call.state == CallState.DONE):
            continue
        if call and call.state == CallState.UNCERTAIN:
            yield Stay(write, StayReason.UNKNOWN_OUTCOME, "Its undo may have taken effect. Check the object.")
        elif call and call.error_code:
            yield Stay(write, StayReason.NOT_REACHED, f"The undo stopped here with {call.error_code}.")
        else:
            yield Stay(write, StayReason.NOT_REACHED)


def _stage(plan: SagaState) -> Stage:
    if plan.root.is_terminal:
        return Stage.DONE if plan.root.ending == "completed" else Stage.STOPPED
    request = plan.approval_pending_or_given()
    if progress_of(plan).calls or (request and request.state is ApprovalState.APPROVED):
        return Stage.RUNNING
    return Stage.AWAITING_APPROVAL if request else Stage.SORTING


def _risks(conn: Connection, catalog: Catalog, undos: Iterable[_Undo]) -> tuple[Risk, ...]:
    commands: dict[str, list[str]] = defaultdict(list)
    for undo in undos:
        listed = changes_of(undo.call)
        texts = [*undo.call.warnings, str(undo.call.arguments.get("note", "")), listed.unlisted, *listed.notes]
        texts += [change.irreversible for change in listed.changes]
        texts += [f"{each.caution[:1].upper()}{each.caution[1:]}." for each in listed.changes if each.caution]
        is_said = any(AS_SHOWN in text for text in texts)
        if not is_said and is_undone_as_shown(conn, catalog, [undo.write.command_id]):
            texts.insert(0, _GUESSED)
        if undo.call.may_ask_again:
            texts.append(_PROVISIONAL)
        for text in dict.fromkeys(filter(None, texts)):
            commands[text].append(undo.write.command_id)
    return tuple(Risk(text, tuple(command_ids)) for text, command_ids in commands.items())


def _totals(undos: Iterable[_Undo]) -> tuple[Total, ...]:
    tally = Tally()
    for undo in undos:
        root = undo.original.root
        if root.object_kind == ARTICLE:
            action = ChangeAction.DELETE if undo.call.intent == WITHDRAW_ACTION else ChangeAction.CHANGE
            tally.add_article(root.site, root.object_id, action)
        else:
            tally.add_call(root, [receipt.data for receipt in undo.preview.receipts.values()])
    return tally.totals()


def _diffs(undos: Sequence[_Undo], sorting: Sorting) -> Iterator[ObjectDiff]:
    merged_ids = {command_id for merged in sorting.diffs for command_id in merged.command_ids}
    by_first_command = defaultdict(list)
    for merged in sorting.diffs:
        by_first_command[merged.command_ids[0]].append(merged)
    for undo in sorted(undos, key=lambda each: each.system):
        command_id = undo.write.command_id
        if command_id not in merged_ids:
            yield ObjectDiff(undo.system, undo.title, _own_diff(undo), (command_id,))
        for merged in by_first_command[command_id]:
            yield ObjectDiff(undo.system, merged.name or undo.title, merged.diff, merged.command_ids)


def _own_diff(undo: _Undo) -> str:
    """An article's fields, and the calls of an undo that has no diff, are added as lines of context."""
    values = {name: value for name, value in undo.preview.fields.items() if name != SEARCH_FIELD}
    for facts in undo.call.facts.values():
        values |= {name: value for name, value in facts.items() if name not in ("id", "warning")}
    lines = [f" {name}: {' '.join(str(value).splitlines())}" for name, value in values.items()]
    return "\n".join(filter(None, [undo.call.diff, *lines]))
