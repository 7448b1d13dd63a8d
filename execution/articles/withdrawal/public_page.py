"""Checks that anonymous readers no longer get a post that WordPress has unpublished."""

from dataclasses import replace

from _remit.error_codes import ErrorCode
from execution.articles.ports.wordpress import PublicPage, WordPress
from execution.articles.withdrawal.params import WithdrawParams
from execution.articles.withdrawal.redirect import is_at
from execution.core.outcomes import CannotTell, Present


async def with_page_check(site: WordPress, params: WithdrawParams, unpublished: Present) -> Present:
    """Add the result to the receipt, in the fields that a publication uses. It never holds up the withdrawal."""
    data = {**unpublished.receipt.data, **await _check_page(site, params)}
    return replace(unpublished, receipt=replace(unpublished.receipt, data=data))


async def _check_page(site: WordPress, params: WithdrawParams) -> dict[str, str]:
    url = params.url
    page = await site.public_page(url=url)
    if params.redirect_to and is_at(page, params.redirect_to):
        return {"page": "verified"}
    if params.redirect_to and _is_gone(page, params.post_id):
        detail = f"{url} does not lead to {params.redirect_to}. Check that page, Remit's plugin and the page cache."
        return {"page": "not_redirected", "page_detail": detail}
    if _is_gone(page, params.post_id):
        return {"page": "verified"}
    if isinstance(page, CannotTell):
        return {"page": "unreachable", "page_detail": f"The public page {url} could not be checked ({page.code})."}
    # A page cache may drop the header that names the post, so compare its response with the site's own.
    if page.post_id or _is_gone(await site.public_page(url=url, bypass_cache=True), params.post_id):
        return {"page": "cached", "page_detail": f"Readers still get the post at {url}. Clear the site's page cache."}
    detail = f"{url} still returns a page. Open it while logged out, and clear the page cache if it shows the post."
    return {"page": "still_served", "page_detail": detail}


def _is_gone(page: PublicPage | CannotTell, post_id: str) -> bool:
    if isinstance(page, CannotTell):
        return page.code in (ErrorCode.HTTP_404, ErrorCode.HTTP_410)
    return page.post_id not in ("", post_id)
