"""Recognizes a string that holds text in base64, or a JSON document on one line."""

import base64
import json
import re
from collections.abc import Mapping, Sequence
from itertools import product
from typing import Any, Final

_BASE64_NAME: Final = re.compile(r"base_?64|b64", re.IGNORECASE)
_CONTROL_CHARACTER: Final = re.compile(r"[\x00-\x08\x0b\x0e-\x1f\x7f]")
_UNLABELLED_CHARS_MIN: Final = 24
"""A shorter word may be valid base64 by chance."""
JSON_DEPTH_MAX: Final = 200
"""Deeper JSON counts as plain text. Python's stack would hold it in one place, and overflow in the next."""
_SEPARATORS: Final = ((",", ":"), (", ", ": "))


def is_labelled_base64(name: str, owner: Mapping[str, Any]) -> bool:
    """Whether a field's name, or the object that has it, says that it is base64."""
    return bool(_BASE64_NAME.search(name)) or (name == "content" and owner.get("encoding") == "base64")


def from_base64(encoded: str) -> str | None:
    """Return the text, or None unless the string is exactly the base64 of UTF-8 text."""
    joined = encoded.replace("\n", "")
    try:
        text = base64.b64decode(joined, validate=True).decode()
    except ValueError:
        return None
    return text if to_base64(text) == joined and not _CONTROL_CHARACTER.search(text) else None


def to_base64(text: str) -> str:
    """Encode a text as UTF-8, and that as base64."""
    return base64.b64encode(text.encode()).decode()


def is_base64_text(strings: Sequence[str], *, is_labelled: bool) -> bool:
    """Whether all versions of a value are encoded text. Without a label, one must decode to several lines."""
    texts = [text for text in map(from_base64, strings) if text is not None]
    if len(texts) < len(strings) or not any(texts):
        return False
    return is_labelled or any("\n" in text and len(text) >= _UNLABELLED_CHARS_MIN for text in texts)


def is_json_text(strings: Sequence[str]) -> bool:
    """Whether all versions are documents in one format, so that comparing their values hides no difference."""
    if not all(each.startswith(("{", "[")) for each in strings):
        return False
    try:
        documents = [json.loads(each) for each in strings]
        if _is_too_deep(documents):
            return False
        return any(
            [json.dumps(each, separators=separators, ensure_ascii=is_ascii) for each in documents] == list(strings)
            for separators, is_ascii in product(_SEPARATORS, (False, True))
        )
    except ValueError, RecursionError:
        return False


def _is_too_deep(documents: list[Any]) -> bool:
    level = documents
    for _ in range(JSON_DEPTH_MAX):
        members = (member for each in level for member in (each.values() if isinstance(each, dict) else each))
        level = [member for member in members if isinstance(member, dict | list)]
    return bool(level)
