"""Faults at every place where something is written: one effect, the right ending, nothing claimed too early.

A part of the grid is played here: each place meets one fault. `tests/system/conformance` shows the outcome of each
fault. `python -m tests.faults.matrix`, a part of the soak, plays the whole and prints it.
"""

from functools import partial
from pathlib import Path

import pytest

from tests.faults.matrix.cases import EDGE, FAULTS, HOOK_CASES, MAIL_CASES, PLACES, SPECIAL, Place, broken_promise, play
from tests.stage.judging import all_right, play_all


def named(cases, *names):
    """One case of each outcome is enough here: tests/system/conformance shows which outcome each fault has."""
    by_name = {case.name: case for case in cases}
    return [by_name[name] for name in names]


MAILS = named(
    MAIL_CASES,
    "451 to MAIL",
    "silence after MAIL",
    "550 to RCPT",
    "dropped before it is stored",
    "silence after it is stored",
    "late 250",
)
HOOKS = named(HOOK_CASES, "503 before", "429", "410", "dropped after", "late answer")


@pytest.mark.behaviour("incident.4")
@pytest.mark.behaviour("incident.16")
@pytest.mark.behaviour("law.doubt")
@pytest.mark.parametrize("place", PLACES, ids=[place.name for place in PLACES])
async def test_write_takes_effect_exactly_once_despite_a_fault(tmp_path: Path, place: Place) -> None:
    fault = FAULTS[2 * PLACES.index(place) % len(FAULTS)]
    reports = [await play(f"{place.name}: {fault.name}", tmp_path / fault.name, fault, place)]
    assert all_right(reports)
    assert [report.name for report in reports if not report.sprung] == []


@pytest.mark.behaviour("cache.purged-again")
@pytest.mark.behaviour("monitoring.one-check")
@pytest.mark.parametrize("place", EDGE, ids=[place.name for place in EDGE])
async def test_post_pivot_steps_complete_under_each_fault_and_the_article_stays_live(
    tmp_path: Path, place: Place
) -> None:
    faults = [fault for fault in FAULTS if not fault.reads][EDGE.index(place) :: 4]
    reports = await play_all([partial(play, f"{place.name}: {f.name}", tmp_path / f.name, f, place) for f in faults])
    assert all_right(reports)
    assert [report.name for report in reports if not report.sprung] == []


@pytest.mark.behaviour("incident.17")
@pytest.mark.behaviour("incident.20")
@pytest.mark.behaviour("mail.at-most-once")
async def test_email_is_sent_at_most_once_under_each_fault(tmp_path: Path) -> None:
    reports = await play_all(
        [partial(play, case.name, tmp_path / case.name, case.fault, case.place, case.judge) for case in MAILS]
    )
    assert all_right(reports)
    assert [report.name for report in reports if not report.sprung] == []


@pytest.mark.behaviour("webhook.at-most-once")
async def test_webhook_is_sent_at_most_once_under_each_fault(tmp_path: Path) -> None:
    reports = await play_all(
        [partial(play, case.name, tmp_path / case.name, case.fault, case.place, case.judge) for case in HOOKS]
    )
    assert all_right(reports)
    assert [report.name for report in reports if not report.sprung] == []


@pytest.mark.behaviour("incident.57")
async def test_rename_or_duplicate_by_the_site_is_reported_alongside_success(tmp_path: Path) -> None:
    reports = await play_all([partial(play, name, tmp_path / name, *case) for name, case in SPECIAL.items()])
    assert all_right(reports)
    assert [report.name for report in reports if not report.sprung] == []


@pytest.mark.behaviour("law.watch")
async def test_effect_later_than_the_declared_bounds_is_detected_and_opens_a_review(tmp_path: Path) -> None:
    assert all_right([await broken_promise(tmp_path / "home", lambda view, saga: view.state == "AWAITING_APPROVAL")])
