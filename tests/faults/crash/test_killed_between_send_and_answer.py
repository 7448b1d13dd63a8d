"""kill -9 between the fence of a write and the commit of its answer, for every system."""

from functools import partial
from pathlib import Path
from typing import Final

import pytest

from tests.faults.crash.child import Place, Trap
from tests.faults.crash.rounds import HELD, LATER_WRITES, WRITES, Act, all_killed_while, killed_at, killed_while, play
from tests.stage.judging import AT_ONCE, all_right, play_all, published_once
from tests.support.sampling import sampled

FENCED_WRITES: Final = sampled(("draft", "post", "message"), full=WRITES)
UPDATE_WRITES: Final = sampled(("draft", "update", "row again", "trash", "message"), full=LATER_WRITES)
"""The sample has the writes that differ from a first version's, and those that follow them."""
LATE_S: Final = 0.4
"""When a request takes effect after its sender died; within the declared maximum of 0.5 s."""


@pytest.mark.behaviour("law.look")
@pytest.mark.parametrize(("place", "writes"), [(Place.FENCED, FENCED_WRITES), (Place.ANSWERED, WRITES)])
@pytest.mark.slow
async def test_a_worker_killed_around_a_write_loses_nothing_and_repeats_nothing(tmp_path, place, writes):
    traps = {what: Trap(place=place, number=WRITES.index(what)) for what in writes}
    reports = await play_all(
        [partial(play, f"{place} {w}", tmp_path / w, partial(killed_at, t), published_once) for w, t in traps.items()]
    )
    assert all_right(reports)
    assert all(report.sprung for report in reports)


@pytest.mark.parametrize("place", sampled([Place.ANSWERED], full=[Place.FENCED, Place.ANSWERED]))
@pytest.mark.slow
async def test_worker_killed_while_updating_a_live_post_applies_each_effect_once(tmp_path: Path, place: Place) -> None:
    traps = {what: Trap(place=place, number=LATER_WRITES.index(what)) for what in UPDATE_WRITES}
    reports = await play_all(
        [
            partial(play, f"{trap.place} {what}", tmp_path / what, partial(killed_at, trap), published_once, version=2)
            for what, trap in traps.items()
        ]
    )
    assert all_right(reports)
    assert all(report.sprung for report in reports)


@pytest.mark.slow
async def test_worker_killed_around_publications_table_commits_leaves_one_row(tmp_path: Path) -> None:
    traps = [Trap(place=Place.CUSTOMER_COMMIT, number=number) for number in range(4)]
    reports = await play_all(
        [partial(play, str(trap), tmp_path / str(trap), partial(killed_at, trap), published_once) for trap in traps]
    )
    assert all_right(reports)
    assert all(report.sprung for report in reports)


@pytest.mark.slow
async def test_worker_killed_while_waiting_for_a_response_repeats_no_effect(tmp_path: Path) -> None:
    create, write = "POST /wp-json/wp/v2/posts", "POST /wp-json/wp/v2/posts/"
    commit, branch = "POST /github/repos/remit/archive/git/commits", "POST /github/repos/remit/archive/git/refs"
    upload = "POST /wp-json/wp/v2/media"
    acts: dict[str, Act] = {
        "done, commit without a branch": partial(killed_while, commit, "pause_after_commit"),
        "under way, image": partial(killed_while, upload, "late_commit", seconds=LATE_S),
        "under way, branch": partial(killed_while, branch, "late_commit", seconds=LATE_S),
        "under way, draft": partial(killed_while, create, "late_commit", seconds=LATE_S),
        "under way, post": partial(killed_while, write, "late_commit", seconds=LATE_S),
    }
    acts |= {f"done, {what}": partial(killed_while, *HELD[what]) for what in sampled((), full=HELD)}
    reports = await play_all(
        [partial(play, name, tmp_path / name, act, published_once) for name, act in acts.items()], AT_ONCE
    )
    assert all_right(reports)
    assert all(report.sprung for report in reports)


@pytest.mark.behaviour("incident.34")
async def test_killing_worker_and_sandbox_after_a_write_applies_each_effect_once(tmp_path: Path) -> None:
    """The others are in the table of `python -m tests.faults.matrix`."""
    reports = await play_all(
        [
            partial(play, what, tmp_path / what, partial(all_killed_while, *HELD[what]), published_once)
            for what in ("draft", "post", "message")
        ]
    )
    assert all_right(reports)
    assert all(report.sprung for report in reports)
