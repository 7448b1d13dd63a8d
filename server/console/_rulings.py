"""Words a review as a question, and its verdicts as answers."""

from __future__ import annotations

from typing import Final, NamedTuple

from execution.core._calls.tools import wrapped_tool_name
from execution.core.states import ReviewKind, Verdict
from execution.views.review_case import ReviewCase

_UNCHECKED: Final = "Remit cannot check this system"
"""How `describe_verdict` says that no lookup will test a ruling."""
_ANSWERS: Final = {
    Verdict.PRESENT: "It happened",
    Verdict.ABSENT: "It did not happen: send it again",
    Verdict.ABANDON: "Leave it",
}
_QUESTIONS: Final = {
    ReviewKind.OUTCOME_UNKNOWN: "Did this happen?",
    ReviewKind.VALIDATION_FINDINGS: "Continue despite these problems?",
    ReviewKind.CONFLICT: "Which version should stay?",
    ReviewKind.DUPLICATE: "Should the duplicate be removed?",
    ReviewKind.PERMANENT_FAILURE: "Try again, or give up?",
    ReviewKind.DEAD_LETTER: "Try again, or give up?",
    ReviewKind.POISON: "Try again, or give up?",
    ReviewKind.COMPENSATION_FAILED: "Roll back again, or keep the change?",
    ReviewKind.REVOKED_AFTER_PIVOT: "Should the remaining step still run?",
}


class Answer(NamedTuple):
    """A verdict with its label and its effect."""

    verdict: Verdict
    label: str
    would: str


def question_of(case: ReviewCase) -> str:
    """Return what the operator is asked."""
    return _QUESTIONS.get(case.review.kind, "How should Remit continue?")


def answers_of(case: ReviewCase) -> list[Answer]:
    """Label the offered verdicts. A wrapped tool's only step is "the call"."""
    labels = _ANSWERS if case.review.kind is ReviewKind.OUTCOME_UNKNOWN else {}
    return [
        Answer(each.verdict, labels.get(each.verdict) or each.verdict.capitalize(), name_the_call(case, each.would))
        for each in case.options
    ]


def name_the_call(case: ReviewCase, text: str) -> str:
    """Replace the internal name of a wrapped tool's only step."""
    if not wrapped_tool_name(case.saga.root.command_type):
        return text
    step = case.row.command_type
    return text.replace(f"Step {step}", "The call").replace(f"step {step}", "the call").replace(step, "the call")


def ruling_consequence(case: ReviewCase, verdict: str) -> str:
    """Say what a ruling does, and what a wrong one would cause if nothing checks it."""
    would = next((answer.would for answer in answers_of(case) if answer.verdict == verdict), "")
    if _UNCHECKED not in would:
        return would
    if verdict == Verdict.ABSENT:
        return "Nothing checks your ruling. Remit sends the request again, so if it did happen, it happens twice."
    return "Nothing checks your ruling. Remit records the change as done, so if it did not happen, it never will."
