"""Hands a person's file to one agent."""

import json
from functools import partial

from _remit.error_codes import ErrorCode
from capabilities.resources import AGENT_PREFIX
from execution.store.access import people
from execution.store.commands import given_files
from execution.store.commands.acts import OperatorAct
from execution.store.commands.given_files import FileRecord
from execution.store.connection import Connection
from execution.text.sizes import format_size
from server.configuration.roles import OperatorRole
from server.exits import CommandFailed, ExitCode
from server.operations.access.signing import recording_act
from server.permissions.agent_owners import AgentOwners, agent_of
from server.runtime.installation import Installation


async def recipients(at: Installation, operator: str) -> list[str]:
    """Return the agents with access to a system that takes files. Only an issuer gets those of other people."""
    settings = at.config.settings
    systems = {each.grant for each in at.catalog.servers.values() if each.takes_files}
    now_ms = at.clock.now_ms()

    def find(conn: Connection) -> list[str]:
        owners = AgentOwners.load(settings, conn)
        found = {agent: owners.of_external_agent(agent) for agent in people.externally_issued_agents(conn, at.tenant)}
        for decision in people.all_decisions(conn, at.tenant):
            is_open = decision.closed_at_ms is None and decision.valid_until_ms > now_ms
            if is_open and agent_of(decision) and not systems.isdisjoint(json.loads(decision.intents)):
                found[AGENT_PREFIX + agent_of(decision)] = owners.of_decision(decision)
        is_issuer = OperatorRole.ISSUE in settings.operator[operator].roles
        return sorted(agent for agent, owner in found.items() if is_issuer or owner == operator)

    return await at.store.read(find) if systems else []


async def chosen_recipient(at: Installation, operator: str, agent: str | None) -> str:
    """Return the named agent, or the only one that could be meant. Raises CommandFailed."""
    possible = await recipients(at, operator)
    if not possible:
        fix = "Add a database with `remit wrap NAME --database URL`, and connect your agent."
        raise CommandFailed(ErrorCode.USAGE, "None of your agents can use a file.", fix, ExitCode.USAGE)
    if agent in possible or (agent is None and len(possible) == 1):
        return agent or possible[0]
    problem = "Several agents can use a file." if agent is None else "You cannot give a file to that agent."
    names = ", ".join(each.removeprefix(AGENT_PREFIX) for each in possible)
    raise CommandFailed(ErrorCode.USAGE, problem, f"Pass --to with one of: {names}.", ExitCode.USAGE)


def too_large_error() -> CommandFailed:
    """Return the refusal of a file that exceeds the limit."""
    problem = f"The file is larger than {format_size(given_files.BYTES_MAX)}."
    return CommandFailed("too_long", problem, "Save only the rows and columns that are needed, or divide it.")


async def give_file(at: Installation, act: OperatorAct, name: str, content: bytes) -> FileRecord:
    """Store the file for the agent that the signed action names. The action lacks the name, which must be erasable."""
    if not content:
        raise CommandFailed(ErrorCode.USAGE, "The file is empty.", "Save it again.", ExitCode.USAGE)
    store = partial(
        given_files.put,
        content=content,
        tenant=at.tenant,
        principal=act.subject,
        name=name,
        by=act.by,
        now_ms=at.clock.now_ms(),
    )
    async with recording_act(at, act):
        return await at.store.transact(store, locks=given_files.LOCKS)
