"""kill -9 between commits of a publication; around its writes see `test_killed_between_send_and_answer`."""

from functools import partial
from pathlib import Path
from typing import Final

import pytest

from tests.faults.crash.child import Place, Trap
from tests.faults.crash.rounds import COMMITS, Round, killed_at, play, sampled_gaps
from tests.stage.judging import all_right, play_all, published_once
from tests.stage.scene import is_quiet

PARTS: Final = 3
CLEAN_MAX: Final = 5
"""A slow machine renews leases in between; one round without is enough to count."""


async def test_kill_points_cover_every_commit_of_a_publication(tmp_path: Path) -> None:
    async def clean(this: Round) -> bool:
        first = this.hire()
        await this.scene.until(this.command_id, is_quiet)
        return this.passed(first, Place.COMMIT) <= 2 * COMMITS

    for number in range(CLEAN_MAX):
        report = await play("clean", tmp_path / f"clean{number}", clean, published_once)
        assert all_right([report])
        if report.sprung:
            return
    pytest.fail(f"a clean publication takes more than {COMMITS} commits")


@pytest.mark.behaviour("incident.43")
@pytest.mark.behaviour("law.write-ahead")
@pytest.mark.parametrize("part", range(PARTS))
async def test_a_worker_killed_between_two_commits_loses_nothing_and_repeats_nothing(tmp_path: Path, part: int) -> None:
    traps = [Trap(place=Place.COMMIT, number=number) for number in sampled_gaps(COMMITS)[part::PARTS]]
    rounds = [partial(play, str(t), tmp_path / f"at{t.number}", partial(killed_at, t), published_once) for t in traps]
    reports = await play_all(rounds)
    assert all_right(reports)
    assert any(report.sprung for report in reports)
