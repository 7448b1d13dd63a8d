"""Download images from a site's own origins and from the hosts that the operator allows.

Agents choose these URLs, so no credential is sent and every redirect is checked like the first URL. A host that is
allowed by name is resolved once, and contacted only if all its addresses are public.
"""

import asyncio
import math
from collections.abc import Iterable, Sequence
from typing import Final
from urllib.parse import urljoin, urlsplit

from _remit.error_codes import ErrorCode
from adapters.http.addresses import is_proxy_placeholder, is_public, path_and_query
from adapters.http.network import DIRECT, NetworkSettings
from adapters.http.responses import NoReply, Reply
from adapters.http.system import MALFORMED, HttpSystem
from adapters.web.links import LookUp, resolve_host
from execution.articles.text.image_hosts import has_origin, is_allowed
from execution.core.outcomes import Refused, Unsent
from execution.core.quiescence import Bounds
from execution.ports.media import DownloadFailed
from execution.text.images import EXTENSIONS, IMAGE_BYTES_MAX, image_type, is_complete_image
from execution.text.sizes import format_size

DOWNLOAD_S: Final = 10.0
"""For all redirects together. The gate's deadline must also cover a lookup in the media library."""
REDIRECTS_MAX: Final = 3
_HEADERS: Final = {"Accept": ",".join(EXTENSIONS), "User-Agent": "Mozilla/5.0 (compatible; Remit image download)"}


class ImageDownloads:
    """`allowed` has the entries of a site's `image_hosts` and the site's own URLs."""

    def __init__(
        self,
        allowed: Iterable[str],
        *,
        ca_file: str | None = None,
        network: NetworkSettings = DIRECT,
        look_up: LookUp = resolve_host,
    ) -> None:
        self._allowed = tuple(filter(None, allowed))
        self._ca_file, self._network, self._look_up = ca_file, network, look_up

    async def download(self, url: str) -> bytes | DownloadFailed:
        """Return a complete PNG, JPEG, GIF or WebP file, or the reason why there is none."""
        try:
            async with asyncio.timeout(DOWNLOAD_S):
                return await self._follow_redirects(url)
        except TimeoutError:
            return DownloadFailed(reason=f"the download took more than {DOWNLOAD_S:g} seconds", transient=True)
        except OSError:
            return DownloadFailed(reason="its host name could not be resolved", transient=True)
        except MALFORMED:
            return DownloadFailed(reason="its URL, or one that it redirects to, is malformed")

    async def _follow_redirects(self, url: str) -> bytes | DownloadFailed:
        for redirects in range(REDIRECTS_MAX + 1):
            if not is_allowed(url, self._allowed):
                how = "redirects to" if redirects else "is on"
                return DownloadFailed(reason=f"it {how} a host that the site's image_hosts setting does not allow")
            reply = await self._fetch_url(url)
            if isinstance(reply, DownloadFailed):
                return reply
            if isinstance(reply, NoReply):
                return _download_error(reply.code)
            if reply.status // 100 != 3 or "location" not in reply.headers:
                return await asyncio.to_thread(_image_from_reply, reply)
            url = urljoin(url, reply.headers["location"])
        return DownloadFailed(reason=f"it redirects more than {REDIRECTS_MAX} times")

    async def _fetch_url(self, url: str) -> Reply | NoReply | DownloadFailed:
        parts, address = urlsplit(url), None
        if not has_origin(url, self._allowed):
            addresses = await self._look_up(parts.hostname or "")
            if not addresses or not all(map(is_public, addresses)):
                return _private_address_error(parts.hostname or "", addresses)
            address = addresses[0]
        system = HttpSystem(
            f"{parts.scheme}://{parts.netloc}",
            bounds=Bounds(),
            headers=_HEADERS,
            body_bytes_max=IMAGE_BYTES_MAX,
            plain_http=True,
            at=address,
            ca_file=self._ca_file,
            network=self._network,
        )
        try:
            return await (
                system.get(path_and_query(url)) if address is None else _get_at_address(system, path_and_query(url))
            )
        finally:
            await system.aclose()


async def _get_at_address(system: HttpSystem, path: str) -> Reply | NoReply:
    """Only `open` connects to the address that was checked; a pooled read would resolve the name again."""
    planned, opened = system.plan("GET", path, b""), await system.open()
    if isinstance(opened, Unsent | Refused):
        return NoReply(code=opened.code)
    try:
        return await system.exchange(planned, opened, lambda: None, DOWNLOAD_S, math.inf)
    finally:
        await opened.release()


def _private_address_error(host: str, addresses: Sequence[str]) -> DownloadFailed:
    """A placeholder is refused like a private address, because the proxy could connect it to one."""
    if host in addresses or not any(map(is_proxy_placeholder, addresses)):
        return DownloadFailed(reason="its host has a private network address")
    return DownloadFailed(
        reason="its host resolves to 198.18.0.0/15, as with a proxy in fake-IP mode, so Remit cannot check that its "
        "address is public. An operator can exempt the host from that mode in the proxy, or, if they trust the host, "
        f'add "https://{host}" to the site\'s image_hosts'
    )


def _download_error(code: str) -> DownloadFailed:
    if code == ErrorCode.ANSWER_TOO_LARGE:
        return DownloadFailed(reason=f"it is larger than {format_size(IMAGE_BYTES_MAX)}")
    return DownloadFailed(reason=f"the download failed ({code.replace('_', ' ')})", transient=True)


def _image_from_reply(reply: Reply) -> bytes | DownloadFailed:
    if reply.status != 200:
        return DownloadFailed(
            reason=f"the server returned HTTP {reply.status}",
            missing=reply.status in (404, 410),
            transient=reply.status in (408, 429) or reply.status >= 500,
        )
    media_type = image_type(reply.body)
    if media_type is None:
        return DownloadFailed(reason="it is not a PNG, JPEG, GIF or WebP file")
    return (
        reply.body
        if is_complete_image(reply.body, media_type)
        else DownloadFailed(reason="the file is damaged or truncated")
    )
