"""Bots: registered OAuth clients that have an owner and an end date.

A bot's agent is named OWNER.bot.NAME, which makes it the owner's and differs from every agent that they can connect.
Its scope and end date are in its signed decision. The home keeps only its public key or its secret's hash.
"""

import json
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final

from capabilities.access_limits import AccessLimits
from execution.store.access import authority
from execution.store.connection import Connection
from execution.views.waits.access_end import renewal_reminder
from server.configuration.loader import ConfigError, load_config
from server.configuration.settings import ClientSection, Settings
from server.permissions.person_limits import bot_agent
from server.runtime.installation import Installation

ENDED: Final = "has ended"
REVOKED: Final = "was revoked"
ACTIVE: Final = "is active"


@dataclass(frozen=True, slots=True, kw_only=True)
class Bot:
    """One bot. `status` completes the sentence "Its access ..."."""

    name: str
    owner: str
    status: str
    decision: authority.StoredDecision
    client: ClientSection

    @property
    def limits(self) -> AccessLimits:
        """What it may change, and until when."""
        return AccessLimits.of_decision(json.loads(self.decision.resources))

    @property
    def is_due(self) -> bool:
        """Whether its owner should be reminded to have it renewed."""
        return self.status not in (ACTIVE, ENDED, REVOKED)


async def list_bots(at: Installation) -> list[Bot]:
    """Return the bots that remit.toml lists now, by name."""
    settings = at.config.settings
    with suppress(ConfigError):
        settings = load_config(at.config.home).settings
    if not any(client.owner for client in settings.client.values()):
        return []
    return await at.store.read(partial(_load_bots, settings, at.clock.now_ms()))


def _load_bots(settings: Settings, now_ms: int, conn: Connection) -> list[Bot]:
    bots = []
    for name, client in sorted(settings.client.items()):
        decision = authority.find_decision(conn, client.decision) if client.owner else None
        if decision is not None:
            status = _status(conn, name, client.owner, decision, now_ms)
            bots.append(Bot(name=name, owner=client.owner, status=status, decision=decision, client=client))
    return bots


def _status(conn: Connection, name: str, owner: str, decision: authority.StoredDecision, now_ms: int) -> str:
    if decision.closed_at_ms is not None or decision.valid_until_ms <= now_ms:
        return ENDED
    revocations = (
        f"revoked:agent:agent:{bot_agent(owner, name)}",
        f"revoked:client:client:{name}",
        f"revoked:decision:{decision.decision_id}",
        f"revoked:tenant:{decision.tenant}",
    )
    if authority.restricted_scopes(conn, revocations):
        return REVOKED
    return renewal_reminder(decision, now_ms) or ACTIVE
