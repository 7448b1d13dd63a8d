"""The registry's rows as values: commands, attempts, approvals and reviews.

A `SagaState` is loaded and committed as one aggregate. Every commit raises the root's `version`, so a concurrent write
makes the commit fail and the owner reload. Times are Unix milliseconds on the store's clock.
"""

import hashlib
import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import lru_cache
from itertools import takewhile, zip_longest
from typing import Any, Final, NamedTuple

from execution.core.events import canonical
from execution.core.frozen import fast_init
from execution.core.outcomes import PENDING, Receipt
from execution.core.root_kinds import LINK, UNDOES, Kind, Role, derive_kind, derive_role
from execution.core.states import (
    IN_DOUBT,
    TERMINAL,
    ApprovalState,
    AttemptCause,
    AttemptSettlement,
    Blocker,
    CommandKind,
    CompensationState,
    EffectClass,
    Phase,
    ReviewKind,
    State,
)

CONDITION_FALSE: Final = "condition_false"
"""The code that marks a step as skipped."""


@fast_init
@dataclass(frozen=True, kw_only=True)
class Command:
    """A registry row: a saga's root, a step, a gate or a compensation.

    position: order within the saga (root 0, steps from 1, then compensations).
    params: on the root, the frozen JSON that forward functions may read. The only other rows with parameters are
    removals (`removes`).
    next_check_at_ms: on the root, when the sweep is due; on a step, when its retry or next lookup is due.
    external_resource_id: on the root, the hash of the target that its intent names apart from the key.
    chain_seq, chain_head: the end of the row's journal chain.
    look_count: lookups made for the current unknown outcome.
    claim_count: counted separately from attempts, to detect a payload that crashes its worker.
    """

    command_id: str
    root_id: str
    parent_id: str | None
    position: int
    kind: CommandKind
    object_kind: str
    object_id: str
    object_version: int
    workflow_id: str
    saga_id: str
    tenant: str
    site: str
    decision_id: str
    capability_id: str
    principal: str
    command_type: str
    definition_version: int
    effect_class: EffectClass
    target_system: str
    target_resource: str
    expected_version: str | None = None
    idempotency_key: str
    request_fingerprint: str = ""
    payload_ref: str | None = None
    params: str = ""
    state: State
    phase: Phase | None = None
    attempt_count: int = 0
    claim_count: int = 0
    look_count: int = 0
    created_at_ms: int
    started_at_ms: int | None = None
    last_attempt_at_ms: int | None = None
    completed_at_ms: int | None = None
    deadline_at_ms: int | None = None
    not_before_ms: int | None = None
    external_resource_id: str | None = None
    external_version: str | None = None
    result_reference: str | None = None
    receipt: str | None = None
    verified_at_ms: int | None = None
    error_class: str | None = None
    error_code: str | None = None
    next_retry_at_ms: int | None = None
    lease_owner: str | None = None
    lease_epoch: int = 0
    lease_until_ms: int | None = None
    compensates: str | None = None
    compensation_command: str | None = None
    compensation_state: CompensationState = CompensationState.NOT_NEEDED
    human_review_required: bool = False
    next_check_at_ms: int | None = None
    blockers: str = ""
    ending: str | None = None
    repeat_of: str | None = None
    generation: str = ""
    correlation_id: str
    trace_id: str | None = None
    version: int = 1
    chain_seq: int = 0
    chain_head: str = ""

    @property
    def is_root(self) -> bool:
        return self.parent_id is None

    @property
    def saga_kind(self) -> Kind:
        """On a root, what the command is. `kind` is the row's place in its saga."""
        return derive_kind(self.command_type, self.object_kind)

    @property
    def role(self) -> Role:
        """On a root, on whose behalf the command runs."""
        return derive_role(parse_params(self.params)) if self.params else Role.STANDALONE

    @property
    def is_undo(self) -> bool:
        """On a root, whether the command reverses another one. A plan of undos is not one itself."""
        return UNDOES in self.params and bool(parse_params(self.params)["plan"].get(UNDOES))

    @property
    def plan_id(self) -> str | None:
        """On a root, the plan that admitted the command."""
        link = parse_params(self.params).get(LINK) if self.params else None
        return link["group_id"] if link else None

    @property
    def job_id(self) -> str:
        """On a root, the command that was proposed: its plan, or else the command itself."""
        return self.plan_id or self.command_id

    @property
    def removes(self) -> bool:
        """Whether this compensation removes a duplicate (`core.duplicates`) instead of the step's own effect."""
        return self.compensates is not None and self.params != ""

    @property
    def outage_since_ms(self) -> int | None:
        """When the step began to wait for an unavailable system. Stored in `not_before_ms`: steps have no schedule."""
        return None if self.is_root else self.not_before_ms

    @property
    def is_terminal(self) -> bool:
        """Whether the command has reached a final state."""
        return self.state in TERMINAL

    @property
    def is_skipped(self) -> bool:
        """Whether the step's condition was false. It counts as finished, but has no effect and no receipt."""
        return self.state is State.SUCCESS and self.error_code == CONDITION_FALSE

    @property
    def is_pending(self) -> bool:
        """Whether the last lookup found the step's work still running in the external system."""
        return self.state in IN_DOUBT and self.error_code == PENDING and self.receipt is not None

    @property
    def blocked_by(self) -> frozenset[Blocker]:
        if not self.blockers:
            return frozenset()
        return frozenset(Blocker(name) for name in self.blockers.split(",") if name)


def blockers_text(blockers: Iterable[Blocker]) -> str:
    """Serialize blockers for storage."""
    return ",".join(sorted(blocker.value for blocker in set(blockers)))


@fast_init
@dataclass(frozen=True, kw_only=True)
class Attempt:
    """One attempt at a step, committed before any byte is sent.

    request_digest: SHA-256 of the exact request bytes.
    terms: `Bounds.terms()` as JSON, so that any worker can compute quiescence.
    quiescent_after_s: Q, or None if unknown.
    incarnation: the store's incarnation at the fence.
    """

    attempt_id: str
    command_id: str
    root_id: str
    number: int
    idempotency_key: str
    resource: str
    cause: AttemptCause
    lease_epoch: int
    request_digest: str
    deadline_s: float
    fenced_at_ms: int
    terms: str
    quiescent_after_s: float | None
    incarnation: str
    settlement: AttemptSettlement = AttemptSettlement.OPEN
    settled_at_ms: int | None = None
    code: str | None = None
    receipt: str | None = None
    sent_late: bool = False

    @property
    def quiet_ms(self) -> int | None:
        """The time, by the store's clock alone, after which the attempt cannot take effect. None if unknown."""
        if self.settled_at_ms is not None:
            return self.settled_at_ms
        return None if self.quiescent_after_s is None else self.fenced_at_ms + int(self.quiescent_after_s * 1000)


type ApproverSignature = tuple[str, str]
"""An approver (`operator:NAME`) and their signature."""


@dataclass(frozen=True, kw_only=True)
class Approval:
    """A request to approve one exact write.

    content_hash: the hash of `subject`, which the approver signs. request_digest: the digest of the pivot's request,
    compared at its fence. With several approvers, decided_by and signature are space-separated lists in the same order.
    """

    approval_id: str
    root_id: str
    command_id: str
    content_hash: str
    request_digest: str
    subject: str
    state: ApprovalState
    requested_at_ms: int
    expires_at_ms: int
    decided_at_ms: int | None = None
    decided_by: str | None = None
    signature: str | None = None
    reason: str | None = None

    @property
    def given(self) -> tuple[ApproverSignature, ...]:
        """The approvers and their signatures. A missing half is an empty string, which never verifies."""
        names, signatures = (self.decided_by or "").split(), (self.signature or "").split()
        return tuple(zip_longest(names, signatures, fillvalue=""))

    def with_signatures(self, given: Iterable[ApproverSignature]) -> Approval:
        """Return a copy with these approvers and signatures."""
        names, signatures = zip(*given, strict=True)
        return replace(self, decided_by=" ".join(names), signature=" ".join(signatures))


@dataclass(frozen=True, kw_only=True)
class Review:
    """A decision that needs an operator. `facts` is canonical JSON; `answered_at_ms` is when the ruling was signed."""

    review_id: str
    root_id: str
    command_id: str
    kind: ReviewKind
    facts: str
    verdicts: str
    opened_at_ms: int
    owner: str
    closed_at_ms: int | None = None
    closed_by: str | None = None
    verdict: str | None = None
    reason: str | None = None
    answered_at_ms: int | None = None
    signature: str | None = None

    @property
    def cause(self) -> str:
        """The error code behind the review (the first finding's, if there are several), or an empty string."""
        facts = json.loads(self.facts)
        first = next(iter(facts.get("findings") or ()), facts)
        return str(first.get("code") or "")


def _is_compensation(row: Command) -> bool:
    return row.kind is CommandKind.COMPENSATION


@fast_init
@dataclass(frozen=True, kw_only=True)
class SagaState:
    """The aggregate: `root` plus `members` in position order, attempts and approvals in creation order."""

    root: Command
    members: tuple[Command, ...]
    attempts: tuple[Attempt, ...] = ()
    approvals: tuple[Approval, ...] = ()
    reviews: tuple[Review, ...] = ()
    sealed: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)
    """The erasable documents that the rows refer to, by hash. See `attachments`."""

    @property
    def kind(self) -> Kind:
        """What the command is."""
        return self.root.saga_kind

    def member(self, command_id: str) -> Command:
        """The row with that id (the root included); KeyError when it is not of this saga."""
        if command_id == self.root.command_id:
            return self.root
        for row in self.members:
            if row.command_id == command_id:
                return row
        raise KeyError(command_id)

    def find_part(self, command_type: str) -> Command | None:
        """The forward step or gate of that type, None when this saga does not have it."""
        for row in self.members:
            if row.command_type == command_type and row.compensates is None:
                return row
        return None

    def review(self, review_id: str) -> Review:
        """Return the review with that id."""
        return next(review for review in self.reviews if review.review_id == review_id)

    @property
    def removals(self) -> tuple[Command, ...]:
        """The commands that remove duplicates. Compensations are ordered after all steps."""
        return tuple(row for row in takewhile(_is_compensation, reversed(self.members)) if row.removes)

    @property
    def is_removing_duplicate(self) -> bool:
        """Whether the removal of a duplicate is in progress and not in review."""
        return any(not row.is_terminal and row.state is not State.NEEDS_REVIEW for row in self.removals)

    def attempts_of(self, command_id: str) -> tuple[Attempt, ...]:
        return tuple([attempt for attempt in self.attempts if attempt.command_id == command_id])

    def open_attempts(self, command_id: str) -> tuple[Attempt, ...]:
        """Its attempts that are not individually proven unsent, refused or landed."""
        return tuple(
            [a for a in self.attempts if a.command_id == command_id and a.settlement is AttemptSettlement.OPEN]
        )

    def effective_attempts(self, command_id: str) -> tuple[Attempt, ...]:
        """Its attempts that took effect or may have."""
        may = (AttemptSettlement.OPEN, AttemptSettlement.LANDED)
        return tuple(a for a in self.attempts if a.command_id == command_id and a.settlement in may)

    def refused_attempt(self, command_id: str) -> Attempt | None:
        """Return the step's latest attempt if it got an error response. The system may have applied it anyway."""
        made = self.attempts_of(command_id)
        return made[-1] if made and made[-1].settlement is AttemptSettlement.REFUSED else None

    def approval_pending_or_given(self) -> Approval | None:
        """The newest approval that is pending or approved."""
        alive = (ApprovalState.PENDING, ApprovalState.APPROVED)
        return next((a for a in reversed(self.approvals) if a.state in alive), None)


@lru_cache(maxsize=64)
def parse_params(text: str) -> dict[str, Any]:
    """Parse a root's frozen parameters.

    The result is cached, because every step reads it and it may be large. Do not modify it.
    """
    params: dict[str, Any] = json.loads(text)
    return params


def plan_hash(root: Command) -> str:
    """Return the SHA-256 of a command's frozen plan."""
    return hashlib.sha256(canonical(parse_params(root.params)["plan"]).encode()).hexdigest()


def receipt_json(receipt: Receipt) -> dict[str, Any]:
    """A receipt as it is journaled."""
    return {
        "resource_id": receipt.resource_id,
        "version": receipt.version,
        "reference": receipt.reference,
        "data": dict(receipt.data),
    }


@lru_cache(maxsize=1024)
def parse_receipt(text: str) -> Receipt:
    """Parse a stored receipt. Cached, because receipts are immutable and read at every step."""
    return receipt_from_json(json.loads(text))


def receipt_from_json(body: Mapping[str, Any]) -> Receipt:
    """Build a receipt from its journaled form."""
    return Receipt(
        resource_id=body["resource_id"], version=body["version"], reference=body["reference"], data=body["data"]
    )


class DueSaga(NamedTuple):
    """A saga that needs a worker, and its tenant."""

    root_id: str
    tenant: str


@fast_init
@dataclass(frozen=True, kw_only=True)
class StepContext:
    """Everything that a forward, observe, verify or check function may read: frozen parameters and earlier receipts.

    `receipts` is keyed by command type; a compensation finds the receipt of the step that it undoes there too.
    `accepted_at_ms` is when the saga was accepted: the one time that is the same on every try.
    """

    installation: str
    tenant: str
    site: str
    key: str
    marker: str
    command_id: str
    root_id: str
    correlation_id: str
    params: Mapping[str, Any]
    accepted_at_ms: int = 0
    receipts: Mapping[str, Receipt] = field(default_factory=dict)
    expected_version: str | None = None
    attempt_number: int = 1
    unproven: int = 0
    pivot_at_ms: int | None = None
    """When the saga's pivot completed."""
    attempt_digests: tuple[str, ...] = ()
    """The request digests of this step's earlier attempts."""
    generation: str = ""
    """The key suffix of a deliberate repeat."""
    failed_sagas: frozenset[str] = frozenset()
    """The nested sagas that the command continues without."""
    revision: Mapping[str, Any] = field(default_factory=dict)
    """The `revision` in the latest approval request (see `ApprovalGate.revision`)."""
    last_batch: Receipt | None = None
    """The latest report of progress, if the step writes in batches."""
    is_in_plan: bool = False
    plan_id: str = ""
    previewed: Mapping[str, Receipt] = field(default_factory=dict)
    """When a plan is previewed again, what this call's checks found for its approver."""
    unsent_compensations: frozenset[str] = frozenset()
    """The saga's compensations that have made no attempt, by command type."""
    is_audit: bool = False
    """The lookup is for an audit or a review, so its result decides nothing by itself."""
    approved_at_ms: int | None = None
    """When the approval in force was given. None if there is none, or if it is newer than the step's first attempt."""
    first_attempt_at_ms: int | None = None
    """When the step was first attempted, if the saga has asked for an approval."""
