"""Runs one write of a connector, or its undo: the preview as a check, and the conditional write as the only step.

A write whose outcome is unknown, for example after a crash, is looked up, and can be sent again if it is not
found. That is safe even if the first request is still on its way, because a connector must write conditionally: the
system itself refuses to apply the write twice, or to objects that are no longer as approved.
"""

import json
import logging
import math
from collections.abc import Collection, Mapping, MutableMapping, Sequence
from dataclasses import asdict, dataclass, replace
from functools import partial
from typing import Any, Final
from weakref import WeakKeyDictionary

from pydantic import BaseModel

from _remit.error_codes import ErrorCode
from execution.catalog import Place, UndoOutlook
from execution.core.calls.attachments import SEALED, seal_receipt
from execution.core.calls.batches import BATCHES_IN_PLAN, BATCHES_IN_PLAN_MESSAGE, progress_in, with_progress
from execution.core.calls.changes import ChangeList
from execution.core.calls.check_fields import PreviewData, WarningKind
from execution.core.calls.findings import Finding, findings_to_json, warning_without
from execution.core.calls.packed_memos import memo_of, pack_memo
from execution.core.calls.preview_limit import TOO_LARGE
from execution.core.calls.read_back import DIFFERS, PARTIAL, READ_BACK, UNCHANGED
from execution.core.calls.readings import STATE_UNCLEAR, Reading, Readings, from_document, to_document
from execution.core.calls.risk_kinds import OF_FINDINGS, RiskKind
from execution.core.calls.shown_values import LIMITED
from execution.core.command import StepContext
from execution.core.decisions.outage import is_outage
from execution.core.decisions.restored_steps import STATE_CHANGED, STATE_NOT_RECORDED
from execution.core.definition import Action, CheckFinding
from execution.core.events import canonical
from execution.core.outcomes import (
    Absent,
    CannotTell,
    FailureClass,
    Foreign,
    Landed,
    LookupResult,
    Pending,
    Present,
    Receipt,
    Unprepared,
)
from execution.core.plans.projection import Projection, active_projection
from execution.core.plans.readiness import WAIT_MAX_S
from execution.core.plans.same_finding import same_finding
from execution.core.quiescence import SEND_BUDGET_S
from execution.core.request import Prepared, WrappedRequest
from execution.core.stale_reads.replacements import Replacements, report_replacements
from execution.intents.calls import AnyContext, BoundIntent, Hooks
from execution.intents.connectors.definition import (
    MEMO_CHARS_MAX,
    STATE_BYTES_MAX,
    WRITE_TIMEOUT_S_MAX,
    Batch,
    Call,
    ConditionalWrite,
    Connector,
    Incomplete,
    Preview,
    Write,
    with_setup_name,
)
from execution.intents.connectors.given_files import files_of_write
from execution.intents.connectors.memos import result_in_plan
from execution.intents.connectors.partial_writes import as_completed, partial_receipt, run_completion
from execution.intents.connectors.slow_previews import preview_while_system_is_up
from execution.intents.excerpts import excerpt
from execution.intents.model import Check, Compensation, Function, Intent, Result, Step
from execution.intents.objects.restored_calls import has_only_placeholders
from execution.intents.objects.saved_secrets import encrypted
from execution.intents.objects.watched_calls import saved_values
from execution.intents.previews.change_results import diff_of_changes, is_cut, show_changes
from execution.intents.previews.lossy_writes import refuse_lossy_changes, unchecked_mask_warning
from execution.intents.redaction import contains_secret, mask_secrets, secrets_of
from execution.intents.undo.notes import mask_notes, note_changes
from execution.intents.user_code import UserCodeError, call_user_code, catch_user_errors
from execution.intents.watch import for_journal
from execution.ports import Ports
from execution.text.titles import shorten_title

STEP: Final = "call"
UNDO_STEP: Final = f"undo_{STEP}"
CHANGED: Final = ErrorCode.CURRENT_VALUE_CHANGED
NOT_SAVED: Final = "not_saved"
INVALID: Final = "preview_invalid"
_LOG: Final = logging.getLogger("remit.intents")
_SAVED: Final = "saved"
_STORED_DIFFERENTLY: Final = "stored_differently"
_NO_EFFECT: Final = canonical(asdict(UndoOutlook(kind="stays", note="It changes nothing.")))
_PLAN_STATES: Final = WeakKeyDictionary[Projection, dict[tuple[str, str], dict[str, Any]]]()
_Finding = tuple[CheckFinding, ...] | Receipt | CannotTell


class CallArguments(BaseModel):
    """The arguments of a connector's write, nested like those of a wrapped tool."""

    arguments: dict[str, Any]


@dataclass(frozen=True)
class ConnectorIntent(Intent):
    """The intent that runs one write of a connector."""

    connector: Connector | None = None
    write: Write | None = None

    def bind(self, places: Mapping[str, Place], hooks: Hooks) -> ConnectorBinding:
        """Return the functions that the engine calls."""
        assert self.connector is not None and self.write is not None
        return ConnectorBinding(intent=self, places=places, hooks=hooks, connector=self.connector, write=self.write)


def conditional_step(name: str, operation: ConditionalWrite, summary: str) -> Step:
    """Return the step that makes a write or its undo."""
    return Step(
        name,
        operation.apply,
        lookup=operation.lookup,
        # The system refuses a second application however late it comes, so a resend is always safe.
        idempotent=True,
        key_lifetime_s=math.inf,
        lag_s=0.0,
        timeout_s=operation.timeout_s,
        max_run_s=operation.max_run_s,
        summary=summary,
    )


def saved_value(document: Mapping[str, Any] | None) -> Any:
    """Return what `save` returned, given the stored readings. None if they were erased or never stored."""
    readings = from_document(document) or {}
    reading = readings.get(_SAVED)
    if reading is None:
        return None
    return reading.value


def approved_state(check: Result | None) -> Any:
    """Return the state of the preview that a check has recorded."""
    if check is None:
        return None
    state_json = PreviewData.of(check.data).state_json
    assert state_json is not None, "every preview of a connector has a state"
    return json.loads(state_json)


def changes_nothing(data: Mapping[str, Any]) -> bool:
    """Whether a check's result shows no change at all."""
    return PreviewData.of(data).outlook_json == _NO_EFFECT


@dataclass(frozen=True, kw_only=True)
class ConnectorBinding(BoundIntent):
    """Adapts a connector's write to the engine. `intent` has one check, whose test is the preview, and one step."""

    connector: Connector
    write: Write

    @property
    def operation(self) -> ConditionalWrite:
        """The functions that this binding runs."""
        return self.write

    @property
    def _has_undo(self) -> bool:
        return self.operation is self.write and self.write.undo is not None

    @property
    def _preview_check(self) -> Check:
        return self.intent.checks[0]

    @property
    def _preview_gate(self) -> str:
        """The name under which the journal stores the preview's result."""
        return self.gate_name(self._preview_check.name)

    def adapt(self, action: Action[Ports], name: str, operation: Step | Compensation) -> Action[Ports]:
        """Rely on the system's responses, so that only a write without a response needs a lookup."""
        return replace(
            action,
            observe=partial(self._look_up_write, name, operation),
            verify=_trust_receipt,
            complete=partial(self._prepare_completion, name, operation),
            read_state=_no_readings,
            looks_first=False,
            rechecked=False,
            trusts_refusals=True,
        )

    async def context(self, name: str, ports: Ports, context: StepContext) -> Call[Any, Any]:
        """Build the argument of the connector's functions. Raises Unprepared."""
        ctx = await super().context(name, ports, context)
        try:
            args = self.write.arguments.model_validate_json(canonical(ctx.args.arguments))
        except ValueError:
            raise Unprepared(FailureClass.PERMANENT, "arguments_model_changed") from None
        own: dict[str, Any] = {"args": args, "write_key": ctx.key_of(STEP), "undo_key": ctx.key_of(UNDO_STEP)}
        if self.write.files is not None and ports.journal is not None:
            own["files"] = files_of_write(ports.journal, context.tenant, self.write.files(args))
        call = Call(**vars(ctx) | own, timeout_s=self._timeout_s(context))
        return await self._with_own_values(call, ports, context)

    def _timeout_s(self, context: StepContext) -> float:
        """Return the write's declared timeout, or the longer one that its preview asked for."""
        preview = context.receipts.get(self._preview_gate)
        measured_s = 0 if preview is None else _measured_timeout_s(preview)
        return max(self.operation.timeout_s, measured_s)

    async def _with_own_values(self, call: Call[Any, Any], ports: Ports, context: StepContext) -> Call[Any, Any]:
        """Add what the journal holds for this command. For an undo, that replaces the values of the original write."""
        call = replace(call, plan_id=context.plan_id)
        if call.step == self._preview_check.name:
            memo = await self._earlier_memo(ports, context)
            return replace(call, approved=None, saved=None, planned=self._plan_state(context.site), memo=memo)

        progress = progress_in(context.last_batch)
        saved = None
        if context.unproven or progress:
            # An earlier attempt or batch may have changed the objects. Saving them again would lose the old values.
            saved = await _load_saved_value(ports, context.root_id)
        preview = self.results(context).get(self._preview_check.name)
        is_undoable = preview is None or not PreviewData.of(preview.data).is_final
        memo = None if preview is None else memo_of(preview.data)
        return replace(
            call, approved=approved_state(preview), saved=saved, is_undoable=is_undoable, progress=progress, memo=memo
        )

    async def _earlier_memo(self, ports: Ports, context: StepContext) -> Mapping[str, str] | None:
        """Return the memo of the preview that this one repeats: the command's own, or else its plan's."""
        gate = self._preview_gate
        earlier = context.receipts.get(gate) or context.previewed.get(gate)
        if earlier is None and ports.journal is not None and active_projection() is None:
            earlier = await ports.journal.read(partial(result_in_plan, context.root_id, gate))
        if earlier is None:
            return None
        return memo_of(earlier.data)

    async def still_shows(self, ports: Ports, context: StepContext) -> bool | None:
        """Ask the connector whether the system still shows a finished write. Returns None if it cannot tell."""
        assert self.write.still_shows is not None
        try:
            call = await self.context(STEP, ports, context)
            saved = await _load_saved_value(ports, context.root_id)
            answer = await self._call_user_code("check", self.write.still_shows, replace(call, saved=saved))
        except Unprepared, UserCodeError:
            return None
        return answer if isinstance(answer, bool) else None

    def _plan_state(self, place: str) -> MutableMapping[str, Any]:
        """Return the dictionary in which the previews of one plan tell later ones what they would change here."""
        projection = active_projection()
        if projection is None:
            return {}
        states_by_place = _PLAN_STATES.setdefault(projection, {})
        return states_by_place.setdefault((self.intent.name, place), {})

    async def _run_check(self, check: Check, ports: Ports, context: StepContext, *, for_page: bool = True) -> _Finding:
        """Run the preview. `for_page` says that an approver may read the result, rather than Remit only compare it."""
        call = await self.context(check.name, ports, context)
        projection = active_projection()
        if projection:
            call = replace(call, stage=projection.stage)
        elif for_page:
            call = replace(call, stage="turn")
        mask_notes(call)
        try:
            preview = await self._preview(call)
            problem = _preview_problem(preview, secrets_of(call.settings))
            if problem:
                _LOG.warning("the preview of %s.%s is invalid: %s", self.intent.name, self.write.name, problem)
                return (CheckFinding(code=INVALID, where=context.params["object_id"], message=problem, is_final=True),)
            if preview.in_batches and (context.is_in_plan or active_projection() is not None):
                raise Unprepared(FailureClass.BUSINESS, BATCHES_IN_PLAN, message=BATCHES_IN_PLAN_MESSAGE)
            # In a thread, because masking a large preview would hold up the worker's other commands and reads.
            show = partial(self._show_preview, call, preview, for_page=for_page)
            label = f"showing the preview of {self.intent.name}"
            receipt: Receipt = await call_user_code(label, show, threads=self.hooks.threads)
            return receipt
        except UserCodeError as error:
            return CannotTell(code="check_raised" if error.is_bug else "connection_failed")
        except Unprepared as error:
            return _failed_preview(error, context)

    def _show_preview(self, call: Call[Any, Any], preview: Preview, *, for_page: bool) -> Receipt:
        if self.operation is self.write:  # an undo restores values that Remit has saved whole
            refuse_lossy_changes(preview.changes, call.args.model_dump(), call.settings)
            is_secret = partial(contains_secret, secrets=secrets_of(call.settings))
            report_replacements(preview.replacements or _unlisted_replacements, is_secret)
        if preview.if_cut and is_cut(diff_of_changes(preview.changes, secrets_of(call.settings))):
            raise Unprepared(FailureClass.BUSINESS, TOO_LARGE, message=preview.if_cut)
        if not for_page:
            # Only a page needs the list of all changes, which takes long to mask and compress.
            preview = replace(preview, changes=replace(preview.changes, all_changes=()))
        note_changes(call, self.intent.name, preview.changes)
        result = self._preview_result(call, preview)
        is_single_proposal = call.memo is None and not call.plan_id
        if is_single_proposal and (reason := PreviewData.of(result.data).why_needless):
            raise Unprepared(FailureClass.BUSINESS, "nothing_to_change", message=reason)
        return result.receipt()

    async def _preview(self, call: Call[Any, Any]) -> Any:
        health_check = self.connector.check
        check_system = None
        if health_check is not None:
            check_system = partial(self._call_user_code, "probe", lambda _: health_check(call.client), call)
        try:
            pending_preview = self._call_user_code("check", self.operation.preview, call)
            return await preview_while_system_is_up(pending_preview, check_system)
        except Unprepared as error:
            error.message = with_setup_name(error.message, self.intent.name)
            raise

    def _preview_result(self, call: Call[Any, Any], preview: Preview) -> Result:
        """Convert a preview to the result that the journal stores and the approver sees."""
        secrets = secrets_of(call.settings)
        data = PreviewData(
            title=shorten_title(mask_secrets(preview.title, secrets)) or None,
            state_digest=Reading.of(preview.state).digest,
            # The write needs the exact state, so it is not masked. `_preview_problem` has refused one with a secret.
            state_json=canonical(preview.state),
            facts_json=mask_secrets(canonical(dict(preview.facts)), secrets),
            packed_footprint=self._packed_footprint(call, preview),
            cumulative_digests=self._cumulative_digests(call, preview),
        )
        if preview.former_state not in (None, preview.state):
            data = replace(data, former_state_json=canonical(preview.former_state))
        if preview.state_parts:
            data = replace(data, state_parts_json=canonical(dict(preview.state_parts)))
        if preview.memo:
            masked = {name: mask_secrets(text, secrets) for name, text in preview.memo.items()}
            data = replace(data, packed_memo=pack_memo(masked))
        if preview.difference:
            data = replace(data, difference=mask_secrets(preview.difference, secrets))
        data = self._with_warnings(data, call, preview)
        if preview.has_lasting_harm:
            data = replace(data, caution_kind=RiskKind.LASTING_HARM.value)
        if preview.in_batches:
            data = replace(data, is_in_batches=True)
        if preview.is_provisional:
            data = replace(data, is_unseen=True)
        if preview.startup is not None and self.operation.readiness is not None:
            data = replace(data, startup_json=mask_secrets(preview.startup.to_json(), secrets))
        if preview.timeout_s > self.operation.timeout_s:
            data = replace(data, timeout_s=math.ceil(preview.timeout_s))
        changes = preview.changes
        if not changes.changes and changes.is_complete and not preview.is_provisional:
            reason = mask_secrets(preview.if_unchanged, secrets)
            data = replace(data, outlook_json=_NO_EFFECT, why_needless=reason or None)
        elif self._has_undo and not any(change.irreversible for change in changes.changes):
            note = f"{LIMITED} {mask_secrets(preview.undo_limits, secrets)}" if preview.undo_limits else ""
            data = replace(data, outlook_json=canonical(asdict(UndoOutlook(kind="undoable", note=note))))
        changes = replace(changes, target=self.connector.target(call.settings))
        return show_changes(call, changes, fields=data.stored())

    def _packed_footprint(self, call: Call[Any, Any], preview: Preview) -> str | None:
        if preview.footprint is None or preview.in_batches:
            return None
        from execution.core.calls.footprint import pack_footprint  # only workers get here

        return pack_footprint(preview.footprint, self.intent.name, call.place)

    def _cumulative_digests(self, call: Call[Any, Any], preview: Preview) -> str | None:
        if not preview.cumulative_effects:
            return None
        from execution.core.calls.footprint import pack_cumulative_effects  # only workers get here

        return pack_cumulative_effects(preview.cumulative_effects, self.intent.name, call.place)

    def _with_warnings(self, data: PreviewData, call: Call[Any, Any], preview: Preview) -> PreviewData:
        secrets = secrets_of(call.settings)
        own = mask_secrets(preview.warning, secrets)
        findings = [replace(each, text=mask_secrets(each.text, secrets)) for each in preview.findings]
        if findings:
            data = replace(data, findings_json=findings_to_json(findings))
        kind = WarningKind.from_wording(warning_without(own, findings))
        if any(each.kind is RiskKind.POSSIBLE_LOSS for each in findings):
            kind = WarningKind.LOSS
        if self.operation is not self.write:
            return data.with_warning(own, kind)
        about_masks = unchecked_mask_warning(preview.changes, call.args.model_dump())
        return data.with_warning(own.strip(), kind).with_warning(about_masks, WarningKind.LOSS)

    async def prepare(
        self, name: str, operation: Step | Compensation, checks: Sequence[Check], ports: Ports, context: StepContext
    ) -> Prepared:
        """Check that the objects are still as approved, and build the request. Raises Unprepared."""
        # `unproven` counts earlier attempts with an unknown outcome. One of those may itself have changed the objects,
        # so a resend leaves the comparison to the system's conditional write.
        if not context.unproven:
            latest_preview = await self._require_approved_state(ports, context)
            context = self._with_latest_timeout(context, latest_preview)
        return await super().prepare(name, operation, (), ports, context)

    def _with_latest_timeout(self, context: StepContext, latest_preview: Receipt) -> StepContext:
        """Lengthen the write's timeout if the system has become slower since the approver's preview."""
        timeout_s = _measured_timeout_s(latest_preview)
        if timeout_s <= self._timeout_s(context):
            return context
        approved_preview = context.receipts[self._preview_gate]
        data = replace(PreviewData.of(approved_preview.data), timeout_s=timeout_s)
        updated_preview = replace(approved_preview, data=data.stored())
        return replace(context, receipts={**context.receipts, self._preview_gate: updated_preview})

    async def _prepare_completion(
        self, name: str, operation: Step | Compensation, ports: Ports, context: StepContext
    ) -> Prepared:
        """Build the request that completes a write which landed in part. Raises Unprepared."""
        # The fence asks for no approval of this request, so it must never fall back to `apply`.
        if self.operation.complete is None:
            raise Unprepared(FailureClass.PERMANENT, ErrorCode.INCOMPLETE)
        complete = partial(run_completion, self.operation.complete, self._call_user_code)
        completion = replace(operation, action=complete)
        return await super().prepare(name, completion, (), ports, _as_resend(context))

    async def _require_approved_state(self, ports: Ports, context: StepContext) -> Receipt:
        """Return the result of the latest preview. Raises Unprepared unless it has the approved state."""
        check = self._preview_check
        approved = context.receipts.get(self._preview_gate)
        if approved is not None and PreviewData.of(approved.data).is_in_batches:
            # Batches change what a preview would find. Each one enforces the approved limits instead.
            return approved
        latest = await self._run_check(check, ports, context, for_page=False)
        if isinstance(latest, CannotTell):
            raise Unprepared(FailureClass.TRANSIENT, latest.code, latest.retry_after_s, message=latest.message)
        if not isinstance(latest, Receipt):
            finding = latest[0]
            raise Unprepared(FailureClass.BUSINESS, check.name, message=finding.message, system_code=finding.code)
        if not same_finding(context.receipts[self._preview_gate], latest):
            difference = PreviewData.of(latest.data).difference or ""
            raise Unprepared(FailureClass.BUSINESS, check.name, message=difference)
        return latest

    async def _prepare_request(
        self, operation: Step | Compensation, ctx: AnyContext, context: StepContext, ports: Ports
    ) -> Prepared:
        assert isinstance(ctx, Call)
        saved = None
        is_write = operation.action is self.operation.apply
        if is_write and self.operation.save is not None and ctx.saved is None:
            saved = await self._save(ctx)
            ctx = replace(ctx, saved=saved.value)
            if self.operation.holds_secret and await self._call_before_write(self.operation.holds_secret, ctx):
                saved = encrypted(ports, context.root_id, saved)
        prepared = await super()._prepare_request(operation, ctx, context, ports)
        request = WrappedRequest(prepared)
        if ctx.timeout_s > operation.timeout_s:
            # The write can take effect until its deadline, so a lookup may count as "absent" only that much later.
            request.bounds = replace(request.bounds, budget_s=SEND_BUDGET_S + ctx.timeout_s)
            request.measured_deadline_s = ctx.timeout_s
        if saved is not None:
            # This commits with the attempt, so a crash cannot leave a write without the values that its undo needs.
            request.before = to_document({_SAVED: saved})
        return request

    async def _call_before_write(self, function: Function, call: Call[Any, Any]) -> Any:
        """Call a function that precedes the fence. It has written nothing, so its failure is no unknown outcome."""
        try:
            return await self._call_user_code("prepare", function, call)
        except UserCodeError as error:
            if error.is_bug:
                raise Unprepared(FailureClass.PERMANENT, "prepare_raised") from None
            raise Unprepared(FailureClass.TRANSIENT, "connection_failed") from None

    async def _save(self, call: Call[Any, Any]) -> Reading:
        """Read the values that an undo needs. Raises Unprepared, which stops the write, if they cannot be stored."""
        assert self.operation.save is not None
        value = await self._call_before_write(self.operation.save, call)
        saved = for_journal(Reading.of(value), secrets_of(call.settings))
        if saved.missing:
            raise Unprepared(FailureClass.BUSINESS, NOT_SAVED, message=f"It was not saved because {saved.missing}.")
        return saved

    async def _call_user_code(self, kind: str, function: Function, ctx: AnyContext) -> Any:
        """Call one of the connector's functions, and convert `Batch` and `Incomplete` to the engine's outcomes."""
        value = await super()._call_user_code(kind, function, ctx)
        if isinstance(value, Batch):
            with catch_user_errors(f"the progress of {self.intent.name}"):
                receipt = with_progress(value.result.receipt(), value.progress)
            if kind == "lookup":
                # Batches remain, so the write as a whole is not present. The receipt says where to continue.
                return Absent(receipt=receipt)
            return Landed(receipt=receipt)
        if kind == "lookup" and isinstance(value, Incomplete):
            with catch_user_errors(f"the lookup of {self.intent.name}"):
                receipt = partial_receipt(self._with_read_back(value.result, ctx), value.missing)
            return Present(receipt=receipt, mendable=True)
        if isinstance(value, Result):
            return self._with_read_back(value, ctx)
        return value

    def _with_read_back(self, result: Result, ctx: AnyContext) -> Result:
        """Keep a status from saying "verified" of a write that changed nothing or was stored differently."""
        preview = ctx.results.get(self._preview_check.name)
        if result.data.get(_STORED_DIFFERENTLY):
            return replace(result, data={**result.data, READ_BACK: DIFFERS})
        if preview is not None and changes_nothing(preview.data):
            return replace(result, data={**result.data, READ_BACK: UNCHANGED})
        return result

    async def _look_up_write(
        self, name: str, operation: Step | Compensation, ports: Ports, context: StepContext
    ) -> LookupResult:
        """Return whether the write took effect. The system is asked only if the journal cannot say, or in an audit."""
        recorded = context.receipts.get(name.upper())
        if recorded is not None and PARTIAL in recorded.data:
            return await self._look_up_partial(name, operation, ports, context, recorded)
        if recorded is not None:
            if context.is_audit:
                loss = await self._look_for_loss(ports, context, recorded)
                if loss:
                    return loss
            # The objects are not read again, because others may change them after the write, and that is no drift.
            return Present(receipt=_receipt_to_store(recorded, context), seen=False)
        if not context.unproven:
            # Every attempt is committed before it is sent, so without an open one nothing can have landed unnoticed.
            return Absent()
        if self._preview_gate not in context.receipts:
            # A restore lost the preview, which the lookup needs.
            return _ask_operator(STATE_NOT_RECORDED)
        result = await self.lookup(name, operation, ports, context)
        if isinstance(result, Pending):
            # A recorded receipt counts as the system's confirmation, but this write may yet fail.
            return replace(result, receipt=None)
        if isinstance(result, Absent | Foreign) and has_only_placeholders(context):
            return await self._compare_after_restore(result, ports, context)
        if isinstance(result, Foreign):
            return _ask_operator(STATE_UNCLEAR, result.message)
        if isinstance(result, Present) and self.operation.complete is None:
            return replace(result, mendable=False)
        return result

    async def _look_for_loss(self, ports: Ports, context: StepContext, recorded: Receipt) -> Absent | CannotTell | None:
        """Return None if the system still has its record of a finished write, or keeps none."""
        place = self.places.get(context.site)
        if self.connector.is_recorded is None or place is None or context.pivot_at_ms is None:
            return None
        clients = ports.intents[f"propose_{self.intent.name}"]
        threads = self.hooks.threads
        try:
            client = await clients.get(self.intent, context.site, place.settings, threads=threads)
            ask_system = partial(self.connector.is_recorded, client, Result.of(recorded), context.pivot_at_ms)
            is_recorded = await call_user_code(f"is_recorded of {self.intent.name}", ask_system, threads=threads)
        except UserCodeError:
            return CannotTell(code=ErrorCode.LOOKUP_RAISED)
        except Unprepared as error:
            message = excerpt(error.message, secrets_of(place.settings))
            return CannotTell(code=error.code, hopeless=error.failure is FailureClass.CONFLICT, message=message)
        return None if is_recorded else Absent()

    async def _look_up_partial(
        self, name: str, operation: Step | Compensation, ports: Ports, context: StepContext, recorded: Receipt
    ) -> LookupResult:
        """Find out whether a write that landed in part has been completed."""
        result = await self.lookup(name, operation, ports, _as_resend(context))
        if not isinstance(result, Present | Absent | Foreign):
            return result
        # The write is known to have landed, so Absent and Foreign only mean that its objects have changed since.
        # Passing Absent on could repeat the write. The connector's `complete` decides what is left to do.
        is_complete = isinstance(result, Present) and not result.mendable
        receipt = recorded
        if is_complete:
            receipt = as_completed(Result.of(recorded)).receipt()
        can_complete = not is_complete and self.operation.complete is not None
        return Present(receipt=_receipt_to_store(receipt, context), mendable=can_complete)

    async def _compare_after_restore(
        self, result: Absent | Foreign, ports: Ports, context: StepContext
    ) -> LookupResult:
        """Decide about a write whose attempts a restore of the journal may have lost.

        It counts as not run only if its lookup finds nothing and its objects are still as previewed.
        """
        try:
            await self._require_approved_state(ports, context)
        except Unprepared as error:
            if error.failure is FailureClass.TRANSIENT:
                return CannotTell(code=error.code, retry_after_s=error.retry_after_s, outage=True)
            return _ask_operator(STATE_CHANGED)
        if isinstance(result, Absent):
            return result
        return _ask_operator(STATE_NOT_RECORDED, result.message)


def _unlisted_replacements() -> Replacements:
    return Replacements(is_complete=False, advice="Leave out `based_on`.")


async def _load_saved_value(ports: Ports, root_id: str) -> Any:
    stored = await saved_values(ports, root_id)
    return saved_value(stored.before)


def _receipt_to_store(receipt: Receipt, context: StepContext) -> Receipt:
    if SEALED in context.params:
        return seal_receipt(receipt, context.params)
    return receipt


def _failed_preview(error: Unprepared, context: StepContext) -> _Finding:
    """Return CannotTell if the preview may succeed later, and otherwise a finding that ends the command."""
    if error.code == TOO_LARGE:
        # This is not reported as an outage, so the engine tries again only if an earlier preview finished.
        return CannotTell(code=TOO_LARGE, message=error.message)
    if error.failure is FailureClass.TRANSIENT or is_outage(error.code):
        return CannotTell(code=error.code, retry_after_s=error.retry_after_s, outage=True, message=error.message)
    return (CheckFinding(code=error.code, where=context.params["object_id"], message=error.message, is_final=True),)


def _measured_timeout_s(preview: Receipt) -> int:
    return PreviewData.of(preview.data).timeout_s or 0


def _as_resend(context: StepContext) -> StepContext:
    """Make the connector treat an attempt that landed in part like one with an unknown outcome."""
    return replace(context, unproven=max(context.unproven, 1))


def _ask_operator(code: str, message: str = "") -> CannotTell:
    """Return a lookup result that forbids a resend and leaves the decision to an operator.

    `code` must be in `INCONCLUSIVE_READINGS`. Any other counts as a failed lookup, which blocks every ruling.
    """
    return CannotTell(code=code, hopeless=True, forbids_resend=True, message=message)


def _preview_problem(preview: object, secrets: Collection[str]) -> str:
    """Return what a connector's author must correct, or an empty string."""
    if not (isinstance(preview, Preview) and isinstance(preview.changes, ChangeList)):
        return "It must be a remit.Preview of a remit.ChangeList."
    try:
        state_bytes = len(canonical(preview.state).encode())
    except TypeError, ValueError:
        return "Its state is not JSON."
    if state_bytes > STATE_BYTES_MAX or contains_secret(preview.state, secrets):
        return f"Its state has a secret, or more than {STATE_BYTES_MAX} bytes. Use a digest instead."
    texts = preview.memo.values()
    if not all(isinstance(text, str) for text in texts) or sum(map(len, texts)) > MEMO_CHARS_MAX:
        return f"Its memo must have only texts, with at most {MEMO_CHARS_MAX} characters in all."
    if preview.in_batches and not preview.warning:
        return "A write in batches needs a warning that it is not atomic."
    if preview.startup is not None and preview.startup.wait_s not in range(WAIT_MAX_S + 1):
        return f"Its startup must wait a whole number of seconds from 0 to {WAIT_MAX_S}."
    if not 0 <= preview.timeout_s <= WRITE_TIMEOUT_S_MAX:
        return f"Its timeout_s must be from 0 to {WRITE_TIMEOUT_S_MAX}."
    for name, fact in preview.facts.items():
        is_list = isinstance(fact, list | tuple) and all(isinstance(each, str) for each in fact)
        if not (is_list or isinstance(fact, str) or type(fact) is int):
            return f"Its fact {name} must be a text, a whole number or a list of texts."
    return next(filter(None, map(_finding_problem, preview.findings)), "")


def _finding_problem(finding: Finding) -> str:
    if not any(finding.kind is kind for kind in OF_FINDINGS):  # a plain text equals its kind, but is none
        return f"The kind of a finding must be one of {', '.join(sorted(kind.name for kind in OF_FINDINGS))}."
    if not finding.text.strip() or type(finding.count) is not int or finding.count < 0:
        return "A finding needs a text, and its count must be a whole number from 0."
    return ""


async def _no_readings(ports: Ports, context: StepContext) -> Readings:
    """Record nothing, because the lookup after a restore compares the objects with the preview."""
    return {}


async def _trust_receipt(ports: Ports, context: StepContext, receipt: Receipt) -> LookupResult:
    """Accept a write without reading it back: the system confirmed it, and makes it only on the approved objects."""
    return Present(receipt=receipt)
