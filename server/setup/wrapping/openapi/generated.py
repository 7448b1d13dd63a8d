"""Recognizes the `current`, `lookup` and `undo` that were generated for a request, and that a pair may replace.

A file does not record where they came from, and its description may be gone, so they are known by their exact form.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

from server.setup.wrapping.openapi.former_watches import was_ignored

_DELETED: Final = re.compile(
    r"type\(body\) == 'object' && own_fields\(body, `([^`]*)`, `[^`]*`\) \|\| not_null\(body, text\)"
)
_PUT_VALUE: Final = re.compile(r"body\.\{(?:([^:,]+): \1(?:, )?)+\}")
_PUT_PROPOSED: Final = re.compile(
    r"merge\(\{.*'\(not sent: the API keeps or resets it\)'\}, not_null\(args\.body, `\{\}`\)\)"
)
_LIST_VALUE: Final = re.compile(r"body|body\[\]\.\{(id: id|name: name|id: id, name: name)\}")
_LIST_PROPOSED: Final = re.compile(r"not_null\(args\.body(\.\w+)?, `\[\]`\)|\[having\(not_null\(before, .*")
_REFUSALS: Final = (
    "The object did not exist before.",
    "The API does not return every field that was written.",
    "A field was null, and the API does not accept null for it.",
)


def generated_keys(table: Mapping[str, Any]) -> list[str]:
    """Return none of them if the operator has edited any, or if they compare a file in Base64."""
    current = table.get("current")
    method, _, path = table.get("request", "").partition(" ")
    if not isinstance(current, dict) or current.get("request") != f"GET {path}":
        return []
    own = {key: value for key, value in current.items() if key != "request" and value != table.get(key)}
    if not _is_generated_read(method, own):
        return []
    if table.keys().isdisjoint(("lookup", "undo")):
        return ["current"]
    return ["current", "lookup", "undo"] if _is_generated_undo(table) else []


def _is_generated_read(method: str, read: Mapping[str, Any]) -> bool:
    value = read.get("value", "")
    proposed = read.get("proposed", "")
    switches = {key: each for key, each in read.items() if key not in ("value", "proposed")}
    if switches == {"guard": False, "save": False}:
        if deleted := _DELETED.fullmatch(value):
            return all(map(was_ignored, re.findall(r'"([^"]*)"', deleted[1])))
        return bool(_LIST_VALUE.fullmatch(value) and _LIST_PROPOSED.fullmatch(proposed))
    if switches != ({"partial": True} if method == "PATCH" else {}):
        return False
    if value:
        return bool(_PUT_VALUE.fullmatch(value) and _PUT_PROPOSED.fullmatch(proposed))
    return bool(proposed == "args.body")


def _is_generated_undo(table: Mapping[str, Any]) -> bool:
    undo = table.get("undo")
    if not (isinstance(undo, list) and undo) or table.get("lookup") not in (None, {"match": "after == args.body"}):
        return False
    *refusals, call = undo
    return (
        bool(refusals)
        and all(entry.get("refuse") in _REFUSALS for entry in refusals)
        and call.keys() <= {"request", "headers", "json"}
        and call.get("request") == table["request"]
        and call.get("json") in ("${before}", "${without_nulls(before)}")
    )
