"""Decide what an audit should find for a finished saga, and classify deviations. Pure.

Not every effect stays visible: a draft becomes the public post, and a later version overwrites an earlier one. Only the
last write to an object must be unchanged. Earlier writes are only counted, because a second object under the same key
is always a finding. Compensated effects must be gone, and a write abandoned with an unknown outcome must not exist.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from execution.core.command import Command, Review, Saga, params_of
from execution.core.duplicates import counted, stands
from execution.core.events import canonical
from execution.core.kinds import ARTICLE
from execution.core.outcomes import Absent, Foreign, Present, Receipt, Sighting
from execution.core.states import CompensationState, EffectClass, Kind, Phase, ReviewKind, Settlement, State

STANDING_STILL: Final = frozenset({ReviewKind.STUCK, ReviewKind.GHOST_RUNNING})


class Expected(StrEnum):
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
class Subject:
    """A command row to audit."""

    row: Command
    expected: Expected


@dataclass(frozen=True, slots=True, kw_only=True)
class Oddity:
    """An audit discrepancy: the review kind and its facts, including `code`."""

    kind: ReviewKind
    facts: Mapping[str, Any]

    @property
    def code(self) -> str:
        return str(self.facts["code"])


def subjects(saga: Saga, related: Iterable[Saga]) -> tuple[Subject, ...]:
    """Return the rows to audit in a finished saga. `related` is every saga on the same object, including this one."""
    if not saga.root.is_terminal:
        return ()
    last = _last_writers(tuple(related))
    found = [Subject(row=row, expected=_expected(saga, row, last)) for row in saga.members if _left_something(row)]
    return tuple(found) + tuple(_given_up_in_doubt(saga))


def in_motion(related: Iterable[Saga]) -> bool:
    """Whether the object may be changing now, which would make a lookup inconclusive."""
    return any(
        not saga.root.is_terminal
        and (saga.root.phase is Phase.POST_PIVOT or any(a.settlement is Settlement.OPEN for a in saga.attempts))
        for saga in related
    )


def odd(subject: Subject, sighting: Sighting) -> Oddity | None:
    """Return the discrepancy in a lookup result, or None if there is none or the result is CannotTell."""
    match subject.expected, sighting:
        case Expected.NEVER, Present():
            return _oddity(ReviewKind.DUPLICATE, "exists_after_undoing", **_counted(subject.row, sighting))
        case Expected.UNDONE, Absent():
            return _oddity(ReviewKind.DRIFT, "exists_after_undoing")
        case ((Expected.STANDS | Expected.COUNTED), Present(rows=rows)) if rows > 1:
            return _oddity(ReviewKind.DUPLICATE, "several_rows", **_counted(subject.row, sighting))
        case Expected.COUNTED, Present(receipt=found) if _is_undone(subject.row, found):
            return _oddity(ReviewKind.DUPLICATE, "exists_after_undoing", **_counted(subject.row, sighting))
        case Expected.STANDS, Present(complete=False, receipt=receipt, difference=difference):
            facts = {"difference": list(difference), "detail": receipt.data.get("page_detail")}
            return _oddity(ReviewKind.DRIFT, "incomplete", **facts, version=receipt.version)
        case Expected.STANDS, Absent():
            return _oddity(ReviewKind.DRIFT, "effect_vanished")
        case ((Expected.STANDS | Expected.UNDONE), Foreign(code=code, receipt=receipt, difference=difference)):
            version = receipt.version if receipt is not None else ""
            return _oddity(ReviewKind.DRIFT, code, difference=list(difference), version=version)
        case _:
            return None


def _is_undone(row: Command, found: Receipt) -> bool:
    """Whether the step's own object was compensated and the one found is a different object of ours."""
    return row.compensation_state is CompensationState.DONE and found.resource_id != row.external_resource_id


def _counted(row: Command, seen: Sighting) -> Mapping[str, Any]:
    assert isinstance(seen, Present), "a count requires an object that was found"
    return counted(seen, row.external_resource_id, stays=stands(row))


def asked_before(saga: Saga, command_id: str, oddity: Oddity) -> bool:
    """Whether a review of this is open, or was ruled on and nothing has changed since."""
    return any(
        review.command_id == command_id
        and review.kind is oddity.kind
        and (review.closed_at_ms is None or _answered(saga, review, oddity))
        for review in saga.reviews
    )


def _answered(saga: Saga, review: Review, oddity: Oddity) -> bool:
    """Whether an earlier ruling still applies.

    It covers the same facts until the effect is seen intact again. A stalled saga is always reported again.
    """
    if oddity.kind in STANDING_STILL or review.facts != canonical(dict(oddity.facts)):
        return False
    verified = saga.member(review.command_id).verified_at_ms
    return verified is None or (review.closed_at_ms or 0) > verified


def _oddity(kind: ReviewKind, code: str, **facts: Any) -> Oddity:
    return Oddity(kind=kind, facts={"code": code, **{name: value for name, value in facts.items() if value}})


def _left_something(row: Command) -> bool:
    return row.kind in (Kind.STEP, Kind.COMPENSATION) and row.state is State.SUCCESS and row.receipt is not None


def _expected(saga: Saga, row: Command, last: Mapping[tuple[str, str], str]) -> Expected:
    if row.kind is Kind.COMPENSATION:
        return Expected.UNDONE if _is_last(row, last) else Expected.COUNTED
    plan = params_of(saga.root.params or "{}").get("plan", {}) if row.object_kind == ARTICLE else {}
    if row.effect_class is EffectClass.PIVOT and (plan.get("edit") or plan.get("status") == "draft"):
        return Expected.COUNTED  # people are meant to keep working on an edited post or a saved draft
    compensated = row.compensation_state is CompensationState.DONE  # possibly by another object, like a credit note
    return Expected.STANDS if _is_last(row, last) and not compensated else Expected.COUNTED


def _is_last(row: Command, last: Mapping[tuple[str, str], str]) -> bool:
    return last.get((row.target_system, row.external_resource_id or "")) == row.command_id


def _last_writers(related: tuple[Saga, ...]) -> dict[tuple[str, str], str]:
    """Map each (system, external id) to the row that last wrote the object."""
    newest: dict[tuple[str, str], Command] = {}
    for row in (row for saga in related for row in saga.members if _left_something(row)):
        place = (row.target_system, row.external_resource_id or "")
        before = newest.get(place)
        if before is None or _when(row) >= _when(before):
            newest[place] = row
    pivots = [row for saga in related for row in saga.members if row.effect_class is EffectClass.PIVOT]
    pivots = sorted(filter(_left_something, pivots), key=_when)
    for row in pivots:  # a deleted post that was published again is no longer expected under its old id
        if row.external_resource_id != pivots[-1].external_resource_id:
            newest.pop((row.target_system, row.external_resource_id or ""), None)
    return {place: row.command_id for place, row in newest.items()}


def _when(row: Command) -> tuple[int, int]:
    """Sort key: end time, then saga position, because rows in one commit share a timestamp."""
    return row.completed_at_ms or 0, row.position


def _given_up_in_doubt(saga: Saga) -> Iterable[Subject]:
    """Steps that were abandoned although an attempt of theirs was never individually settled."""
    for row in saga.members:
        quiet = any(attempt.settlement is Settlement.QUIET for attempt in saga.attempts_of(row.command_id))
        if row.kind is Kind.STEP and row.state is State.FAILED and quiet:
            yield Subject(row=row, expected=Expected.NEVER)
