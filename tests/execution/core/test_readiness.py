"""When a plan stops waiting for a call, and in which order it undoes calls that restart something."""

from dataclasses import replace

import pytest

from execution.core.calls.changes import Change, ChangeAction, ChangeList
from execution.core.calls.check_fields import CHANGES_FIELD, STARTUP_FIELD
from execution.core.plans.readiness import (
    Observation,
    Readiness,
    ReadinessState,
    Startup,
    next_observation,
    wait_verdict,
)
from execution.core.plans.undo_order import UNDO_FIRST, undo_order, undos_needed_first


@pytest.mark.parametrize(
    ("state", "confirm_s", "now_s", "verdict"),
    [
        ("ready", None, 0, "go_on"),
        ("ready", 10, 9, "wait"),
        ("ready", 10, 10, "go_on"),
        ("ready", 400, 300, "wait"),
        ("pending", None, 299, "wait"),
        ("pending", None, 300, "give_up"),
        ("stuck", None, 299, "wait"),
        ("stuck", 60, 59, "wait"),
        ("stuck", 60, 60, "give_up"),
        ("reverted", None, 0, "give_up"),
    ],
)
def test_a_state_must_last_before_the_plan_acts_on_it(state, confirm_s, now_s, verdict):
    seen = Observation(Readiness(ReadinessState(state), confirm_s=confirm_s), since_ms=0)
    assert wait_verdict(seen, now_s * 1000, deadline_ms=300_000) == verdict


def test_a_write_without_progress_is_stuck_until_it_moves():
    slow = Readiness(ReadinessState.PENDING, "1 of 3", confirm_s=600)
    seen = None
    states = []
    for now_s, found in ((0, slow), (599, slow), (600, slow), (700, slow), (800, replace(slow, reason="2 of 3"))):
        seen = next_observation(seen, found, now_s * 1000)
        states.append((seen.readiness.state, seen.since_ms // 1000))
    assert states == [("pending", 0), ("pending", 0), ("stuck", 600), ("stuck", 600), ("pending", 800)]


@pytest.mark.parametrize(
    ("now_s", "found", "state"), [(60, "stuck", "stuck"), (3_600, "stuck", "ready"), (3_600, "reverted", "reverted")]
)
def test_a_write_that_has_long_been_ready_is_not_blamed_for_a_failure(now_s, found, state):
    ready = Observation(Readiness(ReadinessState.READY), since_ms=0)
    assert next_observation(ready, Readiness(ReadinessState(found)), now_s * 1000).readiness.state == state


def write(name, action="change", reads="", target="prod"):
    changes = ChangeList((Change(kind="item", name=name, action=ChangeAction(action)),), target=target)
    startup = {STARTUP_FIELD: Startup(reads=[("item", reads)]).to_json()} if reads else {}
    return [{CHANGES_FIELD: changes.to_json(), **startup}]


RESTART = write("web", reads="config")


@pytest.mark.parametrize(
    ("calls", "order"),
    [
        ([write("config"), write("other"), RESTART], (1, 3, 2)),
        ([RESTART, write("config")], (2, 1)),
        ([write("config"), RESTART, write("config"), RESTART], (3, 1, 4, 2)),
        ([write("config", "delete"), write("config", "create"), RESTART], (2, 1, 3)),
        ([write("config", "create"), write("config"), RESTART], (3, 2, 1)),
        ([write("config", target="staging"), RESTART], (2, 1)),
        ([[], RESTART], (2, 1)),
    ],
)
def test_what_a_call_reads_is_restored_before_it(calls, order):
    assert undo_order([{UNDO_FIRST: each} for each in undos_needed_first(calls)]) == order
