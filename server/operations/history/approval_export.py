"""Exports who approved or rejected what, with one row for each person."""

import json
from collections.abc import Iterable, Iterator, Mapping
from functools import partial
from typing import Any, Final

from execution.core.calls.attachments import AGENT_REASON, REQUEST_ID
from execution.core.person import PERSON_PARAMETER, responsible_person
from execution.core.principals import PERSON
from execution.core.run_time import split_run_time
from execution.core.states import ApprovalState, RejectionReason
from execution.policy.emergency import emergency_note
from execution.store.approvals.log import decided_page
from execution.store.commands import registry
from execution.store.commands.attachments import readable_params
from execution.store.connection import Connection
from server.gateway.results import format_time
from server.operations.history.csv_cells import as_spreadsheet, text_cell
from server.permissions.viewer import ADMINISTRATOR, Viewer
from server.runtime.installation import Installation

COLUMNS: Final = (
    *("decided_at", "decision", "by", "title", "intent", "place", "object_id", "version", "proposed_by"),
    *("requested_at", "comment", "command_state", "command_id", "approval_id", "content_hash"),
)
_DECISIONS: Final = {
    ApprovalState.PENDING: "partly_approved",
    ApprovalState.APPROVED: "approved",
    ApprovalState.CONSUMED: "approved",
    ApprovalState.REJECTED: "rejected",
    ApprovalState.EXPIRED: "approval_expired",
    ApprovalState.VOID: "approval_voided",
}


async def approval_rows(at: Installation, since_ms: int = 0, viewer: Viewer = ADMINISTRATOR) -> list[dict[str, Any]]:
    """Return the rows in the order in which approval was requested. On a shared server, they name the person."""

    def load_page_of_rows(after: str, conn: Connection) -> list[dict[str, Any]]:
        requests = decided_page(conn, at.tenant, since_ms=since_ms, after=after)
        return [row for request in requests for row in _request_rows(conn, request, at.config.settings.team.is_shared)]

    rows: list[dict[str, Any]] = []
    while more := await at.store.read(partial(load_page_of_rows, rows[-1]["approval_id"] if rows else "")):
        rows += more
    if viewer.sees_all:
        return rows
    return await at.store.read(
        lambda conn: [row for row in rows if viewer.sees(registry.find(conn, row["command_id"]))]
    )


def _request_rows(conn: Connection, request: Mapping[str, Any], is_shared: bool) -> Iterator[dict[str, Any]]:
    params = json.loads(readable_params(conn, request["root_id"], request["params"]) or "{}")
    plan = params.get("plan", {})
    person = json.loads(request["params"] or "{}").get(PERSON_PARAMETER)
    if is_shared and request["capability_id"].startswith(PERSON) and (root := registry.find(conn, request["root_id"])):
        person = responsible_person(root) or None
    rejected = request["state"] == ApprovalState.REJECTED
    sent_back = rejected and request["error_code"] == RejectionReason.CHANGES_REQUESTED.code
    names = request["decided_by"].split()
    signatures = dict(zip(names, (request["signature"] or "").split(), strict=False))
    for name in names:
        yield {
            "decided_at": format_time(request["decided_at_ms"]),
            "decision": "changes_requested" if sent_back else _DECISIONS[request["state"]],
            "by": name,
            "title": plan.get("title"),
            "intent": request["command_type"],
            "place": request["site"],
            "object_id": request["object_id"],
            "version": request["object_version"],
            "proposed_by": _proposer(request),
            "requested_at": format_time(request["requested_at_ms"]),
            "comment": request["reason"] if rejected else emergency_note(signatures.get(name, "")) or None,
            "command_state": request["command_state"],
            "command_id": request["root_id"],
            "approval_id": request["approval_id"],
            "content_hash": request["content_hash"],
            **({"person": person} if is_shared else {}),
            "reason": params.get(AGENT_REASON),
            "run_at": format_time(split_run_time(signatures.get(name, ""))[0]),
            "request_id": params.get(REQUEST_ID),
        }


def _proposer(request: Mapping[str, Any]) -> str:
    """An operator's undo or repeat belongs to the agent, and has the operator's name in place of a token."""
    signer: str = request["capability_id"]
    principal: str = request["principal"]
    return f"{signer} for {principal}" if signer.startswith(PERSON) and signer != principal else principal


def as_csv(rows: Iterable[Mapping[str, Any]]) -> bytes:
    """Return UTF-8 with a byte order mark, which Excel needs to detect the encoding."""
    rows = list(rows)
    columns: tuple[str, ...] = (*COLUMNS, "person") if rows and "person" in rows[0] else COLUMNS
    columns = (*columns, "reason", "run_at", "request_id")  # last, because scripts may read the others by position
    values = ([row.get(name) for name in columns] for row in rows)
    cells = ([text_cell(each) if isinstance(each, str) else each for each in row] for row in values)
    return as_spreadsheet([columns, *cells])
