"""Gives a wrapped tool's intent the check, the readings and the undo of its pairs.

A pair can be wrong, so its read can show that a write was made, but never that it was not.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields, replace
from functools import partial
from typing import Any, Final, cast

from execution.catalog import Place
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.read_back import NOTICE, READ_BACK, REMARK, SHOWN_OTHERWISE, was_accepted
from execution.core.calls.readings import CURRENT, WRITE_NOT_SHOWN, Readings, is_same_state
from execution.core.calls.unread import NOW_READABLE, is_unread
from execution.core.command import StepContext
from execution.core.decisions.restored_steps import STATE_NOT_RECORDED
from execution.core.definition import Action, CheckFinding
from execution.core.outcomes import CannotTell, FailureClass, LookupResult, Present, Receipt, Unprepared
from execution.intents.calls import AnyContext, BoundIntent, Hooks
from execution.intents.model import Check, Compensation, Intent, Step
from execution.intents.objects.restored_calls import has_only_placeholders, read_for_restore
from execution.intents.objects.watched_calls import WatchedBinding, whole_receipt, with_readings
from execution.intents.objects.write_guard import require_approved_state
from execution.intents.undo.calls import UndoBinding
from execution.intents.watch import WatchedIntent
from execution.plans.approval import planned_results
from execution.ports import Ports
from server.intents.declared.objects.watch import CHANGED
from server.intents.declared.operations import DeclaredContext
from server.intents.declared.previews.call_warnings import with_warnings
from server.intents.declared.previews.current import CHANGED_MESSAGE
from server.intents.pairs.additions import as_on_page
from server.intents.pairs.inverse import PairInverse
from server.intents.pairs.naming import name_of
from server.intents.pairs.observation import with_observation
from server.intents.pairs.preview import preview_call, read_for_page
from server.intents.pairs.proof import ProvingWatch
from server.intents.pairs.responses import NotShown
from server.intents.pairs.shifted_parts import require_same_part
from server.intents.pairs.state import NAME, ObjectState
from server.intents.pairs.table import Tool
from server.intents.pairs.undo_binding import PairedUndoBinding
from server.intents.pairs.watch import NOT_READABLE, PLANNED, PairWatch, readings_of
from server.intents.pairs.write import Prepare, changed_since_page, prepare_write

_MESSAGES: Final = {
    NOT_READABLE: "Remit could not read the object again, so it cannot tell whether someone has changed it.",
    WRITE_NOT_SHOWN: "The response was lost, and reading the object does not show whether the write was made.",
}
_STORED_DESPITE_ERROR: Final = "The tool returned an error, but reading the object shows that the write was made."
_MAY_BE_EARLY: Final = "The server may not have finished its work when Remit read that."
_NOT_SHOWN: Final = CannotTell(code=WRITE_NOT_SHOWN, hopeless=True)


def with_pairs(
    intent: WatchedIntent, tool: Tool, reads: Mapping[str, Tool], has_left_context: Callable[[DeclaredContext], bool]
) -> WatchedIntent:
    """`reads` has the server's tools in the mode `read`."""
    watch = PairWatch(tool, reads, has_left_context)
    inverse = PairInverse(tool, tool.declaration)
    test: Any = partial(preview_call, watch, inverse)
    if tool.declaration.warn:
        test = partial(with_warnings, tool.declaration, test)
    checks = [each for each in intent.checks if each.name != CHANGED]
    checks.append(Check(CHANGED, test, message=CHANGED_MESSAGE, until=intent.all_steps[0].name))
    step = intent.all_steps[0]
    own_prepare = cast("Prepare", step.prepare)  # that of a declared step is always asynchronous
    step = replace(step, prepare=partial(prepare_write, watch, own_prepare))
    if not any(pair.is_guarded for pair in tool.pairs):
        return replace(intent, checks=checks, steps=[step])
    options = {each.name: getattr(intent, each.name) for each in fields(intent) if each.init}
    options |= {
        "checks": checks,
        "steps": [replace(step, lookup=watch.read)],  # the binding compares the readings
        "watch": watch,
        "inverse": inverse,
        "messages": {**intent.messages, **_MESSAGES},
    }
    return _PairedIntent(**options)


async def still_shows_write(intent: Intent, ctx: AnyContext, after: Readings | None) -> bool | None:
    """Return whether the object shows a finished call. `after` was read just after it. Raises Unprepared.

    A guessed read can show only that the call's address now leads to another object.
    """
    assert isinstance(intent, WatchedIntent) and isinstance(intent.watch, PairWatch)
    watch = intent.watch
    call = watch.call_of(ctx)
    if call is None:
        return None
    is_guessed = not (call.pair.confirmed or watch.reads_own_url(call))
    has_deleted = call.pair.action == "delete" or (call.pair.raw and call.deletes_something)
    if is_guessed and not (call.terms.identity or has_deleted):
        return None

    state = await watch.read_state(ctx)
    if state is None:
        return None
    if state.is_other_object or _replaces_deleted_object(state, ctx, after):
        return False
    if is_guessed or not (state.is_deletion or state.compared or state.item is None):
        return None
    return state.shows_write


def _replaces_deleted_object(state: ObjectState, ctx: AnyContext, after: Readings | None) -> bool:
    """A server may go on showing a deleted object, so it counts only if it was gone or has another name."""
    if state.call.pair.raw and state.is_part:
        return after is not None and after[CURRENT].is_absent
    if not state.is_deletion or state.shows_write:
        return False
    if after is not None and after[CURRENT].is_absent:
        return True
    is_nameless = not state.lasting_ids and state.name == name_of(state.call, None)
    if is_nameless and after is not None and after[CURRENT].digest:  # only its values tell it from another one
        return after[CURRENT].digest != state.readings()[CURRENT].digest
    signed_name = PreviewData.of(ctx.results[CHANGED].data).name_digest
    return signed_name is not None and signed_name != state.readings()[NAME].digest


@dataclass(frozen=True)
class _PairedIntent(WatchedIntent):
    def bind(self, places: Mapping[str, Place], hooks: Hooks) -> BoundIntent:
        assert isinstance(self.watch, PairWatch)
        return _PairedBinding(intent=self, places=places, hooks=hooks, watch=self.watch)

    def undo_binding_type(self) -> type[UndoBinding]:
        return PairedUndoBinding


@dataclass(frozen=True, kw_only=True)
class _PairedBinding(WatchedBinding):
    watch: PairWatch

    @property
    def _is_confirmed(self) -> bool:
        return all(pair.confirmed for pair in self.watch.tool.pairs if pair.is_guarded)

    @property
    def _proving(self) -> _PairedBinding:
        """The binding for a write that no response has confirmed."""
        return replace(self, watch=ProvingWatch(self.watch.tool, self.watch.reads, self.watch.has_left_context))

    def adapt(self, action: Action[Ports], name: str, operation: Step | Compensation) -> Action[Ports]:
        """A call that could not be read still needs the probe, which holds it back during an outage."""
        probe = partial(self.probe, name, operation.probe) if operation.probe else None
        read_state = partial(self._read_for_restore, name) if self._is_confirmed else None
        return replace(super().adapt(action, name, operation), probe=probe, read_state=read_state)

    async def _read_for_restore(self, name: str, ports: Ports, context: StepContext) -> Readings:
        if self.gate_name(CHANGED) in context.receipts and name.upper() not in context.receipts:
            return {}  # the check has just signed the same digest
        return await read_for_restore(self, self.watch, name, ports, context)

    async def _run_check(
        self, check: Check, ports: Ports, context: StepContext
    ) -> tuple[CheckFinding, ...] | Receipt | CannotTell:
        """Let the check see what a plan's page has shown, as it sees the signed result of a single call."""
        gate = self.gate_name(CHANGED)
        if check.name == CHANGED and gate in context.previewed:
            context = replace(context, receipts={gate: context.previewed[gate], **context.receipts})
        elif check.name == CHANGED and context.plan_id and gate not in context.receipts:
            context = await self._with_planned_result(ports, context)
        return await super()._run_check(check, ports, context)

    async def _with_planned_result(self, ports: Ports, context: StepContext) -> StepContext:
        """At its turn, a call is previewed again. It must keep to the terms that the plan's page has promised."""
        if ports.journal is None:
            return context
        planned = await ports.journal.read(partial(planned_results, root_id=context.root_id))
        result = planned.get(self.gate_name(CHANGED))
        if result is None or PreviewData.of(result.data).state_digest is None:
            return context
        return replace(context, receipts={**context.receipts, PLANNED.upper(): result})

    async def read_approved_state(self, ctx: AnyContext, ports: Ports, context: StepContext) -> Readings:
        if await self._has_become_readable(ctx):
            raise Unprepared(FailureClass.BUSINESS, NOW_READABLE)
        state = await self.watch.read_state(ctx, is_patient=True)
        before = readings_of(state)
        compared = before
        if state is not None and state.call.terms.added_to:
            compared = as_on_page(state, PreviewData.of(ctx.results[CHANGED].data).state_digest).readings()
        try:
            if state is not None:
                await require_same_part(state, compared, ctx, ports, self.gate_name(CHANGED))
            await require_approved_state(self.watch, compared, ctx, ports)
        except Unprepared as error:
            if error.code == CHANGED and state is not None and not state.call.terms.is_former:
                raise changed_since_page(state, ctx) from None
            raise
        return before

    async def _has_become_readable(self, ctx: AnyContext) -> bool:
        signed = ctx.results.get(CHANGED)
        call = self.watch.call_of(ctx)
        if signed is None or call is None or not is_unread(signed.data):
            return False
        try:
            state, _ = await read_for_page(self.watch, call, ctx)
        except NotShown:
            return False
        return state.item is not None

    async def settle_tool_error(self, ctx: AnyContext, before: Readings, receipt: Receipt) -> Receipt:
        """A tool can fail after its write was stored, for example when its own back end answers with 504."""
        if not before[CURRENT].digest:
            return receipt
        found = await self._proving._compare_readings(ctx, before)
        if not isinstance(found, Present):
            return receipt
        remark = f"{_STORED_DESPITE_ERROR} {found.receipt.data.get(REMARK, '')}".rstrip()
        data = {**found.receipt.data, REMARK: remark}
        return replace(found.receipt, data=data, output=receipt.output)

    def as_only_accepted(self, ctx: AnyContext, receipt: Receipt, before: Readings, after: Readings) -> Receipt:
        if not is_same_state(before, after):
            receipt = with_observation(receipt, self.watch.read_back(ctx, before, after), ctx)
        return super().as_only_accepted(ctx, receipt, before, after)

    def with_differences(self, ctx: AnyContext, receipt: Receipt, before: Readings, after: Readings) -> Receipt:
        """Unlike an exact read, a pair's can look as before although something that it does not show has changed."""
        receipt = with_observation(receipt, self.watch.read_back(ctx, before, after), ctx)
        found = self.watch.differences(ctx, before, after)
        now = self.watch.state(ctx, after)
        if was_accepted(receipt.data) and now and now.is_part and REMARK in found:
            # Remit stops reading at the first change, and cannot tell whether that is the write.
            found = {**found, REMARK: f"{found[REMARK]} {_MAY_BE_EARLY}"}
        is_unsure = NOTICE in found or found.get(READ_BACK) == SHOWN_OTHERWISE or (now and now.unchecked)
        if is_unsure or REMARK in found:  # a remark names other fields that have changed
            return replace(receipt, data={**receipt.data, **found})
        return super().with_differences(ctx, receipt, before, after)

    async def _recover(self, name: str, ports: Ports, context: StepContext) -> LookupResult:
        is_restored = context.unproven and has_only_placeholders(context) and name.upper() not in context.receipts
        if is_restored and not self._is_confirmed:
            return CannotTell(code=STATE_NOT_RECORDED, hopeless=True)
        return await WatchedBinding._recover(self._proving, name, ports, context)

    async def _compare_readings(self, ctx: AnyContext, before: Readings | None) -> LookupResult:
        if before is None or not before[CURRENT].digest:
            return _NOT_SHOWN
        try:
            now = await self.watch.read(ctx)
        except Unprepared as error:
            if error.code == NOT_READABLE:  # unlike an outage, this must not block an operator's ruling
                return CannotTell(code=WRITE_NOT_SHOWN)
            return CannotTell(code=error.code, retry_after_s=error.retry_after_s, outage=True)
        if self.watch.has_left_context(ctx):  # the read itself may have restarted the server
            return _NOT_SHOWN
        read_back = self.watch.read_back(ctx, before, now)
        if is_same_state(before, now):  # unless it had the sent values already, the write may still be on its way
            return replace(_NOT_SHOWN, hopeless=read_back is not None and read_back.shows_write)
        if not self.watch.shows_write(ctx, before, now) or self.watch.shows_write(ctx, before, before):
            return _NOT_SHOWN
        data = self.watch.differences(ctx, before, now)
        receipt = with_observation(Receipt(resource_id=ctx.key, data=data), read_back, ctx)
        return Present(
            receipt=with_readings(receipt, now),
            seen=data.keys().isdisjoint((NOTICE, READ_BACK)),
        )

    async def _verify(self, name: str, ports: Ports, context: StepContext, receipt: Receipt) -> LookupResult:
        """A write is verified only if the read shows all of its values."""
        found = await super()._verify(name, ports, context, receipt)
        if not isinstance(found, Present) or found.receipt is not receipt:  # a later read has judged it again
            return found
        if NOTICE in whole_receipt(receipt, name, context).data:
            return replace(found, seen=False)
        return found
