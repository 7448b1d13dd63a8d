"""Repeatedly kills and terminates a gateway while agents propose and retry over HTTP.

During startup and shutdown an agent gets a result, a retryable error or no response, never a permanent refusal.
"""

import asyncio
import random
import signal
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

import pytest
from sqlalchemy import select

from capabilities.token import Claims
from execution.core.command import Command
from execution.store import schema
from execution.store.access import authority
from execution.store.access.authority import StoredDecision
from execution.store.commands import registry
from execution.store.connection import Connection
from tests.faults.crash.child import Place, Trap, gateway_main
from tests.stage.processes import Forked
from tests.stage.scene import Scene, staged
from tests.support.transport.retrying_agents import AGENTS, ARTICLES, Agents, authorised

LIVES: Final = (
    *(Trap(place=Place.COMMIT, number=number) for number in (1, 2, 11, 12)),
    Trap(place=Place.COMMIT, number=9, by=signal.SIGTERM),
)
"""Each commit of a gateway is what agents proposed: killed right after one (odd), or before one."""
AT_RANDOM: Final = 2
RANDOM_MAX_S: Final = 1.0


@pytest.mark.behaviour("http.killed")
async def test_a_gateway_killed_while_it_takes_proposals_loses_none_and_counts_each_once(tmp_path: Path) -> None:
    async with staged(tmp_path / "home") as scene, scene.working():
        decision, tokens = await authorised(scene)
        agents = Agents(url=f"http://127.0.0.1:{scene.at.config.settings.http.port}/mcp", tokens=tokens)
        async with asyncio.TaskGroup() as group:
            for number in range(AGENTS):
                group.create_task(agents.propose(ARTICLES[number::AGENTS]))
            assert await lived(scene, agents) > 0, "no kill met a proposal between its commit and its answer"
            last = Forked(gateway_main, str(scene.home), Trap(), log=scene.home / "gateway.log")
            agents.over.set()
        refused = await agents.told("one-more", by=ARTICLES[0])
        assert refused is not None
        assert (refused["code"], refused["retryable"]) == ("token_exhausted", False)
        last.end()
        assert {article: {row.command_id} for article, row in (await accepted(scene)).items()} == agents.answers
        await each_counted_once(scene, decision, [claims for _, claims in tokens.values()])
        await each_done_once(scene, [command_id for (command_id,) in agents.answers.values()])


async def lived(scene: Scene, agents: Agents) -> int:
    """One gateway after the other, each to its end; how many proposals were stored and not answered at such an end."""
    chance, unanswered = random.Random(1907), 0
    for number, trap in enumerate((*LIVES, *[Trap()] * AT_RANDOM)):
        gateway = Forked(gateway_main, str(scene.home), trap, log=scene.home / f"gateway-{number}.log")
        if trap.place is Place.NOWHERE:
            await asyncio.sleep(chance.uniform(0, RANDOM_MAX_S))
            gateway.send(trap.by)
        code = await asyncio.to_thread(gateway.ended)
        assert code == (0 if trap.by is signal.SIGTERM else -trap.by), gateway.log.read_text()
        unanswered += len((await accepted(scene)).keys() - agents.answers.keys())
    return unanswered


async def found(scene: Scene, decision_id: str) -> StoredDecision:
    decision = await scene.at.store.read(lambda conn: authority.find_decision(conn, decision_id))
    assert decision is not None
    return decision


async def accepted(scene: Scene) -> Mapping[str, Command]:
    """What stands in the journal, by article."""
    wanted = registry.RootFilter(tenant=scene.at.tenant)
    roots, _ = await scene.at.store.read(lambda conn: registry.page_of_roots(conn, wanted, limit=100))
    assert len({row.object_id for row in roots}) == len(roots)
    return {row.object_id: row for row in roots}


async def each_counted_once(scene: Scene, decision_id: str, tokens: Sequence[Claims]) -> None:
    """By its token, by the decision, and by the quotas of all agents together."""

    def uses(conn: Connection) -> list[int]:
        return [authority.token_uses(conn, token.iss, token.jti) for token in tokens]

    read = scene.at.store.read
    assert await read(uses) == [1] * len(ARTICLES)
    assert (await found(scene, decision_id)).uses == len(ARTICLES)
    assert await read(lambda conn: conn.execute(select(schema.USAGE.c.open_most)).scalars().all()) == [len(ARTICLES)]


async def each_done_once(scene: Scene, commands: Sequence[str]) -> None:
    """One draft and one branch for each article, however often it was proposed."""
    for command_id in commands:
        await scene.until(command_id, lambda view, saga: view.state == "AWAITING_APPROVAL", approving_it=False)
    outside = await asyncio.to_thread(scene.sandbox.outside)
    assert sorted(post.title for post in outside.posts) == [f"On {article}" for article in ARTICLES]
    assert (len(outside.branches), outside.writes["POST /wp-json/wp/v2/posts"]) == (len(ARTICLES), len(ARTICLES))
    assert (scene.lies, await scene.verified()) == ([], [])
