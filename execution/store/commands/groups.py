"""Reads the documents of a group, and the results of its calls."""

import hashlib
import json
from collections.abc import Collection
from typing import Any

from sqlalchemy import Connection, select

from execution.core.calls.attachments import SEALED, AttachmentKind, full_receipt
from execution.core.command import SagaState, parse_receipt
from execution.core.plans.groups import call_link_of, calls_to_run, preview_data, progress_of
from execution.core.plans.selection import SORTING
from execution.core.root_kinds import Kind
from execution.core.states import CommandKind, State
from execution.store import schema
from execution.store.commands import artifacts, attachments, registry


def load_document(conn: Connection, sha256: str) -> dict[str, Any] | None:
    """Return the JSON document with this hash, or None if it was erased, archived or altered."""
    try:
        found = artifacts.get(conn, sha256)
    except ValueError:
        return None
    return dict(json.loads(found.content)) if found and found.content else None


def load_documents(conn: Connection, digests: Collection[str]) -> dict[str, dict[str, Any]]:
    """Like `load_document`, in one query. The result lacks the hashes for which that returns None."""
    stored = schema.ARTIFACTS.c
    rows = conn.execute(select(stored.sha256, stored.content).where(stored.sha256.in_(digests)))
    return {
        sha256: dict(json.loads(content))
        for sha256, content in rows
        if content and hashlib.sha256(content).hexdigest() == sha256
    }


def referable_results(conn: Connection, call: SagaState) -> list[Any]:
    """Return the places where a reference looks for its value: each step's output and result, the last step first.

    The final entry has all results by step name, as the status shows them.
    """
    newest, results = attachments.newest_digests(conn, call.root.command_id), {}
    for row in reversed(call.members):
        if row.kind is not CommandKind.STEP or row.state is not State.SUCCESS or not row.receipt:
            continue
        receipt = full_receipt(call, parse_receipt(row.receipt))
        if SEALED in receipt.data or receipt.data.get("ruled"):
            continue
        output = (load_document(conn, newest.get((row.command_id, AttachmentKind.OUTPUT), "")) or {}).get("output")
        identity = {"id": receipt.resource_id, "url": receipt.reference, "version": receipt.version}
        results[row.command_type.lower()] = {
            **{name: value for name, value in identity.items() if value},
            **receipt.data,
            "output": output,
        }
    return [*(each for result in results.values() for each in (result["output"], result)), results]


def commands_erased_with(conn: Connection, saga: SagaState) -> list[SagaState]:
    """Return the commands that hold copies of this one's values: a group's calls and undos, or a call's undo."""
    if saga.kind is Kind.PLAN:
        progress = progress_of(saga)
        others = [*progress.calls, *progress.undos.values()]
    elif link := call_link_of(saga.root):
        others = [progress_of(registry.load_saga(conn, link.group_id)).undos.get(link.position, "")]
    else:
        others = []
    return [registry.load_saga(conn, command_id) for command_id in others if command_id]


def documents_about_call(group: SagaState, position: int) -> list[str]:
    """Return the hashes of the group's documents that have values of one call."""
    found = preview_data(group)
    merged_diffs = [found[SORTING]] if SORTING in found else []
    return [calls_to_run(group)[position - 1]["sha256"], found["previews"][position - 1]["preview"], *merged_diffs]
