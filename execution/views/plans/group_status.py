"""The status of a plan: which calls ran, which were undone, and what it is waiting for."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from execution.catalog import Catalog
from execution.core.agent_withdrawal import WITHDRAWN_BY_AGENT
from execution.core.calls.media import split_media
from execution.core.calls.preview_limit import TOO_LARGE, TOO_LARGE_MESSAGE
from execution.core.calls.refusals import CONTEXT_SWITCHED, READ_AGAIN, READ_AGAIN_ADVICE, REFUSALS
from execution.core.calls.undo import NOTHING_TO_UNDO
from execution.core.command import SagaState
from execution.core.decisions.outage import is_outage
from execution.core.events import canonical
from execution.core.plans.groups import (
    NOT_REPRODUCIBLE,
    NOT_REPRODUCIBLE_MESSAGE,
    PARTLY_DONE,
    Reversibility,
    is_awaiting_restore_review,
    may_have_lost_calls,
    progress_of,
)
from execution.core.plans.selection import is_work_undo
from execution.core.states import ApprovalState, Blocker, RejectionReason, State
from execution.proposal import CallView, CommandView, GroupView, StatusMessage
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.text.phrases import OffPage, join_phrases, with_review_hint
from execution.text.plurals import plural
from execution.views.ending import UNKNOWN, ending_sentences
from execution.views.messages import WORKING
from execution.views.outages import describe_outage
from execution.views.plans.call_endings import CALL_WORDS, call_clause, describe_calls, ranges
from execution.views.plans.groups import CallState, UndoDetail, load_group
from execution.views.results.change_lists import plan_sum
from execution.views.results.connector_status import is_for_a_person
from execution.views.results.read_back import notices_of
from execution.views.results.responses import step_results
from execution.views.results.tool_calls import is_connector_call
from execution.views.results.undone import notes_of_undo
from execution.views.results.verification import Verification
from execution.views.titles import command_title

if TYPE_CHECKING:
    from execution.views.plans.group_effects import GroupEffects

_RESULTS_CHARS_MAX: Final = 16_000
_NOTICES_MAX: Final = 5
_NAME: Final = "The plan"
"""The title is the agent's text, so only `titled_name` has it."""
_OUTDATED: Final = "What it would change is no longer as the approver saw it."
_CAUSES: Final = {
    "changed_since_preview": _OUTDATED,
    "current_value_changed": _OUTDATED,
    "changed_since": "Someone has changed the object since.",
    "call_already_made": "Another command made the same call in the meantime.",
    "reference_missing": "The earlier result has no short text or number at the place that `use` names.",
    "reference_invalid": "The value from the earlier result is not valid for this tool.",
    "plan_damaged": "Its stored document is missing or was altered.",
    "not_undoable": "It cannot be undone.",
    NOT_REPRODUCIBLE: NOT_REPRODUCIBLE_MESSAGE,
    TOO_LARGE: TOO_LARGE_MESSAGE,
    "tool_error": "The tool returned an error.",
}
_STOPPED_BY: Final = {
    **ending_sentences("cancelled", "revoked", "abandoned", "rejected"),
    WITHDRAWN_BY_AGENT: "The agent stopped it.",
    CONTEXT_SWITCHED: REFUSALS[CONTEXT_SWITCHED],
}
_SHORTFALLS: Final = {
    Verification.ALREADY_THERE: ("found what was already there, and Remit did not write that",) * 2,
    Verification.LOST: (
        "was lost since, probably in a restore or a failover",
        "were lost since, probably in a restore or a failover",
    ),
    Verification.STORED_DIFFERENTLY: ("ran, but the system does not show everything as it was approved",) * 2,
    Verification.PARTLY_DONE: ("ran without some of its steps", "ran without some of their steps"),
    Verification.PAGE_UNCHECKED: (
        "is stored, but Remit could not check its public page",
        "are stored, but Remit could not check their public pages",
    ),
    Verification.PAGE_DIFFERS: (
        "ran, but its public page did not show what was approved",
        "ran, but their public pages did not show what was approved",
    ),
}
_UNDONE_SINCE: Final = (UndoDetail.LATER, UndoDetail.IN_PART)
_AFTER_FAILURE: Final = tuple(state for state in CALL_WORDS if state != CallState.FAILED)
_MAY_ASK_AGAIN: Final = ("may need another approval, depending on what the earlier calls do",) * 2
_RESTORED: Final = "The journal was restored from a backup, so calls may have run that it does not show."
_UNDER_RULES: Final = "Approval rules started it, so its finished calls stay if it stops."
_NOT_ROLLED_BACK: Final = "Approval rules started it, so nothing was rolled back."
_CORRECT: Final = (
    "Correct the call at fault and propose the whole plan again. To try exactly the same calls again, set the plan's "
    "`repeat_of` to this command_id."
)
_WITHOUT_STATEMENT: Final = (
    "No tool of Remit runs the refused statement. Give the SQL to a person who can run it, and propose any other "
    "calls without it."
)
_CONTINUE: Final = (
    "Check the current state. Then propose a plan of only the calls that are still needed. A call that was sent needs "
    "`repeat_of` to run again."
)
_UNDO_THE_REST: Final = " If the calls that ran can be undone, this command_id undoes them."


def with_group_status(
    conn: Connection,
    view: CommandView,
    saga: SagaState,
    catalog: Catalog,
    status_of: Callable[[str], CommandView],
    *,
    contents: bool,
) -> CommandView:
    """Replace what a plan's own rows say with the state of its calls. `contents` adds their details and results."""
    group, progress = load_group(conn, saga, contents=contents, catalog=catalog), progress_of(saga)
    done, waiting = (
        tuple(f"call {positions}" for positions in [calls_by_state(group).get(state)] if positions)
        for state in (CallState.DONE, CallState.PENDING)
    )
    answers = replace(view.answers, succeeded=done, remaining=waiting)
    view = replace(
        view,
        group=group,
        short_title=group.title,
        name=_NAME,
        titled_name=f'Plan "{group.title}"',
        answers=answers,
        verified=None,
        is_partly_undone=any(call.undo_detail in _UNDONE_SINCE for call in group.calls),
    )
    view = view.with_message(view.message_parts)  # under its new name
    if is_awaiting_restore_review(saga):
        view = view.with_outcome("is paused", _RESTORED, with_review_hint("An administrator must check"))
        return replace(view, state=State.NEEDS_REVIEW, next_action="tell_user")
    if not (progress.calls or progress.refused_at or progress.refusals) and not may_have_lost_calls(saga):
        return _before_first_call(view, group)
    states = {call.state for call in group.calls}
    stands = any(call.is_in_effect for call in group.calls) and saga.root.state is not State.FAILED
    executed = "yes" if stands else "no"
    executed = "unknown" if states & {CallState.UNCERTAIN, CallState.OUTCOME_UNKNOWN} else executed
    view = replace(view, answers=replace(view.answers, executed=executed))
    if not saga.root.is_terminal:
        view = _while_running(view, group, status_of(progress.current) if progress.current else None)
        return view.with_notes(_UNDER_RULES) if group.is_under_rules else view
    standing = _standing_calls(conn, group) if contents or view.ending == "completed" else {}
    view = replace(view, results=_results(conn, standing)) if contents else view
    if view.ending == "completed":
        from execution.views.plans.group_effects import group_effects

        has_connector = any(is_connector_call(call, catalog) for call in standing.values())
        view = _after_completion(view, group, group_effects(conn, catalog, standing), has_connector=has_connector)
        return _with_notices(conn, view, group, standing)
    faulty = [call for call in group.calls if call.error_code][:_NOTICES_MAX]
    messages = tuple(
        replace(message, step=f"call_{call.position}")
        for call in faulty
        if (command_id := call.undo_command_id or call.command_id)
        for message in status_of(command_id).messages
    )
    if progress.refused_at:
        messages += tuple(replace(message, step=f"call_{progress.refused_at}") for message in view.messages)
    problems = [_problem(call, catalog, has_messages=bool(messages)) for call in faulty]
    view = _after_stop(replace(view, messages=messages), saga, group, problems)
    return _with_notices(conn, view, group, standing)


def _with_notices(
    conn: Connection, view: CommandView, group: GroupView, standing: Mapping[int, SagaState]
) -> CommandView:
    """Add what the calls that stand, and the undos of the others, have said about their outcome."""
    positions: dict[tuple[str, str], list[int]] = {}
    for call in group.calls:
        if call.position in standing:
            subject = "Call"
            texts = [*notices_of(standing[call.position])]
        elif call.state == CallState.UNDONE and call.undo_command_id:
            subject = "Undo of call"
            undo = registry.load_saga(conn, call.undo_command_id)
            texts = [*notices_of(undo), *notes_of_undo(undo)]
        else:
            continue
        for text in dict.fromkeys(texts):
            positions.setdefault((subject, text), []).append(call.position)
    notices = [f"{plural(subject, len(calls))} {ranges(calls)}: {text}" for (subject, text), calls in positions.items()]
    if len(notices) > _NOTICES_MAX:
        notices[_NOTICES_MAX:] = ["The statuses of the other calls say more."]
    return view.with_failures(*notices)


def calls_by_state(group: GroupView) -> dict[str, str]:
    """Return the positions of the calls in each state, as in {"DONE": "1-3", "FAILED": "4"}."""
    states = dict.fromkeys(call.state for call in group.calls)
    return {str(state): ranges(call.position for call in group.calls if call.state == state) for state in states}


def _all_calls(group: GroupView) -> str:
    return "its call" if len(group.calls) == 1 else f"all {len(group.calls)} calls"


def _before_first_call(view: CommandView, group: GroupView) -> CommandView:
    if view.done and view.error_code == NOTHING_TO_UNDO:
        return view.with_outcome("has nothing to undo", "Every change that it checked has to stay.")
    if view.done and view.error_code == RejectionReason.CHANGES_REQUESTED.code:
        view = view.with_outcome("was not carried out", "An approver requested changes.")
        return replace(
            view,
            next_action="fix_input",
            problems=(f"The approver requested changes: {view.approval.rejection}",),
            revision_advice="None of its calls ran. Propose the whole plan again with the requested changes.",
        )
    if view.state == Blocker.AWAITING_APPROVAL and view.waiting_for and view.approval.state == ApprovalState.PENDING:
        view = view.with_message(_approval_message(group, view.waiting_for.what))
        warnings = tuple(f"Call {call.position}: {text}" for call in group.calls for text in call.warnings)
        return replace(view, warnings=(*view.warnings, *warnings))
    if not view.done and view.ending is None and view.approval.state == "NOT_REQUESTED":
        message = replace(
            view.message_parts, outcome="is being prepared for approval", details=("None of its calls has run.",)
        )
        if message.activity == WORKING:
            message = replace(message, activity="")
        return view.with_message(message)
    return view


def _approval_message(group: GroupView, awaited: str) -> StatusMessage:
    if uncertain := ranges(call.position for call in group.calls if call.may_ask_again):
        message = StatusMessage(f"is waiting for {awaited}", (call_clause(uncertain, _MAY_ASK_AGAIN),))
    else:
        message = StatusMessage(f"is waiting for {awaited}, which covers {_all_calls(group)}")
    notes = ["None has run."]
    if all(call.changes for call in group.calls):
        notes.append(f"If approved: {plan_sum(group.calls)}")
        reasons = dict.fromkeys(call.changes.unlisted for call in group.calls if call.changes)
        notes += list(filter(None, reasons))[:_NOTICES_MAX]
    return message.with_notes(*notes)


def _while_running(view: CommandView, group: GroupView, current: CommandView | None) -> CommandView:
    """The plan waits for whatever its newest command waits for."""
    is_undoing = view.ending is not None and not group.is_under_rules
    done = sum(call.state in (CallState.DONE, CallState.UNDOING) for call in group.calls)
    if is_undoing:
        outcome = "has stopped, and Remit is undoing what it can"
    elif view.ending is not None:
        outcome = "has stopped, and starts no further call"
    else:
        outcome = f"is not finished: {done} of {len(group.calls)} calls have run"
    if Blocker.HELD in view.blockers:
        return view.with_outcome(outcome, "It is paused.")
    view = replace(view, state=State.COMPENSATING if is_undoing else view.state)
    if current is None or current.done or current.state in (State.QUEUED, State.RUNNING, Blocker.AWAITING_TURN):
        return view.with_outcome(outcome)
    call = next(each for each in group.calls if current.command_id in (each.command_id, each.undo_command_id))
    subject = f"{'the undo of ' * bool(call.undo_command_id)}call {call.position} ({current.command_id})"
    view = view.with_message(_paused_message(outcome, subject, current.message_parts))
    if current.state == Blocker.AWAITING_APPROVAL and current.approval.why_manual:
        view = view.with_notes(current.approval.why_manual)
    return replace(
        view,
        group=replace(group, paused_at=current.command_id),
        state=view.state if current.state in (State.SUCCESS, State.FAILED, State.COMPENSATED) else current.state,
        next_action="wait" if current.next_action == "wait" else "tell_user",
        next_poll_after_s=current.next_poll_after_s,
        waiting_for=current.waiting_for,
        reviews=(*view.reviews, *current.reviews),
        messages=current.messages,
        answers=replace(view.answers, human=current.answers.human, unknown=current.answers.unknown),
    )


def _paused_message(outcome: str, paused_at: str, call: StatusMessage) -> StatusMessage:
    """Follow the plan's outcome with the message of the call that it waits for."""
    subject = call.subject("it" if call.lead else "It")
    details = (f"It is paused at {paused_at}.", join_phrases((subject, call.predicate())), *call.details)
    return StatusMessage(outcome, details, activity=call.activity, outage=call.outage, notes=call.notes)


def _after_completion(
    view: CommandView, group: GroupView, effects: GroupEffects, *, has_connector: bool
) -> CommandView:
    undone = view.is_partly_undone
    sentences = describe_calls(group, _UNDONE_SINCE)
    if effects.changed:
        wording = ("wrote something that a later command has changed",) * 2
        sentences.append(call_clause(ranges(effects.changed), wording))
    for verification, positions in effects.unverified.items():
        if verification in _SHORTFALLS:
            sentences.append(call_clause(ranges(positions), _SHORTFALLS[verification]))
    if effects.idle:
        sentences.append(call_clause(ranges(effects.idle), ("changed nothing",) * 2))
    if not (undone or effects.changed or effects.unverified or effects.idle):
        sentences.append("The approved changes are stored." if has_connector else "Remit verified the outcome.")
    live = effects.live and not undone
    view = view.with_message(StatusMessage(f"is done: {_all_calls(group)} ran", tuple(sentences), is_completion=True))
    return replace(
        view,
        live=live,
        verified=not effects.unverified,
        verified_at_ms=effects.verified_at_ms if live else None,
    )


def _after_stop(view: CommandView, saga: SagaState, group: GroupView, problems: list[str]) -> CommandView:
    is_partial = saga.root.state is State.SUCCESS
    failed = next((call for call in group.calls if call.state == CallState.FAILED), None)
    code = "rejected" if (saga.root.error_code or "").startswith("rejected") else saga.root.error_code
    stopped = _STOPPED_BY.get(saga.root.ending or "") or _STOPPED_BY.get(code or "")
    by_state = calls_by_state(group)
    sentences = [
        _RESTORED if may_have_lost_calls(saga) else stopped,
        *describe_calls(group, (CallState.FAILED,)),
        OffPage(_CAUSES.get(failed.error_code or "", "")) if failed else "",  # a page has it among the problems
        *describe_calls(group, _AFTER_FAILURE),
        _NOT_ROLLED_BACK if group.is_under_rules and CallState.DONE in by_state else "",
        with_review_hint("An administrator must review it") if view.reviews else "",
    ]
    was_given_up = failed is not None and is_outage(failed.error_code)
    if failed and was_given_up:
        sentences.append(f"Its system was {describe_outage(failed.error_code)} for longer than Remit retries.")
    is_correctable = bool(problems) and not stopped and not was_given_up
    advice = _advice_after_partial_run(group) if is_partial else _CORRECT if is_correctable else None
    if is_correctable and not is_partial and is_for_a_person(view):
        advice = _WITHOUT_STATEMENT
    if is_correctable and not is_partial and any(call.undoes for call in group.calls):
        advice = _advice_after_refused_undo(group)
    if is_correctable and code in READ_AGAIN:
        advice = READ_AGAIN_ADVICE
    if is_work_undo(saga.root):
        advice = "A person asked for this undo, and decides about the rest. Do not write old values back."
    outcome = "is only partly done" if is_partial else "was not carried out"
    if is_partial and CallState.UNCERTAIN in by_state and not any(call.is_in_effect for call in group.calls):
        outcome = UNKNOWN.predicate
    view = view.with_outcome(outcome, *filter(None, sentences))
    return replace(
        view,
        state=PARTLY_DONE if is_partial else view.state,
        problems=tuple(problems) if is_correctable or is_partial else (),
        next_action="tell_user" if is_partial or was_given_up else "fix_input" if is_correctable else "stop",
        revision_advice=advice,
    )


def _advice_after_partial_run(group: GroupView) -> str:
    ran = [call for call in group.calls if call.is_in_effect]
    if ran and all(call.undo == Reversibility.FINAL and not call.is_undone_on_request for call in ran):
        return f"{_CONTINUE} The calls that ran cannot be undone."
    return _CONTINUE + _UNDO_THE_REST


def _advice_after_refused_undo(group: GroupView) -> str:
    """Remit chose the calls of an undo, so the agent cannot correct them."""
    refused = " and ".join(call.undoes for call in group.calls if call.undoes and call.error_code)
    others = ", ".join(call.undoes for call in group.calls if call.undoes and not call.error_code)
    rest = f" If they want the rest undone, undo these commands one by one, in this order: {others}." * bool(others)
    return f"Tell the user that {refused} could not be undone, so nothing was. Do not write old values back.{rest}"


def _problem(call: CallView, catalog: Catalog, *, has_messages: bool) -> str:
    code, intent = call.error_code or "", catalog.intents.get(call.intent)
    explained = (intent.wording.messages.get(code) if intent and intent.wording else None) or _CAUSES.get(code, "")
    subject = "The undo of call" if call.state == CallState.UNDO_FAILED else "Call"
    problem = f"{subject} {call.position} ({call.tool}) ended with {code}. {explained}".strip()
    # A page quotes the tool's own error, which says more.
    return OffPage(problem) if code == "tool_error" and has_messages else problem


def _standing_calls(conn: Connection, group: GroupView) -> dict[int, SagaState]:
    """Load the calls that ran and were not undone, by position."""
    return {
        call.position: registry.load_saga(conn, call.command_id)
        for call in group.calls
        if call.command_id and call.is_in_effect
    }


def _results(conn: Connection, calls: Mapping[int, SagaState]) -> dict[str, Mapping[str, Any]]:
    """Return the title, command and results of each call. A call of one step has that step's results."""
    found: dict[str, Mapping[str, Any]] = {}
    room = _RESULTS_CHARS_MAX
    for position, saga in calls.items():
        results = step_results(conn, saga)
        only = next(iter(results.values())) if len(results) == 1 else results
        if (size := len(canonical(only))) > room or split_media(only.get("output"))[1]:
            only, size = {"omitted": "query this command_id for its result"}, 0
        room -= size
        title = {"call_title" if "title" in only else "title": command_title(saga)}  # a result's own field stays
        found[f"call_{position}"] = {**title, **only, "command_id": saga.root.command_id}
    return found
