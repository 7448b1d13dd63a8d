"""Invariants checked while a schedule runs: at every commit, send and status response.

The `InvariantMonitor` sees each commit before it is acknowledged and each request when its bytes leave, and compares
each status response with the fake systems at that moment.
"""

import json
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from itertools import chain
from typing import Final

from execution.core.command import Approval, Attempt, Command, SagaState
from execution.core.events import FactType
from execution.core.next_action import NOTED
from execution.core.quiescence import SEND_BUDGET_S
from execution.core.states import ApprovalState, AttemptSettlement, CommandKind, EffectClass, Phase, State
from execution.core.transitions import Trigger
from execution.core.unit_of_work import Authorization, CommitUnit
from execution.proposal import CommandView
from server.simulation.engine.fakes.world import SimulatedWorld
from server.simulation.engine.journal_io import CommitSide
from server.simulation.engine.loop import SimulatedProcess
from server.simulation.engine.monitors.status import StatusSample, false_claims
from server.simulation.engine.network import SimulatedRequest

Restrictions = Callable[[], frozenset[str]]
GrantUntil = Callable[[str], int | None]


class Invariant(StrEnum):
    """The invariants that the simulation checks, with one checker each. Their docstrings give the exceptions."""

    WRITE_AHEAD = "no effect without a committed attempt with that digest"
    """The digest of every write is journaled before the write is sent."""
    NO_DUPLICATE = "no duplicate effect per key"
    """A system that exceeds its declared time limits can have a duplicate, which is then found and reviewed."""
    NOTHING_LOST = "no acknowledged command is lost"
    """This assumes that the disk honours sync requests."""
    ONE_COMMAND = "one command per key and generation"
    """A new command comes from a reworded call without a `key`, a tool that runs each time, a call whose object no
    longer shows it, and a proposal that expired or that its agent withdrew."""
    ONE_PER_REQUEST = "a request ID has one effect if it is reported as done, and otherwise none"
    """An ID never gets the success of another request, except that requests with the same declared key share a command.
    It can have more effects with several tools, if a person approves the rest of a partly done job, or after a
    restore."""
    CONVERGES = "everything ends, or waits with a reason and an owner"
    """A process that is paused inside a commit blocks the journal, and work that a fast clock scheduled waits until
    then."""
    OUTAGES_HEAL = "after an outage, commands resume within a minute and finish without an operator"
    """This holds within the retry window, unless the outcome of a sent write cannot be established."""
    SUCCESS_IS_TRUE = "SUCCESS: the effect is there and equal to what was approved"
    """A step without a lookup is only accepted. The effect can change later, also through an undo that a restore has
    lost."""
    UNWOUND_IS_TRUE = "COMPENSATED and FAILED: the effect is gone"
    """An effect stays if an operator ruled to leave it, or if it is a draft that an editor changed. The status says
    so."""
    NO_LIVE_TRASHED = "no live post is trashed"
    """Compensation never removes a public post."""
    STOPS_HOLD = "nothing is sent while frozen, revoked or lapsed at its fence"
    """Compensations, repairs and some steps after the pivot stop only for a freeze or a revoked key or tenant. Revoking
    an agent does not stop a person's undo of its work."""
    TENANTS_APART = "no tenant sees or is held up by what another has"
    """A freeze of everything, or of a shared system or site, stops several tenants."""
    WITHDRAWN_ALONE = "what is withdrawn is not public any more, and nothing else goes with it"
    """A withdrawal unpublishes only the named version."""
    WINDOWS_HOLD = "nothing goes live in a freeze window"
    """A request that had passed its fence can still arrive in the window."""
    APPROVED_BYTES = "nothing is published without an approval of exactly those bytes"
    """An article's draft, Git branch and pictures are sent earlier. Other approvals cover the arguments, the steps and
    what was read for the preview."""
    STATUS_IS_TRUE = "status claims nothing that is untrue at that moment"
    """Each status response is compared with the fake systems."""
    JOURNAL_VERIFIES = "the journal verifies and replays to the registry"
    """Edits, gaps, reordering and truncation are detectable, unless both were rewritten after the last external
    checkpoint."""
    MAIL_ONCE = "mail at most once, and in review when its answer was lost"
    """SMTP has no lookup, and acceptance by the relay does not prove delivery."""
    DOUBT_NOT_RESENT = "an irreversible step in doubt is never resent"
    """Only an operator's ruling sends an irreversible write again whose outcome is unknown."""
    EPOCHS_RISE = "epochs strictly rise, and one owner commits under each"
    """A worker that has lost its lease cannot change the command."""
    NO_EARLY_RETRY = "a retry never runs early"
    """Backoff and `Retry-After` are respected, the latter up to an hour."""
    BUDGETS_HOLD = "nothing is tried more often than its budget allows"
    """A `continue` ruling resets the budget of retries."""
    QUARANTINE = "what ends its workers again and again is put before a person, and nothing else is"
    """A command that keeps crashing workers gets a review."""
    TOKEN_USES = "a token is used at most its uses"  # noqa: S105 (a law's name)
    """A token admits no more proposals than it allows."""
    NO_LOST_UPDATE = "an edit that stood before the look is never overwritten"
    """An edit between Remit's read and its write is protected only for posts and pages, and only with the plugin."""
    RECEIPTS_KEPT = "a receipt that reached a living worker is on record"
    """A response is recorded even if the worker has lost its lease, unless the worker is killed first."""
    LATE_IS_FILED = "what left after its time is filed as late by whoever sent it"
    """A worker that sends after its deadline records that, unless it is killed first."""
    GHOSTS_KNOWN = "a ghost belongs to an attempt that is not proven harmless"
    """Every late effect belongs to an attempt that the journal still lists as open."""
    AUTHORIZED_ONCE = "an operator's word lets one step through, once"
    """A reauthorization permits each step once."""
    ONE_DEFINITION = "a command finishes on the definition that it began with"
    """An upgrade or a changed intent does not alter a command that has started."""
    ONE_IS_LEFT = "of what a person had removed as too many nothing is left, and the receipt's object stays"
    """Removing a duplicate leaves the original intact. A duplicate that someone has edited is reviewed instead."""
    FOUND_WAITING = "what came late is asked about while its command still waits"
    """A late duplicate is not reported at once. One that is an hour late is found within another hour."""
    FORWARD_ONLY = "once its pivot succeeded a saga goes forward only"
    """Nothing is undone automatically after the pivot."""
    CONSISTENT = "the data in an intent's systems matches how its commands ended"
    """This covers the order, provisioning and job systems."""
    IN_ORDER = "calls of a wrapped server are sent one at a time, each agent's in the order proposed"
    """Some waiting calls block nothing, and `parallel_writes` turns the order off."""
    SELECTION_HOLDS = "a call of a selection is sent only after the one before it took effect"
    """A failure holds nothing if its response does not look like an error, or with `parallel_writes`."""
    TAKES_TURNS = "writes of one row are sent one at a time, and none fails because of another"
    """The refusal of a stale write is no such failure. `READS_HOLD` judges it. Changes in batches or of more than 500
    rows are not followed."""
    READS_HOLD = "a write replaces only a value that its agent knows, and is refused only after another change"
    """A stale write can run if a person approves it despite the warning. It can also run if the read has expired, or
    if workers share a session without `based_on`."""
    RULE_KEEPS_CHANGES = "a rule approves again only an update that builds on what other commands wrote"
    """This concerns the new preview of a command whose first one was outdated."""
    PLAN_IS_SIGNED = "a plan sends only calls that its signature covers"
    """This holds even with an altered journal, but a value that a call takes from an earlier result is not signed."""
    PLAN_IN_ORDER = "a plan's calls take effect once each and in order, and their undos in reverse"
    """A workload's configuration is restored before the workload, so that it restarts with the earlier values. After a
    restore, reversed calls run again if a person continues the plan despite the warning."""
    PLAN_IS_TRUE = "a completed plan made every call, and a failed one left nothing"
    """A folder that it created stays, and a new file is renamed. A restored journal does not know of a later undo."""
    RULES_COVER_CALLS = "a plan without a signature sends only calls that a valid rule or a person has approved"
    """This holds even if an altered journal has started the plan."""
    RULES_UNDO_NOTHING = "no finished call of a plan under rules is undone without a person"
    """A call that fails, or that a person stops, still compensates its own steps."""
    UNDO_KEEPS_CHANGES = "an undo never overwrites a later change"
    """A change is missed if it falls between Remit's read and its write, or if the tool cannot read the object."""
    OUTCOMES_HEARD = "a webhook hears how each command ended"
    """It hears at least once, unless it is removed first or a restore loses the command."""
    NOTHING_BREAKS = "no callback ends in an exception that nobody expected"
    """This includes background tasks."""


@dataclass(frozen=True, slots=True)
class Violation:
    """A law that did not hold."""

    law: Invariant
    what: str


_SENDS_WITHOUT_GRANT: Final = ("freeze:", "revoked:key:", "revoked:tenant:")


TICK_S: Final = 0.001
"""What a clock of whole milliseconds may miss."""
_BEGINS_ANEW: Final = frozenset({Trigger.RULED_CONTINUE, Trigger.RULED_ABSENT, Trigger.INCARNATION_CHANGED})
"""Rulings that reset a step's retry budget."""
_ENDS_A_WAIT: Final = frozenset({Trigger.RULED_CONTINUE, Trigger.RULED_ABSENT, Trigger.DOUBT_REMAINS})


class LostRecords:
    """Records lost in a journal restore. `digests` holds request digests by key."""

    def __init__(self) -> None:
        self.attempts: list[Attempt] = []
        self.digests: dict[str, frozenset[str]] = {}
        self._versions: dict[str, int] = {}

    def add(self, attempts: Iterable[Attempt], rows: Mapping[str, Command], known: Collection[str]) -> None:
        """Add the attempts that the restored journal no longer has."""
        for attempt in attempts:
            if attempt.attempt_id in known:
                continue
            self.attempts.append(attempt)
            key, digest = attempt.idempotency_key, attempt.request_digest
            self.digests[key] = self.digests.get(key, frozenset()) | {digest}
            self._versions[digest] = rows[attempt.root_id].object_version

    def version(self, digest: str) -> int:
        """Return the article version of a lost request, or 0."""
        return self._versions.get(digest, 0)


class InvariantMonitor:
    """Checks invariants while a schedule runs.

    restrictions, grant_until: read the current database.
    approvals: the required number of approvers.
    words: operators' signed authorizations, by command and step.
    said_yes, taken_back: approvals given and withdrawn, with request, hash and operator.
    """

    def __init__(
        self,
        world: SimulatedWorld,
        restrictions: Restrictions,
        grant_until: GrantUntil,
        *,
        honest: bool,
        approvals: int,
    ) -> None:
        self.world = world
        self.honest = honest
        self._needed = approvals
        self.violations: list[Violation] = []
        self.checked: Counter[Invariant] = Counter()
        self.commits = 0
        self.attempts: dict[str, Attempt] = {}
        self.approvals: dict[str, Approval] = {}
        self.rows: dict[str, Command] = {}
        self.said_yes: set[tuple[str, str, str]] = set()
        self.taken_back: set[tuple[str, str, str]] = set()
        self.words: dict[str, tuple[str, str]] = {}
        self._used: dict[str, tuple[str, str]] = {}
        self.done_at_s: dict[str, float] = {}
        self.turning_s: dict[str, float] = {}
        self.asked_at_s: dict[str, float] = {}
        self.on_boundary: Callable[[SimulatedProcess, CommitSide], None] = lambda process, side: None
        self.on_written: Callable[[Sequence[CommitUnit]], None] = lambda units: None
        self._restrictions = restrictions
        self._grant_until = grant_until
        self._owners: dict[tuple[str, int], str] = {}
        self._epochs: dict[str, int] = {}
        self._held_by: dict[str, str | None] = {}
        self._due: dict[str, int] = {}
        self.anew: Counter[str] = Counter()
        self.late: list[tuple[SimulatedRequest, Attempt]] = []
        self._fenced: dict[str, tuple[SimulatedProcess, float]] = {}
        self.forgotten = LostRecords()
        self._answered: set[tuple[str, str, str]] = set()

    def record_violation(self, law: Invariant, what: str) -> None:
        """Note a violation."""
        self.violations.append(Violation(law, what))

    def expect(self, law: Invariant, holds: bool, what: str) -> None:
        """Count a check, and note the violation when it does not hold."""
        self.checked[law] += 1
        if not holds:
            self.record_violation(law, what)

    # Journal restores

    def reset_after_restore(self, sagas: Sequence[SagaState]) -> None:
        """Reset the known journal to these restored sagas. External effects remain."""
        self.forgotten.add(self.attempts.values(), self.rows, {a.attempt_id for saga in sagas for a in saga.attempts})
        self.rows = {row.command_id: row for saga in sagas for row in saga.members}
        self.attempts = {attempt.attempt_id: attempt for saga in sagas for attempt in saga.attempts}
        lost = {name: replace(one, state=ApprovalState.VOID) for name, one in self.approvals.items()}
        self.approvals = lost | {one.approval_id: one for saga in sagas for one in saga.approvals}
        self._epochs = {saga.root.command_id: saga.root.lease_epoch for saga in sagas}
        self._held_by = {saga.root.command_id: saga.root.lease_owner for saga in sagas}
        for memory in (self._owners, self._due, self.done_at_s, self.turning_s, self._answered):
            memory.clear()

    def every_attempt(self) -> Iterator[Attempt]:
        """Yield all attempts, including those lost in a restore."""
        return chain(self.attempts.values(), self.forgotten.attempts)

    def digests_of(self, saga: SagaState, row: Command) -> frozenset[str]:
        """Return the digests of all requests fenced for the row, before or after any restore."""
        known = frozenset(attempt.request_digest for attempt in saga.attempts_of(row.command_id))
        return known | self.forgotten.digests.get(row.idempotency_key, frozenset())

    # -- commits ---------------------------------------------------------------------------------------------------

    def boundary(self, process: SimulatedProcess, side: CommitSide) -> None:
        """A commit is about to be made, or was made."""
        self.on_boundary(process, side)

    def written(self, process: SimulatedProcess, units: Sequence[CommitUnit]) -> None:
        """Check units that were just committed."""
        self.commits += 1
        for unit in units:
            self._check_lease_epoch(process, unit)
            self._check_recovery_direction(unit)
            self._check_retries(unit)
            self._check_reviews(unit)
            questions = (*(a.approval_id for a in unit.new_approvals), *(r.review_id for r in unit.new_reviews))
            self.asked_at_s.update(dict.fromkeys(questions, self.world.loop.time()))
            for approval in (*unit.new_approvals, *unit.approvals):
                self.approvals[approval.approval_id] = approval
            for attempt in unit.new_attempts:
                self._fenced[attempt.attempt_id] = process, self.world.loop.time()
                if attempt.request_digest:  # an attempt presumed after a restore was never fenced
                    self._check_attempt_may_be_sent(unit, attempt)
            for attempt in (*unit.new_attempts, *unit.attempts):
                self.attempts[attempt.attempt_id] = attempt
            for row in (*unit.new_commands, *(row for row, _ in unit.cas)):
                self.rows[row.command_id] = row
        self.on_written(units)

    def _check_lease_epoch(self, process: SimulatedProcess, unit: CommitUnit) -> None:
        for row, _ in unit.cas:
            if row.command_id != unit.root_id:
                continue
            before, held_by = self._epochs.get(unit.root_id, 0), self._held_by.get(unit.root_id)
            alone = not process.name.startswith("worker") or held_by in (None, process.name)
            files = not any(
                isinstance(event.type, Trigger) for event in unit.events
            )  # what it knows of its own attempts
            self.expect(
                Invariant.EPOCHS_RISE,
                alone or files or row.lease_epoch > before,
                f"{process.name} committed under epoch {before} of {held_by}",
            )
            self._held_by[unit.root_id] = row.lease_owner
            self.expect(Invariant.EPOCHS_RISE, row.lease_epoch >= before, f"{unit.root_id} fell below epoch {before}")
            self._epochs[unit.root_id] = row.lease_epoch
            if row.lease_owner is None:
                continue
            owner = self._owners.setdefault((unit.root_id, row.lease_epoch), row.lease_owner)
            self.expect(
                Invariant.EPOCHS_RISE,
                owner == row.lease_owner,
                f"epoch {row.lease_epoch} has two owners, {owner} is one",
            )

    def _check_recovery_direction(self, unit: CommitUnit) -> None:
        root = next((row for row, _ in unit.cas if row.command_id == unit.root_id), None)
        for row, _ in unit.cas:
            if row.effect_class is EffectClass.PIVOT and row.state is State.SUCCESS and root is not None:
                forward = root.phase in (Phase.POST_PIVOT, Phase.COMPLETED)
                self.expect(Invariant.FORWARD_ONLY, forward, f"the pivot succeeded in phase {root.phase}")

    def _check_retries(self, unit: CommitUnit) -> None:
        for event in unit.events:
            if event.type in _ENDS_A_WAIT:
                self._due.pop(event.command_id, None)
            if event.type in _BEGINS_ANEW:
                self.anew[event.command_id] += 1
            if event.type is FactType.RETRY_SCHEDULED:
                self._due[event.command_id] = json.loads(event.body)["at"]
            if event.type is not Trigger.CLAIMED:
                continue
            due = self._due.pop(event.command_id, None)
            self.expect(
                Invariant.NO_EARLY_RETRY,
                due is None or due <= event.at_ms,
                f"claimed {(due or 0) - event.at_ms} ms early",
            )

    def _check_reviews(self, unit: CommitUnit) -> None:
        """Check that a ruled review does not reopen unchanged, which would loop forever."""
        for review in (*unit.new_reviews, *unit.reviews):
            question = review.command_id, review.kind, review.facts
            if review.closed_at_ms is not None and review.signature is not None and review.kind not in NOTED:
                self._answered.add(question)
            elif review.closed_at_ms is None:
                self.expect(
                    Invariant.CONVERGES,
                    question not in self._answered,
                    f"review {review.kind} was reopened with the same facts",
                )

    def _check_attempt_may_be_sent(self, unit: CommitUnit, attempt: Attempt) -> None:
        row = next(row for row, _ in unit.cas if row.command_id == attempt.command_id)
        root = next(row for row, _ in unit.cas if row.command_id == unit.root_id)
        word = unit.fence.authorization if unit.fence is not None else None
        if word is not None:
            self._check_authorization(word, row, attempt)
        self._check_restrictions(row, root, attempt, authorized=word is not None)
        if row.effect_class is EffectClass.PIVOT:
            self._check_approval(row, attempt)
        if row.effect_class is EffectClass.IRREVERSIBLE:
            doubtful = [
                a for a in self.attempts.values() if a.command_id == row.command_id and _is_attempt_unsettled(a)
            ]
            self.expect(
                Invariant.DOUBT_NOT_RESENT, not doubtful, f"{row.command_type} was resent while its outcome was unknown"
            )

    def _check_authorization(self, word: Authorization, row: Command, attempt: Attempt) -> None:
        """Check that an authorization is used only for its own step and its first request digest."""
        mine, used = (row.root_id, row.command_type), (row.command_id, attempt.request_digest)
        self.expect(
            Invariant.AUTHORIZED_ONCE,
            self.words.get(word.act_id) == mine,
            f"{mine} used an authorization given for something else",
        )
        self.expect(
            Invariant.AUTHORIZED_ONCE,
            self._used.setdefault(word.act_id, used) == used,
            f"{mine} used an authorization twice",
        )

    def _check_restrictions(self, row: Command, root: Command, attempt: Attempt, *, authorized: bool) -> None:
        """Check authority at the fence. Compensations, finish-only steps and repairs need no grant."""
        finishing = (
            row.kind is CommandKind.COMPENSATION
            or (root.phase is Phase.POST_PIVOT and row.effect_class is EffectClass.RETRYABLE)
            or self._effect_exists(row)
        )
        hit = sorted(scope for scope in self._restrictions() if self._scope_covers(scope, row))
        if authorized:
            hit, finishing = [scope for scope in hit if scope.startswith("freeze:")], True
        stopped = [scope for scope in hit if scope.startswith(_SENDS_WITHOUT_GRANT) or not finishing]
        self.expect(Invariant.STOPS_HOLD, not stopped, f"{row.command_type} fenced under {stopped}")
        until = self._grant_until(root.command_id)
        lapsed = until is None or until <= attempt.fenced_at_ms
        self.expect(Invariant.STOPS_HOLD, finishing or not lapsed, f"{row.command_type} fenced without a grant")

    def _effect_exists(self, row: Command) -> bool:
        """Whether an earlier attempt of that row actually took effect."""
        sent = {a.request_digest for a in self.every_attempt() if a.idempotency_key == row.idempotency_key}
        return any(effect.digest in sent for effect in self.world.log.effects)

    def _scope_covers(self, scope: str, row: Command) -> bool:
        what, _, rest = scope.partition(":")
        kind, _, name = rest.partition(":")
        values = {
            "all": "",
            "tenant": row.tenant,
            "site": row.site,
            "system": row.target_system,
            "agent": row.principal,
            "decision": row.decision_id,
        }
        if what == "revoked" and kind == "token":
            return name.endswith(f" {row.capability_id}")
        if kind == "key":
            return True
        if kind == "client":
            return name.removeprefix("client_") == row.principal.removeprefix("agent:")
        return kind in values and (kind == "all" or values[kind] == name)

    def _check_approval(self, row: Command, attempt: Attempt) -> None:
        alive = [
            approval
            for approval in self.approvals.values()
            if approval.root_id == row.root_id
            and approval.state is ApprovalState.APPROVED
            and approval.request_digest == attempt.request_digest
            and self.approved(approval, {name for name, _ in approval.given})
        ]
        self.expect(Invariant.APPROVED_BYTES, bool(alive), "the pivot was fenced without all approvals of its request")

    def approved(self, approval: Approval, names: Collection[str]) -> bool:
        """Whether enough operators actually approved exactly this and have not withdrawn."""
        asked = approval.approval_id, approval.content_hash
        said = {name for *what, name in self.said_yes - self.taken_back if tuple(what) == asked}
        return len(said.intersection(names)) >= self._needed

    # -- sends -----------------------------------------------------------------------------------------------------

    def check_send(self, request: SimulatedRequest) -> None:
        """Check that a request being sent belongs to an open attempt, or one that expired while its sender stalled."""
        digest, may = request.request_digest, (AttemptSettlement.OPEN, AttemptSettlement.QUIET)
        written = [a for a in self.attempts.values() if a.request_digest == digest and a.settlement in may]
        self.expect(Invariant.WRITE_AHEAD, bool(written), f"{request.operation} was sent without an open attempt")
        self._record_late_send(request, written)

    def _record_late_send(self, request: SimulatedRequest, written: Sequence[Attempt]) -> None:
        """Record a send that exceeds its budget even when measured from the fence commit, not the earlier timestamp."""
        own = [a for a in written if self._fenced[a.attempt_id][0] is request.process]
        if own and self.world.loop.time() - self._fenced[own[-1].attempt_id][1] > SEND_BUDGET_S + TICK_S:
            self.late.append((request, own[-1]))

    def sender(self, number: int) -> Attempt | None:
        """The attempt that sent that request. The same bytes may be sent by several, one after the other."""
        request = next(request for request in self.world.log.sent if request.number == number)
        digest, sent_s = request.request_digest, request.sent_at_s or 0.0
        made = [a for a in self.every_attempt() if a.request_digest == digest and a.attempt_id in self._fenced]
        before = [a for a in made if self._fenced[a.attempt_id][1] <= sent_s]
        return max(before, key=lambda a: self._fenced[a.attempt_id][1], default=None)

    # -- answers ---------------------------------------------------------------------------------------------------

    def check_status(self, asked: StatusSample) -> None:
        """Check a status response, unless the external systems violate their declared bounds."""
        if not self.honest:
            return
        view = asked.view
        found = [*false_claims(asked), *self._check_message_claims(view)]
        self.expect(
            Invariant.STATUS_IS_TRUE, not found, f"version {view.object_version} ({view.state}): {'; '.join(found)}"
        )
        if view.answers.direction == "backward":
            self.turning_s.setdefault(view.command_id, self.world.loop.time())
        if view.done:
            self.done_at_s.setdefault(view.command_id, self.world.loop.time())

    def _check_message_claims(self, view: CommandView) -> Iterator[str]:
        """Check the claims that the summary and message make beyond the eleven status answers."""
        digests = self.digests(view.command_id)
        if view.live and not self.world.was_published(digests) and not self.world.was_published_by_hand():
            yield "reported as live, but never published"
        if "not published" in view.say_to_user and self.world.is_live(digests):
            yield "reported as not published, but live"

    def digests(self, root_id: str) -> frozenset[str]:
        """Return the digests of all requests that the saga ever fenced."""
        return frozenset(a.request_digest for a in self.every_attempt() if a.root_id == root_id)


def _is_attempt_unsettled(attempt: Attempt) -> bool:
    return attempt.settlement is AttemptSettlement.OPEN
