"""The `say_to_user` and `next_action` of a status. No sentence implies an unproven effect."""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Final

from execution.catalog import StatusWording
from execution.core import nested
from execution.core.agent_withdrawal import WITHDRAWN_BY_AGENT, is_withdrawn_by_agent
from execution.core.attempt_evidence import rests_on_ruling
from execution.core.calls.batches import has_stopped_early, is_amid_batches
from execution.core.calls.late_pivots import has_pivot_landed_late
from execution.core.calls.tools import has_tool_error, wrapped_tool_name
from execution.core.command import Command, SagaState
from execution.core.decisions.stale_gates import pivot_done
from execution.core.person import person_of
from execution.core.principals import PERSON
from execution.core.saga_outcome import Extent, StepOutcome, step_outcome
from execution.core.states import (
    IN_DOUBT,
    ApprovalState,
    Blocker,
    CommandKind,
    EffectClass,
    Phase,
    RejectionReason,
    State,
)
from execution.core.stop_here import is_stopping, was_stopped_here
from execution.policy.approvers import approvers_needed, describe_awaited_approvers
from execution.proposal import StatusMessage, WaitingFor
from execution.text.phrases import (
    ForAgent,
    OffPage,
    in_plain_words,
    join_phrases,
    marking_terminal_steps,
    phrase,
    step_names,
    timestamp,
    with_review_hint,
)
from execution.text.timestamps import format_timestamp
from execution.views.ending import ENDINGS
from execution.views.presenter import Presenter, is_correctable, presenter_of

_SOON: Final = frozenset(
    {
        State.RECEIVED,
        State.VALIDATING,
        State.AUTHORIZED,
        State.QUEUED,
        State.DISPATCHING,
        State.RUNNING,
        State.RETRY_PENDING,
        State.OUTCOME_UNKNOWN,
        State.RECONCILING,
        State.COMPENSATING,
        Blocker.AWAITING_TURN,
    }
)

_ENDINGS: Final = {name: f"{words.sentence} {words.advice}".strip() for name, words in ENDINGS.items()}

_ENDING_CLAUSES: Final = {
    "completed": "it is done",
    "failed": "it has failed",
    **{name: words.clause for name, words in ENDINGS.items()},
}

_REJECTIONS: Final = {
    RejectionReason.FACTUAL_ERROR.code: "An approver rejected it because of a factual error.",
    RejectionReason.WRONG_TARGET.code: "An approver rejected it because it has the wrong target.",
    RejectionReason.NOT_NOW.code: "An approver rejected it for now.",
    RejectionReason.DUPLICATE.code: "An approver rejected it as a duplicate.",
    RejectionReason.STYLE.code: "An approver rejected it because of its style.",
    RejectionReason.POLICY.code: "An approver rejected it because it violates a policy.",
    RejectionReason.CHANGES_REQUESTED.code: "An approver requested changes.",
}
"""By error code. The approver's own words are returned separately, in `approval.rejection`."""

_BY_RULING: Final = "according to a person's ruling"
WORKING: Final = "Remit is working on it."
_NOT_ELSEWHERE: Final = ForAgent("Do not propose it elsewhere.")
_LOOK: Final = with_review_hint("An administrator must review a finding")


@dataclass(frozen=True, slots=True, kw_only=True)
class MessageFacts:
    """The facts that `say_to_user` is built from; most come from `summary.SagaSummary`.

    `awaited` is what the command waits for, `past` the verb for its success ("published"), and `later` what another
    command has since done to the object.
    """

    word: str
    awaited: str
    past: str
    proven: bool
    live: bool
    later: str | None
    unproven: bool
    unknown: tuple[str, ...]
    review: tuple[str, ...]
    given_up: tuple[str, ...]
    overtaken: tuple[str, ...]
    problems: tuple[str, ...] = ()
    outage: str = ""
    wording: StatusWording | None = None
    is_running: bool = False
    now_ms: int | None = None


def _name_steps(saga: SagaState, names: Iterable[str], separator: str = ", ") -> str:
    """Steps that an intent's author has named keep their names. Those of an article are Remit's own."""
    listed = step_names(names, separator)
    return in_plain_words(listed) if saga.kind.writes_article else listed


def status_message(saga: SagaState, told: MessageFacts) -> StatusMessage:
    """Describe the command in sentences that are each true on their own."""
    presenter = presenter_of(saga, told.wording, told.now_ms)
    if not saga.root.is_terminal:
        return _unfinished_message(presenter, told).with_failures(_delayed_rollback_note(saga))
    finding = _LOOK if any(review.closed_at_ms is None for review in saga.reviews) else ""
    if saga.root.state is State.SUCCESS:
        return _finished_message(presenter, told, finding).with_failures(_unknown_preparation_note(presenter))
    return _failure_message(presenter, told).with_failures(_unknown_preparation_note(presenter)).with_notes(finding)


def _ending_of(root: Command) -> str:
    """Return the key in `ENDINGS`. An agent's withdrawal is stored with the same ending as an article's takedown."""
    return WITHDRAWN_BY_AGENT if is_withdrawn_by_agent(root) else root.ending or ""


def _delayed_rollback_note(saga: SagaState) -> str:
    """Say that the command was stopped, if its rollback cannot begin before a step's outcome is known."""
    root = saga.root
    if root.ending not in _ENDINGS or root.state is not State.RUNNING or root.phase is not Phase.PRE_PIVOT:
        return ""
    steps = [row for row in saga.members if row.kind is CommandKind.STEP and not row.is_terminal]
    awaited = [row.command_type for row in steps if step_outcome(saga, row).is_unconfirmed]
    if not awaited:
        return ""
    wait = phrase("Its rollback waits until the outcome of {steps} is known.", steps=_name_steps(saga, awaited))
    return join_phrases((_ENDINGS[_ending_of(root)], wait))


def _unknown_preparation_note(presenter: Presenter) -> str:
    """Name the steps before the pivot whose own outcome, or whose rollback's, an operator has left unknown."""
    saga = presenter.saga
    unknown = presenter.outcome.steps_that_are(StepOutcome.UNKNOWN)
    rows = [row for row in unknown if row.effect_class is EffectClass.COMPENSABLE]
    sentences = []
    if names := [row.command_type for row in rows if row.state is not State.SUCCESS]:
        sentences.append(phrase("{steps} may have taken effect, and was not undone.", steps=_name_steps(saga, names)))
    if names := [row.command_type for row in rows if row.state is State.SUCCESS]:
        doubt = "The effect of {steps} may remain, because its rollback was not confirmed."
        sentences.append(phrase(doubt, steps=_name_steps(saga, names)))
    return join_phrases(sentences)


def _partly_done_message(presenter: Presenter, told: MessageFacts) -> StatusMessage:
    """List the steps by their outcome. The intent's word for success would claim all of them."""
    saga, outcome = presenter.saga, presenter.outcome
    accepted = presenter.accepted_steps()
    not_done = outcome.steps_that_are(StepOutcome.FAILED, StepOutcome.NOT_RUN)
    waiting = outcome.steps_that_are(StepOutcome.WAITING)
    if is_stopping(saga.root):
        not_done += waiting
        waiting = []
    groups = {
        "Done: {steps}.": [row for row in outcome.steps_that_are(StepOutcome.STANDING) if row not in accepted],
        "Accepted, not verified: {steps}.": accepted,
        "Not confirmed: {steps}.": outcome.steps_that_are(StepOutcome.RUNNING, StepOutcome.UNKNOWN),
        "Rolled back: {steps}.": outcome.steps_that_are(StepOutcome.ROLLED_BACK),
        "Not done: {steps}.": not_done,
        "Still to run: {steps}.": waiting,
    }
    details = []
    for template, rows in groups.items():
        if rows:
            details.append(phrase(template, steps=_name_steps(saga, (row.command_type for row in rows))))
    losses = _describe_losses(presenter)
    is_on_course = outcome.extent is Extent.OPEN and not (losses or not_done or told.review or saga.root.ending)
    headline = "is not finished yet" if is_on_course else "is only partly done"
    return StatusMessage(headline, (*details, told.later or ""), reservations=losses)


def _describe_losses(presenter: Presenter) -> tuple[str, ...]:
    """Return clauses for the first sentence, about what is missing although the command went on."""
    saga = presenter.saga
    clauses = []
    for child, cause in nested.failed_nested_sagas(saga).items():
        step = _name_steps(saga, [cause.command_type])
        clauses.append(phrase('its "{part}" part failed at {step}', part=child.name, step=step))
    if gone := [row.command_type for row in presenter.outcome.steps_that_are(StepOutcome.GONE)]:
        clauses.append(phrase("the effect of {steps} is gone", steps=_name_steps(saga, gone)))
    if not clauses:
        return ()
    return (phrase("because {losses}", losses=join_phrases(clauses, " and ")),)


def outage_sentences(waiting: WaitingFor) -> str:
    """Say which unavailable system Remit waits for, and whether someone has to act."""
    return join_phrases(
        (phrase("Remit is waiting for {what}.", what=waiting.what), marking_terminal_steps(waiting.advice))
    )


def _unfinished_message(presenter: Presenter, told: MessageFacts) -> StatusMessage:
    saga = presenter.saga
    past = told.past
    if presenter.lacks_steps():
        return _with_activity(_partly_done_message(presenter, told), presenter, told)
    if presenter.is_only_accepted():
        return _with_activity(_accepted_message(presenter, told), presenter, told)
    if told.proven:
        message = _with_activity(_success_message(presenter, told), presenter, told)
        return message.with_notes(_verification_time_clause(saga, told))
    if pivot_done(saga):
        return _diverged_message(told).with_notes(_LOOK)
    if special := presenter.special_message(past):
        return special
    if any(row.is_pending and row.effect_class is EffectClass.PIVOT for row in saga.members):
        message = _with_activity(StatusMessage(f"is not {past} yet"), presenter, told)
        return message.with_notes(ForAgent("Do not propose it again."))
    if told.is_running and not (told.unknown or told.review or told.outage):
        return StatusMessage("is running", activity="Remit is waiting for the result.", notes=(_NOT_ELSEWHERE,))
    if told.unproven:
        return StatusMessage(
            lead="It is not known yet whether",
            outcome=f"was {past}",
            activity="" if told.outage else _reconciliation_message(told.word),
            outage=told.outage,
            notes=(_NOT_ELSEWHERE,),
        )
    if condition := presenter.repeat_message():
        return _with_activity(condition, presenter, told)
    if told.word == Blocker.AWAITING_APPROVAL and presenter.is_named_by_title():
        return StatusMessage(f"is waiting for {_awaited_approval(saga)}", (presenter.approval_note(),))
    return _with_activity(StatusMessage(f"is not {past}"), presenter, told)


def _awaited_approval(saga: SagaState) -> str:
    if approvers_needed(saga) > 1:
        return describe_awaited_approvers(saga)
    return "an approver in your team" if person_of(saga.root) else "your approval"


def _accepted_message(presenter: Presenter, told: MessageFacts) -> StatusMessage:
    if presenter.is_only_ruled():
        return StatusMessage(f"was {told.past}, {_BY_RULING}", ("The system never confirmed it.",))
    limit = f"Remit has no lookup to confirm that it was {told.past}."
    return StatusMessage("was accepted by the external system", (limit,))


def _success_message(presenter: Presenter, told: MessageFacts) -> StatusMessage:
    if told.later is not None:
        return StatusMessage(f"was {told.past}", (told.later,))
    return StatusMessage(f"is {told.past}{presenter.caveat()}", reservations=presenter.gaps())


def _diverged_message(told: MessageFacts) -> StatusMessage:
    return StatusMessage(f"was {told.past}, but no longer matches what was approved")


def _verification_time_clause(saga: SagaState, told: MessageFacts) -> str:
    """Date the claim, because the external system may have changed since."""
    pivot = next(row for row in saga.members if row.effect_class is EffectClass.PIVOT)
    assert pivot.verified_at_ms is not None, "what is proven was verified"
    return phrase("Last checked at {time}.", time=timestamp(pivot.verified_at_ms))


def _reconciliation_message(word: str) -> str:
    if word == State.NEEDS_REVIEW:
        return with_review_hint("An administrator must check")
    return "Remit is checking." if word in IN_DOUBT else "The request has no recorded response yet."


def _finished_message(presenter: Presenter, told: MessageFacts, finding: str) -> StatusMessage:
    saga = presenter.saga
    notes = []
    if told.overtaken:
        steps = _name_steps(saga, told.overtaken, " and no ")
        notes.append(phrase("No {steps} is on record: it was {past} already.", steps=steps, past=told.past))
    if told.given_up and not (was_stopped_here(saga) or has_pivot_landed_late(saga.root)):
        notes.append(phrase("An administrator skipped these steps: {steps}.", steps=_name_steps(saga, told.given_up)))
    notes.append(finding)
    if presenter.lacks_steps():
        return _partly_done_message(presenter, told).with_failures(*notes)
    if presenter.is_only_accepted():
        return _accepted_message(presenter, told).with_failures(*notes)
    if told.proven and told.later is None:
        caveat = presenter.caveat()
        verdict = " and verified" if presenter.reaches_readers() else ""
        return StatusMessage(
            outcome=f"is {told.past}{caveat or verdict}",
            reservations=presenter.gaps(),
            notes=(*notes, _verification_time_clause(saga, told)),
            failures=tuple(filter(None, notes)),
            is_completion=told.past == Presenter.past and not caveat,
        )
    if told.proven:
        return _success_message(presenter, told).with_failures(*notes)
    if pivot_done(saga):
        return _diverged_message(told).with_failures(*notes)
    return StatusMessage("is done", reservations=presenter.gaps()).with_failures(*notes)


def _failure_message(presenter: Presenter, told: MessageFacts) -> StatusMessage:
    root = presenter.saga.root
    past = told.past
    if special := presenter.special_message(past):
        return special
    left = presenter.rollback_note() if root.state is State.COMPENSATED else _uncompensated_note(presenter)
    if presenter.is_left_unknown():
        closed = "An administrator closed the review, and Remit will not send it again."
        advice = "Check the system before proposing it again."
        return StatusMessage(lead="It is not known whether", outcome="took effect", details=(closed, advice, left))
    why = _ENDINGS.get(_ending_of(root), f"It failed before it could be {past}.")
    if root.ending == "failed" and root.error_code:
        hint = OffPage(f"; see `remit why {root.command_id}`")
        why = phrase("It failed with the error {code}{hint}.", code=root.error_code, hint=hint)
    explained = _REJECTIONS.get(root.error_code or "") or presenter.explain(root.error_code)
    why = told.problems[0] if told.problems else explained or why
    return StatusMessage(f"was not {'repeated' if presenter.repeat_condition() else past}", (why, left))


def _uncompensated_note(presenter: Presenter) -> str:
    """Name the steps whose effects were not compensated."""
    left = [row.command_type for row in presenter.outcome.steps_that_are(StepOutcome.STANDING)]
    if not left:
        return ""
    return phrase("The effect of {steps} was not undone and remains.", steps=_name_steps(presenter.saga, left))


def _with_activity(message: StatusMessage, presenter: Presenter, told: MessageFacts) -> StatusMessage:
    """Add what is happening now."""
    if told.unknown:
        steps = _name_steps(presenter.saga, told.unknown)
        checking = phrase("The outcome of {steps} is not known yet; Remit is checking.", steps=steps)
        return replace(message, activity=checking, outage=told.outage)
    if obstacle := _describe_open_step(presenter, told):
        return replace(message, activity=obstacle)
    wait = _describe_wait(presenter, told)
    if wait or told.outage:
        return replace(message, activity=wait, outage=told.outage)
    return replace(message, activity=WORKING)


def _describe_open_step(presenter: Presenter, told: MessageFacts) -> str:
    saga = presenter.saga
    if told.problems:
        return join_phrases(("It needs a correction or an administrator's review.", told.problems[0]))
    if told.review:
        causes = (presenter.explain(review.cause) for review in saga.reviews if review.closed_at_ms is None)
        why = next(filter(None, causes), "")
        request = phrase("An administrator must review step {steps}", steps=_name_steps(saga, told.review))
        return join_phrases((with_review_hint(request), why))
    if pending := _name_steps(saga, (row.command_type for row in saga.members if row.is_pending)):
        return phrase(
            "The external system has accepted {steps} and has not finished it. Remit keeps checking.", steps=pending
        )
    return ""


def _describe_wait(presenter: Presenter, told: MessageFacts) -> str:
    saga = presenter.saga
    it, waits = ("The remaining work", "The remaining work is waiting") if told.proven else ("It", "It is waiting")
    lost = f" {presenter.approval_note()}".rstrip()
    waits_for = phrase("{waits} for {what}.", waits=waits, what=told.awaited)
    waiting: dict[str, str] = {
        Blocker.AWAITING_APPROVAL: (f"{waits} for {describe_awaited_approvers(saga)}.{lost}"),
        Blocker.HELD: f"{it} is paused.",
        Blocker.AWAITING_AUTHORIZATION: f"{waits} for an administrator's authorization.",
        Blocker.SCHEDULED: waits_for,
        Blocker.AWAITING_TURN: waits_for,
        Blocker.LOCKED: waits_for,
        Blocker.FINDING_OPEN: _LOOK,
        State.COMPENSATING: "Its preparation is being undone.",
    }
    return waiting.get(told.word, "")


def next_action(word: str, done: bool, ruled: bool, error_code: str | None = None) -> str:
    """wait | tell_user | stop | fix_input: what an agent should do with this answer."""
    if done:
        return "fix_input" if word in (State.FAILED, State.COMPENSATED) and is_correctable(error_code) else "stop"
    return "wait" if ruled or word in _SOON else "tell_user"


def poll_after_s(word: str, done: bool, ruled: bool) -> float:
    """Return the seconds until the next useful poll, or 0 if the command is done."""
    if done:
        return 0.0
    return 2.0 if ruled or word in _SOON else 30.0


def describe_progress(saga: SagaState) -> str:
    """Say how far a command has got, for an operator whose action came too late."""
    if has_tool_error(saga):
        return "the tool was called and returned an error"
    if is_stopping(saga.root):
        return "it is already being stopped"
    if was_stopped_here(saga):
        return "it was stopped after some of its steps"
    if has_stopped_early(saga.root):
        return "it stopped after some of its batches"
    if is_amid_batches(saga) and saga.root.ending is None:
        return "it has begun to run in batches, and `remit cancel` stops it after the current one"
    pivot = next((row for row in saga.members if row.effect_class is EffectClass.PIVOT), None)
    if pivot is None:
        return _describe_ending(saga)
    is_tool = bool(wrapped_tool_name(saga.root.command_type))
    step = "the call" if is_tool else step_names([pivot.command_type])
    if pivot.state is State.SUCCESS and rests_on_ruling(saga, pivot):
        return phrase("{step} has happened, {ruling}", step=step, ruling=_BY_RULING)
    if pivot.state is State.SUCCESS:
        # The ID that is stored for a tool's call is Remit's own.
        target = "" if is_tool else f" on {pivot.external_resource_id}"
        at = f" at {format_timestamp(pivot.completed_at_ms)}" if pivot.completed_at_ms is not None else ""
        return phrase("{step} succeeded{target}{at}", step=step, target=target, at=at)
    if pivot.state is State.RUNNING:
        return phrase("{step} has already started", step=step)
    if saga.root.phase is Phase.POST_PIVOT:
        return phrase("{step} has started and its outcome is not known yet", step=step)
    return _describe_ending(saga)


def _describe_ending(saga: SagaState) -> str:
    root = saga.root
    if root.ending == "rejected":
        decided_by = saga.approvals[-1].decided_by if saga.approvals else None
        name = decided_by.split()[-1].removeprefix(PERSON) if decided_by else "an approver"
        is_sent_back = root.error_code == RejectionReason.CHANGES_REQUESTED.code
        return f"{name} requested changes" if is_sent_back else f"{name} rejected it"
    if root.ending is not None:
        return _ENDING_CLAUSES.get(_ending_of(root), "it has ended")
    if saga.approvals and saga.approvals[-1].state in (ApprovalState.APPROVED, ApprovalState.CONSUMED):
        return "it is already approved"
    if root.human_review_required:
        return "it is waiting for a review"
    return "it is waiting for an approval" if Blocker.AWAITING_APPROVAL in root.blocked_by else "it is being prepared"
