"""Corrects the undo outlook of a call for the plan that it is in, before the approver sees it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol, runtime_checkable

from execution.admission._groups import StoredCall
from execution.catalog import CatalogEntry, UndoOutlook
from execution.core._groups import Reversibility
from execution.core._undo_projection import may_be_same_name, may_be_within


@dataclass(frozen=True, slots=True, kw_only=True)
class Footprint:
    """What the arguments of a call tell about its undo.

    objects: the names of the objects that it changes, each with whether it removes the object.
    always_stays: its tool declares a harmless effect and no inverse.
    has_conditions: the values of its arguments decide whether it can be undone.
    uses_target: any later command on the same target prevents its undo.
    """

    objects: Mapping[str, bool] = field(default_factory=dict)
    always_stays: bool = False
    has_conditions: bool = False
    uses_target: bool = False


@runtime_checkable
class FootprintSupport(Protocol):
    """An `UndoSupport` that can tell which objects a call concerns."""

    def footprint(self, params: Mapping[str, Any]) -> Footprint:
        """Judge a call by its frozen plan."""


class RollbackPromises:
    """The undos that the preview has promised so far, by the objects and targets that they need."""

    def __init__(self) -> None:
        self._objects: dict[tuple[str, str], dict[str, tuple[int, bool]]] = {}
        self._targets: dict[str, int] = {}

    def judge(self, position: int, intent: CatalogEntry, call: StoredCall, outlook: UndoOutlook) -> UndoOutlook:
        """Return the outlook to show. A call that stays is not harmless if it stands in the way of an earlier undo."""
        if outlook.kind == Reversibility.FINAL or not isinstance(intent.undo, FootprintSupport):
            return outlook
        footprint = intent.undo.footprint(call.params)
        if call.uses and footprint.has_conditions:
            return UndoOutlook(kind=Reversibility.FINAL, note="Its undo depends on a value that is not known yet.")
        objects = self._objects.setdefault((call.params["intent"], call.proposal.site), {})
        if outlook.kind == Reversibility.UNDOABLE:
            objects |= {name: (position, is_removed) for name, is_removed in footprint.objects.items()}
            if footprint.uses_target and call.target:
                self._targets[call.target] = position
            return outlook
        blocked = self._targets.get(call.target or "")
        if blocked is None and footprint.always_stays:
            blocked = _blocked_call(objects, footprint)
        if blocked is None:
            return outlook
        note = f"{outlook.note} Call {blocked} cannot be undone after it.".strip()
        return UndoOutlook(kind=Reversibility.FINAL, note=note)


def _blocked_call(objects: Mapping[str, tuple[int, bool]], footprint: Footprint) -> int | None:
    """A removed folder also comes back into existence if something is created below it."""
    for name, (position, is_removed) in objects.items():
        overlaps = may_be_within if is_removed else may_be_same_name
        if any(overlaps(own, name) for own in footprint.objects):
            return position
    return None
