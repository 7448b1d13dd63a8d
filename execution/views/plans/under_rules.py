"""What a person is told before or after stopping a plan that approval rules started."""

from typing import Final

from execution.core.command import SagaState
from execution.core.plans.groups import is_call_under_rules, is_under_rules
from execution.core.root_kinds import Kind

KEEPS_FINISHED_CALLS: Final = (
    "The plan starts no further call. Approval rules started it, so its finished calls stay until you undo them."
)


def keeps_finished_calls(saga: SagaState) -> bool:
    """Whether the command is such a plan, or one of its calls."""
    return is_under_rules(saga) if saga.kind is Kind.PLAN else is_call_under_rules(saga.root)
