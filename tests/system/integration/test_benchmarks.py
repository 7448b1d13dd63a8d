"""Smoke tests that keep `make bench` working."""

import asyncio
import subprocess
import sys
from pathlib import Path

import pytest

from tests.benchmarks import bound, engine, store
from tests.benchmarks.measure import Run
from tests.repo.tree import ROOT


@pytest.mark.parametrize("run", [bound.run, store.run, engine.run], ids=["bound", "store", "product"])
def test_each_benchmark_mode_completes_its_sagas(run: Run, tmp_path: Path) -> None:
    measured = asyncio.run(run(tmp_path / "bench.db", sagas=4, concurrency=2))
    assert measured.per_second > 0


def test_benchmarks_run_without_the_shortcuts_of_the_test_suite():
    """Importing the root conftest makes processes start warm and adds caches, which would falsify the figures."""
    script = "import sys, tests.benchmarks.__main__; print('tests.conftest' in sys.modules)"
    done = subprocess.run([sys.executable, "-c", script], cwd=ROOT, capture_output=True, text=True)
    assert done.stdout == "False\n", done.stderr
