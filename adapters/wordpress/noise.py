"""Recover the JSON from a REST response that a theme or plugin has added output to.

Typical additions are a byte order mark, PHP notices, cache comments and script tags. Recovery is conservative, because
an empty list counts as proof that a post is absent: the body must contain exactly one complete JSON document outside
comments and scripts, and must not be an HTML page. Any other body is left unchanged and fails to parse later.
"""

import json
import re
from dataclasses import replace
from typing import Final

from adapters.http.responses import Reply

_TOKEN: Final = re.compile(
    r"""
      <!--.*?(?=(?<=--)>|\Z)
    | <(?P<element>script|style)\b.*?(?:</(?P=element)|\Z)
    | (?P<page><!doctype|<html|<body)
    | (?P<document>(?:\[\s*+)?\{\s*+")
    | (?:\A|[>\n])[\ \t\r\ufeff]*+(?P<empty>\[\])(?=[\ \t\r\ufeff]*+(?:\Z|\n|<[^/]))
    """,
    re.VERBOSE | re.DOTALL | re.IGNORECASE,
)


def strip_php_output(reply: Reply) -> Reply | None:
    """Return the response with only its JSON document as the body, or None if it has no unambiguous one."""
    text = reply.body.decode(errors="surrogateescape")
    first = _next_token(text, 0)
    if first is None or first["page"]:
        return None
    start = first.start("document" if first["document"] else "empty")
    try:
        value, end = json.JSONDecoder().raw_decode(text, start)
    except ValueError, RecursionError:
        return None
    if _next_token(text, end) is not None:
        return None
    body = text[start:end].encode(errors="surrogateescape")
    return replace(reply, body=body, status=_intended_status(value) if start and reply.status == 200 else reply.status)


def _next_token(text: str, position: int) -> re.Match[str] | None:
    tokens = _TOKEN.finditer(text, position)
    return next((token for token in tokens if token.lastgroup in ("page", "document", "empty")), None)


def _intended_status(value: object) -> int:
    """After early output PHP has already sent status 200, so an error's status appears only in its body."""
    match value:
        case {"code": str(), "data": {"status": int(status)}} if 400 <= status < 600:
            return status
        case _:
            return 200
