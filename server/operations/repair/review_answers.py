"""Words a review as a question, and its verdicts as answers."""

import re
from typing import Final, NamedTuple, assert_never

from execution.core.calls.tools import wrapped_tool_name
from execution.core.command import Command, Review
from execution.core.decisions.restored_steps import STATE_CHANGED
from execution.core.left_unknown import INCONCLUSIVE_READINGS, rules_out_and_rolls_back
from execution.core.next_action import steps_to_compensate
from execution.core.plans.groups import RESTORED
from execution.core.reviews.abandonment import Abandonment, abandonment_of
from execution.core.reviews.verdicts import FINDINGS, has_unknown_outcome
from execution.core.root_kinds import Role
from execution.core.saga_outcome import StepOutcome, step_outcome
from execution.core.states import CommandKind, ReviewKind, State, Verdict
from execution.core.stop_here import holds_remaining_steps, is_stopping
from execution.text.phrases import StepName, join_phrases, parts_of
from execution.views.review_case import ReviewCase

_STEP_NOUN: Final = re.compile(r"(the rollback step|[Ss]tep) $")
_MAY_REPEAT: Final = "If it did happen and Remit cannot see that, it happens twice."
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
_LABELS: Final = {
    Verdict.PRESENT: "It happened",
    Verdict.ABSENT: "It did not happen",
    Verdict.REBASE: "Replace the other version",
    Verdict.COMPENSATE: "Remove the duplicate",
    Verdict.ABANDON: "Give it up",
    Verdict.CONTINUE: "Continue",
}
_ROLLBACK_LABELS: Final = {
    Verdict.PRESENT: "It is already rolled back",
    Verdict.REBASE: "Roll back anyway",
    Verdict.ABANDON: "Abandon the rollback",
}


class Answer(NamedTuple):
    """A verdict with its label. `would` is its full effect, and `gist` a shorter form, if it has one."""

    verdict: Verdict
    label: str
    would: str
    gist: str = ""
    is_unchecked: bool = False


def question_of(case: ReviewCase) -> str:
    """Return what the operator is asked."""
    if holds_remaining_steps(case.saga, case.review):
        return "Should the remaining steps still run?"
    if len(case.options) == 1:
        return "Have you checked this?"
    if has_unknown_outcome(case.saga, case.review):
        return _QUESTIONS[ReviewKind.OUTCOME_UNKNOWN]
    return _QUESTIONS.get(case.review.kind, "How should Remit continue?")


def answers_of(case: ReviewCase) -> list[Answer]:
    """Label each offered verdict with what it does in this review."""
    answers = []
    for option in case.options:
        label, gist = _label_and_gist(case, option.verdict)
        would = without_step_name(case, option.would)
        answers.append(Answer(option.verdict, label, would, gist, option.is_unchecked))
    return answers


def ruling_label(review: Review, row: Command, verdict: str) -> str:
    """Name a verdict in words that stay true after it was applied. An offered answer may add what follows from it."""
    if verdict == Verdict.COMPENSATE and rules_out_and_rolls_back(review, verdict):
        return f"{_LABELS[Verdict.ABSENT]}: roll back"
    labels = _LABELS | _ROLLBACK_LABELS if _is_rollback(review, row) else _LABELS
    return labels[Verdict(verdict)]


def _label_and_gist(case: ReviewCase, verdict: Verdict) -> tuple[str, str]:
    label = ruling_label(case.review, case.row, verdict)
    match verdict:
        case Verdict.PRESENT if is_about_rollback(case):
            return label, "Remit records that, and sends nothing."
        case Verdict.PRESENT:
            return label, "Remit records it as done, and does not send it again."
        case Verdict.ABSENT if case.row.receipt or case.row.error_code == STATE_CHANGED:
            return label, ""
        case Verdict.ABSENT if is_stopping(case.saga.root):
            return label, "Remit records that, and the command ends."
        case Verdict.ABSENT:
            return f"{label}: send it again", _MAY_REPEAT
        case Verdict.REBASE if is_about_rollback(case):
            return label, "The edit that was made outside Remit is lost."
        case Verdict.REBASE:
            return label, "Remit first asks for a new approval, which shows what is lost."
        case Verdict.COMPENSATE:
            return label, ""
        case Verdict.ABANDON:
            return _abandon_label(case), _abandon_gist(case)
        case Verdict.CONTINUE:
            return _continue_wording(case)
        case _:
            assert_never(verdict)


def _abandon_label(case: ReviewCase) -> str:
    if case.row.removes:
        return "Keep the duplicate"
    if is_about_rollback(case):
        return _ROLLBACK_LABELS[Verdict.ABANDON]
    if has_unknown_outcome(case.saga, case.review):
        return "Give it up and roll back" if _abandoning_rolls_back(case) else "Give it up without rolling back"
    return "Abandon: keep the other version" if case.review.kind is ReviewKind.CONFLICT else "Abandon"


def _abandoning_rolls_back(case: ReviewCase) -> bool:
    abandonment = abandonment_of(case.saga, case.review)
    if abandonment is Abandonment.ROLL_BACK_NESTED:
        return True
    steps = steps_to_compensate(case.saga)
    has_effects = any(step_outcome(case.saga, row) is not StepOutcome.ROLLED_BACK for row in steps)
    return abandonment is Abandonment.ROLL_BACK and has_effects


def _abandon_gist(case: ReviewCase) -> str:
    if case.saga.root.role is Role.ADDED_STEP and not steps_to_compensate(case.saga) and not is_about_rollback(case):
        return "Remit does not send it again. The article stays as it is."
    is_step = case.saga.member(case.review.command_id).kind is CommandKind.STEP
    if not is_step or is_about_rollback(case):
        return ""
    abandonment = abandonment_of(case.saga, case.review)
    if abandonment is Abandonment.GO_ON:
        return "Remit does not send it again. Everything else goes on."
    if abandonment is Abandonment.STOP and not steps_to_compensate(case.saga):
        return "Remit does not send it again, and the command ends."
    return ""


def _continue_wording(case: ReviewCase) -> tuple[str, str]:
    review = case.review
    row = case.saga.member(review.command_id)
    if review.cause == RESTORED:
        return "Continue the plan", ""
    if holds_remaining_steps(case.saga, review):
        return "Run the remaining steps", ""
    if review.kind is ReviewKind.NESTED_SAGA_FAILED:
        return "Continue without it", ""
    if has_unknown_outcome(case.saga, review):
        return "It did not happen: send it again", _MAY_REPEAT
    if review.kind is ReviewKind.REVOKED_AFTER_PIVOT:
        return "Run the step", "It runs only if an administrator has authorized it again."
    if review.kind in (ReviewKind.STUCK, ReviewKind.GHOST_RUNNING):
        return "Continue the change", "Remit goes on now, with the usual checks before anything is sent."
    if review.kind in FINDINGS and (row.is_root or row.state is not State.NEEDS_REVIEW):
        return "Acknowledge", "The review closes, and steps that waited for it resume. Nothing is repaired or removed."
    if row.kind is CommandKind.GATE:
        return "Continue anyway", ""
    if is_about_rollback(case):
        return "Retry the rollback", ""
    if review.kind is ReviewKind.CONFLICT:
        return "I have resolved it: continue", "Remit checks again, and goes on only if the conflict is gone."
    return "Retry", "Remit tries the same request again, so fix the cause first."


def is_about_rollback(case: ReviewCase) -> bool:
    """Whether the verdicts apply to a step's rollback, and not to the step."""
    return _is_rollback(case.review, case.row)


def _is_rollback(review: Review, row: Command) -> bool:
    return row.kind is CommandKind.COMPENSATION or review.kind is ReviewKind.COMPENSATION_FAILED


def without_step_name(case: ReviewCase, text: str) -> str:
    """Replace the internal name of the reviewed step, which the review has already described in words."""
    row = case.saga.member(case.review.command_id)
    if row.kind is CommandKind.GATE:
        return text
    if row.is_root:
        noun = "this change"
    elif wrapped_tool_name(case.saga.root.command_type) and len(case.tried) == 1:
        noun = "the call"
    else:
        noun = "this step"
    parts: list[str] = []
    for part in parts_of(text):
        if not isinstance(part, StepName) or part != row.command_type:
            parts.append(part)
            continue
        if parts:  # "step NAME" must not become "step this step"
            parts[-1] = _STEP_NOUN.sub("", parts[-1])
        parts.append(noun if any(parts) else noun.capitalize())
    return join_phrases(parts, "")


def ruling_consequence(case: ReviewCase, verdict: str) -> str:
    """Say what a ruling does, and what a wrong one would cause if nothing checks it."""
    answer = next((each for each in answers_of(case) if each.verdict == verdict), None)
    if answer is None:
        return ""
    if not answer.is_unchecked:
        needs_warning = answer.gist == _MAY_REPEAT and case.row.error_code not in INCONCLUSIVE_READINGS
        return join_phrases((answer.would, _MAY_REPEAT)) if needs_warning else answer.would
    if rules_out_and_rolls_back(case.review, verdict):
        return "Nothing checks your ruling. Remit rolls back the earlier steps, so if it did happen, it stands alone."
    if verdict == Verdict.ABSENT and is_stopping(case.saga.root):
        return "Nothing checks your ruling. Remit records the step as not done, and does not send it again."
    if verdict == Verdict.ABSENT:
        return "Nothing checks your ruling. Remit sends the request again, so if it did happen, it happens twice."
    return "Nothing checks your ruling. Remit records the change as done, so if it did not happen, it never will."
