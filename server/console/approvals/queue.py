"""The proposals in the inbox: what each row shows, which can be selected, and which comes next."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from _remit.error_codes import ErrorCode
from capabilities import base64url
from capabilities.keys import APPROVAL_DOMAIN
from capabilities.passkeys import BATCH_MAX
from execution.catalog import Catalog
from execution.core.calls.risk_kinds import Gravity, Lists, Risk, RiskKind
from execution.core.calls.signed_changes import UNKNOWN
from execution.core.calls.tools import wrapped_tool_name
from execution.core.calls.undo import undoes
from execution.core.command import Command
from execution.core.editor_changes import corrected_fields, latest_revision
from execution.core.plans.selection import SELECTION
from execution.proposal import ApprovalView, CallView, CommandView
from execution.store.batches.lockstep import read_each
from execution.store.connection import Connection
from execution.text.phrases import join_phrases
from execution.views.results.change_lists import changes_of
from execution.views.status import approval_view
from server.console.approvals.differences import diffs_against_live
from server.console.approvals.pending import load_attention
from server.console.approvals.risks import RiskEntry, warning_entries
from server.console.layout.change import Change, change_of
from server.console.layout.changed_words import cut_text
from server.console.layout.excerpt import excerpt_of
from server.console.layout.mail import mail_of
from server.console.layout.row import Row, row_of_article, row_of_call, row_of_plan
from server.console.layout.word_diff import DiffPassage
from server.console.rendering import OperatorRequest
from server.console.visibility import each_without_hidden_commands, visible_commands
from server.exits import CommandFailed, ExitCode
from server.operations.approvals import approvals
from server.operations.approvals.argument_notes import call_descriptions, number_descriptions
from server.operations.approvals.by_itself import Candidate, why_by_itself
from server.operations.approvals.call_screen import missing_diff_note
from server.operations.approvals.call_summary import CallSummary, summarize_call
from server.operations.approvals.independence import is_independent
from server.operations.approvals.notes import is_too_outdated_to_run
from server.operations.approvals.plan_screen import PlanApprovalScreen
from server.operations.approvals.revisions import RevisionComparison, read_comparison
from server.operations.approvals.summaries.plan_summary import SummaryLine

SEARCHED_MAX: Final = 1_000
ARGUMENT_CHARS_MAX: Final = 2_000
_WARNINGS_MAX: Final = 3
_PLAN_LINES_MAX: Final = 10
_WARNING_CHARS_MAX: Final = 240
_FOLDED_NOTES: Final = (RiskKind.SUMMARY, RiskKind.DETAIL)


@dataclass(frozen=True, slots=True, kw_only=True)
class QueueItem:
    """A pending approval. `excluded` says why it must be approved on its own page, if it must."""

    shown: approvals.RequestScreen
    message: str
    excluded: str
    is_outdated: bool
    holds_later_calls: bool = True
    """False if it is out of date, and none of the later calls in the list can depend on it."""
    change: Change | None = None
    all_risks: Sequence[Risk] = ()
    row: Row = field(default_factory=Row)
    counts: str = ""
    sentences: Sequence[str] = ()
    """How its objects compare."""
    excerpt: Change | None = None
    """The start of a call that must be approved on its own page."""
    plan_lines: Sequence[SummaryLine] = ()
    plan_warnings: Sequence[str] = ()
    differences: Mapping[str, list[DiffPassage]] = field(default_factory=dict)
    """How an article differs from the live post, if its row can be opened."""

    @property
    def sequence(self) -> str:
        """Calls with the same value may depend on each other. It is empty for a proposal that stands alone."""
        return sequence_of(self.shown.saga.root) if self.holds_later_calls else ""

    @property
    def risks(self) -> list[RiskEntry]:
        """What its own page would warn of."""
        return warning_entries(self.all_risks)

    @property
    def labels(self) -> list[str]:
        """What its row says besides the warnings. The row has the counts and the note on a missing diff already."""
        labels = (risk for risk in self.all_risks if risk.gravity is Gravity.LABEL)
        return [risk.sentence for risk in labels if risk.kind not in (RiskKind.DELETION, RiskKind.UNKNOWN_EFFECT)]

    @property
    def remarks(self) -> list[str]:
        """The notes of its preview, such as that a trigger runs."""
        notes = (risk for risk in self.all_risks if risk.gravity is Gravity.NOTE)
        return [risk.sentence for risk in notes if risk.kind not in _FOLDED_NOTES]

    @property
    def folded_notes(self) -> list[str]:
        """The notes that ask nothing of the approver, so they come last."""
        return [risk.text for risk in self.all_risks if risk.kind in _FOLDED_NOTES]

    @property
    def deletes(self) -> bool:
        """Whether a single call deletes something."""
        return any(risk.kind is RiskKind.DELETION for risk in self.all_risks)

    @property
    def is_undo(self) -> bool:
        """Whether it reverses an earlier command."""
        return bool(undoes(self.shown.saga.root))

    @property
    def worst_warnings(self) -> list[str]:
        """What the row of a call or a plan warns of if it must be opened. Its page has the rest."""
        texts = list(self.plan_warnings)
        for entry in self.risks if self.change else ():
            texts += [f"{entry.heading}: {text}" if entry.heading else text for text in entry.texts]
        unsaid = [text for text in texts if text not in self.excluded]
        return [cut_text(text, _WARNING_CHARS_MAX) for text in unsaid[:_WARNINGS_MAX]]

    @property
    def is_corrected(self) -> bool:
        """Whether it is an article whose draft an editor has corrected."""
        return is_corrected(self.shown)

    @property
    def approval(self) -> ApprovalView:
        """The approvals given so far."""
        return approval_view(self.shown.saga)


@dataclass(frozen=True, slots=True, kw_only=True)
class _ListedRequest:
    """A request, with the rest of what the journal must tell before it can be selected."""

    shown: approvals.RequestScreen
    is_outdated: bool
    revision: RevisionComparison | None


def is_corrected(shown: approvals.RequestScreen) -> bool:
    """Whether the request includes an editor's corrections."""
    return bool(corrected_fields(latest_revision(shown.saga)))


def sequence_of(root: Command) -> str:
    """Identify one agent's calls to one wrapped server, which run in the order proposed."""
    return f"{root.principal} {root.object_kind} {root.site}" if wrapped_tool_name(root.command_type) else ""


async def commands_to_approve(visit: OperatorRequest, limit: int) -> list[str]:
    """Return the commands that this operator may approve and has not approved yet, in the order proposed."""
    return [each.command_id for each in (await load_attention(visit)).proposals[: min(limit, SEARCHED_MAX)]]


async def next_page(visit: OperatorRequest, decided_id: str) -> str:
    """Return the path of the next proposal, or of the command just decided if no other is waiting."""
    following = await commands_to_approve(visit, 1)
    if not following:
        return f"/commands/{decided_id}"
    visit.session.told = join_phrases((visit.session.told, "The next proposal is below."))
    return f"/approvals/{following[0]}"


async def change_shown(shown: approvals.RequestScreen | None, catalog: Catalog | None = None) -> Change | None:
    """Lay out a request that has arguments. Articles and plans have their own layouts."""
    return await asyncio.to_thread(_change_layout, shown, catalog)


def _change_layout(shown: approvals.RequestScreen | None, catalog: Catalog | None = None) -> Change | None:
    if not isinstance(shown, approvals.CustomApprovalScreen) or isinstance(shown, PlanApprovalScreen):
        return None
    linked = ("command_id", undoes(shown.saga.root))  # the page links to the command that an undo reverses
    arguments = {name: value for name, value in shown.arguments.items() if not linked[1] or (name, value) != linked}
    if arguments.get("title") == shown.title and shown.signed_diffs():  # the heading shows it
        del arguments["title"]
    change = change_of(arguments, shown.signed_diffs(), shown.listed_changes())
    if not shown.signed_diffs():
        change = replace(change, mail=mail_of(arguments, (each["data"] for each in shown.subject["facts"].values())))
    return replace(change, descriptions=call_descriptions(catalog, shown)) if catalog else change


async def calls_shown(
    shown: approvals.RequestScreen | None, catalog: Catalog | None = None
) -> list[tuple[CallView, Change, str]]:
    """Lay out each call of a plan, with a note if its old value is unknown."""

    if not isinstance(shown, PlanApprovalScreen):
        return []
    return await asyncio.to_thread(_call_layouts, shown, catalog)


def _call_layouts(plan: PlanApprovalScreen, catalog: Catalog | None) -> list[tuple[CallView, Change, str]]:
    edits = plan.post_edits()

    def lay_out(call: CallView) -> tuple[CallView, Change, str]:
        is_described = call.diff or call.undoes or call.replaces_nothing or changes_of(call) != UNKNOWN
        note = "" if is_described else missing_diff_note(call.arguments)
        arguments = {} if call.position in edits else dict(call.arguments)  # an edit's values have their own layout
        if call.diff and arguments.get("title") == call.title:  # the heading shows it
            del arguments["title"]
        descriptions = number_descriptions(catalog.intents.get(call.intent) if catalog else None, arguments)
        mail = None if call.diff else mail_of(arguments, call.facts.values())
        change = change_of(arguments, [call.diff], call.changes)
        return call, replace(change, descriptions=descriptions, mail=mail), note

    return list(map(lay_out, plan.group.calls))


async def queue_items(visit: OperatorRequest, command_ids: Sequence[str]) -> list[QueueItem]:
    """Load the proposals with their contents, without those that someone else has just decided."""
    if not command_ids:
        return []

    def read_journal(conn: Connection) -> list[_ListedRequest]:
        return _read_listed(visit, conn, approvals.read_pending_approvals(visit.at, conn, command_ids))

    requests = await visit.at.store.read(read_journal)
    return await asyncio.to_thread(lambda: _release_independent([_queue_item(visit, request) for request in requests]))


def _release_independent(items: list[QueueItem]) -> list[QueueItem]:
    """Keep an outdated row from stopping "Select all" for nothing. `items` are in the order proposed."""
    released = []
    for position, item in enumerate(items):
        later = (each.shown for each in items[position + 1 :] if each.sequence == item.sequence)
        is_alone = item.is_outdated and all(is_independent(each, item.shown) for each in later)
        released.append(replace(item, holds_later_calls=False) if is_alone else item)
    return released


async def load_queue_item(visit: OperatorRequest, command_id: str) -> QueueItem:
    """Like `queue_items` for one proposal. Raises CommandFailed if it does not await approval."""
    shown = await approvals.load_pending_approval(visit.at, command_id)
    (request,) = await visit.at.store.read(lambda conn: _read_listed(visit, conn, [shown]))
    return await asyncio.to_thread(_queue_item, visit, request)


def _read_listed(
    visit: OperatorRequest, conn: Connection, screens: Sequence[approvals.RequestScreen]
) -> list[_ListedRequest]:
    def read_one(conn: Connection, shown: approvals.RequestScreen) -> _ListedRequest:
        is_outdated = is_too_outdated_to_run(conn, shown.saga, visit.now_ms)
        return _ListedRequest(shown=shown, is_outdated=is_outdated, revision=read_comparison(conn, shown))

    return read_each(conn, each_without_hidden_commands(visit, conn, screens), read_one)


def _queue_item(visit: OperatorRequest, request: _ListedRequest) -> QueueItem:
    shown = request.shown
    change = _change_layout(shown, visit.at.catalog)
    # A plan is always opened, so its row has only the risks of its summary.
    risks = [] if isinstance(shown, PlanApprovalScreen) else shown.risks()
    summary = summarize_call(shown) if change and isinstance(shown, approvals.CustomApprovalScreen) else None
    candidate = Candidate(
        shown=shown,
        risks=risks,
        is_outdated=request.is_outdated,
        revision=request.revision,
        is_too_long=_is_too_long(shown, change),
        summary=summary,
    )
    exclusion = why_by_itself(candidate, Lists.INBOX)
    excluded = exclusion.text if exclusion else ""
    item = QueueItem(
        shown=shown,
        message=base64url.encode(APPROVAL_DOMAIN + approvals.statement_to_sign(shown, visit.operator)),
        excluded=excluded if visit.can_sign_approvals else "Only your passkey can approve it.",
        differences={} if excluded or change else diffs_against_live(shown),
        is_outdated=request.is_outdated,
        change=change,
        all_risks=risks,
    )
    if isinstance(shown, PlanApprovalScreen):
        return _with_plan(item, shown)
    if change and summary and isinstance(shown, approvals.CustomApprovalScreen):
        return _with_call(replace(item, row=row_of_call(shown, change, summary, risks)), change, summary)
    return replace(item, row=row_of_article(shown, risks))


def _with_call(item: QueueItem, change: Change, summary: CallSummary) -> QueueItem:
    sentences = [*summary.highlights, *(summary.overview if item.excluded else ())]
    excerpt = excerpt_of(change) if item.excluded else None
    return replace(item, counts=summary.counts, sentences=sentences, excerpt=excerpt)


def _with_plan(item: QueueItem, plan: PlanApprovalScreen) -> QueueItem:
    if SELECTION in plan.subject or not plan.group.complete:  # the undo of an agent's work has a page of its own
        return item
    summary = plan.summary()
    warnings = []
    for each in summary.highlights:
        if each.is_risk:
            others = f" and {len(each.calls) - 1:,} more" if len(each.calls) > 1 else ""
            warnings.append(f"Call {each.calls[0].position}{others}: {each.reasons} {each.total}".rstrip())
    return replace(
        item,
        row=row_of_plan(plan.group.calls, summary),
        counts=summary.sum,
        sentences=summary.comparisons,
        plan_lines=summary.lines[:_PLAN_LINES_MAX],
        plan_warnings=warnings,
    )


def _is_too_long(shown: approvals.RequestScreen, change: Change | None) -> bool:
    if isinstance(shown, PlanApprovalScreen):
        return True
    others = (rows for heading, rows in shown.sections().items() if heading not in ("Arguments", "Steps"))
    size = sum(len(name) + len(text) for rows in others for name, text in rows) + (change.size if change else 0)
    return size > ARGUMENT_CHARS_MAX or bool(shown.live and shown.has_shortened_diff())


async def selected_views(
    visit: OperatorRequest, form: Mapping[str, str], prefixes: tuple[str, ...]
) -> list[CommandView]:
    """Return the commands that the inbox's form selects, in the order proposed."""
    selected = list(dict.fromkeys(name.partition("-")[2] for name in form if name.startswith(prefixes)))
    if not 1 <= len(selected) <= BATCH_MAX:
        raise CommandFailed(ErrorCode.USAGE, f"Select between 1 and {BATCH_MAX} proposals.", "", ExitCode.USAGE)
    visible = await visible_commands(visit, selected)
    views = await visit.at.store.read(lambda conn: read_each(conn, visible, visit.at.status.read_view))
    found = [view for view in views if view is not None]
    if [view.command_id for view in found] != selected:
        raise CommandFailed("unknown_command", "A selected proposal does not exist.", "Reload the page.")
    return sorted(found, key=lambda view: (view.created_at_ms, view.command_id))
