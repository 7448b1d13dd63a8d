"""Adds to the status of an article, or of a plan of edits, how each of the added steps is doing."""

import json
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from _remit.error_codes import ErrorCode
from execution.articles.status.objects import ArticleState
from execution.core.calls.tools import TOOL_ERROR
from execution.core.command import SagaState
from execution.core.decisions.stale_gates import pivot_done
from execution.core.follow_up import frozen_step_names, has_reached_steps, has_steps_to_run
from execution.core.plans.added_steps import MAY_HAVE_RUN, SKIPPED, ShownStep, StepProgress
from execution.core.plans.groups import progress_of
from execution.core.plans.step_notices import StepNotice, may_have_run_before_restore
from execution.core.root_kinds import Kind
from execution.core.saga_outcome import WITH_GAPS, Extent
from execution.core.states import NOT_RUN, AttemptCause, Blocker, CommandKind, EffectClass, ReviewKind, State
from execution.core.transitions import Trigger
from execution.proposal import CommandView, NestedSagaView
from execution.store.commands import journal, registry
from execution.store.commands.added_steps import load_listed_steps, replacing_runs
from execution.store.connection import Connection
from execution.text.phrases import AddedStepName, join_phrases, phrase
from execution.text.plurals import list_first, plural
from execution.views.outages import POST_WAITS

StatusOf = Callable[[str], CommandView]
_NAMED_MAX: Final = 4
_POLL_S: Final = 2.0
_URL: Final = re.compile(r"https?://\S{1,2000}")
_HIDDEN: Final = "When Remit last read the post, someone had hidden or deleted it in WordPress."
_POST_NOTES: Final[dict[str | None, str]] = {
    ErrorCode.ARTICLE_HIDDEN: "The post was hidden or deleted in WordPress.",
    ErrorCode.ARTICLE_PUBLIC: "The post was published again in WordPress.",
    ErrorCode.ARTICLE_UNREADABLE: "Remit could not read the post to check it.",
    ErrorCode.ARTICLE_CHANGED: "The article was changed or withdrawn after its approval.",
}
_UNLISTED: Final = "no approval that Remit can read lists it"
_VERIFIED: Final = "done and verified"
_ACCEPTED: Final = "accepted, but not verified"
_UNFINISHED: Final = "not finished"
_IN_REVIEW: Final = "failed or refused, which an administrator must look into"
_IN_DOUBT: Final = "with an unknown outcome, which an administrator must check"
_NEEDS_APPROVAL: Final = "waiting for a separate approval"
_HELD: Final = "on hold until an administrator acts"
_UNKNOWN: Final = "with an unknown outcome"
_FAILED: Final = "failed"
_STOPPED: Final = "stopped"
_NOT_STARTED: Final = "not started"
_COVERED: Final = "to follow"
_LEFT_OUT: Final = "left out"
_SENT_LATER: Final = "sent by a later run"
_LOSSY: Final = "with a loss or a warning"
_REASONS: Final = {
    _LEFT_OUT: "left_out",
    _NOT_STARTED: "stopped",
    _STOPPED: "stopped",
    _FAILED: "failed",
    _UNKNOWN: "unknown",
}
"""The codes of `CommandView.incomplete_steps`."""
_GAPS: Final = (_FAILED, _UNKNOWN, _STOPPED, _NOT_STARTED)
_NEEDING_PERSON: Final = (_IN_REVIEW, _IN_DOUBT, _NEEDS_APPROVAL, _HELD)
_OPEN: Final = (*_NEEDING_PERSON, _UNFINISHED, _COVERED)
_SENT: Final = (_VERIFIED, _ACCEPTED, _SENT_LATER)
_SETBACKS: Final = (*_NEEDING_PERSON, *_GAPS, _LEFT_OUT, _LOSSY, _UNFINISHED)
_ORDINARY: Final = (_ACCEPTED, _VERIFIED, _SENT_LATER, _COVERED)
"""Both are in the order of their sentences. Only the ordinary ones may be cut from an agent's message."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Step:
    """`outcome` is one of the phrases above. `command` is the step's own status, and `reason` says why it has none."""

    name: str
    outcome: str
    state: str
    command: CommandView | None = None
    reason: str = ""
    losses: Sequence[str] = ()
    doubts: Sequence[str] = ()
    replaced_by: str = ""


def with_added_steps(conn: Connection, view: CommandView, saga: SagaState, status_of: StatusOf) -> CommandView:
    """Add an article's steps to its status."""
    if saga.kind is Kind.STEP_RUN and has_reached_steps(saga):
        view = view.with_outcome("was approved")
    elif saga.kind is Kind.STEP_RUN:
        view = replace(view, answers=replace(view.answers, executed="no"))
    return _with_steps(view, _steps_of(conn, saga, status_of), is_running=has_steps_to_run(saga))


def with_steps_of_calls(conn: Connection, view: CommandView, plan: SagaState, status_of: StatusOf) -> CommandView:
    """Add the steps of a finished plan's edits to its status. They start only when the plan has ended."""
    steps = []
    is_running = False
    for position, command_id in enumerate(progress_of(plan).calls, start=1):
        if not command_id:
            continue
        call = registry.load_saga(conn, command_id)
        if frozen_step_names(call.root) and pivot_done(call):
            is_running = is_running or has_steps_to_run(call)
            steps += [
                replace(step, name=f"{step.name} of call {position}") for step in _steps_of(conn, call, status_of)
            ]
    return _with_steps(view, steps, is_running=is_running)


def with_doubt_after_restore(view: CommandView, command: SagaState) -> CommandView:
    """Keep the status of a step that was stopped after a restore from claiming that it was never sent."""
    if not view.done or not may_have_run_before_restore(command):
        return view
    view = view.with_outcome("has an unknown outcome", f"Remit does not send it now, but {MAY_HAVE_RUN}.")
    return replace(view, answers=replace(view.answers, executed="unknown"))


def with_post_finding(conn: Connection, view: CommandView, command: SagaState) -> CommandView:
    """Say that the site has diverged if the step has found that someone changed or hid the post there."""
    finding = _last_visibility_finding(conn, command)
    if finding is None and command.approvals and StepNotice.of(command.approvals[-1]).site_digest:
        finding = ErrorCode.ARTICLE_CHANGED
    if finding is None:
        return view
    return replace(view, post_finding=finding, answers=replace(view.answers, diverged=True))


def _last_visibility_finding(conn: Connection, command: SagaState) -> str | None:
    for row in command.members:
        code = row.error_code
        if row.state is State.FAILED:  # giving a step up replaces its code
            events = journal.events_of_types(conn, row.command_id, (Trigger.NOT_APPLIED, Trigger.FENCED))
            code = json.loads(events[-1].body).get("code") if events else None
        if code in POST_WAITS and row.state not in (State.RUNNING, State.SUCCESS):
            return code
    return None


def _steps_of(conn: Connection, article: SagaState, status_of: StatusOf) -> list[_Step]:
    listed = load_listed_steps(conn, article)
    progress = StepProgress.of(article.root)
    is_applied = has_reached_steps(article)
    if not is_applied and (listed is None or article.root.ending is not None):
        return []
    if listed is None:
        names = frozen_step_names(article.root)
        left_out = {}
        not_started = dict.fromkeys(names, _UNLISTED) | dict(progress.not_started)
    else:
        names = [step.name for step in listed.preview.steps]
        left_out = dict(listed.preview.left_out)
        not_started = dict(progress.not_started)
    if any(attempt.cause is AttemptCause.RECOVERY for attempt in article.attempts):
        # The backup may predate the approval, or even its request.
        not_started = dict.fromkeys(not_started, MAY_HAVE_RUN)

    steps = []
    for name in names:
        if name in progress.commands:
            command = status_of(progress.commands[name])
            outcome = _outcome_of(command)
            state = State.OUTCOME_UNKNOWN if outcome == _UNKNOWN else command.state
            steps.append(_Step(name=name, outcome=outcome, state=state, command=command))
        elif not_started.get(name) == MAY_HAVE_RUN:
            steps.append(_Step(name=name, outcome=_UNKNOWN, state=State.OUTCOME_UNKNOWN))
        elif name in not_started:
            steps.append(_Step(name=name, outcome=_NOT_STARTED, state=NOT_RUN, reason=not_started[name]))
        else:
            steps.append(_Step(name=name, outcome=_UNFINISHED if is_applied else _COVERED, state=State.AUTHORIZED))
    steps += [_Step(name=name, outcome=_LEFT_OUT, state=NOT_RUN, reason=why) for name, why in left_out.items()]
    shown = {step.name: step for step in listed.preview.steps} if listed else {}
    has_gap = is_applied and any(step.outcome in _REASONS for step in steps)
    runs = replacing_runs(conn, article.root) if has_gap else {}
    steps = [_with_problems(step, shown.get(step.name), runs.get(step.name, "")) for step in steps]
    return [_with_later_run(conn, step, status_of) for step in steps]


def _with_later_run(conn: Connection, step: _Step, status_of: StatusOf) -> _Step:
    """Stop reporting a gap once a run has filled it, because that would invite a second copy."""
    if not step.replaced_by or step.outcome not in _REASONS or step.outcome == _UNKNOWN:
        return step
    run = registry.load_saga(conn, step.replaced_by)
    command_id = StepProgress.of(run.root).commands.get(step.name)
    command = None if command_id is None else status_of(command_id)
    if command is None or _outcome_of(command) not in (_VERIFIED, _ACCEPTED):
        return step
    return replace(step, outcome=_SENT_LATER, state=command.state, command=command, reason="")


def _with_problems(step: _Step, shown: ShownStep | None, run_id: str) -> _Step:
    """A doubt ends when the step starts, because its checks then run again."""
    if shown is None or step.outcome in _REASONS:
        return replace(step, replaced_by=run_id)
    return replace(step, losses=shown.losses, doubts=() if step.command else shown.doubts)


def _problem_warnings(steps: Sequence[_Step]) -> Iterator[str]:
    for step in steps:
        for sentence in (*step.losses, *step.doubts):
            yield phrase("Step {name}: {sentence}", name=AddedStepName(step.name), sentence=sentence)
        if step.outcome == _SENT_LATER:
            yield f"The step {step.name} was sent by the later run {step.replaced_by}."
        elif step.replaced_by:
            yield f"A person has asked for a new run of the step {step.name}: {step.replaced_by}."


def _incomplete_steps(steps: Sequence[_Step]) -> dict[str, str]:
    reasons = {}
    for step in steps:
        if step.reason == SKIPPED:
            reasons[step.name] = "skipped"
        elif step.outcome in _REASONS:
            reasons[step.name] = _REASONS[step.outcome]
        elif step.losses:
            reasons[step.name] = "partial"
    return reasons


def _outcome_of(command: CommandView) -> str:
    if not command.done:
        return _why_person_is_needed(command) if _needs_person(command) else _UNFINISHED
    if command.state == State.SUCCESS and command.ending == "completed":
        return _VERIFIED if command.verified else _ACCEPTED
    if command.state != TOOL_ERROR and command.answers.executed == "unknown":
        return _UNKNOWN
    if command.ending in ("cancelled", "revoked", "rejected", "approval_expired"):
        return _STOPPED
    return _FAILED


def _why_person_is_needed(command: CommandView) -> str:
    if command.reviews:
        return _IN_DOUBT if command.reviews[0].kind == ReviewKind.OUTCOME_UNKNOWN else _IN_REVIEW
    return _NEEDS_APPROVAL if command.state == Blocker.AWAITING_APPROVAL else _HELD


def _needs_person(command: CommandView) -> bool:
    return command.waiting_for is not None and command.waiting_for.needs_person


def _with_steps(view: CommandView, steps: Sequence[_Step], *, is_running: bool) -> CommandView:
    commands = {step.name: step.command for step in steps if step.command is not None}
    messages = (replace(each, step=name) for name, command in commands.items() for each in command.messages)
    results = {name: dict(command.results) for name, command in commands.items() if command.results}
    view = _with_answers(view, steps)
    view = replace(
        view.with_failures(*_sentences(steps, _SETBACKS)).with_notes(*_sentences(steps, _ORDINARY)),
        nested_sagas=(*view.nested_sagas, *map(_nested_view, steps)),
        warnings=(*filter(None, map(_warning, steps)), *_problem_warnings(steps), *view.warnings),
        incomplete_steps=_incomplete_steps(steps),
        messages=(*view.messages, *messages),
        results={**view.results, **results},
    )
    unfinished = [command for command in commands.values() if not command.done]
    if is_running or unfinished:
        return _while_running(view, unfinished)
    if view.ending == "completed" and any(step.outcome in _GAPS for step in steps):
        return replace(view, ending=WITH_GAPS, extent=Extent.PARTIAL)
    return view


def _with_answers(view: CommandView, steps: Sequence[_Step]) -> CommandView:
    """Add the steps to the lists of what has succeeded, remains and is unknown, and what they found on the site."""
    commands = {step.name: step.command for step in steps if step.command is not None}
    answers = replace(
        view.answers,
        succeeded=(*view.answers.succeeded, *(step.name for step in steps if step.outcome in _SENT)),
        remaining=(*view.answers.remaining, *(step.name for step in steps if step.outcome in _OPEN)),
        unknown=(*view.answers.unknown, *(name for name, command in commands.items() if command.answers.unknown)),
        diverged=view.answers.diverged or any(command.answers.diverged for command in commands.values()),
    )
    view = replace(view, answers=answers)
    if view.live and any(command.post_finding == ErrorCode.ARTICLE_HIDDEN for command in commands.values()):
        view = view.with_outcome("was published, but readers may no longer see it").with_failures(_HIDDEN)
        view = replace(view, live=False, verified=False, page_verified=None, content=ArticleState.STALE)
        return replace(view, post_finding=ErrorCode.ARTICLE_HIDDEN)
    return view


def _while_running(view: CommandView, unfinished: Sequence[CommandView]) -> CommandView:
    """The article waits for whatever its steps wait for, unless it has something of its own to report."""
    reviews = tuple(review for command in unfinished for review in command.reviews)
    unknown = tuple(name for command in unfinished for name in command.answers.unknown)
    answers = replace(view.answers, unknown=(*view.answers.unknown, *unknown), resumable=True, direction="forward")
    view = replace(view, reviews=(*view.reviews, *reviews), answers=answers)
    if not view.done:
        return view
    view = replace(view, answers=replace(answers, retry_safe="automatic"), own_state=view.state)
    view = replace(view, done=False, state=State.RUNNING, next_action="wait", next_poll_after_s=_POLL_S)
    waiting = [command for command in unfinished if command.waiting_for is not None]
    current = next(filter(_needs_person, waiting), None) or next(iter(waiting), None)
    if current is None:
        return view
    is_own_state = current.state in (
        State.SUCCESS,
        State.FAILED,
        State.COMPENSATED,
        State.QUEUED,
        Blocker.AWAITING_TURN,
    )
    return replace(
        view,
        state=view.state if is_own_state else current.state,
        next_action="wait" if current.next_action == "wait" else "tell_user",
        next_poll_after_s=current.next_poll_after_s,
        waiting_for=current.waiting_for,
        waiting_step=current.command_id,
        answers=replace(view.answers, human=current.answers.human, retry_safe=current.answers.retry_safe),
    )


def _sentences(steps: Sequence[_Step], outcomes: Sequence[str]) -> list[str]:
    """Return one sentence for each outcome, such as "Steps done and verified: purge, wechat."."""
    sentences = []
    for outcome in outcomes:
        names = [step.name for step in steps if step.outcome == outcome or (outcome == _LOSSY and step.losses)]
        if names:
            listed = list_first(names, _NAMED_MAX)
            if len(names) <= _NAMED_MAX:
                listed = join_phrases(map(AddedStepName, names), ", ")
            sentences.append(join_phrases((f"{plural('Step', len(names))} {outcome}: ", listed, "."), ""))
    return sentences


def _warning(step: _Step) -> str:
    if step.command is None and step.outcome == _UNKNOWN:
        return f"Remit does not start the step {step.name} now, but {MAY_HAVE_RUN}. Check its destination."
    if step.command is None:
        left_out = phrase(
            "The step {name} does not run, because {why}.", name=AddedStepName(step.name), why=step.reason
        )
        return left_out if step.reason not in ("", SKIPPED) else ""
    is_on_its_way = step.outcome == _UNFINISHED and step.command.waiting_for is None
    if is_on_its_way or step.outcome in (_VERIFIED, _ACCEPTED, _SENT_LATER):
        return ""
    waiting = step.command.waiting_for
    if waiting is not None and step.command.post_finding in POST_WAITS and not waiting.needs_person:
        return (
            f"The step {step.name} ({step.command.command_id}) is waiting for {waiting.what}. {waiting.advice}".strip()
        )
    why_manual = step.command.approval.why_manual or ""
    message = step.command.message_parts
    name = f"{'the' if message.lead else 'The'} step {step.name} ({step.command.command_id})"
    return join_phrases((message.text(name), why_manual))


def _nested_view(step: _Step) -> NestedSagaView:
    view = NestedSagaView(name=step.name, state=step.state, on_failure="continue", steps=(), note=_note(step))
    command = step.command
    if command is None:
        return view
    url = _url_of(command) if step.outcome in _SENT else None
    return replace(view, command_id=command.command_id, error_code=command.error_code, url=url)


def _note(step: _Step) -> str:
    if step.reason:
        return f"Not sent, because {step.reason}."
    if step.outcome in (_VERIFIED, _ACCEPTED, _COVERED):
        return " ".join(step.losses)
    command = step.command
    code = (command.post_finding or command.error_code) if command else None
    if code in _POST_NOTES:
        return _POST_NOTES[code]
    if command and command.waiting_for and command.waiting_for.system:
        return f"Waiting for {command.waiting_for.system}, which is unavailable."
    return "" if step.outcome in (_FAILED, _UNFINISHED) else f"{step.outcome.capitalize()}."


def _url_of(command: CommandView) -> str | None:
    """Return the URL in the result of the command's main write. Earlier ones return those of pictures."""
    writes = [step for step in command.steps if step.kind == CommandKind.STEP]
    main = next((step for step in writes if step.effect_class == EffectClass.PIVOT), writes[-1] if writes else None)
    url = command.results.get(main.name.lower(), {}).get("url") if main else None
    return url if isinstance(url, str) and url.isprintable() and _URL.fullmatch(url) else None
