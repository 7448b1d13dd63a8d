"""Tells whether an object has exactly the values of an approved write, in all that its undo would replace."""

from typing import Any

from server.intents.declared.fields.references import is_empty
from server.intents.declared.fields.values import WrittenField, includes
from server.intents.pairs.planned import renames
from server.intents.pairs.read_back import ReadBack


def shows_only_write(read_back: ReadBack) -> bool:
    """Long after a write, anything that its page did not predict may be someone's edit."""
    earlier = read_back.earlier
    now = read_back.now
    if earlier is None or now is None:
        return False
    if now.item is None:
        return read_back.shows_write
    if earlier.is_unpredicted or not now.shows_write or not read_back.shows_write:
        return False
    if earlier.guarded_name != now.guarded_name and not renames(earlier):
        return False
    if earlier.call.terms.is_whole or earlier.call.terms.has_declared_undo:  # the undo may replace any field
        effects = read_back.side_effects()
        if effects is None or effects.changed:
            return False
    earlier_values = earlier.before
    return all(_is_as_approved(each, earlier_values.get(each.label)) for each in now.match.fields)


def _is_as_approved(written: WrittenField, earlier: Any) -> bool:
    present = written.before
    if written.is_omitted:
        return is_empty(present) or present == earlier
    if not written.is_round_trip:
        return False
    if written.is_reference or not isinstance(present, dict | list):
        return True
    return _has_nothing_else(present, written.after, earlier)


def _has_nothing_else(present: Any, sent: Any, earlier: Any) -> bool:
    """A server that merges a map keeps the earlier values of the keys that were not sent."""
    if not all(isinstance(each, dict) for each in (present, sent, earlier)):
        return includes(sent, present)
    expected = earlier | sent
    return all(_has_nothing_else(value, expected.get(name), earlier.get(name)) for name, value in present.items())
