"""Says which finished steps should still stand, and how to look one up. Rulings and reviews share this."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from typing import Any

from execution.core.command import Command, SagaState, StepContext
from execution.core.decisions.apply import step_of
from execution.core.definition import Action, SagaDefinition, StepDefinition
from execution.core.outcomes import Absent, Foreign, LookupResult, Present
from execution.core.saga_outcome import StepOutcome, is_authors_saga, step_outcome
from execution.core.states import EffectClass

Observe = Callable[[Action[Any], StepContext], Awaitable[LookupResult | None]]


def steps_to_look_up(saga: SagaState, definition: SagaDefinition[Any]) -> list[Command]:
    """Return the finished steps with a compensation whose effect is not declared to disappear in normal use."""
    if not is_authors_saga(saga):  # the steps of an article replace each other's effects
        return []
    rows = []
    for row in saga.members:
        if row.effect_class is not EffectClass.COMPENSABLE:
            continue
        action = step_of(definition, saga, row).action
        has_run = step_outcome(saga, row) in (StepOutcome.STANDING, StepOutcome.GONE)
        if has_run and action.observe is not None and action.lasting:
            rows.append(row)
    return rows


async def look_up_finished_step(observe: Observe, step: StepDefinition[Any], context: StepContext) -> LookupResult:
    """Look up the step's effect. A record that someone has cancelled, but not deleted, counts as absent."""
    result = await observe(step.action, context)
    assert result is not None, "only steps with a lookup get here"
    if not isinstance(result, Present | Foreign) or step.compensation is None or step.compensation_type is None:
        return result
    # This makes the compensation's lookup distrust a "done" that only comes from asking for a wrong ID.
    unsent = context.unsent_compensations | {step.compensation_type}
    rollback = await observe(step.compensation, replace(context, unsent_compensations=unsent))
    return Absent() if isinstance(rollback, Present) else result


def is_absence_conclusive(step: StepDefinition[Any], row: Command, asked_at_ms: int) -> bool:
    """Whether a lookup at that time had to show the finished step, in spite of its declared lag."""
    lag_s = step.action.lookup.lag_s if step.action.lookup else 0.0
    return asked_at_ms >= (row.completed_at_ms or 0) + lag_s * 1000


def is_taken_over(saga: SagaState, row: Command, found: Mapping[str, LookupResult | None]) -> bool:
    """Whether a later step has written to the step's object, as when it confirms a reservation.

    `found` has fresh lookups by command ID, which can name the object of a step that has no receipt yet.
    """
    for later in saga.members:
        if later.position <= row.position or later.compensates or later.target_system != row.target_system:
            continue
        result = found.get(later.command_id)
        resource_id = result.receipt.resource_id if isinstance(result, Present) else later.external_resource_id
        if resource_id == row.external_resource_id:
            return True
    return False
