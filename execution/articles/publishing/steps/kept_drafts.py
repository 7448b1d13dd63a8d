"""Leave a draft in WordPress if someone has worked on it, instead of trashing it or opening a review.

The step that would have removed the draft succeeds without a request, and its receipt says so. The draft and the
pictures that it uses then belong to the site's editors, so audits do not report what happens to them.
"""

from dataclasses import replace
from typing import Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.wordpress import WordPress
from execution.articles.publishing.site.draft_state import admin_url_of, unsaved_work
from execution.core.command import StepContext
from execution.core.draft_state import ADMIN_URL, UNSAVED, DraftState
from execution.core.kinds import DRAFT_KEPT
from execution.core.outcomes import Absent, CannotTell, Foreign, LookupResult, Present, Receipt

_PUBLIC: Final = (DraftState.PUBLISHED, DraftState.SCHEDULED)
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
    return kept_draft_result(seen.receipt) if is_current and now.get("status") not in _PUBLIC else seen


async def keep_if_worked_on(site: WordPress, seen: LookupResult, context: StepContext, draft: Receipt) -> LookupResult:
    """Decide whether a draft that is about to be removed stays, because of saved or unsaved work."""
    if "stamps" not in draft.data:
        return seen
    if isinstance(seen, Foreign) and seen.receipt is not None and seen.receipt.data.get("status") in _PUBLIC:
        return replace(seen, receipt=_with_data(seen.receipt, ADMIN_URL, admin_url_of(site)))
    if not isinstance(seen, Absent) or seen.receipt is None:
        return keep_if_edited(seen, context, draft)
    # WordPress stores another user's autosave beside the draft, whose version stays the same.
    autosave = await unsaved_work(site, draft.resource_id)
    if autosave is None or isinstance(autosave, CannotTell):
        return autosave or seen
    if context.unproven:
        return Foreign(code=ErrorCode.CHANGED, receipt=seen.receipt)
    return kept_draft_result(_with_data(seen.receipt, UNSAVED, True))


async def is_draft_public(site: WordPress, draft: Receipt) -> bool:
    """Whether the draft is known to be public or scheduled, so that readers need its pictures."""
    if "stamps" not in draft.data:
        return False
    seen = await site.read(post_id=draft.resource_id)
    return isinstance(seen, Present) and seen.receipt.data.get("status") in _PUBLIC


def _with_data(receipt: Receipt, name: str, value: str | bool) -> Receipt:
    return replace(receipt, data={**receipt.data, name: value})
