"""Carries the memo of a connector's preview to the previews that repeat it, and to its write."""

from execution.core.command import parse_params, receipt_from_json
from execution.core.outcomes import Receipt
from execution.core.plans.groups import call_link_of, progress_of
from execution.store.commands import registry
from execution.store.commands.groups import load_document
from execution.store.connection import Connection
from execution.store.errors import CommandNotFound


def result_in_plan(root_id: str, gate: str, conn: Connection) -> Receipt | None:
    """Return what a check found in the approved preview of the command's plan. None if there is no such preview."""
    root = registry.find(conn, root_id)
    link = call_link_of(root) if root else None
    if link is None:
        return None
    try:
        group = registry.load_saga(conn, link.group_id)
        approval = {each.approval_id: each for each in group.approvals}[progress_of(group).approval_id]
        document = load_document(conn, parse_params(approval.subject)["steps"][link.position - 1]["preview"]) or {}
        return receipt_from_json(document["preview"]["results"][gate])
    except CommandNotFound, LookupError:  # the plan's approval then does not cover the call either
        return None
