"""Extends a group's approval to its calls and their undos, and verifies that again before each write.

A covered command gets an approval row of its own, which repeats the group's signatures. That row proves nothing, and
neither does the link to the group. Each fence follows the signatures to the group's signed text, from there by hash to
the call's document and preview, and compares those with the command. A command that is not covered asks a person.
"""

import hashlib
import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.admission.groups import StoredCall, argument_pointer
from execution.admission.history import load_object_history
from execution.catalog import Catalog, PreviousVersion
from execution.core.calls.attachments import SALT, SEALED, full_receipt, unsealed_plan
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.findings import texts_to_be_seen
from execution.core.calls.footprint import previewed_write
from execution.core.calls.order import outdated_by
from execution.core.calls.refusals import CONTEXT_SWITCHED
from execution.core.calls.unread import has_become_readable
from execution.core.command import Approval, SagaState, parse_params, parse_receipt
from execution.core.decisions.apply import record_message
from execution.core.decisions.schedules import signed_renewal_ms
from execution.core.events import FactType, canonical
from execution.core.next_action import Next
from execution.core.outcomes import CannotTell, Receipt
from execution.core.plans.groups import (
    APPROVAL_SUFFIX,
    GroupLink,
    Reversibility,
    is_awaiting_restore_review,
    link_of,
    progress_of,
    signed_call,
)
from execution.core.plans.references import without_referenced
from execution.core.plans.same_finding import covers_turn, is_provisional, replaces_unseen_object
from execution.core.root_kinds import Kind
from execution.core.states import ApprovalState, CommandKind
from execution.core.unit_of_work import CommitUnit, UnitOfWork
from execution.engine.approval.own_changes import find_own_change_in_plan
from execution.engine.approval.renewals import offer_renewal, with_renewal
from execution.engine.context_switches import has_lost_planned_switch
from execution.engine.hooks import Guard
from execution.engine.leased_saga import LeasedSaga
from execution.plans.late_writes import late_write_before
from execution.plans.preview import CHANGED, NOTHING_READ, Preview
from execution.policy.approvers import approval_problem, approvers_needed, is_withdrawn, matches_shown_text
from execution.policy.people import is_proposer
from execution.proposal import IntakeRefused
from execution.store.commands import registry
from execution.store.commands.groups import load_document
from execution.store.connection import Connection
from execution.store.errors import CommandNotFound, FenceRefusalReason, FenceRefused
from execution.store.incarnation import expiry_clock_ms

DIFFERS: Final = "it differs from what the approver of the plan saw"
_READ_DIFFERS: Final = "a check has read something else than the approver of the plan saw"
_NOT_FORESEEN: Final = "its effect depends on earlier calls, and is not what the plan's page could show"
_NOW_READABLE: Final = "Remit can now read what it replaces, which the plan's page could not show"
_UNSHOWN_WARNING: Final = "it has a warning that the plan's page did not show"
_OWN_CHANGE: Final = "another command has changed the same values since"
PLAN_STOPPED: Final = "the plan was stopped"
_DERIVED: Final = ("object_id", "title", "key_label")
"""The parameters that follow from the arguments and are never sent."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CallEvidence:
    """What the journal offers as proof that a command is covered.

    approval: the group's, with the signatures that started it.
    original, expected: for an undo, the command that it undoes and the frozen plan that such an undo has.
    """

    link: GroupLink
    group: SagaState
    approval: Approval
    call: StoredCall
    preview: Preview
    original: SagaState | None = None
    expected: Mapping[str, Any] | None = None


async def approve_by_group(
    drive: LeasedSaga, request: Approval, record: Callable[[UnitOfWork, Approval], None]
) -> Next:
    """Approve the command if its group's approval covers it. Otherwise ask a person, and record why."""

    def read_journal(conn: Connection) -> tuple[CallEvidence | None, str | None, str | None]:
        found = load_evidence(conn, drive.env.catalog, drive.saga)
        if found is None:
            return None, DIFFERS, None
        lapse = _lapse_reason(conn, found, drive.env.clock.now_ms())
        return found, lapse, late_write_before(conn, found.group, found.link, drive.saga)

    evidence, why, late_write = await drive.env.store.hot(read_journal)
    if why == PLAN_STOPPED:
        return await drive.commit(partial(end_call, "cancelled", None))
    if evidence is not None and has_lost_switch(drive, evidence):
        return await drive.commit(partial(end_call, "failed", CONTEXT_SWITCHED))
    if evidence is not None and why is None:
        why = _why_asked_again(drive.saga) or _coverage_problem(drive, evidence, request) or late_write
        if why is None:
            return await drive.commit(partial(_approve, evidence, request, record))
        if why == CHANGED and await follows_own_change(drive, evidence):
            why = _OWN_CHANGE
        if why == CHANGED:
            return await drive.commit(partial(end_changed_call, request.command_id))
    request = await offer_renewal(drive, request)
    reason = f"The plan's approval does not cover this call: {why}."
    return await drive.commit(lambda draft: record(draft, replace(request, reason=reason)))


def has_lost_switch(leased: LeasedSaga, evidence: CallEvidence) -> bool:
    link = evidence.link
    return not link.rollback and has_lost_planned_switch(leased.env.catalog, evidence.group, link.position, leased.saga)


def _why_asked_again(saga: SagaState) -> str | None:
    if outdated_by(saga):
        return _OWN_CHANGE
    if any(approval.reason == ErrorCode.CHOICE_NEEDED for approval in saga.approvals):
        return "triggers change values that the plan's page did not show"
    if saga.approvals:
        return "its own approval was withdrawn"
    return None


async def follows_own_change(leased: LeasedSaga, evidence: CallEvidence) -> bool:
    """Whether other commands are what has changed the call's objects since the plan's preview."""
    previewed = previewed_write(leased.saga)
    if previewed is None or evidence.link.rollback:
        return False
    signed = evidence.preview.receipts.get(previewed.gate.command_type)
    if signed is None:
        return False
    return await find_own_change_in_plan(leased.env, evidence.group, signed, previewed.result) is not None


async def verify_group_approval(drive: LeasedSaga) -> tuple[str | None, Guard | None]:
    """If the group's signatures cover the saga's first approval, return that approval's ID and the fence's guard."""
    approval = next(iter(drive.saga.approvals), None)
    if approval is None or not approval.approval_id.endswith(APPROVAL_SUFFIX) or not matches_shown_text(approval):
        return None, None
    evidence = await drive.env.store.read_for_fence(lambda conn: load_evidence(conn, drive.env.catalog, drive.saga))
    if evidence is None or approval.given != evidence.approval.given or _coverage_problem(drive, evidence, approval):
        return None, None
    return approval.approval_id, partial(_recheck_before_sending, drive, evidence, approval)


def end_call(ending: str, code: str | None, draft: UnitOfWork) -> None:
    if draft.root.ending is None:
        draft.note(draft.root.command_id, FactType.CANCEL_REQUESTED, {"code": code or ending, "by": "plan"})
        draft.set(draft.root.command_id, ending=ending, error_code=code)


def end_changed_call(gate_id: str, draft: UnitOfWork) -> None:
    """Pass on what a connector says has changed since the plan's preview."""
    for row in draft.saga.members:
        data = full_receipt(draft.saga, parse_receipt(row.receipt)).data if row.receipt else {}
        if difference := PreviewData.of(data).difference:
            record_message(draft, gate_id, CannotTell(code=CHANGED, message=difference), of_write=True)
    end_call("failed", CHANGED, draft)


def _approve(
    evidence: CallEvidence, request: Approval, record: Callable[[UnitOfWork, Approval], None], draft: UnitOfWork
) -> None:
    signed = evidence.approval
    approval = replace(
        with_renewal(request, signed_renewal_ms(signed)).with_signatures(signed.given),
        approval_id=request.approval_id + APPROVAL_SUFFIX,
        state=ApprovalState.APPROVED,
        decided_at_ms=draft.now_ms,
    )
    record(draft, approval)
    body = {
        "approval_id": approval.approval_id,
        "content_hash": approval.content_hash,
        "by": f"plan:{signed.root_id}",
        "signed_by": signed.decided_by,
        "plan_content_hash": signed.content_hash,
    }
    draft.note(request.command_id, FactType.APPROVED, body)


def planned_results(conn: Connection, root_id: str) -> Mapping[str, Receipt]:
    """Return what a plan's page showed for one of its calls, by gate."""
    root = registry.find(conn, root_id)
    link = None if root is None else link_of(root)
    if link is None:
        return {}
    try:
        group = registry.load_saga(conn, link.group_id)
        approval = next(each for each in group.approvals if each.approval_id == progress_of(group).approval_id)
        preview = load_document(conn, parse_params(approval.subject)["steps"][link.position - 1]["preview"])
    except CommandNotFound, StopIteration, LookupError, TypeError, ValueError:  # only in an altered journal
        return {}
    return Preview.of(preview).receipts if preview else {}


def load_evidence(conn: Connection, catalog: Catalog, saga: SagaState) -> CallEvidence | None:
    """Return None unless the group lists this command as the one whose turn it is."""
    link = link_of(saga.root)
    assert link is not None
    try:
        group = registry.load_saga(conn, link.group_id)
        progress = progress_of(group)
        approval = next(each for each in group.approvals if each.approval_id == progress.approval_id)
        subject, index = parse_params(approval.subject), link.position - 1
        call = load_document(conn, signed_call(subject, link.position)["sha256"])
        preview = load_document(conn, subject["steps"][index]["preview"])
        listed = progress.undos[link.position] if link.rollback else progress.calls[index]
        original = registry.load_saga(conn, progress.calls[index]) if link.rollback else None
        signed = approval.with_signatures(progress.signatures)
    except CommandNotFound, StopIteration, LookupError, TypeError, ValueError:  # only in an altered journal
        return None
    is_turn = link.rollback or (link.position == len(progress.calls) and not progress.undos)
    if not (group.kind is Kind.PLAN and index >= 0 and listed == saga.root.command_id and is_turn and call and preview):
        return None
    found = CallEvidence(link=link, group=group, approval=signed, call=StoredCall.of(call), preview=Preview.of(preview))
    if original is None:
        return found
    return replace(found, original=original, expected=_expected_undo(conn, catalog, found.call, original, saga))


def _expected_undo(
    conn: Connection, catalog: Catalog, call: StoredCall, original: SagaState, undo: SagaState
) -> Mapping[str, Any] | None:
    """Plan the undo again, as it was planned before it ran."""
    support = catalog.intents[call.proposal.intent].undo if call.proposal.intent in catalog.intents else None
    if support is None:
        return None
    try:
        proposal = replace(support.proposal(conn, original), repeat_of=undo.root.repeat_of)
        previous = load_object_history(conn, undo.root.tenant, undo.root.workflow_id).previous
        previous = PreviousVersion() if previous.command_id == undo.root.command_id else previous
        sha256 = hashlib.sha256(proposal.content or b"").hexdigest()
        intent = catalog.intents[proposal.intent]
        planned = intent.plan(proposal, sha256, previous).params
    except IntakeRefused:
        return None
    return planned if intent.definition.name == undo.root.command_type else None


def _coverage_problem(drive: LeasedSaga, evidence: CallEvidence, request: Approval) -> str | None:
    """Return why the group's signatures do not cover the command, or None."""
    saga, signed, approvers = drive.saga, evidence.approval, drive.env.approvers
    if approval_problem(signed, evidence.group, approvers) is not None:
        return "the plan's signatures are not valid"
    names = [name for name, _ in signed.given]
    asked = approvers_needed(replace(saga, approvals=(*saga.approvals, request)))
    needed = max(asked, drive.env.catalog.risk_minimum(saga.root).approvers_min)
    if (
        len(names) < needed
        or is_proposer(saga, names)
        or not all(approvers[n].covers_command(saga.root) for n in names)
    ):
        return "it needs other approvers than the plan had"
    intent = drive.env.catalog.intents.get(evidence.call.proposal.intent)
    if intent is None or intent.policy(evidence.call.params) != evidence.call.policy_hash:
        return "the configuration has changed since the plan was proposed"
    if evidence.original is None:
        why = call_problem(drive.env.catalog, evidence, saga)
    else:
        is_expected = evidence.expected is not None and has_same_values(frozen_values(saga), evidence.expected)
        is_undoable = evidence.preview.undo == Reversibility.UNDOABLE
        is_signed = call_problem(drive.env.catalog, evidence, evidence.original) is None
        why = None if is_expected and is_undoable and is_signed else DIFFERS
    support = drive.env.catalog.intents[drive.definition.intent].in_group
    return why or (support.needs_person(json.loads(request.subject)) if support else None)


def call_problem(catalog: Catalog, evidence: CallEvidence, saga: SagaState) -> str | None:
    """Compare a command with the signed call: its definition, its frozen plan and what its checks have read."""
    call, root = evidence.call, saga.root
    intent = catalog.intents.get(call.proposal.intent)
    if intent is None or (root.command_type, root.site) != (intent.definition.name, call.proposal.site):
        return DIFFERS
    if root.definition_version != call.params.get("definition", root.definition_version):
        return DIFFERS
    ours = frozen_values(saga)
    signed = dict(call.params)
    if call.uses:
        targets = [argument_pointer(root.command_type, use) for use in call.uses]
        for each in (ours, signed):
            each |= {**dict.fromkeys(_DERIVED), "arguments": without_referenced(each.get("arguments"), targets)}
    if intent.in_group is not None:
        for each in (ours, signed):
            each |= dict.fromkeys(intent.in_group.settled_at_turn)
    if not has_same_values(ours, signed):
        return DIFFERS
    gates = (row for row in saga.members if row.kind is CommandKind.GATE and row.receipt)
    read = {row.command_type: full_receipt(saga, parse_receipt(row.receipt or "")) for row in gates}
    is_high_risk = catalog.risk_minimum(root).risk == "high"
    for gate, shown in evidence.preview.receipts.items():
        if has_become_readable(shown.data, read.get(gate, NOTHING_READ).data):
            return _NOW_READABLE
        if not covers_turn(shown, read.get(gate, NOTHING_READ), is_high_risk=is_high_risk):
            if is_provisional(shown):
                return _NOT_FORESEEN
            # A diff means that the call would overwrite something else. Other values can depend on earlier calls.
            return _READ_DIFFERS if PreviewData.of(shown.data).diff is None else CHANGED
    unseen = [receipt for gate, receipt in read.items() if gate not in evidence.preview.results]
    return _unseen_problem(unseen, is_high_risk=is_high_risk)


def _unseen_problem(unseen: Sequence[Receipt], *, is_high_risk: bool) -> str | None:
    """Return why the results of checks that the plan's preview could not run need a person, or None."""
    if unseen and (is_high_risk or any(map(replaces_unseen_object, unseen))):
        return _READ_DIFFERS
    if any(texts_to_be_seen(PreviewData.of(receipt.data).findings_json) for receipt in unseen):
        return _UNSHOWN_WARNING
    return None


def frozen_values(saga: SagaState) -> dict[str, Any]:
    """Return the command's plan without what differs between two admissions of one proposal."""
    return {name: value for name, value in unsealed_plan(saga).items() if name not in (SALT, SEALED)}


def has_same_values(first: Mapping[str, Any], second: Mapping[str, Any]) -> bool:
    """Compare as JSON, in which true and 1 differ."""
    return canonical(first) == canonical(second)


def _lapse_reason(conn: Connection, evidence: CallEvidence, now_ms: int) -> str | None:
    """Return why the group may start no further call. Like a compensation, an undo outlives the approval."""
    if evidence.link.rollback:
        return None
    group = evidence.group
    if group.root.ending is not None or group.root.is_terminal:
        return PLAN_STOPPED
    return start_lapse_reason(conn, group, evidence.approval.approval_id, now_ms)


def start_lapse_reason(conn: Connection, group: SagaState, approval_id: str, now_ms: int) -> str | None:
    """Return why the approval that started the group is no longer in force."""
    approval = group.approval_pending_or_given()
    if approval is None or approval.approval_id != approval_id or is_withdrawn(conn, approval):
        return "the plan's approval was withdrawn"
    return "the plan's approval has expired" if approval.expires_at_ms <= expiry_clock_ms(conn, now_ms) else None


def _recheck_before_sending(
    drive: LeasedSaga, evidence: CallEvidence, approval: Approval, conn: Connection, unit: CommitUnit
) -> None:
    if unit.fence is not None and unit.fence.approval_id != approval.approval_id:
        return  # compensations, steps after the call's pivot and steps that a person approved outlive the group's
    if not evidence.link.rollback:
        evidence = replace(evidence, group=registry.load_saga(conn, evidence.link.group_id))
        if is_awaiting_restore_review(evidence.group):  # the call normally waits for that at its turn
            raise FenceRefused(FenceRefusalReason.APPROVAL_INVALID, ("the journal was restored",))
    why = _lapse_reason(conn, evidence, drive.env.clock.now_ms())
    if why or is_withdrawn(conn, approval):
        raise FenceRefused(FenceRefusalReason.APPROVAL_INVALID, (why or "taken_back",))
