"""List the refusals in the authorization code that no test reaches, or whose removal no test notices."""

import argparse
import sys
import tempfile
from collections import Counter
from pathlib import Path

import pytest

from tests.faults.soak.refusals import probes, scope
from tests.faults.soak.refusals.results import Results
from tests.faults.soak.refusals.running import Recorder, Remover, file_of, in_fork
from tests.stage.starter import ROOT


def parse_options():
    parser = argparse.ArgumentParser(prog="python -m tests.faults.soak.refusals", description=__doc__)
    parser.add_argument("tests", nargs="*", default=scope.TESTS, help="the test files and folders to run")
    parser.add_argument("--list", action="store_true", help="only list what no test reaches, and remove nothing")
    parser.add_argument("--only", default="", metavar="TEXT", help="choose refusals by file, function or condition")
    parser.add_argument("--parts", action="store_true", help="also try each part of a condition on its own")
    parser.add_argument("--seconds", type=float, default=120, help="how long to try tests on each refusal")
    parser.add_argument("--fresh", action="store_true", help="forget the results of earlier runs")
    parser.add_argument("--keep", type=Path, default=ROOT / "build/refusals.jsonl", help="the file of results")
    return parser.parse_args()


def run_pytest(paths, plugin):
    """Return whether the run had no errors."""
    with tempfile.TemporaryDirectory() as folder:
        code = in_fork(lambda: pytest.main(["-m", "not services", f"--basetemp={folder}", *paths], [plugin]))
    plugin.results.reload()
    return code in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED)


def remove_each(refusals, probe, results, options):
    trials = {}
    files = set()
    for refusal in refusals:
        if tests := results.next_trials(refusal.key, tuple(options.tests), options.seconds):
            trials[refusal] = tests
            files.update(map(file_of, tests))
    if trials:
        run_pytest(sorted(files), Remover(probe, results, trials))


def has_no_effect(refusal):
    return any(text in refusal.key for text in scope.WITHOUT_EFFECT)


def verdict_of(refusal, results):
    if has_no_effect(refusal):
        return "without effect"
    if results.is_noticed(refusal.key):
        return "noticed"
    if not results.reaching(refusal.key):
        return "not reached"
    return "reached" if results.untried(refusal.key) else "not noticed"


def report(refusals, results, accepted):
    """Print the refusals that lack a test and the totals. Return whether all have an `accepted` verdict."""
    verdicts = {refusal: verdict_of(refusal, results) for refusal in refusals}
    lacking = [refusal for refusal in refusals if verdicts[refusal] not in accepted]
    for refusal in lacking:
        print(f"{verdicts[refusal]}: {refusal.path}:{refusal.line}{refusal.key.removeprefix(refusal.path)}")
    for name, is_part in (("refusals", False), ("parts of conditions", True)):
        counts = Counter(verdicts[refusal] for refusal in refusals if refusal.is_part == is_part)
        if counts:
            print(f"{counts.total()} {name}:", ", ".join(f"{count} {verdict}" for verdict, count in counts.items()))
    return not lacking


def main():
    options = parse_options()
    probe = probes.Probe()
    refusals = probes.install(probe, ROOT, scope.SOURCES)
    chosen = [refusal for refusal in refusals if options.only in refusal.key]
    chosen = [refusal for refusal in chosen if options.parts or not refusal.is_part]
    if not chosen:
        sys.exit(f"No refusal matches {options.only!r}.")
    if options.fresh:
        options.keep.unlink(missing_ok=True)
    results = Results(options.keep)

    repeated = results.tests_of_edited_refusals({refusal.key for refusal in refusals})
    have_tests_passed = run_pytest(options.tests, Recorder(probe, results, repeated))
    if not options.list:
        remove_each([refusal for refusal in chosen if not has_no_effect(refusal)], probe, results, options)
    accepted = ["noticed", "without effect"]
    if options.list:
        accepted += ["reached", "not noticed"]
    return 0 if report(chosen, results, accepted) and have_tests_passed else 1


if __name__ == "__main__":
    sys.exit(main())
