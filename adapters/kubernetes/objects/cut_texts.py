"""Refuses a manifest or patch with a text that the read of a large object has cut."""

from collections.abc import Iterator
from typing import Any, Final

from remit import Rejected, is_cut_copy

CUT_MARK: Final = "[cut by Remit:"
_ADVICE: Final = (
    "A text was cut when it was read, so writing it back would lose its end. Patch only the other fields. If that "
    "text must change, ask the user for all of it."
)


def refuse_cut_texts(sent: Any, stored: Any) -> None:
    """Raises Rejected. A patch does not say simply which text it replaces, so each stored one is considered."""
    for text in _texts(sent):
        if CUT_MARK not in text:
            continue
        mark = "".join(text[text.rindex(CUT_MARK) :].partition("]")[:2])
        earlier = list(_texts(stored))
        is_stored = any(mark in each for each in earlier)
        if not is_stored and any(is_cut_copy(text, each) for each in ("", *earlier)):
            raise Rejected("cut_text", _ADVICE)


def _texts(value: Any) -> Iterator[str]:
    if isinstance(value, dict):
        value = list(value.values())
    if isinstance(value, list):
        for child in value:
            yield from _texts(child)
    elif isinstance(value, str):
        yield value
