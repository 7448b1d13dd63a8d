"""Sorts the keys of the dictionaries that a server has printed into a text, as Python's `str()` does.

Nothing is evaluated. Only quotes, brackets and commas are read, so a value such as `array([0.1])` stays as it is.
Digests of the result are stored with waiting commands, so it must stay the same for the same input.
"""

import re
from typing import Any, Final

_TEXT_CHARS_MAX: Final = 2_000_000
_DEPTH_MAX: Final = 32
_QUOTED: Final = r"""'(?>[^'\\\n]|\\.)*+'|"(?>[^"\\\n]|\\.)*+\""""
_START: Final = re.compile(r"""\{\s*+['"]""")
_SYNTAX: Final = re.compile(rf"""{_QUOTED}|[][(){{}},'"]""")
_KEY: Final = re.compile(rf"({_QUOTED}|-?[\d.]++|True|False|None)(?::|\Z)")
"""The key of a dictionary's entry, or a whole member of a set."""
_WHOLE_DICTIONARY: Final = re.compile(r"(?s)[^\n{]{0,200}+\{'.*\}[\])]*+\s*+")
_CLOSING: Final = {"{": "}", "[": "]", "(": ")"}


class _NotParsed(Exception):
    """The text has an open quote or bracket, or is nested too deeply."""


def is_printed_dictionary(response: Any) -> bool:
    """Whether a response, or one of its blocks, is Python's text of a dictionary or a list of them."""
    parts = [response]
    if isinstance(response, dict | list):
        parts = list(response) if isinstance(response, list) else [response.get("result")]
    texts = [each for each in parts if isinstance(each, str) and len(each) <= _TEXT_CHARS_MAX]
    return any(map(_WHOLE_DICTIONARY.fullmatch, texts))


def with_sorted_keys(value: Any, depth: int = 0) -> Any:
    """Return the value with the dictionaries in its texts sorted. What cannot be parsed stays as it is."""
    if depth > _DEPTH_MAX:
        return value
    if isinstance(value, dict):
        return {name: with_sorted_keys(member, depth + 1) for name, member in value.items()}
    if isinstance(value, list):
        return [with_sorted_keys(member, depth + 1) for member in value]
    if isinstance(value, str) and len(value) <= _TEXT_CHARS_MAX:
        return _sorted_text(value)
    return value


def _sorted_text(text: str) -> str:
    parts = []
    position = 0
    while start := _START.search(text, position):
        try:
            dictionary, end = _sorted_brackets(text, start.start(), depth=0)
        except _NotParsed:  # trying each later start too would take quadratic time
            break
        parts += [text[position : start.start()], dictionary]
        position = end
    return "".join([*parts, text[position:]])


def _sorted_brackets(text: str, start: int, depth: int) -> tuple[str, int]:
    """Return the text from the bracket at `start` to its partner, and the position after that. Raises _NotParsed."""
    if depth > _DEPTH_MAX:
        raise _NotParsed
    opening = text[start]
    entries: list[list[str]] = [[]]
    position = start + 1
    while found := _SYNTAX.search(text, position):
        entries[-1].append(text[position : found.start()])
        position = found.end()
        sign = found[0]
        if sign == _CLOSING[opening]:
            texts = list(map("".join, entries))
            return opening + ",".join(_sorted_entries(texts) if opening == "{" else texts) + sign, position
        if sign == ",":
            entries.append([])
        elif sign in _CLOSING:
            inner, position = _sorted_brackets(text, found.start(), depth + 1)
            entries[-1].append(inner)
        elif len(sign) > 1:
            entries[-1].append(sign)
        else:
            break
    raise _NotParsed


def _sorted_entries(entries: list[str]) -> list[str]:
    """The spaces between them stay where they are. If a key occurs twice, the order decides its value."""
    contents = [each.strip() for each in entries]
    keys = {found[1] for each in contents if (found := _KEY.match(each))}
    if len(keys) < len(entries):
        return entries
    return [entry.replace(old, new, 1) for entry, old, new in zip(entries, contents, sorted(contents), strict=True)]
