"""Collects the changes to a saga that the store writes in one transaction.

A `UnitOfWork` starts from the loaded saga and produces a `CommitUnit`: version-guarded updates, new rows and chained
events. Every unit raises the root's version, so two writers can never both commit from the same state.
"""

from collections.abc import Callable
from dataclasses import dataclass
from operator import attrgetter
from typing import Any

from execution.core.calls.attachments import SALT, Attachment, AttachmentKind, document_digest, unsealed_plan
from execution.core.calls.member_order import ordered_json
from execution.core.command import Approval, Attempt, Command, Review, SagaState, blockers_text
from execution.core.events import GENESIS, EventType, FactType, JournalEvent, canonical, next_chained_event
from execution.core.frozen import fast_init, fast_replace
from execution.core.states import TERMINAL, Blocker, Phase, State
from execution.core.transitions import Trigger, next_state

_ATTEMPT_ID, _APPROVAL_ID, _REVIEW_ID = map(attrgetter, ("attempt_id", "approval_id", "review_id"))


@dataclass(frozen=True, slots=True, kw_only=True)
class PublicationSpacing:
    """The minimum interval between two scheduled publications on one site."""

    tenant: str
    site: str
    distance_ms: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Authorization:
    """An operator's verified authorization for one request of one step, including resends of the same bytes."""

    act_id: str
    policy_hash: str
    until_ms: int
    in_window: bool = False


@fast_init
@dataclass(frozen=True, kw_only=True)
class Fence:
    """The conditions checked, along with row versions, in the transaction that writes an attempt.

    scopes: restriction keys (freezes and revocations), any of which stops the effect; see `store.authority`.
    finish_only: may complete after the pivot even if the grant lapsed or was revoked.
    approval_id: must be APPROVED for this request digest and unexpired at `now_ms`; None if not needed.
    policy_hash: the current policy, which must match the grant's.
    action, resources: the operation and all it touches, in token notation. A token's grant must still cover them.
    spacing: the site's publication slot that must be free, if any.
    authorization: replaces a grant that lapsed, was revoked or was issued under another policy.
    ruled: an operator's ruling authorizes the attempt, so no grant is needed.
    approved_until_ms: a signed schedule extends the grant until this time.
    remembered: scopes that are in force regardless of what is stored.
    """

    root_id: str
    scopes: tuple[str, ...]
    finish_only: bool
    approval_id: str | None
    request_digest: str
    policy_hash: str
    now_ms: int
    action: str
    resources: tuple[str, ...]
    spacing: PublicationSpacing | None = None
    authorization: Authorization | None = None
    ruled: bool = False
    remembered: frozenset[str] = frozenset()
    approved_until_ms: int = 0
    plan_hash: str | None = None
    """What the approval must match instead of `request_digest`, if it binds the plan (`ApprovalGate.covers`)."""


@fast_init
@dataclass(frozen=True, kw_only=True)
class CommitUnit:
    """Everything that one transaction writes, all or none.

    cas: (row as it will be, version that it must still have). changed: for each of `cas` the columns that may differ
    from what is stored; empty means all. outbox: (topic, root id) rows for the relay. locks_take: resources for the
    root, all or none. locks_free: whether all locks of the root are freed.
    """

    root_id: str
    cas: tuple[tuple[Command, int], ...] = ()
    changed: tuple[frozenset[str], ...] = ()
    new_commands: tuple[Command, ...] = ()
    events: tuple[JournalEvent, ...] = ()
    new_attempts: tuple[Attempt, ...] = ()
    attempts: tuple[Attempt, ...] = ()
    new_approvals: tuple[Approval, ...] = ()
    approvals: tuple[Approval, ...] = ()
    new_reviews: tuple[Review, ...] = ()
    reviews: tuple[Review, ...] = ()
    outbox: tuple[str, ...] = ()
    locks_take: tuple[str, ...] = ()
    locks_free: bool = False
    fence: Fence | None = None
    attachments: tuple[Attachment, ...] = ()
    now_ms: int = 0


class UnitOfWork:
    """Collects the changes of one commit. Reading through it (`saga`, `row`) shows what was already changed.

    `opening`: none of the saga's rows is stored yet; the unit inserts them all.
    """

    def __init__(self, saga: SagaState, *, actor: str, now_ms: int, opening: bool = False) -> None:
        self._before = {row.command_id: row for row in (saga.root, *saga.members)}
        self._rows = self._before.copy()  # the root, then the members in order
        self._changes: dict[str, dict[str, Any]] = {}
        self._touched: dict[str, set[str]] = {}
        self._chains: dict[str, tuple[int, str]] = {}
        self._root_id = saga.root.command_id
        self._actor = actor
        self.now_ms = now_ms
        self._events: list[JournalEvent] = []
        self._new: list[str] = list(self._rows) if opening else []
        self._attempts = _RowChanges(saga.attempts, _ATTEMPT_ID)
        self._approvals = _RowChanges(saga.approvals, _APPROVAL_ID)
        self._reviews = _RowChanges(saga.reviews, _REVIEW_ID)
        self._sealed = saga.sealed
        self._attachments: dict[str, Attachment] = {}
        self._outbox: list[str] = []
        self._locks_take: tuple[str, ...] = ()
        self._locks_free = False
        self._saga: SagaState | None = saga
        self.fence: Fence | None = None

    @property
    def saga(self) -> SagaState:
        """The saga with the pending changes applied."""
        if self._saga is None:
            for command_id in tuple(self._changes):
                self.row(command_id)
            rows = tuple(self._rows.values())
            self._saga = SagaState(
                root=rows[0],
                members=rows[1:],
                attempts=self._attempts.now,
                approvals=self._approvals.now,
                reviews=self._reviews.now,
                sealed=self._sealed,
            )
        return self._saga

    @property
    def root(self) -> Command:
        """The root with the pending changes applied."""
        return self.row(self._root_id)

    @property
    def has_events(self) -> bool:
        """Whether anything was journaled."""
        return bool(self._events)

    def row(self, command_id: str) -> Command:
        """Return a row with the pending changes applied."""
        if command_id in self._changes:
            changes = self._changes.pop(command_id)
            self._touched.setdefault(command_id, set()).update(changes)
            self._rows[command_id] = fast_replace(self._rows[command_id], changes)
        return self._rows[command_id]

    def add_command(self, row: Command) -> None:
        """Add a member row, such as a compensation."""
        self._rows[row.command_id] = row
        self._new.append(row.command_id)
        self._saga = None

    def set(self, command_id: str, **columns: Any) -> None:
        """Change columns of a row without an event (times, leases, counters)."""
        if command_id in self._changes:
            self._changes[command_id].update(columns)
        else:
            self._changes[command_id] = columns
        self._saga = None

    def note(self, command_id: str, type_: EventType, body: dict[str, Any] | None = None) -> None:
        """Append an event to the command's chain. The row's chain head is updated when the unit is built."""
        row = self._rows[command_id]
        seq, head = self._chains.get(command_id) or (row.chain_seq, row.chain_head or GENESIS)
        event = next_chained_event(
            prev_hash=head,
            command_id=command_id,
            seq=seq + 1,
            type_=type_,
            actor=self._actor,
            at_ms=self.now_ms,
            body=body or {},
        )
        self._events.append(event)
        self._chains[command_id] = event.seq, event.hash

    def move(self, command_id: str, trigger: Trigger, body: dict[str, Any] | None = None, **columns: Any) -> None:
        """Apply and journal a state transition, updating `columns` with it."""
        changes, row = self._changes.setdefault(command_id, {}), self._rows[command_id]
        state = next_state(changes.get("state", row.state), trigger)
        if state in TERMINAL:
            columns.setdefault("completed_at_ms", self.now_ms)
        changes.update(columns, state=state)
        if state in TERMINAL or state is State.NEEDS_REVIEW:
            self.end_outage(command_id)
        self._saga = None
        self.note(command_id, trigger, body)

    def begin_outage(self, command_id: str) -> None:
        """Open the step's retry window, unless it is open already."""
        if self.row(command_id).outage_since_ms is None:
            self.set(command_id, not_before_ms=self.now_ms)

    def end_outage(self, command_id: str) -> None:
        """Record that the step no longer waits for its system. A later outage gets a new retry window."""
        # `row` would copy the row to apply its pending changes, which rarely concern this column.
        is_pending = "not_before_ms" in self._changes.get(command_id, ())
        row = self.row(command_id) if is_pending else self._rows[command_id]
        if row.outage_since_ms is not None:
            self.set(command_id, not_before_ms=None)

    def phase(self, phase: Phase) -> None:
        """Change the saga's phase, journaled on the root."""
        before = self.root.phase
        if before is not phase:
            self.set(self._root_id, phase=phase)
            self.note(self._root_id, FactType.PHASE_CHANGED, {"from": before, "to": phase})

    def block(self, blocker: Blocker, body: dict[str, Any] | None = None) -> None:
        """Add a blocker to the root (idempotent)."""
        blocked = self.root.blocked_by
        if blocker not in blocked:
            self.set(self._root_id, blockers=blockers_text(blocked | {blocker}))
            self.note(self._root_id, FactType.BLOCKED, {"blocker": blocker, **(body or {})})

    def unblock(self, blocker: Blocker) -> None:
        """Remove a blocker from the root (idempotent)."""
        blocked = self.root.blocked_by
        if blocker in blocked:
            self.set(self._root_id, blockers=blockers_text(blocked - {blocker}))
            self.note(self._root_id, FactType.UNBLOCKED, {"blocker": blocker})

    def put_attempt(self, attempt: Attempt) -> None:
        """Insert or update an attempt."""
        self._attempts.put(attempt)
        self._saga = None

    def put_approval(self, approval: Approval) -> None:
        """Insert or update an approval request."""
        self._approvals.put(approval)
        self._saga = None

    def put_review(self, review: Review) -> None:
        """Insert or update a review."""
        self._reviews.put(review)
        self._saga = None

    def attach(self, command_id: str, kind: AttachmentKind, body: dict[str, Any]) -> None:
        """Store an erasable document that no row refers to."""
        # An undo sends the earlier values back, so their members keep their order.
        encode = ordered_json if kind is AttachmentKind.BEFORE else canonical
        text = encode({**body, "command_id": command_id, "kind": kind, SALT: unsealed_plan(self.saga).get(SALT)})
        seq = self._rows[command_id].chain_seq
        self._attachments[text] = Attachment(command_id=command_id, kind=kind, text=text, seq=seq)

    def attach_sealed(self, command_id: str, text: str) -> None:
        """Store an erasable document that a row refers to by its hash."""
        self._attachments[text] = Attachment(command_id=command_id, kind=AttachmentKind.SEALED, text=text)
        self._sealed, self._saga = {**self._sealed, document_digest(text): text}, None

    def attach_call(self, command_id: str, text: str) -> None:
        """Store an erasable document about one call of a plan. It is loaded by its hash, not with the saga."""
        self._attachments[text] = Attachment(command_id=command_id, kind=AttachmentKind.CALL, text=text)

    def add_wakeup(self, topic: str = "run") -> None:
        """Add an outbox row that wakes the saga."""
        self._outbox.append(topic)

    def take_locks(self, resources: tuple[str, ...]) -> None:
        """Take semantic locks for the root, all or none, in canonical order."""
        self._locks_take = tuple(sorted(set(resources)))

    def free_locks(self) -> None:
        """Free every semantic lock of the root."""
        self._locks_free = True

    def unit(self) -> CommitUnit:
        """Build the unit to commit, incrementing the version of the root and of each changed row."""
        for command_id, (seq, head) in self._chains.items():
            self.set(command_id, chain_seq=seq, chain_head=head)
        cas, changed = [], []
        changing = {self._root_id, *self._changes, *self._touched}.difference(self._new)
        for command_id in filter(changing.__contains__, self._before):
            expected = self._before[command_id].version
            self.set(command_id, version=expected + 1)
            cas.append((self.row(command_id), expected))
            changed.append(frozenset(self._touched[command_id]))
        new_attempts, attempts = self._attempts.split()
        new_approvals, approvals = self._approvals.split()
        new_reviews, reviews = self._reviews.split()
        return CommitUnit(
            root_id=self._root_id,
            cas=tuple(cas),
            changed=tuple(changed),
            new_commands=tuple(map(self.row, self._new)),
            events=tuple(self._events),
            new_attempts=new_attempts,
            attempts=attempts,
            new_approvals=new_approvals,
            approvals=approvals,
            new_reviews=new_reviews,
            reviews=reviews,
            outbox=tuple(self._outbox),
            locks_take=self._locks_take,
            locks_free=self._locks_free,
            fence=self.fence,
            attachments=tuple(self._attachments.values()),
            now_ms=self.now_ms,
        )

    def committed(self) -> SagaState:
        """Return the saga as it is after the commit, with incremented versions."""
        return self.saga


class _RowChanges[T]:
    """Tracks the new and changed attempts, approvals or reviews."""

    __slots__ = ("_before", "_id", "_put", "now")

    def __init__(self, before: tuple[T, ...], id_of: Callable[[T], str]) -> None:
        self._before = before
        self._id = id_of
        self._put: dict[str, T] = {}
        self.now = before

    def put(self, row: T) -> None:
        """Insert or replace a row."""
        self._put[self._id(row)] = row
        self.now = tuple(({self._id(known): known for known in self._before} | self._put).values())

    def split(self) -> tuple[tuple[T, ...], tuple[T, ...]]:
        """Return the inserted rows and the updated rows."""
        if not self._put:
            return (), ()
        known = set(map(self._id, self._before))
        new = tuple([row for id_, row in self._put.items() if id_ not in known])
        return new, tuple([row for id_, row in self._put.items() if id_ in known])
