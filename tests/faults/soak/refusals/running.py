"""Two pytest plugins: one records which refusals each test reaches, and one runs those tests without a refusal."""

import functools
import hashlib
import inspect
import os
import signal
import sys
import time
import traceback
from contextlib import suppress
from itertools import zip_longest

import pytest
from _pytest.runner import runtestprotocol

from tests.stage import starter

TIMEOUT_MIN_S = 20
SLOWDOWN_MAX = 5
ERROR_CHARS_MAX = 300


def in_fork(work):
    """Run `work` in a copy of this process, end whatever it leaves running, and return its exit code."""
    sys.stdout.flush()
    child = os.fork()
    if child == 0:
        code = 1
        try:
            os.setpgid(0, 0)
            starter.install()  # it serves only the process that installed it
            code = work() or 0
        except BaseException:  # noqa: BLE001 - the copy must never return to its parent's code
            traceback.print_exc()
        finally:
            sys.stdout.flush()
            os._exit(code)
    try:
        return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    finally:
        with suppress(ProcessLookupError):
            os.killpg(child, signal.SIGKILL)


def file_of(test):
    return test.partition("::")[0]


@functools.cache
def digest_of(function):
    return hashlib.sha256(inspect.getsource(function).encode()).hexdigest()[:16]


class Recorder:
    """Runs the tests that are new, were edited, did not pass, or are in `repeated`."""

    def __init__(self, probe, results, repeated):
        self.probe = probe
        self.results = results
        self.repeated = repeated
        self.outcome = None

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items):
        collected = {item.nodeid for item in items}
        files = set(map(file_of, collected))
        for test in self.results.tests.keys() - collected:
            if file_of(test) in files or not (starter.ROOT / file_of(test)).exists():
                self.results.add(test=test, outcome="deleted")
        items[:] = [item for item in items if not self.is_recorded(item)]

    def is_recorded(self, item):
        run = self.results.tests.get(item.nodeid)
        if run is None or item.nodeid in self.repeated:
            return False
        return run["outcome"] == "passed" and run["digest"] == digest_of(item.function)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item):
        self.probe.reached.clear()
        self.outcome = "passed"
        began_s = time.monotonic()
        result = yield
        self.results.add(
            test=item.nodeid,
            digest=digest_of(item.function),
            outcome=self.outcome,
            seconds=round(time.monotonic() - began_s, 3),
            reached=sorted(self.probe.reached),
        )
        return result

    def pytest_runtest_logreport(self, report):
        if not report.passed:
            self.outcome = report.outcome


class Remover:
    """Runs each refusal's tests without it until one fails. Every refusal gets its own fork of this process."""

    def __init__(self, probe, results, trials):
        self.probe = probe
        self.results = results
        self.trials = trials

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session):
        if session.testsfailed:
            raise session.Interrupted("Some tests could not be collected.")
        starter.preload(str(starter.ROOT))
        items = {item.nodeid: item for item in session.items}
        for refusal, planned in self.trials.items():
            # A test that hangs ends its fork, and the next fork takes the remaining tests.
            while tests := [items[test] for test in self.results.untried(refusal.key) if test in planned]:
                in_fork(functools.partial(self.run_without, refusal.key, tests))
                self.results.reload()
            verdict = "noticed" if self.results.is_noticed(refusal.key) else "NOT NOTICED"
            print(f"{refusal.path}:{refusal.line} {verdict}", flush=True)
        return True

    def run_without(self, key, items):
        self.probe.removed = key
        for item, next_item in zip_longest(items, items[1:]):
            recorded = self.results.tests[item.nodeid]
            trial = {"test": item.nodeid, "digest": recorded["digest"], "without": key}
            # This entry stays if the test hangs. That proves nothing, because a busy machine looks the same.
            self.results.add(**trial, outcome="unfinished")
            signal.alarm(int(max(TIMEOUT_MIN_S, recorded["seconds"] * SLOWDOWN_MAX)))
            self.probe.reached.clear()
            failures = [report for report in runtestprotocol(item, log=False, nextitem=next_item) if report.failed]
            if failures and key in self.probe.reached:
                errors = [line for line in failures[0].longreprtext.splitlines() if line.startswith("E ")]
                self.results.add(**trial, outcome="failed", error="\n".join(errors)[:ERROR_CHARS_MAX])
                return
            self.results.add(**trial, outcome="failed elsewhere" if failures else "passed")
