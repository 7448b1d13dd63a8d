"""Warns that an MCP server has restarted since a proposal, so that an ID in it may now lead to another object."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from execution.core.calls.attachments import full_receipt
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.risk_kinds import Risk, RiskKind
from execution.core.command import parse_receipt
from execution.core.outcomes import Receipt
from execution.plans.preview import Preview
from execution.store.commands.groups import load_document
from execution.store.connection import Connection
from execution.store.fleet import workers
from execution.text.plurals import list_first, plural
from server.intents.declared.loader import HISTORY_FOLDER
from server.intents.declared.restarts import restarted_at_ms
from server.operations.approvals.plan_screen import PlanApprovalScreen
from server.operations.approvals.request import RequestScreen
from server.runtime.installation import Installation


@dataclass(frozen=True)
class _Call:
    """`position` is None for a call alone."""

    server: str
    position: int | None
    is_undo: bool


def restart_risks(at: Installation, conn: Connection, screen: RequestScreen) -> list[Risk]:
    """Return a risk for each server that has restarted, and has a call whose object is not guarded."""
    servers = at.catalog.servers
    calls = [call for call in _calls_of(at, screen) if call.server in servers and servers[call.server].has_session]
    if not calls:
        return []
    proposed_at_ms = screen.saga.root.created_at_ms
    live = workers.live_workers(conn, at.clock.now_ms())
    has_new_worker = any(worker.started_at_ms > proposed_at_ms for worker in live)

    risks = []
    for server in dict.fromkeys(call.server for call in calls):
        if restarted_at_ms(at.config.home / HISTORY_FOLDER, server) > proposed_at_ms:
            event = f"The server {server} has restarted since this was proposed."
        elif has_new_worker:
            what = "the server" if servers[server].is_local else "its session with the server"
            event = f"Remit was restarted after this was proposed, and with it {what} {server}."
        else:
            continue
        own = (call for call in calls if call.server == server)
        if unguarded := [call for call in own if not _guards_content(call, _results_of(conn, screen, call))]:
            risks.append(Risk(RiskKind.SERVER_RESTARTED, f"{event} {_consequence(unguarded)}"))
    return risks


def _calls_of(at: Installation, screen: RequestScreen) -> Iterator[_Call]:
    if not isinstance(screen, PlanApprovalScreen):
        root = screen.saga.root
        yield _Call(root.object_kind, None, root.is_undo)
        return
    for call in screen.group.calls:
        if entry := at.catalog.intents.get(call.intent):
            yield _Call(entry.object_kind, call.position, bool(call.undoes))


def _results_of(conn: Connection, screen: RequestScreen, call: _Call) -> Iterable[Receipt]:
    saga = screen.saga
    if call.position is None:
        return [full_receipt(saga, parse_receipt(row.receipt)) for row in saga.members if row.receipt]
    document = load_document(conn, screen.subject["steps"][call.position - 1].get("preview", ""))
    return Preview.of(document).receipts.values() if document else ()


def _guards_content(call: _Call, results: Iterable[Receipt]) -> bool:
    """A preview that only names its object does not. An undo has a diff if it compares what the original call left."""
    for preview in (PreviewData.of(each.data) for each in results):
        if preview.guard_terms is not None and not _tells_objects_apart(preview.guard_terms):
            continue
        if call.is_undo and preview.diff is not None:
            return True
        if preview.state_digest is not None and not preview.is_advisory:
            return True
    return False


def _tells_objects_apart(terms: Mapping[str, Any]) -> bool:
    """A pair may guard only some fields, and its read may show only a summary, such as a title that all files share."""
    return not terms.get("may_be_handle") and bool(terms["is_whole"] or terms["identity"])


def _consequence(calls: list[_Call]) -> str:
    positions = [str(call.position) for call in calls if call.position is not None]
    where = f"{plural('call', len(positions))} {list_first(positions, 10)}" if positions else "this call"
    return (
        "The server may have lost what it kept in memory, such as an open file or page. "
        f"An ID in {where} may now mean another object, and Remit does not check all of that object's content."
    )
