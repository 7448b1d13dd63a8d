"""Downloads a picture for a copy of the article, which would lack that picture for good after one failure."""

import asyncio
from dataclasses import replace
from typing import Final

from _remit.progress import report_progress
from execution.ports import MediaLibrary
from execution.ports.media import DownloadFailed

PAUSES_S: Final = (0.5, 1.5, 3.0)
LAST_START_S: Final = 12.0
"""No later try begins, so a host that does not respond is tried only twice."""


async def download_with_retries(library: MediaLibrary, url: str) -> bytes | DownloadFailed:
    """Try again after a failure that may be temporary."""
    loop = asyncio.get_running_loop()
    started_s = loop.time()
    content = await library.download(url)
    for pause_s in PAUSES_S:
        if isinstance(content, bytes) or not content.transient or loop.time() + pause_s > started_s + LAST_START_S:
            break
        report_progress()
        await asyncio.sleep(pause_s)
        content = await library.download(url)
    if isinstance(content, DownloadFailed) and content.transient:
        return replace(content, reason=f"{content.reason}, also when Remit tried again")
    return content
