"""A sample of the generated servers. `python -m tests.simulation.servers` runs 2,000."""

import pytest

from tests.simulation.servers import trial
from tests.simulation.servers.habits import Habit
from tests.simulation.servers.jobs import Event
from tests.simulation.servers.run import examine
from tests.simulation.servers.server import Server

WITH_CONTEXTS_AND_SEARCHES = (230, 251, 259, 265, 341, 377)
SEEDS = (*range(24, 55), 130, 212, 239, 261, 278, *WITH_CONTEXTS_AND_SEARCHES)
"""130 has a request ID beside an object without an ID. The later ones have the extra habits."""
REGRESSIONS = {
    "a chosen read is Python's text on a server that renumbers": 271,
    "a lost deletion is looked for after a restart has reset the context": 337,
    "an undo replaces a field that it does not send": 522,
    "an object without a name has its UUID under another key": 183,
    "an object that is named by the text that the call replaces is renumbered": 343,
    "a lost write changes the version of an object without a name": 1384,
    "a search returns a bare list, and its path names no objects": 1976,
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


def test_a_lost_undo_is_not_looked_for_in_another_context(monkeypatch):
    """The restart leads to a copy that still has the earlier values."""
    monkeypatch.setattr(trial, "draw_event_before_undo", lambda *_: Event.LOST_REQUEST)
    report = examine(2043, [1])
    assert not report.violations, str(report)
    assert "NEEDS_REVIEW" in report.transcripts[0].partition("proposes the undo")[2]


def test_the_sample_has_every_habit():
    assert set().union(*(Server(seed, now_s=None).habits for seed in SEEDS)) == set(Habit)
