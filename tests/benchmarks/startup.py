"""Measures the CPU time of `remit --help` and `remit --version` beside the last release."""

import resource
import statistics
import sys

from tests.benchmarks.baselines import RELEASE, output_of, print_ratio, release_source
from tests.repo.tree import ROOT

ROUNDS = 5


def report(folder):
    sources = (ROOT, release_source(folder))
    for option in ("--help", "--version"):
        _warm_up, *rounds = ([cpu_ms(source, option) for source in sources] for _ in range(1 + ROUNDS))
        current, released = map(statistics.median, zip(*rounds, strict=True))
        print(f"remit {option}: {current:.0f} ms of CPU, {RELEASE} {released:.0f} ms")
        print_ratio(RELEASE, current / released, at_most=0.25)


def cpu_ms(source, option):
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    output_of(sys.executable, "-P", "-m", "server", option, env={"PYTHONPATH": str(source)})
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime) * 1000
