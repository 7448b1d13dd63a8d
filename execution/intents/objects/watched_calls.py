"""Reads an intent's objects just before and just after each write.

The first reading is committed with the attempt and the second with the response. Together they let Remit undo the
write, notice that someone has changed the object since, and find out whether a write without a response took effect.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import takewhile
from typing import Final

from execution.core.calls.attachments import opened_receipt
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.read_back import (
    LOST_VALUES,
    NOT_SHOWN_YET,
    READ_BACK,
    UNCHANGED,
    was_accepted,
    without_read_back,
)
from execution.core.calls.readings import STATE_UNCLEAR, Readings, from_document, is_same_state, to_document
from execution.core.calls.tools import TOOL_ERROR
from execution.core.command import StepContext
from execution.core.definition import Action
from execution.core.outcomes import (
    Absent,
    CannotTell,
    Landed,
    LookupResult,
    Lost,
    Present,
    Receipt,
    Unprepared,
    WriteOutcome,
)
from execution.core.request import Prepared, WrappedRequest
from execution.intents.calls import AnyContext, BoundIntent, _failed_lookup, _seal_if_erasable
from execution.intents.model import Check, Compensation, Result, Step
from execution.intents.objects.restored_calls import find_restored_write, has_only_placeholders, read_for_restore
from execution.intents.objects.saved_secrets import decrypted_values, protected_readings
from execution.intents.objects.write_guard import require_approved_state
from execution.intents.watch import Watch
from execution.ports import Ports
from execution.store.commands.saved_values import SavedValues, load_saved_values

READ_BACK_S: Final = 10.0
ACCEPTED_PAUSES_S: Final = (0.1, 0.2, 0.4, 0.8, 1.5, 2.0)
"""The pauses between the reads after HTTP 202. With the reads, they must fit into READ_BACK_S."""
_MARGIN_S: Final = 0.5
_SEEN_MAX: Final = 1_024


class _ReadBackRequest(WrappedRequest):
    """Adds the second reading to the receipt. A read that fails or takes too long leaves the outcome as it is."""

    def __init__(self, inner: Prepared, read_back: Callable[[Receipt], Awaitable[Receipt]]) -> None:
        super().__init__(inner)
        self._read_back = read_back

    async def send(self, deadline_s: float) -> WriteOutcome:
        return await self._response(super().send, deadline_s)

    async def _response(self, wait: Callable[[float], Awaitable[WriteOutcome]], deadline_s: float) -> WriteOutcome:
        loop = asyncio.get_running_loop()
        ends_s = loop.time() + deadline_s - _MARGIN_S
        outcome = await wait(deadline_s)
        if isinstance(outcome, Lost) and outcome.pending:
            return replace(outcome, pending=partial(self._response, outcome.pending))
        if isinstance(outcome, Landed):
            with suppress(Unprepared, TimeoutError):
                async with asyncio.timeout_at(min(ends_s, loop.time() + READ_BACK_S)):
                    return Landed(receipt=await self._read_back(outcome.receipt))
        return outcome


@dataclass(frozen=True, kw_only=True)
class WatchedBinding(BoundIntent):
    """An intent whose steps are surrounded by reads."""

    watch: Watch
    _seen: set[str] = field(default_factory=set, init=False, compare=False, repr=False)
    """The steps whose second reading showed their write, until they are verified. It only saves a third reading."""

    def adapt(self, action: Action[Ports], name: str, operation: Step | Compensation) -> Action[Ports]:
        if not (self.watch.recovers and isinstance(operation, Step)):
            return action
        action = replace(action, read_state=partial(read_for_restore, self, self.watch, name))
        observe, verify = partial(self._recover, name), partial(self._verify, name)
        return replace(action, observe=observe, verify=verify, looks_first=False, rechecked=False, trusts_refusals=True)

    async def prepare(
        self, name: str, operation: Step | Compensation, checks: Sequence[Check], ports: Ports, context: StepContext
    ) -> Prepared:
        others = [check for check in checks if check.name != self.watch.guard]
        return await super().prepare(name, operation, others, ports, context)

    async def _prepare_request(
        self, operation: Step | Compensation, ctx: AnyContext, context: StepContext, ports: Ports
    ) -> Prepared:
        if not isinstance(operation, Step):
            return await super()._prepare_request(operation, ctx, context, ports)
        before = stored = None
        self._seen.discard(context.command_id)
        earlier_steps = takewhile(lambda name: name != ctx.step, context.params["steps"])
        is_first_write = not any(name.upper() in context.receipts for name in earlier_steps)  # some may be skipped
        if is_first_write and not context.unproven:  # a lost write may have changed the object
            before = await self.read_approved_state(ctx, ports, context)
            stored = protected_readings(self.intent, before, ctx, ports)
        inner = await super()._prepare_request(operation, ctx, context, ports)
        request = _ReadBackRequest(inner, partial(self._read_back, ctx, context.command_id, before))
        if stored is not None:
            request.before = to_document(stored)
        return request

    async def read_approved_state(self, ctx: AnyContext, ports: Ports, context: StepContext) -> Readings:
        """Read the objects just before the write. Raises Unprepared unless they are as their approver saw them."""
        before = await self.watch.read(ctx)
        try:
            await require_approved_state(self.watch, before, ctx, ports)
        except Unprepared as error:
            if error.code != self.watch.guard or not await self._has_changed_by_itself(ports, context):
                raise
        return before

    async def settle_tool_error(self, ctx: AnyContext, before: Readings, receipt: Receipt) -> Receipt:
        """Return the receipt of a write whose tool returned an error. A subclass may find that it took effect."""
        return receipt

    async def _has_changed_by_itself(self, ports: Ports, context: StepContext) -> bool:
        """Whether only counters or times differ from the approval. A reading may lack the values, so the check runs."""
        check = next(each for each in self.intent.checks if each.name == self.watch.guard)
        signed = PreviewData.of(context.receipts[self.gate_name(check.name)].data).steady_digest
        found = await self._run_check(check, ports, context) if signed else None
        return isinstance(found, Receipt) and PreviewData.of(found.data).steady_digest == signed

    async def _read_back(self, ctx: AnyContext, step_id: str, before: Readings | None, receipt: Receipt) -> Receipt:
        if receipt.resource_id == TOOL_ERROR:
            return receipt if before is None else await self.settle_tool_error(ctx, before, receipt)
        ctx = _with_result(ctx, receipt)
        after = await self.watch.read(ctx)
        last_step = self.intent.all_steps[-1]
        if before is not None and ctx.step == last_step.name:
            has_own_lookup = last_step.lookup is not None and not self.watch.recovers  # it follows the job itself
            if was_accepted(receipt.data) and not has_own_lookup:
                has_arrived = partial(self._has_arrived, ctx, before)
                after = await read_until(has_arrived, self.watch, ctx, after)
                if not has_arrived(after):
                    return with_readings(self.as_only_accepted(ctx, receipt, before, after), after)
            receipt = self.with_differences(ctx, receipt, before, after)
        if before is not None and self.watch.recovers and self.watch.shows_write(ctx, before, after):
            if len(self._seen) >= _SEEN_MAX:
                self._seen.clear()
            self._seen.add(step_id)
        return with_readings(receipt, after)

    def _has_arrived(self, ctx: AnyContext, before: Readings, after: Readings) -> bool:
        """Other values than the sent ones may be a stage of the server's work. A loss is reported in any case."""
        if is_same_state(before, after):
            return False
        found = self.watch.differences(ctx, before, after)
        return READ_BACK not in found or LOST_VALUES in found

    def as_only_accepted(self, ctx: AnyContext, receipt: Receipt, before: Readings, after: Readings) -> Receipt:
        """Record that the reads after HTTP 202 did not show the write in time."""
        return replace(receipt, data={**receipt.data, NOT_SHOWN_YET: True})

    def with_differences(self, ctx: AnyContext, receipt: Receipt, before: Readings, after: Readings) -> Receipt:
        """Record that nothing changed, or that something else was stored than what was approved."""
        data = {**receipt.data, **self.watch.differences(ctx, before, after)}
        if is_same_state(before, after) and not any(each.missing for each in after.values()):
            data[READ_BACK] = UNCHANGED
        return replace(receipt, data=data)

    async def _with_state(self, ctx: AnyContext, receipt: Receipt) -> Receipt:
        return with_readings(receipt, await self.watch.read(_with_result(ctx, receipt)))

    async def _run_lookup(
        self, name: str, operation: Step | Compensation, ports: Ports, context: StepContext
    ) -> LookupResult:
        """If the lookup finds a write whose response was lost, take the reading that the response would have had."""
        found = await super()._run_lookup(name, operation, ports, context)
        if isinstance(found, Present) and isinstance(operation, Step) and context.unproven and self.watch.is_exact:
            with suppress(Unprepared):
                ctx = await self.context(name, ports, context)
                return replace(found, receipt=await self._with_state(ctx, found.receipt))
        return found

    async def _recover(self, name: str, ports: Ports, context: StepContext) -> LookupResult:
        """Compare the objects with their state before the write. Only a write without a response needs that."""
        if (known := context.receipts.get(name.upper())) is not None:  # later changes to the objects are no drift
            return _seal_if_erasable(Present(receipt=known, seen=False), context)
        if not context.unproven:
            return Absent()
        ctx = await self.context(name, ports, context)
        if has_only_placeholders(context):
            look_up = partial(find_restored_write, self, self.watch, ctx, ports, context)
            return _seal_if_erasable(await self.hooks.lookup(ctx, look_up), context)
        before = from_document((await saved_values(ports, context.root_id)).before)
        return _seal_if_erasable(await self.hooks.lookup(ctx, partial(self._compare_readings, ctx, before)), context)

    async def _compare_readings(self, ctx: AnyContext, before: Readings | None) -> LookupResult:
        if before is None:
            return CannotTell(code=STATE_UNCLEAR, hopeless=True)
        try:
            now = await self.watch.read(ctx)
        except Unprepared as error:
            return _failed_lookup(error)
        if self.watch.shows_write(ctx, before, now):
            receipt = Receipt(resource_id=ctx.key)
            return Present(receipt=with_readings(receipt, now) if self.watch.is_exact else receipt)
        return Absent() if is_same_state(before, now) else CannotTell(code=STATE_UNCLEAR, hopeless=True)

    async def _verify(self, name: str, ports: Ports, context: StepContext, receipt: Receipt) -> LookupResult:
        """The response has proved the write. It counts as verified only if the objects show it too."""
        unverified = Present(receipt=receipt, seen=False)
        if receipt.resource_id == TOOL_ERROR:
            return unverified
        if context.command_id in self._seen:
            self._seen.remove(context.command_id)
            return Present(receipt=receipt)
        whole = whole_receipt(receipt, name, context)
        if NOT_SHOWN_YET in whole.data:
            return unverified
        try:
            ctx = await self.context(name, ports, context)
            saved = await saved_values(ports, context.root_id)
        except Unprepared:
            return unverified
        before, after = from_document(saved.before), from_document(receipt.after or saved.after)
        found = await self.hooks.lookup(ctx, partial(self._compare_readings, ctx, before))
        if not isinstance(found, Present):
            return unverified
        if before and after and not self._was_read_too_early(ctx, before, after):
            return Present(receipt=receipt)  # the new reading may include someone's later change
        outdated = self.watch.differences(ctx, before, before) if before else {}  # what the early read has found
        data = {
            key: value for key, value in without_read_back(whole.data).items() if (key, value) not in outdated.items()
        }
        data |= found.receipt.data
        late = replace(whole, data=data, output=receipt.output, after=found.receipt.after)
        late = replace(late, observed=found.receipt.observed)
        return _seal_if_erasable(Present(receipt=late, seen=found.seen), context)

    def _was_read_too_early(self, ctx: AnyContext, before: Readings, after: Readings) -> bool:
        """Whether a system that lags still showed the old state, although the write must have changed it."""
        return is_same_state(before, after) and not self.watch.shows_write(ctx, before, before)


async def read_until(is_done: Callable[[Readings], bool], watch: Watch, ctx: AnyContext, now: Readings) -> Readings:
    """Read the objects again for a few seconds, and return the last readings. Raises Unprepared."""
    for pause_s in ACCEPTED_PAUSES_S:
        if is_done(now):
            break
        await asyncio.sleep(pause_s)
        now = await watch.read(ctx)
    return now


def whole_receipt(receipt: Receipt, name: str, context: StepContext) -> Receipt:
    """Return a step's receipt with the data that is stored apart from it."""
    return opened_receipt(receipt) if receipt.sealed else context.receipts.get(name.upper(), receipt)


async def saved_values(ports: Ports, root_id: str) -> SavedValues:
    """Return a command's readings. Raises Unprepared if they cannot be decrypted."""
    if ports.journal is None:
        return SavedValues(before=None, after=None)
    saved = await ports.journal.read(partial(load_saved_values, root_id=root_id))
    return decrypted_values(ports, root_id, saved)


def _with_result(ctx: AnyContext, receipt: Receipt) -> AnyContext:
    return replace(ctx, results={**ctx.results, ctx.step: Result.of(receipt)})


def with_readings(receipt: Receipt, after: Readings) -> Receipt:
    """Only digests are kept of the new state."""
    return replace(receipt, after=to_document({name: each.without_value("") for name, each in after.items()}))
