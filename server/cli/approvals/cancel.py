"""`remit cancel`: rolls a command back before its pivot, or stops it after the pivot and keeps what is done."""

from typing import TYPE_CHECKING

import typer

from execution.core.calls.batches import runs_in_batches
from execution.core.stop_here import KEEP_DONE, can_stop_here
from execution.text.phrases import for_people
from execution.views.plans.under_rules import KEEPS_FINISHED_CALLS, keeps_finished_calls
from execution.views.stops.stopped import describe_stop
from server.cli.options import acting_operator, advice_with_home, sign_and_apply
from server.cli.output import Output, on_terminal, text_line
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed
from server.operations.access.stopping import check_may_stop
from server.operations.history.lookup import saga_of

if TYPE_CHECKING:
    from execution.core.command import SagaState
    from server.runtime.installation import Installation


async def cancel_command(
    at: Installation, command_id: str, *, operator: str | None, reason: str, keep_done: bool, as_json: bool
) -> None:
    """Sign and apply the cancellation, and say what follows. On a terminal, offer to stop if it is too late."""
    who = acting_operator(at, operator, OperatorVerb.CANCEL)
    output = Output(as_json)
    if not keep_done and not as_json and on_terminal():
        saga = await saga_of(at, command_id)
        if can_stop_here(saga):
            await check_may_stop(at, who.key.name, OperatorVerb.CANCEL, command_id)
            _confirm_stop(saga, output)
            keep_done = True

    if not keep_done:
        await sign_and_apply(who, command_id, reason=reason)
        effect = _describe_cancellation(await saga_of(at, command_id))
        output.show({"command_id": command_id, "cancelled": True}, text_line(f"Cancelled {command_id}. {effect}"))
        return

    before = await saga_of(at, command_id)
    await sign_and_apply(who, command_id, reason=reason, **{KEEP_DONE: True})
    effect = for_people(describe_stop(before)) if can_stop_here(before) else "Nothing is rolled back."
    result = advice_with_home(f"`remit status {command_id}` says how it ended.")
    data = {"command_id": command_id, "cancelled": True, KEEP_DONE: True}
    output.show(data, text_line(f"Stopped {command_id}. {effect} {result}"))


def _confirm_stop(saga: SagaState, output: Output) -> None:
    opening = f"{saga.root.command_id} is past its point of no return, so it can only be stopped where it is."
    output.show({}, text_line(opening, "bold"), text_line(for_people(describe_stop(saga))))
    if not typer.confirm("Stop here, and keep what is done?", default=False):
        raise CommandFailed("not_confirmed", "Nothing was changed: the stop was not confirmed.")


def _describe_cancellation(saga: SagaState) -> str:
    if keeps_finished_calls(saga):
        return KEEPS_FINISHED_CALLS
    if runs_in_batches(saga) and saga.attempts:
        return f"It stops after its current batch. `remit status {saga.root.command_id}` then says how far it got."
    if any(row.is_pending for row in saga.members):
        return "Its completed steps will be rolled back once the system has finished the job that is running."
    return "Its completed steps will be rolled back."
