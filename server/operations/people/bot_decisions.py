"""Builds, finds and ends the decisions under which a bot acts."""

import json
import math
from collections.abc import Collection
from dataclasses import replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from capabilities.access_limits import AccessLimits
from capabilities.revocation import RevocationKind, RevocationScope
from execution.admin.operations import OperationRefused
from execution.core.command import SagaState
from execution.core.person import requester_of
from execution.policy.restrictions import ITSELF
from execution.store.access import authority
from execution.store.access import people as _people
from execution.store.connection import Connection
from server.jobs.bot_status import Bot
from server.operations.access import tokens
from server.permissions.agent_owners import agent_of
from server.runtime.installation import Installation

_TOKENS_PER_DAY: Final = 2_000
_TOKENS_PER_PROPOSAL: Final = 2
_PROPOSALS_PER_DAY: Final = 1_000


def evidence_for(name: str) -> str:
    """Return the evidence that marks the decisions of a bot."""
    return f"bot {name}"


def budget_until(at: Installation, until_s: int, proposals: int | None = None) -> dict[str, Any]:
    """Return the arguments of `build_decision` for access that lasts until then."""
    days = math.ceil((until_s - at.clock.now_ms() / 1000) / 86_400) + 1
    uses = proposals or days * _PROPOSALS_PER_DAY
    return {"tokens": max(days * _TOKENS_PER_DAY, uses * _TOKENS_PER_PROPOSAL), "uses": uses, "days": days}


def renewed_decision(
    at: Installation, bot: Bot, until_s: int, by: str, limits: AccessLimits | None = None, proposals: int | None = None
) -> authority.StoredDecision:
    """Build a decision with the bot's systems, another end date and any new limits, without recording it."""
    limits = replace(limits or bot.limits, until_s=until_s)
    wanted = tokens.DecisionScope(agent=agent_of(bot.decision), intents=(), limits=limits)
    new = tokens.build_decision(at, wanted, by=by, **budget_until(at, until_s, proposals or bot.client.proposals))
    scope = [each for each in json.loads(bot.decision.resources) if each not in bot.limits.as_decision_resources()]
    resources = json.dumps([*scope, *limits.as_decision_resources()])
    return replace(new, intents=bot.decision.intents, resources=resources, evidence=bot.decision.evidence)


def decisions_of_bot(
    tenant: str, name: str, current: authority.StoredDecision, conn: Connection
) -> list[authority.StoredDecision]:
    """Return the bot's current decision and those that it replaced."""
    mark, agent = evidence_for(name), agent_of(current)
    known = _people.all_decisions(conn, tenant)
    earlier = (each for each in known if agent_of(each) == agent and mark in json.loads(each.evidence))
    return [current, *(each for each in earlier if each.decision_id != current.decision_id)]


async def cancel_proposals(
    at: Installation, decision_id: str, *, by: str, reason: str, kept_within: AccessLimits | None = None
) -> list[str]:
    """Cancel what the bot proposed, unless it is `kept_within` these limits.

    A plan's calls follow the plan, and an undo that a person asked for is theirs.
    """
    cancelled = []
    scope = RevocationScope(tenant=at.tenant, kind=RevocationKind.DECISION, value=decision_id)
    for root_id in await at.store.read(lambda conn: authority.roots_under(conn, scope)):
        saga = await at.status.saga(root_id)
        if saga is None or saga.root.role.is_in_plan or requester_of(saga.root):
            continue
        if kept_within is not None and await _is_within(at, saga, kept_within):
            continue
        try:
            await at.operations().cancel(root_id, operator=by, reason=reason, if_restored=True)
        except OperationRefused as error:
            if error.code not in (ErrorCode.TOO_LATE, ErrorCode.ALREADY_ENDED):
                raise
        else:
            cancelled.append(root_id)
    return cancelled


async def _is_within(at: Installation, saga: SagaState, limits: AccessLimits) -> bool:
    """A proposal that has no preview yet is left to the worker, which judges each write by the bot's present limits."""
    from server.operations.approvals.approvals import load_last_request
    from server.operations.approvals.outside_limits import systems_outside

    shown = await load_last_request(at, saga)
    now_s = at.clock.now_ms() // 1000
    return not await at.store.read(lambda conn: systems_outside(conn, saga.root, shown, limits, now_s))


async def end_removed_bot(at: Installation, name: str, decision_id: str, *, kept: Collection[str]) -> None:
    """Repeat a bot's removal in a restored journal. `kept` has the decision of a later bot with the same name."""

    def close_decisions(conn: Connection) -> list[str]:
        current = authority.find_decision(conn, decision_id)
        decisions = decisions_of_bot(at.tenant, name, current, conn) if current else []
        ids = [each.decision_id for each in decisions if each.decision_id not in kept]
        for each in ids:
            authority.close_decision(conn, each, by=ITSELF, now_ms=at.clock.now_ms())
        return ids

    for each in await at.store.transact(close_decisions):
        await cancel_proposals(at, each, by=ITSELF, reason=f"the bot {name} was removed after the backup")
