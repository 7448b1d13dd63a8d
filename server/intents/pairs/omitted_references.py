"""Follows the references that a write omits, because a PUT may keep or clear them.

Each gets a reading of its own. The digests before and after the write then tell its undo which ones to leave alone.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

from execution.core.calls.readings import Reading, Readings
from server.intents.declared.fields.references import as_list, identity_of
from server.intents.declared.fields.values import WrittenField
from server.intents.pairs.call import PairedCall
from server.intents.pairs.request_forms import UnknownForm, in_request_form, is_described

_WRITABLE: Final = "reference:"
_UNWRITABLE: Final = "unwritable reference:"


def is_omitted_reference(written: WrittenField) -> bool:
    return written.is_omitted and any(identity_of(each) is not None for each in as_list(written.stored))


def omitted_argument(call: PairedCall, written: WrittenField) -> Any:
    """Return the argument that sets the stored value of an omitted field. Raises UnknownForm."""
    if written.is_reference and not is_described(call, written.path):
        raise UnknownForm
    return in_request_form(call, written.path, written.stored)


def omitted_references(call: PairedCall, fields: Sequence[WrittenField]) -> dict[str, bool]:
    """Return their labels, and for each whether Remit knows how to send it."""
    found: dict[str, bool] = {}
    if any(entry.is_remote for entry in call.pair.undo):  # its author has said what to send
        return found
    for written in filter(is_omitted_reference, fields):
        found[written.label] = False
        with suppress(UnknownForm):
            omitted_argument(call, written)
            found[written.label] = True
    return found


def reference_readings(call: PairedCall, fields: Sequence[WrittenField]) -> Readings:
    """Return a reading for each reference in the call's terms, also if the object no longer has that field."""
    values = {}
    for written in filter(is_omitted_reference, fields):
        values[written.label] = written.contents
        with suppress(UnknownForm):
            values[written.label] = omitted_argument(call, written)
    readings = {}
    for label, is_writable in call.terms.omitted_references.items():
        prefix = _WRITABLE if is_writable else _UNWRITABLE
        readings[f"{prefix}{label}"] = Reading.of(Reading.of(values.get(label)).digest)
    return readings


def kept_references(before: Readings, after: Readings) -> set[str]:
    """Return the labels of those that the write has left as they were."""
    names = (name for name in before if name.startswith((_WRITABLE, _UNWRITABLE)))
    return {name.partition(":")[2] for name in names if name in after and before[name].digest == after[name].digest}


def lost_references(before: Readings, after: Readings) -> list[str]:
    """Return the labels of those that the write has reset, and that Remit cannot send."""
    kept = kept_references(before, after)
    labels = (name.removeprefix(_UNWRITABLE) for name in before if name.startswith(_UNWRITABLE))
    return [label for label in labels if label not in kept]
