"""Marks a preview that could not show the object which its call replaces or deletes.

The approval of such a page counts only while the object cannot be read. Otherwise a person is asked again, with a diff.
"""

from collections.abc import Mapping
from typing import Any, Final

from execution.core.calls.check_fields import PreviewData
from execution.core.calls.readings import ABSENT

UNREAD_FIELD: Final = "remit_unread"
NOW_READABLE: Final = "now_readable"
"""The code with which such a write is not prepared, and the reason with which its approval is voided."""


def is_unread(data: Mapping[str, Any]) -> bool:
    """Whether a check's result has the mark."""
    return bool(data.get(UNREAD_FIELD))


def has_become_readable(signed: Mapping[str, Any], found: Mapping[str, Any]) -> bool:
    """Whether the second result of a check shows an object that the first could not."""
    return is_unread(signed) and PreviewData.of(found).state_digest not in (None, ABSENT.digest)
