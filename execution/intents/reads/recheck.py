"""Finds out whether a waiting proposal's diff or draft is current. The check before the write does not rely on it."""

import asyncio
from contextlib import suppress
from dataclasses import replace

from execution.core.calls.attachments import full_receipt, opened_receipt
from execution.core.calls.batches import runs_in_batches
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.preview_limit import TOO_LARGE
from execution.core.command import Command, SagaState, parse_params, parse_receipt
from execution.core.decisions.apply import throttle_name
from execution.core.definition import CheckGate, SagaDefinition
from execution.core.outcomes import CannotTell, Receipt
from execution.core.plans.groups import progress_of
from execution.core.plans.same_finding import same_finding
from execution.core.root_kinds import Kind
from execution.core.states import CommandKind
from execution.engine.approval.revisions import has_revisions, renew_if_revised
from execution.engine.leased_saga import WorkerContext
from execution.engine.observer import Observer, step_context
from execution.engine.scheduling.throttle import SystemPaused
from execution.intents.reads.write_checks import run_write_check
from execution.plans.preview import OTHER_DIFF, CallRefusal, find_change
from execution.ports import Ports
from execution.store.commands import registry
from execution.store.errors import Stale
from execution.store.reads.reads import ReadRecord
from execution.store.reads.rechecks import CHANGED, UNCHANGED, changed_call, rechecked_command
from execution.store.reads.review_lookups import review_to_look_up
from execution.store.reads.write_checks import commands_to_check
from execution.views.review_case import load_review_case
from execution.views.review_verdicts import encode_verdicts

_UNKNOWN = {"error_code": "read_failed", "result": "{}"}
_DRAFT_TRIES = 3
_DRAFT_RETRY_S = 0.3


async def run_recheck(env: WorkerContext, request: ReadRecord) -> dict[str, str]:
    """Run the checks that made the diffs again, and return the request's outcome."""
    if commands_to_check(request):
        return await run_write_check(env, request)
    if review_id := review_to_look_up(request):
        return await _look_up_review(env, review_id)
    command_id = rechecked_command(request)
    saga = await env.store.read(lambda conn: registry.find(conn, command_id) and registry.load_saga(conn, command_id))
    if not isinstance(saga, SagaState) or saga.root.is_terminal or saga.root.ending is not None:
        return _UNKNOWN
    definition = env.catalog.find(saga.root.command_type, saga.root.definition_version)
    if definition is not None and has_revisions(definition):
        return await _recheck_draft(env, definition, command_id)
    if runs_in_batches(saga):  # its approval sets limits, and does not depend on the present values
        return _UNKNOWN
    if saga.approval_pending_or_given() is None:  # its preview is being replaced, and the result would mark the new one
        return _UNKNOWN
    if saga.kind is Kind.PLAN:
        return await _recheck_plan(env, saga)
    try:
        results = [await _has_changed(env, saga, row) for row in saga.members if _made_a_diff(saga, row)]
    except SystemPaused:
        return _UNKNOWN
    return {"result": CHANGED} if any(results) else _UNKNOWN if None in results else {"result": UNCHANGED}


async def _look_up_review(env: WorkerContext, review_id: str) -> dict[str, str]:
    """Look up the started steps of a review's saga. Without its definition, the verdicts would be the old ones."""
    review = await env.store.read(lambda conn: registry.find_review(conn, review_id))
    if review is None:
        return _UNKNOWN
    observer = Observer(performer=env.performer, clock=env.clock, pace=env.pace, installation=env.installation)
    try:
        case = await load_review_case(env.store, env.catalog, env.clock, review, observer)
    except SystemPaused:
        return _UNKNOWN
    if (case.saga.root.command_type, case.saga.root.definition_version) not in env.catalog.known_definitions:
        return _UNKNOWN
    return {"result": encode_verdicts(case)}


async def _recheck_draft(env: WorkerContext, definition: SagaDefinition[Ports], root_id: str) -> dict[str, str]:
    """A changed draft gets a new request, so the result never marks a request as outdated."""
    observer = Observer(performer=env.performer, clock=env.clock, pace=env.pace, installation=env.installation)
    for _ in range(_DRAFT_TRIES):
        with suppress(Stale, SystemPaused):  # it was signed just now, or the site is down
            if await renew_if_revised(env.store, observer, env.catalog, definition, root_id, waits=True):
                return {"result": UNCHANGED}
        await asyncio.sleep(_DRAFT_RETRY_S)
    return _UNKNOWN


async def _recheck_plan(env: WorkerContext, saga: SagaState) -> dict[str, str]:
    """Make the comparison that precedes the plan's first write."""
    request = saga.approval_pending_or_given()
    if request is None or progress_of(saga).calls:
        return _UNKNOWN
    found = await find_change(env, saga.root, request.subject, advisory=True)
    if isinstance(found, CallRefusal) and found.code != TOO_LARGE:
        return {"result": changed_call(found.position, runs_anyway=found.code == OTHER_DIFF, code=found.code)}
    return {"result": UNCHANGED} if found is None else _UNKNOWN


def _made_a_diff(saga: SagaState, row: Command) -> bool:
    is_check = row.kind is CommandKind.GATE and bool(row.receipt)
    data = full_receipt(saga, parse_receipt(row.receipt or "")).data if is_check else {}
    preview = PreviewData.of(data)
    return preview.diff is not None or preview.state_digest is not None


async def _has_changed(env: WorkerContext, saga: SagaState, row: Command) -> bool | None:
    """Return None if this worker cannot tell."""
    definition = env.catalog.find(saga.root.command_type, saga.root.definition_version)
    if definition is None or not isinstance(gate := definition.part(row.command_type), CheckGate):
        return None
    plan, system = parse_params(saga.root.params)["plan"], throttle_name(definition, saga, row)
    signed = full_receipt(saga, parse_receipt(row.receipt or ""))
    context = step_context(saga, definition, row.command_id, installation=env.installation, plan=plan)
    if system is not None:
        await env.pace.wait(system, tenant=f"reads of {row.tenant}", urgent=False)
    try:
        found = await env.performer.check(gate, replace(context, previewed={gate.name: signed}))
    finally:
        if system is not None:
            env.pace.release(system)
    if not isinstance(found, Receipt):
        return None if isinstance(found, CannotTell) else True
    return not _is_unchanged(signed, opened_receipt(found))


def _is_unchanged(signed: Receipt, found: Receipt) -> bool:
    """A diff that is only shown is out of date too, although the call still runs."""
    shown = PreviewData.of(signed.data)
    if shown.is_advisory:
        return shown.diff == PreviewData.of(found.data).diff
    return same_finding(signed, found)
