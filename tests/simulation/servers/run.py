"""Wraps the server of one seed in a new home, runs its trials, and reports the violations."""

import tempfile
from dataclasses import dataclass
from pathlib import Path
from random import Random

from tests.faults.crash.power import scratch
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.simulation.servers.invariants import Violation, violations
from tests.simulation.servers.machine import Clock, simulated
from tests.simulation.servers.server import Server
from tests.simulation.servers.session import open_session, set_up
from tests.simulation.servers.trial import TrialRunner

NUMBERS = (1, 2, 3, 4)
"""The trials on each server."""


@dataclass(frozen=True)
class Report:
    """`transcripts` has the calls, pages and statuses of each trial."""

    seed: int
    habits: list[str]
    violations: list[Violation]
    transcripts: list[str]

    def __str__(self):
        lines = [f"seed {self.seed}, habits: {', '.join(self.habits) or 'none'}"]
        lines += [f"  {each.invariant}: {each.problem} ({each.job})" for each in self.violations]
        lines.append(f"  repeat with: python -m tests.simulation.servers --seed {self.seed}")
        return "\n".join(lines)


def draw_trial(seed, number, server):
    """A trial depends only on the seed and its number, so it can be run without the earlier ones."""
    return TrialRunner(Random(f"{seed}:{number}"), server, is_last=number == NUMBERS[-1])


def examine(seed, numbers=NUMBERS):
    clock = Clock()
    server = Server(seed, clock.now_s)
    report = Report(seed, sorted(server.habits), [], [])
    with simulated(server, clock), tempfile.TemporaryDirectory(prefix="remit-server-", dir=scratch()) as folder:
        desk = WrapDesk(Path(folder) / "home")
        set_up(desk, server)
        clock.run(_run_trials(report, numbers, server, desk, clock))
    return report


async def _run_trials(report, numbers, server, desk, clock):
    async with open_session(desk, clock) as session:
        for number in numbers:
            session.lines = [f"===== Seed {report.seed}, trial {number}"]
            trial = await draw_trial(report.seed, number, server).run(session)
            for violation in violations(trial):
                session.log(f"VIOLATED: {violation.invariant}: {violation.problem}")
                report.violations.append(violation)
            report.transcripts.append("\n".join(session.lines))
