"""Holds a write to a part of an object once an earlier call has changed that object.

After paragraph 2 is deleted, "paragraph 4" is another one. Remit cannot tell which arguments are such positions.
"""

from functools import partial

from execution.core.calls.check_fields import PreviewData
from execution.core.calls.order import SHIFTED_BY
from execution.core.calls.readings import CURRENT, Readings, from_document
from execution.core.command import SagaState
from execution.core.decisions.stale_approvals import is_untouched
from execution.core.outcomes import FailureClass, Unprepared
from execution.policy.approvers import rule_name
from execution.ports import Ports
from execution.store.commands import registry
from execution.store.commands.saved_values import calls_while_waiting, load_saved_values
from execution.store.connection import Connection
from server.intents.declared.objects.watch import CHANGED
from server.intents.declared.operations import DeclaredContext
from server.intents.pairs.state import NAME, ObjectState


async def require_same_part(state: ObjectState, now: Readings, ctx: DeclaredContext, ports: Ports, gate: str) -> None:
    """Raise Unprepared if the call may reach another part than on its page. `gate` is the check that made the page.

    If the agent's own earlier call is the cause, the error's code makes the engine ask a person with a new preview.
    """
    signed = ctx.results.get(CHANGED)
    if signed is None or ports.journal is None or state.call.terms.is_former or not state.may_select_part:
        return
    if PreviewData.of(signed.data).state_digest == now[CURRENT].digest:
        return

    saga = await ports.journal.read(lambda conn: registry.load_saga(conn, ctx.command_id))
    is_by_person = bool(saga.approvals) and not rule_name(saga.approvals[-1])
    # Under a rule, nobody chose the part by looking at a page. But the agent counted before its earlier call had run.
    if not (is_by_person or state.call.deletes_something or state.may_give_position):
        return
    earlier_id = await ports.journal.read(partial(_writer_since_page, saga, gate, now[NAME].object))
    can_ask_again = bool(saga.approvals) and is_untouched(saga)
    if earlier_id is None or state.is_other_object or not can_ask_again:
        raise Unprepared(FailureClass.BUSINESS, CHANGED)
    raise Unprepared(FailureClass.BUSINESS, SHIFTED_BY + earlier_id)


def _writer_since_page(saga: SagaState, gate: str, object_name: str, conn: Connection) -> str | None:
    """Return the last of the agent's earlier calls that has written the object since the latest preview began."""
    check = saga.find_part(gate)
    assert check is not None
    previewed_at_ms = check.started_at_ms or check.created_at_ms
    for call_id in reversed(calls_while_waiting(conn, saga.root.command_id)):
        call = registry.find(conn, call_id)
        if call is None or (call.completed_at_ms or previewed_at_ms) < previewed_at_ms:
            continue
        left = from_document(load_saved_values(conn, call_id).after) or {}
        if NAME in left and left[NAME].object == object_name:
            return call_id
    return None
