"""The transition table is total and closed, and only reconciliation resolves an unknown outcome."""

import itertools
import re

import pytest

from execution.core.states import TERMINAL, Blocker, State
from execution.core.transitions import (
    TRANSITIONS,
    IllegalTransition,
    Trigger,
    next_state,
    replay_transitions,
    state_diagram,
)


def reachable(start: State) -> set[State]:
    """Every state that a command in `start` can come to."""
    found, todo = {start}, [start]
    while todo:
        following = set(TRANSITIONS[todo.pop()].values()) - found
        found |= following
        todo += following
    return found


def test_transition_table_covers_every_state_and_trigger() -> None:
    assert set(TRANSITIONS) == set(State)
    assert {trigger for moves in TRANSITIONS.values() for trigger in moves} == set(Trigger)


@pytest.mark.parametrize(("state", "trigger"), list(itertools.product(State, Trigger)))
def test_move_follows_the_transition_table_or_raises(state: State, trigger: Trigger) -> None:
    if trigger in TRANSITIONS[state]:
        assert next_state(state, trigger) is TRANSITIONS[state][trigger]
    else:
        with pytest.raises(IllegalTransition, match=f"{trigger} cannot happen in {state}"):
            next_state(state, trigger)


def test_every_state_is_reachable_and_can_reach_a_terminal_state() -> None:
    assert reachable(State.RECEIVED) == set(State)
    assert all(reachable(state) & TERMINAL for state in State)


def test_terminal_states_are_final_except_for_a_review_a_compensation_or_an_effect_that_stands() -> None:
    assert TRANSITIONS[State.SUCCESS] == {}
    assert TRANSITIONS[State.COMPENSATED] == {Trigger.LANDED_LATE: State.SUCCESS}
    assert dict(TRANSITIONS[State.FAILED]) == {
        Trigger.PERSON_NEEDED: State.NEEDS_REVIEW,
        Trigger.UNWIND_STARTED: State.COMPENSATING,
        Trigger.STOPPED_EARLY: State.SUCCESS,
        Trigger.LANDED_LATE: State.SUCCESS,
    }


def test_running_exits_only_on_an_attempt_outcome_or_new_incarnation() -> None:
    assert dict(TRANSITIONS[State.RUNNING]) == {
        Trigger.SUCCEEDED: State.SUCCESS,
        Trigger.NOT_APPLIED: State.RETRY_PENDING,
        Trigger.REFUSED: State.FAILED,
        Trigger.VERSION_DIFFERS: State.CONFLICT,
        Trigger.OUTCOME_LOST: State.OUTCOME_UNKNOWN,
        Trigger.BATCH_ENDED: State.QUEUED,
        Trigger.INCARNATION_CHANGED: State.OUTCOME_UNKNOWN,
    }


def test_unknown_outcome_leads_only_to_reconciling() -> None:
    assert dict(TRANSITIONS[State.OUTCOME_UNKNOWN]) == {Trigger.PROBING: State.RECONCILING}


def test_reconciling_has_exactly_the_expected_transitions() -> None:
    assert dict(TRANSITIONS[State.RECONCILING]) == {
        Trigger.FOUND_PRESENT: State.SUCCESS,
        Trigger.FOUND_ABSENT: State.RETRY_PENDING,
        Trigger.REPEATABLE: State.RETRY_PENDING,
        Trigger.ABANDONED: State.FAILED,
        Trigger.FOUND_FOREIGN: State.CONFLICT,
        Trigger.VERSION_DIFFERS: State.CONFLICT,
        Trigger.STILL_UNKNOWN: State.OUTCOME_UNKNOWN,
        Trigger.BATCH_ENDED: State.QUEUED,
        Trigger.PERSON_NEEDED: State.NEEDS_REVIEW,
        Trigger.INCARNATION_CHANGED: State.OUTCOME_UNKNOWN,
    }


def test_giving_up_is_allowed_only_in_states_with_no_request_in_flight() -> None:
    giving_up = {state for state, moves in TRANSITIONS.items() if Trigger.GIVEN_UP in moves}
    assert giving_up == {State.AUTHORIZED, State.QUEUED, State.RETRY_PENDING}


def test_new_incarnation_moves_unfinished_steps_to_outcome_unknown() -> None:
    doubting = {state for state, moves in TRANSITIONS.items() if Trigger.INCARNATION_CHANGED in moves}
    assert doubting >= {State.QUEUED, State.DISPATCHING, State.RUNNING, State.RETRY_PENDING, State.RECONCILING}
    assert all(TRANSITIONS[state][Trigger.INCARNATION_CHANGED] is State.OUTCOME_UNKNOWN for state in doubting)


def test_only_rulings_or_late_responses_exit_review_and_rulings_apply_only_there() -> None:
    rulings = {trigger for trigger in Trigger if trigger.startswith("RULED_")}
    assert set(TRANSITIONS[State.NEEDS_REVIEW]) == {*rulings, Trigger.ANSWERED_LATE}
    others = set(State) - {State.NEEDS_REVIEW}
    assert all(rulings.isdisjoint(TRANSITIONS[state]) for state in others)


def test_running_is_entered_only_from_dispatching() -> None:
    assert {state for state, moves in TRANSITIONS.items() if State.RUNNING in moves.values()} == {State.DISPATCHING}


def test_blocker_and_state_names_do_not_overlap() -> None:
    assert {blocker.value for blocker in Blocker}.isdisjoint(state.value for state in State)


def test_replay_returns_the_final_state_and_rejects_illegal_transitions() -> None:
    accepted = [Trigger.VALIDATION_STARTED, Trigger.COMMAND_AUTHORIZED, Trigger.ENQUEUED]
    assert replay_transitions([]) is State.RECEIVED
    assert (
        replay_transitions([*accepted, Trigger.CLAIMED, Trigger.FENCED, Trigger.OUTCOME_LOST]) is State.OUTCOME_UNKNOWN
    )
    with pytest.raises(IllegalTransition):
        replay_transitions([*accepted, Trigger.FENCED])


def test_diagram_matches_the_transition_table() -> None:
    first, begin, *lines = state_diagram().splitlines()
    assert (first, begin) == ("stateDiagram-v2", "    [*] --> RECEIVED")
    drawn: set[tuple[State, Trigger, State]] = set()
    ends: set[State] = set()
    for line in lines:
        arrow = re.fullmatch(r"    ([A-Z_]+) --> (\[\*\]|[A-Z_]+)(?:: ([a-z_, ]+))?", line)
        assert arrow is not None
        source, target, names = arrow.groups()
        if target == "[*]":
            ends.add(State(source))
        else:
            drawn |= {(State(source), Trigger(name.upper()), State(target)) for name in names.split(", ")}
    assert ends == TERMINAL
    assert drawn == {(s, trigger, target) for s, moves in TRANSITIONS.items() for trigger, target in moves.items()}
