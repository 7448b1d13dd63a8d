"""The client secrets of bots. They are random and long, so a fast hash protects them as well as a slow one."""

import hashlib
import hmac
from datetime import datetime
from typing import Final

from server.configuration.settings import ClientSection
from server.machine import new_secret

PREFIX: Final = "remit_bot_"
SECRET_KEYS: Final = ("secret_sha256", "old_secret_sha256", "old_secret_until")


def new_client_secret() -> str:
    """Return a secret that URL encoding leaves unchanged, because only some clients apply it."""
    return PREFIX + new_secret()


def secret_digest(secret: str) -> str:
    """Return what remit.toml stores for a secret."""
    return hashlib.sha256(secret.encode()).hexdigest()


def is_current_secret(client: ClientSection, secret: str, now_ms: int) -> bool:
    """Whether this is the client's secret, or the one that it replaced while both are valid."""
    digests = [client.secret_sha256]
    if client.old_secret_until and now_ms < datetime.fromisoformat(client.old_secret_until).timestamp() * 1000:
        digests.append(client.old_secret_sha256)
    return any(hmac.compare_digest(secret_digest(secret), each) for each in digests)
