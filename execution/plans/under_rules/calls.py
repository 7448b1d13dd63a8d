"""Approves the calls of a plan that no person has signed, and verifies those approvals before each write.

The plan's start grants nothing. `execution.engine.approval.rule_approval` decides about each call as if it stood alone,
and this module only adds reasons to refuse: the plan was stopped, or the call is not the one that was previewed.
"""

from dataclasses import replace
from functools import partial
from typing import Final

from execution.admission.groups import StoredCall
from execution.core.agent_withdrawal import outlives_withdrawal
from execution.core.calls.refusals import CONTEXT_SWITCHED
from execution.core.calls.requests import SAME_VALUES_AS
from execution.core.command import Approval, SagaState, parse_params
from execution.core.next_action import Next
from execution.core.plans.groups import is_awaiting_restore_review, link_of, progress_of
from execution.core.unit_of_work import CommitUnit
from execution.engine.approval.proposed_state import ask_person
from execution.engine.approval.rule_approval import ForeseenCall, is_next_run, request_approval, verify_rule_approval
from execution.engine.hooks import Guard, RecordRequest
from execution.engine.leased_saga import LeasedSaga
from execution.plans.approval import (
    DIFFERS,
    PLAN_STOPPED,
    CallEvidence,
    call_problem,
    end_call,
    end_changed_call,
    follows_own_change,
    has_lost_switch,
    load_evidence,
    start_lapse_reason,
)
from execution.plans.late_writes import late_write_before
from execution.plans.preview import CHANGED
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.errors import CommandNotFound, FenceRefusalReason, FenceRefused

USES_RESULT: Final = "it takes a value from an earlier result"
SEVERAL_APPROVERS: Final = "several approvers are required"
_NOT_LISTED: Final = "it is not the call that its plan lists"


def no_rules_because(reason: str) -> str:
    """Return the sentence for a person who is asked instead."""
    return f"Approval rules do not apply, because {reason}."


def call_needs_person(call: LeasedSaga | ForeseenCall, stored: StoredCall, request: Approval) -> str | None:
    """Return why no rule may approve a call that a plan can make, but that its agent could not have sent alone."""
    if stored.uses:
        return USES_RESULT
    if parse_params(request.subject)["approvals"] > 1:
        return SEVERAL_APPROVERS
    root = call.saga.root
    # Admission lets a plan follow a call that failed or was undone. A single call needs the token's right for that.
    is_repeat = root.repeat_of is not None and not is_next_run(call)
    if (is_repeat or SAME_VALUES_AS in parse_params(root.params)) and not stored.proposer.may_repeat:
        return "the call was made before, and the token may not repeat a call"
    return None


async def approve_call_under_rules(drive: LeasedSaga, request: Approval, record: RecordRequest) -> Next:
    """Approve the call by a rule, or ask a person. The call ends if its plan has stopped or its object has changed."""

    def read_journal(conn: Connection) -> tuple[CallEvidence | None, str | None]:
        evidence = load_evidence(conn, drive.env.catalog, drive.saga)
        problem = _plan_problem(conn, drive.saga, drive.env.clock.now_ms())
        if problem is None and evidence is not None:
            problem = late_write_before(conn, evidence.group, evidence.link, drive.saga)
        return evidence, problem

    evidence, why = await drive.env.store.hot(read_journal)
    if why == PLAN_STOPPED:
        return await drive.commit(partial(end_call, "cancelled", None))
    if evidence is None:
        return await ask_person(drive, replace(request, reason=no_rules_because(_NOT_LISTED)), record)
    if has_lost_switch(drive, evidence):
        return await drive.commit(partial(end_call, "failed", CONTEXT_SWITCHED))

    # What the plan's preview could not foresee is no obstacle, because a rule judges the call's own preview.
    difference = call_problem(drive.env.catalog, evidence, drive.saga)
    if difference == CHANGED and not await follows_own_change(drive, evidence):
        return await drive.commit(partial(end_changed_call, request.command_id))
    if difference == DIFFERS:
        why = _NOT_LISTED

    why = why or call_needs_person(drive, evidence.call, request)
    if why is not None:
        return await ask_person(drive, replace(request, reason=no_rules_because(why)), record)
    return await request_approval(drive, request, record)


async def verify_call_under_rules(drive: LeasedSaga) -> tuple[str | None, Guard | None]:
    """Like `verify_rule_approval`, with a guard that also checks the plan."""
    approval_id, rule_guard = await verify_rule_approval(drive)
    if rule_guard is None:
        return None, None

    def guard(conn: Connection, unit: CommitUnit) -> None:
        rule_guard(conn, unit)
        if unit.fence is not None and unit.fence.approval_id != approval_id:
            return  # compensations, steps after the call's pivot and steps that a person approved outlive the plan
        why = _plan_problem(conn, drive.saga, drive.env.clock.now_ms())
        if why is not None:
            raise FenceRefused(FenceRefusalReason.APPROVAL_INVALID, (why,))

    return approval_id, guard


def _plan_problem(conn: Connection, call: SagaState, now_ms: int) -> str | None:
    """Return why the plan does not let a rule approve this call now, or None."""
    link = link_of(call.root)
    assert link is not None
    try:
        plan = registry.load_saga(conn, link.group_id)
    except CommandNotFound:  # only in an altered journal
        return _NOT_LISTED
    progress = progress_of(plan)
    if not progress.is_under_rules or progress.current != call.root.command_id:
        return _NOT_LISTED
    is_stopped = plan.root.ending is not None or plan.root.is_terminal
    if is_stopped and not outlives_withdrawal(plan.root, call):
        return PLAN_STOPPED
    if is_awaiting_restore_review(plan):
        return "the journal was restored"
    return start_lapse_reason(conn, plan, progress.approval_id, now_ms)
