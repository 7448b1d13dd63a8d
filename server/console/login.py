"""Logging in: a challenge that works once is signed with an operator's key, and that says whose it is.

Challenges are not kept, so that nobody fills a memory by asking for them: each carries its own end under a keyed hash.
Only those that were used are remembered, until then.
"""

from __future__ import annotations

import hashlib
import hmac
from collections.abc import Callable
from typing import Final

from capabilities import base64url
from capabilities.keys import LOGIN_DOMAIN, is_login_of
from execution.ports import Clock
from server.configuration.settings import Settings
from server.operators import known_operators

CHALLENGE_S: Final = 600
ATTEMPTS_MAX: Final = 30
"""How often one address may fail in a quarter of an hour. Who has the key gets in whatever others do there: behind a
front all have one address."""


class Challenges:
    """What is to be signed by whoever logs in."""

    def __init__(self, clock: Clock, secret: Callable[[], str]) -> None:
        self._clock = clock
        self._secret = secret
        self._key = secret().encode()
        self._used: dict[str, int] = {}

    def new(self) -> str:
        """One that is good for `CHALLENGE_S`."""
        text = f"{int(self._clock.boot_s()) + CHALLENGE_S}.{self._secret()}"
        return f"{text}.{self._mac(text)}"

    def take(self, challenge: str) -> bool:
        """Whether it is one of ours, in time, and used for the first time; it is used then."""
        text, _, mac = challenge.rpartition(".")
        if not hmac.compare_digest(mac.encode(), self._mac(text).encode()):
            return False
        now_s, until_s = int(self._clock.boot_s()), int(text.partition(".")[0])
        self._used = {used: end for used, end in self._used.items() if end >= now_s}
        if until_s < now_s or text in self._used:
            return False
        self._used[text] = until_s
        return True

    def _mac(self, text: str) -> str:
        return hmac.new(self._key, text.encode(), hashlib.sha256).hexdigest()


def login_message(challenge: str) -> str:
    """What the browser signs."""
    return base64url.encode(LOGIN_DOMAIN + challenge.encode())


def signer_of(settings: Settings, challenge: str, signature: str) -> str | None:
    """The operator whose key signed that challenge."""
    given = base64url.decode(signature) or b""
    for named, known in known_operators(settings).items():
        if is_login_of(known.key, challenge.encode(), given):
            return named.removeprefix("operator:")
    return None
