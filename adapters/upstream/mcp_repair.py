"""Repairs messages that break the MCP schema in small ways. The SDK would drop them, and a write would seem lost."""

import json
import re
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final, Self

from mcp.shared.message import SessionMessage
from mcp_types import (
    INTERNAL_ERROR,
    ContentBlock,
    JSONRPCMessage,
    JSONRPCRequest,
    JSONRPCResponse,
    jsonrpc_message_adapter,
)
from pydantic import TypeAdapter

_BLOCK: Final = TypeAdapter[Any](ContentBlock)
_MESSAGE_START: Final = re.compile(r'\{\s*"(jsonrpc|id|result|error)"\s*:')
_RESULT_MEMBERS: Final = ("content", "structuredContent", "isError", "resultType", "_meta")
_FIRST_VERSION_WITH_ANY_OUTPUT: Final = "2026"


def parse_line(line: bytes) -> JSONRPCMessage | None:
    """Return the message in a line of a server's stdout, or None for a banner or a log entry."""
    with suppress(ValueError):
        return jsonrpc_message_adapter.validate_json(line, by_name=False)
    text = line.decode(errors="replace")
    if not (start := _MESSAGE_START.search(text)):  # it may follow output that lacks a line break
        return None
    with suppress(ValueError, RecursionError):
        found = json.JSONDecoder(strict=False, parse_constant=lambda name: None).raw_decode(text, start.start())[0]
        # A JSON log entry can have `id` and `error` too, so only a whole result is accepted without the version.
        if "jsonrpc" in found or (found.keys() == {"id", "result"} and _has_content(found["result"])):
            encoded = json.dumps(_response(found), ensure_ascii=False).encode(errors="replace")
            return jsonrpc_message_adapter.validate_json(encoded, by_name=False)
    return None


def _has_content(result: object) -> bool:
    return isinstance(result, dict) and "content" in result


def _response(found: dict[str, Any]) -> dict[str, Any]:
    if "method" in found or not found.keys() & {"result", "error"}:
        return found
    head = {"jsonrpc": "2.0", "id": found.get("id")}
    if (error := found.get("error")) is not None:
        message = error.get("message", error) if isinstance(error, dict) else error
        return head | {"error": {"code": INTERNAL_ERROR, "message": _as_text(message)}}
    result = found.get("result")
    return head | {"result": result if isinstance(result, dict) else {"content": result}}


def _as_text(value: object) -> str:
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)


def _repair_tool_result(result: dict[str, Any], *, objects_only: bool) -> None:
    """Whatever does not fit is kept as text."""
    if result.get("resultType", "complete") != "complete":
        return
    content = result.get("content")
    if objects_only and not isinstance(result.get("structuredContent"), dict | None):
        structured = result.pop("structuredContent")
        content = content or [_as_text(structured)]
    if content is None:
        content = {name: value for name, value in result.items() if name not in _RESULT_MEMBERS} or []
    result["content"] = list(map(_content_block, content if isinstance(content, list) else [content]))
    result["isError"] = result.get("isError") not in (None, False, "false", "")


def _content_block(block: Any) -> Any:
    if isinstance(block, dict):
        with suppress(ValueError):
            return {"type": _BLOCK.validate_python(block, by_name=False).type} | block
        block = block["text"] if block.get("type") == "text" and "text" in block else block
    return {"type": "text", "text": "" if block is None else _as_text(block)}


def _repair_listing(result: dict[str, Any], *, objects_only: bool) -> None:
    """Only what the SDK would refuse is changed, so the digest of a valid tool stays the same."""
    tools = result.get("tools")
    for tool in (tool for tool in tools if isinstance(tool, dict)) if isinstance(tools, list) else ():
        tool["inputSchema"] = schema = tool.get("inputSchema") or {}
        if isinstance(schema, dict):
            schema.setdefault("type", "object")
            if objects_only and schema.get("properties") == []:  # PHP encodes an empty object this way
                schema["properties"] = {}
        if objects_only and isinstance(output := tool.get("outputSchema"), dict) and output.get("type") != "object":
            del tool["outputSchema"]


_REPAIRS: Final = {"tools/call": _repair_tool_result, "tools/list": _repair_listing}


class _Stream:
    """One direction of a transport. Both share `methods`, which holds the method of each unanswered request."""

    def __init__(self, inner: Any, methods: dict[str, str]) -> None:
        self._inner, self._methods = inner, methods

    async def aclose(self) -> None:
        await self._inner.aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.aclose()


class _Requests(_Stream):
    async def send(self, item: SessionMessage, /) -> None:
        message = item.message
        if isinstance(message, JSONRPCRequest):
            self._methods[str(message.id)] = message.method
        elif getattr(message, "method", "") == "notifications/cancelled":
            self._methods.pop(str(getattr(message, "params", {}).get("requestId")), None)
        await self._inner.send(item)


class _Responses(_Stream):
    _objects_only = False

    def __init__(self, inner: Any, methods: dict[str, str], on_request: Callable[[JSONRPCRequest], None]) -> None:
        super().__init__(inner, methods)
        self._on_request = on_request

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Any:
        return self._repaired(await anext(self._inner))

    async def receive(self) -> Any:
        return self._repaired(await self._inner.receive())

    def _repaired(self, item: SessionMessage | Exception) -> SessionMessage | Exception:
        if isinstance(item, SessionMessage) and isinstance(item.message, JSONRPCRequest):
            self._on_request(item.message)
        if isinstance(item, Exception) or hasattr(item.message, "method"):
            return item
        method = self._methods.pop(str(item.message.id), "")
        if isinstance(item.message, JSONRPCResponse):
            result = item.message.result
            if method == "initialize":
                self._objects_only = str(result.get("protocolVersion")) < _FIRST_VERSION_WITH_ANY_OUTPUT
            elif repair := _REPAIRS.get(method):
                repair(result, objects_only=self._objects_only)
        return item


def with_repairs(
    incoming: Any, outgoing: Any, on_request: Callable[[JSONRPCRequest], None] = lambda request: None
) -> tuple[Any, Any]:
    """Wrap the streams of an SDK transport, so that tool lists and results are repaired before they are validated.

    on_request: sees each of the server's own requests before the SDK responds to it.
    """
    methods: dict[str, str] = {}
    return _Responses(incoming, methods, on_request), _Requests(outgoing, methods)
