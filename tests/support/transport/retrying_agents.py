"""Agents that keep proposing and retrying over HTTP while the gateway is killed."""

import asyncio
import itertools
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import httpx2

from capabilities.issuer import TokenRequest
from capabilities.token import Claims
from server.cli.access.decisions import sign_and_record_decision
from server.configuration.roles import OperatorVerb
from server.operations.access import tokens as issuing
from server.operations.access.signing import acting_with_key
from tests.stage.scene import Scene
from tests.system.e2e.http_world import MODERN, http_agent

AGENTS: Final = 4
ARTICLES: Final = tuple(f"article-{number}" for number in range(2 * AGENTS))
AGAIN_S: Final = 0.1
TRIES_MAX: Final = 1_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Agents:
    """They propose one article after the other until `over`. answers: the commands that they were told of."""

    url: str
    tokens: Mapping[str, tuple[str, Claims]]
    over: asyncio.Event = field(default_factory=asyncio.Event)
    answers: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))

    async def propose(self, articles: Sequence[str]) -> None:
        """One agent: each until it is answered, and then all of them anew."""
        for number, article in enumerate(itertools.cycle(articles)):
            if self.over.is_set() and number >= len(articles):
                return
            command_id = await self.insisted(article)
            self.answers[article].add(command_id)

    async def insisted(self, article: str) -> str:
        for _ in range(TRIES_MAX):
            found = await self.told(article)
            if found is not None and "command_id" in found:
                return str(found["command_id"])
            assert found is None or found["retryable"], found
            await asyncio.sleep(AGAIN_S)
        raise AssertionError(f"{article} was never answered")

    async def told(self, article: str, by: str | None = None) -> dict[str, Any] | None:
        """What an MCP client gets; None when the connection ended, or was never there. by: whose token it shows."""
        given = {"article_id": article, "version": 1, "site": "blog", "title": f"On {article}", "content": article}
        found: dict[str, Any] | None = None
        try:
            async with http_agent(self.url, self.tokens[by or article][0], MODERN) as agent:
                found = (await agent.call("propose_publish", **given, wait_seconds=0)).structured_content
        except* httpx2.TransportError:
            pass
        return found


async def authorised(scene: Scene) -> tuple[str, Mapping[str, tuple[str, Claims]]]:
    """A decision, and under it a token for each article, which may be used once."""
    at, who = scene.at, acting_with_key(scene.at, None, OperatorVerb.DECISION_OPEN)
    opened = await sign_and_record_decision(
        who, issuing.DecisionScope(agent="writer"), tokens=len(ARTICLES), uses=100, days=1
    )
    decision = await issuing.load_verified_decision(at, opened.decision_id)
    request = TokenRequest(
        client_id="mcp-host:writer",
        permissions=decision.permissions,
        queries=issuing.token_query_scopes(decision),
        open_commands_max=100,
    )
    issued = [
        await issuing.issue(at, decision, request, token_id=at.ids.new("tok"), by=who.by) for _ in range(len(ARTICLES))
    ]
    return decision.dec, dict(zip(ARTICLES, issued, strict=True))
