"""Wraps the server of one seed in a new home, runs its trials, and reports the violations."""

import tempfile
from dataclasses import dataclass
from pathlib import Path
from random import Random

from tests.crash.power import scratch
from tests.server.wrapping.conftest import WrapDesk
from tests.simulation.servers.invariants import Violation, violations
from tests.simulation.servers.machine import Clock, simulated
from tests.simulation.servers.server import Server
from tests.simulation.servers.session import open_session, set_up
from tests.simulation.servers.trial import TrialRunner

TRIALS = 4


@dataclass(frozen=True)
class Report:
    seed: int
    habits: list[str]
    violations: list[Violation]

    def __str__(self):
        lines = [f"seed {self.seed}, habits: {', '.join(self.habits) or 'none'}"]
        lines += [f"  {each.invariant}: {each.problem} ({each.job})" for each in self.violations]
        lines.append(f"  repeat with: python -m tests.simulation.servers --seed {self.seed}")
        return "\n".join(lines)


def examine(seed, log=lambda _: None):
    """`log` gets every call, page and status."""
    clock = Clock()
    server = Server(seed, clock.now_s)
    with simulated(server, clock), tempfile.TemporaryDirectory(prefix="remit-server-", dir=scratch()) as folder:
        desk = WrapDesk(Path(folder) / "home")
        set_up(desk, server)
        found = clock.run(_run_trials(seed, server, desk, clock, log))
    return Report(seed, sorted(server.habits), found)


async def _run_trials(seed, server, desk, clock, log):
    found = []
    async with open_session(desk, log) as session:
        for number in range(1, TRIALS + 1):
            log(f"\n===== Trial {number}")
            rng = Random(f"{seed}:{number}")
            trial = await TrialRunner(rng, server, session, clock, is_last=number == TRIALS).run()
            for violation in violations(trial):
                log(f"VIOLATED: {violation.invariant}: {violation.problem}")
                found.append(violation)
    return found
