"""Runs many seeds in one or all fault profiles and reports the results."""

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

from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.descriptions import INVARIANTS
from server.simulation.engine.fault_profiles import scenario_for_seed
from server.simulation.engine.intents.calls import CallSchedule, CallWorld
from server.simulation.engine.intents.files import FileWorld
from server.simulation.engine.intents.plans import PlanSchedule
from server.simulation.engine.intents.schedule import IntentSchedule, ScheduledWorld
from server.simulation.engine.intents.world import IntentWorld
from server.simulation.engine.monitors.witness import Invariant, Violation
from server.simulation.engine.run import ScheduleResult, run_scenario
from server.simulation.engine.scenario import Scenario, WorldKind
from server.simulation.engine.shrinker import describe_remaining_faults, shrink_scenario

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
_SCHEDULES: Final[Mapping[type[IntentWorld], type[IntentSchedule]]] = {CallWorld: CallSchedule, FileWorld: PlanSchedule}
"""The worlds whose agents and operator do more than propose and approve one command at a time."""
AnyWorld = WorldKind | type[IntentWorld]
"""A fault profile of publishing, or the world of an intent."""
Part = tuple[int, int, AnyWorld]
"""A slice: its first seed, how many, and their world."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FailedSchedule:
    """A violation, and which schedule shows it."""

    kind: str
    seed: int
    violation: Violation


@dataclass(slots=True)
class SimulationReport:
    """Results for ranges of seeds, with schedule counts by world."""

    schedules: Counter[str] = field(default_factory=Counter)
    commits: int = 0
    kills: int = 0
    steps: int = 0
    cpu_s: float = 0.0
    checked: Counter[Invariant] = field(default_factory=Counter)
    endings: Counter[str] = field(default_factory=Counter)
    failed: list[FailedSchedule] = field(default_factory=list)

    def add(self, other: SimulationReport) -> None:
        """Merge another process's report."""
        self.schedules += other.schedules
        self.commits += other.commits
        self.kills += other.kills
        self.steps += other.steps
        self.cpu_s += other.cpu_s
        self.checked += other.checked
        self.endings += other.endings
        self.failed += other.failed


def world_name(world: AnyWorld) -> str:
    """Return the world's value for `--world`."""
    return world if isinstance(world, WorldKind) else world.name


def run_seeds(first: int, count: int, kind: AnyWorld = WorldKind.MIXED) -> SimulationReport:
    """Run these seeds in this process."""
    gc.collect()
    gc.freeze()
    gc.disable()
    try:
        return _run_seeds(first, count, kind)
    finally:
        gc.enable()
        gc.unfreeze()


def _run_seeds(first: int, count: int, kind: AnyWorld) -> SimulationReport:
    report, bench = SimulationReport(), SimulationDatabase()
    started = time.process_time()
    for number, seed in enumerate(range(first, first + count), start=1):
        result = run_schedule(bench, kind, seed)
        if number % COLLECT_EVERY == 0:
            gc.collect()
        report.schedules[world_name(kind)] += 1
        report.commits += result.commits
        report.kills += result.kills
        report.steps += result.steps
        report.checked += result.checked
        report.endings.update(result.endings)
        report.failed += [
            FailedSchedule(kind=world_name(kind), seed=seed, violation=violation) for violation in result.violations
        ]
    report.cpu_s = time.process_time() - started
    return report


def run_schedule(bench: SimulationDatabase, world: AnyWorld, seed: int) -> ScheduleResult:
    """Run one seed of any world."""
    if isinstance(world, WorldKind):
        return run_scenario(scenario_for_seed(seed, world), bench)
    if issubclass(world, ScheduledWorld):
        return world.schedule(bench, seed).run()
    return _SCHEDULES.get(world, IntentSchedule)(bench, world, seed).run()


def schedules_per_world(seeds: int, world: str, intents: Sequence[type[IntentWorld]] = ()) -> Mapping[AnyWorld, int]:
    """How many schedules each world gets. ValueError: there is no such world."""
    if world != ALL:
        return {next((each for each in intents if each.name == world), None) or WorldKind(world): seeds}
    others: list[AnyWorld] = [*(kind for kind in WorldKind if kind not in (WorldKind.MIXED, WorldKind.CALM)), *intents]
    each = int(seeds * (1 - MIXED_SHARE) / len(others))
    return {WorldKind.MIXED: seeds - each * len(others), **(dict.fromkeys(others, each) if each else {})}


def split_schedules(
    seeds: int, first_seed: int = 0, world: str = WorldKind.MIXED, intents: Sequence[type[IntentWorld]] = ()
) -> list[Part]:
    """That many schedules in slices, each world's from that seed on."""
    return [
        (first, min(SLICE, first_seed + count - first), kind)
        for kind, count in schedules_per_world(seeds, world, intents).items()
        for first in range(first_seed, first_seed + count, SLICE)
    ]


def run_parts(wanted: Sequence[Part], jobs: int = 1) -> Iterator[SimulationReport]:
    """Run the parts on `jobs` processes, and yield their reports in order."""
    if jobs == 1:
        yield from (run_seeds(*part) for part in wanted)
        return
    with multiprocessing.get_context("fork").Pool(jobs) as pool:
        yield from pool.imap(_run_part, wanted)


def _run_part(part: Part) -> SimulationReport:
    return run_seeds(*part)


def run_all_schedules(
    seeds: int,
    first_seed: int = 0,
    jobs: int = 1,
    world: str = WorldKind.MIXED,
    intents: Sequence[type[IntentWorld]] = (),
    progress: Callable[[int], None] = lambda done: None,
) -> SimulationReport:
    """Run that many schedules and merge their reports. `progress` is told how many have run."""
    report = SimulationReport()
    for found in run_parts(split_schedules(seeds, first_seed, world, intents), jobs):
        report.add(found)
        progress(report.schedules.total())
    return report


def report_json(report: SimulationReport, first_seed: int) -> dict[str, Any]:
    """Return the report as JSON values."""
    return {
        "release": release_under_test(),
        "first_seed": first_seed,
        "schedules": dict(report.schedules),
        "checked": {str(law): report.checked[law] for law in Invariant},
        "cpu_s": round(report.cpu_s, 1),
        "violations": [
            {"world": found.kind, "seed": found.seed, "law": found.violation.law, "what": found.violation.what}
            for found in report.failed
        ],
    }


def report_lines(report: SimulationReport, first_seed: int) -> Iterator[str]:
    """Format the report as text."""
    total = report.schedules.total()
    yield f"{total} schedules of {release_under_test()}"
    yield from (f"  {kind}: seeds {first_seed} to {first_seed + n - 1}" for kind, n in report.schedules.items())
    yield f"{report.commits} commits, {report.kills} processes killed, {report.steps} callbacks"
    yield f"{len(Invariant)} invariants, and how often each was checked:"
    yield from (f"  {report.checked[law]:>9}  {law.name}: {INVARIANTS[law]}" for law in Invariant)
    yield f"{report.cpu_s:.1f} s of CPU, {total / max(report.cpu_s, 0.001) * 3600:.0f} schedules per CPU-hour"
    yield from _describe_failures(report.failed) if report.failed else ["no violation"]


def _describe_failures(failed: list[FailedSchedule]) -> Iterator[str]:
    schedules = sorted({(found.kind, found.seed) for found in failed})
    yield f"{len(failed)} violations in {len(schedules)} schedules:"
    for number, found in enumerate(failed[:SHOWN_MAX]):
        yield f"  {found.kind} {found.seed}: {found.violation.law.name}: {found.violation.what}"
        yield f"    remit simulate --seeds 1 --first-seed {found.seed} --world {found.kind}"
        if number < SHRUNK_MAX and isinstance(found.kind, WorldKind):
            yield from (f"    it takes {part}" for part in describe_remaining_faults(shrink_failure(found)))


def shrink_failure(found: FailedSchedule) -> Scenario:
    """The smallest schedule in which the same law breaks."""
    bench = SimulationDatabase()

    def violates_same_invariant(candidate: Scenario) -> bool:
        return found.violation.law in _violated_invariants(run_scenario(candidate, bench).violations)

    return shrink_scenario(scenario_for_seed(found.seed, WorldKind(found.kind)), violates_same_invariant)


def _violated_invariants(violations: Iterable[Violation]) -> set[Invariant]:
    return {violation.law for violation in violations}


def release_under_test() -> str:
    """What is tested: the commit of a checkout, else the version."""
    git, here = shutil.which("git"), Path(__file__).parent
    if git is not None:
        command = [git, "-C", str(here), "describe", "--always", "--dirty", "--exclude", "*"]
        asked = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603  (fixed words)
        if asked.returncode == 0:
            return f"commit {asked.stdout.strip()}"
    return f"version {version('remit')}"
