"""Replaces a server's oversized response with an error for its own request, so that other calls are unaffected."""

import re
from typing import Final

from mcp_types import PARSE_ERROR, ErrorData, JSONRPCError

from capabilities.strict_json import has_too_many_values

TOO_LARGE: Final = "The response exceeds Remit's size limit"
VALUES_MAX: Final = 500_000
"""A parsed value takes a hundred times the memory of its text. No result that an agent can read has this many."""
EDGE_BYTES: Final = 128
_VERSION: Final = rb'"jsonrpc"\s*:\s*"2.0"\s*'
_ID_FIRST: Final = re.compile(rb'\s*\{\s*(?:%b,\s*)?"id"\s*:\s*(\d+)' % _VERSION)
_ID_LAST: Final = re.compile(rb'"id"\s*:\s*(\d+)\s*(?:,\s*%b)?\}\s*$' % _VERSION)


def within_limits(message: bytes) -> bytes:
    """Return the message itself, unless it has too many values."""
    if has_too_many_values(message, VALUES_MAX):
        return size_error(message[:EDGE_BYTES] + message[-EDGE_BYTES:])
    return message


def size_error(edges: bytes) -> bytes:
    """Return the error for a response that has this beginning and end, or nothing if its ID is in neither."""
    found = _ID_FIRST.match(edges) or _ID_LAST.search(edges)
    if found is None:
        return b""
    error = ErrorData(code=PARSE_ERROR, message=TOO_LARGE)
    return JSONRPCError(jsonrpc="2.0", id=int(found[1]), error=error).model_dump_json().encode()
