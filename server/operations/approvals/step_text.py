"""Describe a saga's signed steps to its approver."""

import json
from collections.abc import Mapping, Sequence
from typing import Any, Final

from server.operations.approvals.diff import collapse_whitespace
from server.operations.approvals.fields import fact_rows

_EFFECTS: Final = {
    "COMPENSABLE": "can be compensated",
    "PIVOT": "point of no return",
    "RETRYABLE": "retried if it fails",
    "IRREVERSIBLE": "cannot be undone",
}


def step_summary(step: Mapping[str, Any], arguments: Mapping[str, Any]) -> str:
    """Return what the step does, with its item if it is part of a loop."""
    if "item" not in step:
        return _filled_in(step["summary"], arguments)
    name, index = step["item"]["argument"], step["item"]["index"]
    items = arguments.get(name)
    if not items:  # the arguments were erased
        return f"{_filled_in(step['summary'], arguments)} for {name}[{index}]"
    shown = collapse_whitespace(json.dumps(items[index], ensure_ascii=False))
    return f"{_filled_in(step['summary'], arguments, items[index])} for {name}[{index}] = {shown}"


def step_text(step: Mapping[str, Any], *, has_undo: bool) -> str:
    """Return the step's summary, followed by its system and whether it can be undone."""
    effect = "can be undone on request" if has_undo and step["effect"] == "PIVOT" else _EFFECTS[step["effect"]]
    if step.get("harmless"):
        effect = "harmless if it is repeated or stays"
    notes = [step["system"], effect, *([] if step["verified"] else ["cannot be verified"])]
    if step.get("may_be_skipped"):
        notes.append("may be skipped, if its condition is false by then")
    known = ("name", "summary", "system", "effect", "verified", "harmless", "item", "may_be_skipped")
    notes += [f"{name}: {text}" for name, text in fact_rows(dict(step), known)]
    return f"{step['summary']} ({'; '.join(notes)})"


def condition_sentences(steps: Sequence[Mapping[str, Any]], conditions: Mapping[str, str]) -> list[str]:
    """Say on what each step depends that may be skipped. A loop is named once."""
    names = (step["name"].rpartition("_")[0] if "item" in step else step["name"] for step in steps)
    return [f"The step {name} runs only if: {conditions[name]}" for name in dict.fromkeys(names) if name in conditions]


def _filled_in(summary: str, arguments: Mapping[str, Any], item: object = None) -> str:
    """The signed summary of a declared step is a template. It is filled in only for display."""
    if "${" not in summary:
        return summary
    from server.intents.declared.previews.summaries import fill_in_summary  # only homes with such steps load this

    return fill_in_summary(summary, arguments, item)
