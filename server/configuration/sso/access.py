"""Replaces the roles of linked people with those that they have now. `load_config` does this for every process.

Groups alone give the `use` role. They can only narrow what remit.toml lets a person approve, unless the administrator
set `trust_approvers`. A person whom the provider no longer confirms has no role.
"""

from collections.abc import Collection
from pathlib import Path

from capabilities.access_limits import ANY_TABLE, AccessLimits
from server.configuration.end_dates import NO_ACCESS
from server.configuration.inviters import provider_decides_approval
from server.configuration.limit_keys import keys_of
from server.configuration.roles import OperatorRole
from server.configuration.settings import OperatorSection, Settings
from server.configuration.sso.memberships import Memberships, Standing, read_memberships, standing_of
from server.configuration.sso_sections import ALL_SYSTEMS, GroupSection, SsoSection
from server.configuration.system_limits import limits_for
from server.exits import CommandFailed
from server.machine import SystemClock

_latest: dict[Path, tuple[object, Settings]] = {}
"""Each home's last inputs and result. Callers recognize unchanged settings by their identity."""


def with_current_access(settings: Settings, home: Path) -> Settings:
    """Return the settings with each linked person's current roles and systems."""
    try:
        memberships = read_memberships(home)
    except CommandFailed:  # people who are not linked keep working, and `remit doctor` reports the file
        memberships = {}
    groups = _current_groups(settings, memberships)
    inputs, result = _latest.get(home, (None, settings))
    if inputs != (settings, groups):
        people = {name: _with_groups(settings, settings.operator[name], its) for name, its in groups.items()}
        result = settings.model_copy(update={"operator": settings.operator | people})
        _latest[home] = (settings, groups), result
    return result


def with_last_groups(written: Settings, home: Path, name: str) -> Settings:
    """Give one person what the provider last confirmed, however long ago. Raises CommandFailed."""
    person = written.operator.get(name)
    if person is None or person.sso is None:
        return written
    membership = read_memberships(home).get(person.sso.account_id)
    groups = _without_ended_groups(written, membership.groups if membership else (), SystemClock().now_ms() // 1000)
    return written.model_copy(update={"operator": written.operator | {name: _with_groups(written, person, groups)}})


def granted_by(sso: SsoSection, groups: Collection[str]) -> GroupSection:
    """Return what those groups allow together."""
    mapped = [section for name, section in sso.group.items() if name in groups]
    use = {system for section in mapped for system in section.use}
    approve = {system for section in mapped for system in section.approve}
    return GroupSection(use=tuple(sorted(use)), approve=tuple(sorted(approve)))


def system_names(settings: Settings) -> set[str]:
    """Return the names that a group can be mapped to."""
    return {ALL_SYSTEMS, *settings.intent, *settings.site, *settings.service}


def approval_limits(settings: Settings, systems: Collection[str]) -> dict[str, list[str]]:
    """Return `intents` and `sites` that include no other system. Systems that no longer exist are left out."""
    known = system_names(settings).intersection(systems)
    if ALL_SYSTEMS in known:
        return {}
    try:
        return limits_for(settings, known) or {"intents": []}
    except CommandFailed:
        return {"intents": sorted(known.intersection(settings.intent))}


def has_unconfirmed_passkey(person: OperatorSection) -> bool:
    """Whether only the provider vouches for one of the person's passkeys."""
    return person.sso is not None and any(each.id in person.sso.unconfirmed_passkeys for each in person.passkeys)


def _current_groups(settings: Settings, memberships: Memberships) -> dict[str, tuple[str, ...]]:
    now_ms, groups = SystemClock().now_ms(), {}
    for name, person in settings.operator.items():
        if person.sso is not None and person.sso.follows_groups:
            is_active = standing_of(settings, memberships, name, now_ms) is Standing.ACTIVE
            its = memberships[person.sso.account_id].groups if is_active else ()
            groups[name] = _without_ended_groups(settings, its, now_ms // 1000)
    return groups


def _without_ended_groups(settings: Settings, groups: tuple[str, ...], now_s: int) -> tuple[str, ...]:
    """If all of a person's groups have ended, they are kept, and give the person an end date in the past."""
    mapped = settings.sso.group if settings.sso else {}
    return tuple(name for name in groups if name in mapped and not mapped[name].limits.has_ended(now_s)) or groups


def _group_limits(settings: Settings, groups: Collection[GroupSection]) -> AccessLimits:
    """Return limits that allow whatever one of the groups allows."""
    ends = [each.limits.until_s for each in groups]
    until_s = None if None in ends else max(filter(None, ends), default=None)
    if all(each.limits.writes is None for each in groups if each.use):
        return AccessLimits(until_s=until_s)
    writes: set[str] = set()
    for each in groups:
        for system in system_names(settings) - {ALL_SYSTEMS} if ALL_SYSTEMS in each.use else each.use:
            tables = each.limits.tables_of(system)
            writes |= {f"{system}:{table}" for table in ((ANY_TABLE,) if tables is None else tables)}
    return AccessLimits(writes=tuple(sorted(writes)), until_s=until_s)


def _with_groups(settings: Settings, person: OperatorSection, groups: Collection[str]) -> OperatorSection:
    if settings.sso is None or not groups:
        return person.model_copy(update=NO_ACCESS)
    granted = granted_by(settings.sso, groups)
    roles = set() if has_unconfirmed_passkey(person) else set(person.roles) - {OperatorRole.USE}
    if provider_decides_approval(settings, person):
        roles.add(OperatorRole.APPROVE)
        person = person.model_copy(update={"systems": None, "intents": None, "sites": None})
    mapped = [section for name, section in settings.sso.group.items() if name in groups]
    person = person.model_copy(update=keys_of(person.limits.narrowed(_group_limits(settings, mapped))))
    limits = approval_limits(settings, granted.approve)
    intents = _narrowed(person.intents, limits.get("intents"), has_tools=True)
    sites = _narrowed(person.sites, limits.get("sites"), has_tools=False)
    if intents == () or sites == ():
        roles.discard(OperatorRole.APPROVE)
    if granted.use:
        roles.add(OperatorRole.USE)
    ordered = tuple(role for role in OperatorRole if role in roles)
    return person.model_copy(update={"roles": ordered, "intents": intents, "sites": sites, "use_systems": granted.use})


def _narrowed(own: tuple[str, ...] | None, allowed: list[str] | None, *, has_tools: bool) -> tuple[str, ...] | None:
    """Intersect two limits, where None means no limit. With `has_tools`, `own` may contain SERVER.TOOL."""
    if allowed is None:
        return own
    if own is None:
        return tuple(allowed)
    return tuple(name for name in own if name in allowed or (has_tools and name.partition(".")[0] in allowed))
