"""The status of a call that waits for its turn, or that is held because an earlier call did not succeed."""

from collections.abc import Callable
from dataclasses import replace

from execution.catalog import Catalog
from execution.core.calls.batches import runs_in_batches
from execution.core.calls.order import WriteOrder, held_after, is_held_by_paths, outdated_by
from execution.core.command import SagaState
from execution.core.decisions.outage import is_misconfigured
from execution.core.states import IN_DOUBT, Blocker
from execution.proposal import CommandView
from execution.store.commands import turns
from execution.store.commands.registry import find, load_saga
from execution.store.connection import Connection
from execution.store.objects.exclusive import read_queue
from execution.text.phrases import with_agent_advice
from execution.views.ending import Ending
from execution.views.messages import next_action, poll_after_s
from execution.views.outages import describe_outage, outage_advice, outage_cause

_OPERATOR_ENDS = {
    Blocker.HELD: "is paused",
    Blocker.AWAITING_AUTHORIZATION: "needs an administrator's authorization",
}
_UNSETTLED = (
    "The earlier call {} was sent, and its outcome is not known yet. "
    "This call runs once Remit has found that out or has opened a review."
)
_PREVIEWED_AGAIN = with_agent_advice(
    "Another command changed the same values after the approval, so this one has a new preview, which needs a new "
    "approval. It has written nothing yet.",
    "Do not propose it again.",
)


def with_turn(
    conn: Connection, view: CommandView, saga: SagaState, catalog: Catalog, own_ending: Callable[[SagaState], Ending]
) -> CommandView:
    """Name the earlier call that the command waits for, and say so if only a person can get that call going."""
    if earlier := held_after(saga):
        if is_held_by_paths(saga):
            return view.with_notes(
                f"It depends on the earlier call {earlier}, which had not succeeded, so it was held back and wrote "
                "nothing. It needs a new approval once that call has ended."
            )
        outcome = own_ending(load_saga(conn, earlier)).predicate if find(conn, earlier) else "has ended"
        why = f"It was approved together with the earlier call {earlier}, which {outcome}, so it was held back."
        return view.with_notes(why)
    if outdated_by(saga) and Blocker.AWAITING_APPROVAL in saga.root.blocked_by:
        return view.with_notes(_PREVIEWED_AGAIN)
    if view.state == Blocker.AWAITING_TURN and catalog.is_exclusive(saga.root):
        return _with_turn_on_target(conn, view, saga, catalog)
    order = catalog.write_order(saga.root)
    if view.state != Blocker.AWAITING_TURN or view.waiting_for is None or order is WriteOrder.PARALLEL:
        return view
    ahead = turns.read_line(conn, saga.root, order, catalog.is_harmless, in_batches=runs_in_batches(saga)).ahead
    if not ahead:
        return view
    earlier_saga = load_saga(conn, ahead[0])
    first = earlier_saga.root
    waiting = replace(view.waiting_for, what=f"the earlier call {first.command_id}")
    blocker = next((blocker for blocker in _OPERATOR_ENDS if blocker in first.blocked_by), None)
    if blocker is None:
        if any(row.state in IN_DOUBT and not row.is_pending for row in earlier_saga.members):
            view = view.with_notes(_UNSETTLED.format(first.command_id))
        if advice := _advice_on_refusal(earlier_saga, catalog):
            view = replace(view.with_notes(advice), next_action="tell_user")
            alternative = f"To go on without it, run `remit cancel {first.command_id}`."
            waiting = replace(waiting, who="an operator", advice=f"{advice} {alternative}")
        return replace(view, waiting_for=waiting)
    view = view.with_notes(f"The call {first.command_id} {_OPERATOR_ENDS[blocker]}.")
    return replace(
        view,
        state=blocker.value if blocker is Blocker.HELD else view.state,
        waiting_for=replace(waiting, who="an operator"),
        next_action=next_action(blocker, done=False, ruled=False),
        next_poll_after_s=poll_after_s(blocker, done=False, ruled=False),
    )


def _with_turn_on_target(conn: Connection, view: CommandView, saga: SagaState, catalog: Catalog) -> CommandView:
    """Name the command that goes first on an exclusive target."""
    queue = read_queue(conn, saga.root, catalog.is_exclusive)
    if not queue.ahead or view.waiting_for is None:
        return view
    first = load_saga(conn, queue.ahead[0]).root
    waiting = replace(view.waiting_for, what=f"the command {first.command_id}, which changes the same target")
    view = view.with_message(replace(view.message_parts, activity=f"It is waiting for {waiting.what}."))
    needs_person = first.human_review_required or bool(first.blocked_by - {Blocker.AWAITING_TURN, Blocker.SCHEDULED})
    if first.command_id != queue.holder or not needs_person:
        return replace(view, waiting_for=waiting)
    return replace(
        view.with_notes("That command cannot go on until a person acts."),
        waiting_for=replace(waiting, who="an operator", advice=f"Run `remit why {first.command_id}`."),
        next_action=next_action(Blocker.HELD, done=False, ruled=False),
        next_poll_after_s=poll_after_s(Blocker.HELD, done=False, ruled=False),
    )


def _advice_on_refusal(earlier: SagaState, catalog: Catalog) -> str:
    """Say what an administrator must correct before the earlier call can run, if anything."""
    root = earlier.root
    step = next((row for row in earlier.members if row.outage_since_ms is not None), None)
    if step is None:
        return ""
    system, code = outage_cause(earlier, catalog.find(root.command_type, root.definition_version), step)
    if code is None or not is_misconfigured(code):
        return ""
    return (
        f"The earlier call {root.command_id} is waiting for {system} ({describe_outage(code)}). {outage_advice(code)}"
    )
