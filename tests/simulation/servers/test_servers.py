"""A sample of the generated servers. `python -m tests.simulation.servers` runs 2,000."""

import pytest

from tests.simulation.servers.habits import Habit
from tests.simulation.servers.run import examine
from tests.simulation.servers.server import Server

SEEDS = (*range(24, 55), 130, 212, 239, 261, 278)
"""130 has a request ID beside an object without an ID. The later ones have the extra habits."""
REGRESSIONS = {
    "an undo reaches a nameless twin": 271,
    "an API sanitizes a text": 371,
    "a new key replaces a whole map": 553,
    "a field is emptied in a chosen list": 566,
    "an MCP server stores an undo late": 833,
    "a list announces more inside its envelope": 1121,
    "a sent number in a chosen list is named like a counter": 1301,
}


@pytest.mark.parametrize("seed", SEEDS)
def test_pages_and_statuses_are_true_of_a_generated_server(seed):
    report = examine(seed)
    assert not report.violations, str(report)


@pytest.mark.parametrize("seed", REGRESSIONS.values(), ids=REGRESSIONS)
def test_a_server_with_a_rare_combination_of_habits(seed):
    report = examine(seed)
    assert not report.violations, str(report)


def test_the_sample_has_every_habit():
    assert set().union(*(Server(seed, now_s=None).habits for seed in SEEDS)) == set(Habit)
