"""Leave a draft in WordPress if someone has worked on it, instead of trashing it or opening a review.

The step that would have removed the draft succeeds without a request, and its receipt says so. The draft and the
pictures that it uses then belong to the site's editors, so audits do not report what happens to them.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from execution.core.command import Command, Context, Saga, receipt_of
from execution.core.outcomes import Foreign, Present, Receipt, Sighting
from execution.core.states import State
from execution.store import registry
from execution.store.connection import Connection

_EARLIER_MAX: Final = 10
_KEPT: Final = "kept"
_NEVER_PUBLIC: Final = ("draft", "pending", "private")
"""A scheduled draft would go live without approval, so it still needs a review."""


def kept(receipt: Receipt) -> Present:
    """Return the lookup result that ends a removal step and leaves the object alone."""
    return Present(receipt=replace(receipt, data={**receipt.data, _KEPT: True}), skipped=True)


def was_kept(context: Context, *steps: str) -> Present | None:
    """Return the recorded result if one of these removal steps left its object alone."""
    receipts = (context.receipts[name] for name in steps if name in context.receipts)
    return next((kept(receipt) for receipt in receipts if receipt.data.get(_KEPT)), None)


def keep_if_edited(seen: Sighting, context: Context, draft: Receipt) -> Sighting:
    """Keep a changed draft, unless a request to trash it may still arrive or the read predates Remit's own save."""
    if "stamps" not in draft.data or context.unproven or not isinstance(seen, Foreign) or seen.receipt is None:
        return seen
    now = seen.receipt.data
    is_current = str(now.get("modified_gmt")) >= str(draft.data.get("modified_gmt"))
    return kept(seen.receipt) if is_current and now.get("status") in _NEVER_PUBLIC else seen


def kept_draft_note(saga: Saga) -> str:
    """Return a sentence about the draft that the saga left in WordPress, or an empty string."""
    for row in saga.members:
        if row.command_type.startswith("TRASH_") and row.receipt and receipt_of(row.receipt).data.get(_KEPT):
            return (
                f"Someone changed the draft of version {row.object_version}, so it was kept in WordPress as post "
                f"{receipt_of(row.receipt).resource_id}."
            )
    return ""


def earlier_kept_drafts(conn: Connection, root: Command) -> tuple[str, ...]:
    """Return the notes about the drafts that were kept since the article's last successful command."""
    roots = registry.workflow_roots(conn, root.tenant, root.workflow_id)
    since_ms = max((each.created_at_ms for each in roots if each.state is State.SUCCESS), default=0)
    ended = [each for each in roots if each.ending and each.created_at_ms > since_ms]
    latest = sorted(ended, key=lambda each: each.created_at_ms)[-_EARLIER_MAX:]
    return tuple(filter(None, (kept_draft_note(registry.load_saga(conn, each.command_id)) for each in latest)))
