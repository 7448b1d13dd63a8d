"""Works out, while a plan is previewed, the state in which the earlier calls will leave a named object.

Names that contain slashes form a tree, so an object moves with its folder.
"""

from collections.abc import Iterable
from dataclasses import dataclass

from execution.core.calls.readings import Reading


@dataclass(frozen=True, slots=True)
class Untouched:
    """No earlier call changes the object. Until the plan runs, it is stored under this name."""

    name: str


@dataclass(frozen=True, slots=True)
class _Written:
    name: str
    reading: Reading | None


@dataclass(frozen=True, slots=True)
class _Moved:
    source: str
    destination: str


@dataclass(frozen=True, slots=True)
class _Disturbed:
    """Everything at or below the name changes in a way that cannot be predicted."""

    name: str


def is_within(name: str, folder: str) -> bool:
    """Whether the name is the folder's own, or lies below it."""
    return name == folder or name.startswith(f"{folder.rstrip('/')}/")


class PlannedObjects:
    """The effects of a plan's calls on one system, in order."""

    def __init__(self) -> None:
        self._effects: list[_Written | _Moved | _Disturbed] = []
        self._spellings: dict[str, str] = {}
        self._moved: dict[str, str] = {}

    def write(self, name: str, reading: Reading | None) -> None:
        """Record the object's next state. None stands for one that cannot be predicted."""
        self._effects.append(_Written(name, reading))

    def move(self, source: str, destination: str) -> None:
        """Record that the destination, and everything below it, takes the place of the source."""
        self._effects.append(_Moved(source, destination))

    def disturb(self, names: Iterable[str]) -> None:
        """Record that these objects or folders change in an unknown way."""
        self._effects.extend(map(_Disturbed, names))

    def state(self, name: str) -> Reading | Untouched | None:
        """Return the object's state after the calls so far, where to read it, or None if it cannot be predicted."""
        own_name = name
        for effect in reversed(self._effects):
            match effect:
                case _Written() if effect.name == name:
                    return effect.reading and effect.reading.named(own_name)
                case _Written(reading=Reading(is_absent=True)) if is_within(name, effect.name):
                    return Reading.of(None, own_name)
                case _Moved() if is_within(name, effect.destination):
                    name = effect.source + name.removeprefix(effect.destination)
                case _Moved() if is_within(name, effect.source):
                    return Reading.of(None, own_name)
                case _Disturbed() if is_within(name, effect.name):
                    return None
                case _:
                    continue
        return Untouched(name)

    def origin(self, name: str) -> str | None:
        """Return the name that the object has until the plan runs, or None if a move leaves nothing under this one."""
        for effect in reversed(self._effects):
            if not isinstance(effect, _Moved):
                continue
            if is_within(name, effect.destination):
                name = effect.source + name.removeprefix(effect.destination)
            elif is_within(name, effect.source):
                return None
        return name

    def is_disturbed(self, name: str) -> bool:
        """Whether a call so far changes the object in an unknown way."""
        return any(isinstance(effect, _Disturbed) and is_within(name, effect.name) for effect in self._effects)

    def has_other_spelling(self, name: str, real_name: str, *, is_moved: bool) -> bool:
        """Record the system's own name for an untouched object, and return whether the plan also calls it otherwise.

        That includes an object in a moved folder that is not spelled as a member of that folder.
        """
        if self._spellings.setdefault(real_name, name) != name:
            return True
        pairs = [(real_name, name, *folder) for folder in self._moved.items()]
        if is_moved:
            self._moved[real_name] = name
            pairs += [(*member, real_name, name) for member in self._spellings.items()]
        return any(
            is_within(real, real_folder) and spelled != folder + real.removeprefix(real_folder)
            for real, spelled, real_folder, folder in pairs
        )
