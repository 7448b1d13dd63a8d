"""Renews the access of the agents that `remit up` serves.

A renewal is a new decision with the same permissions, whose signed evidence names the decision that it continues.
`remit up` follows only signed links, so write access to the database cannot extend an agent's access.
"""

import json
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Final

from capabilities.keyfile import PRIVATE_MODE, replace_file
from capabilities.revocation import RevocationKind, RevocationScope
from capabilities.token import LIFETIME_S_MAX
from execution.core.events import canonical
from execution.store.access import authority
from execution.store.commands import acts
from execution.store.connection import Connection
from execution.views.waits import access_end as expiry
from server.configuration.loader import load_config
from server.configuration.roles import OperatorVerb
from server.operations.access import tokens
from server.permissions.operators import known_operators
from server.runtime.installation import Installation

UP_EVIDENCE: Final = expiry.UP_EVIDENCE
RENEWS: Final = authority.RENEWS
DAY_MS: Final = expiry.DAY_MS


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentAccess:
    """An agent's current decision.

    `status` completes the sentence "Its access ...". `is_due` asks for a reminder, and `obstacle` says why a renewal
    would not help.
    """

    agent: str
    decision: authority.StoredDecision
    status: str
    is_due: bool
    obstacle: str


async def latest_renewal(at: Installation, agent: str, decision_id: str) -> str:
    """Return the ID of the last decision that continues this one, or its own ID."""

    def follow_renewal_chain(conn: Connection) -> str:
        chain, opened = [decision_id], acts.acts_on_subject(conn, agent, OperatorVerb.DECISION_OPEN)
        for act in reversed(opened):
            if any(canonical(RENEWS + earlier) in act.what for earlier in chain):
                decision = authority.find_decision(conn, act.act_id)
                if decision and tokens.is_signed(decision, act, known_operators(load_config(at.config.home).settings)):
                    chain.append(act.act_id)
        return chain[-1]

    return await at.store.read(follow_renewal_chain)


def served_decisions(home: Path) -> dict[str, str]:
    """Return the ID of the decision under which `remit up` serves each agent."""
    decisions = {}
    with suppress(OSError):  # a console that runs as another user cannot read the tokens folder
        for file in sorted((home / "tokens").glob(".*.decision")):
            decisions[file.stem[1:]] = file.read_text(encoding="ascii", errors="replace").strip()
    return decisions


def serve_decision(home: Path, agent: str, decision_id: str) -> None:
    """Let `remit up` issue the agent's tokens under this decision."""
    (home / "tokens").mkdir(mode=0o700, exist_ok=True)
    replace_file(home / "tokens" / f".{agent}.decision", f"{decision_id}\n".encode(), mode=PRIVATE_MODE)


async def agents_access(at: Installation) -> list[AgentAccess]:
    """Return the access of each agent that `remit up` has served in this home."""
    found = [
        await at.store.read(partial(_agent_access, at, agent, await latest_renewal(at, agent, decision_id)))
        for agent, decision_id in served_decisions(at.config.home).items()
    ]
    return [access for access in found if access is not None]


def _agent_access(at: Installation, agent: str, decision_id: str, conn: Connection) -> AgentAccess | None:
    def is_revoked(kind: RevocationKind, value: str) -> bool:
        scope = authority.revocation_key(RevocationScope(tenant=at.tenant, kind=kind, value=value))
        return bool(authority.restricted_scopes(conn, (scope,)))

    decision = authority.find_decision(conn, decision_id)
    if decision is None:
        return None
    access = partial(AgentAccess, agent=agent, decision=decision, is_due=False, obstacle="")
    for kind, name in ((RevocationKind.AGENT, agent), (RevocationKind.CLIENT, f"mcp-host:{agent}")):
        if is_revoked(kind, tokens.agent_subject(name) if kind is RevocationKind.AGENT else name):
            return access(status="was revoked", obstacle=f"To restore it, run `remit reinstate {kind.value} {name}`.")
    if not tokens.is_signed(decision, acts.find(conn, decision_id), known_operators(at.config.settings)):
        cause = "The operator or passkey that signed it may have been removed."
        obstacle = f"{cause} Run `remit up --agent {agent} --new-access`."
        is_open = decision.closed_at_ms is None and not is_revoked(RevocationKind.DECISION, decision_id)
        return access(status="has no valid signature", is_due=is_open, obstacle=obstacle)
    if decision.closed_at_ms is not None or is_revoked(RevocationKind.DECISION, decision_id):
        return access(status="was ended by an operator")
    reminder = expiry.renewal_reminder(decision, at.clock.now_ms())
    return access(status=reminder or "is active", is_due=bool(reminder))


def renewal_decision(
    at: Installation, access: AgentAccess, *, by: str, days: int, uses: int
) -> authority.StoredDecision:
    """Build the decision that continues this access from now on, without recording it."""
    from server.configuration.up_limits import agent_limits  # `remit ls` loads this module, and needs neither
    from server.operations.access.system_scope import without_systems

    old, issuer = access.decision, at.config.settings.issuer
    # `remit up --ttl` may renew more often than the configuration says, which the old budget reflects.
    old_per_day = old.tokens_max * DAY_MS // max(DAY_MS, old.valid_until_ms - old.opened_at_ms)
    per_day = max(old_per_day, 2 * 86_400 // (issuer.token_ttl_s if issuer else LIFETIME_S_MAX))
    evidence = [each for each in json.loads(old.evidence) if not each.startswith(RENEWS)]
    wanted = tokens.DecisionScope(agent=access.agent, intents=(), evidence=(*evidence, RENEWS + old.decision_id))
    new = tokens.build_decision(at, wanted, by=by, tokens=days * per_day, uses=uses, days=days)
    new = replace(new, intents=old.intents, resources=old.resources, risk_class=old.risk_class)
    return without_systems(at.config.settings, new, agent_limits(at.config.home, access.agent).excluded)
