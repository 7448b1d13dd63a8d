"""Check the links that are paths on the site itself, so that only those it does not serve get a warning."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final
from urllib.parse import unquote, urlsplit

from _remit.error_codes import ErrorCode
from execution.articles.ports.wordpress import WordPress
from execution.articles.publishing.params import DRAFT
from execution.articles.publishing.site.target import site_of
from execution.articles.text.notices import notice_listing
from execution.articles.text.outline import parse_outline
from execution.core.command import StepContext
from execution.core.definition import CheckGate
from execution.core.outcomes import CannotTell, Receipt
from execution.ports import Ports

LINKS_MAX: Final = 200
PATH_CHARS_MAX: Final = 2_048
WITHIN_S: Final = 10.0
_MISSING: Final = (ErrorCode.HTTP_404, ErrorCode.HTTP_410)
_SERVED: Final = ("", ErrorCode.ANSWER_TOO_LARGE, ErrorCode.LOGIN_REQUIRED, ErrorCode.OTHER_HOST)
"""A download and a redirect count as served."""


def site_links(html: str, base_html: str, site_url: str, slug: str) -> tuple[str, ...]:
    """Return the URL of each link that starts with a slash, except those in the base and those to the post itself."""
    own = site_url.replace("{slug}", slug).rstrip("/")
    site, known = urlsplit(site_url), set(parse_outline(base_html).links)
    links = (link for link in parse_outline(html).links if link[:1] == "/" and link[:2] != "//" and link not in known)
    urls = (f"{site.scheme}://{site.netloc}{link.partition('#')[0][:PATH_CHARS_MAX]}" for link in links)
    return tuple(dict.fromkeys(url for url in urls if url.rstrip("/") != own))[:LINKS_MAX]


async def _check_site_links(ports: Ports, context: StepContext) -> Receipt:
    warning = await link_warning(site_of(ports, context), context.params["site_links"])
    return Receipt(resource_id="links", data={"warning": warning})


async def link_warning(site: WordPress, urls: Sequence[str]) -> str:
    """Name the links that the site does not serve or that could not be checked. It is empty if there are none."""
    codes = dict.fromkeys(urls, "unchecked")
    with suppress(TimeoutError):
        async with asyncio.timeout(WITHIN_S):
            for url in codes:
                page = await site.public_page(url=url)
                codes[url] = page.code if isinstance(page, CannotTell) else ""
    paths = {unquote("/" + url.split("/", 3)[3]): code for url, code in codes.items() if code not in _SERVED}
    missing = [path for path, code in paths.items() if code in _MISSING]
    unchecked = [path for path in paths if path not in missing]
    notices = (
        *notice_listing(missing, "relative_link", "The site has no page at these relative links: {}. Correct them."),
        *notice_listing(unchecked, "relative_link", "These relative links could not be checked on the site: {}."),
    )
    return " ".join(notice.message for notice in notices)


def gate_warnings(context: StepContext) -> dict[str, Any]:
    """Return the `site_warnings` field of the approval's subject: the warnings that gates left in their receipts."""
    warnings = [receipt.data["warning"] for receipt in context.receipts.values() if receipt.data.get("warning")]
    return {"site_warnings": warnings} if warnings else {}


CHECK_SITE_LINKS: Final[CheckGate[Ports]] = CheckGate(
    name="CHECK_SITE_LINKS",
    check=_check_site_links,
    reads=DRAFT,
    when=lambda params: bool(params.get("site_links")),
    summary="check that the site serves the paths that the content links to",
)
