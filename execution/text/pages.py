"""Splits a long result into pages of the same shape, so that text stays text and is not escaped a second time."""

import json
from collections.abc import Iterable
from typing import Any, Final

PAGE_BYTES: Final = 48_000
"""About 12,000 tokens of English, which MCP clients pass on without cutting it."""
_TEXT_BYTES: Final = 40_000
"""A part of a long text leaves room for the short values beside it."""


def pages_of(value: Any) -> list[Any]:
    """Return one or more pages. A text or list that does not fit continues under the same name on the next page."""
    if _json_size(value) <= PAGE_BYTES:
        return [value]
    if isinstance(value, dict):
        short_first = sorted(value.items(), key=lambda member: _json_size(member) > PAGE_BYTES - _TEXT_BYTES)
        return [dict(page) for page in _pack_into_pages(short_first)]
    if isinstance(value, list):
        return [[item for _, item in page] for page in _pack_into_pages(("", item) for item in value)]
    return _split_value(str(value))


def may_have_pages(text: str) -> bool:
    """A quick test for texts that are too short. JSON spells a character with at most six bytes."""
    return 6 * len(text) + 2 > PAGE_BYTES


def _pack_into_pages(members: Iterable[tuple[str, Any]]) -> list[list[tuple[str, Any]]]:
    pages: list[list[tuple[str, Any]]] = []
    room = 0
    for name, value in members:
        for number, part in enumerate(pages_of(value)):
            size = _json_size((name, part))
            if number or size > room:
                pages.append([])
                room = PAGE_BYTES
            pages[-1].append((name, part))
            room -= size
    return pages


def _split_value(text: str) -> list[str]:
    """Cut a text after a line where possible."""
    parts = []
    while text:
        part = text[:_TEXT_BYTES]
        while (size := _json_size(part)) > _TEXT_BYTES:
            part = part[: len(part) * _TEXT_BYTES // size]
        if len(part) < len(text):
            part = part[: part.rfind("\n", len(part) // 2) + 1] or part
        parts.append(part)
        text = text[len(part) :]
    return parts


def _json_size(value: Any) -> int:
    return len(json.dumps(value, ensure_ascii=False).encode(errors="replace"))
