"""Lets the preview of a plan show each call's diff as it will be after the earlier calls."""

from collections import Counter
from collections.abc import Iterator, Sequence, Set
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final, Literal

from execution.core.calls.readings import Reading
from execution.core.plans.planned_objects import PlannedObjects

_Scope = tuple[str, str]
PlanStage = Literal["proposal", "review", "start"]
"""Why a whole plan is previewed: for its page, to keep that page current, or before its first write."""


class Projection:
    """What the calls so far will have left, by system, place and object. None stands for a value that is not known."""

    def __init__(self, stage: PlanStage = "proposal", *, is_work_undo: bool = False) -> None:
        self.stage = stage
        self.is_work_undo = is_work_undo
        self.switched: set[_Scope] = set()
        """The servers that an earlier call points at another connection, context or project."""
        self.has_unknown_effects = False
        """Whether an earlier call may change objects that it does not list."""
        self._values: dict[tuple[_Scope, str], Reading | None] = {}
        self._updates: dict[tuple[_Scope, str], list[Set[str] | None]] = {}
        self._objects: dict[_Scope, PlannedObjects] = {}
        self._disturbed: list[str] = []
        self._called: Counter[str] = Counter()

    def objects(self, scope: _Scope) -> PlannedObjects:
        """Return the effects on one system's named objects."""
        if scope not in self._objects:
            self._objects[scope] = PlannedObjects()
            self._objects[scope].disturb(self._disturbed)
        return self._objects[scope]

    def disturb(self, paths: Sequence[str]) -> None:
        """Note that a call changes these paths in an unknown way, for every system that can reach them."""
        self._disturbed += paths
        for objects in self._objects.values():
            objects.disturb(paths)

    def note_call(self, system: str) -> None:
        """Note that a call on the system has been previewed."""
        self._called[system] += 1

    def has_call_on(self, system: str) -> bool:
        return system in self._called

    def calls_on(self, system: str) -> int:
        return self._called[system]

    def expect(self, scope: _Scope, name: str, reading: Reading | None) -> None:
        self._values[scope, name] = reading if name else None

    def follows_update(self, scope: _Scope, read: str, fields: Set[str] | None) -> bool:
        """Note an update of an object that has no name, and return whether an earlier call sets the same fields.

        The call that `read`s the object identifies it. Without `fields`, the update replaces all of it.
        """
        earlier = self._updates.setdefault((scope, read), [])
        overlaps = any(each is None or fields is None or each & fields for each in earlier)
        earlier.append(fields)
        return overlaps

    def is_unknown(self, scope: _Scope, name: str) -> bool:
        """Whether an earlier call changes the object in an unknown way, or replaces a folder that contains it."""
        if (scope, name) in self._values:
            return self._values[scope, name] is None
        return any(own == scope and other and name.startswith(f"{other.rstrip('/')}/") for own, other in self._values)

    def expected(self, scope: _Scope, name: str) -> Reading | None:
        return self._values.get((scope, name))


_ACTIVE: Final = ContextVar[Projection | None]("projection", default=None)


@contextmanager
def projecting(stage: PlanStage, *, is_work_undo: bool = False) -> Iterator[Projection]:
    """Make the checks that run inside it see the results of the earlier ones' writes."""
    projection = Projection(stage, is_work_undo=is_work_undo)
    previous = _ACTIVE.get()
    _ACTIVE.set(projection)
    try:
        yield projection
    finally:
        _ACTIVE.set(previous)  # a token would fail if another context closes the coroutine


def active_projection() -> Projection | None:
    """Return the projection of the preview that is running, if any."""
    return _ACTIVE.get()
