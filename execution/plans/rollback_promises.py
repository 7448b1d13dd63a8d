"""Corrects the undo outlook of a call for the plan that it is in, before the approver sees it."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, Protocol, runtime_checkable

from execution.catalog import CatalogEntry, UndoOutlook
from execution.core.calls.check_fields import PreviewData
from execution.core.command import StepContext
from execution.core.decisions.outage import is_outage
from execution.core.outcomes import CannotTell
from execution.core.plans.groups import Reversibility
from execution.core.plans.undo_projection import may_be_same_name, may_be_within
from execution.ports import Ports

if TYPE_CHECKING:  # commands that only read a status import this module
    from execution.admission.groups import StoredCall
    from execution.engine.leased_saga import WorkerContext

NOT_READ: Final = "Remit could not read the object in advance, so it cannot promise an undo."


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

    async def read_outlook(self, ports: Ports, context: StepContext, *, is_stale: bool) -> UndoOutlook | None:
        """Judge a call by the present state of its objects, unless its undo does not depend on that.

        `is_stale` means that an earlier call of the plan may change them first.
        """


class RollbackPromises:
    """The undos that the preview has promised so far, by the objects and targets that they need."""

    def __init__(self, env: WorkerContext) -> None:
        self._env = env
        self._systems: set[tuple[str, str]] = set()
        self._objects: dict[tuple[str, str], dict[str, tuple[int, bool]]] = {}
        self._targets: dict[str, int] = {}

    async def judge(
        self, position: int, intent: CatalogEntry, call: StoredCall, context: StepContext
    ) -> UndoOutlook | CannotTell:
        """Return the outlook to show. `context` has the results of the call's checks."""
        support = intent.undo
        if support is None:
            return UndoOutlook(kind=Reversibility.FINAL)
        outlook = support.outlook(call.params, context.receipts)
        if not isinstance(support, FootprintSupport):
            return outlook
        system = (call.params["intent"], call.proposal.site)
        if not call.uses and not any(PreviewData.of(each.data).outlook for each in context.receipts.values()):
            reading = support.read_outlook(self._env.performer.ports, context, is_stale=system in self._systems)
            found = await self._env.performer.read(reading)
            if isinstance(found, CannotTell):
                return found if is_outage(found.code) else UndoOutlook(kind=Reversibility.FINAL, note=NOT_READ)
            outlook = found or outlook
        self._systems.add(system)
        if outlook.kind == Reversibility.FINAL:
            return outlook
        return self._after_earlier_calls(position, call, support.footprint(call.params), outlook)

    def _after_earlier_calls(
        self, position: int, call: StoredCall, footprint: Footprint, outlook: UndoOutlook
    ) -> UndoOutlook:
        """A call that stays is not harmless if it stands in the way of an earlier undo."""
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
