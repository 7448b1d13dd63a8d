"""Check a proposed ACF value against its field's schema, and convert it to the type that the site expects. No I/O."""

import re
from contextlib import suppress
from datetime import date, datetime, time
from typing import Any, Final

from execution.articles.ports.custom_fields import Schema, choices_of, empty_value, is_empty, types_of
from execution.articles.publishing.site.field_lookup import FieldRefused, convert_to_json_type
from execution.core.events import canonical
from execution.text.plurals import list_first

CHOICES_SHOWN_MAX: Final = 30
_SCALAR_TYPES: Final = ("string", "integer", "number", "boolean")
_FORMATS: Final = {
    "uri": (re.compile(r"(?:https?://|mailto:|tel:|[/#])[^\s\"<>\[\]^`{}]*"), "a full, percent-encoded URL"),
    "email": (re.compile(r"[^\s@<>]+@[\w-]+(?:\.[\w-]+)+"), "an email address"),
}
"""WordPress rewrites or refuses other values."""
_TIME_FORMATS: Final = {
    "`Ymd`": (date.fromisoformat, "%Y%m%d", "a date such as 2027-05-03"),
    "`Y-m-d H:i:s`": (datetime.fromisoformat, "%Y-%m-%d %H:%M:%S", "a date and time such as 2027-05-03 09:30"),
    "`H:i:s`": (time.fromisoformat, "%H:%M:%S", "a time such as 09:30"),
}
"""ACF names the format only in a field's description, and would store any text."""
_ONE_DIGIT_HOUR: Final = re.compile(r"(?<![\d:])(?=\d:)")
_LOWER_BOUNDS: Final = {"minimum": "", "minItems": " items"}
_UPPER_BOUNDS: Final = {"maximum": "", "maxItems": " items", "maxLength": " characters"}


def refusal(key: str, problem: str) -> FieldRefused:
    """Return the error for one field."""
    return FieldRefused("custom_fields", f'The ACF field "{key}" {problem}')


def acf_value(key: str, value: Any, schema: Schema, current: Any = None) -> Any:
    """Return the value to store. Members that an object omits keep their `current` values. Raises FieldRefused."""
    types = types_of(schema)
    if is_empty(value) and value is not False:
        return _emptied(key, schema, current)
    if isinstance(value, dict) and "object" in types:
        return _object_value(key, value, schema, current)
    if isinstance(value, list) and "array" in types:
        _check_bounds(key, len(value), schema, "minItems", "maxItems")
        return [acf_value(key, each, schema.get("items") or {}) for each in value]
    if choices := choices_of(schema):
        if str(value) not in choices:
            raise refusal(key, f"must be one of: {list_first(choices, CHOICES_SHOWN_MAX)}.")
        return str(value)
    return _scalar_value(key, value, schema) if types else value


def check_backslashes(key: str, *values: Any) -> None:
    """Refuse new values that would be stored differently, and old ones that an undo could not restore."""
    if "\\\\" in canonical(values):
        raise refusal(key, "has or would get a backslash, which ACF's API removes. The user can edit it in WordPress.")


def check_restorable(key: str, current: Any, schema: Schema) -> None:
    """Refuse to fill a field that an undo could not empty again."""
    if is_empty(current) and _rejects_null(schema):
        fix = 'The user can set it in WordPress, or make it optional ("Allow Null").'
        raise refusal(key, f"is empty, and ACF's API would not let an undo empty it again. {fix}")


def _rejects_null(schema: Schema) -> bool:
    """True for radio buttons without "Allow Null", and for a required picture or file."""
    is_required_file = schema.get("required") is True and types_of(schema) == {"integer"}
    return is_required_file or None not in schema.get("enum", [None])


def _emptied(key: str, schema: Schema, current: Any) -> Any:
    if schema.get("required") is True or _rejects_null(schema):
        raise refusal(key, "is required, so it cannot be empty.")
    members = schema.get("properties") or {}
    if isinstance(current, dict) and members.keys() != {"title", "url", "target"}:
        # Unlike a link, a group is stored member by member.
        return _object_value(key, dict.fromkeys(members), schema, current)
    return empty_value(schema)


def _object_value(key: str, value: dict[str, Any], schema: Schema, current: Any) -> dict[str, Any]:
    members = schema.get("properties")
    if not members:
        return value
    if unknown := sorted(value.keys() - members.keys()):
        raise refusal(key, f'has no member "{unknown[0]}". Its members are: {", ".join(members)}.')
    before = current if isinstance(current, dict) else {}
    result = dict(before)
    for name, member in members.items():
        if name in before and name not in value:
            continue
        result[name] = acf_value(f"{key}.{name}", value.get(name, member.get("default")), member, before.get(name))
        if name in before and is_empty(before[name]) != is_empty(result[name]) and empty_value(member) is None:
            problem = "cannot be emptied through ACF's API, which this change or its undo would need."
            raise refusal(f"{key}.{name}", f"{problem} The user can edit it in WordPress.")
    return result


def _scalar_value(key: str, value: Any, schema: Schema) -> Any:
    converted = _in_declared_type(key, value, types_of(schema))
    if not isinstance(converted, str):
        _check_bounds(key, converted, schema, "minimum", "maximum")
        return converted
    _check_bounds(key, len(converted), schema, "maxLength")
    if schema.get("format") in _FORMATS:
        pattern, expected = _FORMATS[schema["format"]]
        if not pattern.fullmatch(converted):
            raise refusal(key, f"needs {expected}.")
    for mark in _TIME_FORMATS:
        if mark in schema.get("description", ""):
            return _in_time_format(key, converted, mark)
    return converted


def _in_time_format(key: str, text: str, mark: str) -> str:
    parse, stored_format, expected = _TIME_FORMATS[mark]
    try:
        parsed = parse(_ONE_DIGIT_HOUR.sub("0", text.strip()))
    except ValueError:
        raise refusal(key, f"needs {expected}.") from None
    if getattr(parsed, "tzinfo", None) is not None:
        raise refusal(key, f"stores no time zone. Send the site's local time, as {expected}.")
    if "H" in mark and ":" not in text:  # Python would read a bare day as midnight, and "2027" as 20:27
        raise refusal(key, f"needs {expected}.")
    return format(parsed, stored_format)


def _in_declared_type(key: str, value: Any, types: set[str]) -> Any:
    for json_type in filter(types.__contains__, _SCALAR_TYPES):
        with suppress(ValueError, OverflowError, RecursionError):
            return convert_to_json_type(value, json_type)
    raise refusal(key, f"needs a value of the type {' or '.join(sorted(types))}.")


def _check_bounds(key: str, size: float, schema: Schema, *keywords: str) -> None:
    for keyword in schema.keys() & keywords:
        bound = schema[keyword]
        if keyword in _LOWER_BOUNDS and size < bound:
            raise refusal(key, f"needs at least {bound}{_LOWER_BOUNDS[keyword]}.")
        if keyword in _UPPER_BOUNDS and size > bound:
            raise refusal(key, f"allows at most {bound}{_UPPER_BOUNDS[keyword]}.")
