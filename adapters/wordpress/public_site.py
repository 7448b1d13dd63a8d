"""Fetch a site's pages as an anonymous reader.

No credential is sent. Only the origins in the site's configuration are contacted, so neither a permalink nor a redirect
that the site reports can send a worker to another host.
"""

import asyncio
import re
import secrets
from collections.abc import Iterable
from dataclasses import replace
from typing import Final
from urllib.parse import urljoin

from _remit.error_codes import ErrorCode
from adapters.http.addresses import path_and_query
from adapters.http.network import DIRECT, NetworkSettings
from adapters.http.responses import NoReply, Reply
from adapters.http.system import MALFORMED, HttpSystem
from adapters.wordpress.host_responses import host_obstacle
from execution.articles.ports.wordpress import PublicPage
from execution.articles.purge_urls import url_origin
from execution.core.host_obstacles import CHALLENGE
from execution.core.outcomes import CannotTell
from execution.core.quiescence import Bounds

FETCH_S: Final = 15.0
"""The limit for a page with its redirects."""
REDIRECTS_MAX: Final = 3
_POST_ID: Final = re.compile(r"/wp/v2/(?:posts|pages|media)/(\d+)>")
"""WordPress names the object on a page in the Link header."""


class PublicSite:
    """The public pages at the origins of `urls`."""

    def __init__(self, urls: Iterable[str], *, ca_file: str | None = None, network: NetworkSettings = DIRECT) -> None:
        self._origins = frozenset(url_origin(url) for url in urls if url)
        self._ca_file, self._network = ca_file, network
        self._systems: dict[tuple[str, str], HttpSystem] = {}

    async def aclose(self) -> None:
        """Close the open connections."""
        for system in self._systems.values():
            await system.aclose()

    async def page(self, url: str, *, bypass_cache: bool) -> PublicPage | CannotTell:
        """Fetch a page. `bypass_cache` adds a query parameter that no cache has seen."""
        if bypass_cache:
            url += f"{'&' if '?' in url else '?'}remit_at={secrets.token_hex(8)}"
        try:
            async with asyncio.timeout(FETCH_S):
                return await self._follow_redirects(url)
        except TimeoutError:
            return CannotTell(code=ErrorCode.NO_ANSWER_IN_TIME)
        except MALFORMED:
            return CannotTell(code="malformed_url")

    async def _follow_redirects(self, url: str) -> PublicPage | CannotTell:
        for _ in range(REDIRECTS_MAX + 1):
            if url_origin(url) not in self._origins:
                return CannotTell(code=ErrorCode.OTHER_HOST)
            reply = await self._http_system_for(url_origin(url)).get(path_and_query(url))
            if isinstance(reply, NoReply):
                return CannotTell(code=reply.code)
            if host_obstacle(reply) == CHALLENGE and (reply.status != 200 or b"/wp-content/" not in reply.body):
                return CannotTell(code=CHALLENGE)
            if reply.status == 200:
                return replace(_parse_page(reply), url=url)
            if reply.status // 100 != 3 or "location" not in reply.headers:
                return CannotTell(code=f"http_{reply.status}")
            url = urljoin(url, reply.headers["location"])
            if "/wp-login.php" in url:
                return CannotTell(code=ErrorCode.LOGIN_REQUIRED)
        return CannotTell(code=ErrorCode.TOO_MANY_REDIRECTS)

    def _http_system_for(self, at: tuple[str, str]) -> HttpSystem:
        if at not in self._systems:
            headers = {"Accept": "text/html,*/*"}
            self._systems[at] = HttpSystem(
                "://".join(at),
                bounds=Bounds(),
                headers=headers,
                plain_http=True,
                ca_file=self._ca_file,
                network=self._network,
            )
        return self._systems[at]


def _parse_page(reply: Reply) -> PublicPage:
    named = _POST_ID.search(reply.headers.get("link", ""))
    statuses = " ".join(value for name, value in reply.headers.items() if "cache" in name and "control" not in name)
    hit = re.search(r"\b(?:hit|stale|updating)\b", statuses, re.IGNORECASE) is not None
    return PublicPage(
        html=reply.body.decode(errors="replace"),
        post_id=named[1] if named else "",
        cached=hit or reply.headers.get("age", "0") != "0",
    )
