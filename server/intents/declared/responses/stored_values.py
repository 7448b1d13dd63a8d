"""Describes how what a system has stored differs from what a write sent."""

import json
import re
from collections.abc import Collection, Mapping
from itertools import zip_longest
from typing import Any, Final

from execution.core.calls.read_back import DIFFERS, NOT_STORED, READ_BACK, STORED
from execution.core.calls.refusals import CREDENTIAL_MASK
from execution.intents.excerpts import excerpt
from execution.secrets.fields import is_secret_field, may_be_secret_field

_MASKED: Final = re.compile(r"(?i)\*\*|••|xxxx|\.\.\.|…|redacted|filtered|hidden|masked|encrypted")
_EMPTY: Final[tuple[Any, ...]] = (None, "", [], {})


def stored_instead(proposed: Any, stored: Any, secrets: Collection[str]) -> dict[str, str]:
    """Return the result fields for a value that was read back. They are empty if it has all that was proposed."""
    if _includes(stored, proposed):
        return {}
    if isinstance(proposed, dict) and isinstance(stored, dict):
        stored = {name: stored[name] for name in _differing_fields(stored, proposed)}
    elif isinstance(proposed, str) and isinstance(stored, str):
        lines = enumerate(zip_longest(proposed.split("\n"), stored.split("\n")), start=1)
        stored = next({f"line {number}": found} for number, (wanted, found) in lines if wanted != found)
    return {READ_BACK: DIFFERS, STORED: stored_text(stored, secrets)}


def not_stored(values: Any, secrets: Collection[str]) -> dict[str, str]:
    """Return the result fields for values that the system does not have. They are empty if there are none."""
    return {READ_BACK: DIFFERS, NOT_STORED: _as_text(values, secrets)} if values else {}


def dropped_by_response(sent: Any, returned: Any, secrets: Collection[str]) -> dict[str, str]:
    """Return the result fields for the sent fields that the returned object shows as empty, or as a shorter list.

    Other differences prove nothing, because APIs often take an ID or a name and return the whole object.
    """
    if not (isinstance(sent, dict) and isinstance(returned, dict)):
        return {}
    dropped = {
        name: returned[name]
        for name, value in sent.items()
        if name in returned and _is_dropped(value, returned[name]) and not is_withheld(name, value, returned[name])
    }
    return {READ_BACK: DIFFERS, STORED: stored_text(dropped, secrets)} if dropped else {}


def stored_text(value: Any, secrets: Collection[str]) -> str:
    """Return an excerpt of what a system has stored, without secrets."""
    return _as_text(_without_secrets(value), secrets)


def _is_dropped(sent: Any, returned: Any) -> bool:
    if isinstance(sent, list) and isinstance(returned, list):
        return len(returned) < len({json.dumps(each, sort_keys=True) for each in sent})
    return bool(sent) and returned in _EMPTY


def _includes(stored: Any, proposed: Any) -> bool:
    """Fields that only one side has do not count, and neither does an object that was sent as its ID or name."""
    if isinstance(stored, Mapping) and isinstance(proposed, Mapping):
        return not _differing_fields(stored, proposed)
    if isinstance(stored, Mapping) and proposed not in _EMPTY:
        return proposed in stored.values()
    if isinstance(stored, list) and isinstance(proposed, list):
        return len(stored) == len(proposed) and all(map(_includes, stored, proposed))
    return bool(stored == proposed) or (stored in _EMPTY and proposed in _EMPTY)


def _differing_fields(stored: Mapping[str, Any], proposed: Mapping[str, Any]) -> list[str]:
    return [
        name
        for name, value in proposed.items()
        if name in stored and not _includes(stored[name], value) and not is_withheld(name, value, stored[name])
    ]


def is_withheld(name: str, sent: Any, returned: Any) -> bool:
    """Many APIs accept a secret, and return nothing, a mask or a hash for it."""
    if is_secret_field(name, sent):
        return True
    return may_be_secret_field(name, sent) and (returned in _EMPTY or bool(_MASKED.search(str(returned))))


def _without_secrets(value: Any, name: str = "") -> Any:
    if value not in _EMPTY and may_be_secret_field(name, value):
        return CREDENTIAL_MASK
    if isinstance(value, Mapping):
        return {key: _without_secrets(member, key) for key, member in value.items()}
    return list(map(_without_secrets, value)) if isinstance(value, list) else value


def _as_text(value: Any, secrets: Collection[str]) -> str:
    return excerpt(json.dumps(value, ensure_ascii=False), secrets)
