"""Orders tests for `pytest --by-risk`: those that always run, then changed files, then the others.

Within the last two, the order of files rotates with the commit, so that runs which end early leave different tests.
"""

import math
import subprocess
from enum import IntEnum

import pytest

from tests.support.case_sample import current_turn, git
from tests.support.suites import always_runs

STRIDE = (math.sqrt(5) - 1) / 2
"""The golden ratio puts each turn's first file into one of the largest gaps between those of the earlier turns."""


class Risk(IntEnum):
    ALWAYS = 0
    CHANGED = 1
    OTHER = 2


PARTS = {"all": set(Risk), "high": {Risk.ALWAYS, Risk.CHANGED}, "low": {Risk.OTHER}}
POSITION = pytest.StashKey[int]()


def pytest_addoption(parser):
    parser.addoption(
        "--by-risk",
        choices=PARTS,
        help="order tests by risk: `high` has those that always run and the changed files, and `low` the others",
    )
    parser.addoption("--changed-since", metavar="COMMIT", help="with --by-risk, use this instead of the last release")
    parser.addoption("--from-position", type=int, default=0, metavar="N", help="leave out the first N tests")


def pytest_configure(config):
    if config.option.by_risk:
        config.option.loadscopereorder = False  # pytest-xdist would start with the largest groups


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    """Runs last, because a position counts only the tests that the other options have selected."""
    ordered = ordered_by_risk(config, items) if config.option.by_risk else items
    for position, item in enumerate(ordered):
        item.stash[POSITION] = position
    kept = ordered[config.option.from_position :]
    if dropped := set(items) - set(kept):
        config.hook.pytest_deselected(items=list(dropped))
    items[:] = kept


def ordered_by_risk(config, items):
    changed = changed_files(config.rootpath, config.option.changed_since or last_release())
    turn = config.getoption("sample_turn", None)
    if turn is None:
        turn = current_turn(config.rootpath)
    ordered = []
    for risk in sorted(PARTS[config.option.by_risk]):
        tests = [item for item in items if risk_of(item, changed) is risk]
        ordered += tests if risk is Risk.ALWAYS else rotated(tests, turn)
    return ordered


def risk_of(item, changed):
    if always_runs(item):
        return Risk.ALWAYS
    return Risk.CHANGED if file_of(item) in changed else Risk.OTHER


def file_of(item):
    return item.nodeid.partition("::")[0]


def rotated(items, turn):
    """Begin at the file of that turn. A file's tests stay together and in their order."""
    files = list(dict.fromkeys(map(file_of, items)))
    first = int(turn * STRIDE % 1 * len(files))
    place = {file: index for index, file in enumerate(files[first:] + files[:first])}
    return sorted(items, key=lambda item: place[file_of(item)])


def last_release():
    from tests.upgrades.conftest import RELEASES  # it imports Remit, which a plugin must not do before pytest starts

    return list(RELEASES)[-1]


def changed_files(root, commit):
    """Return the files that differ from the commit, or none where git does not know it."""
    try:
        changed = git(root, "diff", "--name-only", "--relative", commit, "--")
        untracked = git(root, "ls-files", "--others", "--exclude-standard")
    except OSError, subprocess.CalledProcessError:
        return set()
    return {*changed.splitlines(), *untracked.splitlines()}
