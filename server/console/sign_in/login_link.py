"""Single-use login links, which move an operator's key from the command line to a browser.

The key is encrypted with a one-time pad. The console holds the pad in memory and hands it out once. The encrypted key
is in the link's fragment, which browsers do not send. The console therefore never learns the key, and a used or expired
link reveals nothing about it.
"""

import asyncio
import hashlib
from typing import Final
from urllib.parse import urlencode

from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from adapters.http.responses import Reply
from adapters.http.system import HttpSystem
from capabilities import base64url
from capabilities.keys import LOGIN_DOMAIN, OperatorKey
from execution.core.quiescence import Bounds
from execution.ports import Clock
from server.configuration.listeners import ConsoleSection
from server.configuration.loader import Config
from server.exits import CommandFailed
from server.machine import new_secret

LINK_S: Final = 600
LINKS_MAX: Final = 100


class LoginLinkPads:
    """The pads of unused links."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._pads: dict[str, tuple[str, float]] = {}

    def add(self, pad: str) -> None:
        """Keep a pad for `LINK_S`, dropping the oldest if there are too many."""
        self._pads[link_id(pad)] = pad, self._clock.boot_s() + LINK_S
        if len(self._pads) > LINKS_MAX:
            del self._pads[next(iter(self._pads))]

    def take(self, link: str) -> str | None:
        """Remove and return a link's pad. Return None if it was used or has expired."""
        pad, until_s = self._pads.pop(link, (None, 0.0))
        return pad if self._clock.boot_s() < until_s else None


def link_id(pad: str) -> str:
    """Return the name of a pad. The operator signs it; it is never a valid login challenge."""
    return base64url.encode(hashlib.sha256(pad.encode()).digest()[:18])


def login_link(config: Config, key: OperatorKey, port: int | None = None) -> str:
    """Create a link at the console that runs on this machine. Raises CommandFailed."""
    section = config.settings.console
    secret = key.private.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption())
    mask = hashlib.shake_256((new_secret() + new_secret()).encode()).digest(len(secret))
    pad, port = base64url.encode(mask), port or section.port
    signature = base64url.encode(key.private.sign(LOGIN_DOMAIN + link_id(pad).encode()))
    asyncio.run(_send_pad_to_console(section, port, urlencode({"pad": pad, "signature": signature})))
    encrypted = bytes(a ^ b for a, b in zip(secret, mask, strict=True))
    return f"{section.url(port)}/login#{link_id(pad)}.{base64url.encode(encrypted)}"


async def _send_pad_to_console(section: ConsoleSection, port: int, form: str) -> None:
    http = HttpSystem(f"http://{'[::1]' if ':' in section.host else '127.0.0.1'}:{port}", bounds=Bounds(), headers={})
    headers = {"Host": section.url(port).partition("//")[2], "Content-Type": "application/x-www-form-urlencoded"}
    try:
        reply = await http.read("POST", "/login/links", form.encode(), headers)
    finally:
        await http.aclose()
    if not isinstance(reply, Reply):
        fix = "Start Remit with `remit up`, and try again. If you run its processes separately, start its console."
        raise CommandFailed("no_console", f"No console is running on local port {port}.", fix)
    if reply.status != 200:
        fix = "Check that it is the console of this Remit home."
        raise CommandFailed("no_console", f"The server on port {port} refused the login (HTTP {reply.status}).", fix)
