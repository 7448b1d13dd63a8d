"""Finds the current limits of the person behind an agent or a command, for the issuer, the gateway and workers."""

import json
from pathlib import Path
from typing import Final

from capabilities.access_limits import NO_LIMITS, AccessLimits
from capabilities.resources import AGENT_PREFIX
from execution.core.command import Command
from execution.core.person import responsible_person
from execution.core.principals import PERSON, person_in_name
from execution.store.access import authority
from execution.store.connection import Connection
from execution.store.writer import Store
from server.configuration.loader import Config, ConfigError, load_settings_as_written
from server.configuration.roles import OperatorRole
from server.configuration.settings import Settings
from server.configuration.system_limits import known_systems
from server.exits import CommandFailed
from server.machine import SystemClock
from server.permissions.agent_owners import AgentOwners
from server.permissions.operators import rights_of
from server.permissions.reloading import ReloadedSettings

_DECISIONS_KEPT_MAX: Final = 4_096
_ENDED: Final = AccessLimits(until_s=0)


def bot_agent(owner: str, name: str) -> str:
    """Return the name of a bot's agent."""
    return f"{owner}.bot.{name}"


class PersonLimits:
    """It follows remit.toml and the sign-on provider's groups without a restart."""

    def __init__(self, config: Config, store: Store) -> None:
        self._settings = ReloadedSettings(config)
        self._home = config.home
        self._store = store
        self._decisions: dict[str, authority.StoredDecision] = {}

    async def of_agent(self, agent: str, decision_id: str) -> AccessLimits:
        """Return the limits of the agent's person. Raises StoreError."""
        settings = self._current_settings()
        if not settings.team.is_shared:
            return NO_LIMITS
        owners, decision = AgentOwners(settings.operator, ()), await self._decision(decision_id)
        name = owners.of_decision(decision) if decision else owners.of_external_agent(agent)
        if _is_bot_of(name, agent) and self._has_left(settings, name):
            return _ENDED
        return _limits(settings, self._home, name, agent, decision)

    def _has_left(self, settings: Settings, name: str) -> bool:
        """Whether the provider has said no. A bot keeps working while its owner merely has to sign in again."""
        if settings.sso is None or name not in settings.operator or not settings.operator[name].is_locked_out:
            return False
        from server.configuration.sso.memberships import Standing, read_memberships, standing_of

        try:
            standing = standing_of(settings, read_memberships(self._home), name, SystemClock().now_ms())
        except CommandFailed:
            return True
        return standing in (Standing.WITHDRAWN, Standing.NO_GROUP)

    async def of_command(self, root: Command) -> AccessLimits:
        """Return the limits of the person who asked for the undo, or else of the agent's. Raises StoreError."""
        is_requested = root.capability_id.startswith(PERSON)
        of_bot = NO_LIMITS if is_requested else await self._later_limits_of_bot(root)
        if not (name := responsible_person(root)):
            return of_bot
        decision = None if is_requested else await self._decision(root.decision_id)
        return _limits(self._current_settings(), self._home, name, root.principal, decision).narrowed(of_bot)

    async def _later_limits_of_bot(self, root: Command) -> AccessLimits:
        """Return the tables that a bot may change, if its access was replaced after it proposed the command."""
        if bot_agent("", "") not in root.principal:
            return NO_LIMITS
        later_id = _later_decision_id(self._current_settings(), root)
        return _tables_of(await self._decision(later_id) if later_id else None)

    async def _decision(self, decision_id: str) -> authority.StoredDecision | None:
        """Only a decision's signer, agent and limits are used, which never change."""
        if known := self._decisions.get(decision_id):
            return known
        found = await self._store.read(lambda conn: authority.find_decision(conn, decision_id))
        if found is not None:
            if len(self._decisions) >= _DECISIONS_KEPT_MAX:
                self._decisions.clear()
            self._decisions[decision_id] = found
        return found

    def _current_settings(self) -> Settings:
        try:
            return self._settings.current(force=self._settings.last_valid.sso is not None)
        except ConfigError:  # the lookup of operators reports it
            return self._settings.last_valid


def read_limits(config: Config, conn: Connection, root: Command) -> AccessLimits:
    """Like `PersonLimits.of_command`, in a snapshot that is already open."""
    is_requested = root.capability_id.startswith(PERSON)
    later_id = None if is_requested else _later_decision_id(config.settings, root)
    of_bot = _tables_of(authority.find_decision(conn, later_id) if later_id else None)
    if not (name := responsible_person(root)):
        return of_bot
    decision = None if is_requested else authority.find_decision(conn, root.decision_id)
    return _limits(config.settings, config.home, name, root.principal, decision).narrowed(of_bot)


def _later_decision_id(settings: Settings, root: Command) -> str | None:
    for name, client in settings.client.items():
        if root.principal == AGENT_PREFIX + bot_agent(client.owner, name) and client.decision != root.decision_id:
            return client.decision
    return None


def _tables_of(decision: authority.StoredDecision | None) -> AccessLimits:
    if decision is None:
        return NO_LIMITS
    return AccessLimits(writes=AccessLimits.of_decision(json.loads(decision.resources)).writes)


def _is_bot_of(name: str, agent: str) -> bool:
    return agent.removeprefix(AGENT_PREFIX).startswith(bot_agent(name, ""))


def limits_for_bots(settings: Settings, home: Path, owner: str) -> AccessLimits:
    """Return the limits that a person's bots have from her. While her sign-on has lapsed, her last groups decide."""
    person = settings.operator.get(owner)
    if person is None or not settings.team.is_shared:
        return NO_LIMITS
    if person.is_locked_out and person.sso is not None and person.sso.follows_groups:
        from server.configuration.sso.access import with_last_groups

        try:
            settings = with_last_groups(load_settings_as_written(home), home, owner)
        except CommandFailed, ConfigError:
            return _ENDED
        person = settings.operator.get(owner, person)
    if OperatorRole.ISSUE in person.roles or owner not in settings.operator:
        return person.limits
    rights = rights_of(settings, owner)
    covers = rights.covers_use if OperatorRole.USE in person.roles else rights.covers
    known = known_systems(settings)
    # A bot's access names whole systems, so one that its owner has only in part is left out.
    systems = tuple(name for name, (intent, places) in known.items() if all(covers(intent, at) for at in places))
    return person.limits if len(systems) == len(known) else person.limits.narrowed(AccessLimits(systems=systems))


def _limits(
    settings: Settings, home: Path, name: str, agent: str, decision: authority.StoredDecision | None
) -> AccessLimits:
    """A person's systems limit their bots and the agents that they connected themselves.

    A sign-on that has merely lapsed does not count as losing them, so that a proposal can wait overnight.
    """
    person = settings.operator.get(name)
    if person is None:
        return NO_LIMITS
    if _is_bot_of(name, agent):
        return limits_for_bots(settings, home, name)
    is_signer = decision is not None and decision.opened_by == PERSON + name
    is_own_agent = is_signer and person_in_name(agent.removeprefix(AGENT_PREFIX)) == name
    if not is_own_agent or person.is_locked_out or OperatorRole.ISSUE in person.roles:
        return person.limits
    return person.limits.narrowed(AccessLimits(systems=_used_systems(settings, name)))


def _used_systems(settings: Settings, name: str) -> tuple[str, ...]:
    if OperatorRole.USE not in settings.operator[name].roles:
        return ()
    signer = rights_of(settings, name)
    systems = known_systems(settings).items()
    return tuple(system for system, (intent, places) in systems if any(signer.covers_use(intent, at) for at in places))
