"""Escapes URLs, and decides whether one belongs to a site. One that parsers could read differently belongs to none."""

import re
from typing import Final
from urllib.parse import quote, unquote

_URL: Final = re.compile(
    r"(?P<scheme>https?)://(?P<host>[a-z0-9_-]+(?:\.[a-z0-9_-]+)*)(?::(?P<port>[0-9]{1,5}))?"
    r"(?P<path>/[^?#]*)?(?:[?#].*)?",
    re.ASCII | re.IGNORECASE,
)
_NOT_IN_URI: Final = re.compile(r"[^A-Za-z0-9._~:/?#@!$&'()*+,;=%-]|%(?![0-9A-Fa-f]{2})")
_DEFAULT_PORTS: Final = {"http": 80, "https": 443}


def is_on_site(url: str, site: str) -> bool:
    """`site` is a URL, which covers what is below its path, or a domain, which covers its subdomains too."""
    found = _parse_url(url)
    if found is None or not site:
        return False
    if "://" not in site:
        return f".{found['host'].lower()}".endswith(f".{site.lower()}")
    root = _parse_url(site)
    if root is None or _origin(found) != _origin(root):
        return False
    folder = (root["path"] or "").rstrip("/")
    return f"{found['path'] or ''}/".startswith(f"{folder}/")


def escape_url(url: str, kept: str) -> str:
    """Percent-encode what RFC 3986 does not allow in a path or query, except for existing escapes and `kept`."""
    return _NOT_IN_URI.sub(lambda found: quote(found[0], safe=kept), url)


def _parse_url(url: str) -> re.Match[str] | None:
    if not url.isprintable() or " " in url or "\\" in url:
        return None
    found = _URL.fullmatch(url)
    if found is None or _has_dot_segment(found["path"] or ""):
        return None
    return found


def _has_dot_segment(path: str) -> bool:
    """Servers differ in how often they decode a path, and some ignore what follows a semicolon in a segment."""
    segments = re.split(r"[/\\]", unquote(unquote(path)))
    return any(segment.partition(";")[0] in (".", "..") for segment in segments)


def _origin(url: re.Match[str]) -> tuple[str, str, int]:
    scheme = url["scheme"].lower()
    return scheme, url["host"].lower(), int(url["port"] or _DEFAULT_PORTS[scheme])
