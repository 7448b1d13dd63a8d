"""Collects what an operator needs to rule on a review, from the journal and optionally from fresh lookups.

A case lists the object and its key; the expected, approved, recorded and observed versions; each system's last lookup
result; the attempts and compensations; what can safely be retried; and the effect of each verdict.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from execution.catalog import Catalog
from execution.core.calls.attachments import unsealed_saga
from execution.core.calls.member_order import ordered_arguments
from execution.core.command import Attempt, Command, Review, SagaState
from execution.core.decisions.apply import action_of, lookup_event_body, resend_policy, step_of
from execution.core.decisions.recheck import failed_pivot
from execution.core.definition import SagaDefinition
from execution.core.events import FactType, JournalEvent
from execution.core.outcomes import Absent, Present
from execution.core.reviews.verdicts import default_manual_check, describe_review, describe_verdict, is_unchecked
from execution.core.saga_outcome import StepOutcome, is_authors_saga, step_outcome
from execution.core.states import (
    ApprovalState,
    CommandKind,
    EffectClass,
    Phase,
    ResendPolicy,
    ReviewKind,
    State,
    Verdict,
)
from execution.core.transitions import Trigger
from execution.engine.finished_steps import is_absence_conclusive, is_taken_over, steps_to_look_up
from execution.engine.observer import Observer, StepLookup
from execution.ports import Clock, Ports
from execution.proposal import SystemMessage
from execution.store.commands import journal, registry
from execution.store.connection import Connection
from execution.store.errors import FenceRefusalReason
from execution.store.writer import Store
from execution.text.phrases import StepName, join_phrases, phrase, step_names, timestamp
from execution.text.plurals import list_first
from execution.views.attempts import shown_attempts
from execution.views.results.responses import system_messages
from execution.views.review_checks import CheckResult, check_results

SIGHTINGS: Final = frozenset({FactType.OBSERVED, FactType.VERIFIED, FactType.RULED})
_READS_SHOWN: Final = 10
_OCCASIONS: Final = {
    "before_sending": "before the write",
    "verify": "after the write",
    "reconcile": "to find out the outcome",
    "before_compensating": "before a rollback",
    "watch": "in a later check",
    "ruling": "for a ruling",
    "person": "just now",
}
_ROLLBACK_LOOKUPS: Final[Mapping[str | None, str]] = {
    "PRESENT": "rollback done",
    "ABSENT": "rollback not done",
    "FAILED": "rollback not done",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class LastLookup:
    """The last lookup result for one step. `asked_at_ms` is None if there was no lookup.

    `rollback` replaces the verdict for people where "present" would mislead. `outcome` is what happened to the step, by
    the journal and by this lookup.
    """

    step: str
    system: str
    state: State
    resource_id: str | None
    recorded_version: str | None
    asked_at_ms: int | None = None
    query: str | None = None
    verdict: str | None = None
    seen_version: str | None = None
    reference: str | None = None
    code: str | None = None
    difference: tuple[str, ...] = ()
    rollback: str | None = None
    outcome: str = ""

    @property
    def occasion(self) -> str:
        """Why the lookup was made."""
        return _OCCASIONS.get(self.query or "", self.query or "")

    @property
    def result(self) -> str | None:
        """The verdict for people, with its code and what differs. None if there was no lookup."""
        if self.outcome == StepOutcome.GONE:
            return "ABSENT (someone has cancelled or deleted it)"
        result = "found, but not as this step leaves it" if self.verdict == "FOREIGN" else self.verdict
        result = self.rollback or result
        if result is not None and self.code:
            result += f" ({self.code})"
        if result is not None and self.difference:
            result += f": {', '.join(self.difference)}"
        return result


@dataclass(frozen=True, slots=True, kw_only=True)
class StepAttempts:
    """One step's attempts, oldest first. `undoes` names the step that it compensates."""

    step: str
    state: State
    undoes: str | None
    compensation: str
    attempts: tuple[Attempt, ...]
    again: str


@dataclass(frozen=True, slots=True, kw_only=True)
class VerdictOption:
    """A verdict that may be ruled, and what it would do. `is_unchecked`: no lookup will test the ruling."""

    verdict: Verdict
    would: str
    is_unchecked: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class ReviewCase:
    """A review with its evidence. `asks` is the question, and `agreeing` groups the `versions` that are equal."""

    review: Review
    saga: SagaState
    row: Command
    asks: str
    age_s: float
    facts: Mapping[str, Any]
    versions: Mapping[str, str]
    agreeing: tuple[tuple[str, ...], ...]
    records: tuple[LastLookup, ...]
    tried: tuple[StepAttempts, ...]
    options: tuple[VerdictOption, ...]
    messages: tuple[SystemMessage, ...] = ()
    read_tools: tuple[str, ...] = ()
    """The reads of the wrapped server, as agents know them. They can show whether a call took effect."""
    step_summaries: Mapping[str, str] = field(default_factory=dict)
    """What each step and check does, by its name."""
    manual_check: str = ""
    """Where a person can look for the reviewed write, if the intent's author has said so."""
    checks: tuple[CheckResult, ...] = ()

    @property
    def warning(self) -> str:
        """Say what the lookups of other steps have found, if that changes the decision. A review shows this first."""
        sentences = []
        if gone := [record.step for record in self.records if record.outcome == StepOutcome.GONE]:
            loss = "The effect of {steps} is gone: someone has cancelled or deleted it. Remit does not make it again."
            sentences.append(phrase(loss, steps=step_names(gone)))
        pivot = next((row for row in self.saga.members if row.effect_class is EffectClass.PIVOT), None)
        found = {record.step for record in self.records if record.verdict == "PRESENT"}
        is_rolling_back = self.saga.root.phase is Phase.UNWINDING and not self.saga.root.is_terminal
        if is_rolling_back and pivot is not None and pivot.state is State.FAILED and pivot.command_type in found:
            late = "{step} has taken effect after all. Whatever you answer, Remit keeps it and rolls back nothing more."
            sentences.append(phrase(late, step=StepName(pivot.command_type)))
        return join_phrases(sentences)

    @property
    def how_to_check(self) -> str:
        """Say how to find out whether a wrapped call took effect, or return an empty string."""
        if not self.read_tools or self.review.kind is not ReviewKind.OUTCOME_UNKNOWN:
            return ""
        reads = list_first(self.read_tools, _READS_SHOWN)
        return f"To find out, ask an agent to look with this server's reads: {reads}."

    @property
    def arguments(self) -> Mapping[str, Any]:
        """The proposal's arguments, if it is for an intent built on the public API."""
        return ordered_arguments(json.loads(self.saga.root.params or "{}").get("plan", {}))


async def load_review_case(
    store: Store, catalog: Catalog, clock: Clock, review: Review, looker: Observer | None = None
) -> ReviewCase:
    """Load the current case. With a `looker`, query each external system as well."""

    def read_journal(conn: Connection) -> tuple[SagaState, tuple[JournalEvent, ...]]:
        return registry.load_saga(conn, review.root_id), journal.saga_chain(conn, review.root_id)

    saga, events = await store.read(read_journal)
    review = saga.review(review.review_id)
    named = saga.root.command_type, saga.root.definition_version
    definition = catalog.definition(*named) if named in catalog.known_definitions else None
    looks = [] if looker is None or definition is None else await _look_up_started_steps(looker, saga, definition)
    case = build_review_case(unsealed_saga(saga), review, events, definition, clock.now_ms(), looks)
    server = catalog.servers.get(saga.root.object_kind)
    reads = [t.name for t in server.tools.values() if t.read_only and saga.root.site in t.places] if server else []
    return replace(case, messages=await store.read(lambda conn: system_messages(conn, saga)), read_tools=tuple(reads))


async def _look_up_started_steps(
    looker: Observer, saga: SagaState, definition: SagaDefinition[Ports]
) -> list[StepLookup]:
    """Look up every step that has started."""
    plan = json.loads(saga.root.params)["plan"]
    finished = steps_to_look_up(saga, definition)
    looks: list[StepLookup | None] = []
    for row in saga.members:
        if row in finished:
            looks.append(await looker.look_at_finished_step(saga, definition, row, plan))
        elif row.started_at_ms is not None and not row.is_skipped:
            looks.append(await looker.look(saga, definition, row.command_id, plan))
    return [look for look in looks if look is not None]


def build_review_case(
    saga: SagaState,
    review: Review,
    events: Iterable[JournalEvent],
    definition: SagaDefinition[Ports] | None,
    now_ms: int,
    looks: Iterable[StepLookup] = (),
) -> ReviewCase:
    """Build a case. `looks` override the journal's lookups. `definition` is None if this release lacks it."""
    row = _reviewed_step(saga, review)
    events = tuple(events)
    records = _last_lookups(saga, events, tuple(looks), definition)
    versions = _known_versions(saga, row, records)
    has_lookup = _has_lookup(saga, review, definition)
    return ReviewCase(
        review=review,
        saga=saga,
        row=row,
        asks=_describe_revoked_resend(review, row, events) or describe_review(saga, review),
        age_s=((review.closed_at_ms or now_ms) - review.opened_at_ms) / 1000,
        facts=json.loads(review.facts),
        versions=versions,
        agreeing=_group_equal_versions(versions),
        records=records,
        checks=check_results(saga),
        step_summaries={part.name: part.summary for part in definition.parts} if definition else {},
        manual_check=_manual_check(saga, row, definition),
        tried=tuple(_step_attempts(saga, member, definition, now_ms) for member in saga.members if _has_effect(member)),
        options=tuple(
            VerdictOption(
                verdict=verdict,
                would=describe_verdict(saga, review, verdict, has_lookup=has_lookup),
                is_unchecked=is_unchecked(saga, review, verdict, has_lookup=has_lookup),
            )
            for verdict in map(Verdict, review.verdicts.split(","))
        ),
    )


def _manual_check(saga: SagaState, row: Command, definition: SagaDefinition[Ports] | None) -> str:
    """The notes of built-in steps say how to do them by hand, which is no advice for a write that may have happened."""
    if definition is None or row.kind is not CommandKind.STEP or not is_authors_saga(saga):
        return ""
    manual = step_of(definition, saga, row).manual
    return "" if manual == default_manual_check(row.command_type.lower()) else manual


def _describe_revoked_resend(review: Review, row: Command, events: Iterable[JournalEvent]) -> str:
    """A revocation after a lost request uses up the step's attempts, so only the events show the real cause."""
    if review.kind is not ReviewKind.DEAD_LETTER:
        return ""
    for event in events:
        if event.command_id != row.command_id or event.type is not Trigger.FENCE_REFUSED:
            continue
        led_to_review = (row.last_attempt_at_ms or 0) <= event.at_ms <= review.opened_at_ms
        if led_to_review and json.loads(event.body).get("reason") == FenceRefusalReason.REVOKED:
            return phrase(
                "Step {step} did not take effect, and was not sent again because its authorization was "
                "revoked. Abandon the step, unless the revocation was a mistake.",
                step=StepName(row.command_type),
            )
    return ""


def _reviewed_step(saga: SagaState, review: Review) -> Command:
    """Return the reviewed step, or the pivot if the review is about the whole saga."""
    row = saga.member(review.command_id)
    pivot = next((member for member in saga.members if member.effect_class is EffectClass.PIVOT), None)
    return pivot if row.is_root and pivot is not None else row


def _has_effect(row: Command) -> bool:
    return row.kind in (CommandKind.STEP, CommandKind.COMPENSATION)


def _last_lookups(
    saga: SagaState,
    events: Iterable[JournalEvent],
    looks: Sequence[StepLookup],
    definition: SagaDefinition[Ports] | None,
) -> tuple[LastLookup, ...]:
    seen: dict[str, Mapping[str, Any]] = {}
    for event in events:
        if event.type in SIGHTINGS:
            body = json.loads(event.body)
            found = body.get("evidence") if event.type is FactType.RULED else body
            seen |= {event.command_id: found} if found else {}
    for look in looks:
        body = lookup_event_body(look.sighting, source=look.system, asked_at_ms=look.asked_at_ms, purpose="person")
        seen[look.command_id] = body
    outcomes = {} if definition is None else _outcomes_by_lookup(saga, definition, looks)
    records = []
    for row in filter(_has_effect, saga.members):
        record = _last_lookup(row, seen.get(row.command_id))
        outcome = outcomes.get(row.command_id) or step_outcome(saga, row)
        records.append(replace(record, rollback=_describe_rollback(saga, row, record), outcome=outcome))
    return tuple(records)


def _outcomes_by_lookup(
    saga: SagaState, definition: SagaDefinition[Ports], looks: Sequence[StepLookup]
) -> dict[str, StepOutcome]:
    """Return what fresh lookups show of the steps that have ended. The journal learns that only with the ruling."""
    found = {look.command_id: look.sighting for look in looks}
    finished = {row.command_id: row for row in steps_to_look_up(saga, definition)}
    pivot = failed_pivot(saga)
    outcomes = {}
    for look in looks:
        if pivot is not None and look.command_id == pivot.command_id and isinstance(look.sighting, Present):
            outcomes[look.command_id] = StepOutcome.STANDING
        row = finished.get(look.command_id)
        if row is None:
            continue
        is_conclusive = is_absence_conclusive(step_of(definition, saga, row), row, look.asked_at_ms)
        if isinstance(look.sighting, Present) or is_taken_over(saga, row, found):
            outcomes[row.command_id] = StepOutcome.STANDING
        elif isinstance(look.sighting, Absent) and is_conclusive:
            outcomes[row.command_id] = StepOutcome.GONE
    return outcomes


def _describe_rollback(saga: SagaState, row: Command, record: LastLookup) -> str | None:
    """A compensation's lookup finds the rollback and not the object, and a step's lookup may predate its rollback."""
    if row.kind is CommandKind.COMPENSATION:
        return _ROLLBACK_LOOKUPS.get(record.verdict)
    if step_outcome(saga, row) is not StepOutcome.ROLLED_BACK:
        return None
    undone_ms = saga.member(row.compensation_command).completed_at_ms if row.compensation_command else None
    if record.verdict == "PRESENT" and undone_ms is not None and (record.asked_at_ms or 0) > undone_ms:
        return "rolled back, but still found"
    return "rolled back"


def _last_lookup(row: Command, body: Mapping[str, Any] | None) -> LastLookup:
    known = {
        "step": row.command_type,
        "system": row.target_system,
        "state": row.state,
        "resource_id": row.external_resource_id,
        "recorded_version": row.external_version,
    }
    if body is None:
        return LastLookup(**known)  # type: ignore[arg-type]  # columns of a row under the names of a record
    receipt = body.get("receipt") or {}
    return LastLookup(
        **known,  # type: ignore[arg-type]  # columns of a row under the names of a record
        asked_at_ms=body["asked_at"],
        query=body["query"],
        verdict=body["verdict"],
        seen_version=receipt.get("version") or None,
        reference=receipt.get("reference") or row.result_reference,
        code=body.get("code"),
        difference=tuple(body.get("difference") or ()),
    )


def _known_versions(saga: SagaState, row: Command, records: Iterable[LastLookup]) -> dict[str, str]:
    """Return the expected, approved, last written and last observed versions."""
    own = next((record for record in records if record.step == row.command_type), None)
    alive = (ApprovalState.PENDING, ApprovalState.APPROVED, ApprovalState.CONSUMED)
    approval = next((a for a in reversed(saga.approvals) if a.state in alive), None)
    subject = json.loads(approval.subject) if approval is not None else {}
    named = {
        "expected": row.expected_version or _subject_field(subject, "target", "expected_version"),
        "approved": _subject_field(subject, "baseline", "version"),
        "recorded": row.external_version,
        "seen": own.seen_version if own is not None else None,
    }
    return {name: version for name, version in named.items() if version}


def _subject_field(subject: Mapping[str, Any], part: str, name: str) -> str | None:
    found = subject.get(part)
    value = found.get(name) if isinstance(found, dict) else None
    return value if isinstance(value, str) else None


def _group_equal_versions(versions: Mapping[str, str]) -> tuple[tuple[str, ...], ...]:
    by_value: dict[str, list[str]] = {}
    for name, version in versions.items():
        by_value.setdefault(version, []).append(name)
    return tuple(tuple(names) for names in by_value.values())


def _has_lookup(saga: SagaState, review: Review, definition: SagaDefinition[Ports] | None) -> bool:
    row = saga.member(review.command_id)
    return definition is None or not _has_effect(row) or action_of(definition, saga, row).observe is not None


def _step_attempts(
    saga: SagaState, row: Command, definition: SagaDefinition[Ports] | None, now_ms: int
) -> StepAttempts:
    undoes = saga.member(row.compensates).command_type if row.compensates is not None else None
    return StepAttempts(
        step=row.command_type,
        state=row.state,
        undoes=undoes,
        compensation=row.compensation_state,
        attempts=shown_attempts(saga, row),
        again="no: this release of Remit does not have the saga's definition"
        if definition is None
        else _retry_advice(saga, row, resend_policy(action_of(definition, saga, row), saga, row, now_ms)),
    )


def _retry_advice(saga: SagaState, row: Command, repeat: ResendPolicy) -> str:
    """Say whether the step can safely be retried."""
    open_attempts = saga.open_attempts(row.command_id)
    if step_outcome(saga, row) in (StepOutcome.SKIPPED, StepOutcome.NOT_RUN):
        return "no: the step is left out"
    if row.is_terminal:
        return "no: the step has finished"
    if row.effect_class is EffectClass.IRREVERSIBLE and open_attempts:
        return "no: it is irreversible, and an earlier attempt may have succeeded"
    if not open_attempts:
        return "yes: the outcome of every earlier attempt is known"
    if repeat is not ResendPolicy.NEVER:
        return f"yes, {repeat.replace('_', ' ')}: repeating it has no further effect"
    quiet = [attempt.fenced_at_ms + int((attempt.quiescent_after_s or 0.0) * 1000) for attempt in open_attempts]
    if any(attempt.quiescent_after_s is None for attempt in open_attempts):
        return "no: an earlier request may still complete"
    return phrase("not before {time}, and only if a lookup then finds no effect", time=timestamp(max(quiet)))
