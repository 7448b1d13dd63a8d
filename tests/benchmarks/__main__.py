"""Runs the benchmarks. Each module describes its method, and docs/reference/benchmarks.md has the figures."""

import argparse
import os
import platform
import sqlite3
import sys
import tempfile
import time
import traceback
from functools import partial
from pathlib import Path

from tests.benchmarks import (
    agent_undo,
    approved,
    characters,
    command_line,
    daily,
    database,
    database_batches,
    database_cleanups,
    database_files,
    database_maintenance,
    database_masking,
    database_mysql,
    database_sampling,
    database_setup,
    distance,
    fairness,
    governed,
    history,
    inbox,
    large_registry,
    loops,
    overhead,
    pipelines,
    plans,
    publication,
    rendering,
    resources,
    round_trips,
    scaling,
    serving,
    stale_reads,
    throughput,
    wrapped_call,
    wrapping,
)
from tests.benchmarks.baselines import Unavailable
from tests.benchmarks.growth import beyond_limits, tenfold
from tests.benchmarks.measure import fsync_ms

SECTIONS = {
    "daily": daily.report,
    "approved": approved.report,
    "cli": command_line.report,
    "trips": round_trips.report,
    "inbox": inbox.report,
    "pipelines": pipelines.report,
    "fairness": fairness.report,
    "publication": publication.report,
    "governed": governed.report,
    "plans": plans.report,
    "undo": agent_undo.report,
    "reads": stale_reads.report,
    "growth": tenfold.report,
    "limits": beyond_limits.report,
    "wrapped": wrapped_call.report,
    "database": database.report,
    "characters": characters.report,
    "distance": distance.report,
    "batches": database_batches.report,
    "cleanups": database_cleanups.report,
    "files": database_files.report,
    "maintenance": database_maintenance.report,
    "mysql": partial(database_mysql.report, "mysql"),
    "mariadb": partial(database_mysql.report, "mariadb"),
    "tables": database_setup.report,
    "masking": database_masking.report,
    "sampling": database_sampling.report,
    "sqlite": throughput.on_sqlite,
    "postgresql": throughput.on_postgresql,
    "workers": scaling.report,
    "resources": resources.report,
    "registry": large_registry.views,
    "history": history.report,
    "memory": large_registry.memory,
    "overhead": overhead.report,
    "loops": loops.report,
    "gateway": serving.report,
    "startup": command_line.report_startup,
    "wrapping": wrapping.report,
    "rendering": lambda _: rendering.report(),
}


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks", description=__doc__)
    parser.add_argument("sections", nargs="*", metavar="SECTION", help=f"{', '.join(SECTIONS)} (default: all)")
    names = parser.parse_args().sections or SECTIONS
    if unknown := [name for name in names if name not in SECTIONS]:
        parser.error(f"there is no section {unknown[0]}; choose from {', '.join(SECTIONS)}")
    sys.stdout.reconfigure(line_buffering=True)
    with tempfile.TemporaryDirectory() as folder:
        machine = f"{os.cpu_count()} cores, load {os.getloadavg()[0]:.1f}, fdatasync {fsync_ms(Path(folder)):.2f} ms"
    print(f"{machine}, Python {platform.python_version()}, SQLite {sqlite3.sqlite_version}")
    failed = [name for name in names if not run_section(name)]
    if failed:
        sys.exit(f"\nThese sections failed: {' '.join(failed)}")


def run_section(name):
    """Return whether it ended without an error. The other sections go on, because a whole run takes so long."""
    print(f"\n[{name}]")
    began_s = time.monotonic()
    try:
        with tempfile.TemporaryDirectory() as folder:
            SECTIONS[name](Path(folder))
    except Unavailable as error:
        print(f"  not measured: {error}")
    except Exception:  # noqa: BLE001 (it is printed, and fails the run at its end)
        traceback.print_exc(file=sys.stdout)
        return False
    print(f"  ({time.monotonic() - began_s:.0f} s)")
    return True


if __name__ == "__main__":
    main()
