"""Describes a saga that a person stops after its pivot: what stays, and what is left out."""

import json
import re
from dataclasses import replace
from typing import Final

from execution.core.calls.attachments import unsealed_plan
from execution.core.command import SagaState
from execution.core.plans.groups import PARTLY_DONE
from execution.core.saga_outcome import StepOutcome, command_outcome
from execution.core.stop_here import is_stopping
from execution.proposal import CommandView
from execution.text.phrases import ForAgent, join_phrases, phrase, step_names

_IDENTIFIER: Final = re.compile(r"[\w.@+#:/-]{1,80}")
_WHAT_A_STOP_DOES: Final = {
    "These steps stay done: {steps}.": (StepOutcome.STANDING,),
    "These were sent, and Remit first finds out how they ended: {steps}.": (StepOutcome.RUNNING, StepOutcome.UNKNOWN),
    "These will not be done: {steps}.": (StepOutcome.WAITING, StepOutcome.FAILED),
}


def with_stop(view: CommandView, saga: SagaState) -> CommandView:
    """Complete the status of a saga that is being stopped, or that was."""
    if is_stopping(saga.root):
        return view.with_failures("A person has stopped it. It ends once the outcome of each sent step is known.")
    view = view.with_failures("A person stopped it, and nothing was rolled back.", _half_done_items(saga))
    return replace(
        view.with_notes(ForAgent("Do not ask for a repeat, because the steps that are done would run a second time.")),
        state=PARTLY_DONE if view.done else view.state,
        live=False,
        answers=replace(view.answers, executed="partly", direction="none"),
    )


def describe_stop(saga: SagaState) -> str:
    """Say what stopping the saga now would leave, for the person who decides that."""
    outcome = command_outcome(saga)
    sentences = ["Remit sends nothing more, and rolls nothing back."]
    for template, outcomes in _WHAT_A_STOP_DOES.items():
        if rows := outcome.steps_that_are(*outcomes):
            sentences.append(phrase(template, steps=step_names(row.command_type for row in rows)))
    return join_phrases((*sentences, _half_done_items(saga)))


def _half_done_items(saga: SagaState) -> str:
    """Name each item of a loop for which some steps stand and others do not."""
    signed_steps = json.loads(saga.approvals[-1].subject).get("steps", ()) if saga.approvals else ()
    items = {step["name"].upper(): step["item"] for step in signed_steps if "item" in step}
    outcomes_by_item: dict[tuple[str, int], list[StepOutcome]] = {}
    for row, outcome in command_outcome(saga).steps:
        if item := items.get(row.command_type):
            outcomes_by_item.setdefault((item["argument"], item["index"]), []).append(outcome)
    sentences = []
    for (argument, index), outcomes in outcomes_by_item.items():
        if StepOutcome.STANDING in outcomes and not all(outcome.is_complete for outcome in outcomes):
            sentences.append(f"{_name_item(saga, argument, index)} is half done.")
    return " ".join(sentences)


def _name_item(saga: SagaState, argument: str, index: int) -> str:
    """Add the item's value only if it looks like an identifier. An agent wrote it, and it may have been erased."""
    name = f"Item {index + 1} of {argument}"
    values = (unsealed_plan(saga).get("arguments") or {}).get(argument)
    value = values[index] if isinstance(values, list) else None
    if isinstance(value, str | int) and _IDENTIFIER.fullmatch(str(value)):
        return f"{name} ({value})"
    return name
