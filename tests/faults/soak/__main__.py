"""`python -m tests.faults.soak`: the long proofs. Prints tables and a verdict; exits with 1 if something was wrong.

laws     seeded schedules of every simulated world, each under every law
mutants  each broken law in the simulation, until a checker notices it
recovery a worker that starts with 10,000 open commands whose writes nobody heard of
orders   1,000 orders with failing notifications and scarce stock, counted in the shop's data
power    one recorded life of an installation, and power cuts at many instants of it
crash    workers killed at every commit of a publication and of its undoing, around every write, stopped, and killed at
         random instants, until the number of rounds is reached. At the end the effects are counted in the systems:
         duplicates (more than one for a version), lost (acknowledged and not there), stuck (not at rest in time). What
         a busy machine did not let come to rest is played again at the end, alone, and only that counts
"""

import argparse
import asyncio
import itertools
import os
import sys
import tempfile
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Final

from server.simulation.engine.report import ALL, SimulationReport, release_under_test, report_lines
from tests.faults.crash.child import Place, Trap
from tests.faults.crash.power import cut, lived, scratch
from tests.faults.crash.rounds import (
    COMMITS,
    LATER_WRITES,
    UNDOING_COMMITS,
    WRITES,
    Act,
    killed_at,
    killed_at_random,
    killed_while_unwinding,
    play,
    stopped_at,
)
from tests.faults.soak.keeping import Kept
from tests.faults.soak.laws import examine_kept, parts_to_run
from tests.faults.soak.mutants import Noticed, hunt_all, summary
from tests.faults.soak.orders import place_many
from tests.faults.soak.recovery import recover
from tests.faults.soak.tally import Round, settled, tally
from tests.stage.judging import Judge, published_once, unwound
from tests.stage.processes import TooSlow, forked_cpu_s

SEEDS: Final = 100_000
ROUNDS: Final = 538
"""500 with SIGKILL, the others with SIGSTOP."""
CUTS: Final = 4_000
WRITES_OF_VERSION: Final = {1: WRITES, 2: LATER_WRITES}

Planned = tuple[str, Act, Judge, int]


def planned(first_seed: int) -> Iterator[Planned]:
    """Rounds without end: the systematic ones once, then random ones with rising seeds."""
    for version, number in itertools.product((1, 2), range(2 * COMMITS)):
        trap = Trap(place=Place.COMMIT, number=number)
        yield f"v{version} {trap}", partial(killed_at, trap), published_once, version
    for number in range(2 * UNDOING_COMMITS):
        trap = Trap(place=Place.COMMIT, number=number)
        yield f"undoing, {trap}", partial(killed_while_unwinding, trap), unwound, 1
    for version, place in itertools.product((1, 2), (Place.FENCED, Place.ANSWERED)):
        for number in range(len(WRITES_OF_VERSION[version])):
            trap = Trap(place=place, number=number)
            yield f"v{version} {trap}", partial(killed_at, trap), published_once, version
    for version, later in itertools.product((1, 2), (False, True)):
        for number in range(len(WRITES_OF_VERSION[version])):
            act = partial(stopped_at, number, until_quiet=later)
            yield f"v{version} stopped before write {number}", act, published_once, version
    for seed in itertools.count(first_seed):
        version = 1 + seed % 2
        yield f"v{version} random, seed {seed}", partial(killed_at_random, seed), published_once, version


async def crash(rounds: int, first_seed: int, at_once: int, folder: Path) -> list[Round]:
    """Play them; each line is printed when its round ends."""
    wanted = itertools.islice(planned(first_seed), rounds)
    return await settled([partial(_played, folder / f"round{n}", *each) for n, each in enumerate(wanted)], at_once)


async def _played(folder: Path, name: str, act: Act, judge: Judge, version: int, *, alone: bool) -> Round | None:
    """A round that breaks off is counted, and ends none of the others. None: time ran out while others were played."""
    report = None
    if alone:
        folder = folder.with_name(f"{folder.name}-alone")
    try:
        report = await play(name, folder, act, judge, version=version)
        line = report.line
    except (TooSlow, TimeoutError) as slow:
        if not alone:
            print(f"{name:44s} did not come to rest, and is played again at the end: {slow}", flush=True)
            return None
        line = f"{name:44s} STUCK: {slow}, home {folder}"
    except AssertionError as broken:
        line = f"{name:44s} BROKEN OFF: {broken}, home {folder}"
    print(line, flush=True)
    return Round(version=0 if judge is unwound else version, report=report)


def crashed(chosen: argparse.Namespace) -> bool:
    """Whether every round was right."""
    folder = Path(tempfile.mkdtemp(prefix="remit-soak-"))  # homes of rounds that went wrong stay
    begun, used = time.monotonic(), _cpu_s()
    counted = tally(asyncio.run(crash(chosen.rounds, chosen.first_seed, chosen.at_once, folder)))
    print(f"{counted.text}\n{time.monotonic() - begun:.0f} s, {_cpu_s() - used:.0f} s of CPU")
    return counted.right


def simulated(chosen: argparse.Namespace) -> bool:
    """Whether every law held in every schedule."""
    wanted = parts_to_run(chosen.seeds, chosen.first_seed, chosen.world, chosen.at_least)
    report = examine_kept(wanted, chosen.jobs, Kept(chosen.keep, "laws", SimulationReport))
    print("\n".join(report_lines(report, chosen.first_seed)))
    return not report.failed


def hunted(chosen: argparse.Namespace) -> bool:
    """Whether every mutant was noticed."""
    noticed = hunt_all(chosen.jobs, Kept(chosen.keep, "mutants", Noticed))
    print(summary(noticed))
    return all(one.law is not None for one in noticed)


def recovered(chosen: argparse.Namespace) -> bool:
    """Whether a start with many open commands was as it has to be."""
    found = asyncio.run(recover(chosen.commands))
    print(found.text)
    return found.right


def ordered(chosen: argparse.Namespace) -> bool:
    """Whether every order ended consistent."""
    with tempfile.TemporaryDirectory(prefix="remit-orders-") as home:
        wrong, endings, shop = asyncio.run(place_many(Path(home), chosen.orders))
    print(f"orders: {dict(endings)}\nnotices: {dict(shop.notices)}\nstock: {shop.initial_stock} -> {shop.stock}")
    print(f"{len(wrong)} inconsistencies", *wrong, sep="\n")
    return not wrong


def cut_off(chosen: argparse.Namespace) -> bool:
    """Whether no power cut lost anything that had been promised."""
    with tempfile.TemporaryDirectory(prefix="remit-soak-power-") as folder:
        life = asyncio.run(lived(Path(folder)))
        with tempfile.TemporaryDirectory(prefix="remit-soak-cuts-", dir=scratch()) as left:
            found = asyncio.run(cut(life, Path(left), chosen.cuts, chosen.first_seed))
    print("\n".join([*found.wrong, found.text]))
    return not found.wrong


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.faults.soak", description="The long proofs; all without a command."
    )
    parser.add_argument("command", nargs="?", choices=sorted(PARTS))
    parser.add_argument("--seeds", type=int, default=SEEDS)
    parser.add_argument("--at-least", type=int, default=0, help="schedules of each world, whatever its share of them")
    parser.add_argument("--world", default=ALL, help="of the simulation")
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--first-seed", type=int, default=1)
    parser.add_argument("--at-once", type=int, default=8)
    parser.add_argument("--commands", type=int, default=10_000)
    parser.add_argument("--orders", type=int, default=1_000, help="at most 1000")
    parser.add_argument("--cuts", type=int, default=CUTS)
    parser.add_argument("--jobs", type=int, default=2)
    parser.add_argument("--keep", type=Path, help="keep there what laws and mutants found, and go on from it")
    chosen = parser.parse_args()
    parts = PARTS if chosen.command is None else {chosen.command: PARTS[chosen.command]}
    began, used, told = time.monotonic(), _cpu_s(), {}
    for name, part in parts.items():  # all of them, whatever the first one showed
        print(f"== {name}", flush=True)
        told[name] = part(chosen)
    print(f"== {release_under_test()}, {time.monotonic() - began:.0f} s, {_cpu_s() - used:.0f} s of CPU")
    print("\n".join(f"{name:8s} {'as it must be' if right else 'WRONG'}" for name, right in told.items()))
    return int(not all(told.values()))


def _cpu_s() -> float:
    """Of this process and of all that it started and that ended."""
    spent = os.times()
    return spent.user + spent.system + spent.children_user + spent.children_system + forked_cpu_s()


PARTS: Final = {
    "laws": simulated,
    "mutants": hunted,
    "recovery": recovered,
    "orders": ordered,
    "power": cut_off,
    "crash": crashed,
}


if __name__ == "__main__":
    sys.exit(main())
