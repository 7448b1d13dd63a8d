"""Masks the secrets in objects and logs, and refuses a write that would store or evade the mask."""

import base64
import json
import re
from collections.abc import Callable
from typing import Any, Final

from adapters.kubernetes.objects.fields import Object
from remit import CREDENTIAL_MASK, Rejected, find_secrets

Mask = Callable[[str], str]
"""Takes a secret, and returns the text that replaces it."""
Route = tuple[str | int, ...]
"""The keys and list indexes that lead to a value."""
_OBJECT_NAME: Final = re.compile(r"[a-z0-9][a-z0-9.-]{0,252}")
_FLAG: Final = re.compile(r"--?[\w.-]+")


def _mask(secret: str) -> str:
    return CREDENTIAL_MASK


def mask_text(text: str, name: str = "", mask: Mask = _mask, route: Route = ()) -> str:
    """Mask the secrets in a log, a message or a configuration file. All of them count as data, and not as prose."""
    parts = []
    position = 0
    for start, end in find_secrets(text, name=name or "text", path=route):
        parts += [text[position:start], mask(text[start:end])]
        position = end
    return "".join([*parts, text[position:]])


def mask_value(value: Any, name: str = "", mask: Mask = _mask, route: Route = ()) -> Any:
    """Mask the secrets in a JSON value. `name` is the field, variable or flag that the value belongs to."""
    if isinstance(value, dict):
        masked = {}
        for key in sorted(value, key=str):
            masked[key] = mask_value(value[key], field_name(value, key, name), mask, field_route(value, key, route))
        return {key: masked[key] for key in value}
    if isinstance(value, list):
        flags = [name, *(each if _FLAG.fullmatch(str(each)) else name for each in value)]
        names = ("" if str(each)[:2] == "--" else flag for flag, each in zip(flags, value, strict=False))
        items = [mask_value(*each, mask, (*route, 0)) for each in zip(value, names, strict=True)]
        return _with_masked_logins(items, mask)
    if type(value) is int:
        return mask(str(value)) if find_secrets(str(value), name=name or "text", path=route) else value
    return mask_text(value, name, mask, route) if isinstance(value, str) else value


def field_name(fields: Object, key: str, parent: str = "") -> str:
    """Return the name by which a field is judged. The `value` of a variable has the variable's name."""
    label = fields.get("name") or fields.get("key")
    return str(key) if key != "value" else label if isinstance(label, str) else parent


def field_route(fields: Object, key: str, parent: Route) -> Route:
    """Return the route to a field. A `value` that is a document is reached through the name of its variable."""
    label = field_name(fields, key)
    is_document = isinstance(fields[key], dict | list) or str(fields[key]).startswith(("{", "["))
    if key == "value" and label and is_document:
        return (*parent, label)
    return (*parent, str(key))


def mask_rows(rows: list[Object]) -> list[Object]:
    """Mask the rows of a list. A column such as a Certificate's `secret` only names a Secret."""
    return [mask_value(row) | {key: cell for key, cell in row.items() if _names_a_secret(key, cell)} for row in rows]


def _names_a_secret(column: str, cell: Any) -> bool:
    is_name = column.endswith("secret") and isinstance(cell, str) and _OBJECT_NAME.fullmatch(cell)
    return bool(is_name) and not find_secrets(cell, name="existingSecret")


def _with_masked_logins(words: list[Any], mask: Mask) -> list[Any]:
    """A short flag, such as the `-u` of curl, takes a password only in certain commands, so read them as one line."""
    if not (
        all(isinstance(word, str) for word in words) and any(re.match(r"-[a-zA-Z]|--user", word) for word in words)
    ):
        return words
    line = " ".join(word.replace(" ", "\0") for word in words)
    masked = mask_text(line, mask=lambda secret: mask(secret).replace(" ", "\0")).split(" ")
    return [word.replace("\0", " ") for word in masked] if len(masked) == len(words) else words


def mask_error(body: bytes) -> bytes:
    """Mask the passwords in the body of an error response."""
    try:
        return json.dumps(mask_value(json.loads(body))).encode()
    except ValueError:  # only JSON is passed on to agents
        return body


def check_masked_write(sent: Any, stored: Any) -> None:
    """Refuse a manifest or patch that contains the mask, or that could bring a masked value into the open."""
    text = json.dumps(sent)
    if CREDENTIAL_MASK in text or base64.b64encode(CREDENTIAL_MASK.encode()).decode() in text:
        raise Rejected(
            "masked_value",
            f"The write contains {CREDENTIAL_MASK}, which would replace the real value. Patch only the fields that "
            "change. If the mask is inside a text that must change, ask the user for the value.",
        )
    reads_values = isinstance(sent, list) and any(each.get("op") in ("copy", "move") for each in sent)
    if reads_values and mask_value(stored) != stored:
        raise Rejected("masked_value", "The object has masked values, so a JSON patch cannot copy or move its fields.")
