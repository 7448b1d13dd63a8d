"""Runs the undo of a paired write, and reads the object around it to report what it has lost or not restored."""

import json
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from _remit.error_codes import ErrorCode
from execution.core.calls.attachments import SEALED, seal_receipt
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.read_back import (
    DIFFERS,
    NOT_RESTORED,
    NOT_SHOWN_YET,
    NOTICE,
    READ_BACK,
    REMARK,
    SHOWN_OTHERWISE,
    was_accepted,
)
from execution.core.calls.readings import WRITE_NOT_SHOWN, Readings, from_document, is_same_state, to_document
from execution.core.calls.undo import CHANGED_SINCE
from execution.core.command import StepContext
from execution.core.definition import CheckFinding
from execution.core.outcomes import CannotTell, FailureClass, LookupResult, Present, Receipt, Unprepared
from execution.core.request import Prepared, WrappedRequest
from execution.intents.calls import AnyContext
from execution.intents.model import Check, Compensation, Result, Step
from execution.intents.objects.saved_secrets import protected_readings
from execution.intents.objects.watched_calls import saved_values, whole_receipt
from execution.intents.previews.compare import plain_diff
from execution.intents.redaction import mask_secrets, secrets_of
from execution.intents.undo.calls import UndoBinding, chosen_call
from execution.intents.watch import UndoContext
from execution.ports import Ports
from server.intents.declared.fields.labels import listed
from server.intents.declared.objects.watch import CHANGED
from server.intents.pairs.inverse import PairInverse
from server.intents.pairs.later_values import endangered_fields
from server.intents.pairs.observation import with_observation
from server.intents.pairs.read_back import ReadBack
from server.intents.pairs.watch import PairWatch


@dataclass(frozen=True, kw_only=True)
class PairedUndoBinding(UndoBinding):
    """In its contexts, `before` has the readings that preceded the original call."""

    watch: PairWatch
    inverse: PairInverse

    def _sides(self, ctx: UndoContext, now: Readings) -> tuple[Any, Any] | None:
        return self.inverse.sides(ctx, now)

    def _obstacle(self, ctx: UndoContext, now: Readings) -> str:
        """The author of a declared undo has said what to send."""
        read_back = self.watch.read_back(ctx, ctx.before, now)
        if not self.inverse.repeats_write(ctx) or read_back is None or read_back.side_effects() is None:
            return ""
        assert read_back.earlier is not None and read_back.now is not None
        labels = endangered_fields(read_back.earlier, read_back.now, ctx.results.values())
        if not labels:
            return ""
        reason = (
            f"Someone has set {listed(labels)} since this command. Its undo does not send that, and the server may "
            "erase it. Change the values back with a new call that includes it."
        )
        return mask_secrets(reason, secrets_of(ctx.settings))

    def _describe_change(self, ctx: UndoContext, now: Readings | None) -> Result:
        """A waiting undo must get the diff that it has signed."""
        shown = super()._describe_change(ctx, now)
        signed = ctx.results.get(ctx.step)
        if signed is not None and now and (sides := self.inverse.sides_as_read(ctx, now)):
            former = plain_diff(ctx, *sides)
            if PreviewData.of(former.data).diff == PreviewData.of(signed.data).diff:
                return former
        return shown

    async def _run_check(
        self, check: Check, ports: Ports, context: StepContext
    ) -> tuple[CheckFinding, ...] | Receipt | CannotTell:
        """The undo finds its object as the original call did, so it has the same doubt."""
        found = await super()._run_check(check, ports, context)
        if not isinstance(found, Receipt) or check.name != CHANGED_SINCE:
            return found
        ctx, _, _ = await self._load(check.name, ports, context)
        doubt = PreviewData.of(ctx.results[CHANGED].data).doubt if CHANGED in ctx.results else None
        preview = PreviewData.of(found.data)
        call = self.watch.call_of(ctx)
        if call is not None and call.terms.may_be_handle:  # its page then names a restart of the server
            preview = replace(preview, guard_terms=call.terms.to_document())
        return replace(found, data=replace(preview, doubt=doubt or preview.doubt).stored())

    async def prepare(
        self, name: str, operation: Step | Compensation, checks: Sequence[Check], ports: Ports, context: StepContext
    ) -> Prepared:
        """An earlier release may have accepted an undo that this one would refuse."""
        ctx, _, _ = await self._load(name, ports, context)
        if refusal := self.inverse.plan(ctx.args, ctx.before).refusal:
            message = mask_secrets(refusal, secrets_of(ctx.settings))
            raise Unprepared(FailureClass.BUSINESS, ErrorCode.NOT_UNDOABLE, message=message)
        return await super().prepare(name, operation, checks, ports, context)

    async def _prepare_request(
        self, operation: Step | Compensation, ctx: AnyContext, context: StepContext, ports: Ports
    ) -> Prepared:
        """Save the object with the attempt. Others may have added values to it since the original call."""
        if ctx.step != context.params["steps"][0] or context.unproven:
            return await super()._prepare_request(operation, ctx, context, ports)
        present = await self.watch.read(ctx)
        # A secret is encrypted for the command that stores it, and `ctx` has the ID of the original.
        stored = protected_readings(self.original.intent, present, replace(ctx, command_id=context.root_id), ports)
        request = WrappedRequest(await super()._prepare_request(operation, ctx, context, ports))
        request.before = to_document(stored)
        return request

    async def _recover(self, name: str, ports: Ports, context: StepContext) -> LookupResult:
        """An undo whose response was lost is judged like any other."""
        found = await super()._recover(name, ports, context)
        if isinstance(found, CannotTell) or not context.unproven or name.upper() in context.receipts:
            return found
        ctx, _, _ = await self._load(name, ports, context)
        if self.watch.has_left_context(ctx):
            return CannotTell(code=WRITE_NOT_SHOWN, hopeless=True)
        if not isinstance(found, Present):
            return found
        if not await self._has_changed_object(name, ports, context):
            return CannotTell(code=WRITE_NOT_SHOWN, hopeless=True)
        return await self._verify(name, ports, context, found.receipt)

    async def _has_changed_object(self, name: str, ports: Ports, context: StepContext) -> bool:
        """Values prove a call only if the object lacked them just before. That is read for the first call."""
        if name != context.params["steps"][0]:
            return False
        ctx, _, after = await self._load(name, ports, context)
        before_undo = from_document((await saved_values(ports, context.root_id)).before)
        if before_undo is None:
            return not is_same_state(ctx.before, after)
        return not self.inverse.shows_call(chosen_call(ctx), ctx, ctx.before, before_undo)

    async def _verify(self, name: str, ports: Ports, context: StepContext, receipt: Receipt) -> LookupResult:
        """A server can ignore a value, above all an empty one. The status then says so."""
        whole = whole_receipt(receipt, name, context)
        is_accepted = was_accepted(whole.data)
        try:
            ctx, _, _ = await self._load(name, ports, context)
            now, is_shown = await self._read_back(ctx, is_accepted=is_accepted)
            saved = await saved_values(ports, context.root_id)
        except Unprepared:
            return self._unverified(name, context, receipt)
        if name != context.params["steps"][-1]:
            return Present(receipt=receipt, seen=is_shown)

        found: dict[str, Any] = self._remaining_differences(ctx, now)
        self._add_substitutes(found, ctx, now)
        if is_accepted and not is_shown:
            found = {NOT_SHOWN_YET: True}
        elif not is_shown:
            read_back = self.watch.read_back(ctx, ctx.before, now)
            found[READ_BACK] = DIFFERS if read_back and read_back.is_exact else SHOWN_OTHERWISE
        before_undo = from_document(saved.before)
        self._add_losses(found, ctx, before_undo, now)
        if before_undo is not None:
            receipt = with_observation(receipt, self.watch.read_back(ctx, before_undo, now), ctx)
        if not found:
            return Present(receipt=receipt)

        for sentence in found.keys() & {NOTICE, REMARK}:
            found[sentence] = mask_secrets(found[sentence], secrets_of(ctx.settings))
        differing = replace(whole, data={**whole.data, **found}, observed=receipt.observed)
        if SEALED in context.params:
            differing = seal_receipt(differing, context.params)
        return Present(receipt=differing, seen=found.keys() == {REMARK})

    def _remaining_differences(self, ctx: UndoContext, now: Readings) -> dict[str, str]:
        """Compare the rest of the object with the reading that preceded the original call."""
        read_back = self.watch.read_back(ctx, ctx.before, now)
        labels = read_back.left_by_undo() if read_back else []
        if not labels:
            return {}
        return {NOTICE: f"The object still differs from its state before the original call, in {listed(labels)}."}

    def _add_substitutes(self, found: dict[str, Any], ctx: UndoContext, now: Readings) -> None:
        """A server can store the empty value that was sent for a null, which does not restore the null."""
        stored = self.inverse.stored_substitutes(ctx, now)
        if not stored:
            return
        sentences = [
            f"{listed([label])} had no value, and is now {json.dumps(each)}." for label, each in stored.items()
        ]
        found[NOTICE] = " ".join([*sentences, found.get(NOTICE, "")]).rstrip()
        found[NOT_RESTORED] = True

    def _add_losses(self, found: dict[str, str], ctx: UndoContext, before_undo: Readings | None, now: Readings) -> None:
        """Compare the rest of the object with the reading that preceded the undo."""
        call = self.inverse.reversing_call(ctx)
        if call is None or before_undo is None:
            return
        around_undo = ReadBack(call, before_undo, now)
        effects = around_undo.side_effects()
        if effects is None:
            return
        lost = effects.lost
        overall = ReadBack(call, ctx.before, now).side_effects()
        write_changed_others = any(REMARK in result.data for result in ctx.results.values())
        if write_changed_others and overall is not None:  # it is no loss if they are now as before the write
            lost = {label: value for label, value in lost.items() if label in overall.changed}
        around_undo.add_losses(found, lost, ctx)
        unrestored = effects.changed if overall is None else overall.changed
        replaced = [label for label in effects.changed if label in unrestored and label not in effects.lost]
        if replaced and around_undo.earlier and around_undo.earlier.compared:  # a declared undo has no such fields
            found[REMARK] = f"Besides what was approved, {listed(replaced)} changed."
