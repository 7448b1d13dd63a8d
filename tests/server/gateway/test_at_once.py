"""One agent's concurrent calls do not delay other agents."""

import asyncio
import sqlite3
from contextlib import closing

import pytest

from server.gateway.results import CommandStatus, Problem
from server.gateway.tools import ACCEPTING_MAX
from tests.system.evals.play import Play
from tests.system.integration.world import World

BEYOND = 6
PATIENCE_S = 20.0


@pytest.mark.behaviour("agent.at-once")
async def test_proposals_waiting_for_the_journal_are_limited_per_agent(world: World) -> None:
    """They go on when their callers have left: without an end to their number they would fill the memory."""
    play = Play(world, "")
    with closing(sqlite3.connect(world.database, isolation_level=None)) as other:
        other.execute("BEGIN IMMEDIATE")
        flood = [
            asyncio.create_task(play.propose(article_id=f"flood-{number}")) for number in range(ACCEPTING_MAX + BEYOND)
        ]
        answered = asyncio.as_completed(flood, timeout=PATIENCE_S)
        refused = [await next(answered) for _ in range(BEYOND)]
        assert {(each.code, each.retryable) for each in refused if isinstance(each, Problem)} == {("busy", True)}
        beside = asyncio.create_task(play.propose(play.other(), article_id="not-the-flood", notify=None))
        other.execute("ROLLBACK")
    assert isinstance(await beside, CommandStatus)
    answers = await asyncio.gather(*flood)
    assert [isinstance(each, Problem) and each.code == "busy" for each in answers].count(True) == BEYOND
    assert isinstance(await play.propose(article_id="flood-0"), CommandStatus), "there is room again"
