"""The inbox: one row for each proposal, review or problem that the operator can act on."""

import hashlib
from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import compress
from typing import Final

from starlette.responses import Response

from capabilities.passkeys import BATCH_MAX
from execution.core.calls.attachments import full_params
from execution.core.calls.member_order import ordered_arguments
from execution.core.plans.readiness import ReadinessState
from execution.proposal import CommandView
from execution.store.approvals.attention import WaitingRequest, versions_of
from execution.store.batches.lockstep import read_each
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.views.ending import ending_of
from server.console.approvals.article import replaced_picture_url
from server.console.approvals.correcting import draft_editing
from server.console.approvals.pending import Attention, cleared_cookie_name, load_attention
from server.console.approvals.queue import queue_items
from server.console.approvals.rows import row_values
from server.console.approvals.selected import load_stopped_selection
from server.console.layout.row import Row, row_of_arguments
from server.console.loosening import load_loosening
from server.console.notices import load_notices
from server.console.rendering import OperatorRequest, render_page
from server.console.undo import read_undo_offer
from server.console.visibility import visible_commands
from server.operations.approvals import approvals

_REDRAW_MS: Final = 60_000
"""How often the rows are loaded again although no command has changed, which updates their ages and notes."""


async def inbox_page(visit: OperatorRequest) -> Response:
    """Show the inbox. A refresh that names the current digest gets no content."""
    at, needs = visit.at, await load_attention(visit)
    listed = _share_rows(needs.proposals)
    notices = await load_notices(visit)
    loosened = await load_loosening(visit)
    stopped = await load_stopped_selection(visit)
    decided = await visible_commands(visit, visit.session.decided)
    if stopped is not None:
        decided = list(dict.fromkeys([*stopped.approved, *decided]))
    command_ids = [*needs.command_ids, *needs.own, *decided]
    versions = await at.store.read(lambda conn: versions_of(conn, [*command_ids, *(row.command_id for row in listed)]))
    state = (needs, versions, stopped, notices, loosened, visit.now_ms // _REDRAW_MS)
    digest = hashlib.sha256(repr(state).encode()).hexdigest()[:16]
    if not visit.active and visit.request.query_params.get("digest") == digest:
        return Response(status_code=204)
    views = {view.command_id: view for view in await load_views(visit, command_ids)}
    elsewhere = {*needs.command_ids, *(row.command_id for row in needs.proposals)}
    unlisted = Counter((row.principal, row.site) for row in needs.proposals)
    unlisted -= Counter((row.principal, row.site) for row in listed)
    items = await queue_items(visit, [row.command_id for row in listed])
    return render_page(
        "inbox.html",
        visit,
        needs=needs,
        items=items,
        draft_editing=draft_editing,
        replaced_picture_url=replaced_picture_url,
        **row_values(visit, items),
        selection_results=_selection_results(visit.session.selection, views, needs),
        stopped=stopped,
        unlisted=unlisted,
        views=views,
        review_rows=await _review_rows(
            visit, [each.review.root_id for each in needs.reviews if each.review.root_id in views]
        ),
        undoable=await _undoable(visit, [view for view in views.values() if view.readiness == ReadinessState.STUCK]),
        decided=[each for each in decided if each not in elsewhere],
        notices=notices,
        loosened=loosened,
        digest=digest,
        cleared_cookie=cleared_cookie_name(visit),
        technical=approvals.FOR_MACHINES | approvals.SHOWN_SEPARATELY,
    )


def _selection_results(selection: Sequence[str], views: Mapping[str, CommandView], needs: Attention) -> str:
    """Count the results of the latest selection, while one of its commands needs attention."""
    held = {*needs.held, *(row.command_id for row in needs.proposals)}
    if len(selection) < 2 or set(selection).isdisjoint({*needs.command_ids, *held}):
        return ""

    def result_of(view: CommandView) -> str:
        if view.command_id in held:
            return "held"
        if view.reviews or view.command_id in needs.unknown:
            return "unresolved"
        if not view.done:
            return "not finished"
        return ending_of(view).badge

    counts = Counter(result_of(views[each]) for each in selection if each in views)
    results = ", ".join(f"{count} {result}" for result, count in counts.items())
    return f"Of the {len(selection)} that you approved together: {results}."


async def load_views(visit: OperatorRequest, command_ids: Sequence[str]) -> list[CommandView]:
    """Load each command once, omitting any that was archived meanwhile."""
    if not command_ids:
        return []
    distinct = dict.fromkeys(command_ids)
    views = await visit.at.store.read(lambda conn: read_each(conn, distinct, visit.at.status.read_view))
    return [view for view in views if view is not None]


async def _review_rows(visit: OperatorRequest, command_ids: Sequence[str]) -> dict[str, Row]:
    """Return the arguments of the reviewed calls by their commands, because several may have the same title."""
    if not command_ids:
        return {}
    sagas = await visit.at.store.read(lambda conn: read_each(conn, dict.fromkeys(command_ids), registry.load_saga))
    plans = {saga.root.command_id: full_params(saga).get("plan", {}) for saga in sagas}
    return {command_id: row_of_arguments(ordered_arguments(plan)) for command_id, plan in plans.items()}


async def _undoable(visit: OperatorRequest, views: Sequence[CommandView]) -> set[str]:
    """Return the IDs of the commands that the operator can undo."""
    if not views:
        return set()

    def is_undoable(conn: Connection, command_id: str) -> bool:
        root = registry.find(conn, command_id)
        return root is not None and read_undo_offer(visit, conn, root) is None

    command_ids = [view.command_id for view in views]
    answers = await visit.at.store.read(lambda conn: read_each(conn, command_ids, is_undoable))
    return set(compress(command_ids, answers))


def _share_rows(waiting: Sequence[WaitingRequest]) -> list[WaitingRequest]:
    """Give each agent and place an equal share of the rows, so that a flood from one cannot hide another's proposal."""
    seen = Counter[tuple[str, str]]()
    turns = []
    for index, row in enumerate(waiting):
        seen[row.principal, row.site] += 1
        turns.append((seen[row.principal, row.site], index))
    return [waiting[index] for index in sorted(index for _, index in sorted(turns)[:BATCH_MAX])]
