"""Runs many seeds in one or all fault profiles and reports the results."""

from __future__ import annotations

import gc
import multiprocessing
import shutil
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from importlib.metadata import version
from pathlib import Path
from typing import Any, Final

from execution.simulation.descriptions import INVARIANTS
from execution.simulation.fault_profiles import scenario
from execution.simulation.intents.schedule import IntentSchedule
from execution.simulation.intents.world import IntentWorld
from execution.simulation.monitors.witness import Law, Violation
from execution.simulation.run import Bench, run
from execution.simulation.scenario import Kind, Scenario
from execution.simulation.shrinker import remaining, smallest

ALL: Final = "all"
"""Every world: the mixed one has most of the schedules."""
MIXED_SHARE: Final = 0.6
SHOWN_MAX: Final = 20
"""Violations that are printed; the rest is counted."""
SHRUNK_MAX: Final = 3
"""Violations whose schedule is made smaller before it is printed."""
COLLECT_EVERY: Final = 20
"""Schedules between garbage collections. Automatic collection would cost a tenth of the run time."""
SLICE: Final = 250
"""Seeds that one process runs at a stretch."""
AnyWorld = Kind | type[IntentWorld]
"""A fault profile of publishing, or the world of an intent."""
Part = tuple[int, int, AnyWorld]
"""A slice: its first seed, how many, and their world."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Found:
    """A violation, and which schedule shows it."""

    kind: str
    seed: int
    violation: Violation


@dataclass(slots=True)
class Report:
    """Results for ranges of seeds, with schedule counts by world."""

    schedules: Counter[str] = field(default_factory=Counter)
    commits: int = 0
    kills: int = 0
    steps: int = 0
    cpu_s: float = 0.0
    checked: Counter[Law] = field(default_factory=Counter)
    endings: Counter[str] = field(default_factory=Counter)
    failed: list[Found] = field(default_factory=list)

    def add(self, other: Report) -> None:
        """Merge another process's report."""
        self.schedules += other.schedules
        self.commits += other.commits
        self.kills += other.kills
        self.steps += other.steps
        self.cpu_s += other.cpu_s
        self.checked += other.checked
        self.endings += other.endings
        self.failed += other.failed


def name_of(world: AnyWorld) -> str:
    """Return the world's value for `--world`."""
    return world if isinstance(world, Kind) else world.name


def examine(first: int, count: int, kind: AnyWorld = Kind.MIXED) -> Report:
    """Run these seeds in this process."""
    gc.collect()
    gc.freeze()
    gc.disable()
    try:
        return _examine(first, count, kind)
    finally:
        gc.enable()
        gc.unfreeze()


def _examine(first: int, count: int, kind: AnyWorld) -> Report:
    report, bench = Report(), Bench()
    started = time.process_time()
    for number, seed in enumerate(range(first, first + count), start=1):
        result = run(scenario(seed, kind), bench) if isinstance(kind, Kind) else IntentSchedule(bench, kind, seed).run()
        if number % COLLECT_EVERY == 0:
            gc.collect()
        report.schedules[name_of(kind)] += 1
        report.commits += result.commits
        report.kills += result.kills
        report.steps += result.steps
        report.checked += result.checked
        report.endings.update(result.endings)
        report.failed += [Found(kind=name_of(kind), seed=seed, violation=violation) for violation in result.violations]
    report.cpu_s = time.process_time() - started
    return report


def shares(seeds: int, world: str, intents: Sequence[type[IntentWorld]] = ()) -> Mapping[AnyWorld, int]:
    """How many schedules each world gets. ValueError: there is no such world."""
    if world != ALL:
        return {next((each for each in intents if each.name == world), None) or Kind(world): seeds}
    others: list[AnyWorld] = [*(kind for kind in Kind if kind not in (Kind.MIXED, Kind.CALM)), *intents]
    each = int(seeds * (1 - MIXED_SHARE) / len(others))
    return {Kind.MIXED: seeds - each * len(others), **(dict.fromkeys(others, each) if each else {})}


def parts(
    seeds: int, first_seed: int = 0, world: str = Kind.MIXED, intents: Sequence[type[IntentWorld]] = ()
) -> list[Part]:
    """That many schedules in slices, each world's from that seed on."""
    return [
        (first, min(SLICE, first_seed + count - first), kind)
        for kind, count in shares(seeds, world, intents).items()
        for first in range(first_seed, first_seed + count, SLICE)
    ]


def examined(wanted: Sequence[Part], jobs: int = 1) -> Iterator[Report]:
    """Run the parts on `jobs` processes, and yield their reports in order."""
    if jobs == 1:
        yield from (examine(*part) for part in wanted)
        return
    with multiprocessing.get_context("fork").Pool(jobs) as pool:
        yield from pool.imap(_examine_part, wanted)


def _examine_part(part: Part) -> Report:
    return examine(*part)


def examine_all(
    seeds: int,
    first_seed: int = 0,
    jobs: int = 1,
    world: str = Kind.MIXED,
    intents: Sequence[type[IntentWorld]] = (),
    progress: Callable[[int], None] = lambda done: None,
) -> Report:
    """Run that many schedules and merge their reports. `progress` is told how many have run."""
    report = Report()
    for found in examined(parts(seeds, first_seed, world, intents), jobs):
        report.add(found)
        progress(report.schedules.total())
    return report


def document(report: Report, first_seed: int) -> dict[str, Any]:
    """Return the report as JSON values."""
    return {
        "release": release(),
        "first_seed": first_seed,
        "schedules": dict(report.schedules),
        "checked": {str(law): report.checked[law] for law in Law},
        "cpu_s": round(report.cpu_s, 1),
        "violations": [
            {"world": found.kind, "seed": found.seed, "law": found.violation.law, "what": found.violation.what}
            for found in report.failed
        ],
    }


def lines(report: Report, first_seed: int) -> Iterator[str]:
    """Format the report as text."""
    total = report.schedules.total()
    yield f"{total} schedules of {release()}"
    yield from (f"  {kind}: seeds {first_seed} to {first_seed + n - 1}" for kind, n in report.schedules.items())
    yield f"{report.commits} commits, {report.kills} processes killed, {report.steps} callbacks"
    yield f"{len(Law)} invariants, and how often each was checked:"
    yield from (f"  {report.checked[law]:>9}  {law.name}: {INVARIANTS[law]}" for law in Law)
    yield f"{report.cpu_s:.1f} s of CPU, {total / max(report.cpu_s, 0.001) * 3600:.0f} schedules per CPU-hour"
    yield from _told(report.failed) if report.failed else ["no violation"]


def _told(failed: list[Found]) -> Iterator[str]:
    schedules = sorted({(found.kind, found.seed) for found in failed})
    yield f"{len(failed)} violations in {len(schedules)} schedules:"
    for number, found in enumerate(failed[:SHOWN_MAX]):
        yield f"  {found.kind} {found.seed}: {found.violation.law.name}: {found.violation.what}"
        yield f"    remit simulate --seeds 1 --first-seed {found.seed} --world {found.kind}"
        if number < SHRUNK_MAX and isinstance(found.kind, Kind):
            yield from (f"    it takes {part}" for part in remaining(shrunk(found)))


def shrunk(found: Found) -> Scenario:
    """The smallest schedule in which the same law breaks."""
    bench = Bench()

    def breaks(candidate: Scenario) -> bool:
        return found.violation.law in _laws(run(candidate, bench).violations)

    return smallest(scenario(found.seed, Kind(found.kind)), breaks)


def _laws(violations: Iterable[Violation]) -> set[Law]:
    return {violation.law for violation in violations}


def release() -> str:
    """What is tested: the commit of a checkout, else the version."""
    git, here = shutil.which("git"), Path(__file__).parent
    if git is not None:
        command = [git, "-C", str(here), "describe", "--always", "--dirty", "--exclude", "*"]
        asked = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603  (fixed words)
        if asked.returncode == 0:
            return f"commit {asked.stdout.strip()}"
    return f"version {version('remit')}"
