"""References, by which a call of a plan uses a value from an earlier call's result. Both ends are JSON pointers."""

import json
import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Final

VALUE_BYTES_MAX: Final = 1_024
_INDEX: Final = re.compile(r"0|[1-9][0-9]{0,8}")


@dataclass(frozen=True, slots=True, kw_only=True)
class Reference:
    """Copies the value at `source` in the result of call number `call` over the sample value at `target`."""

    call: int
    source: str
    target: str


def value_at(document: Any, pointer: str, *, decode: bool = False) -> Any:
    """Return the value at the pointer, or None. With `decode`, the pointer can lead into text that holds JSON."""
    for name in _names(pointer):
        if decode and isinstance(document, str):
            document = _decoded(document)
        if isinstance(document, list):
            document = document[int(name)] if _INDEX.fullmatch(name) and int(name) < len(document) else None
        else:
            document = document.get(name) if isinstance(document, dict) else None
    return document


def with_value(document: Any, pointer: str, value: Any) -> Any:
    """Return a copy in which the value at the pointer is replaced. The document is returned if it has none."""
    if value_at(document, pointer) is None:
        return document
    return _replaced(document, _names(pointer), value)


def without_referenced(arguments: Any, targets: Iterable[str]) -> Any:
    """Blank the scalars that references replace. What remains is what a signature covers."""
    for target in targets:
        if is_usable(value_at(arguments, target)):
            arguments = with_value(arguments, target, "")
    return arguments


def is_usable(value: Any) -> bool:
    """Whether the value is a short text, a number or a boolean."""
    return isinstance(value, str | int | float) and len(str(value).encode(errors="replace")) <= VALUE_BYTES_MAX


def like_sample(value: Any, sample: Any) -> Any:
    """Convert between an integer and its digits, because one tool often returns an ID as the other's type."""
    if isinstance(sample, str) and type(value) is int:
        return str(value)
    is_number = isinstance(value, str) and re.fullmatch(r"0|[1-9][0-9]{0,17}", value)
    return int(value) if type(sample) is int and is_number else value


def _names(pointer: str) -> list[str]:
    return [name.replace("~1", "/").replace("~0", "~") for name in pointer.split("/")[1:]]


def _decoded(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError, RecursionError:
        return None


def _replaced(document: Any, names: list[str], value: Any) -> Any:
    if not names:
        return value
    copy, key = document.copy(), int(names[0]) if isinstance(document, list) else names[0]
    copy[key] = _replaced(document[key], names[1:], value)
    return copy
