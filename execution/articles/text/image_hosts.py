"""Match URLs against a site's `image_hosts`.

An entry is a host name, `*.domain` or `*`, which allow HTTPS on the default port, or an origin such as
`http://files.internal:8080`, which allows exactly that scheme, host and port.
"""

import re
from collections.abc import Sequence
from fnmatch import fnmatchcase
from typing import Final
from urllib.parse import urlsplit

_PORTS: Final = {"http": 80, "https": 443}


def has_origin(url: str, entries: Sequence[str]) -> bool:
    """Whether one of the entries is a URL with the same origin."""
    origin = _url_origin(url)
    return origin is not None and origin in map(_url_origin, entries)


def is_allowed(url: str, entries: Sequence[str]) -> bool:
    """Whether an entry allows the URL. URLs with credentials are never allowed."""
    scheme, host, port = _url_origin(url) or ("", "", 0)
    named = any(fnmatchcase(host, entry.lower()) for entry in entries if "/" not in entry)
    return (named and scheme == "https" and port == _PORTS[scheme]) or has_origin(url, entries)


def _url_origin(url: str) -> tuple[str, str, int] | None:
    try:
        parts = urlsplit(url)
        if parts.scheme not in _PORTS or not parts.hostname or not re.fullmatch(r"[\w.:\[\]-]+", parts.netloc):
            return None
        port = _PORTS[parts.scheme] if parts.port is None else parts.port
        return parts.scheme, parts.hostname.encode("idna").decode(), port
    except ValueError:
        return None
