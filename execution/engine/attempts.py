"""Performs one attempt of a step: look up, connect, fence, send, and record the response.

The fence is the transaction that journals an attempt before its request is sent. Two guarantees rest on it.

A crash cannot repeat a write:

* Before the fence, the step is DISPATCHING and this attempt has sent nothing. The next worker starts it again.
* After the fence, the step is RUNNING and the attempt is open, which means that it may have taken effect. The next
  worker treats the outcome as unknown, and `reconciliation` finds out what happened before anything is resent.
* A worker that only stalled cannot commit a fence once another has taken its lease. If it stalled after its fence, it
  finds its send budget spent and sends nothing.

This assumes that the system keeps its declared time limits, and that its lookup and any operator's ruling are right.

A revoked token cannot finish a write: every attempt, including a retry, needs a fence of its own, and the store checks
revocations, freezes, the grant and the approval in that transaction (`execution.store.commands.units`). A request
whose fence committed before the revocation is not recalled. `_build_fence` lists the writes that are exempt.
"""

import logging
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.attempt_evidence import REBASED, RULED_PRESENT, landed_receipt
from execution.core.calls.attachments import AttachmentKind
from execution.core.calls.batches import reported_progress, since_last_batch
from execution.core.calls.late_pivots import LANDED_LATE
from execution.core.calls.order import SHIFTED_BY
from execution.core.calls.risks import NEW_RISK
from execution.core.calls.unread import NOW_READABLE
from execution.core.command import Attempt, SagaState
from execution.core.decisions import decide
from execution.core.decisions.apply import (
    RULED_ABSENT,
    apply_decision,
    gate_of,
    is_aborting,
    lookup_event_body,
    record_message,
    resend_policy,
    settle_attempt,
    settle_found_attempt,
    step_of,
)
from execution.core.decisions.batches import queue_next_batch, record_batch
from execution.core.decisions.decide import StepDecision
from execution.core.decisions.outage import is_outage, is_unavailable
from execution.core.decisions.progress import missed_schedule
from execution.core.decisions.stale_approvals import is_untouched
from execution.core.definition import Action, Forward
from execution.core.events import FactType
from execution.core.next_action import Next
from execution.core.outcomes import (
    CannotTell,
    Failed,
    FailureClass,
    Foreign,
    LookupResult,
    Lost,
    Pending,
    Present,
    Refused,
    Unsent,
    WriteOutcome,
)
from execution.core.quiescence import SEND_BUDGET_S, parse_terms, serialize_terms, visibility_delay_s
from execution.core.request import Prepared, checks_send_budget, measured_deadline_s, readings_before, reports_writes
from execution.core.root_kinds import Role
from execution.core.states import AttemptCause, AttemptSettlement, Blocker, EffectClass, Phase, ResendPolicy, State
from execution.core.stop_here import awaits_ruling_on_withdrawal
from execution.core.transitions import Trigger
from execution.core.unit_of_work import Authorization, Fence, UnitOfWork
from execution.engine.approval.cumulative_effects import with_recorded_effects
from execution.engine.approval.own_changes import preview_after_own_change
from execution.engine.approval.reauthorization import overriding_authorization
from execution.engine.approval.renewals import renewed_until_ms, should_ask_again
from execution.engine.approval.revisions import void_if_revised
from execution.engine.approval.rule_approval import verify_rule_approval
from execution.engine.approval.two_approvers import check_second_approver, with_deletion_limit
from execution.engine.approval.undo_authority import has_persons_authority
from execution.engine.approval.undo_choices import ask_for_choice, can_ask_for_choice
from execution.engine.approval.write_limits import OutsideAccess, command_limit_problem
from execution.engine.conflict_diff import conflict_facts, with_facts
from execution.engine.context_switches import end_waiting_for_write
from execution.engine.exclusive import ask_again_if_changed, wait_for_target
from execution.engine.gates import check_approval_not_withdrawn, handle_fence_refusal
from execution.engine.hooks import ApprovalCheck
from execution.engine.late_pivots import (
    is_late_pivot,
    is_made_by_late_pivot,
    look_up_failed_pivot,
    record_pivot_lookup,
)
from execution.engine.late_results import await_late_response, current_attempt, record_late_result
from execution.engine.leased_saga import LeasedSaga, LeaseLost, WorkerContext
from execution.engine.long_previews import run_preview
from execution.engine.rulings import check_removal
from execution.engine.stale_approvals import return_for_approval, void_if_stale, void_stale_approval
from execution.engine.turns import Turn, TurnLost, check_turn, was_overtaken, yield_turn
from execution.policy.approvers import check_approval
from execution.policy.fence import fence_for, was_scheduled_or_frozen
from execution.policy.schedules import approved_until_ms
from execution.policy.signed_undos import without_agents_access
from execution.ports import Clock, Ports
from execution.store.batches.jobs import PrefetchingWork
from execution.store.errors import FenceRefusalReason, FenceRefused, LocksHeld, StoreError, UnknownCommit
from execution.store.fleet.outages import has_lost_write
from execution.store.incarnation import current_incarnation, record_position, send_permit, wait_for_permit

_LOG: Final = logging.getLogger("remit.attempting")


class SagaAborted(Exception):
    """The saga was aborted or its approval withdrawn before this fence, so the request must not be sent."""


class LateResultArrived(Exception):
    """The result of an earlier attempt arrived before this fence, so the request must be chosen again."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PreSendLookup:
    """The lookup before a send. It is journaled with the next commit."""

    body: dict[str, Any]
    sighting: LookupResult


@dataclass(frozen=True, slots=True, kw_only=True)
class Timestamp:
    """An instant on both the wall clock and the boot clock."""

    wall_ms: int
    boot_s: float

    @staticmethod
    def of(clock: Clock) -> Timestamp:
        """Return the current instant."""
        return Timestamp(wall_ms=clock.now_ms(), boot_s=clock.boot_s())

    def elapsed_s(self, clock: Clock) -> float:
        """Return the seconds elapsed by whichever clock shows more, so that one wrong clock cannot permit a send."""
        by_wall_clock_s = (clock.now_ms() - self.wall_ms) / 1000.0
        by_boot_clock_s = clock.boot_s() - self.boot_s
        return max(by_wall_clock_s, by_boot_clock_s)


class SendBudget:
    """Tracks whether bytes were written within the time that the request declares."""

    def __init__(self, clock: Clock, stamp: Timestamp, budget_s: float) -> None:
        self._clock = clock
        self._stamp = stamp
        self._budget_s = budget_s
        self.late_s: float | None = None

    def note(self) -> None:
        """Record that bytes were just written."""
        elapsed_s = self._stamp.elapsed_s(self._clock)
        if elapsed_s > self._budget_s:
            self.late_s = elapsed_s

    def may_still_write(self) -> bool:
        """Whether more bytes may be written."""
        return self._stamp.elapsed_s(self._clock) <= self._budget_s


async def execute(drive: LeasedSaga, command_id: str) -> Next:
    """Attempt a DISPATCHING step of the leased saga `drive`, or record why it could not be attempted."""
    if _choose_request(drive, command_id) is None:
        return await _record_decision(drive, command_id, _reconcile_again("receipt_on_record"), None)

    next_action = await void_if_stale(drive, command_id)
    if next_action is not None:
        return next_action

    async with drive.throttle_permit(command_id, urgent=False):
        # This comes first, because a write that the journal has lost would look like a person's revision.
        await _wait_for_send_permit(drive)
        next_action = await void_if_revised(drive, command_id)
        if next_action is not None:
            return next_action
        next_action = await _decide_condition(drive, command_id)
        if next_action is not None:
            return next_action
        return await _prepare_and_send(drive, command_id)


async def _decide_condition(leased: LeasedSaga, command_id: str) -> Next | None:
    """Test the step's condition, if it has one. Return None if the step runs."""
    row = leased.saga.member(command_id)
    condition = step_of(leased.definition, leased.saga, row).condition
    if condition is None or row.compensates is not None:
        return None
    from execution.engine.conditions import skip_unless_condition_holds  # few steps have one

    # The decision is final, so it must not rest on what the command ahead is about to change.
    not_running = await wait_for_target(leased, command_id) or await skip_unless_condition_holds(leased, command_id)
    if isinstance(not_running, CannotTell):
        return await _record_failed_read(leased, command_id, not_running)
    return not_running


async def _wait_for_send_permit(leased: LeasedSaga) -> None:
    """Wait while the store is unsure that the journal is complete. A failover may have lost committed attempts."""
    if send_permit(leased.env.store) is None:
        await leased.with_heartbeat(wait_for_permit(leased.env.store))


async def _prepare_and_send(leased: LeasedSaga, command_id: str) -> Next:
    """Build the request and attempt it. The loop repeats only after a pass that sent nothing."""
    env = leased.env
    action = leased.action(command_id)
    for _ in range(env.settings.refences_max):
        await _wait_for_send_permit(leased)
        # Each pass chooses again, because the receipt of an earlier attempt can arrive at any time.
        is_repair = _has_landed(leased.saga, command_id)
        build_request = _choose_request(leased, command_id)
        if build_request is None:
            return await _record_decision(leased, command_id, _reconcile_again("receipt_on_record"), None)

        turn = await check_turn(env, leased.saga)
        next_action = await _renew_outdated_preview(leased, command_id, turn)
        if next_action is not None:
            return next_action
        if not turn.is_now:
            return await yield_turn(leased, command_id, turn)

        if await is_made_by_late_pivot(leased, command_id):
            refusal = Refused(failure=FailureClass.BUSINESS, code="already_done")
            return await _record_unsent(leased, command_id, refusal, None)
        next_action = await _recheck_pivot(leased, command_id)
        if next_action is not None:
            return next_action

        probe_failure = await _probe_before_write(leased, command_id, action)
        if probe_failure is not None:
            leased.report_to_throttle(command_id, probe_failure)
            return await _record_unsent(leased, command_id, probe_failure, None)

        preparing = env.performer.prepare(build_request, leased.context(command_id))
        prepared = await run_preview(leased, command_id, preparing)
        if isinstance(prepared, Refused):
            if await was_overtaken(env, leased.saga.root, turn):
                continue  # the comparison may have seen that write
            return await _record_unprepared(leased, command_id, prepared)

        try:
            if not await end_waiting_for_write(env, leased.saga.root):
                continue
            next_action = await _run_attempt(leased, command_id, action, prepared, turn, is_repair=is_repair)
        finally:
            await env.performer.close(prepared)
        if next_action is not None:
            return next_action
    return await _record_unsent(leased, command_id, Unsent(code=ErrorCode.SEND_BUDGET), None)


async def _record_unprepared(leased: LeasedSaga, command_id: str, refusal: Refused) -> Next:
    """Record that the request could not be built, or ask for a new approval if its guard wants one."""
    if refusal.code.startswith(SHIFTED_BY):
        return await return_for_approval(leased, command_id, refusal.code, SHIFTED_BY.rstrip(":"))
    # After a write the preview cannot be replaced, so asking again would show nothing new.
    if refusal.code in (NEW_RISK, NOW_READABLE) and is_untouched(leased.saga):
        return await return_for_approval(leased, command_id, refusal.code, refusal.code)
    if refusal.failure in (FailureClass.BUSINESS, FailureClass.CONFLICT):
        asked_again = await ask_again_if_changed(leased, command_id)
        if isinstance(asked_again, CannotTell):
            return await _record_failed_read(leased, command_id, asked_again)
        if asked_again is not None:
            return asked_again
    # Any other refusal concerns only this command, and must not pause the whole system.
    if refusal.retry_after_s is not None or is_unavailable(refusal.code):
        leased.report_to_throttle(command_id, refusal)
    return await _record_unsent(leased, command_id, refusal, None)


async def _renew_outdated_preview(leased: LeasedSaga, command_id: str, turn: Turn) -> Next | None:
    """Ask for approval of a new preview if other commands have changed the objects. Return None to go on.

    A call that is held because of its selection gets here too, so that it does not return with an outdated preview.
    """
    if turn.line.ahead or not turn.follows_other_write:
        return None
    renewed = await preview_after_own_change(leased, command_id)
    if isinstance(renewed, Refused):
        return await _record_unsent(leased, command_id, renewed, None)
    if not isinstance(renewed, CannotTell):
        return renewed
    return await _record_failed_read(leased, command_id, renewed)


async def _record_failed_read(leased: LeasedSaga, command_id: str, read: CannotTell) -> Next:
    """Record that a read before the write has failed, so that the step is tried again."""
    failure = Refused(
        failure=FailureClass.TRANSIENT,
        code=read.code,
        retry_after_s=read.retry_after_s,
        message=read.message,
        for_operator=read.for_operator,
    )
    if is_unavailable(failure.code):
        leased.report_to_throttle(command_id, failure)
    return await _record_unsent(leased, command_id, failure, None)


async def _probe_before_write(leased: LeasedSaga, command_id: str, action: Action[Ports]) -> Refused | None:
    """After a failure, test the system with a read instead of risking this write. Return the reason to hold it back.

    The journal is consulted as well as the throttle, because another worker may have lost the write.
    """
    if action.probe is None:
        return None
    env = leased.env
    site = leased.saga.root.site
    lost_write_query = PrefetchingWork(partial(has_lost_write, system=action.system, site=site))
    is_failing = env.pace.is_failing(action.throttled_as(site))
    if not is_failing and not await env.store.hot(lost_write_query):
        return None
    return await leased.with_heartbeat(env.performer.probe_before_write(action, leased.context(command_id)))


def _resend_policy(leased: LeasedSaga, command_id: str, action: Action[Ports]) -> ResendPolicy:
    """Return whether the system tolerates a second request now. It stops doing so when its idempotency key expires."""
    return resend_policy(action, leased.saga, leased.saga.member(command_id), leased.env.clock.now_ms())


async def _recheck_pivot(leased: LeasedSaga, command_id: str) -> Next | None:
    """Before a compensation, confirm that the failed pivot has not landed since. Return None if it may be sent.

    The last lookup can be days old, for example when an operator retries a failed compensation.
    """
    row = leased.saga.member(command_id)
    if row.compensates is None or row.removes:
        return None
    lookup = await look_up_failed_pivot(leased)
    if lookup is None:
        return None
    result = lookup.sighting
    adopts = await is_late_pivot(leased, lookup.command_id, result)
    record = partial(record_pivot_lookup, lookup=lookup, purpose="before_compensating", adopts=adopts)
    next_action = await leased.commit(record, fold=adopts)
    if adopts:
        return next_action

    state = leased.step_state(leased.saga, command_id)
    state = replace(state, attempts=state.attempts + 1, fresh_in_s=0.0, repeat=ResendPolicy.NEVER)
    # An earlier compensation may have removed the object under which the pivot is looked up.
    partly_undone = any(member.compensates and member.state is State.SUCCESS for member in leased.saga.members)
    if isinstance(result, Present | Pending):  # work that is still running may yet fail, so a person decides
        decision = decide.after_pre_send_lookup(state, Foreign(code=LANDED_LATE), leased.jitter())
    elif isinstance(result, CannotTell) and (is_outage(result.code) or not partly_undone):
        decision = decide.after_pre_send_lookup(state, result, leased.jitter())
    else:
        return None
    return await _record_decision(leased, command_id, decision, None)


def _choose_request(leased: LeasedSaga, command_id: str) -> Forward[Ports] | None:
    """Return the repair request (None if the step has none) if the write already landed, otherwise the original."""
    action = leased.action(command_id)
    if not _has_landed(leased.saga, command_id):
        return action.forward
    is_partial = leased.saga.member(command_id).error_code == ErrorCode.INCOMPLETE
    if is_partial and action.complete is not None:
        return action.complete
    return action.mend


def _has_landed(saga: SagaState, command_id: str) -> bool:
    """Whether the journal holds a receipt, which shows that the system accepted the step's write."""
    return landed_receipt(saga, saga.member(command_id)) is not None


async def _run_attempt(
    leased: LeasedSaga, command_id: str, action: Action[Ports], prepared: Prepared, turn: Turn, *, is_repair: bool
) -> Next | None:
    """Look up, connect, fence and send once.

    Return None if nothing was sent and the caller should start over: a time limit was missed, a late result arrived,
    another call went first, or an operator's authorization was found.
    """
    env = leased.env

    # 1. Look up. The effect may exist already, from an open attempt or from one that a restored journal has lost.
    lookup_began_s = env.clock.awake_s()
    lookup: PreSendLookup | None = None
    policy = _resend_policy(leased, command_id, action)
    resends_blindly = action.unverified and policy is not ResendPolicy.NEVER
    if action.looks_first or (leased.saga.open_attempts(command_id) and not resends_blindly):
        decision, lookup = await _lookup_before_send(leased, command_id, action)
        if not decision.proceed:
            return await _record_decision(leased, command_id, decision, lookup)
    check = await _prepare_approval_check(leased, command_id)

    # 2. Connect, before the fence and never after it. A process that stalls just before it writes then finds that the
    # server has closed the connection, instead of opening a new one and writing late. An action that uses an SDK
    # connects by itself, so there only the send budget guards against a stall, and only until it is checked below.
    connect_failure = await leased.with_heartbeat(env.performer.connect(prepared, action.deadline_s))
    if connect_failure is not None:
        leased.report_to_throttle(command_id, connect_failure)
        return await _record_unsent(leased, command_id, connect_failure, lookup)
    if lookup is not None and not _is_lookup_fresh(leased, action, lookup_began_s):
        return None

    # 3. Fence. The send budget starts before the commit, so a slow commit or a suspended machine cannot extend it.
    stamp = Timestamp.of(env.clock)
    permit = send_permit(env.store)  # names the journal's server, so that a failover before the send is noticed
    if _resend_policy(leased, command_id, action) is not policy:  # the idempotency key expired meanwhile
        return None
    attempt = _new_attempt(leased, command_id, action, prepared)
    if lookup is not None and isinstance(lookup.sighting, Failed) and not leased.saga.open_attempts(command_id):
        # Later lookups may show the same old failure, which must not be taken for this attempt's.
        attempt = replace(attempt, cause=AttemptCause.AFTER_FAILURE)
    try:
        await _commit_attempt_before_sending(leased, attempt, prepared, lookup, turn, check, is_repair=is_repair)
    except FenceRefused as refused:
        if await _load_new_authorization(leased, attempt, refused):
            return None
        return await _handle_refusal(leased, command_id, refused)
    except SagaAborted:
        # Even an empty commit advances the saga, which abandons the step or puts it back.
        return await leased.commit(lambda draft: None)
    except LateResultArrived, TurnLost, LocksHeld:
        return None

    # 4. Send, within the budget or not at all. Reconciliation relies on that limit when it concludes that this attempt
    # can no longer take effect. The clock is read last, because the other check may have to wait.
    is_durable = await _confirm_fence_is_durable(env, action, permit)
    if not is_durable or stamp.elapsed_s(env.clock) > SEND_BUDGET_S:
        await _settle_missed_send_budget(leased, attempt)
        return None
    return await _send_and_record_response(leased, attempt, prepared, stamp)


async def _prepare_approval_check(leased: LeasedSaga, command_id: str) -> ApprovalCheck:
    """Return the check for an approval that no person gave for this command. Its source may read a system first."""
    source = leased.env.hooks.approval_source(leased.saga.root)
    if source is None:
        return partial(verify_rule_approval, leased)
    return await source.prepare_check(leased, command_id)


async def _load_new_authorization(leased: LeasedSaga, attempt: Attempt, refused: FenceRefused) -> bool:
    """Keep an operator's signed authorization that overrides the refusal for the next fence. Return False if none."""
    command_id = attempt.command_id
    already_refused = leased.authorized.pop(command_id, None)
    authorization = await overriding_authorization(leased, command_id, attempt.request_digest, refused)
    if authorization is None or authorization == already_refused:
        return False
    leased.authorized[command_id] = authorization
    return True


async def _handle_refusal(leased: LeasedSaga, step_id: str, refused: FenceRefused) -> Next:
    """Ask for a new approval if that can renew an expired grant. Otherwise journal the refusal."""
    source = leased.env.hooks.approval_source(leased.saga.root)
    if source is not None:
        handled = await source.handle_refusal(leased, step_id, refused)
        if isinstance(handled, Refused):
            return await _record_unsent(leased, step_id, handled, None)
        if handled is not None:
            return handled
    needs_approval = gate_of(leased.definition, leased.saga.member(step_id).command_type) is not None
    has_lapsed = refused.reason is FenceRefusalReason.GRANT_LAPSED
    if needs_approval and has_lapsed and await should_ask_again(leased.env, leased.saga):
        return await void_stale_approval(leased, step_id, refused.reason)
    return await handle_fence_refusal(leased, step_id, refused)


def _is_lookup_fresh(leased: LeasedSaga, action: Action[Ports], began_s: float) -> bool:
    """Whether the lookup is recent enough to justify a write. The object may have changed since an older one."""
    env = leased.env
    age_s = env.clock.awake_s() - began_s
    return env.lookup_times.accept(leased.saga.root.site, action.operation, age_s, env.settings.absent_fresh_s)


async def _send_and_record_response(leased: LeasedSaga, attempt: Attempt, prepared: Prepared, stamp: Timestamp) -> Next:
    """Send the request of an attempt whose fence has committed, and journal the outcome."""
    env = leased.env
    budget = SendBudget(env.clock, stamp, prepared.bounds.budget_s)
    if reports_writes(prepared):
        prepared.written = budget.note
    if checks_send_budget(prepared):
        prepared.may_write = budget.may_still_write
    # The performer reports a timeout or an exception as `Lost`, not as a failure, so the attempt stays open.
    outcome = await leased.with_heartbeat(env.performer.send(prepared, attempt.deadline_s))
    leased.report_to_throttle(attempt.command_id, outcome)
    try:
        return await _record_response(leased, attempt, outcome, budget.late_s)
    finally:
        # A response after the deadline still proves the outcome, so a background task keeps listening for it.
        await_late_response(env, attempt, outcome)


async def _commit_attempt_before_sending(
    leased: LeasedSaga,
    attempt: Attempt,
    prepared: Prepared,
    lookup: PreSendLookup | None,
    turn: Turn,
    check_derived_approval: ApprovalCheck,
    *,
    is_repair: bool,
) -> None:
    """Commit the fence. The request may be sent only if this returns without an exception."""
    # Anyone who can write to the database can mark a row as approved, so the evidence is verified for every attempt.
    await check_approval_not_withdrawn(leased, attempt.command_id)
    await check_second_approver(leased, attempt.command_id)
    # An approval may derive from another command's or from a rule. The guard checks that again inside the transaction.
    derived_approval_id, guard = await check_derived_approval()
    receipts = leased.receipts(attempt.command_id).values()
    limit_problem = await command_limit_problem(leased.env, leased.saga.root, receipts)
    guard = with_recorded_effects(leased.saga, receipts, guard)
    guard, locks = with_deletion_limit(leased, guard, turn.fence_locks(leased.saga.root))
    renewal_end_ms = await renewed_until_ms(leased.env, leased.saga)
    is_persons_undo = await has_persons_authority(leased)

    def journal_attempt(draft: UnitOfWork) -> None:
        _journal_attempt(leased, draft, attempt, lookup, is_repair=is_repair, derived_approval_id=derived_approval_id)
        if draft.fence and is_persons_undo:
            draft.fence = replace(draft.fence, scopes=without_agents_access(draft.fence.scopes))
        if draft.fence and renewal_end_ms > draft.fence.approved_until_ms:
            draft.fence = replace(draft.fence, approved_until_ms=renewal_end_ms)
        if limit_problem and not (draft.fence and draft.fence.finish_only):
            raise OutsideAccess(limit_problem)
        if turn.lock is not None:
            draft.take_locks((turn.lock,))
        # The prior state is stored with the attempt, because it cannot be read once the write has happened.
        readings = readings_before(prepared)
        if readings is not None:
            draft.attach(attempt.command_id, AttachmentKind.BEFORE, {"readings": readings})

    try:
        # `commit` succeeds only if nobody has changed the saga. Otherwise it reloads the saga and calls
        # `journal_attempt` again, or raises LeaseLost if another worker has claimed it.
        await leased.commit(journal_attempt, fold=False, guard=turn.fence_guard(leased.saga.root, guard), locks=locks)
    except UnknownCommit:
        # The journal may or may not hold the attempt, so sending is unsafe. If it does, mark the attempt as unsent.
        await record_late_result(leased.env, attempt, Unsent(code="fence_unknown"), None)
        raise


async def _confirm_fence_is_durable(env: WorkerContext, action: Action[Ports], permit: tuple[int, int] | None) -> bool:
    """Whether the journal can be relied on to remember the attempt. `permit` is the send permit before the fence."""
    if permit is None:
        return False
    if not await _mark_restore_point(env, action):
        return False
    # The permit changes with the database server, and a promoted standby may lack the fence.
    return send_permit(env.store) == permit


async def _mark_restore_point(env: WorkerContext, action: Action[Ports]) -> bool:
    """Make a restore to before this fence detectable if no lookup would reveal the write. Return False on failure."""
    is_harmless_to_repeat = action.repeat is ResendPolicy.NATURAL
    if action.observe is not None or is_harmless_to_repeat:
        return True
    try:
        await record_position(env.store)
    except StoreError:
        return False
    return True


async def _lookup_before_send(
    leased: LeasedSaga, command_id: str, action: Action[Ports]
) -> tuple[StepDecision, PreSendLookup | None]:
    """Look for the step's effect, and decide whether the request may be sent.

    An effect of ours is adopted instead of being written again. While an earlier attempt can still land, finding
    nothing permits a send only if the system tolerates a second request.
    """
    # These are measured before the read, because a slow read can miss a write that lands during it.
    asked_at_ms = leased.env.clock.now_ms()
    timer = leased.env.doubts
    quiet_in_s = timer.remaining_s(leased.saga.open_attempts(command_id))
    fresh_in_s = timer.fresh_in_s(leased.saga, leased.saga.member(command_id).target_system)

    result = await leased.observe(command_id)
    if result is None:
        return _reconcile_again("cannot_be_asked"), None

    body = lookup_event_body(result, source=action.system, asked_at_ms=asked_at_ms, purpose="before_sending")
    state = leased.step_state(leased.saga, command_id)
    state = replace(state, attempts=state.attempts + 1, quiet_in_s=quiet_in_s, fresh_in_s=fresh_in_s)
    decision = decide.after_pre_send_lookup(state, result, leased.jitter())
    return decision, PreSendLookup(body=body, sighting=result)


def _reconcile_again(code: str) -> StepDecision:
    """Return the decision to send nothing and hand the step back to reconciliation."""
    return StepDecision(
        moves=(Trigger.NOT_APPLIED, Trigger.DOUBT_REMAINS), failure=FailureClass.UNKNOWN, code=code, retry_in_s=0.0
    )


def _new_attempt(leased: LeasedSaga, command_id: str, action: Action[Ports], prepared: Prepared) -> Attempt:
    row = leased.saga.member(command_id)
    earlier = leased.saga.attempts_of(command_id)
    bounds = prepared.bounds
    return Attempt(
        attempt_id=leased.env.ids.new("att"),
        command_id=command_id,
        root_id=row.root_id,
        number=len(earlier) + 1,
        # All attempts share the step's key, so that the system or a lookup can recognize an earlier one.
        idempotency_key=row.idempotency_key,
        resource=step_of(leased.definition, leased.saga, row).resource(leased.plan),
        cause=_attempt_cause(earlier, _resend_policy(leased, command_id, action)),
        lease_epoch=leased.epoch,
        request_digest=prepared.request_digest,
        deadline_s=measured_deadline_s(prepared) or action.deadline_s,
        fenced_at_ms=leased.env.clock.now_ms(),
        # The bounds are stored, so that any later worker can tell how long this request may still take effect.
        terms=serialize_terms(bounds),
        quiescent_after_s=bounds.quiescent_after_s(),
        # The journal gets a new incarnation whenever it is restored.
        incarnation=current_incarnation(leased.env.store, leased.env.incarnation),
    )


def _attempt_cause(earlier: tuple[Attempt, ...], policy: ResendPolicy) -> AttemptCause:
    """Return why an attempt is made, given the step's earlier ones."""
    if any(attempt.settlement is AttemptSettlement.OPEN for attempt in earlier):
        if policy is ResendPolicy.NEVER:
            return AttemptCause.RESEND_AFTER_ABSENT
        return AttemptCause.REPEAT_BY_KEY
    if not since_last_batch(earlier):
        return AttemptCause.FIRST
    if any(attempt.code in (RULED_ABSENT, RULED_PRESENT, REBASED) for attempt in earlier):
        return AttemptCause.OPERATOR
    return AttemptCause.RETRY


def _journal_attempt(
    leased: LeasedSaga,
    draft: UnitOfWork,
    attempt: Attempt,
    lookup: PreSendLookup | None,
    *,
    is_repair: bool,
    derived_approval_id: str | None,
) -> None:
    """Add the open attempt, the move to RUNNING and the fence's conditions to one commit."""
    command_id = attempt.command_id
    # The saga may have been reloaded since the request was chosen. A receipt or a cancellation then stops it here.
    if _has_landed(draft.saga, command_id) != is_repair:
        raise LateResultArrived(command_id)
    _journal_lookup(draft, command_id, lookup)
    row = draft.row(command_id)
    if is_aborting(draft.saga) and row.compensates is None:
        raise SagaAborted(command_id)
    if awaits_ruling_on_withdrawal(draft.saga) and row.compensates is None:
        raise SagaAborted(command_id)

    draft.fence = _build_fence(leased, draft, attempt, derived_approval_id)
    risk_minimum = leased.env.catalog.risk_minimum(draft.root)
    # The signatures are verified here, against the configured keys. The store checks only the approval's row.
    check_approval(
        draft.saga, leased.definition, row, draft.fence, leased.env.approvers, risk_minimum, derived_approval_id
    )
    check_removal(leased, draft, row)

    draft.put_attempt(attempt)
    body: dict[str, Any] = {
        "attempt_id": attempt.attempt_id,
        "number": attempt.number,
        "cause": attempt.cause,
        "key": attempt.idempotency_key,
        "digest": attempt.request_digest,
        "deadline_s": attempt.deadline_s,
        "epoch": attempt.lease_epoch,
        "terms": parse_terms(attempt.terms),
    }
    if draft.fence.authorization is not None:
        body["authorization"] = draft.fence.authorization.act_id
    draft.move(command_id, Trigger.FENCED, body, attempt_count=row.attempt_count + 1, last_attempt_at_ms=draft.now_ms)
    draft.unblock(Blocker.HELD)
    if not draft.fence.finish_only:
        draft.unblock(Blocker.AWAITING_AUTHORIZATION)
    if row.effect_class is EffectClass.PIVOT:
        # The pivot is the point of no return. The phase changes before it is sent, so that earlier steps are not
        # compensated while it may have landed.
        draft.phase(Phase.POST_PIVOT)


def _build_fence(leased: LeasedSaga, draft: UnitOfWork, attempt: Attempt, derived_approval_id: str | None) -> Fence:
    """Return the conditions that the store checks in the attempt's transaction.

    They name every scope whose freeze or revocation stops the write, including the token, agent and signing key of the
    proposal. A fence is `finish_only` if it cleans up after a permitted write: a compensation, a repair, a plan's
    rollback, or a step after the pivot that is declared so. Only those, and requests that an operator has signed
    for, such as a person's undo, are still sent after the token was revoked.
    """
    env = leased.env
    row = draft.row(attempt.command_id)
    spacing_s = 0.0
    if was_scheduled_or_frozen(draft.saga, row, leased.windows):
        spacing_s = env.settings.spacing_s.get(row.site, 0.0)
    policy_hash = env.catalog.policy_hash(draft.root)
    authorization = leased.authorized.get(attempt.command_id)
    _check_schedule_and_freeze(leased, draft, attempt, authorization)

    now_ms = max(draft.now_ms, attempt.fenced_at_ms)  # a clock set back must not revive an expired grant
    fence = fence_for(draft.saga, row, leased.definition, attempt, now_ms, policy_hash, spacing_s, authorization)
    if site_freezes := env.catalog.site_freezes(draft.root.object_kind):
        fence = replace(fence, scopes=(*fence.scopes, *site_freezes))
    if derived_approval_id and draft.root.role is Role.ROLLBACK:
        fence = replace(fence, finish_only=True)

    schedule_end_ms = approved_until_ms(draft.saga, env.approvers)
    if schedule_end_ms:
        fence = replace(fence, approved_until_ms=schedule_end_ms)

    # Deleting a restriction's row must not lift it, so the fence also carries those that this worker remembers.
    remembered = env.restraints.restricted_among(fence.scopes)
    if remembered:
        fence = replace(fence, remembered=remembered)
    return fence


def _check_schedule_and_freeze(
    leased: LeasedSaga, draft: UnitOfWork, attempt: Attempt, authorization: Authorization | None
) -> None:
    """Refuse the fence after a missed schedule or in a freeze window. Repairs are exempt."""
    row = draft.row(attempt.command_id)
    if missed_schedule(draft.saga, leased.definition, row, leased.windows, draft.now_ms):
        raise FenceRefused(FenceRefusalReason.TOO_LATE)
    if authorization is not None and authorization.in_window:
        return
    if _has_landed(draft.saga, attempt.command_id):
        return
    if leased.windows.for_step(row).active_freeze(draft.now_ms) is not None:
        raise FenceRefused(FenceRefusalReason.FREEZE_WINDOW)


async def _settle_missed_send_budget(leased: LeasedSaga, attempt: Attempt) -> None:
    """Settle an unsent attempt whose budget ran out or whose fence may not be durable. It is not counted as a try."""
    command_id = attempt.command_id

    def journal_result(draft: UnitOfWork) -> None:
        settle_attempt(draft, attempt, Unsent(code=ErrorCode.SEND_BUDGET))
        back_to_dispatching = StepDecision(
            moves=(Trigger.NOT_APPLIED, Trigger.DUE, Trigger.CLAIMED), code=ErrorCode.SEND_BUDGET
        )
        apply_decision(draft, command_id, back_to_dispatching, leased.decision_context(draft.saga))
        draft.set(command_id, attempt_count=draft.row(command_id).attempt_count - 1)

    try:
        await leased.commit(journal_result, fold=False)
    except LeaseLost, StoreError:
        # Only this worker knows that nothing was sent. Recording it spares the next owner an unknown outcome.
        await record_late_result(leased.env, attempt, Unsent(code=ErrorCode.SEND_BUDGET), None)
        raise


async def _record_response(leased: LeasedSaga, attempt: Attempt, outcome: WriteOutcome, late_s: float | None) -> Next:
    """Journal the outcome of a send and what follows from it. A crash before this commit leaves the attempt open."""
    command_id = attempt.command_id
    if isinstance(outcome, Lost):
        ids = {"root_id": attempt.root_id, "command_id": command_id, "attempt_id": attempt.attempt_id}
        _LOG.warning("answer_lost", extra={"code": outcome.code, **ids})
    conflict = await conflict_facts(leased, command_id, outcome)
    can_ask = await can_ask_for_choice(leased, outcome)

    def journal_result(draft: UnitOfWork) -> None:
        batch = reported_progress(outcome)
        if batch is not None:
            record_batch(draft, current_attempt(draft, attempt, late_s), batch)
            queue_next_batch(draft, command_id)
            return
        settle_attempt(draft, current_attempt(draft, attempt, late_s), outcome)
        if can_ask and is_untouched(draft.saga):
            ask_for_choice(leased, draft, command_id)
            return
        state = leased.step_state(draft.saga, command_id, but=attempt.attempt_id)
        if state.refusal is not None and state.repeat is ResendPolicy.NEVER:
            # The system may have applied the write despite its error, so a retry waits until a lookup would show it.
            state = replace(state, fresh_in_s=visibility_delay_s(parse_terms(attempt.terms)))
        decision = decide.after_response(state, outcome, leased.jitter())
        decision = with_facts(decision, conflict)
        apply_decision(draft, command_id, decision, leased.decision_context(draft.saga))

    try:
        return await leased.commit(journal_result)
    except LeaseLost, StoreError:
        # The response is evidence even without the lease. A recorded receipt keeps the next owner from resending.
        await record_late_result(leased.env, attempt, outcome, late_s)
        raise


async def _record_unsent(
    leased: LeasedSaga, command_id: str, outcome: Unsent | Refused, lookup: PreSendLookup | None
) -> Next:
    """Journal a failure before the fence, and retry or fail the step."""
    conflict = await conflict_facts(leased, command_id, outcome)

    def journal_result(draft: UnitOfWork) -> None:
        _journal_lookup(draft, command_id, lookup)
        draft.note(command_id, FactType.ATTEMPT_UNSENT, {"code": outcome.code})
        record_message(draft, command_id, outcome)
        state = leased.step_state(draft.saga, command_id)
        state = replace(state, attempts=state.attempts + 1)
        decision = decide.before_fence(state, outcome, leased.jitter())
        decision = with_facts(decision, conflict)
        _count_unsent(draft, command_id, decision)
        apply_decision(draft, command_id, decision, leased.decision_context(draft.saga))

    return await leased.commit(journal_result)


async def _record_decision(
    leased: LeasedSaga, command_id: str, decision: StepDecision, lookup: PreSendLookup | None
) -> Next:
    """Journal a decision not to send, together with the lookup that led to it."""
    result = lookup.sighting if lookup else None
    conflict = await conflict_facts(leased, command_id, result)
    decision = with_facts(decision, conflict)

    def journal_result(draft: UnitOfWork) -> None:
        _journal_lookup(draft, command_id, lookup)
        has_landed = _has_landed(draft.saga, command_id)
        awaits_earlier_attempt = Trigger.DOUBT_REMAINS in decision.moves and not has_landed
        if Trigger.NOT_APPLIED in decision.moves and not awaits_earlier_attempt:
            _count_unsent(draft, command_id, decision)
        if lookup is not None and (Trigger.ADOPTED in decision.moves or isinstance(lookup.sighting, Pending)):
            settle_found_attempt(draft, command_id, lookup.sighting)
        apply_decision(draft, command_id, decision, leased.decision_context(draft.saga))

    return await leased.commit(journal_result)


def _count_unsent(draft: UnitOfWork, command_id: str, decision: StepDecision) -> None:
    """Account for a claim that ended before the fence. In an outage it counts neither as an attempt nor as a crash."""
    row = draft.row(command_id)
    if decision.outage:
        # Claims in excess of attempts are taken for crashes, and too many quarantine the step.
        draft.set(command_id, claim_count=row.attempt_count)
    else:
        draft.set(command_id, attempt_count=row.attempt_count + 1)


def _journal_lookup(draft: UnitOfWork, command_id: str, lookup: PreSendLookup | None) -> None:
    if lookup is not None:
        draft.note(command_id, FactType.OBSERVED, lookup.body)
        record_message(draft, command_id, lookup.sighting)
