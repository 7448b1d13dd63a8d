"""Outages and misleading error responses, through the real adapters and with the default engine settings."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from execution.core.outcomes import FailureClass, Refused
from execution.core.states import State, Verdict
from execution.engine.after_restore import mark_all_outcomes_unknown
from execution.engine.orchestrator import run_saga
from execution.engine.performer import Performer
from execution.engine.scheduling.throttle import Throttle
from execution.settings import EngineSettings
from server.jobs.alerts.outages import outage_alerts
from server.simulation.sandbox import wire
from server.simulation.sandbox.faults import FaultKind
from tests.support.engine.reviews import rulings
from tests.support.operators import ruled
from tests.system.integration.passage import CREATE, PUBLISH
from tests.system.integration.world import proposal, world_at

POSTS = "POST /wp-json/wp/v2/posts"
DRAFT = "CREATE_WORDPRESS_DRAFT"
FORBIDDEN = {"status": 403, "body": json.dumps({"code": "rest_forbidden", "message": "", "data": {"status": 403}})}
LOGGED_OUT = {"status": 401, "body": json.dumps({"code": "rest_not_logged_in", "message": "", "data": {"status": 401}})}


@pytest.fixture
async def world(tmp_path):
    async with world_at(tmp_path, settings=EngineSettings(), archive=True) as made:
        made.first.worker.env = replace(made.first.worker.env, pace=Throttle(made.clock))
        yield made


async def hours_pass(world, *command_ids, tries=15):
    for _ in range(tries):
        world.clock.move_on(1_200)
        for command_id in command_ids:
            await run_saga(world.first.worker.env, command_id)


def site_down(world, **response):
    world.arm("GET /wp-json", FaultKind.STATUS_BEFORE, left=0, **response)


def statuses(world):
    return [post["status"] for post in world.reality().posts.values()]


async def test_the_archive_names_a_server_without_keep_alive_and_continues_once_that_is_fixed(world, monkeypatch):
    encode_head = wire._encode_response_head

    def without_keep_alive(response, length):
        return encode_head(replace(response, headers={**response.headers, "Connection": "close"}), length)

    with monkeypatch.context() as patch:
        patch.setattr(wire, "_encode_response_head", without_keep_alive)
        command_id = await world.accepted()
        await hours_pass(world, command_id, tries=2)
        assert "keep-alive" in (await world.view(command_id)).waiting_for.advice
    await hours_pass(world, command_id, tries=2)
    assert (await world.view(command_id)).state == "AWAITING_APPROVAL"


async def test_status_names_the_system_the_start_of_the_outage_and_the_next_try(world):
    probing = await world.accepted()
    site_down(world)
    before_ms = world.clock.now_ms()
    await world.turn(probing)
    after_ms = world.clock.now_ms()
    assert (await world.view(probing)).next_action == "wait"
    await hours_pass(world, probing)
    held_back = await world.accepted(proposal(article="other", slug="other"))
    await world.turn(held_back)
    for command_id in (held_back, probing):
        view = await world.view(command_id)
        assert (view.waiting_for.system, view.answers.human) == ("wordpress/blog", None)
        assert 0 < view.waiting_for.next_try_ms - world.clock.now_ms() < 60_000
        assert view.waiting_for.what in view.say_to_user
    assert before_ms <= view.waiting_for.since_ms <= after_ms
    assert view.next_action == "tell_user"
    world.sandbox.faults.clear()
    for command_id in (held_back, probing):
        view = await world.settle(command_id)
        assert (view.state, view.waiting_for.system, view.error_code) == ("AWAITING_APPROVAL", None, None)


async def test_operators_get_one_alert_per_outage(world):
    async def alerts():
        found = await outage_alerts(world.store, world.first.worker.env.catalog, world.clock.now_ms())
        return [(alert.kind, alert.summary.split()[0]) for alert in found]

    first = await world.accepted()
    site_down(world)
    await world.turn(first)
    assert await alerts() == []
    await hours_pass(world, first, tries=1)
    assert await alerts() == [("system.unavailable", "wordpress/blog")]
    second = await world.accepted(proposal(article="other", slug="other"))
    await hours_pass(world, second, tries=2)
    assert await alerts() == []
    await world.operations.cancel(first, operator="operator:olivia", reason="not needed")
    await hours_pass(world, first, second, tries=2)
    assert await alerts() == []

    world.sandbox.faults.clear()
    await world.settle(second)
    await world.approve(second)
    site_down(world)
    await hours_pass(world, second, tries=2)
    assert await alerts() == [("system.unavailable", "wordpress/blog")]


@pytest.mark.parametrize(
    ("match", "response"),
    [
        ("SMTP MAIL", {"status": 451}),
        ("SMTP RCPT", {"status": 451}),
        ("SMTP DATA", {"status": 451}),
        (POSTS, {"status": 502}),
        (POSTS, {"status": 429}),
        (POSTS, LOGGED_OUT),
        ("GET /wp-json", LOGGED_OUT),
        ("GET /wp-json", {"status": 500}),
        ("GET /wp-json", {"status": 200, "body": "<h1>Maintenance</h1>"}),
    ],
)
async def test_an_approved_article_outlasts_hours_of_errors(world, match, response):
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    world.arm(match, FaultKind.STATUS_BEFORE, left=0, **response)
    await hours_pass(world, command_id)
    assert (await world.view(command_id)).waiting_for.system in ("mail", "wordpress/blog")
    world.sandbox.faults.clear()
    assert (await world.settle(command_id)).state == "SUCCESS"
    assert (statuses(world), len(world.reality().messages)) == (["publish"], 1)
    assert (await world.saga(command_id)).reviews == ()


@pytest.mark.parametrize("method", ["GET", "POST"])
async def test_a_proposal_outlasts_a_github_outage(world, method):
    command_id = await world.accepted()
    world.arm(f"{method} /github", FaultKind.STATUS_BEFORE, left=0, status=502)
    await hours_pass(world, command_id)
    assert (await world.view(command_id)).waiting_for.system == "github"
    world.sandbox.faults.clear()
    assert (await world.settle(command_id)).state == "AWAITING_APPROVAL"


@pytest.mark.parametrize("removed", [{"repository": None}, {"wordpress": {}}, {"publications": None}])
async def test_a_command_continues_when_its_configuration_is_restored(world, removed):
    command_id, env = await world.accepted(), world.first.worker.env
    performer = replace(env.performer, ports=replace(env.performer.ports, **removed))
    world.first.worker.env = replace(env, performer=performer)
    await hours_pass(world, command_id)
    assert "remit.toml" in (await world.view(command_id)).say_to_user
    world.first.worker.env = env
    assert (await world.settle(command_id)).state == "AWAITING_APPROVAL"


async def test_a_step_goes_to_review_after_24_hours_and_a_ruling_opens_a_new_window(world):
    command_id = await world.until_approval()
    await world.approve(command_id)
    site_down(world)
    await world.turn(command_id)
    world.clock.move_on(21 * 3_600)
    await hours_pass(world, command_id, tries=8)
    assert (await world.view(command_id)).state == "RETRY_PENDING"
    await hours_pass(world, command_id, tries=4)
    review = await world.review(command_id)
    assert (review.kind, review.cause) == ("DEAD_LETTER", "http_503")
    ruling = ruled(review, Verdict.CONTINUE, "olivia", "back soon", world.clock.now_ms())
    await world.operations.request_ruling(review.review_id, **ruling)
    await hours_pass(world, command_id, tries=6)
    assert (await world.view(command_id)).state == "RETRY_PENDING"


async def test_ruling_absent_after_a_restore_keeps_a_future_schedule(world):
    publish_at = datetime.now(UTC) + timedelta(hours=5)
    command_id = await world.until_approval(proposal(publish_at=publish_at.isoformat(timespec="seconds")))
    await world.approve(command_id)
    await world.settle(command_id)
    await mark_all_outcomes_unknown(world.store, world.clock, world.first.worker.env.ids, "inc_restored")
    await hours_pass(world, command_id, tries=12)
    (asked,) = [r for r in (await world.view(command_id)).reviews if r.step == "PUBLISH_WORDPRESS_POST"]
    review = (await world.saga(command_id)).review(asked.review_id)
    ruling = ruled(review, Verdict.ABSENT, "olivia", "still a draft", world.clock.now_ms())
    await world.operations.request_ruling(review.review_id, **ruling)
    await world.turn(command_id)
    assert ("SCHEDULED" in (await world.view(command_id)).blockers, statuses(world)) == (True, ["draft"])


async def test_an_outage_does_not_extend_a_commands_authority(world):
    command_id = await world.until_approval()
    await world.approve(command_id)
    site_down(world)
    await hours_pass(world, command_id, tries=2)
    await world.restrict("revoked:agent:agent:writer")
    world.sandbox.faults.clear()
    assert ((await world.settle(command_id)).ending, statuses(world)) == ("revoked", ["trash"])


@pytest.mark.parametrize("response", [FORBIDDEN, LOGGED_OUT, {"status": 429}])
async def test_a_write_that_committed_before_its_error_response_is_adopted(world, response):
    world.arm(POSTS, FaultKind.STATUS_AFTER, **response)
    command_id = await world.until_approval()
    await world.approve(command_id)
    world.arm(POSTS, FaultKind.STATUS_AFTER, **response)
    view = await world.settle(command_id)
    assert (view.state, view.live, view.done, statuses(world)) == ("SUCCESS", True, True, ["publish"])
    assert (world.passage.sent.count(CREATE), world.passage.sent.count(PUBLISH)) == (1, 1)


@pytest.mark.parametrize(
    ("fault", "state", "status"),
    [(FaultKind.STATUS_AFTER, "SUCCESS", "publish"), (FaultKind.STATUS_BEFORE, "COMPENSATED", "trash")],
)
async def test_an_error_response_is_not_trusted_until_the_site_can_be_read(world, fault, state, status):
    async def goes_down():
        site_down(world)

    command_id = await world.until_approval()
    await world.approve(command_id)
    world.arm(POSTS, fault, **FORBIDDEN)
    world.passage.after_send[PUBLISH] = goes_down
    await hours_pass(world, command_id)
    assert (await world.view(command_id)).answers.executed == "unknown"
    world.sandbox.faults.clear()
    async with world.another() as restarted:
        view = await world.settle(command_id, restarted)
    assert (view.state, statuses(world), world.passage.sent.count(PUBLISH)) == (state, [status], 1)
    assert view.error_code == (None if state == "SUCCESS" else "not_permitted")


async def test_a_ruling_cannot_dismiss_an_error_response_that_no_lookup_confirmed(world):
    async def goes_down():
        site_down(world)

    async def refusal_of(verdict):
        await world.rule(command_id, verdict)
        return (await rulings(world, command_id))[-1].get("refused")

    command_id = await world.until_approval()
    await world.approve(command_id)
    world.arm(POSTS, FaultKind.STATUS_AFTER, **FORBIDDEN)
    world.passage.after_send[PUBLISH] = goes_down
    await hours_pass(world, command_id, tries=2)
    world.clock.move_on(24 * 3_600)
    await hours_pass(world, command_id)
    assert await refusal_of(Verdict.ABANDON) == "cannot_be_read"
    world.sandbox.faults.clear()
    assert await refusal_of(Verdict.ABSENT) == "seen_there"
    assert await refusal_of(Verdict.PRESENT) is None
    assert (statuses(world), world.passage.sent.count(PUBLISH)) == (["publish"], 1)


async def test_cancellation_removes_a_draft_created_despite_an_error_response(world):
    command_id = await world.accepted()
    world.arm(POSTS, FaultKind.STATUS_AFTER, status=429)
    await world.turn(command_id)
    await world.operations.cancel(command_id, operator="operator:olivia", reason="not needed")
    assert ((await world.settle(command_id)).state, statuses(world)) == ("COMPENSATED", ["trash"])


async def test_a_lookup_that_began_before_quiescence_does_not_prove_absence(world, monkeypatch):
    command_id, observe = await world.accepted(), Performer.observe
    world.arm(POSTS, FaultKind.DROP_BEFORE)

    async def slow(performer, action, context):
        """Find nothing, and return only after the write has landed and quiescence has ended."""
        monkeypatch.undo()
        nothing = await observe(performer, action, context)
        late = await action.forward(performer.ports, context)
        await late.connect()
        await late.send(20)
        world.clock.move_on(600)
        return nothing

    async def slow_down():
        monkeypatch.setattr(Performer, "observe", slow)

    world.passage.after_send[CREATE] = slow_down
    await world.settle(command_id)
    assert "FOUND_ABSENT" not in await world.facts(command_id)
    assert ((await world.step(command_id, DRAFT)).state, statuses(world)) == (State.SUCCESS, ["draft"])


@pytest.mark.parametrize(
    ("fault", "expected"),
    [
        (FaultKind.STATUS_AFTER, ("SUCCESS", None, ["publish"])),
        (FaultKind.STATUS_BEFORE, ("COMPENSATED", "unknown_tag", ["trash"])),
    ],
)
async def test_earlier_write_is_looked_up_when_its_retry_cannot_be_prepared(world, monkeypatch, fault, expected):
    async def prepare(self, forward, context):
        forwards.append(forward)
        if forward is forwards[0] and PUBLISH in world.passage.sent:
            return Refused(failure=FailureClass.PERMANENT, code="unknown_tag")
        return await original(self, forward, context)

    command_id, original, forwards = await world.until_approval(), Performer.prepare, []
    await world.approve(command_id)
    monkeypatch.setattr(Performer, "prepare", prepare)
    world.arm(POSTS, fault, status=429)
    view = await world.settle(command_id)
    assert (view.state, view.error_code, statuses(world)) == expected
