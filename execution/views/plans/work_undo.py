"""The undo of an agent's work as a person sees it: before its approval, while it runs, and afterwards.

It has values that other people wrote, so no agent gets it.
"""

import shlex
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Final

from capabilities.scope import WITHDRAW_ACTION
from execution.catalog import Catalog
from execution.core.calls.attachments import full_receipt
from execution.core.calls.changes import ChangeAction
from execution.core.calls.risk_kinds import Risk, RiskKind, risks_of_kind
from execution.core.calls.shown_values import AS_SHOWN
from execution.core.calls.signed_changes import signed_changes
from execution.core.command import Command, SagaState, parse_receipt
from execution.core.kinds import SEARCH_FIELD
from execution.core.plans.blocking import goes_past_refusals
from execution.core.plans.groups import progress_of
from execution.core.plans.selection import (
    CANDIDATE,
    AgentWrite,
    EditedValue,
    Selection,
    Sorting,
    Stay,
    StayReason,
)
from execution.core.states import ApprovalState
from execution.plans.preview import Preview
from execution.policy.people import system_of
from execution.proposal import CallView
from execution.store.access import authority
from execution.store.commands import registry
from execution.store.commands.groups import load_documents
from execution.store.connection import Connection
from execution.store.objects.undone import undone_by
from execution.text.phrases import OffPage, join_phrases, phrase
from execution.text.plurals import plural
from execution.text.timestamps import format_timestamp
from execution.views.plans.groups import CallState, load_group
from execution.views.plans.work_leftovers import DifferentValue, leftovers_of
from execution.views.plans.work_rounds import Round, earlier_stays, load_earlier_rounds, load_round
from execution.views.plans.work_totals import Tally, Total
from execution.views.results.change_lists import changes_of
from execution.views.results.undone import is_undone_as_shown
from execution.views.titles import command_title

REASONS: Final = {
    StayReason.CHOICE_NEEDED: "In need of your choice about what triggers change",
    StayReason.EDITED: "Edited since",
    StayReason.REFERENCED: "Needed by rows that were added later",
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
STILL_DIFFERENT: Final = "Undone, but still different"
_NEED_NOTHING: Final = (StayReason.EXCLUDED, StayReason.HARMLESS)
_DETAILS_MAX: Final = 8
_NAMED_MAX: Final = 5
_GOES_ON: Final = (
    "If a system refuses an undo, or an object changes meanwhile, that change stays with the older ones that it "
    "blocks, and the others are still undone."
)
_STOPS: Final = "If an object changes meanwhile, the undo stops there, and what it has put back stays back."
_IS_FINAL: Final = "This undo cannot itself be undone."
_GUESSED: Final = f"This undo puts back {AS_SHOWN}. Anything that its read left out or altered is not restored."
_MAY_BE_AN_EDIT: Final = (
    "A later change that stays wrote the same columns, and Remit has no list of the rows of one of the two. "
    "If someone has since set such a row back to this change's value, the undo overwrites that edit."
)
_PROVISIONAL: Final = "Its result depends on the undos before it, so it may be refused or need another approval."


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
class SharedRisk:
    """A risk that the undos of these commands have. `details` are the notes of single undos with the same cause."""

    risk: Risk
    command_ids: tuple[str, ...]
    details: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        return self.risk.text


@dataclass(frozen=True, slots=True)
class DifferentChange:
    """A command that was undone, with the first of the values that are not as before it."""

    change: UndoneChange
    values: Sequence[DifferentValue]


@dataclass(frozen=True, slots=True)
class Difference:
    """What the undos of these commands have found to be still different, for one cause."""

    text: str
    changes: Sequence[DifferentChange]


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkUndo:
    """Once it has ended, `stays` includes what it did not reach, and `totals` counts only what it has put back.

    hidden_count: further commands, outside the roles of the viewer or of the person who asked.
    rest: what to undo next, if the period did not fit into one plan or the run has stopped.
    active_rules: the names of the rules that approved these changes and are still in force.
    still_different, caveats: what the undos that have run have measured, and their other risks, such as a guessed
    value. Like `stays`, they include those of the earlier rounds.
    """

    command_id: str
    selection: Selection
    stage: Stage
    stays: tuple[StayingChange, ...]
    risks: tuple[SharedRisk, ...]
    totals: tuple[Total, ...]
    diffs: tuple[ObjectDiff, ...]
    changes: tuple[UndoneChange, ...]
    hidden_count: int
    can_still_write: bool
    rest: Selection | None
    active_rules: tuple[str, ...] = ()
    goes_past_refusals: bool = True
    still_different: tuple[Difference, ...] = ()
    caveats: Mapping[str, list[UndoneChange]] = field(default_factory=dict)

    @property
    def outlook(self) -> str:
        """What the approver must know about the run."""
        return f"{_GOES_ON if self.goes_past_refusals else _STOPS} {_IS_FINAL}"

    @property
    def needs_choice(self) -> bool:
        """Whether the next round asks for a choice."""
        return any(stay.reason is StayReason.CHOICE_NEEDED for stay in self.stays)

    @property
    def left_to_do(self) -> tuple[StayingChange, ...]:
        """The changes that stay, although they should have been undone."""
        return tuple(stay for stay in self.stays if stay.reason not in _NEED_NOTHING)

    @property
    def left_alone(self) -> tuple[StayingChange, ...]:
        """The changes that stay, and need nothing from anyone."""
        return tuple(stay for stay in self.stays if stay.reason in _NEED_NOTHING)

    @property
    def undone_count(self) -> int:
        return sum(change.state == CallState.DONE for change in self.changes)


@dataclass(frozen=True, slots=True)
class _Undo:
    write: AgentWrite
    original: SagaState
    call: CallView
    preview: Preview
    requests: str
    is_doubtful: bool

    @property
    def title(self) -> str:
        """The title of an article's call is only that of the article."""
        if not self.original.kind.writes_article:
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
    own = load_round(conn, plan)
    if own is None:
        return None
    selected = own.selected
    sorting = own.sorting
    rounds = load_earlier_rounds(conn, selected)
    covered = _load_undos(conn, own)
    undos = [each for each in covered if may_see(each.original.root)]
    has_ended = plan.root.is_terminal
    stays, hidden_count = describe_stays(conn, [*earlier_stays(selected, rounds), *own.stays, *own.unreached], may_see)
    earlier = (each for other in rounds for each in _load_undos(conn, other) if may_see(each.original.root))
    finished = [each for each in (*earlier, *undos) if each.call.state == CallState.DONE] if has_ended else []
    still_different, caveats = _results(conn, catalog, finished)
    return WorkUndo(
        command_id=plan.root.command_id,
        selection=selected.selection,
        stage=_stage(own),
        stays=stays,
        risks=_risks(conn, catalog, undos),
        totals=_totals(each for each in undos if not has_ended or each.call.state == CallState.DONE),
        diffs=tuple(_diffs(undos, sorting)),
        changes=tuple(map(_undone_change, undos)),
        hidden_count=selected.hidden_count + hidden_count + len(covered) - len(undos),
        can_still_write=can_still_write(conn, selected.selection.agent),
        rest=own.rest,
        goes_past_refusals=goes_past_refusals(own.steps),
        still_different=still_different,
        caveats=caveats,
    )


def can_still_write(conn: Connection, agent: str) -> bool:
    """Whether the agent is not revoked. Revoking one token or decision leaves it any others that it has or gets."""
    return not authority.restricted_scopes(conn, (f"revoked:agent:{agent}",))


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
    ordered = sorted(stays, key=lambda each: (order.index(each.reason), -each.write.written_at_ms))
    reasons = {stay.write.command_id: stay.reason for stay in ordered}
    shown = []
    hidden_count = 0
    for stay in ordered:
        saga = registry.load_saga(conn, stay.write.command_id)
        if undone_by(conn, saga.root):
            continue
        if may_see(saga.root):
            shown.append(_staying_change(_with_advice(conn, stay, reasons, may_see), saga))
        else:
            hidden_count += 1
    return tuple(shown), hidden_count


def _with_advice(
    conn: Connection, stay: Stay, listed: Mapping[str, StayReason], may_see: Callable[[Command], bool]
) -> Stay:
    """Name the later command that is in the way, if undoing that first would help."""
    if stay.reason not in (StayReason.EDITED, StayReason.BLOCKED) or not stay.blocked_by:
        return stay
    later = registry.find(conn, stay.blocked_by)
    if later is None or not may_see(later):
        return replace(stay, blocked_by="")
    if listed.get(later.command_id, StayReason.OWN_UNDO) is not StayReason.OWN_UNDO:
        return stay
    advice = phrase(
        "The later command {later} by {agent} is in the way. If it is wrong too, undo it first{how}, and then ask for "
        "this undo again.",
        later=later.command_id,
        agent=later.principal,
        how=OffPage(f" with `remit undo {later.command_id}`"),
    )
    return replace(stay, detail=join_phrases((stay.detail, advice), "\n"))


def _staying_change(stay: Stay, saga: SagaState) -> StayingChange:
    extent = _describe_extent(saga) if stay.reason in (StayReason.EDITED, StayReason.REFERENCED) else ""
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
    listed = signed_changes([receipt.data for receipt in receipts])
    changes = listed.changes
    count = sum(change.count for change in changes) - listed.repeats
    if count <= 1:
        return ""
    kinds = {change.kind for change in changes}
    noun = plural(kinds.pop() if len(kinds) == 1 else "object", count)
    distinct = list({change.name: change for change in changes}.values()) if listed.repeats else changes
    named = distinct[:_NAMED_MAX]
    names = ", ".join(change.name for change in named)
    if others := count - sum(change.count for change in named):
        names += f" and {others:,} more"
    return f"All {count:,} {noun} that this change wrote stay as they are: {names}."


def _load_undos(conn: Connection, own: Round) -> list[_Undo]:
    steps = own.steps
    if not steps:
        return []
    documents = load_documents(conn, [step["preview"] for step in steps])
    undos = []
    for step, call in zip(steps, load_group(conn, own.plan).calls, strict=True):
        write = own.selected.candidates[step[CANDIDATE]]
        document = documents.get(step["preview"])
        preview = Preview.of(document) if document else Preview()
        requests = own.sorting.requests.get(write.command_id, "")
        is_doubtful = write.command_id in own.sorting.doubtful
        undos.append(_Undo(write, registry.load_saga(conn, write.command_id), call, preview, requests, is_doubtful))
    return undos


def _undone_change(undo: _Undo) -> UndoneChange:
    return UndoneChange(
        command_id=undo.write.command_id,
        title=command_title(undo.original),
        system=undo.system,
        state=undo.call.state,
        undo_id=undo.call.command_id,
        written_at_ms=undo.write.written_at_ms,
        requests=undo.requests,
    )


def _stage(own: Round) -> Stage:
    plan = own.plan
    if plan.root.is_terminal:
        went_past_refusals = bool(progress_of(plan).refusals) and not own.unreached
        return Stage.DONE if plan.root.ending == "completed" or went_past_refusals else Stage.STOPPED
    request = plan.approval_pending_or_given()
    if progress_of(plan).calls or (request and request.state is ApprovalState.APPROVED):
        return Stage.RUNNING
    return Stage.AWAITING_APPROVAL if request else Stage.SORTING


def _risks(conn: Connection, catalog: Catalog, undos: Iterable[_Undo]) -> tuple[SharedRisk, ...]:
    """The notes of an undo that sets off more than it lists, as through triggers, are details of that one risk."""
    by_text: dict[str, Risk] = {}
    commands: dict[str, list[str]] = defaultdict(list)
    details: dict[str, Counter[str]] = defaultdict(Counter)
    for undo in undos:
        listed = changes_of(undo.call)
        risks = _warnings(conn, catalog, undo)
        if listed.unlisted:
            risks.append(Risk(RiskKind.UNLISTED_CHANGES, listed.unlisted))
            details[listed.unlisted].update(note for note in listed.notes if note not in listed.unlisted)
        else:
            risks += risks_of_kind(RiskKind.NOTE, listed.notes)
        if undo.call.may_ask_again:
            risks.append(Risk(RiskKind.PROVISIONAL, _PROVISIONAL))
        for risk in risks:
            by_text.setdefault(risk.text, risk)
        for text in dict.fromkeys(risk.text for risk in risks):
            commands[text].append(undo.write.command_id)
    shared = [SharedRisk(by_text[text], tuple(ids), _most_common(details[text])) for text, ids in commands.items()]
    return tuple(sorted(shared, key=lambda each: not each.risk.gravity.is_grave))


def _most_common(notes: Counter[str]) -> tuple[str, ...]:
    shown = [note for note, _ in notes.most_common(_DETAILS_MAX)]
    if others := len(notes) - len(shown):
        shown.append(f"There {'is' if others == 1 else 'are'} {others:,} more such {plural('note', others)}.")
    return tuple(shown)


def _warnings(conn: Connection, catalog: Catalog, undo: _Undo) -> list[Risk]:
    listed = changes_of(undo.call)
    # The totals and the diffs show deletions and exceptions.
    risks = [risk for risk in undo.call.risks if _is_warning(risk) and risk.kind is not RiskKind.EXCEPTION]
    risks += risks_of_kind(RiskKind.UNDO_DOUBT, [str(undo.call.arguments.get("note", ""))])
    texts = (*(risk.text for risk in risks), listed.unlisted, *listed.notes)
    is_said = any(AS_SHOWN in text for text in texts)
    if not is_said and is_undone_as_shown(conn, catalog, [undo.write.command_id]):
        risks.insert(0, Risk(RiskKind.UNDO_DOUBT, _GUESSED))
    if undo.is_doubtful:
        risks.append(Risk(RiskKind.UNDO_DOUBT, _MAY_BE_AN_EDIT))
    return risks


def _is_warning(risk: Risk) -> bool:
    return risk.gravity.is_warning or risk.kind in (RiskKind.STALE_NOTE, RiskKind.UNGUARDED)


def _results(
    conn: Connection, catalog: Catalog, undos: Iterable[_Undo]
) -> tuple[tuple[Difference, ...], dict[str, list[UndoneChange]]]:
    """Return what the finished undos have left different, and their caveats. A measurement replaces a forecast."""
    differences: dict[str, list[DifferentChange]] = defaultdict(list)
    caveats: dict[str, list[UndoneChange]] = defaultdict(list)
    for undo in undos:
        change = _undone_change(undo)
        listed = changes_of(undo.call)
        left = leftovers_of(conn, registry.load_saga(conn, undo.call.command_id or ""))
        for text, values in left.differences.items():
            differences[text].append(DifferentChange(change, values))
        forecasts = [listed.unlisted] if listed.unlisted else listed.notes
        is_measured = bool(left.notices) or listed.reach is not None
        warnings = [risk.text for risk in _warnings(conn, catalog, undo)]
        texts = [*warnings, *left.notices, *(() if is_measured else forecasts)]
        for text in dict.fromkeys(filter(None, texts)):
            caveats[text].append(change)
    return tuple(Difference(*each) for each in differences.items()), dict(caveats)


def _totals(undos: Iterable[_Undo]) -> tuple[Total, ...]:
    tally = Tally()
    for undo in undos:
        root = undo.original.root
        if root.saga_kind.writes_article:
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
