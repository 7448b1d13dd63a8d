"""Hosts and origins."""

from typing import Final
from urllib.parse import urlsplit

LOOPBACK: Final = ("localhost", "127.0.0.1", "::1")
"""The hosts that may be reached without TLS. Other loopback addresses get the checks of any private address."""


def origin_of(url: str) -> str:
    """Return a URL's scheme, host and port, or an empty string for a file name or a relative or malformed URL."""
    try:
        parts = urlsplit(url)
    except ValueError:
        return ""
    return f"{parts.scheme}://{parts.netloc}" if parts.scheme and parts.netloc else ""
