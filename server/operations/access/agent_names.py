"""Turns the name that a person gives for an agent into the name that the journal has."""

from functools import partial

from _remit.error_codes import ErrorCode
from capabilities.resources import AGENT_PREFIX
from capabilities.revocation import RevocationKind, RevocationScope
from execution.core.principals import PERSON
from execution.store.access import authority, people
from execution.store.connection import Connection
from server.exits import CommandFailed, ExitCode
from server.permissions.agent_owners import agent_of
from server.permissions.person_limits import bot_agent
from server.runtime.installation import Installation


async def resolve_agent(at: Installation, name: str) -> str:
    """Return the principal, such as `agent:ann.bot.night` for the bot that is shown as `night`.

    An agent with exactly that name comes first. A name that nobody has yet is taken as it is, and so is one that starts
    with `agent:`. Raises CommandFailed if several bots have had the name.
    """
    if name.startswith(AGENT_PREFIX):
        return name
    bots = await at.store.read(partial(_bots_meant_by, at.tenant, name))
    if len(bots) > 1:
        message = f'More than one bot has had the name "{name}".'
        raise CommandFailed(ErrorCode.USAGE, message, f"Use one of: {', '.join(bots)}.", ExitCode.USAGE)
    return AGENT_PREFIX + (bots[0] if bots else name)


def _bots_meant_by(tenant: str, name: str, conn: Connection) -> list[str]:
    """The journal is searched instead of remit.toml, because a removed bot's work can still be listed and undone."""
    agents = {agent_of(decision) for decision in people.all_decisions(conn, tenant)}
    bots = sorted(agent for agent in agents if agent.endswith(bot_agent("", name)))
    namesake = RevocationScope(tenant=tenant, kind=RevocationKind.AGENT, value=AGENT_PREFIX + name)
    if bots and authority.is_known(conn, namesake):
        return []
    return bots


async def resolve_proposer(at: Installation, name: str | None) -> str:
    """Like `resolve_agent` for a filter, which may be empty or name a person as `operator:NAME`."""
    if not name or name.startswith(PERSON):
        return name or ""
    return await resolve_agent(at, name)


async def resolve_person_or_agent(at: Installation, name: str) -> str:
    """Return a bot's full name for its shown name, and any other name as it is."""
    if name in at.config.settings.operator or ":" in name:
        return name
    principal = await resolve_proposer(at, name)
    return principal.removeprefix(AGENT_PREFIX)
