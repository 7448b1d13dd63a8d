"""An article's state through its lifecycle, and the follow-ups left for operators."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from execution.articles.status.objects import ArticleState
from execution.core.states import Verdict
from server.simulation.sandbox.faults import FaultKind
from tests.system.integration.passage import NOTIFY
from tests.system.integration.world import PROPOSER, World, proposal

YEAR = datetime.now(UTC).year + 3
LATER = f"{YEAR}-07-01T12:00:00Z"
GRANTED_UNTIL_S = int(datetime(YEAR + 1, 1, 1, tzinfo=UTC).timestamp())


async def content(world: World, article: str = "article-0028") -> ArticleState | None:
    """As the list has it; every command about the article must say the same."""
    (found,) = [each for each in await world.first.status.articles("acme") if each.object_id == article]
    for view in await world.first.status.recent("acme", None, 50):
        if view.object_id == article:
            assert view.content == found.content, view.command_id
    return found.content


@pytest.mark.behaviour("article.content")
async def test_article_state_follows_publication_update_and_withdrawal(world: World) -> None:
    command_id = await world.accepted()
    assert await content(world) == ArticleState.DRAFTED
    await world.settle(command_id)
    assert await content(world) == ArticleState.AWAITING_APPROVAL
    await world.approve(command_id)
    await world.settle(command_id)
    assert await content(world) == ArticleState.LIVE
    second = await world.until_approval(proposal(version=2, content="# Better"))
    assert await content(world) == ArticleState.LIVE
    (listed,) = await world.first.status.articles("acme")
    assert (listed.version, [(each.version, each.state) for each in listed.under_way]) == (
        1,
        [(2, "AWAITING_APPROVAL")],
    )
    await world.operations.cancel(second, operator="operator:olivia", reason="no")
    await world.settle(second)
    down = await world.withdrawal(command_id)
    assert await content(world) == ArticleState.LIVE
    await world.settle(down)
    await world.approve(down, "operator:pat")
    await world.settle(down)
    assert await content(world) == ArticleState.WITHDRAWN
    third = await world.until_approval(proposal(version=3, content="# Best"))
    assert await content(world) == ArticleState.WITHDRAWN
    await world.approve(third)
    await world.settle(third)
    assert await content(world) == ArticleState.LIVE
    (listed,) = await world.first.status.articles("acme")
    assert (listed.version, listed.command_id, listed.under_way) == (3, third, ())


async def test_article_approved_for_a_later_time_is_reported_as_scheduled(world: World) -> None:
    command_id = await world.until_approval(
        proposal(publish_at=LATER), replace(PROPOSER, grant_until_s=GRANTED_UNTIL_S)
    )
    await world.approve(command_id)
    await world.turn(command_id)
    assert await content(world) == ArticleState.SCHEDULED


async def test_cancelled_article_has_no_content_state(world: World) -> None:
    command_id = await world.until_approval()
    await world.operations.cancel(command_id, operator="operator:olivia", reason="no")
    await world.settle(command_id)
    assert await content(world) is None


async def test_published_article_without_verification_is_reported_as_stale(world: World) -> None:
    command_id = await world.published(proposal(content="<p>1</p>", content_format="html"))
    await world.store.transact(
        lambda conn: conn.exec_driver_sql(
            "UPDATE commands SET verified_at_ms = NULL WHERE root_id = ? AND effect_class = 'PIVOT'", (command_id,)
        )
    )
    assert await content(world) == ArticleState.STALE


async def test_article_list_distinguishes_and_filters_by_site(world: World) -> None:
    await world.accepted()
    await world.accepted(proposal(site="shop", article="article-0030"))
    listed = [(each.site, each.object_id) for each in await world.first.status.articles("acme")]
    assert listed == [("shop", "article-0030"), ("blog", "article-0028")]
    assert [each.site for each in await world.first.status.articles("acme", "blog")] == ["blog"]
    assert len(await world.first.status.articles("acme", limit=1)) == 1


@pytest.mark.behaviour("article.duties")
async def test_completed_withdrawal_lists_a_follow_up_and_its_owner(world: World) -> None:
    publication = await world.published()
    assert (await world.view(publication)).follow_ups == ()
    down = await world.withdrawal(publication)
    assert (await world.settle(down)).follow_ups == ()
    await world.approve(down, "operator:pat")
    (duty,) = (await world.settle(down)).follow_ups
    assert (duty.name, duty.owner) == ("ASK_SEARCH_ENGINES", "the site owner")


@pytest.mark.behaviour("article.duties")
async def test_abandoned_notification_creates_a_manual_follow_up(world: World) -> None:
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    world.arm("SMTP DATA", FaultKind.DROP_AFTER)
    await world.settle(command_id)
    world.clock.move_on(120)
    view = await world.rule(command_id, Verdict.ABANDON)
    assert (view.state, view.done) == ("SUCCESS", True)
    assert [duty.name for duty in view.follow_ups] == ["FINISH_BY_HAND"]
    assert world.passage.sent.count(NOTIFY) == 1


@pytest.mark.behaviour("article.duties")
async def test_abandoned_compensation_creates_a_manual_removal_follow_up(world: World) -> None:
    command_id = await world.until_approval()
    await world.edit(1, content="A person's words")
    await world.operations.cancel(command_id, operator="operator:olivia", reason="no")
    view = await world.settle(command_id)
    assert view.reviews
    view = await world.rule(command_id, Verdict.ABANDON)
    assert [duty.name for duty in view.follow_ups] == ["TAKE_AWAY_BY_HAND"]
    assert "remains" in view.say_to_user
