"""Records which tests pass, so that `pytest --resume` can go on after an interruption.

A record belongs to one state of the project's files and of the settings that change what a test does.
"""

import hashlib
import json
import os
import sys
from pathlib import Path

import pytest

from tests.repo.tree import PRODUCT
from tests.support.partial_runs.not_run import pass_over
from tests.support.sampling import FULL_VARIABLES

FOLDERS = (*PRODUCT, "tests", "docs", "examples", "deploy", ".ci")
HAS_FAILED = pytest.StashKey[bool]()


def pytest_addoption(parser):
    parser.addoption("--record", type=Path, metavar="FOLDER", help="record there which tests pass")
    parser.addoption("--resume", action="store_true", help="run no test that --record saw pass on the same code")


def pytest_configure(config):
    if config.option.record:
        file = config.rootpath / config.option.record / f"{digest_of_run(config.rootpath)}.jsonl"
        config.pluginmanager.register(Record(file, is_resumed=config.option.resume))
    elif config.option.resume:
        raise pytest.UsageError("--resume needs --record=FOLDER, which `make test-slow` passes.")


def digest_of_run(root):
    settings = {name: value for name, value in os.environ.items() if name in FULL_VARIABLES or "TEST_" in name}
    own_settings = sorted(pair for pair in settings.items() if not pair[0].startswith("PYTEST_"))
    digest = hashlib.sha256(repr((sys.version, own_settings)).encode())
    paths = [*root.glob("*"), *(path for folder in FOLDERS for path in (root / folder).rglob("*"))]
    for path in sorted(paths):
        if path.is_file() and "__pycache__" not in path.parts and path.suffix != ".log":
            digest.update(f"{path.relative_to(root)}\0{hashlib.sha256(path.read_bytes()).hexdigest()}".encode())
    return digest.hexdigest()[:16]


def passed_tests(file):
    """A test's last result counts."""
    results = {}
    for line in file.read_text().splitlines() if file.exists() else ():
        try:
            name, has_passed = json.loads(line)
        except ValueError:  # a full disk cut this line, so its test runs again
            continue
        results[name] = has_passed
    return {name for name, has_passed in results.items() if has_passed}


class Record:
    def __init__(self, file, *, is_resumed):
        file.parent.mkdir(parents=True, exist_ok=True)
        self.file = file
        self.passed_earlier = passed_tests(file) if is_resumed else set()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_setup(self, item):
        """As a wrapper, this precedes the deadline, which would count the test as left."""
        if item.nodeid in self.passed_earlier:
            pass_over(item, "earlier")
        return (yield)

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(self, item):
        report = yield
        if report.failed:
            item.stash[HAS_FAILED] = True
        elif report.when == "call" and report.passed:
            item.stash.setdefault(HAS_FAILED, False)
        if report.when == "teardown" and HAS_FAILED in item.stash:
            self.add(item.nodeid, has_passed=not item.stash[HAS_FAILED])
        return report

    def add(self, name, *, has_passed):
        with self.file.open("ab", buffering=0) as file:  # one write, because all test processes append
            file.write(json.dumps([name, has_passed]).encode() + b"\n")

    def pytest_terminal_summary(self, terminalreporter):
        if earlier := terminalreporter.stats.get("earlier"):
            terminalreporter.write_line(f"Passed earlier on the same code, and not run again: {len(earlier)}")
