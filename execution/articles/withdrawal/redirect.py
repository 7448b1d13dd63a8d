"""The redirect of a takedown. Remit's plugin stores it with the post, so both take one request."""

import re
from typing import Final
from urllib.parse import quote, unquote, urljoin, urlsplit

from execution.articles.ports.site_extras import RedirectsPosts
from execution.articles.ports.wordpress import PublicPage, WordPress
from execution.articles.purge_urls import url_origin
from execution.core.outcomes import CannotTell
from execution.proposal import IntakeRefused

NEEDS_PLUGIN: Final = "redirect_needs_plugin"
BAD_TARGET: Final = "redirect_target_not_live"
NEVER_PUBLIC: Final = "nothing_to_redirect"
_NOT_A_PAGE: Final = re.compile(r"^//|/wp-(?:admin|json|content|includes)\b|(?<!/index)\.php$")
_NOT_LIVE: Final = re.compile(r"http_4(?:00|01|03|04|10)|other_host|login_required|too_many_redirects|malformed_url")


def redirect_target(given: str, post_url: str) -> str:
    """Return the full URL of a proposed URL or path. Raises IntakeRefused."""
    try:
        target = urljoin(post_url, quote(given, safe="%/:?&=#+,;@[]"))
        is_on_site = given.startswith(("/", "http://", "https://")) and url_origin(target) == url_origin(post_url)
    except ValueError:
        is_on_site = False
    if not is_on_site or "#" in target or _NOT_A_PAGE.search(unquote(urlsplit(target).path)):
        detail = "Give the URL of another page of this site, or its path such as /plum-jam/, without a # fragment."
        raise IntakeRefused("invalid_argument", field="redirect_to", detail=detail)
    if _is_same_url(target, post_url):
        raise IntakeRefused("invalid_argument", field="redirect_to", detail="A post cannot redirect to itself.")
    return target


async def redirect_obstacle(site: WordPress, post_id: str, target: str) -> str | CannotTell | None:
    """Return the code of what would keep the redirect from working, or None."""
    can_redirect = await site.can_redirect(post_id=post_id) if isinstance(site, RedirectsPosts) else False
    if isinstance(can_redirect, CannotTell):
        return can_redirect
    if not can_redirect:
        return NEEDS_PLUGIN
    page = await site.public_page(url=target)
    if isinstance(page, CannotTell):
        return BAD_TARGET if _NOT_LIVE.fullmatch(page.code) else page
    # WordPress guesses a page for a mistyped URL, and the approver must see where readers really arrive.
    return None if page.post_id != post_id and is_at(page, target) else BAD_TARGET


def is_at(page: PublicPage | CannotTell, target: str) -> bool:
    """Whether a reader ended up at the target."""
    return isinstance(page, PublicPage) and _is_same_url(page.url, target)


def _is_same_url(one: str, other: str) -> bool:
    return unquote(one).rstrip("/") == unquote(other).rstrip("/")
