"""kill -9 between commits while a rejected publication is undone, and around each of its writes."""

from functools import partial
from pathlib import Path

from tests.faults.crash.child import Place, Trap
from tests.faults.crash.rounds import UNDOING, UNDOING_COMMITS, killed_while_unwinding, play, sampled_gaps
from tests.stage.judging import all_right, play_all, unwound
from tests.support.sampling import sampled


async def test_compensation_completes_after_the_worker_is_killed_between_commits(tmp_path: Path) -> None:
    traps = [Trap(place=Place.COMMIT, number=number) for number in sampled_gaps(UNDOING_COMMITS)]
    reports = await play_all(
        [partial(play, str(t), tmp_path / f"at{t.number}", partial(killed_while_unwinding, t), unwound) for t in traps]
    )
    assert all_right(reports)
    assert any(report.sprung for report in reports)


async def test_worker_killed_around_a_compensating_write_repeats_no_effect(tmp_path: Path) -> None:
    numbers = range(len(UNDOING))
    traps = [Trap(place=Place.ANSWERED, number=number) for number in numbers]
    traps += [Trap(place=Place.FENCED, number=number) for number in sampled([1], full=numbers)]
    reports = await play_all(
        [partial(play, str(t), tmp_path / str(t), partial(killed_while_unwinding, t), unwound) for t in traps]
    )
    assert all_right(reports)
    assert all(report.sprung for report in reports)
