"""`python -m tests.simulation.sagas` runs generated sagas. It exits with 1 if an invariant was violated."""

import argparse
import gc
import logging
import sys
import time
from collections import Counter, defaultdict

from server.cli.main import GC_THRESHOLDS
from tests.simulation.sagas.run import examine
from tests.stage import caches

SAGAS = 2_000


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.simulation.sagas", description=__doc__)
    parser.add_argument("--seed", type=int, help="run one saga, and print its shape, statuses and answers")
    parser.add_argument("--sagas", type=int, default=SAGAS)
    parser.add_argument("--first-seed", type=int, default=1)
    chosen = parser.parse_args()
    caches.install()
    gc.set_threshold(*GC_THRESHOLDS)
    if chosen.seed is not None:
        report = examine(chosen.seed)
        print(report)
        return int(bool(report.violation))
    logging.getLogger("remit").setLevel(logging.ERROR)
    return _run_sagas(range(chosen.first_seed, chosen.first_seed + chosen.sagas))


def _run_sagas(seeds):
    failed, seen = defaultdict(list), Counter()
    for report in map(examine, seeds):
        seen.update(report.seen)
        if report.violation:
            failed[report.violation].append(report)
    for invariant, reports in failed.items():
        print(min(reports, key=lambda each: len(str(each))))
        print(f'"{invariant}" failed for the seeds {[each.seed for each in reports]}\n')
    print("Reached:", ", ".join(f"{name} ({count})" for name, count in sorted(seen.items())))
    passed = len(seeds) - sum(map(len, failed.values()))
    print(f"{passed:,} of {len(seeds):,} sagas passed, in {time.process_time():.0f} CPU seconds")
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
