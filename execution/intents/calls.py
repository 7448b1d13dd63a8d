"""Adapts an intent's actions, lookups and checks to the functions that the engine calls.

Only a return value or a declared exception decides the outcome of a write. Any other exception leaves it unknown, and a
lookup that fails or returns something unexpected never counts as "absent".

The engine calls `BoundIntent.prepare` and the request's `connect`, commits the attempt, and only then calls `send`.
Nothing here retries a write. After a crash or a `Lost` outcome, the engine looks the write up with the same `ctx.key`.
Without a lookup, it resends only a step that is declared idempotent, and otherwise asks an operator. Reporting
`Refused` or `Absent` without proof could therefore make it send a write twice.

In this file, `context` is the engine's record of a step, and `ctx` is the public object that an intent's code receives.
"""

import hashlib
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final, cast
from uuid import UUID

from _remit.error_codes import ErrorCode
from _remit.progress import filtering_notes
from execution.catalog import Place
from execution.core import command
from execution.core.attempt_evidence import is_ruled
from execution.core.calls.attachments import SALT, SEALED, seal_receipt
from execution.core.calls.batches import reported_progress
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.member_order import ordered_arguments
from execution.core.calls.refusals import CONTEXT_SWITCHED, REFUSALS
from execution.core.calls.undo import KEY_UNAVAILABLE
from execution.core.decisions.restored_steps import LOOKUP_NEEDS_RESULT
from execution.core.definition import Action, CheckFinding
from execution.core.events import canonical
from execution.core.identity import BusinessKey, marker
from execution.core.outcomes import (
    IN_PROGRESS,
    Absent,
    CannotTell,
    Failed,
    FailureClass,
    Foreign,
    Landed,
    LookupResult,
    Lost,
    Pending,
    Present,
    Receipt,
    Refused,
    Unprepared,
    WriteOutcome,
    explanation_fields,
    require_value,
)
from execution.core.plans.same_finding import is_same_result
from execution.core.quiescence import SEND_BUDGET_S, Bounds
from execution.core.request import Prepared, WrappedRequest
from execution.intents.excerpts import excerpt, safe_code, truncate_outcome
from execution.intents.model import Check, Compensation, Context, Function, Intent, Result, Step
from execution.intents.planning import frozen_arguments
from execution.intents.redaction import REDACTED, contains_secret, redact, secrets_of
from execution.intents.user_code import UserCodeError, call_user_code, catch_user_errors, is_running
from execution.ports import Ports

LAG_S: Final = 5.0
"""How long a write may stay invisible to its lookup, unless the step declares `lag_s`."""
AnyContext = Context[Any, Any]


class Hooks:
    """Subclass this to inject faults. Set `threads` to False on an event loop with virtual time."""

    threads = True

    def write(self, ctx: AnyContext, prepared: Prepared) -> Prepared:
        """Return the request that the engine sends."""
        return prepared

    async def lookup(self, ctx: AnyContext, read: Callable[[], Awaitable[LookupResult]]) -> LookupResult:
        """Return the lookup result that the engine sees."""
        return await read()

    def on_exception(self, ctx: AnyContext, error: BaseException) -> None:
        """Receive an undeclared exception of one of the intent's functions. Its message may contain secrets."""


class _RedactedRequest(WrappedRequest):
    """Removes secrets from a request's outcomes before they reach the journal."""

    def __init__(self, inner: Prepared, secrets: Sequence[str], key: str) -> None:
        super().__init__(inner)
        self._secrets = secrets
        self._key = key

    async def connect(self) -> WriteOutcome | None:
        outcome = await super().connect()
        return _sanitize_outcome(outcome, self._secrets, self._key)

    async def send(self, deadline_s: float) -> WriteOutcome:
        sanitize = partial(_sanitize_outcome, secrets=self._secrets, fallback_id=self._key)
        return await _filter_response(super().send, sanitize, deadline_s)


class _SealedRequest(WrappedRequest):
    """Stores the result of an erasable command apart from its journal events, which cannot be changed."""

    def __init__(self, inner: Prepared, context: command.StepContext) -> None:
        super().__init__(inner)
        self._context = context

    async def send(self, deadline_s: float) -> WriteOutcome:
        seal = partial(_seal_if_erasable, context=self._context)
        return await _filter_response(super().send, seal, deadline_s)


async def _filter_response(
    wait: Callable[[float], Awaitable[WriteOutcome]],
    transform: Callable[[WriteOutcome], WriteOutcome],
    deadline_s: float,
) -> WriteOutcome:
    """Wait for the outcome of a write, and transform it."""
    outcome = transform(await wait(deadline_s))
    if isinstance(outcome, Lost) and outcome.pending:
        # A response that arrives after the deadline is journaled too, so it needs the same treatment.
        return replace(outcome, pending=partial(_filter_response, outcome.pending, transform))
    return outcome


@dataclass(frozen=True, kw_only=True)
class _ActionCall:
    """An action as a prepared request. An SDK hides its bytes and connection, so the digest covers its inputs."""

    request_digest: str
    bounds: Bounds
    ctx: AnyContext
    run: Callable[[], Awaitable[object]]
    has_lookup: bool
    is_compensation: bool = False

    async def connect(self) -> None:
        return None

    async def send(self, deadline_s: float) -> WriteOutcome:
        secrets = secrets_of(self.ctx.settings)
        outcome = await self._run_action()
        return _sanitize_outcome(outcome, secrets, self.ctx.key)

    async def _run_action(self) -> WriteOutcome:
        from execution.intents.returned_errors import returned_error  # only workers get here

        try:
            value = await self.run()
            if isinstance(value, WriteOutcome):
                return value
            if isinstance(value, Failed):
                code = safe_code(value.code, ()) or "failed"
                return Refused(failure=FailureClass.BUSINESS, code=code, **explanation_fields(value))
            if isinstance(value, Pending):
                if not self.has_lookup:
                    # The system has accepted a job, and nothing can find out how it ends.
                    return Lost(code="pending_without_lookup", **explanation_fields(value))
                value = value.receipt
            if value is False:
                # False does not prove that nothing was written, so it cannot count as a refusal.
                return Lost(code="action_returned_false")
            with catch_user_errors(_call_label("result", self.ctx)):
                if returned := returned_error(value, is_compensation=self.is_compensation):
                    # Only the author knows which errors prove that nothing was written.
                    return Lost(code="action_returned_error", system_code=returned)
                receipt = _receipt_from_result(value) or Receipt(resource_id=self.ctx.key)
                return Landed(receipt=receipt)
        except Unprepared as error:
            if error.code == IN_PROGRESS and error.failure is FailureClass.UNKNOWN:
                return Lost(code=IN_PROGRESS)
            return Refused(
                failure=error.failure, code=error.code, retry_after_s=error.retry_after_s, **explanation_fields(error)
            )
        except UserCodeError:
            # The exception may have come after the write took effect, for example while reading the response.
            return Lost(code="action_raised")

    async def close(self) -> None:
        return None


@dataclass(frozen=True, kw_only=True)
class BoundIntent:
    """One version of an intent with its configuration. The compiler binds the leading arguments of each method."""

    intent: Intent
    places: Mapping[str, Place]
    hooks: Hooks

    def gate_name(self, name: str) -> str:
        """Return the name of a gate. It includes the intent's name, because it is part of the gate's business key."""
        return f"{self.intent.name}_{name}".upper()

    def adapt(self, action: Action[Ports], name: str, operation: Step | Compensation) -> Action[Ports]:
        """Return the action that the engine runs. A subclass can replace its lookup."""
        return action

    def _is_compensation(self, operation: Step | Compensation) -> bool:
        return isinstance(operation, Compensation)

    def key(self, context: command.StepContext, step: str) -> str:
        """Return a step's `ctx.key`. External objects store it, so it must never change.

        It depends on no attempt, worker or time. A worker that takes over after a crash therefore derives the same
        key, and can find the earlier write by it.
        """
        key = BusinessKey(
            tenant=context.tenant,
            system=self.intent.name,
            operation=step,
            site=context.site,
            object_id=context.params["object_id"],
            version=context.params["version"],
            generation=context.generation,
        )
        return marker(context.installation, key)

    def results(self, context: command.StepContext) -> dict[str, Result]:
        """Return the results of the earlier checks and steps, by the names that the intent gave them."""
        check_names = {self.gate_name(check.name): check.name for check in self.intent.checks}
        results = {}
        for step_name, receipt in context.receipts.items():
            if is_ruled(receipt):
                continue
            public_name = check_names.get(step_name, step_name.lower())
            results[public_name] = Result.of(receipt)
        return results

    async def context(self, name: str, ports: Ports, context: command.StepContext) -> AnyContext:
        """Build the public context, connecting if necessary. Raises Unprepared."""
        require_values(context)
        place = require_value(self.places.get(context.site), "place_not_configured")
        clients = require_value(ports.intents.get(f"propose_{context.params['intent']}"), "intent_not_configured")
        # The row's site selects the credentials, so it must be the place that was frozen at admission.
        if context.site != context.params["place"]:
            raise Unprepared(FailureClass.PERMANENT, "out_of_scope")
        try:
            client = await clients.get(self.intent, context.site, place.settings, threads=self.hooks.threads)
        except UserCodeError as error:
            raise Unprepared(FailureClass.TRANSIENT, _read_error("client", error)) from None
        stored_args = frozen_arguments(self.intent, ordered_arguments(context.params))
        args = require_value(stored_args, "arguments_model_changed")
        ctx = Context(
            args=args,
            client=client,
            settings=place.settings,
            place=context.site,
            step=name,
            key=self.key(context, name),
            key_of=partial(self.key, context),
            results=self.results(context),
            failed_sagas=context.failed_sagas,
            command_id=context.root_id,
            attempt=context.attempt_number,
            accepted_at_ms=context.accepted_at_ms,
            approved_at_ms=await _approved_at_ms(ports, context),
            expected_version=context.expected_version,
            is_resend=context.unproven > 0,
            sent_digests=context.attempt_digests,
            artifacts=ports.artifacts,
        )
        if not self._has_loops:
            return ctx
        from execution.intents.loops import with_loops  # only intents with a loop load this

        return with_loops(self.intent, ctx, _unknown_results(context))

    @property
    def _has_loops(self) -> bool:
        return any(step.for_each for step in self.intent.all_steps)

    async def condition(self, step: Step, ports: Ports, context: command.StepContext) -> bool | CannotTell:
        """Return whether a step with `run_if` runs. A hopeless CannotTell asks for a review, and any other a retry."""
        from execution.intents.conditions import condition_context  # only such steps load this

        assert step.run_if is not None
        try:
            ctx = await self.context(step.name, ports, context)
            ctx = condition_context(self.intent, ctx, _unknown_results(context))
            value = await self._call_user_code("run_if", step.run_if, ctx)
        except UserCodeError:
            return CannotTell(code="condition_raised", hopeless=True)
        except Unprepared as error:
            return replace(_failed_lookup(error), hopeless=error.failure is not FailureClass.TRANSIENT)
        if not isinstance(value, bool):  # a function that forgets to return must not skip its step
            return CannotTell(code="condition_result_invalid", hopeless=True)
        return value

    async def prepare(
        self,
        name: str,
        operation: Step | Compensation,
        checks: Sequence[Check],
        ports: Ports,
        context: command.StepContext,
    ) -> Prepared:
        """Test the preconditions again and build the request. Raises Unprepared."""
        ctx = await self.context(name, ports, context)
        if self._has_loops:
            from execution.intents.loops import has_loop_ended_check

            checks = [check for check in checks if not has_loop_ended_check(self.intent, check, ctx)]
        for check in checks:
            finding = await self._run_check(check, ports, context)
            if isinstance(finding, CannotTell):
                explanation = explanation_fields(finding)
                raise Unprepared(FailureClass.TRANSIENT, finding.code, finding.retry_after_s, **explanation)
            # The approval was given for the recorded result, so passing with another result is not enough.
            if not _is_as_approved(finding, context.receipts.get(self.gate_name(check.name))):
                raise _refusal_of_write(check, finding)
        request = await self._prepare_request(operation, ctx, context, ports)
        request = self.hooks.write(ctx, request)
        if SEALED in context.params:
            return _SealedRequest(request, context)
        return request

    async def _prepare_request(
        self, operation: Step | Compensation, ctx: AnyContext, context: command.StepContext, ports: Ports
    ) -> Prepared:
        if operation.action is not None:
            inputs = canonical([ctx.key, context.params])
            return _ActionCall(
                request_digest=hashlib.sha256(inputs.encode()).hexdigest(),
                bounds=_sdk_call_bounds(operation),
                ctx=ctx,
                run=partial(self._call_user_code, "action", operation.action, ctx),
                has_lookup=operation.lookup is not None,
                is_compensation=self._is_compensation(operation),
            )
        assert operation.prepare is not None
        try:
            prepared = await self._call_user_code("prepare", operation.prepare, ctx)
        except UserCodeError as error:
            failure = FailureClass.PERMANENT if error.is_bug else FailureClass.TRANSIENT
            raise Unprepared(failure, _read_error("prepare", error)) from None
        if operation.lag_s is not None and operation.lag_s > prepared.bounds.stale_s:
            # The longer lag applies, because trusting "absent" too early could repeat the write.
            prepared = WrappedRequest(prepared)
            prepared.bounds = replace(prepared.bounds, stale_s=operation.lag_s)
        return _RedactedRequest(prepared, secrets_of(ctx.settings), ctx.key)

    async def probe(self, name: str, probe: Function, ports: Ports, context: command.StepContext) -> None:
        """Raise Unprepared unless the probe finds the system up."""
        try:
            ctx = await self.context(name, ports, context)
            value = await self._call_user_code("probe", probe, ctx)
        except UserCodeError as error:
            raise Unprepared(FailureClass.TRANSIENT, _read_error("probe", error)) from None
        if value is False or isinstance(value, CannotTell):
            raise Unprepared(FailureClass.TRANSIENT, "probe_failed")

    async def lookup(
        self, name: str, operation: Step | Compensation, ports: Ports, context: command.StepContext
    ) -> LookupResult:
        """Look the effect up. A record that the compensation cancelled, but did not delete, counts as absent."""
        result = await self._run_lookup(name, operation, ports, context)
        return _seal_if_erasable(result, context)

    async def _run_lookup(
        self, name: str, operation: Step | Compensation, ports: Ports, context: command.StepContext
    ) -> LookupResult:
        assert operation.lookup is not None
        ctx = await self.context(name, ports, context)
        if isinstance(operation, Step) and operation.lookup_needs_result and name not in ctx.results:
            return CannotTell(code=LOOKUP_NEEDS_RESULT, hopeless=True)
        # A timeout cannot stop the action's thread, which may still write. This is tested before the lookup, because
        # the thread could write and end just after the lookup has read.
        was_action_running = is_running(_call_label("action", ctx))
        result = await self.hooks.lookup(ctx, partial(self._call_lookup, operation.lookup, ctx))
        if isinstance(result, Absent) and was_action_running:
            return CannotTell(code="action_still_running")
        if (
            isinstance(result, CannotTell)
            and result.code == ErrorCode.LOOKUP_RAISED
            and self._is_lookup_premature(name, ctx, context)
        ):
            return replace(result, unasked=True, outage=False)
        if isinstance(result, Present) and self._is_compensation(operation):
            return await self._contradiction(name, ports, context) or result

        compensation = operation.compensation if isinstance(operation, Step) else None
        step_result = ctx.results.get(name)
        undo_name = f"undo_{name}"
        if compensation is None or step_result is None or undo_name not in ctx.results:
            return result
        # The compensation cancelled only the step's own record. Any other match is a duplicate and must be reported.
        is_only_own_record = (
            isinstance(result, Present) and result.rows <= 1 and result.receipt.resource_id == step_result.id
        )
        if not is_only_own_record or not compensation.lookup:
            return result
        undo_result = await self._run_lookup(undo_name, compensation, ports, context)
        if isinstance(undo_result, Present):
            return Absent()
        if isinstance(undo_result, CannotTell):
            return undo_result
        return result

    async def _contradiction(self, undo_name: str, ports: Ports, context: command.StepContext) -> LookupResult | None:
        """Return what replaces the "done" of a compensation's lookup, or None if that can be believed."""
        if undo_name.upper() not in context.unsent_compensations:
            return None
        return await self.find_object_without_id(undo_name.removeprefix("undo_"), ports, context)

    async def find_object_without_id(
        self, name: str, ports: Ports, context: command.StepContext
    ) -> Failed | CannotTell | None:
        """Return `Failed` if the step's result has its key in place of an ID, and its lookup still finds the object.

        A compensation's lookup that asks for that ID finds nothing, and mistakes this for "already removed".
        """
        step = next((step for step in self.intent.all_steps if step.name == name), None)
        result = self.results(context).get(name)
        if step is None or step.lookup is None or result is None or result.id != self.key(context, name):
            return None
        ctx = await self.context(name, ports, context)
        found = await self.hooks.lookup(ctx, partial(self._call_lookup, step.lookup, ctx))
        if isinstance(found, Present | Pending):
            return Failed(code=ErrorCode.COMPENSATION_UNCONFIRMED)
        return found if isinstance(found, CannotTell) else None

    def _is_lookup_premature(self, name: str, ctx: AnyContext, context: command.StepContext) -> bool:
        """Whether a restore has this step looked up while an earlier step, whose result it may need, has none."""
        step_names = [step.name for step in self.intent.all_steps if step.name in context.params["steps"]]
        # A restore records placeholder attempts, which have no digest.
        is_restored = bool(context.attempt_digests) and not any(context.attempt_digests)
        if name not in step_names or not is_restored:
            return False
        earlier_steps = step_names[: step_names.index(name)]
        return any(step not in ctx.results for step in earlier_steps)

    async def check(
        self, check: Check, ports: Ports, context: command.StepContext
    ) -> tuple[CheckFinding, ...] | Receipt | CannotTell:
        """Test a precondition. Return a receipt or no findings if it holds, and the findings if it does not."""
        try:
            finding = await self._run_check(check, ports, context)
            return _seal_if_erasable(finding, context)
        except Unprepared as error:
            if error.code != KEY_UNAVAILABLE:
                raise
            # An undo that waited for the key would hold up later calls. It can be proposed again instead.
            object_id = context.params["object_id"]
            return (CheckFinding(code=error.code, where=object_id, message=error.message, is_final=True),)

    async def _run_check(
        self, check: Check, ports: Ports, context: command.StepContext
    ) -> tuple[CheckFinding, ...] | Receipt | CannotTell:
        ctx = await self.context(check.name, ports, context)
        try:
            value = await self._call_user_code("check", check.test, ctx)
        except UserCodeError as error:
            return CannotTell(code=_read_error("check", error))
        except Unprepared as error:
            if error.failure is not FailureClass.BUSINESS:
                return _failed_lookup(error)
            if error.code in REFUSALS:
                return (CheckFinding(code=error.code, where=context.params["object_id"], detail=REFUSALS[error.code]),)
            message = error.message if error.code == check.name else ""
            where = context.params["object_id"]
            return (CheckFinding(code=check.name, where=where, detail=check.message, message=message),)
        if isinstance(value, CannotTell):
            return _sanitize_outcome(_as_retryable_lookup(value), secrets_of(ctx.settings), check.name)
        if isinstance(value, Result):
            from execution.intents.previews.signed_masks import redacted_as_signed  # only workers get here

            return redacted_as_signed(ctx, replace(value, output=None).receipt(), check.name)
        if not value:
            return (CheckFinding(code=check.name, where=context.params["object_id"], detail=check.message),)
        if value is True:
            return ()
        # Any other truthy value, such as the text "unpaid", must not pass.
        return CannotTell(code="check_result_invalid")

    async def _call_lookup(self, lookup: Function, ctx: AnyContext) -> LookupResult:
        secrets = secrets_of(ctx.settings)
        recorded_result = ctx.results.get(ctx.step, Result(ctx.key))
        try:
            value = await self._call_user_code("lookup", lookup, ctx)
            result = _lookup_result(value, ctx)
        except UserCodeError as error:
            return CannotTell(code=_read_error("lookup", error), outage=True)
        except Unprepared as error:
            if error.failure is FailureClass.CONFLICT:
                return Foreign(code=error.code, **explanation_fields(error))
            if error.failure is FailureClass.PERMANENT:
                raise
            return _failed_lookup(error)
        if isinstance(result, CannotTell):
            result = _as_retryable_lookup(result)
        return _sanitize_outcome(result, secrets, recorded_result.id)

    async def _call_user_code(self, kind: str, function: Function, ctx: AnyContext) -> Any:
        """Call one of the intent's functions, and remove secrets from its progress notes and declared errors."""
        try:
            with filtering_notes(lambda note: excerpt(note, secrets_of(ctx.settings))):
                return await call_user_code(_call_label(kind, ctx), partial(function, ctx), threads=self.hooks.threads)
        except UserCodeError as error:
            if error.original is not None:
                self.hooks.on_exception(ctx, error.original)
            raise
        except Unprepared as error:
            secrets = secrets_of(ctx.settings)
            # `from None` keeps the original error, which may quote a secret, out of tracebacks.
            raise Unprepared(
                error.failure,
                REDACTED if contains_secret(error.code, secrets) else error.code,
                error.retry_after_s,
                message=excerpt(error.message, secrets),
                system_code=safe_code(error.system_code, secrets),
                for_operator=excerpt(error.for_operator, secrets),
            ) from None


async def _approved_at_ms(ports: Ports, context: command.StepContext) -> int | None:
    if context.approved_at_ms is not None or context.first_attempt_at_ms is None or ports.journal is None:
        return context.approved_at_ms
    from execution.intents.approval_time import approval_time_ms  # few approvals lapse after an attempt

    return await ports.journal.read(partial(approval_time_ms, context.root_id, context.first_attempt_at_ms))


def _unknown_results(context: command.StepContext) -> frozenset[str]:
    return frozenset(name.lower() for name, receipt in context.receipts.items() if is_ruled(receipt))


def _is_as_approved(finding: tuple[CheckFinding, ...] | Receipt, approved: Receipt | None) -> bool:
    if approved is None:
        return finding == ()
    if not isinstance(finding, Receipt):
        return False
    shown = PreviewData.of(approved.data)
    if shown.risk_digests is not None:
        from execution.core.calls.risks import adds_risk  # few checks have risks

        return not adds_risk(shown, PreviewData.of(finding.data))
    return is_same_result(approved, finding)


def _refusal_of_write(check: Check, finding: tuple[CheckFinding, ...] | Receipt) -> Unprepared:
    """Return why a write is not sent after its check has found something else than was approved."""
    if _shows_switch(finding):
        return Unprepared(FailureClass.BUSINESS, CONTEXT_SWITCHED)
    if not isinstance(finding, Receipt):
        return Unprepared(FailureClass.BUSINESS, check.name, message=finding[0].message if finding else "")
    if PreviewData.of(finding.data).risk_digests is not None:
        from execution.core.calls.risks import NEW_RISK  # few checks have risks

        return Unprepared(FailureClass.BUSINESS, NEW_RISK)
    return Unprepared(FailureClass.BUSINESS, check.name)


def require_values(context: command.StepContext) -> None:
    """Raise Unprepared if the command's sealed arguments or results were erased or altered."""
    if SEALED not in context.params:
        return
    # A step's context has the sealed values put back, so whatever is still sealed here could not be loaded.
    if SALT not in context.params or any(SEALED in receipt.data for receipt in context.receipts.values()):
        raise Unprepared(FailureClass.PERMANENT, ErrorCode.ARTIFACT_MISSING)


def _shows_switch(finding: tuple[CheckFinding, ...] | Receipt) -> bool:
    if isinstance(finding, Receipt):
        return PreviewData.of(finding.data).context_switch_id is not None
    return any(each.code == CONTEXT_SWITCHED for each in finding)


def _sanitize_outcome[T](outcome: T, secrets: Sequence[str], fallback_id: str) -> T:
    # Redaction comes first, because a secret that was cut in two would no longer be recognized.
    redacted = redact(outcome, secrets, fallback_id)
    return truncate_outcome(redacted, secrets)


def _seal_if_erasable[T](outcome: T, context: command.StepContext) -> T:
    """Keep a result's values out of the journal if the command is erasable."""
    if reported_progress(outcome):
        # A batch's result has only counts, and sealing it would make a saga load one document for each batch.
        return outcome
    if SEALED not in context.params:
        return outcome
    sealed: Any = outcome
    if isinstance(sealed, Receipt):
        sealed = seal_receipt(sealed, context.params)
    elif getattr(sealed, "receipt", None):
        sealed = replace(sealed, receipt=seal_receipt(sealed.receipt, context.params))
    return cast("T", sealed)


def _as_retryable_lookup(failed: CannotTell) -> CannotTell:
    """Treat a failed read as an outage by default, because Remit does not know the codes of an intent's system."""
    has_other_cause = failed.hopeless or failed.unasked or isinstance(failed, Pending)
    return replace(failed, outage=not has_other_cause)


def _failed_lookup(error: Unprepared) -> CannotTell:
    outage = error.failure is not FailureClass.PERMANENT
    return CannotTell(code=error.code, retry_after_s=error.retry_after_s, outage=outage, **explanation_fields(error))


def _call_label(kind: str, ctx: AnyContext) -> str:
    return f'{kind} "{ctx.step}" of {ctx.command_id}'


def _read_error(kind: str, error: UserCodeError) -> str:
    """Return the code of a read that raised. It tells a likely bug from a likely outage."""
    return f"{kind}_raised" if error.is_bug else "connection_failed"


def _sdk_call_bounds(operation: Step | Compensation) -> Bounds:
    """Return the limits on how late an action can take effect, which decide when a lookup's "absent" is trusted."""
    return Bounds(
        max_run_s=operation.max_run_s,
        max_run_source="" if operation.max_run_s is None else "declared by the intent",
        stale_s=LAG_S if operation.lag_s is None else operation.lag_s,
        # An SDK connects after the fence, and can send at any time before the timeout.
        budget_s=SEND_BUDGET_S + operation.timeout_s,
    )


def _receipt_from_result(value: object) -> Receipt | None:
    """Convert what an action or lookup returned to a receipt. Return None if it has no usable ID."""
    if isinstance(value, Result):
        return value.receipt()
    if isinstance(value, Receipt):
        return Result.of(value).receipt()
    # Only the ID of a vendor's object is kept, because its other fields may be secret.
    resource_id = value.get("id") if isinstance(value, Mapping) else getattr(value, "id", value)
    if isinstance(resource_id, bool) or not isinstance(resource_id, str | int | UUID) or value in ("", 0):
        return None
    return Result(str(resource_id)).receipt()


def _lookup_result(value: object, ctx: AnyContext) -> LookupResult:
    """Interpret what an intent's lookup returned: a lookup result, a boolean, one match or a list of matches."""
    if isinstance(value, LookupResult) and not isinstance(value, Pending | Failed):
        return value
    # "Absent" can lead to a second write, so other falsy values, such as "" or {}, do not count as absent.
    if value is None or value is False or value in ([], ()):
        return Absent()
    recorded = ctx.results.get(ctx.step, Result(ctx.key)).receipt()
    if value is True:
        return Present(receipt=recorded)
    matches: list[Any] = value if isinstance(value, list) else [value]
    return _result_of_matches(matches, recorded)


def _result_of_matches(matches: list[Any], recorded: Receipt) -> LookupResult:
    """Reduce a lookup's matches to one result. `recorded` is what the journal knows about the step's object."""
    # A job that is still running can yet take effect, so it outranks every finished one.
    for match in matches:
        if isinstance(match, Pending):
            return replace(match, receipt=_receipt_from_result(match.receipt) or recorded)
    successes = [match for match in matches if not isinstance(match, Failed)]
    if not successes:
        last_failure = matches[-1]
        return Failed(code=safe_code(last_failure.code, ()) or "failed", **explanation_fields(last_failure))

    converted = [_receipt_from_result(match) for match in successes]
    receipts = [receipt for receipt in converted if receipt is not None]
    if len(receipts) < len(successes):
        return CannotTell(code="lookup_result_invalid", hopeless=True)
    own_receipt = next((receipt for receipt in receipts if receipt.resource_id == recorded.resource_id), None)
    if own_receipt is None:
        return Present(receipt=receipts[0], rows=len(receipts))
    # A lookup can return less than the write's response did, and later steps may need the rest.
    merged = replace(
        own_receipt,
        version=own_receipt.version or recorded.version,
        reference=own_receipt.reference or recorded.reference,
        data={**recorded.data, **own_receipt.data},
    )
    return Present(receipt=merged, rows=len(receipts))
