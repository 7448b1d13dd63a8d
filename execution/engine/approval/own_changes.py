"""Previews a write again if Remit's own commands have changed its objects since it was approved.

The approval is voided, because it was for another diff. A person approves the new preview. A rule does so only if it
gave the earlier approval, and the write builds on what the other commands wrote (`rule_approval`).

After anyone else's edit nothing happens here, and the comparison before the write stops the command.
"""

from dataclasses import replace
from functools import partial

from execution.core.calls.attachments import opened_receipt
from execution.core.calls.footprint import previewed_write, stored_footprint
from execution.core.calls.order import CHANGED_BY, RECOMPUTED_AFTER
from execution.core.command import SagaState, receipt_json
from execution.core.decisions.apply import record_receipt, void_approvals
from execution.core.decisions.own_changes import OwnChange, changed_objects, own_change
from execution.core.decisions.stale_approvals import is_untouched
from execution.core.definition import CheckGate
from execution.core.events import FactType
from execution.core.next_action import Next
from execution.core.outcomes import CannotTell, FailureClass, Receipt, Refused
from execution.core.plans.groups import PREVIEW_GATE
from execution.core.plans.same_finding import same_finding
from execution.core.stale_reads.replacements import collecting_replacements
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.engine.approval.write_limits import preview_limit_finding
from execution.engine.leased_saga import LeasedSaga, WorkerContext
from execution.engine.long_previews import run_preview
from execution.engine.stale_reads.previews import compare_with_reads
from execution.policy.approvers import rule_name
from execution.store.objects.writers import writes_since


async def find_own_change_in_plan(
    env: WorkerContext, plan: SagaState, signed: Receipt, latest: Receipt
) -> OwnChange | None:
    """Return None unless other commands account for the difference between a call's result in its plan and now."""
    gate = plan.find_part(PREVIEW_GATE)
    assert gate is not None
    return await _find_own_change(env, plan.root.tenant, signed, latest, gate.started_at_ms or gate.created_at_ms)


async def _find_own_change(
    env: WorkerContext, tenant: str, signed: Receipt, latest: Receipt, since_ms: int
) -> OwnChange | None:
    """Return None unless other commands account for the difference between two results of a check.

    since_ms: when the check of the signed result began.
    """
    shown = stored_footprint(signed)
    found = stored_footprint(latest)
    if shown is None or found is None or same_finding(signed, latest):
        return None
    objects = changed_objects(shown, found)
    if not objects:
        return None
    # The journal is read after the system, so it has every write that the system has shown.
    writes = await env.store.hot(partial(writes_since, tenant=tenant, objects=objects, since_ms=since_ms))
    return own_change(shown, found, writes)


async def preview_after_own_change(leased: LeasedSaga, step_id: str) -> Next | CannotTell | Refused | None:
    """Replace the preview and void its approval. Return None if the step should go on with the preview that it has.

    The write is refused if one of those commands has changed a value that its agent had read and now replaces.
    """
    previewed = previewed_write(leased.saga)
    # An undo restores one state, and a write that may have been sent is looked up by the preview that it had.
    if previewed is None or leased.saga.root.is_undo or not is_untouched(leased.saga):
        return None
    env = leased.env
    gate_id = previewed.gate.command_id
    gate = leased.definition.part(previewed.gate.command_type)
    assert isinstance(gate, CheckGate)

    began_at_ms = env.clock.now_ms()
    context = leased.context(gate_id)
    # With its earlier result, a connector would keep to the rows and the time of the first preview.
    others = {name: receipt for name, receipt in context.receipts.items() if name != gate.name}
    with collecting_replacements() as reported:
        found = await run_preview(leased, step_id, env.performer.check(gate, replace(context, receipts=others)))
    if isinstance(found, CannotTell):
        return found
    if not isinstance(found, Receipt):
        return None

    root = leased.saga.root
    change = await _find_own_change(env, root.tenant, previewed.result, opened_receipt(found), previewed.began_at_ms)
    if change is None or await preview_limit_finding(env, root, found):
        return None
    result = await run_preview(leased, step_id, compare_with_reads(leased, context, found, reported))
    if isinstance(result, CannotTell):
        return result
    if not isinstance(result, Receipt):
        return Refused(failure=FailureClass.BUSINESS, code=result[0].code, message=result[0].message)

    def journal_result(draft: UnitOfWork) -> None:
        void_approvals(draft, _void_reason(draft.saga, change))
        record_receipt(draft, gate_id, result, verified=False)
        draft.set(gate_id, started_at_ms=began_at_ms)
        draft.note(gate_id, FactType.PREVIEWED_AGAIN, {"receipt": receipt_json(result), "after": change.command_id})
        draft.end_outage(step_id)
        draft.move(step_id, Trigger.FENCE_REFUSED, {"reason": CHANGED_BY.rstrip(":"), "scopes": []})
        draft.set(step_id, claim_count=draft.row(step_id).claim_count - 1)

    return await leased.commit(journal_result)


def _void_reason(saga: SagaState, change: OwnChange) -> str:
    if change.is_recomputed and rule_name(saga.approvals[-1]):
        return RECOMPUTED_AFTER + change.command_id
    return CHANGED_BY + change.command_id
