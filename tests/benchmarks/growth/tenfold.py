"""Runs each job at a usual size and at ten times that, and compares the CPU time of each stage.

The gateway, the worker, the console and the commands run in this process, so that no start of Python hides the growth.
The time includes that of SQLite and of the sandbox's site, but not that of a wrapped server. BENCH_JOBS=JSON selects
the jobs whose names have that text.
"""

import asyncio
import gc
import os
import tempfile
from pathlib import Path

from tests.benchmarks.baselines import print_ratio
from tests.benchmarks.growth import database_jobs, history_jobs, text_jobs
from tests.benchmarks.growth.stopwatch import stopwatch
from tests.support.stale_reads import forget_reads

GROWTH_MAX = 15
COMPUTED_MAX = 2


def report(folder):
    print("CPU milliseconds of each stage at ten times the usual size, and how many times as long it takes")
    print("held: the longest CPU time for which the event loop served nobody else")
    asyncio.run(_report(folder))


async def _report(folder):
    ratios = []
    for jobs in (database_jobs.JOBS, text_jobs.JOBS):
        async with _new_home(folder) as watch:
            for name, (size, job) in _selected(jobs):
                await seconds_of(watch, job, size)  # warms up
                usual = await seconds_of(watch, job, size)
                ratios += _print_growth(name, size, usual, await seconds_of(watch, job, 10 * size), watch.held_s)
    for name, (size, job) in _selected(history_jobs.JOBS):
        measured = []
        for count in (size, 10 * size):
            async with _new_home(folder) as watch:
                measured.append(await seconds_of(watch, job, count))
        ratios += _print_growth(name, size, *measured, watch.held_s)
    print("the greatest growth")
    print_ratio("usual size", max(ratios, default=0), at_most=GROWTH_MAX)
    await _report_computed_columns(folder)


async def _report_computed_columns(folder):
    print("an UPDATE of 30 computed columns in 500 rows, until it awaits approval")
    async with _new_home(folder) as watch:
        constants, computed = [
            await seconds_of(watch, database_jobs.update, 500, 30, value) for value in ("'new'", "trim({})")
        ]
    print_ratio("constants", computed["propose"] / constants["propose"], at_most=COMPUTED_MAX)
    print("the same, with its pages, its run and its undo")
    print_ratio("constants", sum(computed.values()) / sum(constants.values()), at_most=COMPUTED_MAX)


def _new_home(folder):
    return stopwatch(Path(tempfile.mkdtemp(dir=folder)))


def _selected(jobs):
    return [(name, job) for name, job in jobs.items() if os.environ.get("BENCH_JOBS", "") in name]


async def seconds_of(watch, job, *arguments):
    """Objects of earlier jobs are kept from the garbage collector, whose full runs would land on any stage."""
    forget_reads(watch.desk)  # or a write would also be compared with the reads of all earlier jobs
    gc.collect()
    gc.freeze()
    await asyncio.sleep(0.03)  # so that the collection does not count as held
    watch.seconds = {}
    watch.held_s = 0
    try:
        await job(watch, *arguments)
    finally:
        gc.unfreeze()
    return watch.seconds


def _print_growth(name, size, usual, tenfold, held_s):
    ratios = {stage: seconds / usual[stage] for stage, seconds in tenfold.items()}
    stages = (f"{stage} {tenfold[stage] * 1000:.0f} (×{ratio:.1f})" for stage, ratio in ratios.items())
    print(f"  {f'{name}: {10 * size:,}':36}{', '.join(stages)}; held {held_s * 1000:.0f}")
    return ratios.values()
