"""The facts with which a review begins, in the console and in the terminal. They come from the journal alone."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.articles.status.draft_states import scheduled_draft_note
from execution.articles.status.kept_drafts import public_draft_url, public_duplicate
from execution.articles.status.objects import ArticleState
from execution.core.command import Command
from execution.core.decisions.stale_gates import pivot_done
from execution.core.follow_up import STEP_FAILED
from execution.core.identity import ARTICLE
from execution.core.reviews.verdicts import has_unknown_outcome, only_page_differs
from execution.core.saga_outcome import StepOutcome
from execution.core.states import AttemptCause, AttemptSettlement, CommandKind, EffectClass, ReviewKind, State
from execution.proposal import CommandView
from execution.text.phrases import for_people, join_phrases, phrase, timestamp
from execution.text.plurals import list_first
from execution.text.titles import shorten_title
from execution.views.attempts import shown_attempts
from execution.views.plans.call_endings import describe_calls
from execution.views.review_case import LastLookup, ReviewCase
from execution.views.step_titles import reviewed_title
from server.intents.declared.previews.summaries import fill_in_summary
from server.operations.approvals.step_text import step_summary
from server.operations.history.lookup import find_status
from server.operations.repair.review_answers import is_about_rollback, question_of, without_step_name
from server.runtime.installation import Installation

_EXCERPT_CHARS_MAX: Final = 160
_ITEM_CHARS_MAX: Final = 60
_NAMED_MAX: Final = 3
_RESPONSES: Final = {
    AttemptSettlement.OPEN: "No response confirmed it",
    AttemptSettlement.UNSENT: "The request could not be sent",
    AttemptSettlement.REFUSED: "The system refused it",
    AttemptSettlement.LANDED: "The system accepted it",
    AttemptSettlement.QUIET: "No response confirmed it, and it had no effect",
}
_LOOKUPS: Final[Mapping[str | None, str]] = {
    "PRESENT": "Remit found the result of this step",
    "ABSENT": "Remit found no result of this step",
    "FOREIGN": "Remit found another version",
    "PENDING": "The system was still working on it",
    "FAILED": "The system reported that it failed",
}
_REFUSALS: Final[Mapping[str, str]] = {
    ErrorCode.NOT_QUIESCENT: "The earlier request may still arrive. Check again in a few minutes.",
    "seen_there": "Remit found that it did happen.",
    "not_seen_there": "Remit looked, and did not find it.",
    "not_seen_gone": "Remit could not confirm that it is gone.",
    "still_in_the_way": "The other version is still there.",
    "still_pending": "The system is still working on it.",
    ErrorCode.EARLIER_STEP_GONE: "Remit has just found that an earlier step is gone. Answer again to go on without it.",
    "cannot_be_read": "Remit could not read the system to check your answer.",
}
_ARTICLE_STATES: Final[Mapping[str | None, str]] = {
    ArticleState.LIVE: "The article is public.",
    ArticleState.STALE: "The article was published, but readers may get another version.",
    ArticleState.WITHDRAWN: "The article is withdrawn.",
    ArticleState.DRAFTED: "The article is a draft.",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class ReviewBriefing:
    """What a person needs to answer a review. `quote` is the system's own text, and is untrusted."""

    title: str
    planned: str
    response: str
    quote: str
    live: str
    url: str | None
    question: str
    advice: str
    refusal: str
    """Why a worker refused the last ruling, if it did."""


async def load_briefing(at: Installation, case: ReviewCase, view: CommandView) -> ReviewBriefing:
    """Sum up the case. `view` is the status of its command."""
    main_change = await find_status(at, view.step_of) if view.step_of else view
    scheduled = scheduled_draft_note(case.saga, at.clock.now_ms())
    live = (
        _describe_main_change(case, main_change),
        scheduled,
        _describe_step_result(case),
        _describe_finished_steps(case),
    )
    title = await at.store.read(lambda conn: reviewed_title(conn, case.saga))
    return ReviewBriefing(
        title=title + _describe_item(case),
        planned=_describe_planned(case, view),
        response=_describe_response(case, view),
        quote=_quote_system(case, view),
        live=join_phrases(live) or "Remit has recorded no change.",
        url=main_change.reference or case.row.result_reference,
        question=question_of(case),
        advice=_advise(case),
        refusal=_explain_refusal(case),
    )


def _step_summary(case: ReviewCase, name: str) -> str:
    if signed := _signed_loop_step(case, name):
        return shorten_title(step_summary(signed, case.arguments), _EXCERPT_CHARS_MAX)
    summary = case.step_summaries.get(name) or name.lower().replace("_", " ")
    return shorten_title(fill_in_summary(summary, case.arguments), _EXCERPT_CHARS_MAX)


def _signed_loop_step(case: ReviewCase, name: str) -> Mapping[str, Any] | None:
    """Return the step as its approver saw it, if it belongs to a loop."""
    approvals = case.saga.approvals
    steps = json.loads(approvals[-1].subject).get("steps", ()) if approvals else ()
    return next((step for step in steps if "item" in step and step["name"].upper() == name), None)


def _forward_step(case: ReviewCase) -> Command:
    return case.saga.member(case.row.compensates) if case.row.compensates else case.row


def _describe_item(case: ReviewCase) -> str:
    """Return what a headline adds to say which item of a loop the review is about."""
    signed = _signed_loop_step(case, _forward_step(case).command_type)
    if signed is None or case.saga.member(case.review.command_id).is_root:
        return ""
    argument, index = signed["item"]["argument"], signed["item"]["index"]
    items = case.arguments.get(argument)
    if not items:  # the arguments were erased
        return f", item {index + 1} of {argument}"
    value = items[index] if isinstance(items[index], str) else json.dumps(items[index], ensure_ascii=False)
    return f", item {index + 1} of {argument}: {shorten_title(value, _ITEM_CHARS_MAX)}"


def _as_sentence(text: str) -> str:
    return f"{text[:1].upper()}{text[1:].rstrip('.')}."


def _describe_planned(case: ReviewCase, view: CommandView) -> str:
    if case.review.cause == STEP_FAILED:
        return f"Run the step {case.facts['source']} after this change."
    if view.group:
        return f"Run the plan's calls: {list_first([call.title for call in view.group.calls], _NAMED_MAX)}."
    if case.row.removes:
        return "Remove a duplicate."
    summary = _step_summary(case, _forward_step(case).command_type)
    if is_about_rollback(case):
        return f"Roll back an earlier step: {summary}."
    return _as_sentence(summary)


def _describe_response(case: ReviewCase, view: CommandView) -> str:
    if case.review.cause == STEP_FAILED:
        return "The step did not succeed."
    cause = case.review.cause.replace("_", " ")
    if case.row.kind is CommandKind.GATE:
        return for_people(join_phrases(view.problems)) or f"Remit stopped here: {cause or 'see the evidence below'}."
    if view.group and any(call.error_code == ErrorCode.CHOICE_NEEDED for call in view.group.calls):
        return (
            "The rollback stopped, because triggers change values that need a person's choice. Undo the plan to see "
            "them, and keep them or have them put back."
        )
    if case.review.kind is ReviewKind.LATE_FACT and cause:
        return f"Remit learned later: {cause}."
    attempts = shown_attempts(case.saga, case.row)
    if not attempts and case.review.kind is ReviewKind.CONFLICT:
        return "Nothing was sent, because the object is not as expected."
    if not attempts:
        reason = f" ({cause})" if cause else ""
        return f"Remit has recorded no write for this step{reason}."
    last = attempts[-1]
    if last.cause is AttemptCause.RECOVERY:
        return "Unknown, because the journal was restored from a backup."
    code = f" ({last.code.replace('_', ' ')})" if last.code else ""
    return f"{_RESPONSES[last.settlement]}{code}."


def _quote_system(case: ReviewCase, view: CommandView) -> str:
    """An article's status also has the messages of its other steps, which this review is not about."""
    step = case.facts["source"] if case.review.cause == STEP_FAILED else case.row.command_type.lower()
    messages = [each for each in view.messages if each.step == step] or case.messages
    return shorten_title(messages[0].whole_text, _EXCERPT_CHARS_MAX) if messages else ""


def _describe_main_change(case: ReviewCase, view: CommandView) -> str:
    """Say where the article or plan stands, unless that is the very thing in question."""
    if view.group:
        return " ".join(describe_calls(view.group))
    if view.object_kind != ARTICLE:
        return ""
    if duplicate := public_duplicate(case.saga):
        made = "The change to the article itself was made." if pivot_done(case.saga) else ""
        return f"{duplicate} {made}".strip()
    is_own_review = view.command_id == case.review.root_id
    if is_own_review and case.review.cause != STEP_FAILED:
        pivots = [row for row in case.saga.members if row.effect_class is EffectClass.PIVOT]
        is_done = pivot_done(case.saga)
        if not is_done and not any(case.saga.attempts_of(row.command_id) for row in pivots):
            if url := public_draft_url(case.saga):
                return f"Someone published the draft in WordPress, so it is public at {url}."
            return "Remit has not changed what readers see."
        if case.row.effect_class is EffectClass.PIVOT:
            return ""
        if not is_done:
            return "The change to the article is not confirmed."
    return _ARTICLE_STATES.get(view.content, "The change to the article was made.")


def _describe_step_result(case: ReviewCase) -> str:
    row = case.row
    if case.review.cause == STEP_FAILED or row.is_root or row.kind is CommandKind.GATE:
        return ""
    if case.review.kind in (ReviewKind.DRIFT, ReviewKind.DUPLICATE):
        return _dated(f"Remit found {_describe_finding(case)}", case.review.opened_at_ms)
    record = _own_record(case)
    if record.outcome == StepOutcome.GONE:
        return "This step was done, and its effect is gone."
    if row.state is State.SUCCESS:
        return "The journal lists this step as done."
    # A lookup that finds nothing does not settle a request that may still arrive.
    if has_unknown_outcome(case.saga, case.review):
        if record.verdict in ("PRESENT", "PENDING", "FAILED") and (found := _describe_last_lookup(case)):
            return found
        return "This step may or may not have taken effect."
    return _describe_last_lookup(case) or "This step is not done."


def _own_record(case: ReviewCase) -> LastLookup:
    return next(each for each in case.records if each.step == case.row.command_type)


def _describe_last_lookup(case: ReviewCase) -> str:
    record = _own_record(case)
    asked_at_ms = record.asked_at_ms or 0
    if record.verdict not in _LOOKUPS or asked_at_ms < (case.row.last_attempt_at_ms or 0):
        return ""
    difference = f", which differs in {list_first(record.difference, _NAMED_MAX)}" if record.difference else ""
    return _dated(f"{_LOOKUPS[record.verdict]}{difference}", asked_at_ms)


def _dated(finding: str, at_ms: int) -> str:
    return phrase("{finding} ({time}).", finding=finding, time=timestamp(at_ms))


def _describe_finding(case: ReviewCase) -> str:
    if case.review.cause == "exists_after_undoing":
        return "an object that should be gone"
    if case.review.kind is ReviewKind.DUPLICATE:
        return "more than one copy"
    if case.review.cause == ErrorCode.EFFECT_VANISHED:
        return "that what it wrote is gone"
    if only_page_differs(case.facts):
        return "a public page that differs from the stored article"
    if difference := case.facts.get("difference"):
        return f"a version that differs in {list_first(difference, _NAMED_MAX)}"
    return f"another version: {case.review.cause.replace('_', ' ')}"


def _describe_finished_steps(case: ReviewCase) -> str:
    if case.saga.kind.writes_article:  # its state says more than a list of its many steps
        return ""
    if case.saga.root.state is State.SUCCESS:
        return ""
    rollbacks = {tried.step for tried in case.tried if tried.undoes}
    standing = [record.step for record in case.records if record.outcome == StepOutcome.STANDING]
    done = [_step_summary(case, name) for name in standing if name not in rollbacks and name != case.row.command_type]
    return f"Already done: {list_first(done, _NAMED_MAX)}." if done else ""


def _advise(case: ReviewCase) -> str:
    advice = without_step_name(case, case.asks)
    if case.manual_check and has_unknown_outcome(case.saga, case.review):
        return join_phrases((advice, _as_sentence(case.manual_check)))
    return advice


def _explain_refusal(case: ReviewCase) -> str:
    review = case.review
    if not review.reason or review.verdict or review.closed_at_ms:
        return ""
    code = review.reason.removeprefix("refused: ")
    return _REFUSALS.get(code) or _as_sentence(code.replace("_", " "))
