"""An interrupted soak resumes, and combines results from one commit only."""

from pathlib import Path

import pytest

from server.simulation.engine.report import SimulationReport, run_seeds, split_schedules
from server.simulation.engine.scenario import WorldKind
from tests.faults.soak import keeping
from tests.faults.soak.keeping import Kept, OtherCommit
from tests.faults.soak.laws import examine_kept

WANTED = (
    split_schedules(1, 1, WorldKind.CALM)
    + split_schedules(1, 2, WorldKind.CALM)
    + split_schedules(1, 1, WorldKind.FOCUS)
)


@pytest.fixture
def commit(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """What is checked out: the last of the list."""
    names = ["commit aaa"]
    monkeypatch.setattr(keeping, "release_under_test", lambda: names[-1])
    return names


def kept(folder: Path) -> Kept[SimulationReport]:
    return Kept(folder / "found", "laws", SimulationReport)


def test_interrupted_run_resumes_with_the_same_totals(
    tmp_path: Path, commit: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    examine_kept(WANTED[:2], 1, kept(tmp_path))
    Kept(tmp_path / "found", "mutants", str).add("another proof", "in the same file")
    capsys.readouterr()
    resumed = examine_kept(WANTED, 1, kept(tmp_path))
    before, new = capsys.readouterr().out.splitlines()
    assert before.startswith("2 schedules")
    assert new.startswith("focus 1 to 1 ")
    whole = SimulationReport()
    for part in WANTED:
        whole.add(run_seeds(*part))
    whole.cpu_s = resumed.cpu_s
    assert resumed == whole


def test_results_from_another_commit_are_rejected(tmp_path: Path, commit: list[str]) -> None:
    begun = kept(tmp_path)
    begun.add("calm 1 to 1", SimulationReport())
    commit.append("commit bbb")
    with pytest.raises(OtherCommit, match="commit aaa"):
        kept(tmp_path).known(["calm 1 to 1"])
    with pytest.raises(OtherCommit, match="commit bbb"):
        begun.add("calm 2 to 2", SimulationReport())
    commit.append("commit aaa-dirty")
    with pytest.raises(OtherCommit, match="dirty"):
        kept(tmp_path)
