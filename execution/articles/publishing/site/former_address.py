"""Check that the former address of a moved page redirects, if the approver was told that it will."""

from dataclasses import replace
from typing import Final

from _remit.error_codes import ErrorCode
from execution.articles.ports.post_fields import REDIRECTS_MOVES
from execution.articles.publishing.params import FIND_POST, PublishParams
from execution.articles.publishing.site.target import site_of
from execution.core.command import StepContext
from execution.core.outcomes import CannotTell, LookupResult, Present
from execution.ports import Ports

FORMER_URL: Final = "former_url"
"""A key in the `Receipt.data` of FIND_EXISTING_POST: the URL of a page that may move, if the site will redirect it."""
_NOT_FOUND: Final = (ErrorCode.HTTP_404, ErrorCode.HTTP_410, ErrorCode.TOO_MANY_REDIRECTS)


async def former_url_entry(ports: Ports, context: StepContext, post_id: str) -> dict[str, str] | CannotTell:
    """Return data for the gate's receipt. The gate has just read the page, so this needs no request."""
    params = PublishParams.of(context.params)
    written = {*params.named, *(params.fields or ()), *(params.edit or {}).get("writes", ())}
    may_move = params.edit is None or written & {"slug", "parent"}
    if params.post_type != "page" or not may_move:
        return {}
    post = await site_of(ports, context).field_values(post_id=post_id)
    if isinstance(post, CannotTell):
        return post
    if post["status"] != "publish" or not post.get(REDIRECTS_MOVES):
        return {}
    return {FORMER_URL: post["url"]}


async def with_former_address(ports: Ports, context: StepContext, seen: LookupResult) -> LookupResult:
    """Withdraw the verdict "verified" from a page whose former address does not lead to it."""
    found = context.receipts.get(FIND_POST)
    if found is None or FORMER_URL not in found.data or not isinstance(seen, Present):
        return seen
    former = str(found.data[FORMER_URL])
    if seen.receipt.data.get("page") != "verified" or former == seen.receipt.reference:
        return seen

    page = await site_of(ports, context).public_page(url=former, bypass_cache=True)
    if isinstance(page, CannotTell) and page.code not in _NOT_FOUND:
        result = {"page": "unreachable", "page_detail": f"Remit could not check that {former} redirects ({page.code})."}
    elif isinstance(page, CannotTell) or page.post_id not in ("", seen.receipt.resource_id):
        detail = f"The former address {former} does not lead to the page. Check that Remit's plugin is active."
        result = {"page": "not_redirected", "page_detail": detail}
    else:
        return seen
    return replace(seen, receipt=replace(seen.receipt, data={**seen.receipt.data, **result}))
