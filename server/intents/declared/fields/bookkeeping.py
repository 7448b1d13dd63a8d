"""Recognizes the fields that a server keeps up to date by itself, for the undo of a creation.

That undo deletes the whole object, so a name is only a hint. A field that a request can set is always compared.
Digests that depend on `is_bookkeeping` are stored, so it must keep its results.
"""

import re
from typing import Final

from server.intents.declared.fields.references import snake_case

_WHEN_OR_WHO: Final = r"at|on|by|time|date|datetime|timestamp|ts|unix|utc|gmt|ms|ip|id"
_ACTIVITY: Final = re.compile(
    rf"(.*_)?((last)?(updated|modified|changed|accessed|seen)|last_?login)(_?({_WHEN_OR_WHO}))*"
    r"|(.*_)?(etag|ago|views(_count)?)"
)
_OWN_VERSION: Final = re.compile(r"((content|entity|lock|object|record|resource|row)_?)?(version|revision)(_number)?")


def is_bookkeeping(name: str) -> bool:
    """Whether the words of a name are those of a time of activity, a count of views or the object's own version."""
    return names_activity(name) or _OWN_VERSION.fullmatch(_words(name)) is not None


def names_activity(name: str) -> bool:
    """Like `is_bookkeeping`, without versions, which people often choose."""
    return _ACTIVITY.fullmatch(_words(name)) is not None


def _words(name: str) -> str:
    return re.sub(r"[\W_]+", "_", snake_case(name)).strip("_")
