"""The proposals in the inbox: which can be selected, which comes next, and the approval of a selection.

Each selected proposal has its own signed statement and passes the same checks as a single approval.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from _remit.error_codes import ErrorCode
from capabilities import base64url
from capabilities._passkeys import BATCH_MAX
from capabilities.keys import APPROVAL_DOMAIN
from execution.core._calls.signed_changes import UNKNOWN
from execution.core._calls.tools import wrapped_tool_name
from execution.core._calls.undo import undoes
from execution.core._principals import PERSON
from execution.core.command import Command
from execution.proposal import ApprovalView, CallView, CommandView
from execution.views._change_lists import changes_of
from execution.views.status import approval_view
from server._approvals import approvals
from server._approvals.call_summary import summarize_call
from server._approvals.plan_screen import PlanApprovalScreen
from server._approvals.recheck import is_outdated, recheck_selection
from server._approvals.request import missing_diff_note
from server._approvals.revisions import compare_with_rejected
from server._approvals.selection import Selection
from server.console._approvals.pending import load_attention
from server.console._approvals.risks import Risk, risks_of
from server.console._layout.change import Change, change_of
from server.console._layout.wording import quoted_title
from server.console._visibility import can_see, without_hidden_commands
from server.console.rendering import OperatorRequest
from server.exits import CommandFailed, ExitCode

SEARCHED_MAX: Final = 1_000
ARGUMENT_CHARS_MAX: Final = 2_000
_SELECTED: Final = "approve-"


@dataclass(frozen=True, slots=True, kw_only=True)
class QueueItem:
    """A pending approval. `excluded` says why it must be approved on its own page, if it must."""

    shown: approvals.RequestScreen
    message: str
    excluded: str
    change: Change | None = None

    @property
    def sequence(self) -> str:
        """Calls with the same value may depend on each other. It is empty for a proposal that stands alone."""
        return sequence_of(self.shown.saga.root)

    @property
    def risks(self) -> list[Risk]:
        """What its own page would warn of. A plan is always opened, so its many calls are not examined here."""
        return [] if isinstance(self.shown, PlanApprovalScreen) else risks_of(self.shown)

    @property
    def approval(self) -> ApprovalView:
        """The approvals given so far."""
        return approval_view(self.shown.saga)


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
    visit.session.told += " The next proposal is below."
    return f"/approvals/{following[0]}"


async def change_shown(shown: approvals.RequestScreen | None) -> Change | None:
    """Lay out a request that has arguments. Articles and plans have their own layouts."""
    if not isinstance(shown, approvals.CustomApprovalScreen) or isinstance(shown, PlanApprovalScreen):
        return None
    linked = ("command_id", undoes(shown.saga.root))  # the page links to the command that an undo reverses
    arguments = {name: value for name, value in shown.arguments.items() if not linked[1] or (name, value) != linked}
    if arguments.get("title") == shown.title and shown.signed_diffs():  # the heading shows it
        del arguments["title"]
    return await asyncio.to_thread(change_of, arguments, shown.signed_diffs())


async def calls_shown(shown: approvals.RequestScreen | None) -> list[tuple[CallView, Change, str]]:
    """Lay out each call of a plan, with a note if its old value is unknown."""

    def lay_out(call: CallView) -> tuple[CallView, Change, str]:
        is_described = call.diff or call.undoes or changes_of(call) != UNKNOWN
        note = "" if is_described else missing_diff_note(call.arguments)
        arguments = {} if call.position in edits else dict(call.arguments)  # an edit's values have their own layout
        if call.diff and arguments.get("title") == call.title:  # the heading shows it
            del arguments["title"]
        return call, change_of(arguments, [call.diff]), note

    if not isinstance(shown, PlanApprovalScreen):
        return []
    calls = shown.group.calls
    edits = shown.post_edits()
    return await asyncio.to_thread(lambda: list(map(lay_out, calls)))


async def queue_items(visit: OperatorRequest, command_ids: Sequence[str]) -> list[QueueItem]:
    """Load the proposals with their contents."""
    items: list[QueueItem] = []
    for shown in await visit.at.store.read(lambda conn: approvals.read_pending_approvals(visit.at, conn, command_ids)):
        items.append(await _queue_item(visit, shown))
    return items


async def _queue_item(visit: OperatorRequest, shown: approvals.RequestScreen) -> QueueItem:
    shown = await without_hidden_commands(visit, shown)
    change = await change_shown(shown)
    message = base64url.encode(APPROVAL_DOMAIN + approvals.statement_to_sign(shown, visit.operator))
    return QueueItem(
        shown=shown, message=message, excluded=await _exclusion_reason(visit, shown, change), change=change
    )


async def _exclusion_reason(visit: OperatorRequest, shown: approvals.RequestScreen, change: Change | None) -> str:
    if not visit.can_sign_approvals:
        return "Only your passkey can approve it."
    if isinstance(shown, PlanApprovalScreen):
        return f"A plan of {len(shown.group.calls)} call{'s' * (len(shown.group.calls) != 1)}."
    if await is_outdated(visit.at, shown):
        return "It is out of date, so nothing would be written."
    if shown.high_risk:
        return "It is high-risk."
    if shown.unauthorized:
        return "It also needs reauthorization."
    if change and (cautions := shown.cautions()):
        return f"{next(iter(cautions))}."
    if isinstance(shown, approvals.CustomApprovalScreen) and shown.removes_much_text():
        return "It removes much of a text."
    if isinstance(shown, approvals.CustomApprovalScreen) and (summary := summarize_call(shown)).has_unshown:
        return f"{summary.counts} This list cannot show them all."
    if not change and shown.needs_own_page():
        headings = [f"{risk.heading}." for risk in risks_of(shown)]
        if (added := shown.added_steps()) and added.has_final_step:
            headings.append(f"It is followed by {', '.join(shown.added_step_names())}.")
        return " ".join(headings) or "It has details that this list cannot show."
    others = (rows for heading, rows in shown.sections().items() if heading not in ("Arguments", "Steps"))
    size = sum(len(name) + len(text) for rows in others for name, text in rows) + (change.size if change else 0)
    if size > ARGUMENT_CHARS_MAX or (shown.live and shown.has_shortened_diff()):
        return "It is too long for this list."
    revision = await compare_with_rejected(visit.at, shown)
    return f"An earlier version was {revision.decision}." if revision and revision.same_object else ""


async def selected_views(
    visit: OperatorRequest, form: Mapping[str, str], prefixes: tuple[str, ...]
) -> list[CommandView]:
    """Return the commands that the inbox's form selects, in the order proposed."""
    selected = list(dict.fromkeys(name.partition("-")[2] for name in form if name.startswith(prefixes)))
    if not 1 <= len(selected) <= BATCH_MAX:
        raise CommandFailed(ErrorCode.USAGE, f"Select between 1 and {BATCH_MAX} proposals.", "", ExitCode.USAGE)
    views = []
    for command_id in selected:
        view = await visit.at.status.view(command_id)
        if view is None or view.command_id != command_id or not await can_see(visit, command_id):
            raise CommandFailed("unknown_command", "A selected proposal does not exist.", "Reload the page.")
        views.append(view)
    return sorted(views, key=lambda view: (view.created_at_ms, view.command_id))


async def approve_selection(visit: OperatorRequest, form: Mapping[str, str]) -> str:
    """Approve each selected proposal that is still as it was shown, and report the others."""
    views, approved, notes = await selected_views(visit, form, (_SELECTED,)), [], []
    selection, interrupted = Selection(visit.at), set[tuple[str, str, str]]()
    await recheck_selection(visit.at, [view.command_id for view in views], PERSON + visit.operator)
    for view in views:
        title, sequence = quoted_title(view), (view.principal, view.object_kind, view.site)
        if sequence in interrupted:
            notes.append(f"{title} was skipped, because it follows a skipped call.")
            continue
        try:
            notes += await _approve_proposal(visit, selection, view.command_id, form)
            approved.append(view.command_id)
        except CommandFailed as error:
            notes.append(f"{title} was skipped: {error.message.removeprefix('Nothing was changed: ')}")
            interrupted |= {sequence} if wrapped_tool_name(view.intent) else set()
    summary = " ".join([f"Approved {len(approved)} of {len(views)}.", *dict.fromkeys(notes)])
    if not approved:
        raise CommandFailed("not_approved", summary, "Reload the page.")
    visit.session.remember_decision(approved)
    visit.session.selection = approved
    visit.session.told = f"{summary} The results appear below."
    return "/queue"


async def _approve_proposal(
    visit: OperatorRequest, selection: Selection, command_id: str, form: Mapping[str, str]
) -> list[str]:
    """Approve one proposal, and return what it still waits for."""
    shown = await approvals.load_pending_approval(visit.at, command_id)
    if await is_outdated(visit.at, shown):
        raise CommandFailed("out_of_date", "it is out of date. Open it to preview it again.")
    if reason := (await _queue_item(visit, shown)).excluded:
        raise CommandFailed("not_confirmed", f"approve it on its own page. {reason}")
    content_hash, signature = form[_SELECTED + command_id], form.get(f"signature-{command_id}", "")
    decided = await selection.approve(shown, content_hash, visit.operator, signature)
    others = [] if decided.is_complete else [f"Another person must also approve “{shown.title}”."]
    return [*others, *await approvals.remaining_blockers(visit.at, shown)]
