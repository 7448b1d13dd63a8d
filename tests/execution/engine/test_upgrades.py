"""Upgrading to a definition with an extra step while older commands are in flight."""

from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from execution.admission.intake import Intake
from execution.articles.publishing import saga as publish_article
from execution.core.command import SagaState
from execution.core.states import State, Verdict
from execution.engine.orchestrator import run_saga
from execution.proposal import CommandView
from server.simulation.engine.next_release import RESERVE, next_release
from server.simulation.sandbox.faults import FaultKind
from tests.support.operators import ruled
from tests.system.integration.passage import CANCEL, CREATE, PUBLISH, RECORD, STAGE
from tests.system.integration.world import PROPOSER, CountedIds, Process, World, proposal

STOPPED_AT = (CREATE, STAGE, PUBLISH, RECORD)


class Killed(BaseException):
    """The old release's process ends here."""


@pytest.fixture
async def new(world: World) -> AsyncIterator[Process]:
    """A process of the next release on the same journal."""
    async with world.another() as process:
        catalog = next_release(publish_article.publish_intent(world.publish))
        process.worker.env = replace(process.worker.env, catalog=catalog)
        process.intake = Intake(process.store, catalog, world.clock, CountedIds("n"), world.settings)
        yield process


async def stopped(world: World, step: str) -> str:
    """A command of the old release whose worker died right before that write."""

    async def die() -> None:
        raise Killed

    begun = proposal(article=f"article-{step.replace('_', '-')}", slug=step.replace("_", "-"))
    if step in (CREATE, STAGE):
        command_id = await world.accepted(begun)
    else:
        command_id = await world.until_approval(begun)
        await world.approve(command_id)
    world.passage.before_fence[step] = die
    with pytest.raises(Killed):
        await run_saga(world.first.worker.env, command_id)
    world.clock.move_on(world.settings.lease_s + 1)
    return command_id


async def finished(world: World, command_id: str, process: Process) -> tuple[CommandView, SagaState]:
    """Driven to its end by that process, a person saying yes where one is asked."""
    view = await world.settle(command_id, process)
    if view.state == "AWAITING_APPROVAL":
        await world.approve(command_id)
        view = await world.settle(command_id, process)
    return view, await world.saga(command_id)


@pytest.mark.behaviour("incident.39")
@pytest.mark.behaviour("upgrade.finishes")
async def test_running_commands_keep_their_definition_and_new_ones_use_the_latest(world: World, new: Process) -> None:
    begun = [await stopped(world, step) for step in STOPPED_AT]
    offered = proposal(article="article-new", slug="new")
    latest = (await new.intake.propose(offered, PROPOSER)).command_id
    before = await world.saga(latest)
    await world.first.worker.sweep()
    assert await run_saga(world.first.worker.env, latest) is None  # the old release polls on, and leaves it alone
    assert await world.saga(latest) == before
    waits = (await world.view(latest)).waiting_for
    assert waits is not None
    assert waits.what == "a worker whose release has SEO_ARTICLE_PUBLISH v7"
    ended = [await finished(world, command_id, new) for command_id in (*begun, latest)]
    assert [(view.state, view.live) for view, _ in ended] == [("SUCCESS", True)] * 5
    assert [saga.root.definition_version for _, saga in ended] == [6, 6, 6, 6, 7]
    assert [saga.find_part(RESERVE) is not None for _, saga in ended] == [False, False, False, False, True]
    assert len(world.reality().posts) == 5
    assert world.passage.sent.count(CREATE) == world.passage.sent.count(PUBLISH) == 5


@pytest.mark.behaviour("upgrade.finishes")
async def test_each_command_is_undone_by_the_definition_that_it_began_with(world: World, new: Process) -> None:
    old = await world.until_approval()
    later = (await new.intake.propose(proposal(article="article-new", slug="new"), PROPOSER)).command_id
    await world.settle(later, new)
    for command_id, undone in ((old, 1), (later, 2)):
        await world.operations.reject(command_id, operator="operator:olivia", reason="not yet")
        world.passage.sent.clear()
        assert (await world.settle(command_id, new)).state == "COMPENSATED"
        assert world.passage.sent.count(CANCEL) == undone
        saga = await world.saga(command_id)
        assert all(row.state is State.SUCCESS for row in saga.members if row.compensates is not None)
    assert {row["status"] for row in world.rows()} == {"cancelled"}


@pytest.mark.behaviour("upgrade.finishes")
async def test_ruling_made_before_an_upgrade_is_applied_after_it(world: World, new: Process) -> None:
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    world.arm("SMTP DATA", FaultKind.DROP_AFTER)
    assert (await world.settle(command_id)).state == "NEEDS_REVIEW"
    review = await world.review(command_id)
    said = ruled(review, Verdict.PRESENT, "olivia", "Ann has it", world.clock.now_ms())
    await world.operations.request_ruling(review.review_id, **said)
    view = await world.settle(command_id, new)
    assert (view.state, view.reviews) == ("SUCCESS", ())
