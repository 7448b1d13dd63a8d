"""The state of the objects that a command changes, as it read them just before or just after its write."""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

CURRENT: Final = "current"
"""The name of the only reading of an intent that declares `current`."""
STATE_UNCLEAR: Final = "state_unclear"
"""The code of a lookup whose readings neither prove a write nor rule it out. Only an operator can decide then."""
WRITE_NOT_SHOWN: Final = "write_not_shown"
"""The same for a paired read, which cannot rule a write out even if the object looks as before."""
UNREADABLE: Final = "it could not be read"
TOO_LARGE_TO_READ: Final = "it is too large to read"
NOT_TEXT: Final = "it is not UTF-8 text"
MAYBE_NOT_TEXT: Final = "it has replacement characters (U+FFFD), so it may not be UTF-8 text"
REPLACEMENT_CHARACTER: Final = "\ufffd"


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading:
    """The state of one object: absent, exact, or inexact if `missing` is set. Only an exact one has a `value`.

    digest: changes with the object. It is empty if nothing at all could be read.
    object: its name in the system, such as a path, if the intent gives one.
    missing: why `value` is not known, to complete "The earlier value was not saved because …".
    encrypted: stands for a value with a secret in the journal. `execution.intents.objects.saved_secrets` makes and
        opens it.
    digits: a note of the numbers in `value` that have lost digits as floats, in a form that the intent chooses.
    """

    value: Any = None
    digest: str = ""
    object: str = ""
    missing: str = ""
    encrypted: Mapping[str, Any] | None = None
    digits: str = ""

    @classmethod
    def of(cls, value: Any, name: str = "") -> Reading:
        text = json.dumps(value, sort_keys=True)
        return cls(value=value, digest=hashlib.sha256(text.encode()).hexdigest(), object=name)

    @classmethod
    def unreadable(cls, name: str = "", why: str = UNREADABLE) -> Reading:
        return cls(object=name, missing=why)

    @classmethod
    def decoded(cls, value: Any, name: str = "") -> Reading:
        """Like `of`, for a value whose decoder replaces invalid bytes instead of reporting them."""
        reading = cls.of(value, name)
        is_lossy = isinstance(value, str) and REPLACEMENT_CHARACTER in value
        return reading.without_value(MAYBE_NOT_TEXT) if is_lossy else reading

    @property
    def is_absent(self) -> bool:
        return self.digest == ABSENT.digest

    def named(self, name: str) -> Reading:
        return replace(self, object=name)

    def without_value(self, why: str) -> Reading:
        return Reading(digest=self.digest, object=self.object, missing=self.missing or why)


Readings = Mapping[str, Reading]
ABSENT: Final = Reading.of(None)


def to_document(readings: Readings) -> dict[str, Any]:
    """Return readings as they are stored."""
    return {name: _stored_fields(each) for name, each in readings.items()}


def _stored_fields(reading: Reading) -> dict[str, Any]:
    """The approval of an undo signs a digest of these fields, so a plain reading must not gain any."""
    fields = {"value": reading.value, "digest": reading.digest, "object": reading.object, "missing": reading.missing}
    if reading.digits:
        fields["digits"] = reading.digits
    return fields | {"encrypted": reading.encrypted} if reading.encrypted else fields


def from_document(document: Mapping[str, Any] | None) -> Readings | None:
    """Load stored readings."""
    return None if document is None else {name: Reading(**each) for name, each in document.items()}


def is_same_state(first: Readings, second: Readings) -> bool:
    """Whether every object was readable both times, and is unchanged."""
    return first.keys() == second.keys() and all(
        each.digest and each.digest == second[name].digest for name, each in first.items()
    )
