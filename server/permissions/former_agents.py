"""Finds what removed people's agents did under a name that another agent has now."""

from functools import partial
from typing import Final

from capabilities.token import Claims, FormerWork
from execution.store.writer import Store
from server.configuration.loader import Config
from server.permissions.agent_owners import AgentOwners

_TOKENS_KEPT_MAX: Final = 4_096


class FormerAgents:
    """Reads the journal once for each token, because a removal ends the tokens that its agents had."""

    def __init__(self, config: Config, store: Store) -> None:
        self._settings = config.settings
        self._store = store
        self._by_token: dict[tuple[str, str], FormerWork] = {}

    async def work_before(self, claims: Claims) -> FormerWork:
        """Return the work that is not this agent's, although it may have its name. Raises StoreError."""
        token = (claims.sub, claims.jti)
        if known := self._by_token.get(token):
            return known
        owners = await self._store.read(partial(AgentOwners.load, self._settings))
        found = FormerWork(
            decisions=frozenset(decision for each in owners.removed for decision in each.decisions),
            until_ms=owners.name_freed_at_ms(claims.sub),
        )
        if len(self._by_token) >= _TOKENS_KEPT_MAX:
            self._by_token.clear()
        self._by_token[token] = found
        return found
