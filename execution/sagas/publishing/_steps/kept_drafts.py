"""Leave a draft in WordPress if someone has worked on it, instead of trashing it or opening a review.

The step that would have removed the draft succeeds without a request, and its receipt says so. The draft and the
pictures that it uses then belong to the site's editors, so audits do not report what happens to them.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from execution.core.command import StepContext
from execution.core.kinds import DRAFT_KEPT
from execution.core.outcomes import Foreign, LookupResult, Present, Receipt

_NEVER_PUBLIC: Final = ("draft", "pending", "private")
"""A scheduled draft would go live without approval, so it still needs a review."""


def kept_draft_result(receipt: Receipt) -> Present:
    """Return the lookup result that ends a removal step and leaves the object alone."""
    return Present(receipt=replace(receipt, data={**receipt.data, DRAFT_KEPT: True}), skipped=True)


def was_kept(context: StepContext, *steps: str) -> Present | None:
    """Return the recorded result if one of these removal steps left its object alone."""
    receipts = (context.receipts[name] for name in steps if name in context.receipts)
    return next((kept_draft_result(receipt) for receipt in receipts if receipt.data.get(DRAFT_KEPT)), None)


def keep_if_edited(seen: LookupResult, context: StepContext, draft: Receipt) -> LookupResult:
    """Keep a changed draft, unless a request to trash it may still arrive or the read predates Remit's own save."""
    if "stamps" not in draft.data or context.unproven or not isinstance(seen, Foreign) or seen.receipt is None:
        return seen
    now = seen.receipt.data
    is_current = str(now.get("modified_gmt")) >= str(draft.data.get("modified_gmt"))
    return kept_draft_result(seen.receipt) if is_current and now.get("status") in _NEVER_PUBLIC else seen
