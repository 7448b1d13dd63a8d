"""Operator-facing text for reviews: what happened, and what each verdict would do.

`execution.engine.rulings` applies the verdicts.
"""

import json
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Any, Final, assert_never

from _remit.error_codes import ErrorCode
from execution.core import nested
from execution.core.calls.readings import STATE_UNCLEAR, WRITE_NOT_SHOWN
from execution.core.command import Command, Review, SagaState
from execution.core.decisions.duplicates import must_keep_own_object, removable_duplicates
from execution.core.decisions.restored_steps import STATE_CHANGED, STATE_NOT_RECORDED
from execution.core.follow_up import STEP_FAILED
from execution.core.left_unknown import INCONCLUSIVE_READINGS, rules_out_and_rolls_back
from execution.core.next_action import steps_to_compensate
from execution.core.plans.groups import RESTORED
from execution.core.principals import PERSON
from execution.core.saga_outcome import StepOutcome, step_outcome
from execution.core.states import (
    CommandKind,
    CompensationState,
    EffectClass,
    ReviewKind,
    State,
    Verdict,
)
from execution.core.stop_here import holds_remaining_steps, is_stopping
from execution.text.phrases import OffPage, StepName, join_phrases, marking_terminal_steps, phrase, step_names
from execution.text.plurals import plural

FINDINGS: Final = frozenset(
    {
        ReviewKind.DRIFT,
        ReviewKind.DUPLICATE,
        ReviewKind.LATE_FACT,
        ReviewKind.STUCK,
        ReviewKind.GHOST_RUNNING,
        ReviewKind.NESTED_SAGA_FAILED,
    }
)
"""Review kinds that report on an effect without changing its recorded outcome."""

_ASKS: Final[Mapping[ReviewKind, str]] = MappingProxyType(
    {
        ReviewKind.VALIDATION_FINDINGS: (
            "The check {step} reported problems. Choose continue to go on, or abandon to stop the command."
        ),
        ReviewKind.CONFLICT: "Step {step} found unexpected content in the target system. Decide which version to keep.",
        ReviewKind.DRIFT: (
            "The result of step {step} was changed or deleted outside Remit. Check whether that was intended."
        ),
        ReviewKind.DUPLICATE: (
            "The object created by step {step} exists more than once. Decide whether to remove the duplicate."
        ),
        ReviewKind.OUTCOME_UNKNOWN: (
            "Remit cannot tell whether step {step} took effect. Check the target system, then record what you found."
        ),
        ReviewKind.PERMANENT_FAILURE: (
            "Step {step} failed with a permanent error. Fix the cause and retry, or abandon the step."
        ),
        ReviewKind.DEAD_LETTER: "Step {step} ran out of retries. Fix the cause and retry, or abandon the step.",
        ReviewKind.COMPENSATION_FAILED: (
            "The rollback failed at step {step}, so a change remains in the target system. Retry the rollback or "
            "keep the change."
        ),
        ReviewKind.POISON: (
            "Workers crashed repeatedly while running step {step}. Check the worker log, then decide whether to retry."
        ),
        ReviewKind.STUCK: "Step {step} is making no progress. Decide whether to retry it.",
        ReviewKind.GHOST_RUNNING: (
            "Step {step} is marked as running, but no worker is running it. Check that a worker is up, then continue."
        ),
        ReviewKind.LATE_FACT: (
            "New information about step {step} arrived after the step had finished. Check the target system, then "
            "acknowledge."
        ),
        ReviewKind.NESTED_SAGA_FAILED: (
            'The nested saga "{child}" failed at step {step}. Continue without it, or abandon the whole command.'
        ),
        ReviewKind.REVOKED_AFTER_PIVOT: (
            "Authorization for step {step} was revoked after the main change went live. Decide whether the step "
            "should still run."
        ),
    }
)
_ASKS_ABOUT: Final[Mapping[tuple[ReviewKind, str], str]] = MappingProxyType(
    {
        (ReviewKind.LATE_FACT, "quiescence_unknown"): (
            "An earlier request for step {step} may still complete, for example after a restore from backup. "
            "Stop any old Remit process that could have sent it, then continue."
        ),
        (ReviewKind.LATE_FACT, "schedule_approval_invalid"): (
            "The scheduled article will not be published, because its approver or their key was removed. Withdraw the "
            "approval and approve it again, then acknowledge."
        ),
        (ReviewKind.LATE_FACT, "schedule_policy_changed"): (
            "The scheduled article will not be published, because the configuration changed after it was approved. "
            "Run `remit reauthorize` for the command and approve it again, then acknowledge."
        ),
        (ReviewKind.LATE_FACT, "schedule_target_changed"): (
            "The scheduled article will not be published, because its draft, post or URL changed in WordPress. Have "
            "the agent propose it again for the same time, then acknowledge."
        ),
        (ReviewKind.LATE_FACT, "approval_withdrawn"): (
            "An approval was withdrawn after the approved change had started. Decide whether to keep the "
            "change. If Remit can reverse it, its page in the console offers that."
        ),
        (ReviewKind.PERMANENT_FAILURE, ErrorCode.ARTICLE_CHANGED): (
            "The article was edited or withdrawn before step {step} was sent, and the steps before it have already "
            "run. Continuing sends the old version. Abandon the step to send nothing more. "
            "After that, `remit repeat ARTICLE --step NAME` sends the article as it is now."
        ),
        **dict.fromkeys(
            ((ReviewKind.DEAD_LETTER, ErrorCode.ARTICLE_HIDDEN), (ReviewKind.STUCK, ErrorCode.ARTICLE_HIDDEN)),
            "This step was not sent, because someone has hidden or deleted the post in WordPress. Abandon the step, or "
            "publish the post again and continue.",
        ),
        (ReviewKind.LATE_FACT, STEP_FAILED): (
            "The step {source} after this change did not succeed, and the article stays as it is. The article's status "
            "says how each step ended. Do by hand what is missing, then acknowledge."
        ),
        (ReviewKind.COMPENSATION_FAILED, "quiescence_unknown"): (
            "Step {step} must be rolled back, but an earlier request for it may still complete. Stop any old "
            "Remit process that could have sent it, then continue."
        ),
        (
            ReviewKind.LATE_FACT,
            "reported_gone",
        ): "{source} reported that the result of step {step} is missing. Check the target system, then acknowledge.",
        (
            ReviewKind.LATE_FACT,
            "reported_there",
        ): (
            "{source} reported that the result of step {step} exists, although the journal says it should not. "
            "Check the target system, then acknowledge."
        ),
        (ReviewKind.OUTCOME_UNKNOWN, STATE_UNCLEAR): (
            "Remit read the object of step {step}, and it is neither as it was before nor as the write would leave it. "
            "Check the target system, then record what you found."
        ),
        (ReviewKind.OUTCOME_UNKNOWN, WRITE_NOT_SHOWN): (
            "The response to step {step} was lost, and Remit cannot tell by reading whether the write was made. "
            "Check the target system, then record what you found."
        ),
        (ReviewKind.OUTCOME_UNKNOWN, STATE_CHANGED): (
            "After the restore, Remit read the object of step {step}, and it is neither as the approver saw it nor as "
            "the write would leave it. If the write was made, record that. Otherwise abandon it, and have the agent "
            "propose it again."
        ),
        (ReviewKind.OUTCOME_UNKNOWN, STATE_NOT_RECORDED): (
            "After the restore, Remit has no exact readings of the object of step {step} to compare. Check the target "
            "system, then record what you found."
        ),
        (ReviewKind.OUTCOME_UNKNOWN, "resend_blocked"): (
            'The response to step {step} was lost, and the check "{check}" now fails, so the step was not sent again. '
            "The lost write may be why the check fails. Check the target system, then record what you found."
        ),
        (ReviewKind.OUTCOME_UNKNOWN, "idempotency_key_expired"): (
            "The response to step {step} was lost, and its idempotency key is too old for a safe resend. Check the "
            "target system, then record what you found."
        ),
        (ReviewKind.CONFLICT, "pivot_landed_late"): (
            "The main step turned up after it was given up, so {step} was stopped. Remit looks it up again when you "
            "answer. If it has taken effect, Remit keeps it, rolls back nothing more, and runs no later step."
        ),
        (ReviewKind.DUPLICATE, "exists_after_undoing"): (
            "The result of step {step} exists although the step was given up or rolled back. A slow request may "
            "have completed late. Decide whether to keep or remove it."
        ),
        (ReviewKind.STUCK, "too_late"): "Step {step} missed its scheduled time. Decide whether it should still run.",
    }
)
"""More specific text for some combinations of kind and cause."""


def only_page_differs(facts: Mapping[str, object]) -> bool:
    """Whether a review's facts show that the stored post is right and only its public page is not."""
    return facts.get("difference") == ["public_page"]


def default_manual_check(step: str) -> str:
    """Return the note for a step whose author has not said how to check it by hand."""
    return f'check in the external system whether "{step}" took effect'


def has_unknown_outcome(saga: SagaState, review: Review) -> bool:
    """Whether the review is about a write that may have taken effect, whatever made Remit give up on it."""
    if review.kind is ReviewKind.OUTCOME_UNKNOWN:
        return True
    row = saga.member(review.command_id)
    if review.kind is ReviewKind.CONFLICT or row.state is not State.NEEDS_REVIEW:
        return False
    return bool(saga.open_attempts(row.command_id))


def describe_review(saga: SagaState, review: Review) -> str:
    """Describe what happened and what the operator must decide."""
    facts = json.loads(review.facts)
    if review.kind is ReviewKind.DRIFT and only_page_differs(facts):
        return (
            "The article is stored as approved, but its public page does not show it correctly. Check the site's "
            "theme, plugins and cache."
        )
    if review.cause == RESTORED:
        return join_phrases(
            (_describe_restored_plan(facts), OffPage(f"`remit status {review.root_id}` lists the calls."))
        )
    if holds_remaining_steps(saga, review):
        return (
            "An approval was withdrawn after the change had started, so its remaining steps wait. Continue to run "
            "them, or stop the change and keep what is done."
        )
    cause, source = str(facts.get("code")), str(facts.get("source", "Someone")).removeprefix(PERSON)
    # The usual advice for a failure is a retry, which could apply a write twice if its outcome is unknown.
    usual = _ASKS[ReviewKind.OUTCOME_UNKNOWN if has_unknown_outcome(saga, review) else review.kind]
    words = _ASKS_ABOUT.get((review.kind, cause)) or usual
    return phrase(
        marking_terminal_steps(words),
        source=source,
        child=facts.get("saga"),
        check=facts.get("check"),
        step=StepName(saga.member(review.command_id).command_type),
    )


def _describe_restored_plan(facts: Mapping[str, Any]) -> str:
    restored = "The journal was restored, and calls of this plan may have run after the backup"
    if undone := facts.get("reversed_calls"):
        return (
            f"{restored}: the journal lists {_name_calls(undone)} as done, but the target system shows that this was "
            "rolled back or undone since. Check what stands, abandon the plan, and have the agent propose what is "
            "missing."
        )
    if changed := facts.get("changed_calls"):
        return (
            f"{restored}: Remit read the objects of {_name_calls(changed)}, and they have changed. Check what was "
            "done, abandon the plan, and have the agent propose what is missing."
        )
    unread = facts.get("unread_calls")
    if unread == []:
        return (
            f"{restored}. Their objects are unchanged, so either they did not run, or they ran and were rolled back "
            "or undone. Continue if the plan should run, even for a second time. Otherwise abandon it."
        )
    limit = f", and its readings prove nothing about {_name_calls(unread)}" if unread else ""
    return (
        f"{restored}{limit}. Check the target systems. Continue only if the finished calls still stand and none of "
        "the remaining calls has run. Calls that ran and were rolled back would run again."
    )


def _name_calls(positions: Sequence[int]) -> str:
    return f"{plural('call', len(positions))} {', '.join(map(str, positions))}"


def describe_verdict(saga: SagaState, review: Review, verdict: Verdict, *, has_lookup: bool = True) -> str:
    """Describe the effect of a verdict. A worker first checks the verdict against the target system."""
    row = saga.member(review.command_id)
    if is_untried_compensation(review, row):
        return _describe_untried_verdict(row, verdict)
    if rules_out_and_rolls_back(review, verdict):
        return _describe_absence_and_rollback(saga, row)
    if holds_remaining_steps(saga, review):
        return "Run the remaining steps, although the approval was withdrawn."
    if is_stopping(saga.root) and verdict is Verdict.ABSENT and not row.receipt:
        return _about(
            row,
            "Mark {step} as not done. It is not sent again, because the command was stopped. Refused if a lookup "
            "finds the change, or if an earlier request may still complete.",
        )
    is_inconclusive = row.error_code in INCONCLUSIVE_READINGS
    if is_inconclusive and verdict in (Verdict.PRESENT, Verdict.ABSENT):
        return _describe_unconfirmed_verdict(row, verdict)
    return _describe_step_verdict(saga, review, verdict, has_lookup=has_lookup and not is_inconclusive)


def is_unchecked(saga: SagaState, review: Review, verdict: Verdict, *, has_lookup: bool) -> bool:
    """Whether Remit cannot check the system, and relies on this ruling about a write's outcome."""
    row = saga.member(review.command_id)
    if rules_out_and_rolls_back(review, verdict):
        return True
    if is_untried_compensation(review, row) or row.error_code in INCONCLUSIVE_READINGS:
        return False
    if verdict is Verdict.PRESENT:
        return row.effect_class is EffectClass.IRREVERSIBLE or not has_lookup
    return verdict is Verdict.ABSENT and not row.receipt and not has_lookup


def _about(row: Command, template: str, **values: str) -> str:
    return phrase(template, step=StepName(row.command_type), **values)


def _describe_step_verdict(saga: SagaState, review: Review, verdict: Verdict, *, has_lookup: bool) -> str:
    row = saga.member(review.command_id)
    match verdict:
        case Verdict.PRESENT:
            return _describe_present(row, has_lookup=has_lookup)
        case Verdict.ABSENT if row.receipt:
            return _about(
                row,
                "The target system acknowledged {step}, so it is never sent again. Refused while the "
                "change is missing: choose present once it is visible, or abandon.",
            )
        case Verdict.ABSENT if not has_lookup:
            return _about(
                row,
                "Mark {step} as not done and send it again. Remit cannot check this system and relies "
                "on your ruling. Refused if an earlier request may still complete.",
            )
        case Verdict.ABSENT:
            return _about(
                row,
                "Mark {step} as not done and send it again. Refused if the target system has the "
                "change, or if an earlier request may still complete.",
            )
        case Verdict.ABANDON if review.cause == RESTORED:
            return "End the plan as it is. Calls that ran after the backup keep their effects."
        case Verdict.ABANDON if not has_lookup and row.kind is CommandKind.STEP and saga.open_attempts(row.command_id):
            unknown = _about(row, "Leave the outcome of {step} unknown and do not send it again.")
            is_only_step = sum(each.kind is CommandKind.STEP for each in saga.members) == 1
            return join_phrases((unknown, "End the command." if is_only_step else _describe_abandon(saga, review)))
        case Verdict.ABANDON:
            return _describe_abandon(saga, review)
        case Verdict.CONTINUE:
            return _describe_continue(review, row)
        case Verdict.COMPENSATE:
            return _describe_removal(review, row)
        case Verdict.REBASE if row.kind is CommandKind.COMPENSATION:
            return _about(row, "Run the rollback step {step} even though the object was edited outside Remit.")
        case Verdict.REBASE:
            return (
                "Use the current content as the new baseline. This cancels the existing approval and requests a new"
                " one."
            )
        case _:
            assert_never(verdict)


def is_untried_compensation(review: Review, row: Command) -> bool:
    """Whether this review is about a compensation that could not start because earlier attempts may still complete.

    Other reviews of the same step do not count.
    """
    unbegun = row.compensation_state is CompensationState.FAILED and row.compensation_command is None
    return review.kind is ReviewKind.COMPENSATION_FAILED and unbegun


def _describe_untried_verdict(row: Command, verdict: Verdict) -> str:
    if verdict is Verdict.ABANDON:
        return _about(row, "Skip the rollback of {step}. Its change stays, and the final status reports that.")
    if verdict is Verdict.PRESENT:
        return _about(row, "Confirm that the change made by {step} is already gone. Refused if Remit still finds it.")
    return _about(row, "Confirm that no earlier request is still running, and roll back {step} now.")


def _describe_unconfirmed_verdict(row: Command, verdict: Verdict) -> str:
    """Describe a ruling on a step whose objects Remit has read without learning its outcome."""
    if verdict is Verdict.PRESENT:
        return _about(row, "Mark {step} as done. Remit's reading cannot confirm that. Nothing is sent.")
    if row.error_code == STATE_CHANGED:
        return "Refused while the object differs from what the approver saw, because the write could be applied twice."
    return _about(
        row,
        "Mark {step} as not done and send it again. Remit's reading cannot confirm that, so if it did "
        "happen, it happens twice.",
    )


def _describe_present(row: Command, *, has_lookup: bool) -> str:
    done = "rolled back" if row.kind is CommandKind.COMPENSATION else "done"
    if row.effect_class is EffectClass.IRREVERSIBLE or not has_lookup:
        return _about(
            row,
            "Mark {step} as {done}. Remit cannot check this system and relies on your ruling. Nothing is sent.",
            done=done,
        )
    return _about(row, "Mark {step} as {done}. Refused if the target system does not confirm it.", done=done)


def _describe_removal(review: Review, row: Command) -> str:
    extra = ", ".join(" ".join(filter(None, (one.resource_id, one.reference))) for one in removable_duplicates(review))
    stays = f" and keep {row.external_resource_id}" if must_keep_own_object(row) else ""
    return _about(
        row,
        "Remove the duplicate {extra}{stays}, using the rollback of {step}. Refused while another "
        "duplicate may still appear. If someone edits the duplicate first, it is kept and a new review opens.",
        extra=extra,
        stays=stays,
    )


def _describe_absence_and_rollback(saga: SagaState, row: Command) -> str:
    claim = _about(
        row,
        "Mark {step} as not done. Remit cannot check that and relies on your ruling. Refused if an earlier request "
        "may still complete.",
    )
    return join_phrases((claim, _describe_rollback(saga)))


def _describe_abandon(saga: SagaState, review: Review) -> str:
    from execution.core.reviews.abandonment import Abandonment, abandonment_of  # most commands have no review

    row = saga.member(review.command_id)
    if row.removes:
        return _about(row, "Skip {step} and keep the duplicate.")
    if row.kind is CommandKind.COMPENSATION and review.kind is ReviewKind.OUTCOME_UNKNOWN:
        return _about(row, "Do not send the rollback step {step} again. The change may stay, and the status says so.")
    if row.kind is CommandKind.COMPENSATION:
        return _about(row, "Skip the rollback step {step}. The change stays, and the final status reports that.")
    abandonment = abandonment_of(saga, review)
    if abandonment is Abandonment.STOP:
        return _describe_stop(saga)
    if abandonment is Abandonment.ROLL_BACK:
        return _describe_rollback(saga)
    if abandonment is Abandonment.ROLL_BACK_NESTED:
        child = nested.failure_boundary(saga, row)
        assert child is not None
        return f'Roll back the nested saga "{child.name}", then apply its failure policy: {child.on_failure}.'
    if row.kind is CommandKind.GATE:
        return "Skip the notifications and keep the completed steps. The final status reports what was skipped."
    return _about(row, "Skip {step} only. The other steps continue, and the final status reports the skipped step.")


def _standing_steps(saga: SagaState) -> list[str]:
    """Return the steps that a rollback would reverse, newest first."""
    rows = steps_to_compensate(saga)
    return [row.command_type for row in rows if step_outcome(saga, row) is not StepOutcome.ROLLED_BACK]


def _describe_stop(saga: SagaState) -> str:
    stop = "End the command and send nothing more."
    steps = _standing_steps(saga)
    if not steps:
        return stop
    return join_phrases((stop, phrase("These steps are not rolled back: {steps}.", steps=step_names(steps[::-1]))))


def _describe_rollback(saga: SagaState) -> str:
    steps = _standing_steps(saga)
    if not steps:
        return "End the command. There is nothing to roll back."
    return phrase("End the command and roll back these steps, newest first: {steps}.", steps=step_names(steps))


def _describe_continue(review: Review, row: Command) -> str:
    if review.cause == RESTORED:
        return (
            "Run the plan's remaining calls. Refused if Remit reads that one of their objects has changed, or that a "
            "finished call was reversed. It cannot compare every kind of call, so check that first."
        )
    if review.kind is ReviewKind.NESTED_SAGA_FAILED:
        return "Run the remaining steps without the nested saga. It is not retried."
    if review.kind is ReviewKind.STUCK and not row.is_root and row.state is not State.NEEDS_REVIEW:
        return _about(row, "Retry {step}. The usual authorization checks still apply before anything is sent.")
    if review.kind in FINDINGS and (row.is_root or row.state is not State.NEEDS_REVIEW):
        return "Acknowledge and close this review. Closing it sends nothing, but steps that waited for it resume."
    if row.kind is CommandKind.GATE:
        return _about(row, "Accept the findings of {step} and continue. A precondition is tested again instead.")
    if row.kind is CommandKind.COMPENSATION:
        return _about(row, "Reset the retry limit and retry {step}.")
    if review.kind is ReviewKind.CONFLICT:
        return _about(
            row,
            "Mark {step} as done if the target system now has the change; otherwise retry it. Refused "
            "while the conflict remains.",
        )
    return _about(
        row,
        "Reset the retry limit and retry {step}. Refused if a lookup finds that the target system "
        "already has the change, or has conflicting content.",
    )


def ruling_refusal(review: Review, verdict: Verdict, stands: str) -> tuple[str, str] | None:
    """Return the error code and detail if the verdict is not allowed, else None. `stands` describes the command."""
    if review.closed_at_ms is not None:
        return "already_decided", "; ".join(filter(None, (_describe_closure(review), stands)))
    if review.verdict is not None:
        return "ruling_under_way", _describe_closure(review)
    offered = verdict.value in review.verdicts.split(",")
    return None if offered else ("verdict_not_offered", f"offered: {review.verdicts}")


def assignment_refusal(review: Review, taker: str | None) -> tuple[str, str] | None:
    """Return the error code and detail if the review cannot be assigned, else None.

    `taker` is the operator taking the review, or None for a reassignment.
    """
    if review.closed_at_ms is not None:
        return "already_decided", _describe_closure(review)
    theirs = review.owner.startswith(PERSON) and review.owner != taker
    return ("already_taken", f"by {review.owner}") if theirs and taker is not None else None


def _describe_closure(review: Review) -> str:
    return f"{review.verdict or review.reason} by {review.closed_by}"
