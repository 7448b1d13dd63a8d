"""Saga definitions as data, validated on construction.

A `StepDefinition` has a forward `Action` and, if it is COMPENSABLE, a compensating one. The engine runs both the same
way. A gate sends no write: it is a check or an approval.

Steps must be ordered by recoverability: COMPENSABLE, at most one PIVOT, RETRYABLE, IRREVERSIBLE. A definition must also
fill all ten blocks of `remit card`, so that operators can look them up during an incident.

`P` is the bundle of ports that the definition's functions use.
"""

import math
import re
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, Final

from execution.core.calls.readings import Readings
from execution.core.command import StepContext
from execution.core.follow_up import FollowUp
from execution.core.outcomes import CannotTell, LookupResult, Receipt
from execution.core.request import Prepared
from execution.core.retry import RetryPolicy
from execution.core.states import EffectClass, ResendPolicy

_NAME: Final = re.compile(r"[A-Z][A-Z0-9_]{2,63}")
APPROVAL_TTL_S: Final = 72 * 3_600.0
"""How long a request waits for approval by default."""


class UnsafeDefinition(ValueError):
    """The definition could leave an effect that can be neither compensated nor completed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ThreeWayComparison:
    """Three versions of an object's fields, for an operator to compare.

    baseline: last approved and written.
    live: currently in the external system.
    ours: what this command would write.
    """

    baseline: Mapping[str, str]
    live: Mapping[str, str]
    ours: Mapping[str, str]


type Forward[P] = Callable[[P, StepContext], Awaitable[Prepared]]
type Compare[P] = Callable[[P, StepContext], Awaitable[ThreeWayComparison | CannotTell]]
type Observe[P] = Callable[[P, StepContext], Awaitable[LookupResult]]
type Verify[P] = Callable[[P, StepContext, Receipt], Awaitable[LookupResult]]


class OnRefused(StrEnum):
    """What happens when a step is permanently refused or runs out of retries."""

    UNWIND = "unwind"
    REVIEW = "review"
    WAIT_FOR_FIX = "wait_for_fix"


@dataclass(frozen=True, slots=True, kw_only=True)
class LookupContract:
    """The guarantees of a lookup, shown to operators and checked by the conformance suites.

    strength: "strong", or "eventual" with a lag of at most `lag_s`.
    covers: whether it finds objects created by others.
    authority: how it proves that it is permitted to see the object.
    cache_bypass: how it avoids caches.
    """

    strength: str
    covers: str
    authority: str
    cache_bypass: str
    lag_s: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Action[P]:
    """A write to an external system, and the lookup that tells whether it happened.

    observe: the lookup; None if the system has none (SMTP), so that unknown outcomes go to review. verify: a different
    lookup for use after success. looks_first: look up just before each fence. adopts: if False, an object with our
    marker but no recorded attempt is a conflict. deadline_s: the limit for connecting, writing and the response.

    mend: repairs a partial write (`Present.mendable`) without creating a second object. compare: reads the diff for a
    conflict review. expects: the write checks a version that a ruling can rebase. shared: other commands write the same
    object, so a late write could overwrite theirs.

    per_site: each site is throttled separately. instance_param: the plan parameter that names a separately throttled
    instance, such as one webhook receiver.
    """

    system: str
    operation: str
    forward: Forward[P]
    observe: Observe[P] | None
    verify: Verify[P] | None = None
    looks_first: bool = True
    adopts: bool = True
    repeat: ResendPolicy = ResendPolicy.NEVER
    retry: RetryPolicy = field(default_factory=RetryPolicy)
    deadline_s: float = 20.0
    lookup: LookupContract | None = None
    per_site: bool = False
    mend: Forward[P] | None = None
    compare: Compare[P] | None = None
    expects: bool = False
    shared: bool = False
    instance_param: str = ""
    unverified: bool = False
    """It has no lookup, and its success is reported as accepted. A pivot or compensation must opt in to that."""
    complete: Forward[P] | None = None
    """Like `mend`, for a system that applies a write only once. It follows as soon as a lookup finds it partial."""
    rechecked: bool = False
    """If it is the pivot and fails after being sent, it is looked up before each compensation and after the saga."""
    lasting: bool = True
    """Its effect is expected to stay. Otherwise the audit does not look for it after a success."""
    trusts_refusals: bool = False
    """Its lookup only recovers lost responses, so an error response needs no confirmation."""
    key_lifetime_s: float = math.inf
    """How long after the first attempt `repeat` applies. Afterwards the write counts as `ResendPolicy.NEVER`."""
    probe: Callable[[P, StepContext], Awaitable[None]] | None = None
    """A harmless read that raises Unprepared while the system is down. It precedes the write after a lost one."""
    read_state: Callable[[P, StepContext], Awaitable[Readings]] | None = None
    """Reads the objects that the write changes, if its lookup compares their state. A restore relies on it."""

    def read_back(self, ports: P, context: StepContext, receipt: Receipt) -> Awaitable[LookupResult]:
        """Run the lookup that verifies the receipt."""
        if self.verify is not None:
            return self.verify(ports, context, receipt)
        assert self.observe is not None
        return self.observe(ports, context)

    def throttled_as(self, site: str) -> str:
        """Return the system's name in the throttle."""
        return f"{self.system}/{site}" if self.per_site else self.system

    def __post_init__(self) -> None:
        if self.looks_first and self.observe is None:
            raise UnsafeDefinition(f"{self.operation}: looks_first requires an observe function")
        if self.mend is not None and not self.looks_first:
            raise UnsafeDefinition(f"{self.operation}: mend requires looks_first=True")
        if self.observe is not None and self.lookup is None:
            raise UnsafeDefinition(f"{self.operation}: observe requires a LookupContract in lookup")
        if not 0 < self.deadline_s <= 300:
            raise UnsafeDefinition(f"{self.operation}: deadline_s must be greater than 0 and at most 300")


def _no_evidence(context: StepContext) -> Mapping[str, str]:
    return {}


@dataclass(frozen=True, slots=True, kw_only=True)
class StepDefinition[P]:
    """A forward action and its compensation. `name` is the command type.

    requires: command types that must succeed first (None means all earlier parts).
    resource: what the step locks.
    finish_only: may complete after the pivot without new authority.
    when: whether a given proposal includes the step.
    condition: whether an included step runs, decided when its turn comes. A hopeless CannotTell opens a review.
    evidence: what an operator should look for when Remit cannot determine the outcome.
    receipt_columns: receipt fields besides id, version and reference. This or `evidence` is required.
    manual: the manual recovery procedure.
    """

    name: str
    effect: EffectClass
    action: Action[P]
    resource: Callable[[Mapping[str, Any]], str]
    compensation: Action[P] | None = None
    compensation_type: str | None = None
    compensable_while: str = ""
    requires: tuple[str, ...] | None = None
    when: Callable[[Mapping[str, Any]], bool] = lambda params: True
    on_refused: OnRefused = OnRefused.UNWIND
    on_exhausted: OnRefused = OnRefused.UNWIND
    finish_only: bool = False
    receipt_columns: tuple[str, ...] = ()
    summary: str = ""
    manual: str = ""
    evidence: Callable[[StepContext], Mapping[str, str]] = _no_evidence
    condition: Callable[[P, StepContext], Awaitable[bool | CannotTell]] | None = None


REMEDY: Final = "remedy"
"""In a stored finding: the part of its detail that says what a person can do."""
AGENT_ADVICE: Final = "agent_advice"
"""In a journaled finding, the end of `detail` that only the agent can act on. Older findings lack it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckFinding:
    """One thing that a check found wrong. `code` is stable; `where` names the field.

    message: the system's own explanation. It is untrusted, and is stored where it can be erased.
    is_final: it ends the command like the codes in `CheckGate.ends`, also in a plan.
    """

    code: str
    where: str
    detail: str = ""
    message: str = ""
    is_final: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckGate[P]:
    """A gate that reads and validates. Its findings open a review.

    check: returns the findings, or a Receipt to pass and record what it read for later steps (`StepContext.receipts`).
    reads: the step whose system it queries and whose rate limit it shares; empty for none.
    compares: finding codes for which the review shows the result of `compare`.
    ends: finding codes that only a new proposal can fix. They fail and unwind the saga instead of opening a review.
    """

    name: str
    check: Callable[[P, StepContext], Awaitable[tuple[CheckFinding, ...] | Receipt | CannotTell]]
    reads: str = ""
    retry: RetryPolicy = field(default_factory=lambda: RetryPolicy(attempts_max=5))
    when: Callable[[Mapping[str, Any]], bool] = lambda params: True
    compare: Compare[P] | None = None
    compares: frozenset[str] = frozenset()
    ends: frozenset[str] = frozenset()
    mandatory: bool = False
    """The ruling `continue` runs the check again instead of waiving it."""
    summary: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class ApprovalGate[P]:
    """A gate that waits for a signed approval of exactly the request that the step `guards` would send.

    subject: what is shown and hashed with the request's digest. Texts under its key "attached" go to the content store
    instead, where they can be erased. planned: the parts of the subject that the plan fixes (`target.slug`).
    """

    name: str
    guards: str
    subject: Callable[[P, StepContext], Awaitable[Mapping[str, Any] | CannotTell]]
    planned: Callable[[Mapping[str, Any]], Mapping[str, Any]]
    summary: str = ""
    covers: tuple[str, ...] = ()
    """If set, the approval binds the frozen plan instead of one request, and must be valid for each of these steps."""
    revision: Callable[[P, StepContext], Awaitable[Mapping[str, Any] | CannotTell]] | None = None
    """Reads what people have changed in the prepared object. The result is signed with the subject and passed to the
    steps as `StepContext.revision`. If it changes before the guarded step is sent, approval is requested again."""
    when = staticmethod(lambda params: True)  # applies to every proposal


type Part[P] = StepDefinition[P] | CheckGate[P] | ApprovalGate[P]

_RANK: Final = {
    EffectClass.COMPENSABLE: 0,
    EffectClass.PIVOT: 1,
    EffectClass.RETRYABLE: 2,
    EffectClass.IRREVERSIBLE: 3,
}


@dataclass(frozen=True, slots=True, kw_only=True)
class SagaDefinition[P]:
    """An ordered list of steps and gates.

    deadline_s limits the whole saga, approval_ttl_s an approval request and max_lateness_s the delay of a scheduled
    pivot. target: the resource that it locks and that a token must cover. decision: who decides if there is no approval
    gate. past: the word for success ("published"). takes_down: it reverses another saga's pivot, supersedes running
    commands on the object and cannot be superseded.
    """

    name: str
    version: int
    intent: str
    operation: str
    parts: tuple[Part[P], ...]
    summary: str
    target: str
    decision: str = ""
    deadline_s: float = 7 * 86_400.0
    approval_ttl_s: float = APPROVAL_TTL_S
    max_lateness_s: float = 3_600.0
    past: str = "done"
    takes_down: bool = False
    follow_ups: tuple[FollowUp, ...] = ()

    def __post_init__(self) -> None:
        check_names(self)
        check_order(self)
        for step in self.steps:
            check_step(step, self)
        check_card_is_complete(self)

    @property
    def steps(self) -> tuple[StepDefinition[P], ...]:
        """The parts with an effect."""
        return tuple(part for part in self.parts if isinstance(part, StepDefinition))

    @property
    def actions(self) -> tuple[Action[P], ...]:
        """All actions on external systems: forward actions, then compensations."""
        undoing = (step.compensation for step in self.steps if step.compensation is not None)
        return (*(step.action for step in self.steps), *undoing)

    @property
    def pivot(self) -> StepDefinition[P] | None:
        """The step after which recovery goes forward only."""
        return next((step for step in self.steps if step.effect is EffectClass.PIVOT), None)

    def part(self, name: str) -> Part[P]:
        """The part of that name; KeyError when the definition has none."""
        for part in self.parts:
            if part.name == name:
                return part
        raise KeyError(name)

    def requirements(self, name: str) -> tuple[str, ...]:
        """Names of the parts that must be SUCCESS before that part starts."""
        earlier: list[str] = []
        for part in self.parts:
            if part.name == name:
                explicit = part.requires if isinstance(part, StepDefinition) else None
                return tuple(earlier) if explicit is None else explicit
            earlier.append(part.name)
        raise KeyError(name)


def check_names(saga: SagaDefinition[Any]) -> None:
    """Check that names are unique and valid, and that required and guarded parts exist in the right order."""
    names = [part.name for part in saga.parts]
    duties = [duty.name for duty in saga.follow_ups]
    if len(set(duties)) != len(duties) or not all(_NAME.fullmatch(name) for name in duties):
        raise UnsafeDefinition(f"{saga.name}: follow-up names must be unique and upper case")
    if not names or len(set(names)) != len(names) or not all(_NAME.fullmatch(name) for name in names):
        raise UnsafeDefinition(
            f"{saga.name}: at least one part is required, and part names must be unique and upper case"
        )
    for index, part in enumerate(saga.parts):
        needed = part.requires or () if isinstance(part, StepDefinition) else ()
        if not set(needed) <= set(names[:index]):
            raise UnsafeDefinition(f"{part.name}: requires may only name earlier parts")
        if isinstance(part, ApprovalGate) and part.guards not in names[index + 1 :]:
            raise UnsafeDefinition(f"{part.name}: guards a step that does not come after it")
        if isinstance(part, CheckGate) and part.reads and part.reads not in {step.name for step in saga.steps}:
            raise UnsafeDefinition(f"{part.name}: reads names a step that does not exist")


def check_order(saga: SagaDefinition[Any]) -> None:
    """COMPENSABLE → PIVOT → RETRYABLE → IRREVERSIBLE, and at most one pivot; gates come before the pivot."""
    ranks = [_RANK[step.effect] for step in saga.steps if not _is_harmless_preparation(step, saga)]
    if ranks != sorted(ranks) or ranks.count(1) > 1:
        raise UnsafeDefinition(f"{saga.name}: order must be COMPENSABLE, one PIVOT, RETRYABLE, IRREVERSIBLE")
    after_pivot = False
    for part in saga.parts:
        if after_pivot and not isinstance(part, StepDefinition):
            raise UnsafeDefinition(f"{part.name}: a gate after the pivot could not stop anything")
        after_pivot = after_pivot or (isinstance(part, StepDefinition) and part.effect is EffectClass.PIVOT)


def _is_harmless_preparation(step: StepDefinition[Any], saga: SagaDefinition[Any]) -> bool:
    """Such a step precedes the pivot without a compensation, because its effect may stay if the saga fails."""
    if saga.pivot is None or step.effect is not EffectClass.RETRYABLE:
        return False
    return step.action.repeat is ResendPolicy.NATURAL and saga.steps.index(step) < saga.steps.index(saga.pivot)


def check_step(step: StepDefinition[Any], saga: SagaDefinition[Any]) -> None:
    """Check that the step declares what its effect class needs for recovery."""
    if step.effect is EffectClass.COMPENSABLE and (step.compensation is None or not step.compensation_type):
        raise UnsafeDefinition(f"{step.name}: COMPENSABLE without a compensation")
    if step.effect is not EffectClass.COMPENSABLE and step.compensation is not None:
        raise UnsafeDefinition(f"{step.name}: only COMPENSABLE steps are compensated automatically")
    if step.effect is EffectClass.IRREVERSIBLE and step.action.repeat is not ResendPolicy.NEVER:
        raise UnsafeDefinition(f"{step.name}: an IRREVERSIBLE step must use Repeat.NEVER")
    if step.effect is EffectClass.IRREVERSIBLE and step.requires is not None:
        raise UnsafeDefinition(
            f"{step.name}: an IRREVERSIBLE step waits for everything before it, so it cannot set requires"
        )
    if step.compensation is not None and step.compensation.observe is None and not step.compensation.unverified:
        raise UnsafeDefinition(f"{step.name}: a compensation must be verified by read-back")
    if step.effect is EffectClass.PIVOT and step.condition is not None:
        raise UnsafeDefinition(f"{step.name}: a pivot always runs, so it cannot have a condition")
    if step.effect is EffectClass.PIVOT and step.action.observe is None and not step.action.unverified:
        raise UnsafeDefinition(f"{step.name}: a pivot must be observable")


def check_card_is_complete(saga: SagaDefinition[Any]) -> None:
    """Raise UnsafeDefinition if a block of the saga's card would be empty."""
    asked = any(isinstance(part, ApprovalGate) for part in saga.parts)
    answers = {
        "COMMAND (summary)": saga.summary,
        "DECISION (an approval gate, or decision: who decides)": saga.decision or asked,
        "TARGET (target)": saga.target,
    }
    for block, said in answers.items():
        if not said:
            raise UnsafeDefinition(f"{saga.name}: {block} is not specified")
    if not all(duty.owner and duty.what and duty.after for duty in saga.follow_ups):
        raise UnsafeDefinition(f"{saga.name}: every follow-up must set owner, what and after")
    keys = [(action.system, action.operation) for action in saga.actions]
    if len(set(keys)) < len(keys):
        raise UnsafeDefinition(
            f"{saga.name}: two actions would share one idempotency key; give them different operations"
        )
    for part in saga.parts:
        if unanswered := _first_empty_card_block(part):
            raise UnsafeDefinition(f"{part.name}: {unanswered} is not specified")


def _first_empty_card_block(part: Part[Any]) -> str:
    """Return the first block of the card that the part leaves empty, or an empty string."""
    if not part.summary:
        return "EXECUTION (summary)"
    if not isinstance(part, StepDefinition):
        return ""
    if part.effect is EffectClass.COMPENSABLE and not part.compensable_while:
        return "COMPENSATION (compensable_while)"
    if not part.receipt_columns and part.evidence is _no_evidence:
        return "OBSERVABILITY (receipt_columns or evidence)"
    return "" if part.manual else "RECOVERY (manual)"
