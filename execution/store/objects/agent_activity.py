"""Finds which agents have commands, and the requests to undo their work."""

from sqlalchemy import Connection, func, select

from capabilities.resources import AGENT_PREFIX
from execution.core.command import Command
from execution.store import schema
from execution.store.commands import registry
from execution.store.commands.registry import ROOTS, C


def last_proposals(conn: Connection, tenant: str) -> dict[str, int]:
    """Return when each agent's newest command was proposed, newest first."""
    newest = func.max(C.created_at_ms)
    query = select(C.principal, newest).where(C.tenant == tenant, ROOTS, C.principal.startswith(AGENT_PREFIX))
    return {row[0]: row[1] for row in conn.execute(query.group_by(C.principal).order_by(newest.desc()))}


def newest_of_each_kind(conn: Connection, tenant: str, agent: str) -> list[Command | None]:
    """Return one of the agent's commands for each intent and place, which is what a person's roles are limited by."""
    query = select(func.max(C.command_id)).where(C.tenant == tenant, ROOTS, C.principal == agent)
    command_ids = list(conn.scalars(query.group_by(C.command_type, C.site)))
    return [registry.find(conn, command_id) for command_id in command_ids]


def newest_act_ids(conn: Connection, verb: str, agent: str, limit: int) -> list[str]:
    """Return the newest of these actions whose subject is the agent. Their signatures are not checked."""
    acts = schema.ACTS.c
    query = select(acts.act_id).where(acts.subject == agent, acts.verb == verb)
    return list(conn.scalars(query.order_by(acts.at_ms.desc()).limit(limit)))
