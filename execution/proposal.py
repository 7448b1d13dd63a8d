"""The values exchanged between the gateway and the engine: proposals, admission results and status views.

The gateway checks arguments, token and scope. Policy, freezes, idempotency and version rules are checked in the
admission transaction using only Remit's database, so proposals are accepted even while external systems are down.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, Final

from execution.core.calls import shown_values
from execution.core.calls.changes import ChangeList
from execution.core.calls.requests import NamedRequest
from execution.core.kinds import kind_of
from execution.core.plans.references import Reference
from execution.core.plans.selection import Selected
from execution.text.phrases import join_phrases, phrase
from execution.text.plurals import and_more, count_of

if TYPE_CHECKING:
    from execution.core.calls.choices import Choice
    from execution.core.calls.risk_kinds import Risk
    from execution.core.command import Command

NOBODY: Final = "nobody"
"""The value of `WaitingFor.who` when no person has to act."""
RUNS_ONCE_ADVICE: Final = "A request runs only once. A separate job needs its own `request_id`: never invent one."


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredArtifact:
    """A stored artifact that a proposal refers to: its hash, size and first bytes."""

    sha256: str
    size: int
    head: bytes


@dataclass(frozen=True, slots=True, kw_only=True)
class Proposal:
    """A normalized request to act on one version of an object.

    arguments: the JSON values that are fingerprinted. Content appears as `content_sha256`; `wait_seconds`,
        `preview` and `repeat_of` are excluded.
    content: the bytes, if sent inline. Otherwise `payload_ref` refers to stored bytes.
    files: images that were sent in an argument, by the reference that replaces them there.
    stored: the other artifacts that it refers to, filled in by admission.
    base: the result of the read that the argument `base_version` names, filled in by admission.
    reads: the resources that the proposer may read, filled in by admission. None for an operator.
    generation: the generation of the effect that it targets, if that was a deliberate repeat.
    other_id: the same key's object ID in its other form, plain or hashed. It is used if commands already have it.
    reason: an operator's reason, recorded in the journal.
    agent_reason: why the agent proposes it. The approver signs it, but a retry may word it differently.
    based_on: the reads that the agent made it from. Like the reason, it is no part of the key.
    session: the ID of the caller's session, if it has one. It is no part of the key either.
    member_order: the order of the members in its arguments, which the fingerprint does not cover.
    request: the job that the caller says it belongs to (`execution.admission.requests`).
    values_key: for a call without a declared key, the hash of its place and values, filled in by admission.
    title, calls: the contents of a plan (`execution.admission.groups`).
    selected: for the undo of an agent's work, how its calls were chosen.
    added_steps: the frozen steps that a plan has fixed for its call, which may be none. None means those of the site.
    signed_request: the ID of the verified act by which a person asks for this undo (`execution.policy.signed_undos`).
    derived: for a call of a plan, what its planner derived when the plan was proposed (`Plan.derived`).
    """

    intent: str
    site: str
    object_id: str
    version: int
    arguments: Mapping[str, Any]
    content: bytes | None = None
    content_media_type: str = "text/markdown"
    payload_ref: str | None = None
    stored: Mapping[str, StoredArtifact] = field(default_factory=dict)
    base: Mapping[str, Any] | None = None
    files: Mapping[str, bytes] = field(default_factory=dict)
    repeat_of: str | None = None
    generation: str = ""
    reason: str = ""
    other_id: str = ""
    correlation_id: str = ""
    trace_id: str | None = None
    reads: tuple[str, ...] | None = None
    title: str = ""
    calls: tuple[GroupCall, ...] = ()
    agent_reason: str = ""
    request: NamedRequest | None = None
    values_key: str = ""
    member_order: Mapping[str, str] = field(default_factory=dict)
    added_steps: Mapping[str, Any] | None = None
    selected: Selected | None = None
    signed_request: str = ""
    based_on: tuple[str, ...] = ()
    session: str = ""
    derived: Mapping[str, Any] = field(default_factory=dict)

    def may_read(self, grant: str, scope: str) -> bool:
        """Whether the proposer has this scope of reads at the proposal's place."""
        return self.reads is None or f"{grant}/{self.site}/{scope}" in self.reads


@dataclass(frozen=True, slots=True, kw_only=True)
class Proposer:
    """Who proposes and with what authority: the claims of a verified token, never the token itself.

    details: the authorization details, copied into the grant. The limits come from the matching detail.
    chain: the identities that the agent acts for. With `four_eyes`, none of them may approve.
    operator: `operator:NAME` if a person proposes without a token. `principal` still owns the proposal.
    schedule_until_s: the latest time for which an approval may authorize a schedule beyond the grant.
    key_set: the digest of the public keys that verified the token.
    reads: the resources that the token may read.
    person: on a shared server, the person whose agent this is. Admission sets it.
    access_signers: the other people who signed that agent's decision or token. Admission sets it.
    """

    principal: str
    client_id: str
    tenant: str
    issuer: str
    token_id: str
    key_id: str
    decision_id: str
    details: tuple[Mapping[str, Any], ...] = ()
    chain: tuple[str, ...] = ()
    grant_until_s: int | None = None
    schedule_until_s: int | None = None
    max_uses: int | None = None
    max_open_commands: int | None = None
    may_repeat: bool = False
    approvals_required: int = 1
    operator: str = ""
    four_eyes: bool = True
    key_set: str = ""
    reads: tuple[str, ...] = ()
    person: str = ""
    access_signers: tuple[str, ...] = ()

    @property
    def actor(self) -> str:
        """The actor recorded in the journal."""
        return self.operator or self.principal


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupCall:
    """One call of a plan. `tool` is the name by which the agent knows it.

    strict: a check that fails in the preview ends the plan, unless an earlier call may change what it reads. Otherwise
    only the first call's checks do.
    repeats: the command that it may repeat, because that one's effect will be gone. Unlike the proposal's `repeat_of`,
    it is no part of the plan's key, so a retry finds the plan.
    """

    proposal: Proposal
    proposer: Proposer
    tool: str = ""
    uses: tuple[Reference, ...] = ()
    strict: bool = False
    repeats: str | None = None
    continues: bool = False
    """The next call is another part of the same request. This is no part of the plan's key."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AcceptedProposal:
    """A durably recorded proposal. If `deduplicated`, the command has existed since `original_at_ms`."""

    command_id: str
    idempotency_key: str
    deduplicated: bool
    original_at_ms: int
    repeat_advice: str = ""
    """How to run it again, if it duplicates a finished command of a custom intent."""
    is_other_request: bool = False
    """It has a request ID, but its key belongs to a command that was not proposed with that ID."""
    is_reordered: bool = False
    """It duplicates a command whose objects have their members in another order."""
    is_final: bool = False
    """It duplicates the command that has completed its request, so that its ID can start no other."""
    root: Command | None = field(default=None, repr=False, compare=False)
    """A new command as it was planned, from which the queries of its first status are known in advance."""


class IntakeRefused(Exception):
    """The proposal was refused and nothing changed. `server.gateway.errors` explains each code.

    detail: sentences that name the value at fault and the fix. They replace the code's standard advice.
    differing: for `idempotency_conflict`, the arguments that differ.
    command_id: the conflicting command. The gateway reveals it only to callers who may query it.
    next_version: for version conflicts, the first version number above all those in use.
    position: the call of a plan that is at fault, starting at 1.
    """

    def __init__(
        self,
        code: str,
        *,
        field: str | None = None,
        differing: tuple[str, ...] = (),
        command_id: str | None = None,
        retryable: bool = False,
        retry_after_s: float | None = None,
        limit: int | None = None,
        actual: int | None = None,
        detail: str = "",
        next_version: int | None = None,
    ) -> None:
        super().__init__(code)
        self.code = code
        self.field = field
        self.differing = differing
        self.command_id = command_id
        self.retryable = retryable
        self.retry_after_s = retry_after_s
        self.limit = limit
        self.actual = actual
        self.detail = detail
        self.next_version = next_version
        self.position: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class StepView:
    """One step in a status. `state` may also be NOT_RUN or CANCELLED (see `execution.views.summary`).

    `outcome` says what happened to it (see `StepOutcome`). `key_strategy` says how Remit recognizes the step's
    external object.
    """

    name: str
    kind: str
    system: str
    effect_class: str
    state: str
    attempts: int
    compensation_state: str
    external_resource_id: str | None = None
    reference: str | None = None
    error_code: str | None = None
    completed_at_ms: int | None = None
    next_check_at_ms: int | None = None
    key_strategy: str | None = None
    outcome: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class NestedSagaView:
    """A nested saga in a status. `state` has the values of a step's state, and COMPENSATING or COMPENSATED."""

    name: str
    state: str
    on_failure: str
    steps: tuple[str, ...]
    command_id: str | None = None
    """An added step is a command of its own, so it has this instead of `steps`."""
    error_code: str | None = None
    url: str | None = None
    """Where an added step has put the article, according to its system."""
    note: str = ""
    """Why an added step has not been sent, in plain words."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RecoveryFacts:
    """Recovery facts derived from the journal: what ran, what is unknown, and what can be retried."""

    executed: str
    succeeded: tuple[str, ...]
    remaining: tuple[str, ...]
    unknown: tuple[str, ...]
    retry_safe: str
    direction: str
    compensation: str
    diverged: bool
    checked_at_ms: int | None
    resumable: bool
    human: str | None


@dataclass(frozen=True, slots=True, kw_only=True)
class WaitingFor:
    """What a command is waiting for, who must act, and since when. `window_ends_ms` ends a freeze window.

    During an outage, `system` names the unavailable system and `advice` says whether an operator has to act.
    """

    what: str
    who: str
    since_ms: int
    window_ends_ms: int | None = None
    system: str | None = None
    next_try_ms: int | None = None
    advice: str = ""

    @property
    def needs_person(self) -> bool:
        """Whether a person must act."""
        return self.who != NOBODY


@dataclass(frozen=True, slots=True, kw_only=True)
class ApprovalView:
    """The latest approval request. `given` lists who has approved, out of `needed` people."""

    required: bool
    state: str
    needed: int = 1
    given: tuple[str, ...] = ()
    content_hash: str | None = None
    expires_at_ms: int | None = None
    rejection: str | None = None
    rule: str | None = None
    """The approval rule that approved it."""
    rule_signers: tuple[str, ...] = ()
    why_manual: str | None = None
    """Why no approval rule approved a pending request."""

    @property
    def is_complete(self) -> bool:
        """Whether all required approvals were given."""
        return len(self.given) >= self.needed

    @property
    def approvers(self) -> list[str]:
        """The names of the people who have approved. A rule is not among them."""
        return [] if self.rule else [name.rpartition(":")[2] for name in self.given]

    @property
    def rule_signed_by(self) -> str | None:
        """The name of the person who signed the rule. A plan can start under the rules of several people."""
        return ", ".join(name.rpartition(":")[2] for name in self.rule_signers) or None

    @property
    def progress(self) -> str | None:
        """Return e.g. `1 of 2 approvals (anna)`, or None if one approval is enough."""
        if self.needed == 1:
            return None
        names = ", ".join(name.rpartition(":")[2] for name in self.given)
        return f"{len(self.given)} of {self.needed} approvals" + (f" ({names})" if names else "")


@dataclass(frozen=True, slots=True, kw_only=True)
class ReviewView:
    """An open review."""

    review_id: str
    kind: str
    step: str
    owner: str
    opened_at_ms: int
    verdicts: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class FollowUpView:
    """A manual follow-up task and its owner."""

    name: str
    owner: str
    what: str


@dataclass(frozen=True, slots=True, kw_only=True)
class SystemMessage:
    """An excerpt of what an external system said about a step. It is untrusted text.

    for_operator: a further part that agents never get.
    agent_advice: the end of `text` that instructs the agent, and that people do not get.
    """

    step: str
    code: str
    text: str
    for_operator: str = ""
    agent_advice: str = ""

    @property
    def whole_text(self) -> str:
        """The text for operators."""
        fact = self.text.removesuffix(self.agent_advice)
        return f"{fact} {self.for_operator}" if self.for_operator else fact

    def document(self, *, is_for_operator: bool = False) -> dict[str, str]:
        """Return the JSON representation."""
        return {"step": self.step, "code": self.code, "text": self.whole_text if is_for_operator else self.text}

    def __str__(self) -> str:
        return f"Message from the system for {self.step} ({self.code}; untrusted): {self.whole_text or 'no text'}"


@dataclass(frozen=True, slots=True, kw_only=True)
class CallView:
    """One call of a plan, as it was signed and as it stands. `execution.views.plans.groups` lists the states.

    facts: what checks other than the diff have read. references: sentences about the values that are not signed.
    undo: undoable, stays or final; empty before the preview. undoes: the command that it reverses, if any.
    changes: what it will do to which objects, once it has a preview.
    may_ask_again: its preview could not know what the earlier calls leave, so it may need its own approval.
    """

    position: int
    tool: str
    intent: str
    site: str
    title: str
    state: str
    arguments: Mapping[str, Any] = field(default_factory=dict)
    diff: str = ""
    facts: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    references: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    undo: str = ""
    undo_note: str = ""
    is_pivot: bool = False
    undoes: str | None = None
    repeat_of: str | None = None
    command_id: str | None = None
    undo_command_id: str | None = None
    error_code: str | None = None
    changes: ChangeList | None = None
    may_ask_again: bool = False
    has_deleted_copy: bool = False
    added_steps: Mapping[str, Any] = field(default_factory=dict)
    """What is signed about the steps that follow it once the plan has ended."""
    losses: tuple[str, ...] = ()
    """Those of `warnings` that say that something may be lost for good."""
    risks: tuple[Risk, ...] = ()
    """What its preview warns of, with its labels and notes."""
    action: str = ""
    """For an intent's call that lists no changes, what the intent's author says that it does."""
    replaces_nothing: bool = False
    """Its intent has described it without a diff, as that of a message does."""
    packed_changes: tuple[str, ...] = field(default=(), repr=False)
    """The compressed lists that also have the objects which `changes` only counts."""
    choices: tuple[Choice, ...] = field(default=(), repr=False)
    """What the system changes by itself during this undo. Only approvers get it."""
    undo_detail: str = ""
    """What `state` does not say about its undo. `execution.views.plans.groups` lists the values."""

    @property
    def shown_state(self) -> str:
        """The state by which it is worded."""
        return self.undo_detail or self.state

    @property
    def is_in_effect(self) -> bool:
        """Whether it has run, and no undo is known to have reversed it."""
        return self.state in ("DONE", "UNDO_FAILED")

    @property
    def is_undone_on_request(self) -> bool:
        """Whether it counts as final, although a person can have the earlier values put back."""
        return shown_values.is_on_request(self.undo_note)

    @property
    def has_limited_undo(self) -> bool:
        """Whether its undo may not restore everything. `undo_note` says what."""
        return shown_values.is_limited(self.undo_note)


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupView:
    """A plan. `pivot` is the position of its point of no return. It is `complete` unless a document is missing.

    paused_at: in a status, the call or undo that it is waiting for.
    left: for an undo that has not started, the titles of the original plan's calls that stay as they are.
    is_under_rules: no person has signed it. Rules approve its calls one by one, and none is rolled back.
    """

    title: str
    calls: tuple[CallView, ...]
    pivot: int | None
    complete: bool
    paused_at: str | None = None
    left: tuple[str, ...] = ()
    is_under_rules: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class ProgressView:
    """How far a write in batches has come. `seconds_left` is an estimate, and None unless the write is moving."""

    done: int
    total: int
    unit: str
    seconds_left: int | None


@dataclass(frozen=True, slots=True)
class StatusMessage:
    """The parts of `say_to_user`. The command's name is not among them, because it depends on the reader.

    The first sentence consists of `lead`, the name, `outcome` and `reservations`. The other parts are whole sentences.

    outcome: what is said of the command, such as "is not published".
    details: what explains the outcome.
    activity, outage: what is happening now, and the unavailable system that Remit waits for.
    notes: what comes last.
    lead: the words before the name, such as "It is not known whether".
    reservations: clauses that qualify the outcome.
    is_completion: the outcome is the general one for a success, so a more exact one may take its place.
    failures: the notes that report a failure or a doubt. A shortened message keeps them.
    """

    outcome: str = ""
    details: tuple[str, ...] = ()
    activity: str = ""
    outage: str = ""
    notes: tuple[str, ...] = ()
    lead: str = ""
    reservations: tuple[str, ...] = ()
    is_completion: bool = False
    failures: tuple[str, ...] = ()

    def text(self, name: str) -> str:
        """Return the whole message about the command with this name."""
        return phrase("{subject} {rest}", subject=self.subject(name), rest=self.after_subject())

    def subject(self, name: str) -> str:
        """Return the message up to and including the name."""
        return f"{self.lead} {name}" if self.lead else name

    def predicate(self) -> str:
        """Return the rest of the first sentence."""
        return phrase("{clauses}.", clauses=join_phrases((self.outcome, *self.reservations), ", "))

    def after_subject(self) -> str:
        """Return everything after the name, which is the same for every reader."""
        parts = (self.predicate(), *self.details, self.activity, self.outage, *self.notes)
        return join_phrases(parts)

    def with_notes(self, *notes: str) -> StatusMessage:
        """Add sentences at the end."""
        return replace(self, notes=(*self.notes, *notes))

    def with_failures(self, *notes: str) -> StatusMessage:
        """Add sentences at the end that no shortening removes."""
        if not notes:
            return self
        return replace(self.with_notes(*notes), failures=(*self.failures, *filter(None, notes)))


@dataclass(frozen=True, slots=True, kw_only=True)
class UndonePart:
    """An undo that has put back the `count` rows that it named. `rows` has the first names, unless they were erased."""

    command_id: str
    count: int
    rows: tuple[str, ...]

    @property
    def listed(self) -> str:
        """Text such as `orders 7, orders 9 and 43 more`."""
        if not self.rows:
            return count_of(self.count, "row")
        return ", ".join(self.rows) + and_more(self.count - len(self.rows))


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandView:
    """The status of a command. It claims only what the journal proves.

    state: a summary of all steps; unknown outcomes take precedence, then blockers.
    live: the pivot's effect was read back from the external system at `verified_at_ms`.
    verified: once the pivot has succeeded, whether a lookup confirmed it.
    page_verified: whether the public page was seen to serve the approved article. None unless an article is live.
    done: no automatic work remains and no person has to act.
    next_action: wait, tell_user, stop or fix_input.
    problems: why the command failed or is in review. warnings: where the result differs from the proposal.
    next_version: the version for the next proposal, once this command has ended or has problems.
    content: the state of the article, across all its commands.
    principal: the proposal's owner. proposed_by also names an operator who repeated it.
    person: on a shared server, the person whose agent proposed it.
    results, messages: what external systems returned. Only operators and the proposing agent may see them.
    takes_down: the command is a withdrawal.
    title: shown to people only, like object_label, which is the business key as it was proposed.
    short_title: one line that names the change. It quotes the proposal, so other agents must not see it.
    name, titled_name: what `say_to_user` calls the command, and what the proposing agent is told instead.
    message_parts: what `say_to_user` was built from. The `with_` methods change both together.
    media: the images and other attachments that `results` refer to by number.
    undeclared_arguments: the paths of arguments that a wrapped tool's schema does not declare.
    """

    command_id: str
    workflow_id: str
    saga_id: str
    decision_id: str
    idempotency_key: str
    principal: str
    proposed_by: str
    person: str = ""
    tenant: str
    intent: str
    object_kind: str
    site: str
    object_id: str
    object_version: int
    state: str
    phase: str | None
    ending: str | None
    done: bool
    live: bool
    verified_at_ms: int | None
    created_at_ms: int
    updated_at_ms: int
    trace_id: str | None
    publish_at_ms: int | None
    publish_at_local: str | None
    say_to_user: str
    revision_advice: str | None = None
    next_action: str
    next_poll_after_s: float
    external_version: str | None
    reference: str | None
    error_code: str | None
    blockers: tuple[str, ...]
    approval: ApprovalView
    steps: tuple[StepView, ...]
    answers: RecoveryFacts
    waiting_for: WaitingFor | None
    reviews: tuple[ReviewView, ...] = field(default_factory=tuple)
    content: str | None = None
    follow_ups: tuple[FollowUpView, ...] = field(default_factory=tuple)
    repeat_of: str | None = None
    takes_down: bool = False
    title: str = ""
    object_label: str = ""
    short_title: str = ""
    name: str = ""
    titled_name: str = ""
    message_parts: StatusMessage = field(default=StatusMessage(), repr=False, compare=False)
    media: tuple[Mapping[str, Any], ...] = field(default=(), repr=False)
    undeclared_arguments: tuple[str, ...] = ()
    problems: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    nested_sagas: tuple[NestedSagaView, ...] = ()
    next_version: int | None = None
    page_verified: bool | None = None
    verified: bool | None = None
    results: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    messages: tuple[SystemMessage, ...] = ()
    group: GroupView | None = None
    group_id: str | None = None
    """The plan of which it is a call."""
    step_of: str | None = None
    """The article's command, if this is one of its added steps."""
    incomplete_steps: Mapping[str, str] = field(default_factory=dict)
    """The added steps that do not deliver everything, each with a code that says why."""
    post_finding: str | None = None
    """The code of what an added step has found in the post on the site, such as `article_hidden`."""
    editor_changes: tuple[str, ...] = ()
    """The fields of an article that an editor changed in its waiting draft."""
    waiting_step: str | None = None
    """The command of the added step that it is waiting for."""
    own_state: str | None = None
    """The state in which the command itself has ended, while `state` is that of its added steps."""
    undoes: str | None = None
    waiting_undo: str | None = None
    """The undo that is waiting for approval."""
    undone_by: str | None = None
    is_partly_undone: bool = False
    """That undo has left a part of it. Of a plan, it is enough that one call was undone since."""
    undone_parts: tuple[UndonePart, ...] = ()
    """The undos that have put back some of its rows, until it has `undone_by`."""
    leaves_rest: bool = False
    """It is an undo of some rows, after which its command is not wholly undone."""
    readiness: str | None = None
    """How a stored write is doing: pending, ready, stuck or reverted. None if there is nothing to report."""
    progress: ProgressView | None = None
    request_id: str | None = None
    reason: str | None = None
    """Like `request_id`, this is the proposing agent's own text, so other agents must not see it."""
    extent: str = "open"
    """How much of its change it had made when it ended: whole, partial, without_effect or unknown."""
    same_object_warnings: tuple[str, ...] = field(default=(), repr=False, compare=False)
    """Names the other unfinished commands on its objects. Only the proposing agent may see them."""

    @property
    def awaits_decision(self) -> bool:
        """Whether an approver can still approve or reject it."""
        return self.approval.state == "PENDING" and self.ending is None

    @property
    def titled_message(self) -> str:
        """`say_to_user` with the title of the change, for the proposing agent and for operators."""
        if self.say_to_user == self.message_parts.text(self.name):
            return self.message_parts.text(self.titled_name)
        # Only a view whose text another program has set has no parts to build from.
        return self.say_to_user.replace(self.name, self.titled_name, 1)

    def with_message(self, message: StatusMessage) -> CommandView:
        """Build `say_to_user` from these parts."""
        return replace(self, message_parts=message, say_to_user=message.text(self.name))

    def with_outcome(self, outcome: str, *details: str) -> CommandView:
        """Say only this about the command. `outcome` follows its name, and `details` are whole sentences."""
        return self.with_message(StatusMessage(outcome, details))

    def with_notes(self, *notes: str) -> CommandView:
        """Add sentences at the end of `say_to_user`. Empty ones are left out."""
        if not notes:
            return self
        said = join_phrases((self.say_to_user, *notes))
        return replace(self, message_parts=self.message_parts.with_notes(*notes), say_to_user=said)

    def with_failures(self, *notes: str) -> CommandView:
        """Like `with_notes`, for sentences that no shortening removes."""
        if not notes:
            return self
        return replace(self.with_notes(*notes), message_parts=self.message_parts.with_failures(*notes))

    @property
    def has_succeeded(self) -> bool:
        """Whether the change itself has succeeded, whatever its added steps are doing."""
        return (self.own_state or self.state) == "SUCCESS"

    @property
    def is_partly_done(self) -> bool:
        """Whether it went through with a part missing. An article is published whatever its later steps do."""
        return self.extent == "partial" and self.state in ("SUCCESS", "PARTLY_DONE") and not self.reports_live

    @property
    def listed_parts(self) -> str:
        """Text such as `cmd_… (orders 7, orders 9)` for each of `undone_parts`."""
        return "; ".join(f"{part.command_id} ({part.listed})" for part in self.undone_parts)

    @property
    def undo_ids(self) -> str:
        """Lists the commands that have undone it or parts of it, or is empty."""
        return self.undone_by or ", ".join(part.command_id for part in self.undone_parts)

    @property
    def scheduled_ms(self) -> int | None:
        """The time for which the change is scheduled, unless it has been made or stopped."""
        return self.publish_at_ms if self.answers.executed == "no" and self.ending is None else None

    @property
    def shown_kind(self) -> str | None:
        """The kind of object, or None if readers assume it."""
        return None if kind_of(self.object_kind).is_implied else self.object_kind

    @property
    def reports_live(self) -> bool:
        """Whether success is reported through `live`. Otherwise it is reported through `verified`."""
        return kind_of(self.object_kind).can_be_withdrawn
