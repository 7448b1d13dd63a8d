"""Throttling: a rate limit slows all requests to its system, and a slow system does not delay others."""

import asyncio
from dataclasses import replace
from pathlib import Path
from typing import cast

import pytest

from execution.core.command import StepContext
from execution.core.definition import Action
from execution.core.outcomes import CannotTell, FailureClass, LookupResult, Refused
from execution.core.quiescence import Bounds
from execution.core.states import State, Verdict
from execution.engine.orchestrator import run_saga
from execution.engine.performer import Performer
from execution.engine.scheduling.throttle import Throttle, ThrottleRules
from execution.ports import Ports
from server.simulation.sandbox import github
from server.simulation.sandbox.faults import FaultKind
from tests.support.operators import ruled
from tests.system.integration.world import World, eventually, proposal, world_at

BUSY = {"status": 429, "headers": {"Retry-After": "40"}}
PULLS, LIMITED_AT = 5, 3
SITE, DRAFT = "wordpress/blog", "CREATE_WORDPRESS_DRAFT"


@pytest.mark.behaviour("incident.89")
@pytest.mark.behaviour("pace.shared")
async def test_rate_limit_delays_other_commands_without_using_their_attempts(
    world: World,
) -> None:
    world.arm("POST /wp-json/wp/v2/posts", FaultKind.STATUS_BEFORE, **BUSY)
    first = await world.accepted(proposal(article="article-1", slug="one"))
    await world.turn(first)
    second = await world.accepted(proposal(article="article-2", slug="two"))
    refused_at = world.clock.now_ms()
    await world.turn(second)
    draft = await world.step(second, "CREATE_WORDPRESS_DRAFT")
    assert (draft.state, draft.attempt_count) == (State.AUTHORIZED, 0)
    assert not world.reality().posts
    due = (await world.saga(second)).root.next_check_at_ms
    assert due is not None
    assert due >= refused_at + 39_000
    for command_id in (first, second):
        assert (await world.settle(command_id)).state == "AWAITING_APPROVAL"
    assert len(world.reality().posts) == 2


async def test_rate_limit_is_shared_with_other_workers(world: World) -> None:
    world.arm("POST /wp-json/wp/v2/posts", FaultKind.STATUS_BEFORE, **BUSY)
    first = await world.accepted(proposal(article="article-1", slug="one"))
    await world.turn(first)
    await world.first.worker.sweep()
    async with world.another() as second:
        await second.worker.sweep()
        other = await world.accepted(proposal(article="article-2", slug="two"))
        await world.turn(other, second)
        draft = await world.step(other, "CREATE_WORDPRESS_DRAFT")
        assert (draft.state, draft.attempt_count) == (State.AUTHORIZED, 0)


@pytest.mark.behaviour("incident.12")
async def test_rate_limit_and_restart_leave_one_pull_request_per_command(tmp_path: Path) -> None:
    """Some are made, the next is refused for load, and the process that knew it is gone."""
    async with world_at(tmp_path, archive=True, pull_request=True) as world:
        names = [f"article-{number}" for number in range(PULLS)]
        commands = [await world.accepted(proposal(article=name, slug=name)) for name in names]
        for command_id in commands[:LIMITED_AT]:
            assert (await world.settle(command_id)).state == "AWAITING_APPROVAL"
        limit = {"status": 403, "headers": {"Retry-After": "40"}}
        world.arm(f"POST /github/repos/{github.OWNER}/{github.REPO}/pulls", FaultKind.STATUS_BEFORE, **limit)
        await world.turn(commands[LIMITED_AT])
        assert heads(world) == [f"remit/blog/{name}/v1" for name in names[:LIMITED_AT]]
        async with world.another() as second:
            for command_id in commands[LIMITED_AT:]:
                assert (await world.settle(command_id, second)).state == "AWAITING_APPROVAL"
        assert heads(world) == [f"remit/blog/{name}/v1" for name in names]


def heads(world: World) -> list[str]:
    """The branches that ask to be merged, by the order in which they did."""
    pulls = cast("list[dict[str, str]]", world.sandbox.effects()["pulls"])
    return [pull["head"] for pull in pulls]


async def sent_away(world: World, pace: Throttle, command_id: str) -> None:
    """It waits for a turn that somebody else has, and then the site takes nothing for an hour."""
    assert pace.try_acquire(SITE)
    driving = asyncio.create_task(run_saga(world.first.worker.env, command_id))

    async def waits() -> bool:
        return pace._system_state(SITE).queued > 0

    await eventually(waits, "it waits for a turn")
    pace.record_result(SITE, Refused(failure=FailureClass.TRANSIENT, code="rate_limited", retry_after_s=3600.0))
    pace.release(SITE)
    await driving


@pytest.fixture
def narrow(world: World) -> Throttle:
    """One exchange at a time, and one may wait."""
    pace = Throttle(world.clock, common=ThrottleRules(concurrent=1, waiting=1, silent=1_000))
    world.first.worker.env = replace(world.first.worker.env, pace=pace)
    return pace


async def test_command_waiting_for_a_rate_limited_system_can_be_cancelled(world: World, narrow: Throttle) -> None:
    command_id = await world.accepted()
    await sent_away(world, narrow, command_id)
    await world.operations.cancel(command_id, operator="operator:olivia", reason="not now")
    view = await world.settle(command_id)
    assert (view.state, view.ending, world.passage.sent) == ("FAILED", "cancelled", [])


class Blind(Performer):
    """Reads that are not answered."""

    async def observe(self, action: Action[Ports], context: StepContext) -> LookupResult | None:
        return CannotTell(code="no_answer_in_time")


async def test_waiting_for_a_rate_limited_system_does_not_count_as_a_lookup(world: World, narrow: Throttle) -> None:
    command_id, env = await world.accepted(), world.first.worker.env
    world.arm("POST /wp-json/wp/v2/posts", FaultKind.DROP_AFTER)
    blind = Blind(ports=env.performer.ports, observe_deadline_s=env.performer.observe_deadline_s)
    world.first.worker.env = replace(env, performer=blind)
    await world.turn(command_id)
    looks = (await world.step(command_id, DRAFT)).look_count
    world.clock.move_on(60)
    await sent_away(world, narrow, command_id)
    assert (await world.step(command_id, DRAFT)).look_count == looks
    due = (await world.saga(command_id)).root.next_check_at_ms
    assert due is not None
    assert due > world.clock.now_ms() + 3_500_000


async def test_ruling_is_applied_after_the_rate_limit_ends(tmp_path: Path) -> None:
    async with world_at(tmp_path, bounds=Bounds()) as world:
        command_id, pace = await world.accepted(), world.first.worker.env.pace
        world.arm("POST /wp-json/wp/v2/posts", FaultKind.DROP_BEFORE)
        assert (await world.settle(command_id)).state == "NEEDS_REVIEW"
        world.clock.move_on(3600)
        pace.record_result(SITE, Refused(failure=FailureClass.TRANSIENT, code="rate_limited", retry_after_s=600.0))
        review = await world.review(command_id)
        known = ruled(review, Verdict.ABSENT, "olivia", "nothing is there", world.clock.now_ms())
        await world.operations.request_ruling(review.review_id, **known)
        await world.turn(command_id)
        due = (await world.saga(command_id)).root.next_check_at_ms
        assert due is not None
        assert due >= world.clock.now_ms() + 500_000
        world.clock.move_on(601)
        assert (await world.settle(command_id)).state == "AWAITING_APPROVAL"
