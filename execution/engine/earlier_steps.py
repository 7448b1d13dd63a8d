"""Looks up the finished steps before the pivot again, when a command has waited for a person.

A review can stay open for days, and meanwhile someone may cancel what those steps made. Remit then reports the step as
gone. It neither sends it again nor rolls anything back.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from execution.core.calls.losses import GONE, is_gone_step
from execution.core.decisions.apply import lookup_event_body, step_of
from execution.core.events import FactType
from execution.core.outcomes import Absent, LookupResult, Present
from execution.core.states import State
from execution.core.unit_of_work import UnitOfWork
from execution.engine.finished_steps import (
    is_absence_conclusive,
    is_taken_over,
    look_up_finished_step,
    steps_to_look_up,
)
from execution.engine.leased_saga import LeasedSaga


@dataclass(frozen=True, slots=True, kw_only=True)
class EarlierStep:
    """The lookup of one finished step.

    Attributes:
        is_too_early: It found nothing, but may only be lagging.
        is_taken_over: A later step has changed the same object, so the lookup need not find it any more.
    """

    command_id: str
    asked_at_ms: int
    result: LookupResult
    is_too_early: bool
    is_taken_over: bool


async def look_up_earlier_steps(leased: LeasedSaga, found: Mapping[str, LookupResult | None]) -> list[EarlierStep]:
    """Look up the steps of a saga that is going forward. `found` has the lookup of the step in review."""
    saga = leased.saga
    if saga.root.state is not State.RUNNING:
        return []
    lookups = []
    for row in steps_to_look_up(saga, leased.definition):
        step = step_of(leased.definition, saga, row)
        asked_at_ms = leased.env.clock.now_ms()
        looking = look_up_finished_step(leased.env.performer.observe, step, leased.context(row.command_id))
        result = await leased.with_heartbeat(looking)
        is_too_early = isinstance(result, Absent) and not is_absence_conclusive(step, row, asked_at_ms)
        taken_over = is_taken_over(saga, row, found)
        lookups.append(
            EarlierStep(
                command_id=row.command_id,
                asked_at_ms=asked_at_ms,
                result=result,
                is_too_early=is_too_early,
                is_taken_over=taken_over,
            )
        )
    return lookups


def record_earlier_steps(draft: UnitOfWork, lookups: list[EarlierStep]) -> bool:
    """Journal the lookups, and mark each step as gone or as standing again. Return whether one has newly gone."""
    has_newly_gone = False
    for lookup in lookups:
        if lookup.is_too_early:
            continue
        row = draft.row(lookup.command_id)
        body = lookup_event_body(
            lookup.result, source=row.target_system, asked_at_ms=lookup.asked_at_ms, purpose="watch"
        )
        draft.note(row.command_id, FactType.OBSERVED, body)
        if lookup.is_taken_over or isinstance(lookup.result, Present):
            if is_gone_step(row):
                draft.set(row.command_id, error_code=None, verified_at_ms=draft.now_ms)
        elif isinstance(lookup.result, Absent) and not is_gone_step(row):
            draft.set(row.command_id, error_code=GONE, verified_at_ms=None)
            has_newly_gone = True
    return has_newly_gone
