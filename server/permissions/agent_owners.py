"""Decides which person an agent belongs to."""

import json
import logging
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from capabilities.resources import AGENT_PREFIX
from execution.core.principals import PERSON
from execution.ports import Clock
from execution.proposal import Proposer
from execution.store.access import authority, changes
from execution.store.access import people as _people
from execution.store.connection import Connection
from execution.store.writer import Store
from server.configuration.access_edits import TEAM, is_person
from server.configuration.loader import Config, ConfigError
from server.configuration.roles import OperatorRole
from server.configuration.settings import OperatorSection, Settings
from server.permissions.reloading import ReloadedSettings

_OWN_COMMANDS: Final = "command/by-agent/"
_TEAM_RECHECK_S: Final = 10.0
"""A lone owner's proposals pay for at most one query in this time."""

log = logging.getLogger("remit.operators")


@dataclass(frozen=True, slots=True)
class AgentOwners:
    """The current and the removed people. Its methods return a person's name, or "" if the agent is nobody's."""

    people: Mapping[str, OperatorSection]
    removed: Sequence[_people.Removal]

    @staticmethod
    def load(settings: Settings, conn: Connection) -> AgentOwners:
        """Combine the configuration with the journal's removals."""
        return AgentOwners(settings.operator, _people.removals(conn))

    def of_agent(self, conn: Connection, agent: str, decision_id: str) -> str:
        """Return the person of an agent that acts under this decision, which another issuer may have made."""
        if decision := authority.find_decision(conn, decision_id):
            return self.of_decision(decision)
        return self.of_external_agent(agent)

    def of_external_agent(self, agent: str) -> str:
        """Return the person of an agent whose tokens come from another issuer."""
        current = {name: section.aliases for name, section in self.people.items()}
        removed = {each.name: each.aliases for each in self.removed}
        return _owner_by_name(agent, current) or _owner_by_name(agent, removed)

    def name_freed_at_ms(self, agent: str) -> int:
        """Return when the last person was removed who had this agent by its name or as an alias, or 0."""
        others = dict.fromkeys(self.people, ())
        former = (
            each for each in self.removed if _owner_by_name(agent, {**others, each.name: each.aliases}) == each.name
        )
        return max((each.at_ms for each in former), default=0)

    def of_decision(self, decision: authority.StoredDecision) -> str:
        """Return the decision's signer, unless an administrator signed it for another person's agent."""
        for removal in self.removed:
            if decision.decision_id in removal.decisions:
                return removal.name
        agent = agent_of(decision)
        signer = decision.opened_by.removeprefix(PERSON)
        is_administrator = signer in self.people and OperatorRole.ISSUE in self.people[signer].roles
        if _is_named_after(agent, signer) and not is_administrator:
            return signer
        return _owner_by_name(agent, {name: section.aliases for name, section in self.people.items()}) or signer


def agent_of(decision: authority.StoredDecision) -> str:
    """Return the name of the decision's agent, or "" if it is for an operator's own proposal."""
    own = (each for each in json.loads(decision.resources) if each.startswith(_OWN_COMMANDS))
    return next(own, "").removeprefix(_OWN_COMMANDS)


def _owner_by_name(agent: str, aliases: Mapping[str, Sequence[str]]) -> str:
    agent = agent.removeprefix(AGENT_PREFIX).casefold()
    for name, own in aliases.items():
        if agent in (alias.rpartition(":")[2].casefold() for alias in own):
            return name
    return max((name for name in aliases if _is_named_after(agent, name)), key=len, default="")


def _is_named_after(agent: str, name: str) -> bool:
    return f"{agent}.".startswith(f"{name.casefold()}.")


def _recorded_person(access: Mapping[str, str]) -> OperatorSection:
    """Return as much of a person's section as says which agents are theirs."""
    return OperatorSection.model_construct(
        roles=tuple(map(OperatorRole, json.loads(access["roles"]))),
        aliases=tuple(json.loads(access.get("aliases", "[]"))),
    )


class ProposalOwners:
    """Names the person of each new proposal on a shared server. It follows changes of remit.toml without a restart.

    A gateway's copy of that file may lack the team. The journal's record of access then supplies the people.
    """

    def __init__(self, config: Config, store: Store, clock: Clock) -> None:
        self._settings = ReloadedSettings(config)
        self._store = store
        self._clock = clock
        self._may_be_copy = config.database_override is not None or config.settings.database is not None
        self._no_team_until_s = -math.inf

    async def person_of(self, proposer: Proposer) -> str:
        """Return the agent's person, also if an operator repeats or undoes that agent's command."""
        if proposer.principal.startswith(PERSON):
            return ""
        settings = self._current_settings()
        people = settings.operator if settings.team.is_shared else await self._recorded_team()
        if not people:
            return ""

        def read_journal(conn: Connection) -> str:
            return AgentOwners(people, _people.removals(conn)).of_agent(conn, proposer.principal, proposer.decision_id)

        return await self._store.read(read_journal)

    async def _recorded_team(self) -> Mapping[str, OperatorSection]:
        """Return the people of the journal's team, or nobody if it has none."""
        if not self._may_be_copy or self._clock.awake_s() < self._no_team_until_s:
            return {}
        known = await self._store.read(changes.load_known)
        if "url" not in known.get(TEAM, {}):
            self._no_team_until_s = self._clock.awake_s() + _TEAM_RECHECK_S
            return {}
        return {name: _recorded_person(access) for name, access in known.items() if is_person(name)}

    def _current_settings(self) -> Settings:
        try:
            return self._settings.current()
        except ConfigError as error:
            log.warning("cannot reload remit.toml; keeping the previous people: %s", error)
            return self._settings.last_valid
