"""Voids an approval that has become stale, and previews its command again before a person is asked."""

from dataclasses import replace
from functools import partial

from execution.core.calls.batches import runs_in_batches
from execution.core.calls.choices import choosing
from execution.core.calls.waivers import waiving
from execution.core.command import receipt_json
from execution.core.decisions.apply import gate_of, record_message, record_receipt, void_approvals
from execution.core.decisions.stale_approvals import STALE, WAIVED, has_stale_approval, is_untouched, needs_new_preview
from execution.core.definition import CheckFinding, CheckGate
from execution.core.events import FactType
from execution.core.next_action import Next
from execution.core.outcomes import CannotTell, FailureClass, Receipt
from execution.core.root_kinds import Kind
from execution.core.states import Blocker
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.engine.approval.write_limits import preview_limit_finding
from execution.engine.gates import retry_approval_request
from execution.engine.leased_saga import LeasedSaga
from execution.engine.long_previews import run_preview
from execution.engine.stale_reads.previews import check_with_reads
from execution.ports import Ports
from execution.store.errors import FenceRefusalReason


async def void_if_stale(leased: LeasedSaga, step_id: str) -> Next | None:
    """Ask again if the step's approval has expired. Return None if the step may go on.

    The fence would refuse too, but by then the comparison with the old preview could have failed the command.
    """
    is_stale = has_stale_approval(leased.saga, leased.env.clock.now_ms())
    if is_stale and _is_approved_by_preview(leased, step_id) and is_untouched(leased.saga):
        return await void_stale_approval(leased, step_id, FenceRefusalReason.APPROVAL_MISSING)
    return None


async def void_stale_approval(leased: LeasedSaga, step_id: str, reason: FenceRefusalReason) -> Next:
    """Put the step back, because its approval has expired."""
    return await return_for_approval(leased, step_id, STALE, reason)


async def return_for_approval(leased: LeasedSaga, step_id: str, void_reason: str, reason: str) -> Next:
    """Put the step back until it is approved again. This counts neither as an attempt nor as a crash."""

    def journal_result(draft: UnitOfWork) -> None:
        void_approvals(draft, void_reason)
        draft.unblock(Blocker.AWAITING_AUTHORIZATION)
        draft.end_outage(step_id)
        draft.move(step_id, Trigger.FENCE_REFUSED, {"reason": reason, "scopes": []})
        draft.set(step_id, claim_count=draft.row(step_id).claim_count - 1)

    return await leased.commit(journal_result)


async def preview_again(leased: LeasedSaga, step_id: str) -> Next | None:
    """Replace an outdated preview. Return None if the approval can be requested now."""
    if not (needs_new_preview(leased.saga) and _is_approved_by_preview(leased, step_id)):
        return None
    with choosing(leased.saga):
        return await _replace_previews(leased, step_id)


async def _replace_previews(leased: LeasedSaga, step_id: str) -> Next | None:
    if leased.saga.kind is Kind.PLAN:
        return await leased.env.hooks.composite.preview_again(leased, step_id)
    async with leased.throttle_permit(step_id, urgent=False):
        for part in leased.definition.parts:
            if isinstance(part, CheckGate) and (next_action := await _check_again(leased, step_id, part)):
                return next_action
    return None


def _is_approved_by_preview(leased: LeasedSaga, step_id: str) -> bool:
    """An article's approval is not: each of its requests reads the draft."""
    gate = gate_of(leased.definition, leased.saga.member(step_id).command_type)
    return gate is not None and bool(gate.covers)


async def _check_again(leased: LeasedSaga, step_id: str, gate: CheckGate[Ports]) -> Next | None:
    row = leased.saga.find_part(gate.name)
    if row is None:
        return None
    context = leased.context(row.command_id)
    # With its earlier result, a connector would keep to the rows and the time of the first preview.
    others = {name: receipt for name, receipt in context.receipts.items() if name != gate.name}
    outdated = context.receipts.get(gate.name)
    if outdated and runs_in_batches(leased.saga) and not leased.saga.root.is_undo:
        # Its page cannot show every edit since then, so the connector needs the memo to go on skipping them.
        context = replace(context, previewed={gate.name: outdated})
    is_waived = leased.saga.approvals[-1].reason == WAIVED
    began_at_ms = leased.env.clock.now_ms()
    with waiving(outdated.data if outdated and is_waived else None):
        checking = check_with_reads(leased, gate, replace(context, receipts=others), outdated)
        result = await run_preview(leased, step_id, checking)
    if isinstance(result, CannotTell):
        return await retry_approval_request(leased, step_id, result)
    if isinstance(result, Receipt):
        obstacle = await preview_limit_finding(leased.env, leased.saga.root, result)
        if obstacle is None:
            await leased.commit(partial(_replace_result, row.command_id, result, began_at_ms), fold=False)
    else:
        # Other findings need a ruling, which the same check asks for just before the write.
        obstacle = next((each for each in result if each.is_final or each.code in gate.ends), None)
    return None if obstacle is None else await leased.commit(partial(_fail_command, step_id, obstacle))


def _replace_result(gate_id: str, result: Receipt, began_at_ms: int, draft: UnitOfWork) -> None:
    record_receipt(draft, gate_id, result, verified=False)
    draft.set(gate_id, started_at_ms=began_at_ms)
    draft.note(gate_id, FactType.PREVIEWED_AGAIN, {"receipt": receipt_json(result)})


def _fail_command(step_id: str, obstacle: CheckFinding, draft: UnitOfWork) -> None:
    finding = {"code": obstacle.code, "where": obstacle.where, "detail": obstacle.detail}
    draft.note(step_id, FactType.FINDINGS, {"findings": [finding]})
    record_message(draft, step_id, CannotTell(code=obstacle.code, message=obstacle.message), of_write=True)
    draft.set(step_id, error_class=FailureClass.BUSINESS, error_code=obstacle.code)
    if draft.root.ending is None:
        draft.set(draft.root.command_id, ending="failed", error_code=obstacle.code)
