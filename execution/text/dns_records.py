"""Gives DNS records that mean the same one spelling, so that a provider's own spelling is no difference."""

import ipaddress
import re
from contextlib import suppress
from typing import Any, Final

_HOST_TYPES: Final = ("CNAME", "DNAME", "MX", "NS", "PTR")
_HOST_PARTS: Final = ("target", "replacement")
_QUOTED: Final = re.compile(r'"((?:[^"\\]|\\.)*)"')
_QUOTED_STRINGS: Final = re.compile(rf"(?:{_QUOTED.pattern}\s*)+")
_ESCAPE: Final = re.compile(rb"\\(?:([01]\d\d|2[0-4]\d|25[0-5])|(.))")
_STRING_BYTES_MAX: Final = 255
_AUTOMATIC_TTL: Final = 1


def normalized_record(record: dict[str, Any], zone: str) -> dict[str, Any]:
    """The record has the fields of Cloudflare's API. Digests of the result are stored, so it must not change."""
    normal = dict(record)
    if record.get("proxied"):
        normal["ttl"] = _AUTOMATIC_TTL
    if record.get("comment") == "":
        normal["comment"] = None
    if isinstance(content := record.get("content"), str):
        normal["content"] = _content(record.get("type"), content, zone)
    if isinstance(data := record.get("data"), dict) and record.get("type") != "URI":  # whose target is a URL
        hosts = {part: _host(data[part], zone) for part in _HOST_PARTS if isinstance(data.get(part), str)}
        normal["data"] = data | hosts
    return normal


def _content(kind: object, content: str, zone: str) -> str:
    if kind in _HOST_TYPES:
        return _host(content, zone)
    if kind == "TXT":
        return _text(content)
    if kind == "AAAA":
        with suppress(ValueError):
            return str(ipaddress.IPv6Address(content))
    return content


def _host(name: str, zone: str) -> str:
    if name == "@":
        return zone
    return name.lower().removesuffix(".") or name


def _text(content: str) -> str:
    """Join the strings of a text that is too long for one. Shorter ones were split on purpose, and stay apart."""
    if not _QUOTED_STRINGS.fullmatch(content):
        return content
    strings = _QUOTED.findall(content)
    joined = b"".join(_ESCAPE.sub(_unescaped, each.encode()) for each in strings)
    if len(strings) > 1 and len(joined) <= _STRING_BYTES_MAX:
        return " ".join(f'"{each}"' for each in strings)
    return joined.decode(errors="backslashreplace")


def _unescaped(escape: re.Match[bytes]) -> bytes:
    return bytes([int(escape[1])]) if escape[1] else escape[2]
