"""Finds the revocations that concern a signing key or an agent's access."""

from collections.abc import Iterable
from typing import Final

from capabilities.resources import AGENT_PREFIX
from execution.store.access import authority
from server.operations.access import tokens
from server.runtime.installation import Installation

_REVOKED: Final = "revoked:"


async def revoked_names(at: Installation, kind: str) -> set[str]:
    """Return the revoked IDs or names of one `RevocationKind`."""
    prefix = f"{_REVOKED}{kind}:"
    restrictions = await at.store.read(authority.restrictions)
    return {each.scope.removeprefix(prefix) for each in restrictions if each.scope.startswith(prefix)}


async def access_revocations(at: Installation, agents: dict[str, str]) -> dict[str, str]:
    """Return what blocks each access that is revoked, such as `agent writer`. `agents` names each decision's agent."""
    decisions = await revoked_names(at, "decision")
    subjects = await revoked_names(at, "agent")
    tenants = await revoked_names(at, "tenant")
    clients = await revoked_names(at, "client")
    clients_by_decision = _clients_by_decision(at, agents) if clients else {}
    found = {}
    for decision_id, agent in agents.items():
        own_clients = clients_by_decision.get(decision_id)
        if decision_id in decisions:
            found[decision_id] = f"decision {decision_id}"
        elif AGENT_PREFIX + agent in subjects:
            found[decision_id] = f"agent {agent}"
        elif at.tenant in tenants:
            found[decision_id] = f"tenant {at.tenant}"
        elif own_clients and own_clients <= clients:
            found[decision_id] = f"client {', '.join(sorted(own_clients))}"
    return found


def _clients_by_decision(at: Installation, decision_ids: Iterable[str]) -> dict[str, set[str]]:
    """A decision names no client. These are the clients that are registered for it, or that got its tokens here."""
    clients: dict[str, set[str]] = {decision_id: set() for decision_id in decision_ids}
    for name, section in at.config.settings.client.items():
        if section.decision in clients:
            clients[section.decision].add(f"client:{name}")
    for row in tokens.read_issued_log(tokens.issued_log_file(at)):
        if row.get("dec") in clients:
            clients[row["dec"]].add(str(row.get("client_id")))
    return clients
