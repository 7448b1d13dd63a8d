"""Outages and crash loops on the virtual clock, with the default retry settings and no operator."""

import asyncio
import os
from collections import Counter
from dataclasses import replace
from functools import cache
from itertools import pairwise

import pytest

from execution.core.states import State
from execution.engine import orchestrator
from execution.engine.scheduling.throttle import ThrottleRules
from server.simulation.engine.actors import SimulatedActors
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.fault_profiles import scenario_with_outage
from server.simulation.engine.loop import current_process
from server.simulation.engine.network import OUTAGE_ERRORS, Outage, SimulatedNetwork
from server.simulation.engine.run import Schedule
from server.simulation.engine.scenario import ApprovalBehaviour
from tests.support.sampling import sampled

HOUR_S = 3_600.0
MATRIX_S = float(os.environ.get("OUTAGE_HOURS", "0.25")) * HOUR_S
"""The whole matrix takes minutes with OUTAGE_HOURS=6. A quarter of an hour already outlasts every attempt limit."""
COMPLETED = "SUCCESS completed"


def effects(schedule):
    return Counter((effect.system, effect.operation) for effect in schedule.world.log.effects)


@cache
def undisturbed(answer):
    """Return the step that makes each exchange of a run without faults, and that run's effects."""
    schedule, steps = Schedule(SimulationDatabase(), replace(scenario_with_outage(None), answer=answer)), []

    def record(wire, *, write):
        rows = [row for row in schedule.witness.rows.values() if not row.is_root]
        steps.append(next(row.command_type for row in rows if row.state in (State.DISPATCHING, State.RUNNING)))

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(SimulatedNetwork, "outage_error", record)
        assert schedule.run().violations == ()
    return steps, effects(schedule)


def unhealed(outages, answer=ApprovalBehaviour.APPROVE):
    """Run each outage and return the steps at which the ending or the effects differ from an undisturbed run."""
    (steps, expected), bench, found = undisturbed(answer), SimulationDatabase(), set()
    ending = COMPLETED if answer is ApprovalBehaviour.APPROVE else "COMPENSATED rejected"
    for outage in outages:
        schedule = Schedule(bench, replace(scenario_with_outage(outage), answer=answer))
        result = schedule.run()
        assert result.violations == (), outage
        assert any(wire.down_until_s for wire in schedule.world.wires), outage
        if (result.endings, effects(schedule)) != ((ending,), expected):
            found.add(steps[outage.at_exchange])
    return found


def unknowable(error):
    """A webhook receiver cannot be asked whether it processed a request that got a 5xx response."""
    return {"SEND_WEBHOOK"} if error.startswith("http_5") else set()


@pytest.mark.slow
@pytest.mark.parametrize("error", [error for error in OUTAGE_ERRORS if error != "http_502"])
@pytest.mark.behaviour("outage.heals")
def test_an_outage_at_each_step_ends_in_success_with_one_effect(error):
    """The next test covers HTTP 502."""
    steps, _ = undisturbed(ApprovalBehaviour.APPROVE)
    outages = [Outage(at_exchange=steps.index(step), error=error, seconds=MATRIX_S) for step in dict.fromkeys(steps)]
    assert unhealed(outages) == unknowable(error)


@pytest.mark.slow
def test_an_outage_may_begin_at_any_read_connect_or_send():
    steps, _ = undisturbed(ApprovalBehaviour.APPROVE)
    every = range(len(steps))
    numbers = sampled([number for number in every if number % 3 == 0 or steps[number] == "SEND_WEBHOOK"], full=every)
    outages = [Outage(at_exchange=number, error="http_502", seconds=120.0) for number in numbers]
    assert unhealed(outages) == unknowable("http_502")


@pytest.mark.slow
def test_an_approved_article_is_published_after_a_six_hour_outage():
    pivot = undisturbed(ApprovalBehaviour.APPROVE)[0].index("PUBLISH_WORDPRESS_POST")
    assert unhealed([Outage(at_exchange=pivot, error="connect_failed", seconds=6 * HOUR_S)]) == set()


def test_compensations_wait_for_an_outage_to_end():
    steps, _ = undisturbed(ApprovalBehaviour.REJECT)
    compensations = sorted(set(steps) - set(undisturbed(ApprovalBehaviour.APPROVE)[0]))
    outages = [Outage(at_exchange=steps.index(step), error="http_503", seconds=900.0) for step in compensations]
    assert outages
    assert unhealed(outages, ApprovalBehaviour.REJECT) == set()


def many_articles(monkeypatch, titles, outage=None):
    """Return a schedule that proposes one article per title, all at once."""
    proposal = SimulatedActors._proposal

    def distinct(actors, offer):
        made = proposal(actors, offer)
        return replace(made, object_id=offer.title, arguments={**made.arguments, "slug": offer.title})

    monkeypatch.setattr(SimulatedActors, "_proposal", distinct)
    scenario = replace(scenario_with_outage(outage), edge=None, monitoring=None, pulls=False, table=None, relay=None)
    offers = tuple(replace(scenario.offers[0], title=title, image=False) for title in titles)
    return Schedule(SimulationDatabase(), replace(scenario, offers=offers))


def test_a_backlog_sends_one_probe_at_a_time_and_drains_gradually(monkeypatch):
    titles = [f"article-{number}" for number in range(20)]
    schedule = many_articles(monkeypatch, titles, Outage(at_exchange=0, error="http_503", seconds=900.0))
    assert schedule.run().endings == (COMPLETED,) * 20
    assert effects(schedule)["wordpress", "publish"] == 20
    times, back_s = [at_s for at_s, _ in schedule.world.log.exchanges], schedule.world.site.wire.down_until_s
    resumed_s = next(at_s for at_s in times if at_s >= back_s)
    gaps = [later - earlier for earlier, later in pairwise(at_s for at_s in times if 200 < at_s <= resumed_s)]
    assert 45 < min(gaps) <= max(gaps) < 60
    assert sum(resumed_s <= at_s < resumed_s + 0.2 for at_s in times) < ThrottleRules().concurrent


@pytest.mark.slow
@pytest.mark.parametrize("isolation", [True, False])
def test_only_the_command_that_crashes_workers_is_quarantined(monkeypatch, isolation):
    """Without isolation the same schedule quarantines healthy commands, which shows that it exercises the fault."""
    schedule = many_articles(monkeypatch, ["poison", *(f"article-{number}" for number in range(20))])
    dispatch = orchestrator.dispatch

    async def crashing(drive, action):
        await asyncio.sleep(0.5)
        if drive.saga.root.object_id == "poison":
            schedule.fleet.kill(next(m for m in schedule.fleet.members.values() if m.process is current_process()), 40)
        await asyncio.sleep(0.5)
        return await dispatch(drive, action)

    monkeypatch.setattr(orchestrator, "dispatch", crashing)
    if not isolation:
        monkeypatch.setattr(orchestrator, "is_crash_suspect", lambda saga, claims_max: False)
    schedule.run()
    quarantined = {row.object_id for row in schedule.witness.rows.values() if row.state is State.NEEDS_REVIEW}
    if isolation:
        assert (quarantined, effects(schedule)["wordpress", "publish"]) == ({"poison"}, 20)
    else:
        assert quarantined > {"poison"}
