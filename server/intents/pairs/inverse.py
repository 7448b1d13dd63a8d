"""The undo of a paired write: the calls that its pair declares, or else the write itself with the earlier values."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.catalog import UndoOutlook
from execution.core.calls.readings import CURRENT, Reading, Readings, is_same_state
from execution.core.calls.shown_values import AS_SHOWN, ON_REQUEST
from execution.core.outcomes import require_value
from execution.intents.model import Compensation
from execution.intents.undo.compiler import outlook_of
from execution.intents.watch import InversePlan, UndoContext
from execution.plans.rollback_promises import NOT_READ, Footprint
from server.intents.declared.expressions import BadValue, Scope, condition_holds, render_templates
from server.intents.declared.fields.labels import listed
from server.intents.declared.inverse import DeclaredInverse
from server.intents.declared.operations import DeclaredContext, DeclaredOperation
from server.intents.declared.schema import Declaration, UndoTable, WriteTable
from server.intents.pairs.call import PairedCall, paired_call
from server.intents.pairs.omitted_references import kept_references, lost_references
from server.intents.pairs.restore import inexact_reason, plan_restore, unknown_content
from server.intents.pairs.state import ROUND_TRIP, ObjectState
from server.intents.pairs.table import Tool
from server.intents.pairs.unsent import failing_if_merged, needing_replacement

_OWN_TOOL: Final = 0
"""The index of the call that repeats the write. The declared calls follow it."""
_FORM_UNKNOWN: Final = "The tool's schema does not say whether it takes an ID or a name there."
_MAY_DIFFER: Final = f"This puts back {AS_SHOWN}. Anything that its read leaves out or alters is not restored."


@dataclass(frozen=True)
class PairInverse:
    """Implements `InverseOfObjects`."""

    tool: Tool
    declaration: Declaration
    reads_created_objects = False
    may_refuse = True
    needs_folders = False

    @cached_property
    def _declared(self) -> list[UndoTable]:
        return [entry for pair in self.tool.pairs for entry in pair.undo if entry.is_remote]

    @property
    def _undoes_parts(self) -> bool:
        return any(pair.undo and (pair.part or pair.raw) for pair in self.tool.pairs)

    @cached_property
    def tables(self) -> list[WriteTable]:
        """The write is repeated as a plain call, because a tool's error must not count as a finished undo."""
        step = self.declaration.steps[0]
        own = WriteTable.model_construct(**{name: getattr(step, name) for name in WriteTable.model_fields})
        own = own.model_copy(update={"item": "`{}`", "result": {}})  # nobody declared what its result means
        return [own, *DeclaredInverse(self.declaration.model_copy(update={"undo": self._declared})).tables]

    @property
    def calls(self) -> Sequence[Compensation]:
        return [Compensation(**self._operation(index).options()) for index in range(len(self.tables))]

    @property
    def system(self) -> str:
        return self.declaration.system_of(self.declaration.steps[0])

    def _operation(self, index: int) -> _UndoOperation:
        return _UndoOperation(self.declaration, self.declaration.steps[0], self.tables[index], self, index)

    def state(self, args: Any, readings: Readings) -> ObjectState | None:
        call = paired_call(self.tool, args.arguments)
        return ObjectState.of(call, readings[CURRENT]) if call else None

    def plan(self, args: Any, before: Readings | None) -> InversePlan:
        call = paired_call(self.tool, args.arguments) if args else None
        if call is None or not call.pair.is_guarded:
            return InversePlan(refusal="Its tool declares no undo for such a call.")
        if not before:
            return InversePlan(refusal=NOT_READ)
        if (state := self.state(args, before)) is None:
            return InversePlan(refusal=f"The earlier value was not saved, because {before[CURRENT].missing}.")
        plan, limits = self._choose_calls(state)
        notes = [] if call.pair.confirmed else [_MAY_DIFFER]
        return replace(plan, note=" ".join(filter(None, [*notes, plan.note, *limits])))

    def outlook(self, state: ObjectState) -> UndoOutlook:
        """Only a confirmed and complete undo counts for a plan's rollback and for a second approver."""
        plan, limits = self._choose_calls(state)
        if plan.calls == (_OWN_TOOL,) and (labels := plan_restore(state).unwritable):
            note = f"Remit promises no undo, because the call may reset {listed(labels)}. {_FORM_UNKNOWN}"
            return UndoOutlook(kind="final", note=note)
        if plan.refusal or (state.call.pair.confirmed and not limits):
            return outlook_of(plan)
        if plan.calls == (_OWN_TOOL,) and (labels := failing_if_merged(state)):
            note = f"Remit promises no undo, because the server may merge {listed(labels)} with what it has stored."
            return UndoOutlook(kind="final", note=note)
        if plan.calls == (_OWN_TOOL,) and (labels := needing_replacement(state)):
            limits = [*limits, f"If the server merges {listed(labels)}, the undo may be refused or incomplete."]
        return UndoOutlook(kind="final", note=" ".join(filter(None, [ON_REQUEST, plan.note, *limits])))

    def is_declared(self, state: ObjectState) -> bool:
        """Whether the undo consists of calls that the pair declares."""
        if not state.call.pair.undo:
            return False
        plan, _ = self._choose_calls(state)
        return not plan.refusal and plan.calls != (_OWN_TOOL,)

    def _choose_calls(self, state: ObjectState) -> tuple[InversePlan, list[str]]:
        """Return the plan, and sentences on what it does not put back."""
        pair = state.call.pair
        scope = {"args": state.call.arguments, "before": state.item}
        try:
            chosen = [entry for entry in pair.undo if entry.when is None or condition_holds(entry.when, scope)]
        except BadValue:
            return InversePlan(refusal="A condition of its undo does not fit the earlier value."), []
        calls = tuple(index for index, entry in enumerate(self._declared, 1) if any(entry is each for each in chosen))
        if refusal := _refusal(state, chosen, has_calls=bool(calls)):
            return InversePlan(refusal=refusal), []
        note = " ".join(entry.note for entry in chosen if entry.note)
        if calls:
            return InversePlan(calls=calls, note=note), []
        if unknown := unknown_content(state):
            reason = f"Remit has not read the earlier value of {listed(unknown)}, so an undo could erase it."
            return InversePlan(refusal=reason), []
        restore = plan_restore(state)
        return InversePlan(calls=(_OWN_TOOL,), note=note, refusal=restore.refusal), restore.limits

    def obstacle(self, before: Readings, after: Readings) -> str:
        if self._undoes_parts and is_same_state(before, after):
            return "The read showed no change after the call, so Remit cannot tell what an undo must put back."
        if labels := lost_references(before, after):
            return f"The call has reset {listed(labels)}. {_FORM_UNKNOWN}"
        if after[ROUND_TRIP].digest == Reading.of(True).digest:
            return ""
        if after[CURRENT].is_absent:
            return "The object is no longer at the path of this call. Only a new call can change that."
        return "After the write, Remit could not confirm the values that were sent, so it cannot rely on the read."

    def footprint(self, args: Any) -> Footprint:
        return Footprint(has_conditions=True)

    def deletes_created_object(self, index: int) -> bool:
        return False

    def variables(self, index: int, ctx: DeclaredContext) -> Scope:
        """Return what the templates of a call get. Raises Unprepared."""
        assert isinstance(ctx, UndoContext)
        state = require_value(self.state(ctx.args, ctx.before), ErrorCode.ARTIFACT_MISSING)
        arguments = _undo_arguments(state, ctx) if index == _OWN_TOOL else state.call.arguments
        return {"args": arguments, "before": state.item}

    def repeats_write(self, ctx: UndoContext) -> bool:
        """Whether the undo calls the write's own tool, with arguments that Remit has worked out."""
        return ctx.calls == (_OWN_TOOL,)

    def reversing_call(self, ctx: UndoContext) -> PairedCall | None:
        """Return the original call, with the arguments of its undo if that repeats the tool."""
        state = self.state(ctx.args, ctx.before)
        if state is None:
            return None
        if ctx.calls != (_OWN_TOOL,):
            return state.call
        return replace(state.call, arguments=_undo_arguments(state, ctx))

    def describe(self, index: int, ctx: DeclaredContext) -> tuple[str, Any]:
        scope = self.variables(index, ctx)
        if index == _OWN_TOOL:
            return self.tool.name, scope["args"]
        table = self.tables[index]
        templates = table.arguments if table.tool else {name: each for name, each in table.templates().items() if each}
        return table.tool or "request", render_templates(templates, scope)

    def shows_call(self, index: int, ctx: DeclaredContext, before: Readings, after: Readings) -> bool:
        earlier = self.state(ctx.args, before)
        now = self.state(ctx.args, after)
        if earlier is None or now is None:
            return False
        if now.item is None or earlier.item is None or earlier.is_deletion or earlier.is_part:
            return before[CURRENT].digest == after[CURRENT].digest
        if index != _OWN_TOOL:
            return earlier.written_values == now.written_values
        restored = plan_restore(earlier).restored
        if not restored or now.is_other_object:  # an earlier release may have matched other fields
            return False
        compared = set(restored) - _stored_substitutes(earlier, now).keys()
        return all(earlier.written_values.get(label) == now.written_values.get(label) for label in compared)

    def stored_substitutes(self, ctx: UndoContext, now: Readings) -> dict[str, Any]:
        """Return the fields that had no value, and now have another empty one that the undo has sent."""
        earlier = self.state(ctx.args, ctx.before)
        present = self.state(ctx.args, now)
        if earlier is None or present is None or ctx.calls != (_OWN_TOOL,):
            return {}
        return _stored_substitutes(earlier, present)

    def sides(self, ctx: UndoContext, now: Readings) -> tuple[Any, Any] | None:
        """Return the two values of the undo's diff, if both are known. The second is what the undo sends."""
        sides = self.sides_as_read(ctx, now)
        earlier = self.state(ctx.args, ctx.before)
        if sides is None or earlier is None or ctx.calls != (_OWN_TOOL,):
            return sides
        restore = plan_restore(earlier)
        sent = {label: value for label, value in earlier.before.items() if label in restore.restored}
        return sides[0], earlier.for_diff(sent | restore.substitutes)

    def sides_as_read(self, ctx: UndoContext, now: Readings) -> tuple[Any, Any] | None:
        """Like `sides`, with the earlier values as the read showed them. Releases up to 0.10.0 signed that diff."""
        earlier = self.state(ctx.args, ctx.before)
        present = self.state(ctx.args, now)
        if earlier is None or present is None:
            return None
        labels = [*earlier.before, *present.before]
        if ctx.calls == (_OWN_TOOL,):
            labels = plan_restore(earlier).restored
        return _side(present, labels), _side(earlier, labels)


def _undo_arguments(state: ObjectState, ctx: UndoContext) -> dict[str, Any]:
    return plan_restore(state, kept_references(ctx.before, ctx.after)).arguments


def _stored_substitutes(earlier: ObjectState, now: ObjectState) -> dict[str, Any]:
    stored = {each.label: each.stored for each in now.match.fields}
    return {
        label: sent
        for label, sent in plan_restore(earlier).substitutes.items()
        if label in stored and stored[label] == sent and earlier.before[label] != sent
    }


def _side(state: ObjectState, labels: Sequence[str]) -> Any:
    return state.for_diff({label: value for label, value in state.before.items() if label in labels})


def _refusal(state: ObjectState, chosen: Sequence[UndoTable], *, has_calls: bool) -> str:
    """Return why there is no undo, or an empty string. `has_calls` means that the pair declares calls for it."""
    noun = state.call.pair.noun
    for entry in chosen:
        if entry.refuse:
            return entry.refuse
    if not has_calls and state.is_deletion:
        return f"Remit cannot create the {noun} again."
    if not has_calls and state.item is None:
        return f"The {noun} did not exist before."
    if not has_calls and state.is_part:
        return "Remit cannot tell which values this call replaces."
    return inexact_reason(state)


@dataclass(frozen=True)
class _UndoOperation(DeclaredOperation):
    inverse: PairInverse
    index: int

    def _template_variables(self, ctx: DeclaredContext) -> Scope:
        return {**super()._template_variables(ctx), **self.inverse.variables(self.index, ctx)}
