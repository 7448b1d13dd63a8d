"""Simulated operators who approve and rule, and editors who change the site directly."""

import asyncio
import json
from collections import Counter
from collections.abc import Sequence
from functools import partial
from typing import Any, Final

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from capabilities import base64url
from capabilities.keys import OperatorKey, sign_approval
from execution.admin.operations import OperationRefused, Operations
from execution.core.command import Approval, Review, SagaState
from execution.core.events import FactType, JournalEvent, canonical
from execution.core.states import ApprovalState, AttemptSettlement, Blocker, ReviewKind, Verdict
from execution.core.unit_of_work import CommitUnit
from execution.engine.approval.reauthorization import authorization_texts, steps_left
from execution.policy import signed_acts
from execution.policy.approvers import approval_statement
from execution.policy.people import Approver
from execution.policy.restrictions import ENDING, IMPOSING
from execution.store.commands.acts import OperatorAct, newest_ms, record
from execution.store.commands.registry import load_saga_if
from execution.store.connection import Connection
from server.simulation.engine.environment import ScheduleEnvironment
from server.simulation.engine.participants import CallerActors
from server.simulation.engine.scenario import ApprovalBehaviour, FaultAction, RulingBehaviour, ScheduledFault
from server.simulation.engine.seeded_machine import seeded_random

OPERATOR: Final = "op:ann"
SECOND: Final = "op:ben"
"""The second approver."""
_KEYS: Final = {
    name: OperatorKey(name=name, private=Ed25519PrivateKey.from_private_bytes(bytes(range(first, first + 32))))
    for first, name in enumerate((OPERATOR, SECOND))
}
_KEY: Final = _KEYS[OPERATOR]
_MAY: Final = frozenset({signed_acts.RULE, signed_acts.REAUTHORIZE}) | IMPOSING | ENDING
APPROVERS: Final = {name: Approver(key=key.public_key(), may=_MAY) for name, key in _KEYS.items()}
"""The operators that workers trust."""
RULINGS_MAX: Final = 5
"""The maximum number of ruling attempts per review."""
PATIENCE: Final = 5
"""How often each verdict is tried before a review counts as impossible to close."""
LOOKS_MAX: Final = 40


class SimulatedOperators:
    """Simulated operators. `ruled` holds commands with a ruling, and `in_vain` reviews that no ruling closes."""

    def __init__(self, schedule: ScheduleEnvironment, actors: CallerActors) -> None:
        self._at = schedule
        self._actors = actors
        self._rng = seeded_random(f"{schedule.scenario.seed} people")
        self._asked: set[str] = set()
        self._tries: Counter[str] = Counter()
        self._answers: Counter[tuple[str, str, str, str]] = Counter()
        self.ruled: dict[str, str] = {}
        self.in_vain: set[str] = set()

    def start(self) -> None:
        """Watch commits for approval requests and reviews."""
        self._at.witness.on_written = self._on_commit

    def went_back(self, sagas: Sequence[SagaState]) -> None:
        """Handle a restore, after which requests decided since the backup are open again."""
        for saga in sagas:
            self._asked.difference_update(approval.approval_id for approval in saga.approvals)
            self._handle_pending_approvals_and_reviews(saga.approvals, saga.reviews)

    def _on_commit(self, units: Sequence[CommitUnit]) -> None:
        for unit in units:
            if any(_lacks_authority(event) for event in unit.events) and self._rng.random() < 0.5:
                self._actors.do(self._rng.random() * 20.0, partial(self.reauthorize, unit.root_id))
            self._handle_pending_approvals_and_reviews(unit.new_approvals, (*unit.new_reviews, *unit.reviews))

    def _handle_pending_approvals_and_reviews(self, approvals: Sequence[Approval], reviews: Sequence[Review]) -> None:
        for approval in approvals:
            if approval.state is ApprovalState.PENDING and approval.approval_id not in self._asked:
                self._asked.add(approval.approval_id)
                self._actors.do(self._at.scenario.answer_s, partial(self._answer_approval, approval))
        for review in reviews:
            if review.closed_at_ms is None and review.verdict is None:
                self._schedule_ruling(review)

    # -- approvals -------------------------------------------------------------------------------------------------

    async def _answer_approval(self, approval: Approval) -> None:
        match self._at.scenario.answer:
            case ApprovalBehaviour.APPROVE:
                await self._give_required_approvals(approval)
            case ApprovalBehaviour.REJECT:
                await self._reject_approval(approval)
            case ApprovalBehaviour.IGNORE:
                return
            case ApprovalBehaviour.WITHDRAW:
                await self._give_required_approvals(approval)
                await asyncio.sleep(self._rng.random() * 2.0)
                await (self._reject_approval if self._rng.random() < 0.5 else self._maybe_withdraw_approval)(approval)
            case ApprovalBehaviour.WRONG_HASH:
                await self._approve_as(approval, "0" * 64)
                await self._give_required_approvals(approval)

    async def _give_required_approvals(self, approval: Approval) -> None:
        """Approve a request. Two approvers act concurrently or in sequence, and the first tries to count twice."""
        first = self._approve_request(approval, OPERATOR)
        if self._at.scenario.approvals == 1:
            await first
        elif self._rng.random() < 0.5:
            await asyncio.gather(first, self._approve_request(approval, SECOND))
        else:
            await first
            await self._approve_request(approval, OPERATOR)
            await asyncio.sleep(self._rng.random() * 10.0)
            await self._approve_request(approval, SECOND)

    async def _approve_request(self, approval: Approval, name: str) -> None:
        said = (approval.approval_id, approval.content_hash, name)
        self._at.witness.said_yes.add(said)
        self._at.witness.taken_back.discard(said)
        await self._approve_as(approval, approval.content_hash, name)

    async def _approve_as(self, approval: Approval, content_hash: str, name: str = OPERATOR) -> None:
        signature = base64url.encode(sign_approval(_KEYS[name], approval_statement(approval, name)))
        await self._actors.insist(
            lambda gateway: gateway.operations.approve(
                approval.root_id, content_hash=content_hash, operator=name, signature=signature, approvers=APPROVERS
            )
        )

    async def _reject_approval(self, approval: Approval) -> None:
        await self._actors.insist(
            lambda gateway: _run_to_completion(
                gateway.operations.reject(approval.root_id, operator=OPERATOR, reason="no")
            )
        )

    async def _maybe_withdraw_approval(self, approval: Approval) -> None:
        in_time = await self._actors.insist(
            lambda gateway: gateway.operations.unapprove(approval.root_id, operator=OPERATOR, reason="not yet")
        )
        if in_time is True:
            self._at.witness.taken_back.add((approval.approval_id, approval.content_hash, OPERATOR))
        if self._at.scenario.approvals > 1 and self._rng.random() < 0.5:
            await self._approve_request(approval, OPERATOR)

    async def cancel(self, where: float) -> None:
        """Cancel one of the commands."""
        roots = self._actors.roots
        if roots:
            root_id = roots[int(where * len(roots))]
            await self._actors.insist(
                lambda gateway: _run_to_completion(gateway.operations.cancel(root_id, operator=OPERATOR, reason="stop"))
            )

    async def reauthorize(self, root_id: str) -> None:
        """Authorize the command's remaining steps."""
        at, now_ms = self._at, self._at.clock.now_ms()
        saga = at.bench.read(lambda conn: load_saga_if(conn, root_id, lambda root: not root.is_terminal))
        if saga is None:
            return

        steps = steps_left(saga, at.catalog.definition(saga.root.command_type, saga.root.definition_version))
        terms: dict[str, Any] = {
            "until_ms": now_ms + int(self._rng.choice((5.0, 3600.0)) * 1000),
            "policy_hash": at.catalog.policy_hash(saga.root),
            "reason": "looked",
        }
        bound = authorization_texts(saga.root, steps, **terms)
        given = [self.signed_payload(signed_acts.REAUTHORIZE, root_id, now_ms, **each) for each in bound]
        at.witness.words.update((act.act_id, (root_id, step)) for act, step in zip(given, steps, strict=True))
        await self._actors.insist(
            lambda gateway: _run_to_completion(
                gateway.operations.reauthorize(root_id, operator=OPERATOR, given=given, **terms)
            )
        )

    def signed_payload(self, verb: str, subject: str, at_ms: int, **what: Any) -> OperatorAct:
        """What the operator signs."""
        act_id, text = self._at.ids.new("act"), canonical(what)
        return signed_acts.signed_act(
            OperatorAct(act_id=act_id, verb=verb, subject=subject, by=OPERATOR, at_ms=at_ms, what=text), _KEY
        )

    def signs(self, verb: str, restriction: str, conn: Connection) -> int:
        """Sign and store an act that imposes or lifts a restriction, and return its time in the order of such acts."""
        at_ms = max(self._at.clock.now_ms(), newest_ms(conn, (restriction,), IMPOSING | ENDING) + 1)
        record(conn, self.signed_payload(verb, restriction, at_ms, reason="simulated"))
        return at_ms

    # -- rulings ---------------------------------------------------------------------------------------------------

    def _schedule_ruling(self, review: Review) -> None:
        if self._at.scenario.rules is RulingBehaviour.PATIENT:
            if self._least_tried_verdict(review)[0] >= PATIENCE:
                self.in_vain.add(review.review_id)
                return
        elif self._at.scenario.rules is RulingBehaviour.SILENT or self._tries[review.review_id] >= RULINGS_MAX:
            return
        self._tries[review.review_id] += 1
        self._actors.do(1.0 + self._rng.random() * 8.0, partial(self._rule_on_review, review))

    def _least_tried_verdict(self, review: Review) -> tuple[int, Verdict]:
        """Return the count and verdict least often tried on this review, across all its reopenings."""
        offered = [Verdict(name) for name in review.verdicts.split(",")]
        return min(
            ((self._answers[_ruling_key(review, verdict)], verdict) for verdict in offered), key=lambda given: given[0]
        )

    async def _rule_on_review(self, review: Review) -> None:
        for _ in range(LOOKS_MAX):
            if not self._cannot_know_yet(review):
                break
            await asyncio.sleep(5.0)
        verdict = self._choose_verdict(review)
        self._answers[_ruling_key(review, verdict)] += 1
        answer = await self._actors.insist(lambda gateway: self._request_ruling(gateway.operations, review, verdict))
        if not isinstance(answer, OperationRefused):
            self.ruled[review.command_id] = verdict

    async def _request_ruling(self, operations: Operations, review: Review, verdict: Verdict) -> Review:
        at_ms = self._at.clock.now_ms()
        said = signed_acts.ruling_payload(review, verdict=verdict, reason="looked")
        act = signed_acts.ruling_act(review.review_id, by=OPERATOR, at_ms=at_ms, **said)
        signature = signed_acts.signed_act(act, _KEY).signature
        return await operations.request_ruling(
            review.review_id, verdict=verdict, operator=OPERATOR, reason="looked", at_ms=at_ms, signature=signature
        )

    def _cannot_know_yet(self, review: Review) -> bool:
        """Whether the operator must wait for in-flight requests.

        This applies to systems with no declared run time, and before removing duplicates.
        """
        quiet_ms = [
            attempt.quiet_ms
            for attempt in self._at.witness.attempts.values()
            if attempt.command_id == review.command_id and attempt.settlement is AttemptSettlement.OPEN
        ]
        unknown, now_ms = None in quiet_ms, self._at.clock.now_ms()
        more = review.kind is ReviewKind.DUPLICATE and any(time is None or time > now_ms for time in quiet_ms)
        return more or (unknown and bool(self._at.world.log.in_flight))

    def _choose_verdict(self, review: Review) -> Verdict:
        offered = tuple(Verdict(name) for name in review.verdicts.split(","))
        if Verdict.COMPENSATE in offered and self._at.scenario.rules is RulingBehaviour.HONEST:
            return Verdict.COMPENSATE
        mail = self._at.witness.rows[review.command_id].target_system in ("mail", "webhook")
        if review.kind is ReviewKind.OUTCOME_UNKNOWN and (mail or self._at.scenario.rules is RulingBehaviour.HONEST):
            return Verdict.PRESENT if self._has_landed(review.command_id) else Verdict.ABSENT
        if mail and self._has_landed(review.command_id):
            return Verdict.ABANDON if Verdict.ABANDON in offered else offered[0]
        if self._at.scenario.rules is RulingBehaviour.PATIENT:
            return self._least_tried_verdict(review)[1]
        return offered[int(self._rng.random() * len(offered))]

    def _has_landed(self, command_id: str) -> bool:
        key = self._at.witness.rows[command_id].idempotency_key
        digests = {a.request_digest for a in self._at.witness.every_attempt() if a.idempotency_key == key}
        return any(effect.digest in digests for effect in self._at.world.log.effects)

    # -- by hand ---------------------------------------------------------------------------------------------------

    def make_manual_change(self, fault: ScheduledFault) -> None:
        """Make a manual change in an external system, bypassing Remit."""
        (
            self._change_repository_manually
            if fault.act in (FaultAction.PUSH, FaultAction.MERGE, FaultAction.CLOSE)
            else self._change_site_manually
        )(fault)

    def _change_site_manually(self, fault: ScheduledFault) -> None:
        """Edits, trashes or publishes."""
        site = self._at.world.site
        if fault.act is FaultAction.SQUAT:
            site.person_creates("tea")
            return
        ours = [post for post in site.posts.values() if post.owner == "remit"]
        if ours:
            post = ours[int(fault.pick * len(ours))]
            site.person_writes(post.post_id, fault.act)

    def _change_repository_manually(self, fault: ScheduledFault) -> None:
        """Pushes to a version's branch, or merges or closes its request."""
        edge = self._at.world.edge
        if edge is None:
            return
        branches, pulls = tuple(edge.branches.branch_heads), tuple(edge.branches.pulls.all)
        if fault.act is FaultAction.PUSH and branches:
            edge.branches.person_pushes(branches[int(fault.pick * len(branches))])
        if fault.act is not FaultAction.PUSH and pulls:
            state = "merged" if fault.act is FaultAction.MERGE else "closed"
            edge.branches.pulls.close_manually(pulls[int(fault.pick * len(pulls))], state)


def _ruling_key(review: Review, verdict: Verdict) -> tuple[str, str, str, str]:
    return review.command_id, review.kind, review.cause, verdict


def _lacks_authority(event: JournalEvent) -> bool:
    """Whether a waiting or abandoned step could continue with an operator's authorization."""
    if event.type is FactType.REVIEW_OPENED:
        return bool(json.loads(event.body)["kind"] == ReviewKind.REVOKED_AFTER_PIVOT)
    body = json.loads(event.body) if event.type is FactType.BLOCKED else {}
    waits = body.get("blocker") in (Blocker.AWAITING_AUTHORIZATION, Blocker.HELD)
    return waits and not any(scope.startswith("freeze:") for scope in body.get("scopes", ()))


async def _run_to_completion(work: Any) -> bool:
    await work
    return True
