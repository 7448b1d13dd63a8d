"""Repairs the messages in a hosted MCP server's responses before the SDK parses them, as for a server over stdio."""

import re
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Final

from mcp_types import jsonrpc_message_adapter

from adapters.http.responses import BODY_BYTES_MAX
from adapters.upstream.mcp_limits import within_limits
from adapters.upstream.mcp_repair import parse_line

_END_OF_EVENT: Final = re.compile(rb"(?>\r\n|\n|\r){2}")
_END_BYTES_MAX: Final = 4
_DATA: Final = b"data:"


async def repaired_json(chunks: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Yield a body that consists of one message."""
    body = b"".join([chunk async for chunk in chunks])
    repaired = _repaired_response(body)
    yield body if repaired is None else repaired


async def repaired_events(chunks: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Yield each event of a stream as soon as it is complete."""
    pending = bytearray()
    async for chunk in chunks:
        searched = max(0, len(pending) - _END_BYTES_MAX)
        pending += chunk
        while end := _END_OF_EVENT.search(pending, searched):
            yield _repaired_event(bytes(pending[: end.end()]))
            del pending[: end.end()]
            searched = 0
        if len(pending) > BODY_BYTES_MAX:  # the SDK refuses an event of this size once it sees it
            yield bytes(pending)
            pending.clear()
    yield bytes(pending)


def _repaired_event(event: bytes) -> bytes:
    lines = event.splitlines()
    data = b"\n".join(line.removeprefix(_DATA).removeprefix(b" ") for line in lines if line.startswith(_DATA))
    repaired = _repaired_response(data)
    if repaired is None:
        return event
    other_fields = [line for line in lines if line and not line.startswith(_DATA)]
    return b"\n".join([*other_fields, _DATA + repaired, b"\n"])


def _repaired_response(text: bytes) -> bytes | None:
    """Return None if the text is a valid message, or is no response even after a repair."""
    if (limited := within_limits(text)) is not text:
        return limited
    with suppress(ValueError):
        jsonrpc_message_adapter.validate_json(text, by_name=False)
        return None
    message = parse_line(text)
    if message is None or hasattr(message, "method"):
        return None
    return message.model_dump_json(by_alias=True, exclude_unset=True).encode()
