"""Warns that a call, alone or in a plan, may be a reworded retry of one whose outcome is unknown."""

from collections.abc import Iterable, Mapping
from typing import Any

from execution.core.calls.risk_kinds import Risk, RiskKind
from execution.core.command import Command, parse_params
from execution.core.states import State
from execution.proposal import CommandView


def may_have_taken_effect(call: CommandView) -> bool:
    """A call that is being sent just now does not count."""
    return not call.done and call.state != State.RUNNING and call.answers.executed == "unknown"


def has_other_key(earlier: Command, object_id: str, plan: Mapping[str, Any]) -> bool:
    """Whether a call with this object and plan is certainly no retry of an earlier call of its tool.

    A call that is keyed by its arguments gets another key from any rewording. So may one after its tool was edited.
    """
    earlier_plan = parse_params(earlier.params)["plan"]
    if plan.get("by_arguments") or earlier_plan.get("by_arguments"):
        return False
    return plan.get("definition") == earlier_plan.get("definition") and object_id != earlier.object_id


def unknown_outcome_risks(recent: Iterable[CommandView], positions: Mapping[str, int] | None = None) -> list[Risk]:
    """`positions` has, by the ID of a recent call, the call of a plan that may repeat it."""
    risks = []
    for call in filter(may_have_taken_effect, recent):
        text = f"{call.command_id} may have taken effect. Check that this is not a retry of it."
        risks.append(Risk(RiskKind.EARLIER_UNKNOWN, text, call=(positions or {}).get(call.command_id)))
    return risks
