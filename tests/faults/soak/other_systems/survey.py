"""Everyday jobs on eight systems from PyPI and npm. `make test-jobs` runs them.

It prints each system's figures, and writes every page and status to a file whose name it prints too.
TEST_JOBS="delete,move" runs only those jobs, and TEST_JOBS_QUICK=1 leaves out lost responses and undos.
TEST_DISTANCE_MS delays each response.

It fails at an untrue page or status, and at a false stop. A system that goes through setup's questions also fails
unless nine in ten of its jobs are shown and guarded.
"""

import os
from dataclasses import dataclass, field

import pytest

from tests.faults.soak.other_systems.calendar import calendar, calendar_with_reads
from tests.faults.soak.other_systems.documents import documents
from tests.faults.soak.other_systems.notes import notes
from tests.faults.soak.other_systems.prefect import prefect
from tests.faults.soak.other_systems.projects import projects
from tests.faults.soak.other_systems.spreadsheets import spreadsheets
from tests.faults.soak.other_systems.tasks import tasks
from tests.faults.soak.other_systems.terminal import Terminal
from tests.faults.soak.other_systems.trial import RecordedTrial
from tests.faults.soak.other_systems.vault import vault
from tests.server.setup.wrapping.conftest import desk as desk
from tests.support.wrapping.jobs.checks import wrapped

ANSWERS_MAX = 5
ANSWERS = {
    vault: {"only read[?]": "y", "No preview.* manage_tags": "read_note"},
    documents: {
        "No preview.* search_and_replace": "get_document_text",
        "No preview.* delete_paragraph": "get_paragraph_text_from_document",
    },
    projects: {"No preview.* move_task": "move_task=get_task(id=from)", "No preview.* remove_subtask": "get_task"},
}


@dataclass
class Results:
    """`changes` has the findings of the updates and deletions. The other fields name jobs, including creations."""

    changes: list = field(default_factory=list)
    untrue: dict = field(default_factory=dict)
    stopped: list = field(default_factory=list)
    waived: list = field(default_factory=list)

    def add(self, job, findings):
        print(f"{job.name}: lacks {sorted(findings.failed)}, untrue {findings.untrue}")
        if not job.is_creation:
            self.changes.append(findings)
        if findings.untrue:
            self.untrue[job.name] = findings.untrue
        if "ran" in findings.failed:
            self.stopped.append(job.name)

    def passing(self, *checks):
        return sum(each.failed.keys().isdisjoint(checks) for each in self.changes)

    def print_figures(self, system, checks):
        for check in checks:
            print(f"{system}: {check} {self.passing(check)} of {len(self.changes)}")
        print(f"{system}: false stops {len(self.stopped)}, jobs with false statements {len(self.untrue)}")
        print(f"The approver waived a field for: {self.waived}")


@pytest.fixture
def run_jobs(desk, tmp_path, monkeypatch):
    async def run(start, terminal=None):
        only = os.environ.get("TEST_JOBS")
        is_baseline = start in ANSWERS and terminal is None
        is_quick = is_baseline or os.environ.get("TEST_JOBS_QUICK") == "1"
        folder = tmp_path / "system"
        folder.mkdir()
        record = tmp_path / "record.txt"
        print(f"\nPages and statuses: {record}")
        results = Results()
        with start(folder, monkeypatch) as system:
            jobs = [job for job in system.jobs if only is None or job.name in only.split(",")]
            assert jobs
            async with wrapped(desk, system, terminal) as plain:
                if terminal:
                    record.write_text(terminal.transcript)
                trial = RecordedTrial(**vars(plain), record=record, desk=desk, waived=results.waived, is_quick=is_quick)
                for job in jobs:
                    results.add(job, await trial.run(job))
        results.print_figures(start.__name__, trial.checks)
        return results

    return run


@pytest.mark.parametrize("start", [notes, spreadsheets, tasks, calendar, calendar_with_reads, prefect, *ANSWERS])
async def test_pages_and_statuses_are_true(run_jobs, start):
    results = await run_jobs(start)

    assert results.untrue == {}
    assert results.stopped == []


@pytest.mark.parametrize("start", ANSWERS)
async def test_a_few_answers_show_and_guard_nine_in_ten_changes(run_jobs, start):
    terminal = Terminal(ANSWERS[start])

    results = await run_jobs(start, terminal)

    assert len(terminal.typed) <= ANSWERS_MAX
    assert results.passing("shown", "guarded") >= 0.9 * len(results.changes)
    assert results.untrue == {}
    assert results.stopped == []
    assert results.waived == []
