"""Runs the steps of an undo with the arguments, results and keys of the command that it reverses."""

import hashlib
import json
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.calls.check_fields import PreviewData, WarningKind
from execution.core.calls.read_back import NOT_SHOWN_YET, was_accepted
from execution.core.calls.readings import (
    CURRENT,
    STATE_UNCLEAR,
    Readings,
    from_document,
    is_same_state,
    to_document,
)
from execution.core.calls.risk_kinds import RiskKind
from execution.core.calls.undo import CHANGED_SINCE
from execution.core.command import SagaState, StepContext
from execution.core.definition import Action, CheckFinding
from execution.core.events import canonical
from execution.core.outcomes import (
    Absent,
    CannotTell,
    FailureClass,
    LookupResult,
    Present,
    Receipt,
    Unprepared,
    require_value,
)
from execution.core.plans.undo_projection import active_undo_projection
from execution.core.root_kinds import UNDOES
from execution.intents.calls import AnyContext, BoundIntent, _failed_lookup, _seal_if_erasable
from execution.intents.model import Check, Compensation, Result, Step
from execution.intents.objects.restored_calls import read_for_restore
from execution.intents.objects.saved_secrets import decrypted
from execution.intents.objects.watched_calls import read_until, whole_receipt
from execution.intents.previews.compare import own_result, plain_diff
from execution.intents.redaction import mask_secrets, secrets_of
from execution.intents.undo.guard import InverseOfObjects, UndoGuard, context_of, restored_versions
from execution.intents.watch import Inverse, UndoContext, Watch
from execution.ports import Ports
from execution.store.commands import registry
from execution.store.commands.saved_values import SavedValues, load_saved_values
from execution.store.connection import Connection

CALLS: Final = "undo_calls"
"""The key of the frozen plan that lists the chosen calls of an `Inverse`."""
SHOWN_CHARS_MAX: Final = 2_000
_UNCERTAIN: Final = "The object has changed, perhaps by a later call. If someone else changed it, the undo stops here."
_UNGUARDED: Final = (
    "Remit does not check for other people's edits. If anyone has changed this since, the undo still runs."
)
_UNSEEN_USES: Final = (
    "Remit cannot see what uses this object. If someone has used it since it was created, "
    "deleting it may also remove it there."
)
_Finding = tuple[CheckFinding, ...] | Receipt | CannotTell


def slot_name(position: int) -> str:
    """Return the name of the step that makes the nth chosen call, counted from 0."""
    return f"undo_{position + 1}"


def chosen_call(ctx: AnyContext) -> int:
    """Return the index of the call that the running step makes."""
    assert isinstance(ctx, UndoContext)
    return ctx.calls[int(ctx.step.removeprefix("undo_")) - 1]


@dataclass(frozen=True, kw_only=True)
class UndoBinding(BoundIntent):
    """`intent` has the steps of the undo, and `original` is the version that it reverses."""

    original: BoundIntent
    watch: Watch | None
    inverse: Inverse | None

    def gate_name(self, name: str) -> str:
        return f"UNDO_{name}".upper() if name == "approval" else super().gate_name(name)

    def adapt(self, action: Action[Ports], name: str, operation: Step | Compensation) -> Action[Ports]:
        if self.inverse is None or self.watch is None:
            return action
        action = replace(action, read_state=partial(read_for_restore, self, self.watch, name))
        observe, verify = partial(self._recover, name), partial(self._verify, name)
        return replace(action, observe=observe, verify=verify, looks_first=False, rechecked=False, trusts_refusals=True)

    def _is_compensation(self, operation: Step | Compensation) -> bool:
        return self.inverse is None

    async def _contradiction(self, undo_name: str, ports: Ports, context: StepContext) -> LookupResult | None:
        if context.attempt_digests:
            return None
        _, earlier, _ = await self._load(undo_name, ports, context)
        return await self.original.find_object_without_id(undo_name.removeprefix("undo_"), ports, earlier)

    async def context(self, name: str, ports: Ports, context: StepContext) -> AnyContext:
        return (await self._load(name, ports, context))[0]

    async def _load(self, name: str, ports: Ports, context: StepContext) -> tuple[UndoContext, StepContext, Readings]:
        """Also return the original's context, and the state that it left."""
        from execution.intents.undo.original import require_same_original  # only workers need it

        journal = require_value(ports.journal, ErrorCode.ARTIFACT_MISSING)
        saga, saved = await journal.read(partial(_load_original, context.params[UNDOES]))
        require_same_original(context.params, saga)
        earlier = _context_of_original(saga, context)
        ctx = await self.original.context(name, ports, earlier)
        if self.watch is not None and (saved.before is None or saved.after is None):
            raise Unprepared(FailureClass.PERMANENT, ErrorCode.ARTIFACT_MISSING)
        left = ctx.results.get(name.removeprefix("undo_"))
        version = left and left.version
        if left and version:
            version = (await journal.read(partial(restored_versions, saga.root))).get(left.id, version)
        own: dict[str, Any] = {
            "results": {**ctx.results, **self.results(context)},
            "attempt": context.attempt_number,
            "expected_version": context.expected_version or version or None,
            "is_resend": context.unproven > 0,
        }
        before = decrypted(ports, saga.root.command_id, from_document(saved.before) or {})
        calls = tuple(context.params.get(CALLS, ()))
        after = from_document(saved.after) or {}
        return UndoContext(**(vars(ctx) | own), before=before, after=after, calls=calls), earlier, after

    async def _run_check(self, check: Check, ports: Ports, context: StepContext) -> _Finding:
        # Every command compiles the undos, but only workers preview them.
        from execution.intents.undo.changes import undo_fields
        from execution.intents.undo.notes import mask_notes

        if check.name != CHANGED_SINCE:
            return await super()._run_check(check, ports, context)
        ctx, earlier, _ = await self._load(check.name, ports, context)
        mask_notes(ctx)
        projection = active_undo_projection()
        is_next = not projection.undone  # otherwise the objects will change first, and the check runs again then
        try:
            verdict = await self.guard(ports, earlier).check(projection)
        except Unprepared as error:
            return _failed_lookup(error)
        if isinstance(verdict, CannotTell):
            return verdict
        if verdict.is_unchanged and is_next and verdict.expected and (reason := self._obstacle(ctx, verdict.expected)):
            where = earlier.params["object_id"]
            return (CheckFinding(code=CHANGED_SINCE, where=where, detail=check.message, message=reason),)
        if not verdict.is_unchanged:
            detail = verdict.detail or check.message
            self._report_edit(ctx, verdict.expected)
            where = earlier.params["object_id"]
            is_final = verdict.code != check.name  # the check's own code is final without this
            return (CheckFinding(code=verdict.code, where=where, detail=detail, is_final=is_final),)
        shown = self._describe_change(ctx, verdict.expected)
        if context.params["arguments"].get("note"):
            self._note_requests(ctx)
        if not verdict.is_certain:
            shown = replace(shown, data={**shown.data, "warning": _UNCERTAIN})
        if self._warns_of_unseen_uses(ctx):
            warned = replace(PreviewData.of(shown.data), warning=_UNSEEN_USES, warning_kind=WarningKind.CAUTION.value)
            shown = replace(shown, data=warned.stored())
        state = hashlib.sha256(canonical([to_document(ctx.before), context.params.get(CALLS)]).encode()).hexdigest()
        preview = PreviewData.of({**undo_fields(ctx, self.inverse), **shown.data})
        if not self.guard(ports, earlier).notices_edits():
            from execution.core.calls.findings import Finding, findings_to_json  # only a worker's preview needs it

            preview = replace(preview, findings_json=findings_to_json([Finding(RiskKind.UNGUARDED, _UNGUARDED)]))
        return own_result(ctx, replace(preview, state_digest=state).stored()).receipt()

    def _obstacle(self, ctx: UndoContext, now: Readings) -> str:
        """Return why the undo may harm a value that the original call did not write, or an empty string."""
        return ""

    def _warns_of_unseen_uses(self, ctx: UndoContext) -> bool:
        signed = ctx.results.get(ctx.step)
        if signed is not None:  # the check must find what an earlier release signed
            return PreviewData.of(signed.data).warning is not None
        return isinstance(self.inverse, InverseOfObjects) and any(map(self.inverse.deletes_created_object, ctx.calls))

    def guard(self, ports: Ports, earlier: StepContext) -> UndoGuard:
        """Return the guard of the original command that has this context."""
        return UndoGuard(original=self.original, watch=self.watch, inverse=self.inverse, ports=ports, context=earlier)

    def _describe_change(self, ctx: UndoContext, now: Readings | None) -> Result:
        from execution.intents.undo.notes import note_value

        sides = self._sides(ctx, now) if now else None
        if sides is None:
            return self._describe_calls(ctx)
        note_value(ctx, self.intent.name, ctx.before[CURRENT].object, sides)
        return plain_diff(ctx, *sides)

    def _note_requests(self, ctx: UndoContext) -> None:
        """A note says in general what the undo leaves behind. Only its requests name that, such as a hidden file."""
        from execution.core.plans.undo_notes import active_notes

        if notes := active_notes():
            described = self._describe_calls(ctx).data
            notes.requests = "\n".join(f"{name} {values}" for name, values in described.items())

    def _report_edit(self, ctx: UndoContext, now: Readings | None) -> None:
        from execution.core.plans.undo_notes import active_notes, report_edit

        sides = self._sides(ctx, now) if now and active_notes() else None
        if sides is not None:
            present, earlier = sides
            report_edit(ctx.before[CURRENT].object, "", earlier=earlier, written=_added_lines(ctx), present=present)

    def _sides(self, ctx: UndoContext, now: Readings) -> tuple[Any, Any] | None:
        """Return the value in these readings and the one that the undo restores, if both are known."""
        current = now.get(CURRENT) if self.inverse else None
        if current is None or current.missing or current.value == current.digest or ctx.before[CURRENT].missing:
            return None
        return current.value, ctx.before[CURRENT].value

    def _describe_calls(self, ctx: UndoContext) -> Result:
        shown, secrets = {}, secrets_of(ctx.settings)
        for position, index in enumerate(ctx.calls if self.inverse else (), 1):
            assert self.inverse is not None
            name, values = self.inverse.describe(index, ctx)
            text = mask_secrets(json.dumps(values, ensure_ascii=False), secrets)
            shown[f"{position}. {name}"] = text if len(text) <= SHOWN_CHARS_MAX else f"{text[:SHOWN_CHARS_MAX]}…"
        return Result(ctx.step, data=shown)

    async def _recover(self, name: str, ports: Ports, context: StepContext) -> LookupResult:
        if (known := context.receipts.get(name.upper())) is not None:
            return _seal_if_erasable(Present(receipt=known, seen=False), context)
        if not context.unproven:
            return Absent()
        ctx, _, after = await self._load(name, ports, context)
        try:
            now, shown = await self._read_back(ctx)
        except Unprepared as error:
            return _failed_lookup(error)
        if shown:
            return _seal_if_erasable(Present(receipt=Receipt(resource_id=ctx.key)), context)
        is_untouched = is_same_state(after, now)
        return Absent() if is_untouched else CannotTell(code=STATE_UNCLEAR, hopeless=True)

    async def _verify(self, name: str, ports: Ports, context: StepContext, receipt: Receipt) -> LookupResult:
        is_accepted = was_accepted(whole_receipt(receipt, name, context).data)
        try:
            _, shown = await self._read_back((await self._load(name, ports, context))[0], is_accepted=is_accepted)
        except Unprepared:
            shown = False
        if not shown:
            return self._unverified(name, context, receipt)
        return Present(receipt=receipt)

    def _unverified(self, name: str, context: StepContext, receipt: Receipt) -> LookupResult:
        whole = whole_receipt(receipt, name, context)
        if not was_accepted(whole.data):
            return Present(receipt=receipt, seen=False)
        marked = replace(whole, data={**whole.data, NOT_SHOWN_YET: True})
        return _seal_if_erasable(Present(receipt=marked, seen=False), context)

    async def _read_back(self, ctx: UndoContext, *, is_accepted: bool = False) -> tuple[Readings, bool]:
        """`is_accepted` means that the server has responded with HTTP 202."""
        assert self.watch is not None and self.inverse is not None
        shows_call = partial(self.inverse.shows_call, chosen_call(ctx), ctx, ctx.before)
        now = await self.watch.read(ctx)
        if is_accepted:
            now = await read_until(shows_call, self.watch, ctx, now)
        return now, shows_call(now)


def _added_lines(ctx: UndoContext) -> str:
    """The journal has only a digest of the value that a call left, so its diff stands for that value."""
    diffs = (PreviewData.of(result.data).diff for result in ctx.results.values())
    lines = next(filter(None, diffs), "").split("\n")[2:]
    added = "\n".join(line[1:] for line in lines if line.startswith("+"))
    if not added:
        return "(see the command's diff)"
    return f"… {added} …" if any(line.startswith(" ") and line.strip() for line in lines) else added


def _load_original(root_id: str, conn: Connection) -> tuple[SagaState, SavedValues]:
    return registry.load_saga(conn, root_id), load_saved_values(conn, root_id)


def _context_of_original(saga: SagaState, own: StepContext) -> StepContext:
    step: dict[str, Any] = {name: getattr(own, name) for name in ("key", "marker", "command_id", "correlation_id")}
    return replace(context_of(saga, own.installation), **step)
