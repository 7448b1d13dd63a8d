"""The status of a proposal that its agent has withdrawn. That holds at once, also before a worker has ended it."""

from dataclasses import replace

from execution.core.agent_withdrawal import was_approved
from execution.core.command import SagaState
from execution.core.plans.groups import may_have_lost_calls, progress_of
from execution.core.root_kinds import Kind
from execution.proposal import CommandView


def with_withdrawal(view: CommandView, saga: SagaState) -> CommandView:
    """Say that the command will not run. The usual message stays if removing its preparation needs a person."""
    if view.reviews:
        return view
    if saga.kind is Kind.PLAN and (progress_of(saga).calls or may_have_lost_calls(saga)):
        return view  # its status says what became of each call
    moment = "it began" if was_approved(saga) else "it was approved"
    view = view.with_outcome(f"was withdrawn by the agent before {moment}, and will not run")
    if not saga.attempts:
        return replace(view.with_notes("Nothing was changed."), next_action="stop", problems=())
    return replace(view, problems=())
