"""Detects a wrong field name in a lookup's `match`, which would otherwise make an existing effect look absent.

A missing field alone proves nothing, because often only the write adds it. It counts as wrong if no item has it and an
item would match with a value that it holds elsewhere: under a similar name, or in any text that contains the key.
"""

import logging
from collections.abc import Iterator
from difflib import get_close_matches
from typing import Any, Final

from execution.core.outcomes import FailureClass
from server.intents.declared.expressions import BadValue, Expression, Reference, Scope, condition_holds, nested_strings
from server.intents.declared.outcomes import UnusableLookup

SIMILARITY_MIN: Final = 0.75
_LOG: Final = logging.getLogger("remit.intents")


def check_field_names(match: str, items: list[Scope]) -> None:
    """Raise Unprepared if a wrong field name explains why none of the items matched."""
    for path in Expression(match).references():
        if path[0] not in ("item", "body") or not all(_lacks_path(item, path) for item in items):
            continue
        for item in items:
            values = [
                *_values_of_similar_fields(item, path),
                *(text for _, text in nested_strings(item[path[0]]) if item["key"] in text),
            ]
            # A condition that any value meets, such as `item.deleted_at`, says nothing about the name.
            if any(_matches_with_value(match, item, path, value) for value in values) and not _matches_with_value(
                match, item, path, "\0"
            ):
                _LOG.warning('lookup_field_missing: the response has no %s, which "%s" reads', ".".join(path), match)
                raise UnusableLookup(FailureClass.TRANSIENT, "lookup_field_missing")


def _lacks_path(table: Any, path: Reference) -> bool:
    return bool(path) and isinstance(table, dict) and (path[0] not in table or _lacks_path(table[path[0]], path[1:]))


def _values_of_similar_fields(table: Any, path: Reference) -> Iterator[Any]:
    if not path:
        yield table
    elif isinstance(table, dict):
        names = {name.lower(): name for name in table}
        for name in get_close_matches(path[0].lower(), names, n=1, cutoff=SIMILARITY_MIN):
            yield from _values_of_similar_fields(table[names[name]], path[1:])


def _matches_with_value(match: str, item: Scope, path: Reference, value: object) -> bool:
    try:
        return condition_holds(match, _with_value_at(item, path, value))
    except BadValue:
        return False


def _with_value_at(table: Any, path: Reference, value: object) -> Any:
    return {**table, path[0]: _with_value_at(table.get(path[0], {}), path[1:], value)} if path else value
