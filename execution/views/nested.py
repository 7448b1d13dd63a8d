"""The state of a command's nested sagas, derived from their steps."""

from execution.core import nested
from execution.core.command import SagaState
from execution.core.saga_outcome import StepOutcome, step_outcome
from execution.core.states import IN_DOUBT, NOT_RUN, SKIPPED, CompensationState, State
from execution.proposal import NestedSagaView
from execution.text.phrases import StepName, join_phrases, phrase, step_names

_OUTCOMES: dict[str, str] = {State.COMPENSATED: " and was rolled back", State.COMPENSATING: " and is being rolled back"}


def nested_saga_views(saga: SagaState) -> tuple[NestedSagaView, ...]:
    """Return each nested saga's state and steps."""
    return tuple(
        NestedSagaView(
            name=child.name,
            state=_nested_saga_state(saga, child),
            on_failure=child.on_failure,
            steps=tuple(row.command_type for row in child.rows(saga)),
        )
        for child in nested.nested_sagas(saga)
    )


def failure_sentences(saga: SagaState) -> list[str]:
    """Describe the nested sagas that failed without failing the command."""
    if saga.root.ending is not None and saga.root.state is not State.SUCCESS:
        return []
    sentences = []
    for child, cause in nested.failed_nested_sagas(saga).items():
        error, outcome = cause.error_code or "abandoned", _OUTCOMES.get(_nested_saga_state(saga, child), "")
        failure = phrase('The "{part}" part failed at {step}', part=child.name, step=StepName(cause.command_type))
        sentences.append(join_phrases((failure, f"({error}){outcome}.")))
        kept = [row for row in child.rows(saga) if row.compensation_state is CompensationState.FAILED]
        if left := [row.command_type for row in kept if step_outcome(saga, row) is StepOutcome.STANDING]:
            sentences.append(phrase("The effect of {steps} was not undone and remains.", steps=step_names(left)))
    return sentences


def _nested_saga_state(saga: SagaState, child: nested.NestedSaga) -> str:
    rows = [row for row in child.rows(saga) if not row.is_skipped]
    if not rows:
        return SKIPPED
    own = {name for row in rows for name in (row.command_id, row.compensation_command)}
    done = {row.compensation_state for row in rows if row.state is State.SUCCESS}
    unfinished = not all(row.is_terminal for row in rows)
    conditions = {
        State.OUTCOME_UNKNOWN: any(
            row.state in IN_DOUBT and not row.is_pending for row in saga.members if row.command_id in own
        ),
        State.NEEDS_REVIEW: any(r.command_id in own and r.closed_at_ms is None for r in saga.reviews),
        State.AUTHORIZED if unfinished else NOT_RUN: not done and all(row.started_at_ms is None for row in rows),
        State.RUNNING: unfinished,
        State.COMPENSATING: bool(done & {CompensationState.PENDING, CompensationState.RUNNING}),
        State.COMPENSATED: done == {CompensationState.DONE},
        State.SUCCESS: CompensationState.NOT_NEEDED in done
        and child.name not in nested.failed_names(saga)
        and not any(nested.blocks_pivot(saga, row) for row in rows),
    }
    return next((state for state, holds in conditions.items() if holds), State.FAILED)
