"""Slow systems on the virtual clock, with the default limits."""

import asyncio
from collections import Counter
from dataclasses import replace
from types import SimpleNamespace

import pytest

import remit
from _remit.progress import filtering_notes, tracking
from execution.core.outcomes import CannotTell
from execution.engine.performer import Performer
from execution.engine.scheduling.slow_systems import LookupTimes
from execution.settings import EngineSettings
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.fault_profiles import scenario_with_outage
from server.simulation.engine.run import Schedule

DEFAULTS = EngineSettings()


class SkippingLoop(asyncio.SelectorEventLoop):
    """Jumps to its next timer instead of waiting for it."""

    now_s = 0.0

    def __init__(self):
        super().__init__()
        self._selector.select = self.skip

    def skip(self, seconds):
        self.now_s += seconds
        return []

    def time(self):
        return self.now_s


def results_of(*checks):
    performer = Performer(ports=None, observe_deadline_s=DEFAULTS.observe_deadline_s)
    with asyncio.Runner(loop_factory=SkippingLoop) as runner:
        results = [runner.run(performer.read(check, SimpleNamespace(root_id="cmd"))) for check in checks]
    return [result.code if isinstance(result, CannotTell) else result for result in results]


async def requests(count, each_s):
    for _ in range(count):
        async with remit.timed_request(60):
            await asyncio.sleep(each_s)
    return "done"


def test_requests_are_limited_one_by_one_and_together_only_by_the_ceiling():
    checks = (requests(500, 3), requests(2, 59), requests(1, 61), requests(700, 3))
    assert results_of(*checks) == ["done", "done", "check_deadline", "too_large_to_preview"]


def test_code_that_reports_nothing_gets_longer_with_each_try():
    assert results_of(*(asyncio.sleep(50, "done") for _ in range(3))) == ["check_deadline", "check_deadline", "done"]


async def test_a_note_is_filtered_and_stays_on_one_line():
    with tracking() as activity, filtering_notes(lambda note: note.replace("hunter2", "***")):
        remit.report_progress("Page 2\n\0hunter2")
        remit.report_progress()
    assert activity.note == "Page 2  ***"


def test_an_old_lookup_is_accepted_only_where_its_repetition_is_as_old():
    times = LookupTimes()
    accepted = [times.accept("blog", "publish", age_s, limit_s=5) for age_s in (1, 9, 10, 40, 1, 9)]
    assert accepted == [True, False, True, False, True, False]


def publication(read_s):
    scenario = scenario_with_outage(None)
    slow = replace(scenario, site=replace(scenario.site, read_s=read_s), workers=2, faults_until_s=900.0)
    schedule = Schedule(SimulationDatabase(), slow)
    result = schedule.run()
    assert result.violations == ()
    return result.endings, Counter((effect.system, effect.operation) for effect in schedule.world.log.effects)


@pytest.mark.parametrize("read_s", [3.0, 9.0])
def test_a_slow_site_gets_the_same_effects_as_a_fast_one(read_s):
    assert publication(read_s) == (("SUCCESS completed",), publication(0.0)[1])
