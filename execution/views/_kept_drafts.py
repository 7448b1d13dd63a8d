"""Notes about drafts that were left in WordPress because someone had worked on them or published them."""

from __future__ import annotations

from typing import Final

from _remit.error_codes import ErrorCode
from execution.core._editor_changes import latest_revision
from execution.core.command import Command, SagaState, parse_params, parse_receipt
from execution.core.kinds import DRAFT_KEPT
from execution.core.states import State
from execution.store._commands import registry
from execution.store._objects import history as object_history
from execution.store.connection import Connection

_EARLIER_MAX: Final = 10


def kept_draft_note(saga: SagaState) -> str:
    """Return a sentence about the draft that the saga left in WordPress, or an empty string."""
    for row in saga.members:
        if row.command_type.startswith("TRASH_") and row.receipt and parse_receipt(row.receipt).data.get(DRAFT_KEPT):
            return (
                f"Someone changed the draft of version {row.object_version}, so it was kept in WordPress as post "
                f"{parse_receipt(row.receipt).resource_id}."
            )
    return ""


def public_draft_url(saga: SagaState) -> str:
    """Return the URL of the saga's draft if someone has published it in WordPress, and Remit has not seen it go."""
    draft = saga.find_part("CREATE_WORDPRESS_DRAFT")
    removals = [row for row in saga.members if row.command_type.startswith("TRASH_")]
    if draft is None or not draft.receipt or any(row.state is State.SUCCESS for row in removals):
        return ""
    if url := latest_revision(saga).get("public_at"):
        return str(url)
    return parse_receipt(draft.receipt).reference if any(row.error_code == ErrorCode.LIVE for row in removals) else ""


def public_duplicate(saga: SagaState) -> str:
    """Return a sentence about the draft of a change to an existing post, if someone has published that draft."""
    url = public_draft_url(saga)
    if not url or parse_params(saga.root.params)["plan"]["mode"] == "first":
        return ""
    found = saga.find_part("FIND_EXISTING_POST")
    if found is not None and found.receipt and parse_receipt(found.receipt).data.get("status") == "gone":
        return ""  # the draft takes the place of a deleted post
    return (
        f"Someone published the draft in WordPress, so a duplicate of the article is public at {url}. "
        "Remit does not remove it: set its status back to Draft in WordPress."
    )


def earlier_kept_drafts(conn: Connection, root: Command) -> tuple[str, ...]:
    """Return the notes about the drafts that were kept since the article's last successful command."""
    roots = object_history.roots_since_success(conn, root.tenant, root.workflow_id)
    since_ms = max((each.created_at_ms for each in roots if each.state is State.SUCCESS), default=0)
    ended = [each for each in roots if each.ending and each.created_at_ms > since_ms]
    latest = sorted(ended, key=lambda each: each.created_at_ms)[-_EARLIER_MAX:]
    return tuple(filter(None, (kept_draft_note(registry.load_saga(conn, each.command_id)) for each in latest)))
