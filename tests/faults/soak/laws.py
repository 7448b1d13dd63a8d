"""Checks all laws on seeded schedules of every simulated world, reporting and saving each part."""

from server.simulation.engine.report import (
    Part,
    SimulationReport,
    run_parts,
    schedules_per_world,
    split_schedules,
    world_name,
)
from server.simulation.worlds.worlds import WORLDS
from tests.faults.soak.keeping import Kept


def parts_to_run(seeds: int, first_seed: int, world: str, at_least: int) -> list[Part]:
    """Share the schedules among the worlds. A world's share shrinks when others are added, so it has a minimum."""
    return [
        part
        for kind, share in schedules_per_world(seeds, world, WORLDS).items()
        for part in split_schedules(max(share, at_least), first_seed, world_name(kind), WORLDS)
    ]


def examine_kept(wanted: list[Part], jobs: int, kept: Kept[SimulationReport]) -> SimulationReport:
    """Run what is not known yet, and add up everything."""
    names = {_name(part): part for part in wanted}
    known, report = kept.known(names), SimulationReport()
    for found in known.values():
        report.add(found)
    if known:
        print(f"{report.schedules.total()} schedules were examined before", flush=True)
    missing = [name for name in names if name not in known]
    for name, found in zip(missing, run_parts([names[name] for name in missing], jobs), strict=True):
        kept.add(name, found)
        report.add(found)
        broken = sorted({one.seed for one in found.failed})
        print(f"{name:32s} {found.cpu_s:6.1f} s of CPU  {f'BROKEN by {broken}' if broken else 'held'}", flush=True)
    return report


def _name(part: Part) -> str:
    first, count, kind = part
    return f"{world_name(kind)} {first} to {first + count - 1}"
