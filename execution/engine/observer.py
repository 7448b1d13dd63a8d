"""Builds a step's context, and looks up its effect without holding the lease.

Audits and reviews use `Observer`. It runs the same lookup as the engine and changes nothing.
"""

import asyncio
import json
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from typing import Any

from execution.core import nested
from execution.core.attempt_evidence import landed_receipt
from execution.core.calls.attachments import full_receipt, unsealed_plan
from execution.core.calls.batches import last_batch_receipt
from execution.core.command import Command, SagaState, StepContext, parse_receipt
from execution.core.decisions.apply import action_of, step_of
from execution.core.decisions.duplicates import removal_target
from execution.core.definition import Action, SagaDefinition
from execution.core.identity import BusinessKey, marker
from execution.core.outcomes import CannotTell, LookupResult, Receipt
from execution.core.states import ApprovalState, CommandKind, EffectClass
from execution.engine.finished_steps import look_up_finished_step
from execution.engine.performer import Performer
from execution.engine.scheduling.throttle import SystemPaused, Throttle
from execution.ports import Clock, Ports


def step_context(
    saga: SagaState, definition: SagaDefinition[Ports], command_id: str, *, installation: str, plan: dict[str, Any]
) -> StepContext:
    """Return the frozen parameters and earlier receipts that the step's functions may read."""
    row = saga.member(command_id)
    if saga.sealed:
        plan = unsealed_plan(saga)
    plan_id = saga.root.plan_id
    attempts = saga.attempts_of(command_id)
    first_attempt_at_ms = attempts[0].fenced_at_ms if attempts and saga.approvals else None
    return StepContext(
        installation=installation,
        tenant=row.tenant,
        site=row.site,
        key=row.idempotency_key,
        marker=marker(installation, _business_key(saga, definition, row)),
        command_id=command_id,
        root_id=row.root_id,
        correlation_id=row.correlation_id,
        params=plan,
        generation=row.generation,
        accepted_at_ms=saga.root.created_at_ms,
        receipts=step_receipts(saga, row),
        revision=_approved_revision(saga),
        failed_sagas=nested.failed_names(saga),
        expected_version=row.expected_version,
        attempt_number=row.attempt_count + 1,
        last_batch=last_batch_receipt(saga),
        is_in_plan=plan_id is not None,
        plan_id=plan_id or "",
        unproven=len(saga.open_attempts(command_id)),
        pivot_at_ms=next(
            (step.completed_at_ms for step in saga.members if step.effect_class is EffectClass.PIVOT), None
        ),
        attempt_digests=tuple(attempt.request_digest for attempt in attempts),
        unsent_compensations=_unsent_compensations(saga),
        approved_at_ms=_approved_at_ms(saga, first_attempt_at_ms),
        first_attempt_at_ms=first_attempt_at_ms,
    )


def _approved_at_ms(saga: SagaState, first_attempt_at_ms: int | None) -> int | None:
    for approval in reversed(saga.approvals):
        is_given = approval.state in (ApprovalState.APPROVED, ApprovalState.CONSUMED)
        at_ms = approval.decided_at_ms
        if is_given and at_ms is not None and (first_attempt_at_ms is None or at_ms <= first_attempt_at_ms):
            return at_ms
    return None


def _unsent_compensations(saga: SagaState) -> frozenset[str]:
    """Archiving removes a saga's attempts, and a restore adds some that have no time, so both are tested."""
    untimed = [row for row in saga.members if row.compensates and not row.removes and row.last_attempt_at_ms is None]
    return frozenset(row.command_type for row in untimed if not saga.attempts_of(row.command_id))


def step_receipts(saga: SagaState, row: Command) -> dict[str, Receipt]:
    """Return the receipts that the step may read, by command type, with their erasable parts."""
    receipts = _receipts_by_type(saga, row)
    if saga.sealed:
        return {name: full_receipt(saga, receipt) for name, receipt in receipts.items()}
    return receipts


def _approved_revision(saga: SagaState) -> dict[str, Any]:
    """Take it from the request that the fence verifies, so that the steps use exactly what was shown."""
    request = saga.approval_pending_or_given() or next(reversed(saga.approvals), None)
    try:
        return dict(json.loads(request.subject).get("revision", {})) if request else {}
    except ValueError, AttributeError, TypeError:  # the fence refuses an altered request
        return {}


def _receipts_by_type(saga: SagaState, row: Command) -> dict[str, Receipt]:
    """Return the receipts by command type. A duplicate's removal sees the duplicate in place of the step's object."""
    if row.compensates is not None and row.removes:
        receipts = {saga.member(row.compensates).command_type: removal_target(row)}
    else:
        others = [one for one in saga.members if one.receipt and one.command_id != row.command_id and not one.removes]
        receipts = {one.command_type: parse_receipt(one.receipt or "") for one in others}
    known = landed_receipt(saga, row)
    return receipts if known is None else {**receipts, row.command_type: known}


def _business_key(saga: SagaState, definition: SagaDefinition[Ports], row: Command) -> BusinessKey:
    """The key of the step; a compensation uses that of what it undoes, so that it finds the object."""
    part = definition.part(row.command_type) if row.compensates is None else None
    is_step = part is None or hasattr(part, "action")
    action = step_of(definition, saga, row).action if is_step else None
    return BusinessKey(
        tenant=row.tenant,
        system=action.system if action else row.target_system,
        operation=action.operation if action else row.command_type.lower(),
        site=row.site,
        object_id=row.object_id,
        version=row.object_version,
        generation=row.generation,
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class StepLookup:
    """The result of looking up one step. `asked_at_ms` is when the read began."""

    command_id: str
    step: str
    system: str
    asked_at_ms: int
    sighting: LookupResult


@dataclass(frozen=True, slots=True, kw_only=True)
class Observer:
    """Runs throttled lookups, which need the systems' credentials. It waits up to `patience_s` for a paused system."""

    performer: Performer
    clock: Clock
    pace: Throttle
    installation: str
    patience_s: float = 0.0

    async def look(
        self, saga: SagaState, definition: SagaDefinition[Ports], command_id: str, plan: dict[str, Any]
    ) -> StepLookup | None:
        """Look up the step's effect. Return None if it has no lookup."""
        row = saga.member(command_id)
        if row.kind not in (CommandKind.STEP, CommandKind.COMPENSATION):
            return None
        action = action_of(definition, saga, row)
        if action.observe is None:
            return None
        context = step_context(saga, definition, command_id, installation=self.installation, plan=plan)
        asked, sighting = await self._run_timed_lookup(action, replace(context, is_audit=True), row)
        return StepLookup(
            command_id=command_id, step=row.command_type, system=action.system, asked_at_ms=asked, sighting=sighting
        )

    async def look_at_finished_step(
        self, saga: SagaState, definition: SagaDefinition[Ports], row: Command, plan: dict[str, Any]
    ) -> StepLookup:
        """Like `look`, but a record that someone has cancelled counts as absent."""

        async def observe(action: Action[Ports], context: StepContext) -> LookupResult | None:
            if action.observe is None:
                return None
            return (await self._run_timed_lookup(action, context, row))[1]

        context = step_context(saga, definition, row.command_id, installation=self.installation, plan=plan)
        asked_at_ms = self.clock.now_ms()
        sighting = await look_up_finished_step(observe, step_of(definition, saga, row), replace(context, is_audit=True))
        return StepLookup(
            command_id=row.command_id,
            step=row.command_type,
            system=row.target_system,
            asked_at_ms=asked_at_ms,
            sighting=sighting,
        )

    async def read[T](self, system: str, tenant: str, work: Callable[[], Awaitable[T]]) -> T | CannotTell:
        """Run another kind of read within the system's rate limit."""
        if not await self._acquire_permit(system, tenant):
            return CannotTell(code="system_closed")
        try:
            return await self.performer.read(work())
        finally:
            self.pace.release(system)

    async def _run_timed_lookup(
        self, action: Action[Ports], context: StepContext, row: Command
    ) -> tuple[int, LookupResult]:
        """Return the start time and the result of the lookup."""
        paced = action.throttled_as(row.site)
        if not await self._acquire_permit(paced, row.tenant):
            return self.clock.now_ms(), CannotTell(code="system_closed")
        try:
            asked = self.clock.now_ms()
            sighting = await self.performer.observe(action, context)
        finally:
            self.pace.release(paced)
        self.pace.record_result(paced, sighting)
        assert sighting is not None, "the action has an observe function"
        return asked, sighting

    async def _acquire_permit(self, paced: str, tenant: str) -> bool:
        until_ms = self.clock.now_ms() + int(self.patience_s * 1000)
        while not self.pace.try_acquire(paced):
            try:
                await self.pace.wait(paced, tenant=tenant, urgent=False)
            except SystemPaused:
                opens_ms = self.pace.paused_systems().get(paced, 0)
                if opens_ms > until_ms:
                    return False
                await asyncio.sleep(max(opens_ms - self.clock.now_ms(), 10) / 1000)
            else:
                break
        return True
