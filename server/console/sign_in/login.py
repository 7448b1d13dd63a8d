"""Challenge-response login: the browser signs a single-use challenge with the operator's key or passkey.

Challenges are not stored, so requesting many cannot exhaust memory. Each carries its expiry under an HMAC. Used
challenges are remembered until they expire.
"""

import hashlib
import hmac
from collections.abc import Callable
from typing import Final

from capabilities import base64url
from capabilities.keys import LOGIN_DOMAIN, is_login_signed_by
from capabilities.passkeys import PREFIX, Passkey
from execution.core.principals import PERSON
from execution.ports import Clock
from server.configuration.settings import Settings
from server.permissions.operators import known_operators

_FLAGS_OFFSET: Final = 32
_USER_VERIFIED: Final = 0x04
CHALLENGE_S: Final = 600
ATTEMPTS_MAX: Final = 30
"""Failed logins allowed per IP address in 15 minutes. A valid key always works, because users behind a reverse proxy
share one address.
"""


class LoginChallenges:
    """Creates and checks login challenges."""

    def __init__(self, clock: Clock, secret: Callable[[], str]) -> None:
        self._clock = clock
        self._secret = secret
        self._key = secret().encode()
        self._used: dict[str, int] = {}

    def new(self) -> str:
        """Return a challenge that is valid for `CHALLENGE_S`."""
        text = f"{int(self._clock.boot_s()) + CHALLENGE_S}.{self._secret()}"
        return f"{text}.{self._hmac_hex(text)}"

    def take(self, challenge: str) -> bool:
        """Consume a challenge. Return whether it was authentic, unexpired and unused."""
        text, _, mac = challenge.rpartition(".")
        if not hmac.compare_digest(mac.encode(), self._hmac_hex(text).encode()):
            return False
        now_s, until_s = int(self._clock.boot_s()), int(text.partition(".")[0])
        self._used = {used: end for used, end in self._used.items() if end >= now_s}
        if until_s < now_s or text in self._used:
            return False
        self._used[text] = until_s
        return True

    def _hmac_hex(self, text: str) -> str:
        return hmac.new(self._key, text.encode(), hashlib.sha256).hexdigest()


def login_message(challenge: str) -> str:
    """Return the encoded message that the browser signs."""
    return base64url.encode(LOGIN_DOMAIN + challenge.encode())


def signer_of(settings: Settings, challenge: str, signature: str) -> str | None:
    """Return the name of the operator whose key file signed the challenge, or None."""
    given = base64url.decode(signature) or b""
    for named, known in known_operators(settings).items():
        if known.key is not None and is_login_signed_by(known.key, challenge.encode(), given):
            return named.removeprefix(PERSON)
    return None


def lacks_user_verification(signature: str) -> bool:
    """Whether a passkey's assertion says that the device asked for no PIN or biometric. Verification refuses those."""
    parts = signature.split(".") if signature.startswith(PREFIX) else []
    data = (base64url.decode(parts[2]) if len(parts) > 2 else None) or b""
    return len(data) > _FLAGS_OFFSET and not data[_FLAGS_OFFSET] & _USER_VERIFIED


def passkey_signer(settings: Settings, challenge: str, signature: str, origin: str) -> tuple[str, Passkey] | None:
    """Return the operator and the passkey that signed the challenge at this origin, or None."""
    for name, section in settings.operator.items():
        for passkey in (each.passkey() for each in section.passkeys if each.origin == origin):
            if passkey.has_signed(LOGIN_DOMAIN + challenge.encode(), signature):
                return name, passkey
    return None
