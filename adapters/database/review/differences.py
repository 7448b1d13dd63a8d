"""Reduces two versions of a large value to what differs: the changed keys of JSON, or passages of a text."""

import json
import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from decimal import Decimal
from itertools import islice
from typing import Any, Final, TypeGuard

from remit import DecimalText, FastMatcher

_KEYS_MAX: Final = 40
_ITEMS_MAX: Final = 1_000
_LONG_CHARS: Final = 200
_WORDS_MAX: Final = 3_000
_CONTEXT_WORDS: Final = 5
_PASSAGES_MAX: Final = 10
_SAME_WORDS: Final = 2 * _CONTEXT_WORDS + 1
SHOWN_CHARS_MAX: Final = 10_000
_Passage = tuple[int, int, int, int]
_ABSENT: Final = object()
_EXACT_ENCODER: Final = json.JSONEncoder(sort_keys=True, default=lambda number: [repr(number)])


@dataclass
class Difference:
    """The parts that differ, by a name such as `settings.billing.net_days`. A removed key is only in `before`."""

    before: dict[str, Any] = field(default_factory=dict)
    after: dict[str, Any] = field(default_factory=dict)

    @property
    def removed(self) -> list[str]:
        """The names of the removed keys and items."""
        return [name for name in self.before if name not in self.after]


def may_have_parts(value: object) -> bool:
    """Return False if neither `json_difference` nor `text_difference` can reduce this value."""
    return isinstance(value, str) and (len(value) > _LONG_CHARS or _looks_like_json(value))


def json_difference(name: str, before: object, after: object) -> Difference | None:
    """Return None unless both are JSON objects or both are arrays, and a few of their members differ."""
    if not _looks_like_json(before):
        return None
    try:
        old, new = _parse(before), _parse(after)
        members = list(islice(_members(name, old, new), _KEYS_MAX + 1)) if type(old) is type(new) else []
    except ValueError, RecursionError:
        return None
    if not 0 < len(members) <= _KEYS_MAX:
        return None
    found = Difference()
    for path, *values in members:
        if _is_too_long(*values) and (passages := text_difference(path, *values)):
            found.before |= passages.before
            found.after |= passages.after
            continue
        for side, value in zip((found.before, found.after), values, strict=True):
            if value is not _ABSENT:
                side[path] = _shown(value)
        if _ABSENT not in values and _exact(found.before[path]) == _exact(found.after[path]):
            return None  # only the whole text shows the difference, as between 1.1 and 1.10
    return found


def _is_too_long(*values: object) -> bool:
    return any(isinstance(value, str) and len(value) > SHOWN_CHARS_MAX for value in values)


def as_json(value: object) -> object:
    """Return an object or an array in place of its text, so that a page need not escape it, if nothing is lost."""
    try:
        parsed = _shown(_parse(value))
    except ValueError, RecursionError:
        return value
    return parsed if json.dumps(parsed, ensure_ascii=False) == value else value


def _looks_like_json(text: object) -> TypeGuard[str]:
    return isinstance(text, str) and text.lstrip().startswith(("{", "["))


def _parse(text: object) -> Any:
    """Raises ValueError unless the text is an object or an array without repeated keys."""
    if not _looks_like_json(text):
        raise ValueError
    return json.loads(text, parse_float=Decimal, object_pairs_hook=_object)


def _object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    members = dict(pairs)
    if len(members) < len(pairs):
        raise ValueError
    return members


def _exact(value: Any) -> str:
    """Return text that tells any two different values apart, such as `1` and `true`."""
    return str(value) if type(value) is int else _EXACT_ENCODER.encode(value)


def _shown(value: Any) -> Any:
    """Replace each decimal by a float if that prints as the same number, and otherwise by its text."""
    if isinstance(value, dict):
        return {key: _shown(each) for key, each in value.items()}
    if isinstance(value, list):
        return [_shown(each) for each in value]
    if isinstance(value, Decimal):
        return float(value) if Decimal(repr(float(value))) == value else DecimalText(value)
    return value


def _members(path: str, old: Any, new: Any) -> Iterator[tuple[str, Any, Any]]:
    if isinstance(old, dict) and isinstance(new, dict):
        for key in {**old, **new}:
            member = f"{path}.{key}" if re.fullmatch(r"[\w-]+", key) else f"{path}[{json.dumps(key)}]"
            yield from _members(member, old.get(key, _ABSENT), new.get(key, _ABSENT))
    elif isinstance(old, list) and isinstance(new, list) and len(old) + len(new) <= _ITEMS_MAX:
        yield from _items(path, old, new)
    elif old is _ABSENT or new is _ABSENT or _exact(old) != _exact(new):
        yield path, old, new


def _items(path: str, old: list[Any], new: list[Any]) -> Iterator[tuple[str, Any, Any]]:
    matcher = FastMatcher(None, list(map(_exact, old)), list(map(_exact, new)), autojunk=False)
    for kind, start, end, new_start, new_end in matcher.get_opcodes():
        if kind == "equal":
            continue
        if end - start == new_end - new_start:
            for offset in range(end - start):
                yield from _members(f"{path}[{start + offset}]", old[start + offset], new[new_start + offset])
        else:
            yield from ((f"{path}[{index}]", old[index], _ABSENT) for index in range(start, end))
            yield from ((f"{path}[new {index}]", _ABSENT, new[index]) for index in range(new_start, new_end))


def text_difference(name: str, before: object, after: object) -> Difference | None:
    """Return the changed passages with a few words around them, or None unless both are long texts that differ."""
    if not (isinstance(before, str) and isinstance(after, str)) or before == after:
        return None
    if min(len(before), len(after)) <= _LONG_CHARS:
        return None
    old, new = (re.findall(r"\S{1,40}\s*|\s+", text) for text in (before, after))
    passages = _passages(old, new)
    found = Difference()
    for number, (start, end, new_start, new_end) in enumerate(passages, 1):
        label = name if len(passages) == 1 else f"{name}, passage {number}"
        found.before[label] = _excerpt(old, start, end)
        found.after[label] = _excerpt(new, new_start, new_end)
    return found


def _passages(old: list[str], new: list[str]) -> list[_Passage]:
    """Return each passage's range in the old and the new words. Many are joined, if that one can be shown whole."""
    first = max(_common_length(old, new) - _CONTEXT_WORDS, 0)
    same_end = max(_common_length(old[first:][::-1], new[first:][::-1]) - _CONTEXT_WORDS, 0)
    end, new_end = len(old) - same_end, len(new) - same_end
    whole = [(first, end, first, new_end)]
    if end + new_end - 2 * first > _WORDS_MAX:
        passages = list(_passages_of_long_texts(old, new))
    else:
        groups = FastMatcher(None, old[first:end], new[first:new_end]).get_grouped_opcodes(_CONTEXT_WORDS)
        passages = [(first + one[0][1], first + one[-1][2], first + one[0][3], first + one[-1][4]) for one in groups]
    if len(passages) > _PASSAGES_MAX and not _is_too_long("".join(old[first:end]), "".join(new[first:new_end])):
        return whole
    return passages or whole


def _passages_of_long_texts(old: list[str], new: list[str]) -> Iterator[_Passage]:
    """A passage ends where both texts go on with the same words. Unlike a matcher, this takes linear time."""
    places = defaultdict(list)
    for index in range(len(new) - _SAME_WORDS + 1):
        places[tuple(new[index : index + _SAME_WORDS])].append(index)
    start = new_start = 0
    while start < len(old) or new_start < len(new):
        if start < len(old) and new_start < len(new) and old[start] == new[new_start]:
            start += 1
            new_start += 1
            continue
        end, new_end = _next_match(old, start, places, new_start) or (len(old), len(new))
        before = min(_CONTEXT_WORDS, start, new_start)
        after = min(_CONTEXT_WORDS, len(old) - end)
        yield start - before, end + after, new_start - before, new_end + after
        start, new_start = end, new_end


def _next_match(
    old: list[str], start: int, places: dict[tuple[str, ...], list[int]], new_start: int
) -> tuple[int, int] | None:
    """Return the nearest place in each text from which both have the same words."""
    best = None
    best_distance = 0
    for index in range(start, len(old) - _SAME_WORDS + 1):
        if best and index - start >= min(best_distance, _WORDS_MAX):
            break
        found = places.get(tuple(old[index : index + _SAME_WORDS]), [])
        position = bisect_left(found, new_start)
        if position == len(found):
            continue
        distance = index - start + found[position] - new_start
        if best is None or distance < best_distance:
            best = (index, found[position])
            best_distance = distance
    return best


def _common_length(first: list[str], second: list[str]) -> int:
    pairs = enumerate(zip(first, second, strict=False))
    return next((index for index, (left, right) in pairs if left != right), min(len(first), len(second)))


def _excerpt(words: list[str], start: int, end: int) -> str:
    return ("…" if start else "") + "".join(words[start:end]) + ("…" if end < len(words) else "")
