"""Some servers return the same ID now as `1` and now as `"1"`."""

import re
from collections.abc import Callable
from typing import Any, Final

from server.intents.declared.fields.references import ID_KEYS, snake_case

_WHOLE_NUMBER: Final = re.compile(r"0|[1-9][0-9]{0,19}")


def spellings(value: Any, label: str = "") -> list[Any]:
    """Return the value as it is, with its IDs as numbers, and with its IDs as texts."""
    return [value, with_ids_as(int, value, label), with_ids_as(str, value, label)]


def with_ids_as(spell: Callable[[Any], Any], value: Any, label: str = "") -> Any:
    """A field that lists whole numbers counts as a list of IDs. Any other value keeps its type, which may matter."""
    if isinstance(value, dict):
        return {name: with_ids_as(spell, member, name) for name, member in value.items()}
    if isinstance(value, list):
        if label and all(map(_is_whole_number, value)):
            return list(map(spell, value))
        return [with_ids_as(spell, each) for each in value]
    is_id = _is_whole_number(value) and re.split("[._]", snake_case(label))[-1] in ID_KEYS
    return spell(value) if is_id else value


def _is_whole_number(value: Any) -> bool:
    return type(value) in (int, str) and _WHOLE_NUMBER.fullmatch(str(value)) is not None
