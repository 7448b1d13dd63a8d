"""Schedules beyond the grant, which the approval authorizes."""

import json
from dataclasses import replace

import pytest

from execution.admin.operations import OperationRefused
from execution.admission import schedules
from execution.audit import ReviewOpener
from execution.audit.schedules import ScheduleCheck
from execution.core.states import Verdict
from execution.engine.observer import Observer
from execution.policy.schedules import approved_until_ms
from execution.proposal import IntakeRefused
from execution.text.timestamps import parse_instant
from tests.support.engine.proposals import at
from tests.support.operators import Known
from tests.system.integration.passage import PUBLISH
from tests.system.integration.world import INSTALLATION, PROPOSER, person, proposal

DAY_S = 86_400
SEVEN_WEEKS_S = 49 * DAY_S


def writer(world, **limits):
    now_s = world.clock.now_ms() // 1000
    return replace(PROPOSER, grant_until_s=now_s + 4 * DAY_S, schedule_until_s=now_s + 366 * DAY_S, **limits)


async def scheduled(world, ahead_s=SEVEN_WEEKS_S, **arguments):
    command_id = await world.until_approval(proposal(publish_at=at(world, ahead_s), **arguments), writer(world))
    await world.approve(command_id)
    assert (await world.settle(command_id)).state == "SCHEDULED"
    return command_id


async def refusal(world, offered, **limits):
    with pytest.raises(IntakeRefused) as refused:
        await world.propose(offered, writer(world, **limits))
    return refused.value.code


async def daily_check(world, command_id, approvers=None):
    env = world.first.worker.env
    await ScheduleCheck(
        catalog=env.catalog,
        observer=Observer(performer=env.performer, clock=env.clock, pace=env.pace, installation=INSTALLATION),
        approvers=env.approvers if approvers is None else approvers,
        files=ReviewOpener(store=env.store, clock=env.clock, ids=env.ids, actor="audit"),
    ).run("acme")
    return [review.cause for review in (await world.saga(command_id)).reviews if review.closed_at_ms is None]


async def test_an_article_is_published_and_announced_a_year_after_its_approval(world):
    command_id = await scheduled(world, 365 * DAY_S, notify=["team"])
    subject = json.loads((await world.saga(command_id)).approvals[0].subject)
    assert parse_instant(subject["authorized_until"]) > parse_instant(subject["publish_at"])
    world.clock.move_on(364 * DAY_S)
    assert await daily_check(world, command_id) == []
    assert ((await world.settle(command_id)).state, world.reality().live) == ("SCHEDULED", [])
    world.clock.move_on(DAY_S)
    view = await world.settle(command_id)
    assert (view.state, view.live, view.reviews, world.passage.sent.count(PUBLISH)) == ("SUCCESS", True, (), 1)
    assert (await world.step(command_id, "SEND_NOTIFICATION")).state == "SUCCESS"


async def test_schedule_beyond_the_maximum_lead_time_is_refused(world):
    assert await refusal(world, proposal(publish_at=at(world, 367 * DAY_S))) == "schedule_beyond_grant"


async def test_scheduled_publication_must_be_approved_before_the_grant_expires(world):
    command_id = await world.until_approval(proposal(publish_at=at(world, SEVEN_WEEKS_S)), writer(world))
    world.clock.move_on(4 * DAY_S + 1)
    with pytest.raises(OperationRefused) as refused:
        await world.approve(command_id)
    assert refused.value.code == "approval_expired"
    view = await world.settle(command_id)
    assert (view.state, view.reviews, world.reality().live) == ("COMPENSATED", (), [])


@pytest.mark.parametrize("scope", ["revoked:agent:agent:writer", "revoked:decision:dec_1", "freeze:all"])
async def test_revocations_and_freezes_stop_a_scheduled_publication(world, scope):
    command_id = await scheduled(world)
    await world.restrict(scope)
    world.clock.move_on(SEVEN_WEEKS_S)
    await world.turn(command_id)
    assert "fence_refused" in [fact.lower() for fact in await world.facts(command_id)]
    assert world.reality().live == []


async def test_grant_is_extended_only_to_the_schedule_that_the_approver_signed(world):
    saga = await world.saga(await scheduled(world))
    params = json.loads(saga.root.params)
    assert approved_until_ms(saga, Known()) == params["schedule"]["until_ms"]
    assert approved_until_ms(saga, {}) == 0
    params["schedule"]["until_ms"] += DAY_S * 1000
    assert approved_until_ms(replace(saga, root=replace(saga.root, params=json.dumps(params))), Known()) == 0


async def test_a_missed_date_needs_a_ruling_and_an_approval_but_no_new_token(world):
    command_id = await scheduled(world)
    world.clock.move_on(SEVEN_WEEKS_S + DAY_S)
    await world.settle(command_id)
    assert (await world.rule(command_id, Verdict.CONTINUE)).state == "AWAITING_APPROVAL"
    await world.approve(command_id)
    assert (await world.settle(command_id)).live


async def test_approved_schedules_have_their_own_quota(world, monkeypatch):
    await scheduled(world)
    await world.propose(proposal(article="b", slug="b"), writer(world, max_open_commands=1))
    assert await refusal(world, proposal(article="c", slug="c"), max_open_commands=1) == "too_many_open_commands"
    monkeypatch.setattr(schedules, "SCHEDULES_MAX", 1)
    assert await refusal(world, proposal(article="c", slug="c", publish_at=at(world, DAY_S))) == "too_many_schedules"


@pytest.mark.parametrize("same_time", [True, False])
async def test_later_version_replaces_a_scheduled_one_only_when_explicitly_requested(world, same_time):
    command_id = await scheduled(world)
    assert await refusal(world, proposal(version=2)) == "would_cancel_schedule"
    publish_at = json.loads((await world.saga(command_id)).root.params)["arguments"]["publish_at"]
    arguments = {"publish_at": publish_at} if same_time else {"replace_scheduled": True}
    await world.propose(proposal(version=2, **arguments), writer(world))
    assert (await world.settle(command_id)).state == "COMPENSATED"


async def test_the_daily_check_reports_a_deleted_draft_once(world):
    command_id = await scheduled(world)
    draft = await world.step(command_id, "CREATE_WORDPRESS_DRAFT")
    await person(world.sandbox.url, draft.external_resource_id, None, "DELETE")
    assert await daily_check(world, command_id) == ["schedule_target_changed"]
    await world.rule(command_id, Verdict.CONTINUE)
    assert await daily_check(world, command_id) == []


async def test_the_daily_check_reports_a_removed_approver_and_another_can_approve(world):
    command_id = await scheduled(world)
    world.clock.move_on(20 * DAY_S)
    assert await daily_check(world, command_id, approvers={}) == ["schedule_approval_invalid"]
    await world.operations.unapprove(command_id, operator="operator:olivia", reason="she has left")
    await world.rule(command_id, Verdict.CONTINUE)
    await world.approve(command_id, "operator:pat")
    world.clock.move_on(29 * DAY_S)
    assert (await world.settle(command_id)).live


async def test_a_policy_change_is_reported_early_and_can_be_authorized_then(world):
    command_id = await scheduled(world)
    world.clock.move_on(20 * DAY_S)
    world.publish = replace(world.publish, policy_version="2")
    async with world.another() as world.first:
        assert await daily_check(world, command_id) == ["schedule_policy_changed"]
        await world.reauthorize(command_id, lasting_s=30 * DAY_S)
        await world.rule(command_id, Verdict.CONTINUE)
        await world.approve(command_id)
        world.clock.move_on(29 * DAY_S)
        assert (await world.settle(command_id)).live
