"""Repairs the messages in a hosted MCP server's responses before the SDK parses them, as for a server over stdio."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Final

import httpx2
from mcp_types import jsonrpc_message_adapter

from adapters.transport.responses import BODY_BYTES_MAX
from adapters.upstream._mcp_repair import parse_line

_END_OF_EVENT: Final = re.compile(rb"(?>\r\n|\n|\r){2}")
_END_BYTES_MAX: Final = 4
_DATA: Final = b"data:"


def with_repaired_body(response: httpx2.Response) -> httpx2.Response:
    """Return a response with the same head. The body of an error keeps its form, by which it is classified."""
    media_type = response.headers.get("content-type", "").lower()
    is_stream = media_type.startswith("text/event-stream")
    if response.status_code != 200 or not (is_stream or media_type.startswith("application/json")):
        return response
    headers = [pair for pair in response.headers.raw if pair[0].lower() != b"content-encoding"]
    return httpx2.Response(200, headers=headers, stream=_RepairedBody(response, is_stream=is_stream))


class _RepairedBody(httpx2.AsyncByteStream):
    def __init__(self, response: httpx2.Response, *, is_stream: bool) -> None:
        self._response = response
        self._is_stream = is_stream

    async def __aiter__(self) -> AsyncIterator[bytes]:
        if not self._is_stream:
            body = await self._response.aread()
            yield _repaired_response(body) or body
            return
        pending = bytearray()
        async for chunk in self._response.aiter_bytes():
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

    async def aclose(self) -> None:
        await self._response.aclose()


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
    with suppress(ValueError):
        jsonrpc_message_adapter.validate_json(text, by_name=False)
        return None
    message = parse_line(text)
    if message is None or hasattr(message, "method"):
        return None
    return message.model_dump_json(by_alias=True, exclude_unset=True).encode()
