"""Keeps a plan from building on a write that its server has only accepted, as when it deletes what it has copied.

A server usually works through its own requests in order. So a person is asked only before a deletion, or a call to
another system.
"""

from execution.core.calls.attachments import full_receipt
from execution.core.calls.changes import ChangeAction
from execution.core.calls.read_back import NOT_SHOWN_YET
from execution.core.calls.signed_changes import signed_changes
from execution.core.command import SagaState, parse_receipt
from execution.core.outcomes import Receipt
from execution.core.plans.groups import GroupLink, listed_calls, progress_of
from execution.core.plans.selection import is_work_undo
from execution.store.commands import registry
from execution.store.connection import Connection


def late_write_before(conn: Connection, plan: SagaState, link: GroupLink, call: SagaState) -> str | None:
    """Return why the call needs its own approval, or None. An undo has its own check, and needs no earlier call."""
    is_undo = link.rollback or is_work_undo(plan.root) or call.root.is_undo
    if is_undo or not _relies_on_earlier_calls(plan, link.position, call):
        return None
    command_ids = progress_of(plan).calls
    for position in range(link.position - 1, 0, -1):
        earlier = registry.load_saga(conn, command_ids[position - 1])
        if any(NOT_SHOWN_YET in receipt.data for receipt in _receipts(earlier)):
            return f"call {position} was accepted, but its server had not made the change when Remit last read it"
        if _relies_on_earlier_calls(plan, position, earlier):  # those were examined at its turn
            break
    return None


def _relies_on_earlier_calls(plan: SagaState, position: int, call: SagaState) -> bool:
    if position == 1:
        return False
    previous, own = (each["definition"].partition(".")[0] for each in listed_calls(plan.root)[position - 2 : position])
    changes = signed_changes([receipt.data for receipt in _receipts(call)]).changes
    return previous != own or any(change.action is ChangeAction.DELETE for change in changes)


def _receipts(saga: SagaState) -> list[Receipt]:
    return [full_receipt(saga, parse_receipt(row.receipt)) for row in saga.members if row.receipt]
