"""Remembers which fields the audited commands wrote, so that Remit's own later writes are not reported as edits."""

from collections import defaultdict
from collections.abc import Iterable
from pathlib import PurePosixPath

from execution.core.calls.written_values import WrittenValue
from execution.core.command import Command, SagaState
from execution.core.states import EffectClass

WriteTime = tuple[int, int]


def system_of(root: Command) -> tuple[str, str]:
    """Return the intent or server of a command, and its place."""
    return root.object_kind, root.site


def write_time(saga: SagaState) -> WriteTime:
    """Order commands by their pivots. One with a slow follow-up can end after a command that wrote later."""
    pivots = (row for row in saga.members if row.effect_class is EffectClass.PIVOT)
    row = next(pivots, saga.root)
    return row.completed_at_ms or saga.root.completed_at_ms or 0, saga.root.created_at_ms


class LaterWrites:
    """The time of the last write to each field in one system. The field None stands for the whole object."""

    def __init__(self) -> None:
        self._times: defaultdict[str, dict[str | None, WriteTime]] = defaultdict(dict)
        self._overwritten: set[tuple[str, str | None, WriteTime]] = set()

    def add(self, values: Iterable[WrittenValue], at: WriteTime) -> None:
        """Record one command's writes."""
        for value in values:
            times = self._times[value.object.rstrip("/")]
            for name in value.fields or [None]:
                times[name] = max(at, times.get(name, at))
                if value.state in ("changed", "gone"):
                    self._overwritten.add((value.object.rstrip("/"), name, at))

    def explains(self, value: WrittenValue, at: WriteTime) -> bool:
        """Whether a command after that time wrote one of the value's fields, its object, or a folder above it."""
        if not value.object:
            return False
        name = value.object.rstrip("/")
        later = self._written_after(name, at)
        if value.state == "earlier":  # a write whose own value is gone has not put that one back
            later = {field for field in later if (name, field, self._times[name][field]) not in self._overwritten}
        if None in later or later.intersection(value.fields) or (later and not value.fields):
            return True
        folders = PurePosixPath(value.object).parents
        is_missing = value.state in ("gone", "earlier")
        return is_missing and any(None in self._written_after(str(folder), at) for folder in folders)

    def _written_after(self, name: str, at: WriteTime) -> set[str | None]:
        return {field for field, written in self._times.get(name, {}).items() if written > at}
