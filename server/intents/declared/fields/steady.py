"""Reduces an object to what only an edit changes: no counters, no relative times, and other objects by their IDs.

Digests of the result are stored with waiting commands, so it must stay the same for the same input.
"""

import json
import re
from collections.abc import Collection
from typing import Any, Final

from server.intents.declared.fields.references import (
    ID_KEYS,
    as_list,
    identity_of,
    is_empty,
    snake_case,
    title_of,
    values_at,
)

_DEPTH_MAX: Final = 12
_BOOKKEEPING: Final = re.compile(
    r"(.*_)?(updated|modified|changed|edited|accessed|viewed|seen|fetched|retrieved)(_(at|on|by|time|date|unix))?"
    r"|(.*_)?(ago|etag|elapsed|uptime|humanized)|last_(login|activ|used|update|sync).*|(request|trace)_id"
    r"|now|server_time|update_time|expires_in|expiry_time"
)
_COUNTER: Final = re.compile(
    r".+_(count|counter)|(num|number_of)_.*|(total|open|closed)_\w+s|(finished|useful|total|skipped)_\w+_number"
    r"|views|hits|visits|comments|stars|forks|watchers|followers|likes|votes|downloads|age_(s|ms|seconds|days)"
)
_OWN_PARTS: Final = re.compile(r"(^|_)(comment|note|reply|replie|attachment|annotation)s?(_|$)")
"""Such a count of the object itself may be the only sign of content that would be deleted with it."""
_RELATIVE_TIME: Final = re.compile(
    r"(?i)\b((about\s)?(\d{1,9}|an?|a\sfew)\s?((second|sec|minute|min|hour|day|week|month|year)s?|[smhd]),?\s){1,3}ago\b"
    r"|\bjust now\b"
)
_SIGNED_URL: Final = re.compile(r"(?i)(https?://[^\s?]+)\?\S*?(signature|sig|jwt)=")
_SHARED_LISTS: Final = re.compile(
    r"(.*_)?(labels|tags|topics|assignees|reviewers|members|users|owners|watchers|teams|groups|categories|projects)"
)
_CONTENT_KEYS: Final = frozenset({"body", "text", "content", "value", "result", "data"})
_SETTINGS_KEYS: Final = frozenset({"meta", "metadata", "config", "settings", "options", "spec", "fields", "attributes"})


def is_unordered(name: str) -> bool:
    """Whether a list of this name is a set of things that exist by themselves."""
    return _SHARED_LISTS.fullmatch(snake_case(name)) is not None


def is_content(name: str) -> bool:
    """Whether a field of this name holds what people store, even if that has an `id` and a `name`."""
    return name in _CONTENT_KEYS or name in _SETTINGS_KEYS


def embeds_others(name: str, value: Any) -> bool:
    """Whether a field holds objects that outlive its owner, as labels do and comments do not."""
    if is_content(name) or is_empty(value) or (isinstance(value, list) and not is_unordered(name)):
        return False
    return all(
        values_at(each, ID_KEYS) and title_of(each) and _CONTENT_KEYS.isdisjoint(each) for each in as_list(value)
    )


def identities(value: Any) -> list[str]:
    """Return the sorted IDs of one embedded object or of several."""
    return sorted(str(identity_of(each)) for each in as_list(value))


def without_relative_times(text: str) -> str:
    return _RELATIVE_TIME.sub("", text)


def steady(value: Any, ignored: Collection[str] = (), depth: int = 0, *, by_id: bool = True) -> Any:
    """Return the value without what changes by itself. `by_id` reduces embedded objects to their IDs."""
    if isinstance(value, str):
        signed = None if " " in value else _SIGNED_URL.match(value)
        return signed[1] if signed else value
    if depth > _DEPTH_MAX or not isinstance(value, dict | list):
        return value
    if isinstance(value, list):
        return [steady(each, ignored, depth + 1, by_id=by_id) for each in value]
    kept = {}
    for name, member in value.items():
        if name in ignored or is_empty(member) or _changes_by_itself(name, member, is_own=depth == 0):
            continue
        is_user_data = name in _CONTENT_KEYS and values_at(value, ID_KEYS)
        if is_user_data:  # it can have any field names
            kept[name] = member
        elif by_id and embeds_others(name, member):
            kept[name] = identities(member)
        elif not by_id and isinstance(member, list) and is_unordered(name):
            members = steady(member, ignored, depth + 1, by_id=False)
            kept[name] = sorted(members, key=lambda each: json.dumps(each, sort_keys=True))
        else:
            kept[name] = steady(member, ignored, depth + 1, by_id=by_id)
    return kept


def _changes_by_itself(name: str, value: Any, *, is_own: bool) -> bool:
    words = snake_case(name)
    if type(value) in (int, float) and _COUNTER.fullmatch(words):
        return not (is_own and _OWN_PARTS.search(words))
    if isinstance(value, str) and name not in _CONTENT_KEYS and _RELATIVE_TIME.fullmatch(value):
        return True
    return not isinstance(value, bool) and _BOOKKEEPING.fullmatch(words) is not None
