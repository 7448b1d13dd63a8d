"""Builds and finds the decisions under which a bot acts."""

from __future__ import annotations

import json
import math
from dataclasses import replace
from typing import Any, Final

from execution.store._access import authority
from execution.store._access import people as _people
from execution.store.connection import Connection
from server._access import tokens
from server._permissions.agent_owners import agent_of
from server.installation import Installation
from server.jobs._bot_status import Bot

_TOKENS_PER_DAY: Final = 2_000
_PROPOSALS_PER_DAY: Final = 1_000


def evidence_for(name: str) -> str:
    """Return the evidence that marks the decisions of a bot."""
    return f"bot {name}"


def budget_until(at: Installation, until_s: int) -> dict[str, Any]:
    """Return the arguments of `build_decision` for access that lasts until then."""
    days = math.ceil((until_s - at.clock.now_ms() / 1000) / 86_400) + 1
    return {"tokens": days * _TOKENS_PER_DAY, "uses": days * _PROPOSALS_PER_DAY, "days": days}


def renewed_decision(at: Installation, bot: Bot, until_s: int, by: str) -> authority.StoredDecision:
    """Build a decision with the bot's scope and another end date, without recording it."""
    limits = replace(bot.limits, until_s=until_s)
    wanted = tokens.DecisionScope(agent=agent_of(bot.decision), intents=(), limits=limits)
    new = tokens.build_decision(at, wanted, by=by, **budget_until(at, until_s))
    scope = [each for each in json.loads(bot.decision.resources) if each not in bot.limits.as_decision_resources()]
    resources = json.dumps([*scope, *limits.as_decision_resources()])
    return replace(new, intents=bot.decision.intents, resources=resources, evidence=bot.decision.evidence)


def decisions_of_bot(tenant: str, bot: Bot, conn: Connection) -> list[authority.StoredDecision]:
    """Return the bot's current decision and those that it replaced."""
    mark, agent = evidence_for(bot.name), agent_of(bot.decision)
    known = _people.all_decisions(conn, tenant)
    earlier = (each for each in known if agent_of(each) == agent and mark in json.loads(each.evidence))
    return [bot.decision, *(each for each in earlier if each.decision_id != bot.decision.decision_id)]
