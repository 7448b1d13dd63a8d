"""Lists who can do what, for `remit people ls` and the People page."""

import json
from collections import defaultdict
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final

from execution.core.principals import PERSON
from execution.store.access import authority
from execution.store.access import people as _people
from execution.store.connection import Connection
from server.configuration.roles import OperatorRole
from server.configuration.settings import OperatorSection
from server.operations.people.invitations import invitation_state, invitations_of
from server.operations.people.removal import is_open
from server.operations.rules.rules import list_rules
from server.permissions.agent_owners import AgentOwners, agent_of
from server.runtime.installation import Installation

_ALL: Final = "all systems"
_DUTIES: Final = {
    OperatorRole.ISSUE: "give access",
    OperatorRole.REPAIR: "stop and repair commands",
    OperatorRole.AUDIT: "audit",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Person:
    """One person. `uses` and `approves` name their systems in words, and are empty without that role.

    `state` is `active`, `no access`, `ended`, or that of their invitation: `invited`, `unconfirmed` or `expired`.
    """

    name: str
    state: str
    roles: tuple[str, ...]
    uses: str
    approves: str
    duties: tuple[str, ...]
    logins: tuple[str, ...]
    agents: tuple[str, ...]
    rules: tuple[str, ...]
    read_only: bool
    tables: tuple[str, ...] | None
    until: str | None
    emergency: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class ConnectedAgent:
    """An agent with open access, and the person who is responsible for it."""

    name: str
    person: str
    decision: authority.StoredDecision
    until_ms: int

    @property
    def systems(self) -> list[str]:
        """The systems that its access names."""
        return list(json.loads(self.decision.intents))


async def list_people(at: Installation) -> list[Person]:
    """Return the configured people by name, and then those who are invited."""
    agents = await at.store.read(partial(_agents_by_person, at))
    rules = [view.rule for view in await list_rules(at)]

    def describe(name: str, section: OperatorSection, state: str) -> Person:
        return Person(
            name=name,
            state="ended" if section.limits.has_ended(at.clock.now_ms() // 1000) else state,
            read_only=section.read_only,
            tables=section.tables,
            until=section.until,
            emergency=section.emergency and OperatorRole.APPROVE in section.roles,
            roles=tuple(map(str, section.roles)),
            uses=_with_write_limits(_used_systems(section), section),
            approves=_describe_limits(section) if OperatorRole.APPROVE in section.roles else "",
            duties=tuple(duty for role, duty in _DUTIES.items() if role in section.roles),
            logins=_logins(section),
            agents=tuple(sorted(agents.get(name, ()))),
            rules=tuple(rule.terms.name for rule in rules if rule.act.by == PERSON + name),
        )

    configured = sorted(at.config.settings.operator.items())
    people = [describe(name, section, "active" if section.roles else "no access") for name, section in configured]
    with suppress(PermissionError):  # a console that runs as another user cannot read the invitations
        for invitation in invitations_of(at):
            if invitation.section is not None:
                section = OperatorSection.model_validate(invitation.section, strict=False)
                people.append(describe(invitation.name, section, await invitation_state(at, invitation)))
    return people


def _agents_by_person(at: Installation, conn: Connection) -> dict[str, set[str]]:
    agents = defaultdict(set)
    for each in connected_agents(at, conn):
        agents[each.person].add(each.name)
    return agents


def connected_agents(at: Installation, conn: Connection) -> list[ConnectedAgent]:
    """Return every agent that has access now, with the decision that lasts longest."""
    owners = AgentOwners.load(at.config.settings, conn)
    revoked = {each.scope for each in authority.restrictions(conn)}
    agents = {}
    for decision in sorted(_people.all_decisions(conn, at.tenant), key=lambda each: each.valid_until_ms):
        agent = agent_of(decision)
        scopes = (f"revoked:agent:agent:{agent}", f"revoked:decision:{decision.decision_id}")
        if agent and is_open(decision, at.clock.now_ms()) and revoked.isdisjoint(scopes):
            person = owners.of_decision(decision)
            until_ms = _end_ms(decision, at.config.settings.operator.get(person))
            if until_ms > at.clock.now_ms():
                agents[agent, person] = ConnectedAgent(name=agent, person=person, decision=decision, until_ms=until_ms)
    return [agents[key] for key in sorted(agents)]


def _end_ms(decision: authority.StoredDecision, person: OperatorSection | None) -> int:
    if person is None or person.limits.until_s is None:
        return decision.valid_until_ms
    return min(decision.valid_until_ms, person.limits.until_s * 1000)


def _with_write_limits(systems: str, section: OperatorSection) -> str:
    writes = section.limits.writes
    if not systems or writes is None:
        return systems
    return f"{systems} (changes only {', '.join(writes)})" if writes else f"{systems} (read-only)"


def _used_systems(section: OperatorSection) -> str:
    if OperatorRole.ISSUE in section.roles:
        return _ALL
    if OperatorRole.USE not in section.roles:
        return ""
    if section.use_systems is None:
        return _describe_limits(section)
    return _ALL if "*" in section.use_systems else ", ".join(section.use_systems)


def _describe_limits(section: OperatorSection) -> str:
    if () in (section.intents, section.sites):
        return ""
    if section.systems and section.sso is None:  # groups may narrow `intents`
        return ", ".join(section.systems)
    systems = _ALL if section.intents is None else ", ".join(section.intents)
    return systems if section.sites is None else f"{systems} (only {', '.join(section.sites)})"


def _logins(section: OperatorSection) -> tuple[str, ...]:
    logins = ["key file"] if section.key else []
    if count := len(section.passkeys):
        logins.append("passkey" if count == 1 else f"{count} passkeys")
    if section.sso is not None:
        logins.append("single sign-on")
    return tuple(logins)
