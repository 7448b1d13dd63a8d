"""Brings JSON documents and their members into a form that does not depend on how a database prints them.

The form of a member is the text that `->>` gives, so it does not tell 10 from "10", nor null from a missing member.
"""

import json
from collections.abc import Iterator
from decimal import Decimal
from functools import lru_cache
from typing import Any, Final

from adapters.database.stale_reads import spelling
from adapters.database.statement.json_paths import Path

NOT_JSON: Final = object()
_DEPTH_MAX: Final = 100


@lru_cache(maxsize=4)  # each member of a document asks
def parse_document(text: str | None) -> Any:
    """Return the JSON value of a text, or NOT_JSON. Numbers become texts, and NULL counts as null."""
    if text is None:
        return None
    try:
        document = json.loads(text, parse_int=spelling.of_number, parse_float=_fraction)
    except ValueError, ArithmeticError, RecursionError:
        return NOT_JSON
    may_be_deep = text.count("{") + text.count("[") > _DEPTH_MAX
    return NOT_JSON if may_be_deep and _is_too_deep(document) else document


def is_container(text: object) -> bool:
    """Whether a stored value begins like an object or an array."""
    return isinstance(text, str) and text.lstrip().startswith(("{", "["))


def member_at(document: Any, path: Path) -> Any:
    """Return the member, or None if there is none."""
    for step in path:
        document = _members(document).get(step)
    return document


def form_of(member: Any) -> str | None:
    """Return the text by which a member is compared."""
    if member is None:
        return None
    return member if isinstance(member, str) else json.dumps(member, ensure_ascii=False, sort_keys=True)


def changed_paths(before: Any, after: Any, path: Path = ()) -> Iterator[Path]:
    """Yield the path of each member that differs, after those of the members around it."""
    if before == after:
        return
    yield path
    old = _members(before)
    new = _members(after)
    for step in old | new:
        yield from changed_paths(old.get(step), new.get(step), (*path, step))


def is_within(path: Path, outer: Path) -> bool:
    """Whether a path leads to the outer one's member or into it."""
    return path[: len(outer)] == outer


def _members(value: Any) -> dict[str, Any]:
    if isinstance(value, list):
        return {str(index): item for index, item in enumerate(value)}
    return value if isinstance(value, dict) else {}


def _is_too_deep(document: Any) -> bool:
    level = [document]
    for _ in range(_DEPTH_MAX):
        level = [member for each in level for member in _members(each).values()]
    return bool(level)


def _fraction(text: str) -> str:
    """MySQL and SQLite print a fraction as a double, with 15 to 17 digits."""
    return spelling.of_number(f"{Decimal(text):.14g}")
