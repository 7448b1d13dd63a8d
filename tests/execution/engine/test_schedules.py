"""Scheduled publications: never early, limited lateness, and spacing of a backlog."""

import asyncio
import json
from collections.abc import AsyncIterator
from dataclasses import replace
from datetime import datetime
from pathlib import Path

import pytest

from execution.articles.settings import SiteRules
from execution.core.states import Verdict
from execution.proposal import IntakeRefused, Proposal
from tests.support.engine.proposals import at, scheduled
from tests.system.integration.passage import PUBLISH
from tests.system.integration.world import PROPOSER, SETTINGS, World, proposal, world_at

HOUR_S = 3600
SPACING_S = 300.0


@pytest.fixture
async def spaced(tmp_path: Path) -> AsyncIterator[World]:
    async with world_at(tmp_path, settings=replace(SETTINGS, spacing_s={"blog": SPACING_S})) as made:
        yield made


@pytest.mark.behaviour("incident.59")
@pytest.mark.behaviour("incident.60")
async def test_scheduled_article_is_published_once_and_not_early(world: World) -> None:
    command_id = await scheduled(world, at(world, HOUR_S))
    for _ in range(3):
        world.clock.move_on(HOUR_S / 4)
        await world.turn(command_id)
        assert world.reality().live == []
    world.clock.move_on(HOUR_S / 4)
    view = await world.settle(command_id)
    assert (view.state, view.live, world.passage.sent.count(PUBLISH)) == ("SUCCESS", True, 1)
    post = world.reality().live[0]
    assert post["status"] == "publish"  # the site was never given a date to come


async def test_schedule_is_reported_in_utc_and_the_site_time_zone(tmp_path: Path) -> None:
    async with world_at(tmp_path) as world:
        local = SiteRules(url=world.sandbox.url + "/{slug}/", timezone="Asia/Kathmandu")
        rules = replace(world.publish, sites={**world.publish.sites, "blog": local})
        world.publish = rules
        async with world.another() as other:
            offered = proposal(publish_at=at(world, HOUR_S))
            command_id = (await other.intake.propose(offered, PROPOSER)).command_id
            assert (await world.settle(command_id, other)).state == "AWAITING_APPROVAL"
        view = await world.view(command_id)
        assert view.publish_at_ms == int(datetime.fromisoformat(offered.arguments["publish_at"]).timestamp() * 1000)
        assert view.publish_at_local is not None
        assert view.publish_at_local.endswith("+05:45[Asia/Kathmandu]")
        _, approval = await world.operations.pending(command_id)
        assert json.loads(approval.subject)["publish_at_local"] == view.publish_at_local


async def test_schedule_in_the_past_or_beyond_the_grant_is_refused_except_on_replay(world: World) -> None:
    async def refusal(offered: Proposal) -> IntakeRefused:
        with pytest.raises(IntakeRefused) as caught:
            await world.propose(offered)
        return caught.value

    past = await refusal(proposal(publish_at=at(world, -2 * HOUR_S)))
    assert (past.code, past.field) == ("schedule_missed", "publish_at")
    assert (await refusal(proposal(publish_at=at(world, 48 * HOUR_S)))).code == "schedule_beyond_grant"
    offered = proposal(publish_at=at(world, HOUR_S))
    command_id = await world.accepted(offered)
    world.clock.move_on(5 * HOUR_S)
    assert (await world.propose(offered)).command_id == command_id


async def test_missed_schedule_opens_a_review_and_publishes_once_after_a_ruling(world: World) -> None:
    command_id = await scheduled(world, at(world, HOUR_S))
    world.clock.move_on(3 * HOUR_S)
    view = await world.settle(command_id)
    assert (view.state, [(r.kind, r.step) for r in view.reviews]) == (
        "NEEDS_REVIEW",
        [("STUCK", "PUBLISH_WORDPRESS_POST")],
    )
    assert world.reality().live == []
    view = await world.rule(command_id, Verdict.CONTINUE)
    assert (view.live, world.passage.sent.count(PUBLISH)) == (True, 1)


async def test_approval_stays_valid_until_the_scheduled_time(tmp_path: Path) -> None:
    async with world_at(tmp_path, approval_ttl_s=600.0) as world:
        command_id = await scheduled(world, at(world, 2 * HOUR_S))
        world.clock.move_on(2 * HOUR_S + 1)
        assert (await world.settle(command_id)).live
        facts = await world.facts(command_id)
        assert facts.count("APPROVAL_REQUESTED") == 1


@pytest.mark.behaviour("incident.42")
@pytest.mark.behaviour("schedule.spaced")
async def test_backlog_after_downtime_is_spaced_out_across_workers(spaced: World) -> None:
    due = at(spaced, HOUR_S)
    ids = [await scheduled(spaced, due, f"article-{n}") for n in range(4)]
    spaced.clock.move_on(HOUR_S + 600)
    lives: list[int] = []
    async with spaced.another() as second:
        for _ in range(8):
            await asyncio.gather(
                *(spaced.turn(c, process) for c, process in zip(ids, (spaced.first, second) * 2, strict=True))
            )
            lives.append(len(spaced.reality().live))
            spaced.clock.move_on(SPACING_S / 2 + 1)
    assert lives == [1, 1, 2, 2, 3, 3, 4, 4]
    times = [(await spaced.step(c, "PUBLISH_WORDPRESS_POST")).last_attempt_at_ms or 0 for c in ids]
    gaps = [later - earlier for earlier, later in zip(sorted(times), sorted(times)[1:], strict=False)]
    assert all(gap >= SPACING_S * 1000 for gap in gaps), gaps
    assert [(await spaced.settle(c)).state for c in ids] == ["SUCCESS"] * 4
    assert spaced.passage.sent.count(PUBLISH) == 4


async def test_backlog_is_spaced_out_after_a_freeze_is_lifted(spaced: World) -> None:
    due = at(spaced, HOUR_S)
    ids = [await scheduled(spaced, due, f"article-{n}") for n in range(3)]
    await spaced.restrict("freeze:site:blog")
    spaced.clock.move_on(HOUR_S + 60)
    for command_id in ids:
        await spaced.turn(command_id)
    await spaced.lift("freeze:site:blog")
    spaced.clock.move_on(10)
    for _ in range(3):
        for command_id in ids:
            await spaced.turn(command_id)
    assert len(spaced.reality().live) == 1
    waiting = [await spaced.view(command_id) for command_id in ids]
    assert sorted(view.state for view in waiting) == ["SCHEDULED", "SCHEDULED", "SUCCESS"]
    spaced.clock.move_on(SPACING_S)
    assert [(await spaced.settle(command_id)).done for command_id in ids].count(True) >= 2


async def test_spacing_does_not_delay_other_sites_or_unscheduled_publications(spaced: World) -> None:
    first = await scheduled(spaced, at(spaced, HOUR_S), "article-1")
    elsewhere = await scheduled(spaced, at(spaced, HOUR_S), "article-2", site="shop")
    spaced.clock.move_on(HOUR_S + 1)
    assert (await spaced.settle(first)).live
    unscheduled = await spaced.published(proposal(article="article-3", slug="article-3"))
    assert (await spaced.settle(elsewhere)).live
    assert (await spaced.view(unscheduled)).live


async def test_publication_spaced_past_its_lateness_limit_goes_to_review(spaced: World) -> None:
    due = at(spaced, HOUR_S)
    ids = [await scheduled(spaced, due, f"article-{n}") for n in range(2)]
    spaced.clock.move_on(2 * HOUR_S - 60)
    for command_id in ids:
        await spaced.turn(command_id)
    assert len(spaced.reality().live) == 1
    spaced.clock.move_on(SPACING_S)
    states = sorted([(await spaced.settle(command_id)).state for command_id in ids])
    assert states == ["NEEDS_REVIEW", "SUCCESS"]


async def test_schedule_missed_just_before_the_fence_goes_to_review(world: World) -> None:
    command_id = await scheduled(world, at(world, HOUR_S))

    async def waits() -> None:
        world.clock.move_on(5 * HOUR_S)

    world.passage.before_fence[PUBLISH] = waits
    world.clock.move_on(HOUR_S + 1)
    view = await world.settle(command_id)
    assert (view.state, view.live, [asked.kind for asked in view.reviews]) == ("NEEDS_REVIEW", False, ["STUCK"])
    assert PUBLISH not in world.passage.sent
