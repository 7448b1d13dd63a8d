"""kill -9 at instants that a seed chooses, several workers in a row."""

from functools import partial
from pathlib import Path
from typing import Final

from tests.faults.crash.rounds import killed_at_random, play
from tests.stage.judging import all_right, play_all, published_once
from tests.support.sampling import sampled

SEEDS: Final = sampled(3, full=12)


async def test_workers_killed_at_random_instants_lose_nothing_and_repeat_nothing(tmp_path: Path) -> None:
    seeds = range(SEEDS)
    reports = await play_all(
        [partial(play, f"seed {n}", tmp_path / f"seed{n}", partial(killed_at_random, n), published_once) for n in seeds]
    )
    assert all_right(reports)
