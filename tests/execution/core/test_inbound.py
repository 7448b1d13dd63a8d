"""Which inbound reports contradict an effect's recorded outcome."""

from dataclasses import replace
from typing import Any

import pytest

from execution.core.command import SagaState
from execution.core.reviews.inbound import ReportedOutcome, contradicts, reported_step
from execution.core.states import CompensationState, EffectClass, State
from tests.execution.core.rows import row


def ended(
    state: State, undone: CompensationState = CompensationState.NOT_NEEDED, root: State = State.SUCCESS
) -> SagaState:
    members = (
        row("cmd_1", 1, command_type="DRAFT", state=state, compensation_state=undone),
        row("cmd_2", 2, command_type="TURN", effect_class=EffectClass.PIVOT, state=State.AUTHORIZED),
    )
    return SagaState(root=row("cmd_root", state=root), members=members)


N = CompensationState


@pytest.mark.parametrize(
    ("state", "undone", "root", "says", "against"),
    [
        (State.SUCCESS, N.NOT_NEEDED, State.SUCCESS, ReportedOutcome.GONE, True),
        (State.SUCCESS, N.NOT_NEEDED, State.SUCCESS, ReportedOutcome.THERE, False),
        (State.SUCCESS, N.DONE, State.COMPENSATED, ReportedOutcome.THERE, True),
        (State.SUCCESS, N.DONE, State.COMPENSATED, ReportedOutcome.GONE, False),
        *((State.SUCCESS, undone, State.COMPENSATING, says, False)
          for undone in (N.PENDING, N.RUNNING, N.UNKNOWN, N.FAILED) for says in ReportedOutcome),
        (State.FAILED, N.NOT_NEEDED, State.FAILED, ReportedOutcome.THERE, True),
        (State.FAILED, N.NOT_NEEDED, State.FAILED, ReportedOutcome.GONE, False),
        (State.AUTHORIZED, N.NOT_NEEDED, State.FAILED, ReportedOutcome.THERE, True),
        (State.AUTHORIZED, N.NOT_NEEDED, State.RUNNING, ReportedOutcome.THERE, False),
        *((state, N.NOT_NEEDED, State.RUNNING, says, False)
          for state in (State.RUNNING, State.OUTCOME_UNKNOWN, State.RECONCILING, State.RETRY_PENDING,
                        State.NEEDS_REVIEW) for says in ReportedOutcome),
    ],
)  # fmt: skip
def test_inbound_fact_can_contradict_only_a_final_outcome(
    state: State, undone: CompensationState, root: State, says: ReportedOutcome, against: bool
) -> None:
    saga = ended(state, undone, root)
    assert contradicts(saga, saga.members[0], says, replaced=False) is against


@pytest.mark.parametrize("says", list(ReportedOutcome))
@pytest.mark.parametrize("state", [State.SUCCESS, State.FAILED])
def test_inbound_fact_does_not_contradict_a_replaced_effect(state: State, says: ReportedOutcome) -> None:
    saga = ended(state)
    assert not contradicts(saga, saga.members[0], says, replaced=True)


def test_missing_draft_is_not_a_contradiction_after_publication() -> None:
    saga = ended(State.SUCCESS)
    turned = replace(saga, members=(saga.members[0], replace(saga.members[1], state=State.SUCCESS)))
    assert not contradicts(turned, turned.members[0], ReportedOutcome.GONE, replaced=False)
    assert contradicts(turned, turned.members[1], ReportedOutcome.GONE, replaced=False)


@pytest.mark.parametrize(
    ("command_id", "step", "found"),
    [
        ("cmd_root", "", "TURN"),
        ("cmd_1", "", "DRAFT"),
        ("cmd_root", "DRAFT", "DRAFT"),
        ("cmd_1", "TURN", "TURN"),
        ("cmd_root", "OTHER", None),
    ],
)
def test_inbound_fact_targets_the_named_step_or_defaults_to_the_pivot(
    command_id: str, step: str, found: str | None
) -> None:
    about: Any = reported_step(ended(State.SUCCESS), command_id, step)
    assert (about.command_type if about else None) == found
