"""Operator actions on commands: approve, reject, cancel, hold and rule. Agents cannot call them.

Each action is one guarded commit on the saga, which the worker notices at its own next commit. An approval is signed
with an operator's key and covers one content hash. `execution.policy.approvers` decides who may approve.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from capabilities.revocation import RevocationEffect, RevocationScope
from execution.admin import orphans as unclaimed
from execution.core._schedules import request_deadline_ms
from execution.core.apply import take_back, void_approvals
from execution.core.command import Approval, Due, Review, Saga
from execution.core.events import Fact
from execution.core.next_action import asking, open_review, release_held_steps
from execution.core.states import ApprovalState, Because, Blocker, Phase, ReviewKind, State, Verdict
from execution.core.unit_of_work import Unit, UnitOfWork
from execution.core.verdicts import unassigned, unruled
from execution.policy.approvers import Approvers, joined
from execution.policy.fence import hold_scope
from execution.policy.signed_acts import REAUTHORIZE
from execution.ports import Clock
from execution.store import acts, authority, orphans, registry
from execution.store import pending as questions
from execution.store.acts import Act
from execution.store.connection import Connection
from execution.store.errors import Stale
from execution.store.incarnation import judged_ms
from execution.store.registry import PAGE_MAX
from execution.store.units import apply_unit
from execution.store.writer import Store
from execution.views.messages import standing

TRIES: Final = 20
REASON_CHARS_MAX: Final = 500
OWNER: Final = "operators"


class OperationRefused(Exception):
    """Nothing was changed.

    Codes: unknown_command, unknown_review, not_awaiting_approval, not_approved, already_withdrawn, hash_differs,
    approval_expired, already_decided (with who was first), those of `approvers.invalid`, too_late (with what exists),
    already_ended, not_held, until_is_past, verdict_not_offered, ruling_under_way, already_taken (with by whom),
    reason_too_long, busy.
    """

    def __init__(self, code: str, detail: str = "") -> None:
        super().__init__(f"{code}: {detail}" if detail else code)
        self.code = code
        self.detail = detail
        self.command_id: str | None = None
        """The command concerned, where known, for use in advice."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Revoked:
    """The result of a revocation.

    `fresh`: it was not already in force. `stopped`: sagas that roll back. `past_pivot`: sagas that finish only the
    steps that need no new authorization. `held`: sagas paused until the revocation is lifted.
    """

    fresh: bool
    stopped: tuple[str, ...] = ()
    past_pivot: tuple[str, ...] = ()
    held: tuple[str, ...] = ()


Change = Callable[[Saga, UnitOfWork], None]
Beside = Callable[[Connection], object]
"""An extra write that runs before the change, in the same transaction."""


class Operations:
    """Applies operator actions. `wake` is called with the root ID after each change."""

    def __init__(self, store: Store, clock: Clock, wake: Callable[[Due], None] | None = None) -> None:
        self._store = store
        self._clock = clock
        self._wake = wake

    async def pending(self, command_id: str) -> tuple[Saga, Approval]:
        """The saga and its approval request; raises unknown_command or not_awaiting_approval."""
        saga = await self._load(command_id)
        approval = next((a for a in reversed(saga.approvals) if a.state is ApprovalState.PENDING), None)
        if approval is None:
            with _concerning(saga):
                raise OperationRefused("not_awaiting_approval", standing(saga))
        return saga, approval

    async def approve(
        self, command_id: str, *, content_hash: str, operator: str, signature: str, approvers: Approvers
    ) -> Approval:
        """Record a signature over `approval_statement`. The request is approved once it has enough signatures."""

        def change(saga: Saga, draft: UnitOfWork) -> None:
            approval = _decidable(saga)
            if approval.content_hash != content_hash:
                raise OperationRefused("hash_differs", f"the current hash is {approval.content_hash}")
            if request_deadline_ms(saga, approval) <= draft.now_ms:
                raise OperationRefused("approval_expired")
            given = joined(approval, (operator, signature), saga, approvers)
            if isinstance(given, str):
                raise OperationRefused(given)
            enough = given.state is ApprovalState.APPROVED
            draft.put_approval(replace(given, decided_at_ms=draft.now_ms) if enough else given)
            body = {"approval_id": approval.approval_id, "content_hash": content_hash, "by": operator}
            body |= {"signature": signature}
            draft.note(approval.command_id, Fact.APPROVED if enough else Fact.APPROVAL_SIGNED, body)

        return (await self._change(command_id, operator, change)).approvals[-1]

    async def reject(self, command_id: str, *, operator: str, reason: str, because: Because = Because.OTHER) -> None:
        """Reject a pending or unused approval, which rolls the saga back."""
        _check_reason(reason)

        def change(saga: Saga, draft: UnitOfWork) -> None:
            alive = saga.approval_pending_or_given()
            if saga.root.state in (State.FAILED, State.COMPENSATED):
                raise OperationRefused("already_ended", standing(saga))
            if saga.root.phase is not Phase.PRE_PIVOT or saga.root.is_terminal:
                raise OperationRefused("too_late", standing(saga))
            if alive is None:
                raise OperationRefused("not_awaiting_approval", standing(saga))
            rejected = replace(
                alive,
                state=ApprovalState.REJECTED,
                decided_at_ms=draft.now_ms,
                decided_by=operator,
                signature=None,
                reason=reason,
            )
            draft.put_approval(rejected)
            body = {"approval_id": alive.approval_id, "by": operator, "because": because, "reason": reason}
            draft.note(alive.command_id, Fact.REJECTED, body)
            draft.set(saga.root.command_id, ending="rejected", error_code=because.code)

        await self._change(command_id, operator, change)

    async def unapprove(self, command_id: str, *, operator: str, reason: str) -> bool:
        """Withdraw this operator's approval, or all approvals if this operator gave none.

        Return True if approval is requested again. If the effect has already started, open a review instead.
        """
        _check_reason(reason)

        def change(saga: Saga, draft: UnitOfWork) -> None:
            root, given = saga.root, (ApprovalState.PENDING, ApprovalState.APPROVED, ApprovalState.CONSUMED)
            yes = next((each for each in reversed(saga.approvals) if each.state in given and each.decided_by), None)
            if root.state in (State.FAILED, State.COMPENSATED):
                raise OperationRefused("already_ended", standing(saga))
            if yes is None or (root.phase is Phase.PRE_PIVOT and root.ending is not None):
                raise OperationRefused("not_approved", standing(saga))
            told = {"by": operator, "reason": reason}
            if root.phase is Phase.PRE_PIVOT or yes.state is ApprovalState.PENDING:
                take_back(draft, yes, operator)
                draft.block(Blocker.AWAITING_APPROVAL)
            else:
                void_approvals(draft, "withdrawn", by=operator)
                _ask_about(draft, yes, {"code": "approval_withdrawn", **told})

        saga = await self._change(command_id, operator, change)
        return Blocker.AWAITING_APPROVAL in saga.root.blocked_by

    async def cancel(self, command_id: str, *, operator: str, reason: str) -> None:
        """Cancel a command. Refused once the pivot's fence is committed."""
        _check_reason(reason)

        def change(saga: Saga, draft: UnitOfWork) -> None:
            root = saga.root
            if root.is_terminal:
                raise OperationRefused("already_ended", standing(saga))
            if root.phase is not Phase.PRE_PIVOT:
                raise OperationRefused("too_late", standing(saga))
            if root.ending is not None:
                raise OperationRefused("already_ended", f"it is already being stopped: {root.ending}")
            draft.note(root.command_id, Fact.CANCEL_REQUESTED, {"by": operator, "reason": reason})
            draft.set(root.command_id, ending="cancelled")

        await self._change(command_id, operator, change)

    async def hold(self, command_id: str, *, operator: str, reason: str) -> None:
        """Block the command's writes, including compensations, from its next fence. Lookups continue."""
        _check_reason(reason)
        now_ms = self._clock.now_ms()

        def change(saga: Saga, draft: UnitOfWork) -> None:
            if saga.root.is_terminal:
                raise OperationRefused("already_ended", standing(saga))
            draft.note(saga.root.command_id, Fact.HOLD_REQUESTED, {"by": operator, "reason": reason})
            draft.block(Blocker.HELD, {"by": operator})

        def restrict(scope: str, conn: Connection) -> None:
            authority.restrict(conn, scope, reason=reason, by=operator, now_ms=now_ms)

        root_id = (await self._load(command_id)).root.command_id
        await self._change(root_id, operator, change, partial(restrict, hold_scope(root_id)))

    async def resume(self, command_id: str, *, operator: str) -> None:
        """Lift a hold. Other restrictions still apply at the next fence."""

        def change(saga: Saga, draft: UnitOfWork) -> None:
            draft.note(saga.root.command_id, Fact.RESUME_REQUESTED, {"by": operator})
            draft.unblock(Blocker.HELD)
            release_held_steps(draft)

        def lift(scope: str, conn: Connection) -> None:
            if not authority.lift(conn, scope):
                raise OperationRefused("not_held")

        root_id = (await self._load(command_id)).root.command_id
        await self._change(root_id, operator, change, partial(lift, hold_scope(root_id)))

    async def reauthorize(
        self,
        command_id: str,
        *,
        operator: str,
        reason: str,
        until_ms: int,
        policy_hash: str,
        given: Sequence[Act],
    ) -> None:
        """Record signed authorizations for steps the grant no longer covers (`execution.engine.reauthorization`).

        An approval given under a different policy is voided and requested again. Freezes stay in force.
        """
        _check_reason(reason)
        root_id = (await self._load(command_id)).root.command_id

        def change(saga: Saga, draft: UnitOfWork) -> None:
            if saga.root.is_terminal:
                raise OperationRefused("already_ended", standing(saga))
            if until_ms <= draft.now_ms:
                raise OperationRefused("until_is_past")
            body = {"by": operator, "reason": reason, "until_ms": until_ms, "policy_hash": policy_hash}
            draft.note(root_id, Fact.REAUTHORIZED, body | {"acts": [act.act_id for act in given]})
            asked = saga.approval_pending_or_given()
            if asked is not None and json.loads(asked.subject)["policy_hash"] != policy_hash:
                void_approvals(draft, "policy")

        def keep(conn: Connection) -> None:
            for act in given:
                acts.record(conn, act)

        await self._change(root_id, operator, change, keep)

    async def revoke(self, scope: RevocationScope, *, operator: str, reason: str) -> Revoked:
        """Revoke a scope, effective at each command's next fence.

        Sagas before their pivot are told to roll back now. Revoking a key or tenant signals a compromise and only
        pauses them, because a rollback also writes. Earlier reauthorizations are cancelled, because their signers did
        not know of this revocation.
        """
        _check_reason(reason)
        name, now_ms = authority.revocation(scope), self._clock.now_ms()

        def take(conn: Connection) -> tuple[bool, tuple[str, ...]]:
            fresh = authority.restrict(conn, name, reason=reason, by=operator, now_ms=now_ms)
            roots = authority.roots_under(conn, scope)
            acts.take_back(conn, roots, REAUTHORIZE, by=name)
            return fresh, roots

        fresh, roots = await self._store.transact(take)
        if scope.effect is RevocationEffect.HOLD:
            return Revoked(fresh=fresh, held=roots)
        body = {"code": "revoked", "scope": name, "by": operator, "reason": reason}

        def change(saga: Saga, draft: UnitOfWork) -> None:
            if saga.root.phase is Phase.PRE_PIVOT and saga.root.ending is None and not saga.root.is_terminal:
                draft.note(saga.root.command_id, Fact.CANCEL_REQUESTED, body)
                draft.set(saga.root.command_id, ending="revoked", error_code="revoked")

        met = [(await self._change(root_id, operator, change)).root for root_id in roots]
        return Revoked(
            fresh=fresh,
            stopped=tuple(root.command_id for root in met if root.ending is not None),
            past_pivot=tuple(root.command_id for root in met if root.phase is Phase.POST_PIVOT),
        )

    async def request_ruling(
        self, review_id: str, *, verdict: Verdict, operator: str, reason: str, at_ms: int, signature: str
    ) -> Review:
        """Queue a ruling. A worker first verifies its signature and checks it against the target system."""
        _check_reason(reason)
        review = await self._asked(review_id)

        def answered(known: Review, stands: str = "") -> Review:
            if why := unruled(known, verdict, stands):
                raise OperationRefused(*why)
            ruled = replace(known, verdict=verdict, closed_by=operator, reason=reason)
            return replace(ruled, answered_at_ms=at_ms, signature=signature)

        def change(saga: Saga, draft: UnitOfWork) -> None:
            draft.put_review(answered(saga.review(review_id), standing(saga)))

        if review.kind is ReviewKind.ORPHAN:
            return await self._store.transact(lambda conn: unclaimed.settle(conn, review_id, answered))
        return (await self._change(review.root_id, operator, change)).review(review_id)

    async def assign(self, review_id: str, *, owner: str, operator: str, take_over: bool) -> Review:
        """Assign a review. Unless `take_over` is set, refuse if another operator owns it."""
        review = await self._asked(review_id)

        def given(known: Review) -> Review:
            if why := unassigned(known, None if take_over else owner):
                raise OperationRefused(*why)
            return replace(known, owner=owner)

        def change(saga: Saga, draft: UnitOfWork) -> None:
            known = saga.review(review_id)
            draft.put_review(given(known))
            body = {"review_id": review_id, "from": known.owner, "to": owner, "by": operator}
            draft.note(known.command_id, Fact.REVIEW_ASSIGNED, body)

        if review.kind is ReviewKind.ORPHAN:
            return await self._store.transact(lambda conn: orphans.change(conn, review_id, given))
        return (await self._change(review.root_id, operator, change)).review(review_id)

    async def reviews(self, wanted: questions.Filter, limit: int = PAGE_MAX) -> questions.Listed:
        """Return up to `limit` open reviews, oldest first, and the total count."""
        return await self._store.read(lambda conn: questions.open_questions(conn, wanted, limit))

    async def review(self, review_id: str) -> Review | None:
        """Return the review, or None."""
        return await self._store.read(lambda conn: questions.find_review(conn, review_id))

    async def _asked(self, review_id: str) -> Review:
        if (review := await self.review(review_id)) is None:
            raise OperationRefused("unknown_review")
        return review

    async def _load(self, command_id: str) -> Saga:
        saga, _ = await self._load_now(command_id)
        return saga

    async def _load_now(self, command_id: str) -> tuple[Saga, int]:
        """Return the saga and the time used to check and date an action on it."""

        def read(conn: Connection) -> tuple[Saga, int] | None:
            found = registry.find(conn, command_id)
            if found is None:
                return None
            return registry.load_saga(conn, found.root_id), judged_ms(conn, self._clock.now_ms())

        known = await self._store.hot(read)
        if known is None:
            raise OperationRefused("unknown_command")
        return known

    async def _change(self, command_id: str, operator: str, change: Change, beside: Beside | None = None) -> Saga:
        for _ in range(TRIES):
            saga, now_ms = await self._load_now(command_id)
            draft = UnitOfWork(saga, actor=operator, now_ms=now_ms)
            with _concerning(saga):
                change(saga, draft)
            draft.announce()
            if saga.root.lease_owner is None:
                draft.set(saga.root.command_id, next_check_at_ms=self._clock.now_ms())
            unit = draft.unit()
            try:
                if beside is None:
                    await self._store.commit(unit)
                else:
                    await self._store.transact(partial(_together, beside, unit))
            except Stale:
                continue
            if self._wake is not None:
                self._wake(Due(saga.root.command_id, saga.root.tenant))
            return draft.committed()
        raise OperationRefused("busy")


@contextmanager
def _concerning(saga: Saga) -> Iterator[None]:
    """Attach the command's ID to a refusal."""
    try:
        yield
    except OperationRefused as error:
        error.command_id = saga.root.command_id
        raise


def _together(beside: Beside, unit: Unit, conn: Connection) -> None:
    beside(conn)
    apply_unit(conn, unit)


def _ask_about(draft: UnitOfWork, yes: Approval, facts: dict[str, Any]) -> None:
    """Open a review for an approval withdrawn too late. It reuses the approval's number, so it opens only once."""
    number = yes.approval_id.partition("_")[2]
    if any(review.review_id == f"rev_{number}" for review in draft.saga.reviews):
        raise OperationRefused("already_withdrawn")
    draft.note(yes.command_id, Fact.APPROVAL_WITHDRAWN, facts)
    at = asking(draft.now_ms, lambda prefix: f"{prefix}_{number}", OWNER)
    open_review(draft, draft.root.command_id, ReviewKind.LATE_FACT, facts, at)
    draft.block(Blocker.FINDING_OPEN)


def _decidable(saga: Saga) -> Approval:
    if not saga.approvals:
        raise OperationRefused("not_awaiting_approval", standing(saga))
    newest = saga.approvals[-1]
    if newest.state is not ApprovalState.PENDING:
        by = " and ".join(name for name, _ in newest.given) or "the system"
        raise OperationRefused("already_decided", f"{newest.state} by {by}")
    if saga.root.ending is not None:
        raise OperationRefused("too_late", f"it is already being stopped: {saga.root.ending}")
    return newest


def _check_reason(reason: str) -> None:
    if len(reason) > REASON_CHARS_MAX:
        raise OperationRefused("reason_too_long", f"{len(reason)} > {REASON_CHARS_MAX}")
