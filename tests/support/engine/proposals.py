"""Proposes publications that are scheduled or wait for approval."""

from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

from tests.system.integration.world import PROPOSER, World, proposal


def at(world: World, seconds: float) -> str:
    """A time that far from now, whole seconds."""
    return datetime.fromtimestamp(world.clock.now_ms() // 1000 + seconds, UTC).isoformat()


async def scheduled(world: World, publish_at: str, article: str = "article-0028", **more: Any) -> str:
    """The id of an approved command that waits for its time."""
    command_id = await world.until_approval(proposal(article=article, slug=article, publish_at=publish_at, **more))
    await world.approve(command_id)
    view = await world.settle(command_id)
    assert (view.state, view.live) == ("SCHEDULED", False)
    return command_id


async def flood(world: World, count: int, first: int = 0, **proposer: Any) -> list[str]:
    """Commands that wait for their approval."""
    by = replace(PROPOSER, **proposer)
    names = [f"flood-{number}" for number in range(first, first + count)]
    return [await world.until_approval(proposal(article=name, slug=name), by) for name in names]


async def waiting(world, *titles):
    articles = (proposal(article=f"a{n}", slug=f"a{n}", title=title) for n, title in enumerate(titles))
    return [await world.until_approval(article) for article in articles]
