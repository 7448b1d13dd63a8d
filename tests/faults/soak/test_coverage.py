"""The soak reaches what the sampled tests leave to it."""

import itertools
from collections import Counter

from server.simulation.engine.report import ALL, world_name
from server.simulation.worlds.worlds import WORLDS
from tests.faults.crash.child import Place, Trap
from tests.faults.crash.rounds import LATER_WRITES
from tests.faults.soak.__main__ import ROUNDS, SEEDS, planned
from tests.faults.soak.laws import parts_to_run


def test_every_world_gets_its_minimum_of_schedules():
    counts = Counter()
    for _, count, kind in parts_to_run(SEEDS, 1, ALL, at_least=5_000):
        counts[world_name(kind)] += count
    assert counts.keys() >= {"plans", *(world.name for world in WORLDS)}
    assert min(counts.values()) == 5_000
    assert counts["mixed"] > SEEDS / 2


def test_a_worker_is_killed_on_both_sides_of_every_write_of_an_update():
    names = {name for name, *_ in itertools.islice(planned(1), ROUNDS)}
    points = itertools.product((Place.FENCED, Place.ANSWERED), range(len(LATER_WRITES)))
    assert names >= {f"v2 {Trap(place=place, number=number)}" for place, number in points}
