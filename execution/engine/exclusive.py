"""Asks for a new approval if a check of an exclusive intent no longer has the result that was signed.

Such a command may have waited for another one on its target, which is expected to change what the checks read. Failing
it for that would make every second deployment fail. `turns` does the waiting.
"""

from dataclasses import replace

from execution.core.calls.attachments import opened_receipt
from execution.core.decisions.stale_approvals import OUTDATED, is_untouched
from execution.core.definition import CheckGate
from execution.core.next_action import Next
from execution.core.outcomes import CannotTell, Receipt
from execution.core.plans.same_finding import same_finding
from execution.engine.leased_saga import LeasedSaga
from execution.engine.long_previews import run_preview
from execution.engine.stale_approvals import return_for_approval
from execution.engine.turns import check_turn, yield_turn


async def wait_for_target(leased: LeasedSaga, step_id: str) -> Next | CannotTell | None:
    """Put the step back unless it is the command's turn, and its checks still have the signed results."""
    if not leased.env.catalog.is_exclusive(leased.saga.root):
        return None
    turn = await check_turn(leased.env, leased.saga)
    if not turn.is_now:
        return await yield_turn(leased, step_id, turn)
    return await ask_again_if_changed(leased, step_id)


async def ask_again_if_changed(leased: LeasedSaga, step_id: str) -> Next | CannotTell | None:
    """Before the first write, void the approval if a check passes with another result. Otherwise return None.

    An undo is never asked again, because it restores one particular state.
    """
    saga = leased.saga
    if not leased.env.catalog.is_exclusive(saga.root) or saga.root.is_undo or not is_untouched(saga):
        return None
    for gate in leased.definition.parts:
        row = saga.find_part(gate.name)
        if not isinstance(gate, CheckGate) or row is None:
            continue
        context = leased.context(row.command_id)
        signed = context.receipts.get(gate.name)
        if signed is None:
            continue
        # With its earlier result, a check may compare instead of reading afresh.
        others = {name: receipt for name, receipt in context.receipts.items() if name != gate.name}
        checking = leased.env.performer.check(gate, replace(context, receipts=others))
        found = await run_preview(leased, step_id, checking)
        if isinstance(found, CannotTell):
            return found
        if isinstance(found, Receipt) and not same_finding(opened_receipt(signed), opened_receipt(found)):
            return await return_for_approval(leased, step_id, OUTDATED, OUTDATED)
    return None
