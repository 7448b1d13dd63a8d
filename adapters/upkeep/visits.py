"""What URLs of the site answer now, and whether they can be the ends of a redirect."""

import asyncio
import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

from adapters.upkeep.client import SiteClient
from remit import NoReply, Rejected, Reply, Unavailable

_VISITS_AT_ONCE: Final = 2
_CACHE_BYPASS: Final = re.compile(r"[?&]remit_at=[0-9a-f]+")
_LOCATION_CHARS_MAX: Final = 200


@dataclass(frozen=True, slots=True)
class Visit:
    """`status` is 0 without a response. `dead_on` is the folder of the site whose plugin found no page, if one did."""

    path: str
    status: int = 0
    location: str = ""
    dead_on: str = ""

    def __str__(self) -> str:
        if self.location:
            return f"a redirect to {self.location[:_LOCATION_CHARS_MAX]}"
        return {0: "nothing", 200: "a page (200)", 404: "not found (404)"}.get(self.status, f"HTTP {self.status}")

    def require_dead(self, site_folder: str | None) -> None:
        """Refuse a URL from which a redirect would have no effect. Version 1.6 of the plugin names no folder."""
        if self.dead_on and site_folder in (None, self.dead_on):
            return
        if self.dead_on:
            advice = f"Give a path of the site at {site_folder}, or add the redirect on the other site."
            raise Rejected("not_on_site", f"{self.path} belongs to another site on the same host. {advice}")
        self._require_response()
        if self.status == 404:
            advice = "The web server or another plugin answers it, so it must be redirected there."
            raise Rejected("url_bypasses_plugin", f"{self.path} does not reach Remit's plugin. {advice}")
        raise Rejected("url_not_dead", f"{self.path} answers with {self}. Only a URL that is not found can redirect.")

    def require_live(self) -> None:
        """Refuse a URL that gives visitors no page."""
        self._require_response()
        if self.status != 200:
            advice = "Give the exact URL of a public page."
            raise Rejected("target_not_live", f"{self.path} answers with {self}. {advice}")

    def _require_response(self) -> None:
        if self.status in (0, 429, 502, 503, 504):
            raise Unavailable(message=f"Remit could not check {self.path}, which answered with {self}.")


async def visit_all(client: SiteClient, paths: Iterable[str]) -> dict[str, Visit]:
    """Request each path once."""
    slots = asyncio.Semaphore(_VISITS_AT_ONCE)

    async def visit(path: str) -> Visit:
        async with slots:
            return _parse(path, await client.visit(path))

    return {each.path: each for each in await asyncio.gather(*map(visit, set(paths)))}


def _parse(path: str, reply: Reply | NoReply) -> Visit:
    if isinstance(reply, NoReply):
        return Visit(path)
    dead_on = reply.headers.get("x-remit-can-redirect", "")
    if reply.status // 100 != 3:
        return Visit(path, reply.status, dead_on=dead_on)
    location = _CACHE_BYPASS.sub("", reply.headers.get("location", ""))
    is_same_page = urlsplit(location)[2:4] == urlsplit(path)[2:4]
    if is_same_page and not dead_on and reply.headers.get("x-redirect-by") == "WordPress":
        return Visit(path, 200)  # WordPress has found the page, and its public host is not the one that Remit uses
    return Visit(path, reply.status, location, dead_on)
