"""Loads a pending approval request, and records a signed approval.

The subject comes from the journal: what will be sent, where, and how the site rendered the draft. The signed statement
names one request and one hash. Its signature is verified against the configured public key before anything is written.
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from _remit.error_codes import ErrorCode
from capabilities import base64url
from capabilities.issuer import RiskClass
from capabilities.keys import OperatorKey, sign_approval
from execution.admin.operations import Beside, OperationRefused, _pending_approval
from execution.admission.undeclared import undeclared_arguments
from execution.articles.status.kept_drafts import earlier_kept_drafts
from execution.core.calls.attachments import full_subject
from execution.core.calls.order import held_after
from execution.core.calls.requests import SAME_VALUES_AS, VALUES_KEYS
from execution.core.calls.risk_kinds import Risk, RiskKind, risks_of_kind
from execution.core.command import Approval, SagaState, parse_params
from execution.core.plans.selection import SELECTION, SORTING
from execution.core.principals import PERSON
from execution.core.root_kinds import Kind, Role
from execution.core.run_time import run_time_ms, split_run_time, timed_signature
from execution.core.states import ApprovalState
from execution.engine.approval.reauthorization import load_authorizations
from execution.policy.approvers import approval_statement, without_lapsed_signatures
from execution.policy.emergency import split_signature
from execution.policy.permissions import OWN_CHANGE
from execution.proposal import ApprovalView
from execution.store.access import authority, changes
from execution.store.approvals import emergencies
from execution.store.batches.jobs import PrefetchingWork
from execution.store.batches.lockstep import read_each
from execution.store.commands import registry
from execution.store.commands.groups import load_document
from execution.store.connection import Connection
from execution.store.objects.same_object import Unfinished, load_unfinished
from execution.store.objects.same_values import unknown_with_same_values
from execution.store.objects.stopped import repeated_steps
from execution.store.reads.rechecks import find_recheck
from execution.text.phrases import Timestamp, phrase
from execution.views.deadline import approve_by_ms
from execution.views.plans.groups import load_group
from execution.views.status import approval_view
from server.configuration.loader import load_config
from server.configuration.removed_people import remembered
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode
from server.gateway.results import format_time
from server.operations.access.freeze_scopes import freeze_windows
from server.operations.access.operation_errors import explain_refusals
from server.operations.approvals.articles.article_screen import ApprovalScreen
from server.operations.approvals.articles.draft_check import read_draft_notice, refuse_if_draft_blocks
from server.operations.approvals.articles.live_article import read_live_article, read_referenced_text, with_revision
from server.operations.approvals.blockers import blockers_of, read_authorization_problem
from server.operations.approvals.call_screen import CustomApprovalScreen
from server.operations.approvals.fields import FOR_MACHINES, SHOWN_SEPARATELY, field_label
from server.operations.approvals.notes import approval_notes
from server.operations.approvals.plan_screen import PlanApprovalScreen
from server.operations.approvals.recent_calls import (
    RECENT_CALLS_MAX,
    RECENT_MS,
    each_with_recent_calls,
    with_recent_calls,
)
from server.operations.approvals.related_requests import same_values_caution
from server.operations.approvals.request import LiveArticle, RequestScreen
from server.operations.approvals.run_time import check_run_time, kept_run_time_ms
from server.operations.approvals.search_cautions import search_cautions
from server.operations.approvals.undo_outlook import with_undo_outlook
from server.permissions.approving import still_approves, whom_to_ask
from server.permissions.operators import _check_key_approves, approvers_of, check_role
from server.runtime.installation import Installation

__all__ = [
    "FOR_MACHINES",
    "RECENT_CALLS_MAX",
    "RECENT_MS",
    "SHOWN_SEPARATELY",
    "ApprovalScreen",
    "CustomApprovalScreen",
    "LiveArticle",
    "RequestScreen",
    "approve",
    "explain_refusals",
    "field_label",
    "freeze_delay",
    "load_last_request",
    "load_pending_approval",
    "read_pending_approvals",
    "remaining_blockers",
    "sign_with_local_key",
    "statement_to_sign",
]


def freeze_delay(at: Installation, shown: RequestScreen) -> str | None:
    """Return the end of the freeze window that would delay the command if it were approved now."""
    root = shown.saga.root
    windows = freeze_windows(at, shown.saga)
    earliest_run_ms = max(at.clock.now_ms(), root.not_before_ms or 0)
    freeze = windows.active_freeze(earliest_run_ms)
    return freeze.until_local if freeze else None


async def remaining_blockers(at: Installation, shown: RequestScreen) -> list[str]:
    """Describe everything that blocks or delays the command once it is approved."""
    blockers = list(await blockers_of(at, shown.saga))
    # The saga is loaded again, because the signature that was just added may have chosen a time to run.
    saga = await at.status.saga(shown.approval.root_id) or shown.saga
    scheduled_ms = saga.root.not_before_ms or run_time_ms(saga.approvals[-1]) or 0
    if scheduled_ms > at.clock.now_ms():
        blockers.append(phrase("The change is scheduled for {time}.", time=Timestamp(format_time(scheduled_ms))))
    frozen_until = freeze_delay(at, shown)
    if frozen_until:
        blockers.append(phrase("A freeze window delays the change until {time}.", time=Timestamp(frozen_until)))
    return blockers


async def load_pending_approval(at: Installation, command_id: str) -> RequestScreen:
    """Load a command's pending approval request, from one snapshot. Raises CommandFailed.

    A list uses `read_pending_approvals`.
    """

    def prefetch(conn: Connection) -> None:
        registry.find(conn, command_id)
        authority.find_grant(conn, command_id)
        load_authorizations(conn, command_id, 0)
        find_recheck(conn, command_id, 0)
        registry.load_saga(conn, command_id)  # last, because a rehearsal ends when it finds no saga

    def read_journal(conn: Connection) -> RequestScreen:
        screen = _with_advice(at, conn, _read_pending(at, conn, command_id), None)
        return with_recent_calls(at, conn, _with_risks_of_edits(at, conn, screen))

    async with explain_refusals():
        return await at.store.read(PrefetchingWork(read_journal, prefetch, reads_more=True))


def read_pending_approvals(at: Installation, conn: Connection, command_ids: Sequence[str]) -> list[RequestScreen]:
    """Like `load_pending_approval` for a list. It omits a request that was decided or cannot be shown."""

    def read_if_pending(conn: Connection, command_id: str) -> RequestScreen | None:
        try:
            return _read_pending(at, conn, command_id)
        except OperationRefused, CommandFailed:
            return None

    pending = [screen for screen in read_each(conn, command_ids, read_if_pending) if screen is not None]
    if not pending:
        return []
    unfinished = load_unfinished(conn, at.tenant)
    advised = read_each(conn, pending, lambda conn, screen: _with_advice(at, conn, screen, unfinished))
    return each_with_recent_calls(at, conn, advised)


def _read_pending(at: Installation, conn: Connection, command_id: str) -> RequestScreen:
    command = registry.find(conn, command_id)
    if command is None:
        raise OperationRefused("unknown_command")
    saga = without_lapsed_signatures(registry.load_saga(conn, command.root_id), partial(still_approves, at.config))
    approval = _pending_approval(saga)
    subject = full_subject(saga, approval)
    # Nobody may sign a request that cannot be shown in full.
    if subject is None:
        raise _missing_arguments_error(command_id)
    screen = _read_screen(at, conn, saga, approval, subject)
    if isinstance(screen, PlanApprovalScreen) and not screen.group.complete:
        raise _missing_arguments_error(command_id)
    if any(load_document(conn, subject[name]) is None for name in (SELECTION, SORTING) if name in subject):
        raise _missing_arguments_error(command_id)
    return screen


def _with_advice(
    at: Installation, conn: Connection, screen: RequestScreen, unfinished: Unfinished | None
) -> RequestScreen:
    """Add what helps the approver to decide, and is not part of what they sign."""
    saga = screen.saga
    # The queries that every kind of request makes come first, so that the requests of a list make them together.
    screen = replace(
        screen,
        high_risk=_is_high_risk(at, conn, saga),
        approve_by_ms=approve_by_ms(conn, saga, screen.approval),
        unauthorized=read_authorization_problem(at, conn, saga, screen),
        notes=approval_notes(conn, saga, at.clock.now_ms(), at.config, unfinished),
        held_after=held_after(saga),
        repeated_steps=repeated_steps(conn, saga),
        kept_run_time_ms=kept_run_time_ms(saga, at.clock.now_ms()),
        undeclared=undeclared_arguments(saga, at.catalog),
        step_conditions=at.catalog.step_conditions(saga.root),
    )
    if SAME_VALUES_AS in screen.subject:
        screen = replace(screen, same_values=same_values_caution(conn, saga))
    if screen.writes_post:
        draft = read_draft_notice(conn, saga, at.clock.now_ms())
        screen = replace(screen, draft=draft, kept_drafts=earlier_kept_drafts(conn, saga.root))
    risks = _unsigned_risks(at, conn, screen)
    return with_undo_outlook(at, replace(screen, unsigned_risks=tuple(risks)))


def _unsigned_risks(at: Installation, conn: Connection, screen: RequestScreen) -> list[Risk]:
    """Return the risks that only the journal can tell."""
    risks = []
    if _concerns_copies(at, screen):
        from server.operations.approvals.step_cautions import step_cautions  # most sites have no added steps

        risks += step_cautions(conn, at.catalog, screen)
    if screen.writes_post:
        risks += _correction_risks(at, conn, screen)
    if any(server.has_session for server in at.catalog.servers.values()):
        from server.operations.approvals.restarts import restart_risks  # only homes with such a server load it

        risks += restart_risks(at, conn, screen)
    return risks + search_cautions(conn, at.catalog, screen)


def _correction_risks(at: Installation, conn: Connection, screen: RequestScreen) -> list[Risk]:
    """Return the risks that follow from people's changes to an article's draft or to its earlier versions."""
    saga = screen.saga
    has_earlier = saga.root.object_version > 1 and not saga.root.is_undo
    if not has_earlier and "revision" not in screen.subject:
        return []
    from server.operations.approvals.articles.editor_changes import (
        new_shortcodes,
        outdated_structured_data,
        read_editor_changes,
        unapplied_changes,
    )
    from server.operations.approvals.articles.reverted_changes import reverted_changes

    changes = read_editor_changes(at, conn, saga)
    return [
        *risks_of_kind(RiskKind.NOT_APPLIED, unapplied_changes(saga)),
        *risks_of_kind(RiskKind.CONTENT, new_shortcodes(changes)),
        *risks_of_kind(RiskKind.REVERTED, reverted_changes(at, conn, screen) if has_earlier else []),
        *risks_of_kind(RiskKind.OUTDATED_DATA, outdated_structured_data(changes, screen.proposed)),
    ]


def _concerns_copies(at: Installation, screen: RequestScreen) -> bool:
    """Whether the request is an added step, or may change an article that has been sent elsewhere."""
    root = screen.saga.root
    if root.role is Role.ADDED_STEP or root.saga_kind is Kind.STEP_RUN or screen.action == "withdraw":
        return True
    return bool(at.catalog.added_steps.by_site) and (root.saga_kind.writes_article or root.saga_kind is Kind.PLAN)


def _with_risks_of_edits(at: Installation, conn: Connection, screen: RequestScreen) -> RequestScreen:
    """No list offers a plan, so only its own page needs these comparisons."""
    if not isinstance(screen, PlanApprovalScreen) or not screen.post_edits():
        return screen
    from server.operations.approvals.planned_edits import risks_of_edits

    return replace(screen, unsigned_risks=(*screen.unsigned_risks, *risks_of_edits(at, conn, screen)))


def _missing_arguments_error(command_id: str) -> CommandFailed:
    message = f"The arguments of {command_id} were erased or are damaged, so it cannot be approved."
    return CommandFailed(ErrorCode.ARTIFACT_MISSING, message, f"Cancel it with `remit cancel {command_id}`.")


async def load_last_request(at: Installation, saga: SagaState) -> RequestScreen | None:
    """Load what a command's latest request showed, or None if there was none or its values were erased."""
    if not saga.approvals:
        return None
    approval = saga.approvals[-1]
    subject = full_subject(saga, approval)
    if subject is None:
        return None
    return await at.store.read(lambda conn: _read_screen(at, conn, saga, approval, subject))


def _read_screen(
    installation: Installation, conn: Connection, saga: SagaState, approval: Approval, subject: dict[str, Any]
) -> RequestScreen:
    """Load the content that the signature covers, as the screen of a plan, a call or a built-in intent."""
    subject = with_revision(subject)
    plan = None
    if saga.kind is Kind.PLAN:
        plan = load_group(conn, saga, catalog=installation.catalog)
    proposed = read_referenced_text(conn, subject.get("content_ref"))
    live = None
    if approval.state is ApprovalState.PENDING:
        live = read_live_article(installation, conn, saga, subject)

    if plan is not None:
        return PlanApprovalScreen(
            approval=approval, subject=subject, proposed=proposed, live=live, saga=saga, group=plan
        )
    if "arguments" not in subject:
        return ApprovalScreen(approval=approval, subject=subject, proposed=proposed, live=live, saga=saga)
    call = CustomApprovalScreen(approval=approval, subject=subject, proposed=proposed, live=live, saga=saga)
    articles = [*call.html_arguments(), *[read_referenced_text(conn, ref) for ref in call.articles_read()]]
    return replace(call, proposed="<hr>".join(articles)) if articles else call


def _is_high_risk(installation: Installation, conn: Connection, saga: SagaState) -> bool:
    """Whether the configuration or the token's decision classes the command as high-risk."""
    decision = authority.find_decision(conn, saga.root.decision_id)
    configured_risk = installation.catalog.risk_minimum(saga.root).risk
    decision_risk = decision.risk_class if decision else None
    return RiskClass.HIGH in (configured_risk, decision_risk)


def statement_to_sign(shown: RequestScreen, name: str, *, run_at_ms: int | None = None) -> bytes:
    """Return the bytes that an operator signs to approve."""
    return approval_statement(shown.approval, PERSON + name, run_at_ms=run_at_ms)


def sign_with_local_key(shown: RequestScreen, key: OperatorKey, *, run_at_ms: int | None = None) -> str:
    """Sign the approval with a local key."""
    statement = statement_to_sign(shown, key.name, run_at_ms=run_at_ms)
    signature = base64url.encode(sign_approval(key, statement))
    if run_at_ms is None:
        return signature
    return timed_signature(run_at_ms, signature)


async def approve(
    at: Installation,
    shown: RequestScreen,
    content_hash: str,
    name: str,
    signature: str,
    *,
    after: str | None = None,
    beside: Beside | None = None,
) -> ApprovalView:
    """Verify and record the approval that the operator `name` has signed. Raises CommandFailed.

    `beside` is committed with the approval, or not at all.
    """
    # The configuration is read again, so that adding or removing an operator takes effect without a restart.
    settings = load_config(at.config.home).settings
    if name not in settings.operator:
        fix = f"Add [operator.{name}] with the public key to remit.toml, or use a configured operator's key."
        if name in remembered(at.config.home).by_name:
            fix = f"{name} was removed, whatever remit.toml says. An administrator can invite them again."
        raise CommandFailed("unknown_operator", f"No operator {name} is configured.", fix, ExitCode.AUTH)
    check_role(settings, name, OperatorVerb.APPROVE)
    emergency_reason, bare_signature = split_signature(signature)
    run_at_ms, bare_signature = split_run_time(bare_signature)
    if run_at_ms is not None:
        check_run_time(at, shown, run_at_ms)
    _check_key_approves(settings, name, bare_signature)
    await _check_same_call_is_settled(at, shown.saga)
    if shown.draft and shown.draft.blocks_approval:
        await refuse_if_draft_blocks(at, shown.saga, PERSON + name)
    writes = [beside] if beside else []
    if emergency_reason:
        # This commits with the approval, so a crash cannot leave an emergency approval without its review.
        writes.append(partial(_record_emergency, at, shown.approval.root_id, name, emergency_reason))
    try:
        async with explain_refusals():
            approval = await at.operations().approve(
                shown.approval.root_id,
                content_hash=content_hash,
                operator=PERSON + name,
                signature=signature,
                approvers=approvers_of(settings),
                after=after,
                beside=partial(_write_each, writes) if writes else None,
            )
    except CommandFailed as error:
        if error.code in OWN_CHANGE:
            error.fix = whom_to_ask(settings, shown.saga)
        raise
    return approval_view(replace(shown.saga, approvals=(approval,)))


def _write_each(writes: Sequence[Beside], conn: Connection) -> None:
    for write in writes:
        write(conn)


async def _check_same_call_is_settled(at: Installation, saga: SagaState) -> None:
    """A new request ID may be a retry, and nobody can judge that while the first call's outcome is unknown."""
    if VALUES_KEYS not in parse_params(saga.root.params):
        return
    unknown_id = await at.store.read(lambda conn: unknown_with_same_values(conn, saga.root, at.clock.now_ms()))
    if unknown_id is not None:
        message = f"This cannot be approved yet: {unknown_id} made the same call, and its outcome is unknown."
        raise CommandFailed(ErrorCode.NOT_REPEATABLE_YET, message, f"Settle that first. See `remit why {unknown_id}`.")


def _record_emergency(installation: Installation, root_id: str, name: str, reason: str, conn: Connection) -> None:
    """Open a colleague's review of an emergency approval, and add the approval to the audit trail."""
    act_id = installation.ids.new("act")
    now_ms = installation.clock.now_ms()
    emergency = emergencies.EmergencyApproval(
        emergency_id=act_id, root_id=root_id, person=name, reason=reason, at_ms=now_ms
    )
    emergencies.add(conn, emergency)
    change = changes.AccessChange(
        change_id=act_id,
        by=PERSON + name,
        action="emergency approve",
        subject=name,
        details=f"approved their own command {root_id}",
        reason=reason,
        at_ms=now_ms,
    )
    changes.record(conn, change)
