"""Decides whether an agent has lost its access, so that its webhook learns nothing more of its commands."""

from capabilities.resources import AGENT_PREFIX
from capabilities.revocation import RevocationKind, RevocationScope
from execution.store.access import authority, people
from execution.store.connection import Connection
from server.configuration.settings import Settings
from server.permissions.agent_owners import AgentOwners, agent_of


def has_lost_access(settings: Settings, principal: str, command_id: str, now_ms: int, conn: Connection) -> bool:
    """Whether the agent or the access behind this command was revoked, or the agent's person has left.

    Access that has merely expired does not count, nor does one revoked token, because the agent gets another.
    """
    grant = authority.find_grant(conn, command_id)
    if _is_revoked(conn, settings.gateway.tenant, principal, grant):
        return True
    if grant is None:
        return False
    owners = AgentOwners.load(settings, conn)
    if any(grant.decision_id in each.decisions for each in owners.removed):
        return True
    if not settings.team.is_shared:
        return False
    person = settings.operator.get(owners.of_agent(conn, principal, grant.decision_id))
    return person is not None and person.limits.has_ended(now_ms // 1000)


def _is_revoked(conn: Connection, tenant: str, principal: str, grant: authority.Grant | None) -> bool:
    restricted = {each.scope for each in authority.restrictions(conn)}
    if not restricted:
        return False
    names = [(RevocationKind.AGENT, principal)]
    if grant is not None:
        names += [(RevocationKind.CLIENT, grant.client_id), (RevocationKind.DECISION, grant.decision_id)]
    own = [each for each in people.all_decisions(conn, tenant) if AGENT_PREFIX + agent_of(each) == principal]
    if own:  # the command may be from before a renewal
        names.append((RevocationKind.DECISION, max(own, key=lambda each: each.opened_at_ms).decision_id))
    scopes = (RevocationScope(tenant=tenant, kind=kind, value=value) for kind, value in names)
    return any(authority.revocation_key(each) in restricted for each in scopes)
