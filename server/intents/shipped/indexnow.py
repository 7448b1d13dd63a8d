"""Tests an IndexNow key. The API has no read, so this fetches the key's file from the site, as a search engine does."""

from typing import Any

from adapters.http.responses import NoReply
from adapters.http.system import HttpSystem
from execution.core.quiescence import Bounds
from execution.ports import Severity, Symptom
from server.configuration.loader import Config

_FIX = "Serve a text file named KEY.txt at that URL, with only the key in it and without a redirect."


async def probe(config: Config, settings: Any) -> tuple[Symptom, ...]:
    """Return a problem unless the site serves the key."""
    key = settings.key.get()
    site = HttpSystem(settings.site, bounds=Bounds(), headers={}, plain_http=True, network=config.network())
    try:
        reply = await site.read("GET", f"/{key}.txt", b"", {"Accept": "text/plain, */*"})
    finally:
        await site.aclose()
    if isinstance(reply, NoReply):
        found = f"could not be fetched ({reply.code})"
    elif reply.status != 200:
        found = f"responded with HTTP {reply.status}"
    elif reply.body.decode("utf-8-sig", "replace").strip() != key:
        found = "does not contain the key"
    else:
        return ()
    return (Symptom(code="setup_failed", severity=Severity.PROBLEM, detail=f"{site.url}/KEY.txt {found}", fix=_FIX),)
