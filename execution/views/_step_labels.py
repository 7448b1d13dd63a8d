"""Plain names for the steps that Remit generates for a tool's call or its undo."""

from __future__ import annotations

from execution.core._tools import wrapped_tool_name
from execution.core.states import CommandKind
from execution.proposal import CommandView


def step_label(view: CommandView, name: str) -> str:
    """Return what a person calls this step. Steps that an intent's author has named keep their names."""
    step = next((each for each in view.steps if each.name == name), None)
    if step is None or not wrapped_tool_name(view.intent):
        return name
    if step.kind != CommandKind.GATE:
        return name.lower().replace("_", " ")
    if name.endswith("_APPROVAL"):
        return "approval"
    return "check before the call"
