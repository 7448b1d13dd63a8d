"""Checks the URL of a gateway. `remit connect` uses this without loading the configuration's models."""

from urllib.parse import urlsplit

from adapters.transport.network import LOOPBACK


def is_safe_url(url: str) -> bool:
    """Whether a token may be sent there: over TLS, or within this machine; no password, query or fragment in it."""
    try:
        parts = urlsplit(url)
        _ = parts.port
    except ValueError:
        return False
    plain = parts.username is None and parts.password is None and not parts.query and not parts.fragment
    secure = parts.scheme == "https" or (parts.scheme == "http" and parts.hostname in LOOPBACK)
    return plain and secure and bool(parts.hostname) and url.isascii() and url.isprintable() and " " not in url
