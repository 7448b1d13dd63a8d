"""Predicts what each undo of a plan will find at its turn, from the readings of the calls that are undone before it."""

import unicodedata
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Final
from weakref import WeakKeyDictionary

from execution.core.calls.readings import CURRENT, Reading, Readings
from execution.core.plans.projection import Projection, active_projection

System = tuple[str, str]
"""The name of an intent or wrapped server, and a place."""
_ABSENT: Final = Reading.of(None).digest


@dataclass(frozen=True, slots=True, kw_only=True)
class CallReadings:
    """What a finished call read just before and just after its write. Both are empty if it reads nothing."""

    command_id: str
    system: System
    before: Readings
    after: Readings
    objects: frozenset[str] = frozenset()
    """The hashes of the objects that its arguments name."""
    tool: str = ""
    arguments: Any = None
    present: Any = None
    """The values that its reads return now, while its undo is being checked."""

    @property
    def identifiers(self) -> frozenset[str]:
        return self.objects | {each.object for each in self.after.values() if each.object}

    @property
    def is_creation(self) -> bool:
        """Whether its reads found nothing before the write."""
        return bool(self.before) and not any(each.missing or _values_in(each.value) for each in self.before.values())

    def may_share_object(self, later: CallReadings) -> bool:
        """Whether the later call may have changed this one's objects in a way that the readings' names do not show."""
        if later.system != self.system or (self.names_its_objects and later.names_its_objects):
            return False
        if self.identifiers & later.identifiers:
            return not self._sets_other_fields(later)
        if self.is_creation:
            # The system chose the new object's ID. Arguments that both calls have, such as a project, do not name it.
            named = _values_apart_from(later.arguments, self.arguments)
        elif self.identifiers and later.identifiers:
            return False
        else:
            named = _values_in(later.arguments)
        is_sibling = self.is_creation and self.tool == later.tool
        return not is_sibling and not named.isdisjoint(_values_in([self.arguments, self.present]))

    def _sets_other_fields(self, later: CallReadings) -> bool:
        """Two calls of one tool that read different values, and agree in each argument that both have, do not meet."""
        names = {call.after.get(CURRENT, Reading()).object for call in (self, later)} - {""}
        return self.tool == later.tool and len(names) == 2 and _agree(self.arguments, later.arguments)

    @property
    def names_its_objects(self) -> bool:
        return bool(self.after) and all(each.object for each in self.after.values())

    def changes(self) -> Iterator[tuple[Reading, Reading]]:
        """Yield the earlier and the later state of each named object that the call may have changed."""
        for key, before in self.before.items():
            after = self.after.get(key)
            if after and before.object and not (before.digest and before.digest == after.digest):
                yield before, after

    def destination_of(self, source: Reading) -> str | None:
        """Return the name under which the call left an object that it moved."""
        moved = (after for before, after in self.changes() if is_absent(before) and after.digest == source.digest)
        return next((after.object for after in moved), None)

    def displaces(self, left: Reading) -> bool:
        """Whether the call changed an object that an earlier call had left in this state."""
        return any(
            (is_same_name(before.object, left.object) and before.digest == left.digest)
            or (is_inside(before.object, left.object) and is_absent(left))
            or (is_inside(left.object, before.object) and is_absent(after))
            for before, after in self.changes()
        )


class UndoProjection:
    """The calls whose undos the preview has checked so far, in the order in which those will run."""

    def __init__(self, *, is_work_undo: bool = False) -> None:
        self.is_work_undo = is_work_undo
        self.undone: list[CallReadings] = []
        self.fields: dict[tuple[str, str], dict[str, Any]] = {}
        """The restored fields of objects that have no readings, by place and ID."""

    def found_by_next_call(self, call: CallReadings) -> Readings | None:
        """Return what the next call on the object read before its write, if both calls read the same named value."""
        following = next(filter(call.may_share_object, reversed(self.undone)), None)
        if following is None or CURRENT not in following.before or CURRENT not in call.after:
            return None
        return following.before if is_same_name(call.after[CURRENT].object, following.before[CURRENT].object) else None

    def locate(self, system: System, name: str) -> Reading | str:
        """Return the state that the earlier undos will give the object, or else the name that it has now."""
        for call in reversed(self.undone if name else ()):
            if call.system != system:
                continue
            for before, _ in call.changes():
                if is_same_name(before.object, name):
                    return before
                if not is_inside(name, before.object):
                    continue
                if is_absent(before):
                    return Reading.of(None, name)
                if destination := call.destination_of(before):
                    name = destination.rstrip("/") + name.removeprefix(before.object.rstrip("/"))
                    break
        return name

    def through_other_spellings(self, now: Reading) -> Reading:
        """Return what the undos make of an object that calls may have named differently, as by a relative path."""
        for call in self.undone:
            for before, after in call.changes():
                if after.digest == now.digest and may_be_same_name(after.object, now.object):
                    now = before
                    break
        return now

    def may_affect(self, call: CallReadings) -> bool:
        """Whether an earlier undo may change the call's objects in a way that their names do not show."""
        others = (each for each in self.undone if each.system == call.system)
        return any(not (call.names_its_objects and each.names_its_objects) for each in others)


_BY_PREVIEW: Final = WeakKeyDictionary[Projection, UndoProjection]()


def active_undo_projection() -> UndoProjection:
    """Return the projection of the preview that is running. Outside of a preview, it is a new and empty one."""
    preview = active_projection()
    if preview is None:
        return UndoProjection()
    return _BY_PREVIEW.setdefault(preview, UndoProjection(is_work_undo=preview.is_work_undo))


def is_absent(reading: Reading) -> bool:
    """Whether the object did not exist. The digest tells that also where the value was not kept."""
    return reading.digest == _ABSENT


def is_same_name(first: str, second: str) -> bool:
    """Whether two names are equal, apart from a final slash."""
    return bool(first) and first.rstrip("/") == second.rstrip("/")


def is_inside(name: str, folder: str) -> bool:
    """Whether `name` is a path below `folder`."""
    return bool(folder) and name.rstrip("/").startswith(folder.rstrip("/") + "/")


def may_be_same_name(first: str, second: str) -> bool:
    """Whether two paths may be spellings of one: relative and absolute, or with another case or normal form."""
    shorter, longer = sorted(map(_segments, (first, second)), key=len)
    return bool(shorter) and longer[-len(shorter) :] == shorter


def may_be_within(name: str, folder: str) -> bool:
    """Whether the path, or a folder above it, may be a spelling of `folder`."""
    parts = _segments(name)
    return any(may_be_same_name("/".join(parts[:length]), folder) for length in range(1, len(parts) + 1))


def _values_in(document: Any) -> set[str]:
    if isinstance(document, dict):
        return _values_in(list(document.values()))
    if isinstance(document, list):
        return set().union(*map(_values_in, document))
    return set() if isinstance(document, bool) or document in (None, "") else {str(document)}


def _values_apart_from(document: Any, other: Any) -> set[str]:
    if isinstance(document, dict) and isinstance(other, dict):
        return set().union(*(_values_apart_from(each, other.get(name)) for name, each in document.items()))
    return set() if document == other else _values_in(document)


def _agree(first: Any, second: Any) -> bool:
    if isinstance(first, dict) and isinstance(second, dict):
        return all(_agree(first[name], second[name]) for name in first.keys() & second.keys())
    return bool(first == second)


def _segments(name: str) -> list[str]:
    folded = unicodedata.normalize("NFC", name).casefold()
    return [part for part in folded.split("/") if part not in ("", ".", "..", "~")]
