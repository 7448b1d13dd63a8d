"""A sample of the generated servers. `python -m tests.simulation.servers` runs 2,000."""

import pytest

from tests.simulation.servers.habits import Habit
from tests.simulation.servers.run import examine
from tests.simulation.servers.server import Server

SEEDS = (*range(24, 55), 130, 212, 239, 261, 278)
"""130 has a request ID beside an object without an ID. The later ones have the extra habits."""


@pytest.mark.parametrize("seed", SEEDS)
def test_pages_and_statuses_are_true_of_a_generated_server(seed):
    report = examine(seed)
    assert not report.violations, str(report)


def test_the_sample_has_every_habit():
    assert set().union(*(Server(seed, now_s=None).habits for seed in SEEDS)) == set(Habit)
