"""What an article's approver is shown of the steps that follow it."""

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final

from execution.core.calls.risk_kinds import Risk, RiskKind, risks_of_kind
from execution.core.plans.added_steps import Occasion, ShownStep, StepsPreview
from execution.core.plans.step_copies import StepCopy
from execution.text.phrases import AddedStepName, phrase
from server.operations.approvals.stored_wording import reworded_for_people, with_marked_step

_HEADINGS: Final[Mapping[str, str]] = {
    Occasion.PUBLICATION: "Sent after the publication",
    Occasion.EDIT: "Sent after the change",
    Occasion.WITHDRAWAL: "Sent after the withdrawal",
}
_SENTENCE_END: Final = re.compile(r"(?<=\w\w\.) (?=[A-Z])")
_KINDS: Final = {kind.value: kind for kind in RiskKind}
_NOTHING_SENT: Final = "Nothing is sent afterwards"


@dataclass(frozen=True, slots=True, kw_only=True)
class StepView:
    """One step. `target` is its intent, if that has another name. `note` says where it goes and how final it is."""

    name: str
    summary: str
    target: str
    sends: list[tuple[str, str]]
    note: str
    copies: list[StepCopy] = field(default_factory=list)
    """The article as it is adapted for the step's system. A plan has one for each edit."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StepsView:
    """The steps in their order, and a sentence for each one that does not run."""

    heading: str
    steps: list[StepView]
    left_out: list[str]
    has_final_step: bool
    risks: list[Risk]


def steps_view(signed: Mapping[str, Any], *, is_run: bool = False) -> StepsView | None:
    """Describe the signed steps. Return None if none was configured for this occasion."""
    preview = StepsPreview.of(signed)
    if not preview.steps and not preview.left_out:
        return None
    heading = "Sent after your approval" if is_run else _HEADINGS.get(preview.occasion, "Sent afterwards")
    left_out = [
        phrase("{name} is not sent, because {why}", name=AddedStepName(name), why=reworded_for_people(f"{why}."))
        for name, why in preview.left_out.items()
    ]
    risks = risks_of_kind(RiskKind.STEP_PROBLEM, left_out)
    for step in preview.steps:
        for risk in _risks_of(step):
            risks.append(replace(risk, text=phrase("{name}: {text}", name=AddedStepName(step.name), text=risk.text)))
    return StepsView(
        heading=heading if preview.steps else _NOTHING_SENT,
        steps=[_step_view(step) for step in preview.steps],
        left_out=left_out,
        risks=[] if preview.was_never_public else risks,
        has_final_step=not all(step.is_harmless for step in preview.steps),
    )


def steps_of_calls(signed: Mapping[int, Mapping[str, Any]]) -> StepsView | None:
    """Describe the steps of a plan's edits, by their positions. Each step is listed once, with the values of all."""
    views = {position: view for position, each in signed.items() if (view := steps_view(each))}
    if not views:
        return None
    steps: dict[tuple[str, str], StepView] = {}
    for position, view in views.items():
        for step in view.steps:
            listed = steps.setdefault((step.name, step.target), replace(step, sends=[], copies=[]))
            listed.copies.extend(step.copies)
            rows = [(f"call {position}, {name}", value) for name, value in step.sends]
            listed.sends.extend(rows or [(f"call {position}", "no arguments")])
    risks = []
    for position, view in views.items():
        risks += [replace(risk, text=f"Call {position}: {risk.text}") for risk in view.risks]
    return StepsView(
        heading="Sent after the plan, for each change that stays" if steps else _NOTHING_SENT,
        steps=list(steps.values()),
        left_out=[f"Call {position}: {sentence}" for position, view in views.items() for sentence in view.left_out],
        risks=risks,
        has_final_step=any(view.has_final_step for view in views.values()),
    )


def _risks_of(step: ShownStep) -> list[Risk]:
    """A list may offer an article only if it could offer each of its steps alone."""
    risks = [Risk(_KINDS.get(code, RiskKind.WARNING), text, is_of_step=True) for code, text in step.risks]
    said = {risk.text for risk in risks}
    problems = (text for text in (*step.losses, *step.doubts) if text not in said)
    return [*risks, *risks_of_kind(RiskKind.STEP_PROBLEM, problems)]


def _step_view(step: ShownStep) -> StepView:
    intent = step.intent.removeprefix("propose_")
    note = "Safe to repeat." if step.is_harmless else "Withdrawing the article does not recall it."
    if step.needs_own_approval:
        note += " Its system is rated high-risk, so it asks for an approval of its own."
    if step.destination:
        note = f"Goes to: {', '.join(f'{name} {value}' for name, value in sorted(step.destination.items()))}. {note}"
    target = intent if step.place == "default" else f"{intent} on {step.place}"
    copy = StepCopy(**step.copy)
    signed = {name: with_marked_step(value) for name, value in step.sends.items()}
    sends = {**signed, **copy.texts, **dict.fromkeys(copy.html, "(a copy of the article, adapted for this system)")}
    return StepView(
        name=AddedStepName(step.name),
        summary=_SENTENCE_END.split(step.summary)[0],  # the rest of a description instructs agents
        target="" if target == step.name else target,
        sends=[row for name, value in sends.items() for row in _rows(name, value)],
        note=note,
        copies=[copy] if step.copy else [],
    )


def _rows(name: str, value: Any) -> Iterator[tuple[str, str]]:
    if isinstance(value, dict) and value:
        for key, member in value.items():
            yield from _rows(f"{name}.{key}", member)
    elif isinstance(value, list) and value:
        for member in value:
            yield from _rows(name, member)
    elif isinstance(value, str) and value:
        yield name, value
    else:
        yield name, json.dumps(value)
