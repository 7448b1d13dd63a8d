"""Everyday jobs on five systems from PyPI and npm, wrapped with default settings. `make test-jobs` runs them.

It prints each system's figures, and writes every page and status to a file whose name it prints too.
TEST_JOBS="delete,move" runs only those jobs. TEST_DISTANCE_MS delays each response.
"""

import os

import pytest

from tests.server.wrapping.conftest import desk as desk
from tests.soak.other_systems.calendar import calendar, calendar_with_reads
from tests.soak.other_systems.notes import notes
from tests.soak.other_systems.prefect import prefect
from tests.soak.other_systems.spreadsheets import spreadsheets
from tests.soak.other_systems.tasks import tasks
from tests.soak.other_systems.trial import RecordedTrial
from tests.support.wrapping.jobs.checks import wrapped

CHECKS = ("shown", "guarded", "recovered", "undone")


@pytest.mark.parametrize("start", [notes, spreadsheets, tasks, calendar, calendar_with_reads, prefect])
async def test_pages_and_statuses_are_true(desk, tmp_path, monkeypatch, start):
    only = os.environ.get("TEST_JOBS")
    folder = tmp_path / "system"
    folder.mkdir()
    record = tmp_path / "record.txt"
    print(f"\nPages and statuses: {record}")
    found = {}
    with start(folder, monkeypatch) as system:
        async with wrapped(desk, system) as plain:
            trial = RecordedTrial(**vars(plain), record=record, desk=desk)
            for job in system.jobs:
                if only is None or job.name in only.split(","):
                    found[job.name] = await trial.run(job)
                    print(f"{job.name}: lacks {sorted(found[job.name].failed)}, untrue {found[job.name].untrue}")
            print(f"The approver waived a field for: {trial.waived}")

    for check in CHECKS:
        print(f"{start.__name__}: {check} {sum(check not in each.failed for each in found.values())} of {len(found)}")
    assert found
    assert {name: each.untrue for name, each in found.items() if each.untrue} == {}
    assert [name for name, each in found.items() if "ran" in each.failed] == []
