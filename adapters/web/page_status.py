"""Fetches a published page as an anonymous reader, for the scheduled page check.

Only configured origins are requested, also when following a redirect, and no credentials are sent. The check is about
availability; `remit audit` compares content.
"""

from collections.abc import Iterable
from typing import Final
from urllib.parse import urljoin

from _remit.error_codes import ErrorCode
from adapters.http.addresses import path_and_query
from adapters.http.network import DIRECT, NetworkSettings
from adapters.http.responses import NoReply
from adapters.http.system import MALFORMED, HttpSystem
from execution.articles.purge_urls import url_origin
from execution.core.quiescence import Bounds

REDIRECTS_MAX: Final = 5
_REDIRECTS: Final = (301, 302, 303, 307, 308)


class PageStatusChecker:
    """Checks pages that have the scheme, host and port of one of `site_urls`."""

    def __init__(self, site_urls: Iterable[str], *, network: NetworkSettings = DIRECT) -> None:
        urls, headers = tuple(site_urls), {"Accept": "text/html,*/*"}
        self._home_paths = {"", *(path_and_query(url).rstrip("/") for url in urls)}
        self._systems = {
            named: HttpSystem("://".join(named), bounds=Bounds(), headers=headers, plain_http=True, network=network)
            for named in set(map(url_origin, urls))
        }

    async def problem(self, url: str, *, live: bool = True) -> str:
        """Return a code for what is wrong with the page, or an empty string. A withdrawn page must not be served."""
        try:
            if live:
                return await self._fetch_following_redirects(url, REDIRECTS_MAX)
            return "" if await self._fetch_following_redirects(url, 0) else "withdrawn_but_public"
        except MALFORMED:
            return "malformed_address"

    async def aclose(self) -> None:
        """Close open connections."""
        for system in self._systems.values():
            await system.aclose()

    async def _fetch_following_redirects(self, url: str, redirects_max: int) -> str:
        for redirects in range(redirects_max + 1):
            system = self._systems.get(url_origin(url))
            if system is None:
                return "redirected_to_other_host" if redirects else "host_not_configured"
            page = await system.get(path_and_query(url))
            if isinstance(page, NoReply):
                return "" if (page.code, page.status) == (ErrorCode.ANSWER_TOO_LARGE, 200) else page.code
            if page.status == 200:
                return "" if page.body.strip() else "empty_page"
            if page.status not in _REDIRECTS:
                return f"http_{page.status}"
            url = urljoin(url, page.headers.get("location", ""))
            if path_and_query(url).rstrip("/") in self._home_paths:  # how many sites handle a deleted page
                return "redirected_to_home_page"
        return ErrorCode.TOO_MANY_REDIRECTS
