"""The session that a call belongs to. `execution.core.stale_reads.sessions` explains what depends on it."""

import re
from collections.abc import Mapping
from typing import Any, Final

from server.gateway.errors import GatewayRefused, standard_refusal

SESSION_META_KEY: Final = "remit/session"
_SESSION_ID: Final = re.compile(r"[\w-]{1,64}", re.ASCII)


def session_in(envelope: Mapping[str, Any]) -> str:
    """Return the ID that a request has in its `_meta`, or an empty string. Raises GatewayRefused."""
    meta = envelope.get("_meta")
    session = meta.get(SESSION_META_KEY) if isinstance(meta, Mapping) else None
    if session is None:
        return ""
    if not isinstance(session, str) or not _SESSION_ID.fullmatch(session):
        fix = f"`{SESSION_META_KEY}` must have 1 to 64 letters, digits, hyphens or underscores."
        raise GatewayRefused(standard_refusal("invalid_argument", field="_meta", fix=fix))
    return session
