"""Turns a wrapped tool's images and other non-text content back into MCP content blocks."""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from mcp_types import CallToolResult, ContentBlock, TextContent
from pydantic import TypeAdapter, ValidationError

from execution.core.calls.media import ATTACHMENT, Block, is_attached

_BLOCK: Final = TypeAdapter[ContentBlock](ContentBlock)
_OUTPUT_KEYS: Final = frozenset(
    {"is_error", "note", "refused", "question", "status", "headers", "body", "text", "content", "structured"}
)
"""The keys of `CallResponse.for_agent`."""
_INTRODUCED_IN: Final = {"audio": "2025-03-26", "resource_link": "2025-06-18"}


def tool_output(document: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Return the wrapped tool's own result in the document of a read or a status, if it has one."""
    found: Any = document.get("untrusted")
    if "state" in document:
        found = (found or {}).get("results", {}).get("call", {}).get("output")
    is_output = isinstance(found, dict) and found and found.keys() <= _OUTPUT_KEYS
    return found if is_output and isinstance(found.get("content", []), list) else None


def is_text(block: object) -> bool:
    """A long text block continues on the next page without its type."""
    return not isinstance(block, dict) or block.get("type", "text") == "text"


def attached_blocks(document: Mapping[str, Any], media: Sequence[Block]) -> Iterator[ContentBlock]:
    """Yield one block for each entry of the tool's content that is not text, in order."""
    for entry in (tool_output(document) or {}).get("content", ()):
        if is_text(entry):
            continue
        try:
            yield _BLOCK.validate_python(media[entry[ATTACHMENT] - 1] if is_attached(entry, len(media)) else entry)
        except ValidationError:
            yield text_block(entry)


def text_block(value: object) -> TextContent:
    """Return text as it is, and anything else as compact JSON."""
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, separators=(",", ":"))
    return TextContent(type="text", text=text)


def for_protocol_version(result: CallToolResult, version: str) -> CallToolResult:
    """Describe in text the blocks that an older client would reject."""
    content = [
        text_block(block.model_dump(mode="json", by_alias=True, exclude_none=True, exclude={"data"}))
        if version < _INTRODUCED_IN.get(block.type, "")
        else block
        for block in result.content
    ]
    return result.model_copy(update={"content": content})
