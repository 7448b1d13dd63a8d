"""Operator actions on commands: approve, reject, cancel, hold and rule. Agents cannot call them.

An action changes each saga in a guarded commit, which the worker notices at its own next commit. An approval is signed
with an operator's key and covers one content hash. `execution.policy.approvers` decides who may approve.
"""

import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from capabilities.revocation import RevocationEffect, RevocationScope
from execution.admin import orphans as unclaimed
from execution.core.calls.batches import is_amid_batches, runs_in_batches
from execution.core.command import Approval, Command, DueSaga, Review, SagaState
from execution.core.decisions.apply import is_aborting, void_approvals, withdraw_approval
from execution.core.decisions.schedules import request_deadline_ms
from execution.core.decisions.stale_approvals import OUTDATED, is_untouched
from execution.core.events import FactType
from execution.core.next_action import open_review, release_held_steps, review_only_context
from execution.core.pause_points import clear_pause_point, has_pause_point, set_pause_point
from execution.core.plans.groups import is_under_rules
from execution.core.reviews.verdicts import assignment_refusal, ruling_refusal
from execution.core.root_kinds import Kind, Role
from execution.core.states import (
    ApprovalState,
    AttemptCause,
    Blocker,
    CommandKind,
    EffectClass,
    Phase,
    RejectionReason,
    ReviewKind,
    State,
    Verdict,
)
from execution.core.stop_here import (
    AFTER,
    HOLDS_STEPS,
    KEEP_DONE,
    STOPPING,
    can_stop_here,
    has_steps_to_stop,
    is_own_saga,
    is_stopping,
)
from execution.core.unit_of_work import CommitUnit, UnitOfWork
from execution.policy.approvers import add_signature
from execution.policy.fence import hold_scope
from execution.policy.people import Approvers
from execution.policy.signed_acts import REAUTHORIZE
from execution.policy.signed_undos import find_signed_undo, without_agents_access
from execution.ports import Clock
from execution.store.access import authority
from execution.store.approvals import orphans
from execution.store.approvals import pending as questions
from execution.store.batches.jobs import PrefetchingWork
from execution.store.commands import acts, registry
from execution.store.commands.acts import OperatorAct
from execution.store.commands.registry import PAGE_MAX
from execution.store.commands.units import apply_unit
from execution.store.connection import Connection
from execution.store.errors import Stale
from execution.store.incarnation import expiry_clock_ms
from execution.store.writer import Store
from execution.views.messages import describe_progress

TRIES: Final = 20
REASON_CHARS_MAX: Final = 500
OWNER: Final = "operators"


class OperationRefused(Exception):
    """An operator's action was refused, and nothing was changed.

    Codes: unknown_command, unknown_review, not_awaiting_approval, not_approved, already_withdrawn, hash_differs,
    approval_expired, already_decided (with who was first), those of `approvers.approval_problem`, too_late (with what
    exists), already_ended, not_held, until_is_past, verdict_not_offered, ruling_under_way, already_taken (with by
    whom), reason_too_long, would_roll_back, no_pause_point, busy.
    """

    def __init__(self, code: str, detail: str = "") -> None:
        super().__init__(f"{code}: {detail}" if detail else code)
        self.code = code
        self.detail = detail
        self.command_id: str | None = None
        """The command concerned, where known, for use in advice."""
        self.object_kind: str | None = None
        self.advice: str | None = None
        """Replaces the usual advice for the code."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RevocationResult:
    """The result of a revocation.

    `fresh`: it was not already in force. `stopped`: sagas that roll back. `past_pivot`: sagas that finish only the
    steps that need no new authorization. `held`: sagas paused until the revocation is lifted. `halfway`: those of
    `stopped` that run in batches, and keep the batches that they have made. `under_rules`: those of `stopped`
    that are plans without a signature, and keep their finished calls.
    """

    fresh: bool
    stopped: tuple[str, ...] = ()
    past_pivot: tuple[str, ...] = ()
    held: tuple[str, ...] = ()
    halfway: tuple[str, ...] = ()
    under_rules: tuple[str, ...] = ()


Change = Callable[[SagaState, UnitOfWork], None]
"""Checks an action against a saga and adds it to the draft. It runs again if another process commits first."""
Beside = Callable[[Connection], object]
"""An extra write that runs before the change, in the same transaction."""


class Operations:
    """Applies operator actions. `wake` is called with the root ID after each change."""

    def __init__(self, store: Store, clock: Clock, wake: Callable[[DueSaga], None] | None = None) -> None:
        self._store = store
        self._clock = clock
        self._wake = wake

    async def pending(self, command_id: str) -> tuple[SagaState, Approval]:
        """Return the saga and its pending approval request. Raises OperationRefused."""
        saga = await self._load_saga(command_id)
        return saga, _pending_approval(saga)

    async def approve(
        self,
        command_id: str,
        *,
        content_hash: str,
        operator: str,
        signature: str,
        approvers: Approvers,
        after: str | None = None,
        beside: Beside | None = None,
    ) -> Approval:
        """Record a signature over `approval_statement`. The request is approved once it has enough signatures.

        `after` is the call before this one in a selection. This one is held unless that call succeeds.
        `beside` is committed with the approval.
        """

        def journal_approve(saga: SagaState, draft: UnitOfWork) -> None:
            approval = _decidable_approval(saga)
            # The request may have been replaced since the approver read it.
            if approval.content_hash != content_hash:
                raise OperationRefused("hash_differs", f"the current hash is {approval.content_hash}")
            if request_deadline_ms(saga, approval) <= draft.now_ms:
                raise OperationRefused("approval_expired")
            # The worker verifies the signature again before the fence, and does not rely on this check.
            signed = add_signature(approval, (operator, signature), saga, approvers)
            if isinstance(signed, str):
                raise OperationRefused(signed)
            body = {
                "approval_id": approval.approval_id,
                "content_hash": content_hash,
                "by": operator,
                "signature": signature,
            }
            if after:
                body["after"] = after
            if signed.state is ApprovalState.APPROVED:
                draft.put_approval(replace(signed, decided_at_ms=draft.now_ms))
                draft.note(approval.command_id, FactType.APPROVED, body)
            else:
                draft.put_approval(signed)
                draft.note(approval.command_id, FactType.APPROVAL_SIGNED, body)

        saga = await self._commit_change(command_id, operator, journal_approve, beside)
        return saga.approvals[-1]

    async def discard_preview(
        self, command_id: str, *, approval_id: str, operator: str, beside: Beside, reason: str = OUTDATED
    ) -> None:
        """Void a pending request with any signatures that it has. A worker previews the call and asks again.

        `reason` says how the new preview differs: it can also be `WAIVED`, or a `put_back_reason`.
        """

        def journal_discard(saga: SagaState, draft: UnitOfWork) -> None:
            approval = _decidable_approval(saga)
            if approval.approval_id != approval_id:
                raise OperationRefused("hash_differs", f"the current hash is {approval.content_hash}")
            if request_deadline_ms(saga, approval) <= draft.now_ms:
                raise OperationRefused("approval_expired")
            if not is_untouched(saga):
                raise OperationRefused(ErrorCode.TOO_LATE, describe_progress(saga))
            void_approvals(draft, reason, by=operator)
            draft.unblock(Blocker.AWAITING_APPROVAL)

        await self._commit_change(command_id, operator, journal_discard, beside)

    async def reject(
        self, command_id: str, *, operator: str, reason: str, because: RejectionReason = RejectionReason.OTHER
    ) -> None:
        """Reject a pending or unused approval, which rolls the saga back."""
        _check_reason(reason)

        def journal_reject(saga: SagaState, draft: UnitOfWork) -> None:
            approval = saga.approval_pending_or_given()
            if saga.root.state in (State.FAILED, State.COMPENSATED):
                raise OperationRefused(ErrorCode.ALREADY_ENDED, describe_progress(saga))
            is_in_use = is_amid_batches(saga) and approval is not None and approval.state is ApprovalState.APPROVED
            # The phase changes at the pivot's fence, not at its response, so a pivot in flight cannot be rejected.
            if saga.root.phase is not Phase.PRE_PIVOT or saga.root.is_terminal or is_in_use:
                raise OperationRefused(ErrorCode.TOO_LATE, describe_progress(saga))
            if approval is None:
                raise OperationRefused("not_awaiting_approval", describe_progress(saga))
            rejected = replace(
                approval,
                state=ApprovalState.REJECTED,
                decided_at_ms=draft.now_ms,
                decided_by=operator,
                signature=None,
                reason=reason,
            )
            draft.put_approval(rejected)
            body = {"approval_id": approval.approval_id, "by": operator, "because": because, "reason": reason}
            draft.note(approval.command_id, FactType.REJECTED, body)
            draft.set(saga.root.command_id, ending="rejected", error_code=because.code)

        await self._commit_change(command_id, operator, journal_reject)

    async def unapprove(self, command_id: str, *, operator: str, reason: str) -> bool:
        """Withdraw this operator's approval, or all approvals if this operator gave none.

        Return True if approval is requested again. If the effect has already started, open a review instead.
        The remaining steps of an author's own saga wait for its ruling.
        """
        _check_reason(reason)

        def journal_unapprove(saga: SagaState, draft: UnitOfWork) -> None:
            root = saga.root
            approval = _newest_signed_approval(saga)
            if root.state in (State.FAILED, State.COMPENSATED) or is_stopping(root):
                raise OperationRefused(ErrorCode.ALREADY_ENDED, describe_progress(saga))
            if approval is None or (root.phase is Phase.PRE_PIVOT and root.ending is not None):
                raise OperationRefused("not_approved", describe_progress(saga))
            if root.phase is Phase.PRE_PIVOT or approval.state is ApprovalState.PENDING:
                withdraw_approval(draft, approval, operator)
                draft.block(Blocker.AWAITING_APPROVAL)
            elif approval.state is ApprovalState.APPROVED and runs_in_batches(saga):
                # The batch under way was approved at its fence. The next fence asks again, so nothing needs a review.
                void_approvals(draft, "withdrawn", by=operator)
            else:
                # The write may already have taken effect, so a person must decide what to do about it.
                void_approvals(draft, "withdrawn", by=operator)
                facts: dict[str, Any] = {"code": "approval_withdrawn", "by": operator, "reason": reason}
                if has_steps_to_stop(saga):
                    facts[HOLDS_STEPS] = True
                _review_late_withdrawal(draft, approval, facts)

        saga = await self._commit_change(command_id, operator, journal_unapprove)
        stops_after_batch = runs_in_batches(saga) and Blocker.FINDING_OPEN not in saga.root.blocked_by
        return stops_after_batch or Blocker.AWAITING_APPROVAL in saga.root.blocked_by

    async def cancel(self, command_id: str, *, operator: str, reason: str, if_restored: bool = False) -> None:
        """Cancel a command. Refused once the pivot's fence is committed, but a write in batches stops after that batch.

        With `if_restored`, a pivot that may only have run after a backup is accepted too. The cancellation then takes
        effect if the pivot turns out not to have run.
        """
        _check_reason(reason)

        def journal_cancel(saga: SagaState, draft: UnitOfWork) -> None:
            root = saga.root
            if root.is_terminal:
                raise OperationRefused(ErrorCode.ALREADY_ENDED, describe_progress(saga))
            if is_stopping(root):
                raise OperationRefused(ErrorCode.ALREADY_ENDED, "it is already being stopped")
            can_stop = root.phase is Phase.PRE_PIVOT or runs_in_batches(saga)
            if not can_stop and if_restored:
                can_stop = _is_unknown_since_restore(saga)
            if not can_stop:
                raise _too_late_to_cancel(saga)
            if root.ending is not None:
                raise OperationRefused(ErrorCode.ALREADY_ENDED, f"it is already being stopped: {root.ending}")
            draft.note(root.command_id, FactType.CANCEL_REQUESTED, {"by": operator, "reason": reason})
            # This only requests the end. The worker ends the saga, after it has resolved any unknown outcome.
            draft.set(root.command_id, ending="cancelled")

        await self._commit_change(command_id, operator, journal_cancel)

    async def stop_here(self, command_id: str, *, operator: str, reason: str) -> None:
        """End a command that stands still after its pivot, and keep what is done (see `execution.core.stop_here`).

        Where a cancellation would roll nothing back either, the command is cancelled instead.
        """
        _check_reason(reason)

        def journal_stop(saga: SagaState, draft: UnitOfWork) -> None:
            root = saga.root
            if root.is_terminal:
                raise OperationRefused(ErrorCode.ALREADY_ENDED, describe_progress(saga))
            is_cancellable = root.phase is Phase.PRE_PIVOT or runs_in_batches(saga)
            if is_aborting(saga) or (is_cancellable and root.ending is not None):
                raise OperationRefused(ErrorCode.ALREADY_ENDED, "it is already being stopped")
            if is_cancellable and _may_need_rollback(saga):
                raise OperationRefused("would_roll_back")
            if not is_cancellable and not can_stop_here(saga):
                raise _too_late_to_cancel(saga)
            draft.note(root.command_id, FactType.CANCEL_REQUESTED, {"by": operator, "reason": reason, KEEP_DONE: True})
            # A fence that races this commit is decided again on the new state, and is then refused.
            draft.set(root.command_id, ending="cancelled" if is_cancellable else STOPPING)
            if not is_cancellable:  # it now waits only for the outcomes of what was sent
                for blocker in sorted(root.blocked_by - {Blocker.FINDING_OPEN}):
                    draft.unblock(blocker)

        await self._commit_change(command_id, operator, journal_stop)

    async def hold(self, command_id: str, *, operator: str, reason: str) -> None:
        """Block the command's writes, including compensations, from its next fence. Lookups continue."""
        _check_reason(reason)
        now_ms = self._clock.now_ms()

        def journal_hold(saga: SagaState, draft: UnitOfWork) -> None:
            if saga.root.is_terminal:
                raise OperationRefused(ErrorCode.ALREADY_ENDED, describe_progress(saga))
            draft.note(saga.root.command_id, FactType.HOLD_REQUESTED, {"by": operator, "reason": reason})
            draft.block(Blocker.HELD, {"by": operator})

        def store_hold(scope: str, conn: Connection) -> None:
            authority.restrict(conn, scope, reason=reason, by=operator, now_ms=now_ms)

        root_id = await self._root_id_of(command_id)
        # The fence tests the restriction, and the status shows the blocker, so the two must commit together.
        await self._commit_change(root_id, operator, journal_hold, partial(store_hold, hold_scope(root_id)))

    async def hold_after(self, command_id: str, step: str, *, operator: str, reason: str) -> None:
        """Pause the command once that step has ended (see `execution.core.pause_points`)."""
        _check_reason(reason)

        def journal_hold(saga: SagaState, draft: UnitOfWork) -> None:
            if saga.root.is_terminal:
                raise OperationRefused(ErrorCode.ALREADY_ENDED, describe_progress(saga))
            later = _steps_after(saga, step)
            started = next((row for row in later if row.started_at_ms or saga.attempts_of(row.command_id)), None)
            if started is not None:
                refusal = OperationRefused(ErrorCode.TOO_LATE, f"{started.command_type} has already started")
                refusal.advice = "Name a later step, or pause it at once without --after."
                raise refusal
            draft.note(saga.root.command_id, FactType.HOLD_REQUESTED, {"by": operator, "reason": reason, AFTER: step})
            set_pause_point(draft, later)

        await self._commit_change(command_id, operator, journal_hold)

    async def resume(self, command_id: str, *, operator: str) -> None:
        """Lift a hold and a pause point. Other restrictions still apply at the next fence."""

        def journal_resume(saga: SagaState, draft: UnitOfWork) -> None:
            draft.note(saga.root.command_id, FactType.RESUME_REQUESTED, {"by": operator})
            draft.unblock(Blocker.HELD)
            release_held_steps(draft)
            clear_pause_point(draft)

        def lift_hold(scope: str, conn: Connection) -> None:
            if not authority.lift(conn, scope) and not has_pause_point(loaded):
                raise OperationRefused("not_held")

        loaded = await self._load_saga(command_id)
        root_id = loaded.root.command_id
        await self._commit_change(root_id, operator, journal_resume, partial(lift_hold, hold_scope(root_id)))

    async def reauthorize(
        self,
        command_id: str,
        *,
        operator: str,
        reason: str,
        until_ms: int,
        policy_hash: str,
        given: Sequence[OperatorAct],
    ) -> None:
        """Record signed authorizations for steps the grant no longer covers (`engine.approval.reauthorization`).

        An approval given under a different policy is voided and requested again. Freezes stay in force.
        """
        _check_reason(reason)
        root_id = await self._root_id_of(command_id)

        def journal_reauthorize(saga: SagaState, draft: UnitOfWork) -> None:
            if saga.root.is_terminal:
                raise OperationRefused(ErrorCode.ALREADY_ENDED, describe_progress(saga))
            if until_ms <= draft.now_ms:
                raise OperationRefused("until_is_past")
            body = {
                "by": operator,
                "reason": reason,
                "until_ms": until_ms,
                "policy_hash": policy_hash,
                "acts": [act.act_id for act in given],
            }
            draft.note(root_id, FactType.REAUTHORIZED, body)
            approval = saga.approval_pending_or_given()
            if approval is not None and json.loads(approval.subject)["policy_hash"] != policy_hash:
                void_approvals(draft, "policy")

        def store_authorizations(conn: Connection) -> None:
            for act in given:
                acts.record(conn, act)

        await self._commit_change(root_id, operator, journal_reauthorize, store_authorizations)

    async def revoke(self, scope: RevocationScope, *, operator: str, reason: str) -> RevocationResult:
        """Revoke a scope, effective at each command's next fence.

        Sagas before their pivot are told to roll back now, unless the scope is a key or a tenant. An undo that a person
        has signed for goes on when the agent is revoked.
        """
        _check_reason(reason)
        restriction = authority.revocation_key(scope)
        now_ms = self._clock.now_ms()

        def apply_revocation(conn: Connection) -> tuple[bool, tuple[str, ...]]:
            is_new = authority.restrict(conn, restriction, reason=reason, by=operator, now_ms=now_ms)
            root_ids = _roots_stopped_by(conn, scope)
            # A reauthorization overrides a revocation, but whoever signed an earlier one did not know of this one.
            acts.invalidate_authorizations(conn, root_ids, REAUTHORIZE, by=restriction)
            return is_new, root_ids

        # This commit alone stops the writes: `restrict` locks the row that all fences share, so later fences see it.
        # The commits below only start the rollbacks sooner, and a crash among them lets no write through.
        is_new, root_ids = await self._store.transact(apply_revocation)
        if scope.effect is RevocationEffect.HOLD:
            # A revoked key or tenant signals a compromise. Its sagas only pause, because a rollback also writes.
            for root_id in root_ids:
                await self._commit_change(root_id, operator, partial(_hold_if_unapproved, restriction, operator))
            return RevocationResult(fresh=is_new, held=root_ids)
        body = {"code": ErrorCode.REVOKED, "scope": restriction, "by": operator, "reason": reason}

        def journal_revoke(saga: SagaState, draft: UnitOfWork) -> None:
            root = saga.root
            if root.role is Role.ROLLBACK:
                # Stopping a plan's rollback would leave the plan half applied.
                return
            if root.phase is Phase.PRE_PIVOT and root.ending is None and not root.is_terminal:
                draft.note(root.command_id, FactType.CANCEL_REQUESTED, body)
                draft.set(root.command_id, ending="revoked", error_code=ErrorCode.REVOKED)

        sagas = [await self._commit_change(root_id, operator, journal_revoke) for root_id in root_ids]
        halfway = tuple(saga.root.command_id for saga in sagas if is_amid_batches(saga))
        other_roots = [saga.root for saga in sagas if saga.root.command_id not in halfway]
        rolling_back = tuple(root.command_id for root in other_roots if root.ending is not None)
        past_pivot = tuple(root.command_id for root in other_roots if root.phase is Phase.POST_PIVOT)
        under_rules = tuple(saga.root.command_id for saga in sagas if saga.kind is Kind.PLAN and is_under_rules(saga))
        return RevocationResult(
            fresh=is_new,
            stopped=rolling_back + halfway,
            halfway=halfway,
            past_pivot=past_pivot,
            under_rules=tuple(root_id for root_id in under_rules if root_id in rolling_back),
        )

    async def request_ruling(
        self, review_id: str, *, verdict: Verdict, operator: str, reason: str, at_ms: int, signature: str
    ) -> Review:
        """Queue a ruling. A worker first verifies its signature and checks it against the target system."""
        _check_reason(reason)
        review = await self._require_review(review_id)

        def with_ruling(current: Review, progress: str = "") -> Review:
            refusal = ruling_refusal(current, verdict, progress)
            if refusal:
                raise OperationRefused(*refusal)
            return replace(
                current, verdict=verdict, closed_by=operator, reason=reason, answered_at_ms=at_ms, signature=signature
            )

        def journal_request_ruling(saga: SagaState, draft: UnitOfWork) -> None:
            draft.put_review(with_ruling(saga.review(review_id), describe_progress(saga)))

        if review.kind is ReviewKind.ORPHAN:
            # An orphan is an external object that belongs to no command, so there is no saga to change.
            return await self._store.transact(lambda conn: unclaimed.apply_orphan_ruling(conn, review_id, with_ruling))
        saga = await self._commit_change(review.root_id, operator, journal_request_ruling)
        return saga.review(review_id)

    async def assign(self, review_id: str, *, owner: str, operator: str, take_over: bool) -> Review:
        """Assign a review. Unless `take_over` is set, refuse if another operator owns it."""
        review = await self._require_review(review_id)

        def with_owner(current: Review) -> Review:
            refusal = assignment_refusal(current, None if take_over else owner)
            if refusal:
                raise OperationRefused(*refusal)
            return replace(current, owner=owner)

        def journal_assign(saga: SagaState, draft: UnitOfWork) -> None:
            current = saga.review(review_id)
            draft.put_review(with_owner(current))
            body = {"review_id": review_id, "from": current.owner, "to": owner, "by": operator}
            draft.note(current.command_id, FactType.REVIEW_ASSIGNED, body)

        if review.kind is ReviewKind.ORPHAN:
            return await self._store.transact(lambda conn: orphans.change_review(conn, review_id, with_owner))
        saga = await self._commit_change(review.root_id, operator, journal_assign)
        return saga.review(review_id)

    async def reviews(self, wanted: questions.ReviewFilter, limit: int = PAGE_MAX) -> questions.ReviewPage:
        """Return up to `limit` open reviews, oldest first, and the total count."""
        return await self._store.read(lambda conn: questions.open_reviews(conn, wanted, limit))

    async def review(self, review_id: str) -> Review | None:
        """Return the review, or None."""
        return await self._store.read(lambda conn: questions.find_review(conn, review_id))

    async def _require_review(self, review_id: str) -> Review:
        review = await self.review(review_id)
        if review is None:
            raise OperationRefused("unknown_review")
        return review

    async def _root_id_of(self, command_id: str) -> str:
        saga = await self._load_saga(command_id)
        return saga.root.command_id

    async def _load_saga(self, command_id: str) -> SagaState:
        saga, _ = await self._load_with_time(command_id)
        return saga

    async def _load_with_time(self, command_id: str) -> tuple[SagaState, int]:
        """Return the saga and the time used to check and date an action on it."""

        def read_journal(conn: Connection) -> tuple[SagaState, int] | None:
            command = registry.find(conn, command_id)
            if command is None:
                return None
            saga = registry.load_saga(conn, command.root_id)
            # A clock that was set back must not make an expired request approvable again.
            now_ms = expiry_clock_ms(conn, self._clock.now_ms())
            return saga, now_ms

        def prefetch(conn: Connection) -> None:
            registry.find(conn, command_id)
            expiry_clock_ms(conn, 0)
            registry.load_saga(conn, command_id)

        saga_and_time = await self._store.hot(PrefetchingWork(read_journal, prefetch))
        if saga_and_time is None:
            raise OperationRefused("unknown_command")
        return saga_and_time

    async def _commit_change(
        self, command_id: str, operator: str, change: Change, beside: Beside | None = None
    ) -> SagaState:
        """Load the saga, apply `change` and commit it, provided that the saga has not changed meanwhile.

        An operator takes no lease. Every commit compares and increments the root's version instead, so of a
        cancellation and a fence that race, only one commits. The other is decided again on the new state.
        """
        for _ in range(TRIES):
            saga, now_ms = await self._load_with_time(command_id)
            draft = UnitOfWork(saga, actor=operator, now_ms=now_ms)
            with _tag_refusal_with_command(saga):
                change(saga, draft)
            draft.add_wakeup()
            if saga.root.lease_owner is None:
                # Making the saga due lets the sweep find it even if the wake-up is lost.
                draft.set(saga.root.command_id, next_check_at_ms=self._clock.now_ms())
            unit = draft.unit()
            try:
                if beside is None:
                    await self._store.commit(unit)
                else:
                    await self._store.transact(partial(_apply_with_unit, beside, unit))
            except Stale:
                continue
            if self._wake is not None:
                self._wake(DueSaga(saga.root.command_id, saga.root.tenant))
            return draft.committed()
        raise OperationRefused(ErrorCode.BUSY)


@contextmanager
def _tag_refusal_with_command(saga: SagaState) -> Iterator[None]:
    """Attach the command's ID to a refusal."""
    try:
        yield
    except OperationRefused as error:
        error.command_id = saga.root.command_id
        error.object_kind = saga.root.object_kind
        raise


def _pending_approval(saga: SagaState) -> Approval:
    """Return the request that awaits a decision. Raises OperationRefused."""
    for approval in reversed(saga.approvals):
        if approval.state is ApprovalState.PENDING:
            return approval
    with _tag_refusal_with_command(saga):
        raise OperationRefused("not_awaiting_approval", describe_progress(saga))


def _apply_with_unit(beside: Beside, unit: CommitUnit, conn: Connection) -> None:
    beside(conn)
    apply_unit(conn, unit)


def _newest_signed_approval(saga: SagaState) -> Approval | None:
    """Return the latest request that has a signature to withdraw, even if it was already used."""
    states = (ApprovalState.PENDING, ApprovalState.APPROVED, ApprovalState.CONSUMED)
    for approval in reversed(saga.approvals):
        if approval.state in states and approval.decided_by:
            return approval
    return None


def _review_late_withdrawal(draft: UnitOfWork, approval: Approval, facts: dict[str, Any]) -> None:
    """Open a review for an approval withdrawn too late. It reuses the approval's number, so it opens only once."""
    number = approval.approval_id.partition("_")[2]
    if any(review.review_id == f"rev_{number}" for review in draft.saga.reviews):
        raise OperationRefused("already_withdrawn")
    draft.note(approval.command_id, FactType.APPROVAL_WITHDRAWN, facts)
    context = review_only_context(draft.now_ms, lambda prefix: f"{prefix}_{number}", OWNER)
    open_review(draft, draft.root.command_id, ReviewKind.LATE_FACT, facts, context)
    draft.block(Blocker.FINDING_OPEN)


def _too_late_to_cancel(saga: SagaState) -> OperationRefused:
    refusal = OperationRefused(ErrorCode.TOO_LATE, describe_progress(saga))
    stop = f"`remit cancel {saga.root.command_id} --keep-done`"
    if can_stop_here(saga):
        refusal.advice = f"Nothing can be rolled back now. To end it and keep what is done, run {stop}."
    elif has_steps_to_stop(saga):
        refusal.advice = (
            f"To end it and keep what is done, first pause it with `remit hold {saga.root.command_id}`, "
            f"and then run {stop}."
        )
    return refusal


def _steps_after(saga: SagaState, name: str) -> list[Command]:
    """Return the steps after the named one. Raises OperationRefused if the command cannot pause there."""
    steps = [row for row in saga.members if row.kind is CommandKind.STEP]
    names = [row.command_type.lower() for row in steps[:-1]]
    if not names or not is_own_saga(saga.root):
        raise OperationRefused("no_pause_point", "only a command of your own intent with several steps has one")
    if name.lower() not in names:
        raise OperationRefused("no_pause_point", f"it can pause after {', '.join(names)}")
    return steps[names.index(name.lower()) + 1 :]


def _may_need_rollback(saga: SagaState) -> bool:
    """Whether a step with a compensation has been sent."""
    steps = (row for row in saga.members if row.effect_class is EffectClass.COMPENSABLE)
    return any(saga.attempts_of(row.command_id) for row in steps)


def _is_unknown_since_restore(saga: SagaState) -> bool:
    """Whether the journal knows of no attempt of the pivot, and only a restore keeps its outcome open."""
    pivots = [row for row in saga.members if row.effect_class is EffectClass.PIVOT]
    attempts = [attempt for row in pivots for attempt in saga.attempts_of(row.command_id)]
    is_open = any(saga.open_attempts(row.command_id) and row.state is not State.SUCCESS for row in pivots)
    return is_open and all(attempt.cause is AttemptCause.RECOVERY for attempt in attempts)


def _decidable_approval(saga: SagaState) -> Approval:
    """Return the request that can be approved now. Raises OperationRefused."""
    if not saga.approvals:
        raise OperationRefused("not_awaiting_approval", describe_progress(saga))
    newest = saga.approvals[-1]
    if newest.state is not ApprovalState.PENDING:
        decided_by = " and ".join(name for name, _ in newest.given) or "the system"
        raise OperationRefused("already_decided", f"{newest.state} by {decided_by}")
    if saga.root.ending is not None:
        raise OperationRefused(ErrorCode.TOO_LATE, f"it is already being stopped: {saga.root.ending}")
    return newest


def _roots_stopped_by(conn: Connection, scope: RevocationScope) -> tuple[str, ...]:
    """An undo whose signature is forged is left out too, and its fence stops it."""
    root_ids = authority.roots_under(conn, scope)
    stops_persons_undos = bool(without_agents_access([authority.revocation_key(scope)]))
    if stops_persons_undos:
        return root_ids
    roots = (registry.find(conn, root_id) for root_id in root_ids)
    return tuple(root.command_id for root in roots if root and find_signed_undo(conn, root) is None)


def _hold_if_unapproved(restriction: str, operator: str, saga: SagaState, draft: UnitOfWork) -> None:
    """A proposal meets its next fence only after the approval, and until then approvers would be asked for it."""
    root = saga.root
    if root.is_terminal or root.ending is not None or root.phase is not Phase.PRE_PIVOT:
        return
    if not any(each.state in (ApprovalState.APPROVED, ApprovalState.CONSUMED) for each in saga.approvals):
        draft.block(Blocker.HELD, {"by": operator, "scopes": [restriction]})


def _check_reason(reason: str) -> None:
    if len(reason) > REASON_CHARS_MAX:
        raise OperationRefused("reason_too_long", f"{len(reason)} > {REASON_CHARS_MAX}")
