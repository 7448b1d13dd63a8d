"""Starts no test after `pytest --deadline`, except those that always run, and reports how many were left."""

import time

import pytest

from tests.support.partial_runs.not_run import pass_over
from tests.support.partial_runs.risk_order import POSITION
from tests.support.suites import always_runs

LEFT = "left"


def pytest_addoption(parser):
    parser.addoption(
        "--deadline", type=float, metavar="UNIX_TIME", help="after this time, start only the tests that always run"
    )


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    deadline = item.config.option.deadline
    if deadline is not None and time.time() >= deadline and not always_runs(item):
        item.user_properties.append(("position", item.stash[POSITION]))
        pass_over(item, LEFT)


def pytest_terminal_summary(terminalreporter):
    """`.ci/run` reads this line."""
    if left := terminalreporter.stats.get(LEFT):
        first = min(dict(report.user_properties)["position"] for report in left)
        terminalreporter.write_line(f"Left at the deadline: {len(left)}. To run them, pass --from-position={first}")
