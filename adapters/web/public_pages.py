"""Checks whether a cache still serves public pages from before a purge.

Requests carry no credentials and go only to configured origins, whatever URL a site reports. `CF-Cache-Status` gives
a page's source:

- MISS, EXPIRED, REVALIDATED, BYPASS, DYNAMIC: just fetched from, or confirmed by, the site.
- HIT: a cached copy, `Age` seconds older than the cache's `Date`.
- STALE, UPDATING: a copy that the cache considers stale; its age is computed the same way.
- No header: there is no cache, or it does not identify itself.

A copy older than the purge is compared with an uncached read, and counts as fresh if the bytes match. The local
clock is never used.
"""

import asyncio
import hashlib
import secrets
from dataclasses import replace
from datetime import datetime, timedelta
from enum import Enum, auto
from typing import Final

from adapters.http.addresses import path_and_query
from adapters.http.network import DIRECT, NetworkSettings
from adapters.http.responses import NoReply, Reply, http_date
from adapters.http.system import CONNECT_S, READ_S, HttpSystem
from execution.articles.purge_urls import url_origin
from execution.core.outcomes import Absent, CannotTell, LookupResult, Present, Receipt
from execution.core.quiescence import Bounds

LOOKED_AT_MAX: Final = 5
"""URLs checked per purge, starting with the article's own."""
NEAR: Final = timedelta(seconds=5)
"""A copy made this close to a purge is inconclusive: cache clocks use whole seconds, and purges take time."""
_FROM_THE_SITE: Final = frozenset({"MISS", "EXPIRED", "REVALIDATED", "BYPASS", "DYNAMIC"})
_CALLED_OLD: Final = frozenset({"STALE", "UPDATING"})
_COPIES: Final = _CALLED_OLD | {"HIT"}
_NOT_SHOWN: Final = frozenset({401, 403})


class PageFreshness(Enum):
    """Whether the served page was fresh, old or inconclusive."""

    FRESH = auto()
    OLD = auto()
    UNTOLD = auto()


class PublicPages:
    """Reads public pages, only from the origins (scheme, host and port) of the given URLs."""

    def __init__(
        self,
        addresses: tuple[str, ...],
        *,
        connect_s: float = CONNECT_S,
        read_s: float = READ_S,
        ca_file: str | None = None,
        network: NetworkSettings = DIRECT,
    ) -> None:
        self._systems = {
            named: HttpSystem(
                "://".join(named),
                bounds=Bounds(),
                headers={"Accept": "text/html,*/*"},
                connect_s=connect_s,
                read_s=read_s,
                plain_http=True,
                ca_file=ca_file,
                network=network,
            )
            for named in map(url_origin, addresses)
        }

    async def aclose(self) -> None:
        """Close the pooled connections."""
        for system in self._systems.values():
            await system.aclose()

    async def verify_purge(self, addresses: tuple[str, ...], purged: Receipt) -> LookupResult:
        """Check that the first URLs serve nothing older than the purge. See `PageCache.observe`."""
        looks = [self._check_freshness(address, purged) for address in addresses[:LOOKED_AT_MAX]]
        seen = await asyncio.gather(*looks)
        for found in seen:
            if isinstance(found, CannotTell):
                return found
        if PageFreshness.OLD in seen:
            return Absent(receipt=_with_cache_status(purged, "old"))
        untold = PageFreshness.UNTOLD in seen
        return Present(receipt=_with_cache_status(purged, "not_known" if untold else "fresh"), seen=not untold)

    async def _check_freshness(self, address: str, purged: Receipt) -> PageFreshness | CannotTell:
        system = self._systems.get(url_origin(address))
        if system is None:
            return PageFreshness.UNTOLD
        page = await system.get(path_and_query(address))
        if isinstance(page, NoReply):
            return CannotTell(code=page.code)
        if page.status in _NOT_SHOWN:
            return PageFreshness.UNTOLD
        if page.status == 429 or page.status >= 500:
            return CannotTell(code=f"http_{page.status}", retry_after_s=page.retry_after_s)
        served = classify_freshness(page, purged)
        if served is PageFreshness.FRESH or _cache_status(page) is None:
            return served
        same = await self._same_past_the_cache(system, address, page)
        return PageFreshness.FRESH if same else served

    async def _same_past_the_cache(self, system: HttpSystem, address: str, page: Reply) -> bool:
        """Whether the origin serves the same bytes. A unique query string bypasses the cache."""
        path = path_and_query(address)
        past = await system.get(f"{path}{'&' if '?' in path else '?'}remit_at={secrets.token_hex(8)}")
        if isinstance(past, NoReply) or _cache_status(past) not in _FROM_THE_SITE:
            return False
        return past.status == page.status and _body_hash(past) == _body_hash(page)


def classify_freshness(page: Reply, purged: Receipt) -> PageFreshness:
    """Classify a page by its response headers."""
    status = _cache_status(page)
    if status in _FROM_THE_SITE:
        return PageFreshness.FRESH
    kept, at = _cached_at(page), http_date(str(purged.data.get("purged_at", "")))
    if status not in _COPIES or kept is None or at is None:
        return PageFreshness.OLD if status in _CALLED_OLD else PageFreshness.UNTOLD
    if kept >= at:
        return PageFreshness.FRESH
    return PageFreshness.OLD if kept < at - NEAR else PageFreshness.UNTOLD


def _cached_at(page: Reply) -> datetime | None:
    """When the copy was made, by the cache's clock."""
    date, age = http_date(page.headers.get("date")), page.headers.get("age", "")
    if date is None or not (age.isascii() and age.isdigit() and len(age) <= 9):
        return None
    return date - timedelta(seconds=int(age))


def _cache_status(page: Reply) -> str | None:
    return page.headers.get("cf-cache-status", "").strip().upper() or None


def _body_hash(page: Reply) -> bytes:
    return hashlib.sha256(page.body).digest()


def _with_cache_status(purged: Receipt, cache: str) -> Receipt:
    return replace(purged, data={**purged.data, "cache": cache})
