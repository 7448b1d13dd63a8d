"""Follows a value back through the agent's own writes, to what the agent read.

Suppose it read a stock of 10, and the row now has 8. If its own writes went from 10 to 9 and from 9 to 8, it knows the
value. If they went from 9 to 8, someone else took one first. A value that it set itself is known whatever came before.
"""

import base64
import json
import zlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from execution.core.calls.readings import Reading, Readings
from execution.core.stale_reads.replacements import ReplacedValue, options_of

VALUES_MAX: Final = 4_000
"""A larger write keeps no digests, and so explains nothing to later ones."""
_DIGEST_CHARS: Final = 16


@dataclass(frozen=True, slots=True)
class ValueChange:
    """What one write did to one value, as digests. None is unknown. `ReplacedValue` explains `argument`."""

    before: str | None
    after: str | None
    is_supplied: bool = False
    argument: Sequence[str] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class OwnWrite:
    """A command of the agent that has sent a write. `changes` is keyed by `key_of`, and `record` is JSON."""

    changes: Mapping[str, ValueChange]
    arguments: Any
    has_landed: bool
    ended_at_ms: int | None
    session: str = ""
    record: str | None = None
    is_undo: bool = False
    is_undone: bool = False

    def ended_before(self, at_ms: int) -> bool:
        return self.ended_at_ms is not None and self.ended_at_ms < at_ms


def key_of(name: str, field: str) -> str:
    """Return the digest under which a value's change is stored."""
    return Reading.of([name, field]).digest[:_DIGEST_CHARS]


def _key_of_parts(value: ReplacedValue) -> str:
    """Return the key which says that a write has recorded each part that it changes in the value around this one."""
    return Reading.of([value.object, value.part_of, "parts"]).digest[:_DIGEST_CHARS]


def _digest(value: Any) -> str | None:
    return None if value is ReplacedValue.UNKNOWN else Reading.of(value).digest[:_DIGEST_CHARS]


def pack_changes(values: Sequence[ReplacedValue]) -> str | None:
    """Return the text that is stored in the check's result, or None if there are no values or too many."""
    if len(values) > VALUES_MAX:
        values = [each for each in values if not each.part_of]
    if not 0 < len(values) <= VALUES_MAX:
        return None
    document = {}
    for value in values:
        after = None if value.argument else _digest(value.after)
        change = [_digest(value.before), after, value.how != "edits", list(value.argument)]
        document[key_of(value.object, value.field)] = change
        if value.part_of and after is not None:
            document[_key_of_parts(value)] = [after, after, False, []]
    return base64.b64encode(zlib.compress(json.dumps(document).encode())).decode()


def unpack_changes(packed: str) -> dict[str, ValueChange]:
    """Reverse `pack_changes`."""
    document = json.loads(zlib.decompress(base64.b64decode(packed)))
    return {key: ValueChange(*change) for key, change in document.items()}


def as_observed(changes: Mapping[str, ValueChange], before: Readings, after: Readings) -> dict[str, ValueChange]:
    """Prefer the readings around a write to its preview, because an edit may have followed other changes."""
    observed = dict(changes)
    for name, first in before.items():
        second = after.get(name)
        if first.object and first.digest and second is not None and second.digest:
            key = key_of(first.object, "")
            is_supplied = key in changes and changes[key].is_supplied
            observed[key] = ValueChange(first.digest[:_DIGEST_CHARS], second.digest[:_DIGEST_CHARS], is_supplied)
    return observed


def with_unknown_results(changes: Mapping[str, ValueChange]) -> dict[str, ValueChange]:
    """Return the changes of a write that the system stored differently."""
    return {key: replace(change, after=None, argument=()) for key, change in changes.items()}


def reversed_changes(changes: Mapping[str, ValueChange]) -> dict[str, ValueChange]:
    """Return the changes that the undo of a write makes."""
    return {key: ValueChange(change.after, change.before) for key, change in changes.items()}


def explains_difference(value: ReplacedValue, shown: Any, writes: Sequence[OwnWrite]) -> bool | None:
    """Whether these writes, newest first, lead from the shown value to the present one. None if older ones might."""
    answers = {explains_digest(value, _digest(each), writes) for each in options_of(shown)}
    if True in answers:
        return True
    return None if None in answers else False


def has_left(value: ReplacedValue, writes: Sequence[OwnWrite]) -> bool | None:
    """Whether the newest of these writes that changed the value has left it as it is. None if none changed it."""
    key = key_of(value.object, value.field)
    for write in writes:
        change = write.changes.get(key)
        if change is None:
            continue
        if change.after == _digest(value.before):
            return True
        if write.has_landed:
            return change.after is None
    return None


def supplies_values(packed: str | None) -> bool:
    """Whether the write of `pack_changes` sets or removes a value, instead of building on all that it finds."""
    return packed is not None and any(each.is_supplied for each in unpack_changes(packed).values())


def has_digest(value: ReplacedValue, digest: str | None) -> bool:
    """Whether the present value is the one with this digest."""
    return _digest(value.before) == digest


def explains_digest(value: ReplacedValue, shown_digest: str | None, writes: Iterable[OwnWrite]) -> bool | None:
    """Like `explains_difference`. Without a digest, the writes must lead back to one that supplied the value."""
    key = key_of(value.object, value.field)
    digest = _digest(value.before)
    is_present = True
    for write in writes:
        change = write.changes.get(key)
        if change is None and _may_change_part(write, value):
            return True
        if change is None:
            continue
        if change.argument and value.holds is not None and is_present:
            is_step = value.holds(_argument_at(write.arguments, change.argument))
        elif change.after is None:
            is_step = write.has_landed
        else:
            is_step = change.after == digest
        if not is_step:
            if write.has_landed:
                return False
            continue
        if change.is_supplied or change.before in (None, shown_digest):
            return True
        digest = change.before
        is_present = False
    return None


def _may_change_part(write: OwnWrite, value: ReplacedValue) -> bool:
    """Whether the write has changed the value around a part, and has not recorded where."""
    if not value.part_of or key_of(value.object, value.part_of) not in write.changes:
        return False
    parts = write.changes.get(_key_of_parts(value))
    return parts is None or parts.after is None


def _argument_at(arguments: Any, path: Sequence[str]) -> Any:
    for name in path:
        arguments = arguments.get(name) if isinstance(arguments, dict) else None
    return arguments
