"""Adds the latest other calls of the same tool to a request, because a reworded retry is a separate command."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from itertools import chain
from typing import Final

from execution.admission.groups import StoredCall
from execution.core.command import Command, parse_params
from execution.core.plans.groups import calls_of_steps
from execution.core.root_kinds import Kind
from execution.proposal import CommandView
from execution.store.batches.lockstep import read_each
from execution.store.commands import registry
from execution.store.commands.groups import load_documents
from execution.store.connection import Connection
from server.operations.approvals.plan_screen import PlanApprovalScreen
from server.operations.approvals.request import RequestScreen
from server.operations.approvals.unknown_outcomes import has_other_key, may_have_taken_effect
from server.runtime.installation import Installation

RECENT_CALLS_MAX: Final = 5
RECENT_MS: Final = 7 * 86_400_000

_Tool = tuple[str, str, str]
"""A tenant, a command type and a place."""


def with_recent_calls(at: Installation, conn: Connection, screen: RequestScreen) -> RequestScreen:
    """Return the screen with its `recent`. Those of a plan are only the calls with an unknown outcome."""
    if isinstance(screen, PlanApprovalScreen):
        return _with_unknown_calls(at, conn, screen)
    if not _is_single_call(screen):
        return screen
    call = screen.saga.root
    others = _others_among(_latest_of_tool(conn, call), call)
    return _with_calls(screen, others, read_each(conn, others, at.status.read_listed_view))


def _with_calls(screen: RequestScreen, others: Sequence[Command], views: Sequence[CommandView]) -> RequestScreen:
    call = screen.saga.root
    unrelated = set()
    for other, view in zip(others, views, strict=True):
        if may_have_taken_effect(view) and has_other_key(other, call.object_id, parse_params(call.params)["plan"]):
            unrelated.add(other.command_id)
    return replace(screen, recent=tuple(views), with_other_keys=frozenset(unrelated))


def each_with_recent_calls(at: Installation, conn: Connection, screens: Sequence[RequestScreen]) -> list[RequestScreen]:
    """Like `with_recent_calls` for a list. A status that several of the screens show is built once."""
    calls = [screen.saga.root for screen in screens if _is_single_call(screen)]
    latest = _latest_by_tool(conn, calls)
    recent = {call.command_id: _others_among(latest[_tool_of(call)], call) for call in calls}
    listed = read_each(conn, chain.from_iterable(latest.values()), at.status.read_listed_view)
    views = {view.command_id: view for view in listed}

    def with_own(screen: RequestScreen) -> RequestScreen:
        others = recent.get(screen.saga.root.command_id, ())
        return _with_calls(screen, others, [views[other.command_id] for other in others])

    return [with_own(screen) for screen in screens]


def _with_unknown_calls(at: Installation, conn: Connection, plan: PlanApprovalScreen) -> PlanApprovalScreen:
    """An earlier call belongs to the first of the plan's calls that may repeat it."""
    positions: dict[tuple[str, str], list[int]] = defaultdict(list)
    for call in plan.group.calls:
        intent = at.catalog.intents.get(call.intent)
        if intent is not None and intent.in_group is None:  # an edit is tied to a version of its post
            positions[intent.definition.name, call.site].append(call.position)
    recent = []
    by_command = {}
    for (command_type, site), of_tool in positions.items():
        alone = replace(plan.saga.root, command_type=command_type, site=site)
        others = _others_among(_latest_of_tool(conn, alone), alone)
        for other, view in zip(others, read_each(conn, others, at.status.read_listed_view), strict=True):
            if may_have_taken_effect(view) and (position := _first_possible_retry(conn, plan, of_tool, other)):
                recent.append(view)
                by_command[view.command_id] = position
    return replace(plan, recent=tuple(recent), positions_of_recent=by_command)


def _first_possible_retry(
    conn: Connection, plan: PlanApprovalScreen, positions: Sequence[int], earlier: Command
) -> int | None:
    entries = calls_of_steps(plan.subject["calls"], plan.subject["steps"])
    hashes = {position: entries[position - 1]["sha256"] for position in positions}
    documents = load_documents(conn, list(hashes.values()))
    for position, sha256 in hashes.items():
        call = StoredCall.of(documents[sha256]) if sha256 in documents else None
        # A call that uses an earlier result gets its key only at its turn.
        if call is None or call.uses or not has_other_key(earlier, call.proposal.object_id, call.params):
            return position
    return None


def _is_single_call(screen: RequestScreen) -> bool:
    return "arguments" in screen.subject and screen.saga.kind is not Kind.PLAN


def _tool_of(call: Command) -> _Tool:
    return call.tenant, call.command_type, call.site


def _latest_by_tool(conn: Connection, calls: Sequence[Command]) -> dict[_Tool, Sequence[Command]]:
    """Each tool is searched as far back as its oldest call needs."""
    oldest: dict[_Tool, Command] = {}
    for call in sorted(calls, key=lambda each: each.created_at_ms):
        oldest.setdefault(_tool_of(call), call)
    return dict(zip(oldest, read_each(conn, oldest.values(), _latest_of_tool), strict=True))


def _latest_of_tool(conn: Connection, call: Command) -> Sequence[Command]:
    since_ms = call.created_at_ms - RECENT_MS
    wanted = registry.RootFilter(tenant=call.tenant, command_type=call.command_type, site=call.site, since_ms=since_ms)
    # One more is loaded, because the list may include the call itself.
    return registry.page_of_roots(conn, wanted, limit=RECENT_CALLS_MAX + 1)[0]


def _others_among(latest: Sequence[Command], call: Command) -> list[Command]:
    since_ms = call.created_at_ms - RECENT_MS
    others = [each for each in latest if each.command_id != call.command_id and each.created_at_ms >= since_ms]
    return others[:RECENT_CALLS_MAX]
