"""Handles operator actions in the console.

A form prepares the action, a confirmation page shows the exact text to sign, the browser signs it, and
`server.operations.repair.apply_act` applies it. An approval is signed on the proposal's own page, where at high risk
the operator first types a short code. For a rejection, the browser signs the confirmation page's text without leaving
the proposal.
"""

import json
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from types import MappingProxyType
from typing import Any, Final

from starlette.responses import Response

from _remit.error_codes import ErrorCode
from capabilities import base64url
from capabilities.keys import ACT_DOMAIN, APPROVAL_DOMAIN
from execution.admin.operations import REASON_CHARS_MAX, Beside
from execution.core.plans.selection import is_work_undo
from execution.core.principals import PERSON
from execution.core.run_time import timed_signature
from execution.core.states import RejectionReason, ReviewKind, Verdict
from execution.core.stop_here import KEEP_DONE
from execution.policy import signed_acts
from execution.policy.emergency import emergency_signature
from execution.store.commands.acts import OperatorAct
from execution.text.phrases import OffPage, Quotation, join_phrases, parts_of
from execution.views.plans.under_rules import KEEPS_FINISHED_CALLS, keeps_finished_calls
from execution.views.review_case import load_review_case
from execution.views.stops.cancellation import describe_cancellation
from execution.views.stops.change_requests import NO_REASON
from execution.views.stops.stopped import describe_stop
from server.configuration.roles import OperatorVerb
from server.console.agents.actions import agent_named_by, submit_stop
from server.console.agents.selection import agent_path
from server.console.approvals.queue import next_page
from server.console.erasure import erase_signed
from server.console.layout.wording import display_name, quoted_title
from server.console.rendering import OperatorRequest, render_page
from server.console.undo import submit_undo
from server.exits import CommandFailed, ExitCode
from server.operations.access.freezes import describe_effect, name_scope
from server.operations.access.signing import next_act_time_ms, unsigned_act
from server.operations.approvals import approvals
from server.operations.approvals.selection import Selection
from server.operations.history.lookup import find_review, find_status, saga_of
from server.operations.repair.apply_act import apply_signed_act, check_ruling, start_step_run, start_withdrawal
from server.operations.repair.review_answers import answers_of, ruling_consequence
from server.permissions.operators import named_operator


@dataclass(frozen=True, slots=True, kw_only=True)
class ActionWording:
    """An action's label (`does`), explanation (`means`) and form fields (`takes`)."""

    does: str
    means: str
    takes: tuple[str, ...] = ("reason",)
    is_warning: bool = False


OFFERED: Final[Mapping[OperatorVerb, ActionWording]] = MappingProxyType(
    {
        OperatorVerb.REJECT: ActionWording(
            does="Reject",
            means="The proposal will not be carried out, and its completed steps will be rolled back.",
            takes=("because", "reason"),
        ),
        OperatorVerb.UNAPPROVE: ActionWording(
            does="Withdraw approval",
            means="The change will need approval again. If it has already been made, it stays and a review opens.",
        ),
        OperatorVerb.WITHDRAW: ActionWording(
            does="Withdraw article",
            means="Once the withdrawal is approved, the post becomes a draft. Pending versions are cancelled now.",
        ),
        OperatorVerb.REPEAT: ActionWording(
            does="Run step",
            means=(
                "Remit prepares the step and those linked to it for the article as it is now, and sends them once "
                "that is approved. Their unfinished earlier runs are cancelled now."
            ),
            takes=("reason", "steps"),
        ),
        OperatorVerb.CANCEL: ActionWording(
            does="Cancel",
            means=(
                "The change stops, and its completed steps are rolled back. "
                "A change in batches is not: it keeps its finished batches until you undo it."
            ),
        ),
        OperatorVerb.HOLD: ActionWording(
            does="Pause", means="The change stops before its next write or batch, until it is resumed."
        ),
        OperatorVerb.RESUME: ActionWording(does="Resume", means="The change continues from where it paused.", takes=()),
        OperatorVerb.REVIEW_TAKE: ActionWording(
            does="Assign to me", means="You become the owner of this review.", takes=()
        ),
        OperatorVerb.REVIEW_ASSIGN: ActionWording(
            does="Assign review", means="The selected person becomes the owner of this review.", takes=("owner",)
        ),
        OperatorVerb.REVIEW_RULE: ActionWording(
            does="Submit ruling",
            means="A worker applies your ruling.",
            takes=("verdict", "reason"),
        ),
        OperatorVerb.ARTIFACT_ERASE: ActionWording(
            does="Erase stored values",
            means="Remit permanently deletes this command's title, arguments, old and new values and results, and "
            "those of its undo. It can then no longer be undone, or found by what it changed. Who proposed and "
            "approved it remains. Your systems are not changed. Daily backups keep a copy until they are replaced, "
            "by default for seven days, and other backups until you delete them.",
        ),
        OperatorVerb.FREEZE_ON: ActionWording(does="Freeze", means=describe_effect(())),
        OperatorVerb.FREEZE_OFF: ActionWording(
            does="Lift the freeze", means="Commands blocked by this freeze will resume.", takes=()
        ),
    }
)
"""Actions available in the console, apart from approval."""
_REQUEST_CHANGES: Final = ActionWording(
    does="Request changes",
    means="This version is rolled back. The agent gets your comment by its webhook or its next status, and is told to "
    "revise its proposal.",
)
_STOP_AGENT: Final = ActionWording(
    does="Stop the agent",
    means="It can no longer read or propose, and its unfinished changes are rolled back where that is still possible. "
    "What it has finished stays until you undo it.",
)
_REQUEST_UNDO: Final = ActionWording(
    does="Request undo",
    means="Remit shows what the undo would change. Once that is approved, it runs even if the agent is revoked.",
)


_DONE: Final = {
    OperatorVerb.UNAPPROVE: "The approval is withdrawn.",
    OperatorVerb.CANCEL: "The change is cancelled.",
    OperatorVerb.HOLD: "The change is paused.",
    OperatorVerb.RESUME: "The change is resumed.",
    OperatorVerb.REVIEW_TAKE: "The review is assigned to you.",
    OperatorVerb.REVIEW_ASSIGN: "The review is assigned.",
    OperatorVerb.REVIEW_RULE: "Your ruling is signed.",
    OperatorVerb.FREEZE_ON: "Writes are frozen.",
    OperatorVerb.FREEZE_OFF: "The freeze is lifted.",
}


def _action_wording(act: OperatorAct) -> ActionWording:
    if act.verb == OperatorVerb.UNDO:
        return _REQUEST_UNDO
    if act.verb == OperatorVerb.REVOKE:
        return _STOP_AGENT
    if act.verb == OperatorVerb.FREEZE_ON:
        return replace(OFFERED[OperatorVerb.FREEZE_ON], means=describe_effect([act.subject]))
    sends_back = json.loads(act.what).get("because") == RejectionReason.CHANGES_REQUESTED
    return _REQUEST_CHANGES if sends_back else OFFERED[OperatorVerb(act.verb)]


async def prepare_action(visit: OperatorRequest, form: Mapping[str, str]) -> str:
    """Build the unsigned action and return the path of its confirmation page."""
    verb = next((verb for verb in OFFERED if verb == form.get("verb")), None)
    if verb is None:
        raise CommandFailed(ErrorCode.USAGE, "This action is not available in the console.", "", ExitCode.USAGE)
    needs_reason = form.get("because") == RejectionReason.CHANGES_REQUESTED
    if verb in (OperatorVerb.REJECT, OperatorVerb.REVIEW_RULE) and not needs_reason:
        form = {**form, "reason": form.get("reason", "").strip() or NO_REASON}
    what = {name: _parse_action_field(visit, name, form.get(name, "").strip()) for name in OFFERED[verb].takes}
    if verb is OperatorVerb.CANCEL and form.get(KEEP_DONE):
        what[KEEP_DONE] = True
    act = await unsigned_act(visit.at, visit.operator, verb, form.get("subject", ""), **what)
    if verb is OperatorVerb.REVIEW_RULE:
        await check_ruling(visit.at, act.by, act.subject, what["verdict"])
    visit.session.store_unsigned_act(act)
    return f"/sign/{act.act_id}"


def _parse_action_field(visit: OperatorRequest, name: str, given: str) -> Any:
    match name:
        case "verdict" if given in [verdict.value for verdict in Verdict]:
            return Verdict(given)
        case "because" if (given or RejectionReason.OTHER) in list(RejectionReason):
            return RejectionReason(given or RejectionReason.OTHER)
        case "steps" if given:
            return [given]
        case "owner":
            return PERSON + named_operator(visit.at.config.settings, given)
        case "reason" if given:
            return given.replace("\r\n", "\n")
        case _:
            raise CommandFailed(ErrorCode.USAGE, f'The "{name}" field is missing or invalid.', "", ExitCode.USAGE)


async def confirmation_page(visit: OperatorRequest) -> Response:
    """Show the confirmation page of an action prepared in this session."""
    act = visit.session.asked.get(visit.request.path_params["act_id"])
    if act is None:
        raise CommandFailed("unknown_act", "This action has expired or was already signed.")
    statement = signed_acts.act_statement(act)
    return render_page(
        "sign.html",
        visit,
        act=act,
        what=json.loads(act.what),
        wording=await _stop_wording(visit, act) or await _ruling_wording(visit, act) or _action_wording(act),
        about=await _describe_subject(visit, act),
        back=_subject_path(act),
        statement=statement.decode(),
        message=base64url.encode(ACT_DOMAIN + statement),
    )


def _is_stop(act: OperatorAct) -> bool:
    return act.verb == OperatorVerb.CANCEL and KEEP_DONE in json.loads(act.what)


async def _stop_wording(visit: OperatorRequest, act: OperatorAct) -> ActionWording | None:
    """Describe a cancellation or rejection that keeps what is done."""
    if act.verb not in (OperatorVerb.CANCEL, OperatorVerb.REJECT):
        return None
    saga = await saga_of(visit.at, act.subject)
    if _is_stop(act):
        return ActionWording(does="Stop here", means=describe_stop(saga))
    if keeps_finished_calls(saga):
        return replace(_action_wording(act), means=KEEPS_FINISHED_CALLS)
    return None


async def _ruling_wording(visit: OperatorRequest, act: OperatorAct) -> ActionWording | None:
    """Describe a ruling by its verdict's effect, which depends on whether a lookup can check it."""
    at = visit.at
    review = (await find_review(at, act.subject)).review if act.verb == OperatorVerb.REVIEW_RULE else None
    if review is None or review.kind is ReviewKind.ORPHAN:
        return None
    case, verdict = await load_review_case(at.store, at.catalog, at.clock, review), json.loads(act.what)["verdict"]
    answer = next((each for each in answers_of(case) if each.verdict == verdict), None)
    if answer is None:
        return None
    return ActionWording(does=answer.label, means=ruling_consequence(case, verdict), is_warning=answer.is_unchecked)


async def perform_action(visit: OperatorRequest, form: Mapping[str, str]) -> str:
    """Apply a signed action at most once."""
    act = visit.session.asked.pop(visit.request.path_params["act_id"], None)
    if act is None:
        raise CommandFailed("unknown_act", "This action has expired or was already signed.")
    if await next_act_time_ms(visit.at, OperatorVerb(act.verb), act.subject, but=act.act_id) > act.at_ms:
        raise CommandFailed(
            "overtaken",
            "Nothing was changed: a newer action affects the same item. Go back and check its current state.",
        )
    signed = replace(act, signature=form.get("signature", ""))
    try:
        if act.verb == OperatorVerb.REPEAT:
            return await _submit_step_run(visit, signed)
        if act.verb == OperatorVerb.WITHDRAW:
            return await _submit_withdrawal(visit, signed)
        if act.verb == OperatorVerb.UNDO:
            return await submit_undo(visit, signed)
        if act.verb == OperatorVerb.REVOKE:
            return await submit_stop(visit, signed)
        if act.verb == OperatorVerb.ARTIFACT_ERASE:
            visit.session.told = await erase_signed(visit.at, signed)
            return _subject_path(act)
        await apply_signed_act(visit.at, signed)
    except CommandFailed:
        visit.session.store_unsigned_act(act)
        raise
    if _is_stop(act):
        visit.session.told = "The change is stopped. What is done stays."
        return _subject_path(act)
    if act.verb != OperatorVerb.REJECT:
        visit.session.told = _DONE[OperatorVerb(act.verb)]
        return _subject_path(act)
    view = await find_status(visit.at, act.subject)
    done = "Requested changes to" if _action_wording(act) is _REQUEST_CHANGES else "Rejected"
    visit.session.told = f"{done} {quoted_title(view)}."
    visit.session.remember_decision([act.subject])
    return await next_page(visit, act.subject)


async def _submit_step_run(visit: OperatorRequest, act: OperatorAct) -> str:
    accepted = await start_step_run(visit.at, act)
    started = "Run requested. Nothing is sent until it is approved."
    visit.session.told = "This run was already requested." if accepted.deduplicated else started
    return f"/commands/{accepted.command_id}"


async def _submit_withdrawal(visit: OperatorRequest, act: OperatorAct) -> str:
    accepted = await start_withdrawal(visit.at, act)
    started = "Withdrawal requested. The article stays public until it is approved."
    visit.session.told = "This withdrawal was already requested." if accepted.deduplicated else started
    return f"/commands/{accepted.command_id}"


async def approve(visit: OperatorRequest, form: Mapping[str, str]) -> str:
    """Record a signed approval, if any required code was typed and the request is still current."""
    return await page_after_approval(visit, await record_approval(visit, form, Selection(visit.at)))


async def record_approval(
    visit: OperatorRequest, form: Mapping[str, str], selection: Selection, beside: Beside | None = None
) -> approvals.RequestScreen:
    """Like `approve`, as the next proposal of a selection. `beside` is committed with the approval."""
    command_id = visit.request.path_params["command_id"]
    await _refuse_if_cancelled(visit, command_id)
    shown = await approvals.load_pending_approval(visit.at, command_id)
    if form.get("approval") != shown.approval.approval_id:
        raise CommandFailed(
            "asked_anew", "Nothing was approved: a newer approval request replaced this one. Reload the page."
        )
    if form.get("slug", "").strip().lower() not in (shown.confirmation, shown.slug.lower()):
        fix = f"type {shown.confirmation} to confirm" if shown.confirmation else "reload the page and try again"
        raise CommandFailed("not_confirmed", f"Nothing was approved: {fix}.")
    signature = form.get("signature", "")
    if reason := form.get("emergency", "")[:REASON_CHARS_MAX]:
        signature = emergency_signature(reason, signature)
    elif (run_at := form.get("run_at_ms", "")[:14]).isdecimal():
        signature = timed_signature(int(run_at), signature)
    decided = await selection.approve(shown, form.get("hash", ""), visit.operator, signature, beside)
    waiting = [] if decided.is_complete else [f"{decided.progress}: another person must also approve."]
    waiting += await approvals.remaining_blockers(visit.at, shown)
    visit.session.told = join_phrases([f"Approved {quoted_title(await find_status(visit.at, command_id))}.", *waiting])
    visit.session.remember_decision([shown.approval.root_id])
    return shown


async def page_after_approval(visit: OperatorRequest, shown: approvals.RequestScreen) -> str:
    """Return the path of the page that follows an approval."""
    if is_work_undo(shown.saga.root):  # its report matters more than the next proposal
        return f"/commands/{shown.approval.root_id}"
    return await next_page(visit, shown.approval.root_id)


async def _refuse_if_cancelled(visit: OperatorRequest, command_id: str) -> None:
    """Explain a cancellation that happened while the page was open."""
    saga = await visit.at.status.saga(command_id)
    if saga is None:
        return
    if cancellation := await visit.at.store.read(lambda conn: describe_cancellation(conn, saga.root)):
        message = f"Nothing was approved. This proposal was cancelled {cancellation.removesuffix('.')}."
        raise CommandFailed("not_awaiting_approval", message)


def approval_message(statement: bytes) -> str:
    """Return the encoded message that the browser signs to approve."""
    return base64url.encode(APPROVAL_DOMAIN + statement)


def console_advice(error: CommandFailed) -> str:
    """Return the error's advice without what applies only to the command line.

    If it has a command or an option that is not marked as `OffPage`, all of it is left out.
    """
    shown = [part for part in parts_of(error.fix) if not isinstance(part, OffPage)]
    own_words = " ".join(part for part in shown if not isinstance(part, Quotation))
    names_option = any(word.lstrip("(").startswith("--") for word in own_words.split())
    return "" if names_option or "`" in own_words else "".join(shown)


def _subject_path(act: OperatorAct) -> str:
    """Return the path of the page for the action's subject."""
    if agent := agent_named_by(act):
        return agent_path(agent)
    if act.verb in (OperatorVerb.REVIEW_TAKE, OperatorVerb.REVIEW_ASSIGN, OperatorVerb.REVIEW_RULE):
        return f"/reviews/{act.subject}"
    return "/freezes" if act.verb in (OperatorVerb.FREEZE_ON, OperatorVerb.FREEZE_OFF) else f"/commands/{act.subject}"


async def _describe_subject(visit: OperatorRequest, act: OperatorAct) -> str:
    """Describe the action's subject."""
    if agent := agent_named_by(act):
        return display_name(agent)
    if act.verb in (OperatorVerb.FREEZE_ON, OperatorVerb.FREEZE_OFF):
        return name_scope(visit.at, act.subject)
    command_id = act.subject
    if act.subject.startswith("rev_"):
        question = await find_review(visit.at, act.subject)
        if question.review.kind is ReviewKind.ORPHAN:
            return question.about
        command_id = question.review.root_id
    view = await visit.at.status.view(command_id)
    if view is None:
        raise CommandFailed("command_not_found", f"Command {command_id} was not found.")
    return view.short_title if view.site == "default" else f"{view.short_title} on {view.site}"


Deed = Callable[[OperatorRequest, Mapping[str, str]], Awaitable[str]]
DEEDS: Final[Mapping[str, Deed]] = MappingProxyType(
    {"/acts": prepare_action, "/sign/{act_id}": perform_action, "/approvals/{command_id}": approve}
)
"""Form handlers by route."""
