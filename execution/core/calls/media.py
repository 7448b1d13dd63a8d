"""Separates images and other binary content from a tool's result, so that they never reach a reader as text.

A block keeps its place in the result, with the number of its attachment instead of its data.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

ATTACHMENT: Final = "attachment"
MEDIA_BYTES_MAX: Final = 8 * 1_048_576
"""For all attachments of one result, as they are encoded. An upstream's whole response has the same limit."""
_INLINE_CHARS_MAX: Final = 8_000
_BASE64: Final = re.compile(r"[A-Za-z0-9+/\r\n]++={0,2}\s*")

Block = Mapping[str, Any]


class ToolOutput(dict[str, Any]):
    """Marks a step's output as a wrapped tool's whole result, which has the limits of a read."""


def split_media(result: Any, first: int = 1) -> tuple[Any, list[Block]]:
    """Return the result without its attachments' data, and the complete blocks. They are numbered from `first`."""
    if not isinstance(result, dict) or not isinstance(result.get("content"), list):
        return result, []
    media: list[Block] = []
    content, names = [], {}
    for block in result["content"]:
        if (data := _attached_data(block)) is None:
            content.append(block)
            continue
        number = first + len(media)
        names[data] = f"[attachment {number}]"
        media.append(block)
        content.append({**_without_data(block), ATTACHMENT: number})
    if not media:
        return result, []
    copies = {"structured": _replace_texts(result["structured"], names)} if "structured" in result else {}
    return {**result, "content": content, **copies}, media


def join_media(result: Any, media: list[Block]) -> Any:
    """Put the blocks of `split_media` back."""
    if not media:
        return result
    blocks = [media[each[ATTACHMENT] - 1] if is_attached(each, len(media)) else each for each in result["content"]]
    return {**result, "content": blocks}


def is_attached(block: object, count: int) -> bool:
    """Whether a block stands for one of `count` attachments."""
    number = block.get(ATTACHMENT) if isinstance(block, dict) else None
    return type(number) is int and 1 <= number <= count


def _attached_data(block: object) -> str | None:
    if not isinstance(block, dict):
        return None
    resource = block.get("resource")
    if isinstance(resource, dict):
        if isinstance(text := resource.get("text"), str) and len(text) > _INLINE_CHARS_MAX:
            return text
        data = resource.get("blob")
    else:
        data = block.get("data") if block.get("type") in ("image", "audio") else None
    return data if isinstance(data, str) and _BASE64.fullmatch(data) else None


def _without_data(block: Block) -> dict[str, Any]:
    if isinstance(resource := block.get("resource"), dict):
        return {**block, "resource": {name: each for name, each in resource.items() if name not in ("blob", "text")}}
    return {name: each for name, each in block.items() if name != "data"}


def _replace_texts(value: Any, names: Mapping[str, str], levels: int = 16) -> Any:
    """Some servers repeat an image in their structured result."""
    if isinstance(value, dict) and levels:
        return {name: _replace_texts(each, names, levels - 1) for name, each in value.items()}
    if isinstance(value, list) and levels:
        return [_replace_texts(each, names, levels - 1) for each in value]
    return names.get(value, value) if isinstance(value, str) else value
