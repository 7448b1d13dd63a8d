"""Approves the proposals that were selected in the inbox, one after another, and reports how far that has got.

Each has its own signed statement and passes the same checks as a single approval. The browser submits all signatures
at once, and then asks for one approval at a time. So no request takes longer with a larger selection, and whatever
stops it, the browser knows the outcome of all proposals but the one that it asked for last.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from _remit.error_codes import ErrorCode
from capabilities.passkeys import BATCH_MAX
from execution.core.principals import PERSON
from execution.core.states import ApprovalState
from execution.proposal import CommandView
from execution.store.batches.lockstep import read_each
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.text.phrases import join_phrases
from server.console.approvals.queue import load_queue_item, selected_views
from server.console.layout.wording import quoted_title
from server.console.rendering import OperatorRequest
from server.endpoints.http_guard import extend_time_limit
from server.exits import CommandFailed
from server.operations.approvals import approvals
from server.operations.approvals.by_itself import OUT_OF_DATE
from server.operations.approvals.recheck import recheck_selection
from server.operations.approvals.selection import Selection
from server.permissions.refusals import cause_of

NEXT_PATH: Final = "/queue/next"
_SELECTED: Final = "approve-"
_ONE_AT_A_TIME: Final = "one_at_a_time"
_EACH_MAX_S: Final = 10.0
"""How much longer a request may take for each proposal, if it approves the whole selection."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SignedProposal:
    """A selected proposal, with the hash that the inbox showed and the operator's signature."""

    view: CommandView
    content_hash: str
    signature: str


@dataclass(slots=True, kw_only=True)
class SelectionProgress:
    """A session's latest selection.

    Attributes:
        proposals: In the order proposed, which is the order of their approval.
        outcomes: By command ID, whether each proposal that has had its turn was approved.
        begun: The proposals whose turn has begun. One without an outcome may have been approved.
    """

    proposals: list[SignedProposal]
    selection: Selection
    outcomes: dict[str, bool] = field(default_factory=dict)
    begun: set[str] = field(default_factory=set)
    notes: list[str] = field(default_factory=list)
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)

    @property
    def remaining(self) -> list[SignedProposal]:
        """The proposals that have no outcome yet."""
        return self.proposals[len(self.outcomes) :]

    @property
    def approved(self) -> list[str]:
        """The IDs of the commands that were approved."""
        return [command_id for command_id, is_approved in self.outcomes.items() if is_approved]


async def approve_selection(visit: OperatorRequest, form: Mapping[str, str]) -> str:
    """Approve each selected proposal that is still as it was shown, or leave that to `approve_next` if asked to."""
    views = await selected_views(visit, form, (_SELECTED,))
    # All are compared before the first one can run, so that the selection does not outdate itself.
    await recheck_selection(visit.at, [view.command_id for view in views], PERSON + visit.operator)
    proposals = [
        SignedProposal(
            view=view,
            content_hash=form[_SELECTED + view.command_id],
            signature=form.get(f"signature-{view.command_id}", ""),
        )
        for view in views
    ]
    progress = SelectionProgress(proposals=proposals, selection=Selection(visit.at))
    if _ONE_AT_A_TIME in form:
        visit.session.approving = progress
        return NEXT_PATH
    await approve_each(visit, progress, proposals)
    return _finish(visit, progress)


async def approve_each(visit: OperatorRequest, progress: SelectionProgress, proposals: list[SignedProposal]) -> None:
    """Give the next proposals of a selection their turns within this request."""
    for proposal in proposals:
        extend_time_limit(visit.request.scope, _EACH_MAX_S)
        await _take_turn(visit, progress, proposal)


async def approve_next(visit: OperatorRequest, form: Mapping[str, str]) -> dict[str, Any]:
    """Approve the selection's next proposal, which the form names. A repeated request gets the same response."""
    command_id = form.get("command_id", "")
    progress = visit.session.approving
    if not isinstance(progress, SelectionProgress):
        raise _not_next_error()
    async with progress.lock:
        if command_id not in progress.outcomes:
            if not progress.remaining or progress.remaining[0].view.command_id != command_id:
                raise _not_next_error()
            await _take_turn(visit, progress, progress.remaining[0])
    response: dict[str, Any] = {"approved": progress.outcomes[command_id]}
    if not progress.remaining:
        response["go"] = _finish(visit, progress)
    return response


def _not_next_error() -> CommandFailed:
    return CommandFailed(ErrorCode.USAGE, "This is not the next proposal of your latest selection.")


async def _take_turn(visit: OperatorRequest, progress: SelectionProgress, proposal: SignedProposal) -> None:
    command_id = proposal.view.command_id
    title = quoted_title(proposal.view)
    if progress.selection.follows_skipped(proposal.view):
        progress.notes.append(f"{title} was skipped, because it follows a skipped call.")
        progress.outcomes[command_id] = False
        return
    try:
        progress.notes += await _approve_once(visit, progress, proposal)
    except CommandFailed as error:
        progress.notes.append(f"{title} was skipped: {cause_of(error)}")
        if error.code != OUT_OF_DATE:
            progress.selection.skip(proposal.view)
        progress.outcomes[command_id] = False
        return
    progress.outcomes[command_id] = True
    visit.session.remember_decision(progress.approved)
    visit.session.selection = progress.approved


async def _approve_once(visit: OperatorRequest, progress: SelectionProgress, proposal: SignedProposal) -> list[str]:
    """Approve one proposal, and return what it still waits for. Raises CommandFailed."""
    command_id = proposal.view.command_id
    is_repeat = command_id in progress.begun
    progress.begun.add(command_id)
    try:
        shown, is_complete = await _approve(visit, progress.selection, proposal)
    except CommandFailed:
        # An earlier request may have recorded the approval before it ran out of time or lost the journal.
        recorded = await _recorded_approval(visit, progress.selection, proposal) if is_repeat else None
        if recorded is None:
            raise
        shown, is_complete = recorded
    others = [] if is_complete else [f"Another person must also approve “{shown.title}”."]
    return [*others, *await approvals.remaining_blockers(visit.at, shown)]


async def _approve(
    visit: OperatorRequest, selection: Selection, proposal: SignedProposal
) -> tuple[approvals.RequestScreen, bool]:
    """Return the request, and whether it now has all the approvals that it needs."""
    item = await load_queue_item(visit, proposal.view.command_id)
    if item.is_outdated:
        selection.skip_outdated(item.shown)
        raise CommandFailed(OUT_OF_DATE, "it is out of date. Open it to preview it again.")
    if selection.needs_outdated(item.shown):
        raise CommandFailed("follows_skipped_call", "it may depend on a call that is out of date.")
    if item.excluded:
        raise CommandFailed("not_confirmed", f"approve it on its own page. {item.excluded}")
    decided = await selection.approve(item.shown, proposal.content_hash, visit.operator, proposal.signature)
    return item.shown, decided.is_complete


async def _recorded_approval(
    visit: OperatorRequest, selection: Selection, proposal: SignedProposal
) -> tuple[approvals.RequestScreen, bool] | None:
    """Like `_approve` for a signature that the journal has already. Return None if it does not have it."""
    saga = await visit.at.status.saga(proposal.view.command_id)
    if saga is None:
        return None
    signed = (PERSON + visit.operator, proposal.signature)
    approval = next((each for each in saga.approvals if signed in each.given), None)
    shown = await approvals.load_last_request(visit.at, saga)
    if approval is None or shown is None:
        return None
    is_complete = approval.state is not ApprovalState.PENDING
    if is_complete:
        selection.continue_after(saga.root)
    return shown, is_complete


def _finish(visit: OperatorRequest, progress: SelectionProgress) -> str:
    """Return the path of the page that reports the selection. Raises CommandFailed if nothing was approved."""
    count = f"Approved {len(progress.approved)} of {len(progress.proposals)}."
    summary = join_phrases([count, *dict.fromkeys(progress.notes)])
    if not progress.approved:
        raise CommandFailed("not_approved", summary, "Reload the page.")
    visit.session.told = join_phrases((summary, "The results appear below."))
    return "/queue"


@dataclass(frozen=True, slots=True, kw_only=True)
class StoppedSelection:
    """What the journal says about a selection whose approval did not finish."""

    selected_count: int
    approved: list[str]


async def load_stopped_selection(visit: OperatorRequest) -> StoppedSelection | None:
    """Report on the commands in the inbox's URL. The browser puts them there, because a restart ends its session."""
    named = visit.request.query_params.get("selection")
    if not named:
        return None
    command_ids = list(dict.fromkeys(named.split(".")))[:BATCH_MAX]

    def read_journal(conn: Connection) -> StoppedSelection | None:
        printable = [each for each in command_ids if each.isprintable()]
        found = read_each(conn, visit.viewer.visible_among(conn, printable), registry.find)
        root_ids = [each.command_id for each in found if each is not None and each.parent_id is None]
        if not root_ids:
            return None
        approved = []
        for saga in read_each(conn, root_ids, registry.load_saga):
            signers = [name for name, _ in saga.approvals[-1].given] if saga.approvals else []
            was_rejected = bool(saga.approvals) and saga.approvals[-1].state is ApprovalState.REJECTED
            if PERSON + visit.operator in signers and not was_rejected:
                approved.append(saga.root.command_id)
        return StoppedSelection(selected_count=len(root_ids), approved=approved)

    return await visit.at.store.read(read_journal)
