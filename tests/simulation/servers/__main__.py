"""`python -m tests.simulation.servers` runs generated servers. It exits with 1 if an invariant was violated."""

import argparse
import gc
import logging
import multiprocessing
import sys
from collections import defaultdict

from server.cli.main import GC_THRESHOLDS
from tests.simulation.servers.invariants import Invariant
from tests.simulation.servers.mutants import MUTANTS, hunt
from tests.simulation.servers.run import examine
from tests.stage import caches

SERVERS = 2_000
SERVERS_PER_PROCESS = 200


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.simulation.servers", description=__doc__)
    parser.add_argument("--seed", type=int, help="run one server, and print its calls, pages and statuses")
    parser.add_argument("--servers", type=int, default=SERVERS)
    parser.add_argument("--first-seed", type=int, default=1)
    parser.add_argument("--mutants", nargs="*", metavar="NAME", help="take out each guard, or the named ones")
    parser.add_argument("--jobs", type=int, default=2)
    parser.add_argument("--verbose", action="store_true", help="print the trials that fail")
    chosen = parser.parse_args()
    caches.install()
    gc.set_threshold(*GC_THRESHOLDS)
    if chosen.seed is not None:
        report = examine(chosen.seed)
        print(*report.transcripts, report, sep="\n\n")
        return int(bool(report.violations))
    logging.getLogger("remit").setLevel(logging.ERROR)
    if chosen.mutants is not None:
        return _hunt_mutants(chosen.mutants or list(MUTANTS), chosen.jobs)
    return _run_servers(range(chosen.first_seed, chosen.first_seed + chosen.servers), chosen)


def _run_servers(seeds, chosen):
    failed = []
    with multiprocessing.get_context("fork").Pool(chosen.jobs, maxtasksperchild=SERVERS_PER_PROCESS) as pool:
        for report in pool.imap(examine, seeds):
            if report.violations:
                shown = [each for each in report.transcripts if chosen.verbose and "VIOLATED" in each]
                print(*shown, report, sep="\n", flush=True)
                failed.append(report)
    for invariant in Invariant:
        _summarize(invariant, failed)
    print(f"{len(seeds) - len(failed):,} of {len(seeds):,} servers passed")
    return int(bool(failed))


def _hunt_mutants(names, jobs):
    """Each runs in a new process, so that none meets what another has cached."""
    noticed = 0
    with multiprocessing.get_context("fork").Pool(jobs, maxtasksperchild=1) as pool:
        for name, found in zip(names, pool.imap(hunt, names), strict=True):
            print(f"{name:48} {found or 'NOT NOTICED'}", flush=True)
            noticed += bool(found)
    print(f"{noticed} of {len(names)} mutants noticed")
    return int(noticed < len(names))


def _summarize(invariant, reports):
    """The seeds with the fewest habits come first, because they are the easiest to read."""
    seeds = defaultdict(list)
    for report in sorted(reports, key=lambda each: len(each.habits)):
        for problem in {each.problem for each in report.violations if each.invariant is invariant}:
            seeds[problem].append(report.seed)
    print(f"{invariant}: violated on {len(set().union(*seeds.values()))} servers")
    for problem, found in sorted(seeds.items()):
        print(f"  {len(found):4}  {problem} (seeds {', '.join(map(str, found[:4]))})")


if __name__ == "__main__":
    sys.exit(main())
