"""Decides whose page a person may open."""

from functools import partial

from capabilities.revocation import RevocationKind, RevocationScope
from execution.store.access import authority
from execution.store.connection import Connection
from execution.store.objects.agent_activity import newest_of_each_kind
from server.console.rendering import OperatorRequest
from server.exits import CommandFailed
from server.operations.access.agent_names import resolve_agent


async def visible_agent(visit: OperatorRequest) -> str:
    """Return the principal that the path names. Raises the same CommandFailed for an unknown and for a hidden one."""
    name = visit.request.path_params["agent"]
    if name.isprintable():
        agent = await resolve_agent(visit.at, name)
        if await visit.at.store.read(partial(sees_agent, visit, agent)):
            return agent
    raise CommandFailed("not_found", "This agent does not exist, or has proposed nothing that you may see.")


def sees_agent(visit: OperatorRequest, agent: str, conn: Connection) -> bool:
    """Whether the agent exists, and the person may see everything or one of its commands."""
    viewer = visit.viewer
    if viewer.sees_all:
        return authority.is_known(conn, _scope_of(visit, agent))
    return any(map(viewer.sees, newest_of_each_kind(conn, visit.at.tenant, agent)))


def revocation_key_of(visit: OperatorRequest, agent: str) -> str:
    """Return the restriction that stops the agent."""
    return authority.revocation_key(_scope_of(visit, agent))


def _scope_of(visit: OperatorRequest, agent: str) -> RevocationScope:
    return RevocationScope(tenant=visit.at.tenant, kind=RevocationKind.AGENT, value=agent)
