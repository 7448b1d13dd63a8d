"""Pairs an MCP tool with a list of its objects, in which Remit finds the one that the call names."""

import re
from collections.abc import Iterable
from typing import Any, Final

from server.intents.pairs.nouns import names_several
from server.setup.wrapping.pairing.arguments import Argument
from server.setup.wrapping.pairing.matches import (
    CONTENT,
    Match,
    constant_for,
    identifies,
    shapes_response,
    source_of,
)
from server.setup.wrapping.pairing.signatures import Signature
from server.setup.wrapping.pairing.words import GETS, KEYS, NUMBERS, OPAQUE_KEYS, Words, word_set

_EARLIEST: Final = "1970-01-01"
_LATEST: Final = "2100-01-01"
_LOWER_BOUNDS: Final = word_set("after begin from min since start")
_UPPER_BOUNDS: Final = word_set("before end max to until")
_PAGE_SIZE: Final = re.compile(r"limit|per page|page size|max results")
_PAGE_SIZE_MAX: Final = 500


def is_plural(tool: Signature) -> bool:
    return any(map(names_several, tool.phrase.subject[-1:]))


def is_list(read: Signature) -> bool:
    verb = read.phrase.verb
    return verb == "list" or ((not verb or verb in GETS) and is_plural(read))


def member_key(write: Signature, nouns: Words) -> Argument | None:
    """Return the argument that names one of these objects. An optional name is more likely a new one."""
    keys = [each for each in write.arguments if identifies(each, nouns) and each.kind != "boolean"]
    keys = [each for each in keys if each.is_required or each.words[-1] in OPAQUE_KEYS]
    return max(keys, key=lambda each: (each.is_required, each.words[-1] in OPAQUE_KEYS), default=None)


def find_keys(key: Argument) -> dict[str, str]:
    """Return `find`. In a list of labels, `label_name` is the `name`, and `label_id` is whichever ID they have."""
    field = key.words[-1]
    if field.endswith("id") and field in KEYS:
        field = key.path[-1]
    elif field in NUMBERS:
        field = "number" if field != "iid" else field
    elif field not in KEYS:
        field = "id" if key.kind == "number" else "name"
    return {field: f"${{{key.expression}}}"}


def match_list(write: Signature, read: Signature, key: Argument) -> Match | None:
    """Pass on only what says where the object is. A new value, used as a filter, would hide the object."""
    sources = []
    for wanted in read.arguments:
        if constant_for(wanted) or _widest_value(wanted) or (not wanted.is_required and shapes_response(wanted)):
            continue
        source = source_of(wanted, write, ())
        if wanted.is_required and (source is None or source is key):
            return None
        if source and (wanted.is_required or _says_where(source)):
            sources.append((wanted, source))
    return Match(write, read, sources)


def widest_values(arguments: Iterable[Argument]) -> list[tuple[Argument, Any]]:
    """Return the constants with which a list leaves out as little as it can."""
    return [(wanted, value) for wanted in arguments if (value := _widest_value(wanted))]


def _says_where(source: Argument) -> bool:
    return not (source.choices or source.words[-1] in CONTENT or _is_date(source))


def _widest_value(wanted: Argument) -> Any:
    if everything := [each for each in wanted.choices if each.lower() in ("all", "any")]:
        return everything[0]
    if _PAGE_SIZE.fullmatch(" ".join(wanted.words)) and type(wanted.schema.get("maximum")) is int:
        is_real_limit = wanted.schema["maximum"] < 2**31  # some libraries state the range of the type
        return min(wanted.schema["maximum"], _PAGE_SIZE_MAX) if is_real_limit else None
    if not (wanted.is_required and _is_date(wanted)):
        return None
    is_day = wanted.schema.get("format") == "date" or re.search(r"YYYY-MM-DD(?![T ]H)", wanted.description)
    time = "" if is_day else "T00:00:00Z"
    if _LOWER_BOUNDS.intersection(wanted.words):
        return f"{_EARLIEST}{time}"
    if _UPPER_BOUNDS.intersection(wanted.words):
        return f"{_LATEST}{time}"
    return None


def _is_date(argument: Argument) -> bool:
    about = f"{argument.schema.get('format', '')} {' '.join(argument.words)} {argument.description}"
    return argument.kind == "string" and bool(re.search(r"(?i)\b(date|time|datetime|ISO ?8601|RFC ?3339)\b", about))
