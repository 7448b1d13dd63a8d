"""A short coverage-guided fuzz of unauthenticated input. `make soak` fuzzes all targets for an hour."""

import os
import subprocess
import sys

import pytest

from tests.faults.fuzz.targets import TARGETS

SECONDS = "3"
UNPROVEN = ("token", "assertion", "message")
ABSENT = 3


@pytest.mark.behaviour("input.fuzzed")
def test_fuzzed_unauthenticated_input_causes_no_crash() -> None:
    assert set(UNPROVEN) <= set(TARGETS)
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
    command = [sys.executable, "-m", "tests.faults.fuzz", *UNPROVEN, "--seconds", SECONDS]
    run = subprocess.run(command, capture_output=True, text=True, env=environment)
    if run.returncode == ABSENT:
        pytest.skip(run.stdout.strip())
    assert run.returncode == 0, run.stdout + run.stderr
    assert run.stdout.count("none failed") == len(UNPROVEN)
