"""The fields of a step's result that say how the stored state differs from what was approved."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

READ_BACK: Final = "remit_read_back"
"""UNCHANGED, DIFFERS, SHOWN_OTHERWISE or ALSO_LOST. A write that was stored as approved has no such field."""
UNCHANGED: Final = "unchanged"
DIFFERS: Final = "differs"
SHOWN_OTHERWISE: Final = "shown_otherwise"
"""A read that may be wrong, or may alter what it returns, shows other values. STORED has them."""
ALSO_LOST: Final = "also_lost"
"""The approved values were stored, but the object lost others."""
LOST_VALUES: Final = "remit_lost"
"""The earlier values of the fields that lost data beyond what was approved, as text."""
STORED: Final = "remit_stored"
"""What the system has in the places that differ, as text."""
NOT_STORED: Final = "remit_not_stored"
"""The approved values that the system does not have, as text."""
NOTICE: Final = "remit_notice"
"""Sentences that the write's own code adds to the command's status."""
NOT_PREDICTED: Final = "Remit could not predict the result, so it could not check it."
"""The NOTICE of a write whose page showed no result."""
REMARK: Final = "remit_remark"
"""Like NOTICE, for what casts no doubt on the write."""
MERGED: Final = "remit_merged"
"""The names of the lists and maps in which the server kept members that the call omitted, as text."""
ACCEPTED_FIELD: Final = "http_status"
"""Records a 202 response."""
NOT_SHOWN_YET: Final = "remit_not_shown_yet"
"""Marks such a write if the reads after it did not show it in time."""
NOT_RESTORED: Final = "remit_not_restored"
"""Marks an undo that stored what was approved, if that is not quite the earlier value. Its NOTICE explains."""
PARTIAL: Final = "remit_partial"
"""Marks the result of a write that took effect without a request that must follow it."""
UNFINISHED: Final = "unfinished"
"""In such a result, a sentence that says what is missing."""
_RUN_MAX: Final = 100_000
_FIELDS: Final = (READ_BACK, STORED, NOT_STORED, LOST_VALUES, MERGED)


def was_accepted(data: Mapping[str, Any]) -> bool:
    """Whether the server has said that it will make the write later."""
    return data.get(ACCEPTED_FIELD) == 202


def without_read_back(data: Mapping[str, Any]) -> dict[str, Any]:
    """Return a result's other fields."""
    return {name: value for name, value in data.items() if name not in _FIELDS}


NEW_KEYS: Final = "remit_new_keys"
"""In a step's result, the keys that a database gave to inserted rows: `{table: {"keys": [...], "more": count}}`.

A key is a text, or the first and last of a run of whole numbers. `more` counts those that did not fit.
"""


def expand_keys(keys: Sequence[str | Sequence[int]]) -> Iterator[str]:
    """Yield each of a table's keys under `NEW_KEYS`."""
    for key in keys:
        if isinstance(key, str):
            yield key
        else:
            first, last = key
            yield from map(str, range(first, min(last + 1, first + _RUN_MAX)))
