"""Decide what an audit should find for a finished saga, and classify deviations. Pure.

Not every effect stays visible: a draft becomes the public post, and a later version overwrites an earlier one. Only the
last write to an object must be unchanged. Earlier writes are only counted, because a second object under the same key
is always a finding. Compensated effects must be gone, and a write abandoned with an unknown outcome must not exist.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.command import Command, Review, SagaState, parse_params
from execution.core.decisions.duplicates import count_duplicates, must_keep_own_object
from execution.core.events import canonical
from execution.core.kinds import ARTICLE
from execution.core.outcomes import Absent, Foreign, LookupResult, Present, Receipt
from execution.core.states import (
    AttemptSettlement,
    CommandKind,
    CompensationState,
    EffectClass,
    Phase,
    ReviewKind,
    State,
)

STANDING_STILL: Final = frozenset({ReviewKind.STUCK, ReviewKind.GHOST_RUNNING})


class ExpectedEffect(StrEnum):
    """What an audit expects to find.

    STANDS: exactly one object, unchanged.
    COUNTED: at most one object, in any state.
    UNDONE: the compensation is still in effect.
    NEVER: nothing, because the step was abandoned with an unknown outcome.
    """

    STANDS = "STANDS"
    COUNTED = "COUNTED"
    UNDONE = "UNDONE"
    NEVER = "NEVER"


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditSubject:
    """A command row to audit."""

    row: Command
    expected: ExpectedEffect


@dataclass(frozen=True, slots=True, kw_only=True)
class Discrepancy:
    """An audit discrepancy: the review kind and its facts, including `code`."""

    kind: ReviewKind
    facts: Mapping[str, Any]

    @property
    def code(self) -> str:
        return str(self.facts["code"])


def audit_subjects(saga: SagaState, related: Iterable[SagaState]) -> tuple[AuditSubject, ...]:
    """Return the rows to audit in a finished saga. `related` is every saga on the same object, including this one."""
    if not saga.root.is_terminal:
        return ()
    last = _last_steps_to_write_each_object(tuple(related))
    found = [
        AuditSubject(row=row, expected=_expected_effect(saga, row, last))
        for row in saga.members
        if _left_an_effect(row)
    ]
    return tuple(found) + tuple(_abandoned_with_unknown_outcome(saga))


def may_be_changing(related: Iterable[SagaState]) -> bool:
    """Whether the object may be changing now, which would make a lookup inconclusive."""
    return any(
        not saga.root.is_terminal
        and (saga.root.phase is Phase.POST_PIVOT or any(a.settlement is AttemptSettlement.OPEN for a in saga.attempts))
        for saga in related
    )


def find_discrepancy(subject: AuditSubject, sighting: LookupResult) -> Discrepancy | None:
    """Return the discrepancy in a lookup result, or None if there is none or the result is CannotTell."""
    match subject.expected, sighting:
        case ExpectedEffect.NEVER, Present():
            return _build_discrepancy(
                ReviewKind.DUPLICATE, "exists_after_undoing", **_duplicate_facts(subject.row, sighting)
            )
        case ExpectedEffect.UNDONE, Absent():
            return _build_discrepancy(ReviewKind.DRIFT, "exists_after_undoing")
        case ((ExpectedEffect.STANDS | ExpectedEffect.COUNTED), Present(rows=rows)) if rows > 1:
            return _build_discrepancy(ReviewKind.DUPLICATE, "several_rows", **_duplicate_facts(subject.row, sighting))
        case ExpectedEffect.COUNTED, Present(receipt=found) if _was_own_object_compensated(subject.row, found):
            return _build_discrepancy(
                ReviewKind.DUPLICATE, "exists_after_undoing", **_duplicate_facts(subject.row, sighting)
            )
        case ExpectedEffect.STANDS, Present(complete=False, receipt=receipt, difference=difference):
            facts = {"difference": list(difference), "detail": receipt.data.get("page_detail")}
            return _build_discrepancy(ReviewKind.DRIFT, ErrorCode.INCOMPLETE, **facts, version=receipt.version)
        case ExpectedEffect.STANDS, Absent():
            return _build_discrepancy(ReviewKind.DRIFT, ErrorCode.EFFECT_VANISHED)
        case (
            (ExpectedEffect.STANDS | ExpectedEffect.UNDONE),
            Foreign(code=code, receipt=receipt, difference=difference),
        ):
            version = receipt.version if receipt is not None else ""
            return _build_discrepancy(ReviewKind.DRIFT, code, difference=list(difference), version=version)
        case _:
            return None


def _was_own_object_compensated(row: Command, found: Receipt) -> bool:
    """Whether the step's own object was compensated and the one found is a different object of ours."""
    return row.compensation_state is CompensationState.DONE and found.resource_id != row.external_resource_id


def _duplicate_facts(row: Command, seen: LookupResult) -> Mapping[str, Any]:
    assert isinstance(seen, Present), "a count requires an object that was found"
    return count_duplicates(seen, row.external_resource_id, stays=must_keep_own_object(row))


def was_already_reviewed(saga: SagaState, command_id: str, oddity: Discrepancy) -> bool:
    """Whether a review of this is open, or was ruled on and nothing has changed since."""
    return any(
        review.command_id == command_id
        and review.kind is oddity.kind
        and (review.closed_at_ms is None or _earlier_ruling_applies(saga, review, oddity))
        for review in saga.reviews
    )


def _earlier_ruling_applies(saga: SagaState, review: Review, oddity: Discrepancy) -> bool:
    """Whether an earlier ruling still applies.

    It covers the same facts until the effect is seen intact again. A stalled saga is always reported again.
    """
    if oddity.kind in STANDING_STILL or review.facts != canonical(dict(oddity.facts)):
        return False
    row = saga.member(review.command_id)
    if row.error_code == ErrorCode.DIVERGED:  # an audit has found since that the ruling does not apply
        return False
    verified = row.verified_at_ms
    return verified is None or (review.closed_at_ms or 0) > verified


def _build_discrepancy(kind: ReviewKind, code: str, **facts: Any) -> Discrepancy:
    return Discrepancy(kind=kind, facts={"code": code, **{name: value for name, value in facts.items() if value}})


def _left_an_effect(row: Command) -> bool:
    return (
        row.kind in (CommandKind.STEP, CommandKind.COMPENSATION)
        and row.state is State.SUCCESS
        and row.receipt is not None
    )


def _expected_effect(saga: SagaState, row: Command, last: Mapping[tuple[str, str], str]) -> ExpectedEffect:
    if row.kind is CommandKind.COMPENSATION:
        return ExpectedEffect.UNDONE if _is_last_writer(row, last) else ExpectedEffect.COUNTED
    plan = parse_params(saga.root.params or "{}").get("plan", {}) if row.object_kind == ARTICLE else {}
    if row.effect_class is EffectClass.PIVOT and (plan.get("edit") or plan.get("status") == "draft"):
        return ExpectedEffect.COUNTED  # people are meant to keep working on an edited post or a saved draft
    compensated = row.compensation_state is CompensationState.DONE  # possibly by another object, like a credit note
    return ExpectedEffect.STANDS if _is_last_writer(row, last) and not compensated else ExpectedEffect.COUNTED


def _is_last_writer(row: Command, last: Mapping[tuple[str, str], str]) -> bool:
    return last.get((row.target_system, row.external_resource_id or "")) == row.command_id


def _last_steps_to_write_each_object(related: tuple[SagaState, ...]) -> dict[tuple[str, str], str]:
    """Map each (system, external id) to the row that last wrote the object."""
    newest: dict[tuple[str, str], Command] = {}
    for row in (row for saga in related for row in saga.members if _left_an_effect(row)):
        place = (row.target_system, row.external_resource_id or "")
        before = newest.get(place)
        if before is None or _write_order_key(row) >= _write_order_key(before):
            newest[place] = row
    pivots = [row for saga in related for row in saga.members if row.effect_class is EffectClass.PIVOT]
    pivots = sorted(filter(_left_an_effect, pivots), key=_write_order_key)
    for row in pivots:  # a deleted post that was published again is no longer expected under its old id
        if row.external_resource_id != pivots[-1].external_resource_id:
            newest.pop((row.target_system, row.external_resource_id or ""), None)
    return {place: row.command_id for place, row in newest.items()}


def _write_order_key(row: Command) -> tuple[int, int]:
    """Sort key: end time, then saga position, because rows in one commit share a timestamp."""
    return row.completed_at_ms or 0, row.position


def _abandoned_with_unknown_outcome(saga: SagaState) -> Iterable[AuditSubject]:
    """Steps that were abandoned although an attempt of theirs was never individually settled."""
    for row in saga.members:
        quiet = any(attempt.settlement is AttemptSettlement.QUIET for attempt in saga.attempts_of(row.command_id))
        if row.kind is CommandKind.STEP and row.state is State.FAILED and quiet:
            yield AuditSubject(row=row, expected=ExpectedEffect.NEVER)
