"""Validates the name, roles and limits of a person who is to be invited."""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Any

from _remit.error_codes import ErrorCode
from capabilities.identifiers import is_segment
from server.configuration.limit_keys import limits_in
from server.configuration.settings import Settings
from server.configuration.system_limits import known_systems, systems_key
from server.exits import CommandFailed, ExitCode
from server.operations.access.limit_options import LimitOptions
from server.operations.access.own_agents import PERSON_CHARS_MAX
from server.operations.people.invitations import with_earlier_terms
from server.runtime.installation import Installation


@dataclass(frozen=True, slots=True)
class InvitationTerms:
    """The roles and limits as they were given."""

    roles: list[str]
    systems: tuple[str, ...]
    sites: tuple[str, ...]
    all_systems: bool
    limits: LimitOptions

    def section(self, at: Installation, name: str, earlier: dict[str, Any]) -> dict[str, Any]:
        """Apply them to the terms of an earlier invitation, which may be empty. Raises CommandFailed."""
        if self.systems and self.all_systems:
            problem = "--system and --all-systems cannot be combined."
            raise CommandFailed(ErrorCode.USAGE, problem, "Remove one.", ExitCode.USAGE)
        roles = list(dict.fromkeys(["use"] * self.limits.limits_writes + self.roles))
        roles = roles or earlier.get("roles", ["use", "approve"])
        if "use" in roles and not at.config.settings.team.is_shared:
            fix = "Start it with `remit up --url https://HOST`, or add --approve to invite someone who only approves."
            raise CommandFailed("no_address", "This server has no URL that colleagues can connect to.", fix)
        lifted = dict.fromkeys(("systems", "intents", "sites")) if self.all_systems else {}
        section = with_earlier_terms(earlier, lifted | _section(at, name, roles, self.systems, self.sites))
        section = with_earlier_terms(section, self.limits.changed_keys(at, self.systems or None))
        if limits_in(section).has_ended(at.clock.now_ms() // 1000):
            problem = f"The earlier invitation limited the access of {name} to {section['until']}, which has passed."
            raise CommandFailed(ErrorCode.USAGE, problem, "Add --until WHEN, or --until never.", ExitCode.USAGE)
        return section


def _section(
    at: Installation, name: str, roles: list[str], systems: Collection[str], sites: Collection[str]
) -> dict[str, Any]:
    """Return a new person's roles and systems. Only someone without agents can have a part of a system."""
    settings = at.config.settings
    others = set(systems) - known_systems(settings).keys()
    if not sites and not any(each.partition(".")[0] in settings.grants() for each in others):
        return {"roles": roles, **systems_key(settings, systems)}
    if "use" in roles:
        message = "Someone who uses agents can be limited only to whole systems."
        fix = f"Invite them with --approve alone, or use --system with: {', '.join(sorted(known_systems(settings)))}."
        raise CommandFailed("unknown_system" if others else ErrorCode.USAGE, message, fix, ExitCode.USAGE)
    return new_section(at, name, roles, systems, sites)


def approver_section(settings: Settings, name: str, systems: Collection[str]) -> dict[str, Any]:
    """Return the settings of a new person who only approves, on these systems or on all. Raises CommandFailed."""
    check_new_name(settings, name)
    return {"roles": ["approve"], **systems_key(settings, systems)}


def check_new_name(settings: Settings, name: str) -> None:
    if not is_segment(name) or len(name) > PERSON_CHARS_MAX:
        fix = f"Use at most {PERSON_CHARS_MAX} lower-case letters, digits, dots and dashes."
        raise CommandFailed(ErrorCode.USAGE, f'Invalid name "{name}".', fix, ExitCode.USAGE)
    if name in settings.operator:
        fix = (
            f"To change their access, run `remit people set {name}`. "
            f"For another passkey, run `remit people invite {name} --add-device`."
        )
        raise CommandFailed("operator_exists", f"{name} is already on this server.", fix, ExitCode.USAGE)


def new_section(
    at: Installation, name: str, roles: Collection[str], intents: Collection[str], sites: Collection[str]
) -> dict[str, list[str]]:
    """Return the settings of a person who is limited to these intents, tools and sites. Raises CommandFailed."""
    settings = at.config.settings
    if name in settings.operator:
        fix = "Choose another name, or use --add-device to give this operator another passkey."
        raise CommandFailed("operator_exists", f"Operator {name} already exists.", fix, ExitCode.USAGE)
    tools = [each.removeprefix("propose_") for each in at.catalog.intents if "." in each]
    _check_known("intent", intents, [*settings.grants(), *tools])
    grants = [each.partition(".")[0] for each in intents or settings.grants()]
    _check_known("site", sites, {place for grant in grants for place in settings.places(grant)})
    section = {"roles": roles, "intents": intents, "sites": sites}
    return {key: list(map(str, values)) for key, values in section.items() if values}


def _check_known(kind: str, names: Collection[str], known: Collection[str]) -> None:
    for name in names:
        if name not in known:
            fix = f"Use one of: {', '.join(sorted(known))}."
            raise CommandFailed(f"unknown_{kind}", f'Unknown {kind} "{name}".', fix, ExitCode.USAGE)
