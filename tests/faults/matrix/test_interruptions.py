"""Interruptions between steps end in a hold, compensation, completion or review, and lose no edits."""

from pathlib import Path

import pytest

from tests.faults.matrix.interruptions import PLACES, SAMPLE, TABLE, Cell, Outcome, cells, played
from tests.system.integration import passage as at

ROWS = [pytest.param(*row, id=f"{row[0]}{', update' if row[1] else ''}") for row in SAMPLE]


@pytest.mark.behaviour("incident.64")
@pytest.mark.behaviour("interruption.right-outcome")
@pytest.mark.parametrize(("interruption", "over"), ROWS)
async def test_interruption_just_before_a_fence_has_the_expected_outcome(
    tmp_path: Path, interruption: str, over: bool
) -> None:
    places = SAMPLE[interruption, over]
    row = [cell for cell in cells(interruption, over=over) if cell.place in places]
    assert len(row) == len(places)
    found = await played(tmp_path / "row", row)
    assert {cell.name: wrong for cell, wrong in found.items() if wrong} == {}


@pytest.mark.behaviour("incident.64")
def test_sample_covers_every_interruption_step_gate_and_outcome() -> None:
    sample = [Cell(interruption=name, place=place, over=over) for (name, over), row in SAMPLE.items() for place in row]
    assert {cell.interruption for cell in sample} == set(TABLE)
    assert {cell.operation for cell in sample} == {*PLACES, at.UPDATE}
    assert {cell.outcome for cell in sample} == set(Outcome)
