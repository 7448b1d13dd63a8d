"""Changes what people and their agents may do, and ends the sign-ins that a change no longer allows."""

import asyncio
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from _remit.error_codes import ErrorCode
from capabilities.resources import AGENT_PREFIX
from execution.core.principals import PERSON
from execution.store.access import authority, refresh_tokens
from execution.store.commands import acts
from execution.store.connection import Connection
from server.configuration.inviters import provider_decides_approval
from server.configuration.loader import load_config
from server.configuration.roles import OperatorRole, OperatorVerb
from server.configuration.settings import OperatorSection, Settings
from server.exits import CommandFailed, ExitCode
from server.operations.access import tokens
from server.operations.access.limit_options import LimitOptions
from server.operations.people.invitations import cancel_ended_invitations
from server.operations.people.operator_config import edit_config, preview_edit
from server.permissions.operators import known_operators, named_operator, operators_with_role
from server.runtime.installation import Installation

_OPEN_DECISIONS_MAX: Final = 1_000_000


def change_access(
    home: Path,
    name: str,
    roles: Mapping[OperatorRole, bool],
    limits: Mapping[str, list[str]] | None,
    keys: Mapping[str, Any] | None = None,
    *,
    by: str = "",
    dry_run: bool = False,
) -> OperatorSection:
    """Give or take those roles, and replace the person's systems unless `limits` is None. Raises CommandFailed.

    `keys` are further keys of their section, with None for those to delete.
    """

    def edit_document(document: Any, settings: Settings) -> None:
        before = settings.operator[named_operator(settings, name)]
        after = [role.value for role in OperatorRole if roles.get(role, role in before.roles)]
        if before.sso is not None and before.sso.follows_groups:
            if roles or limits is not None:
                _check_only_ends_confirmation(settings, name, roles, limits)
        elif not after:
            fix = f"To end their access, run `remit people remove {name}`."
            raise CommandFailed(ErrorCode.USAGE, f"{name} would have no role left.", fix, ExitCode.USAGE)
        _check_roles_remain(settings, name, after)
        if keys and keys.get("until"):
            _check_others_remain(settings, name)
        section = document["operator"][name]
        for key, value in (keys or {}).items():
            section.pop(key, None)
            if value is not None:
                section[key] = value
        section["roles"] = after
        if limits is not None:
            for key in ("systems", "intents", "sites", "use_systems"):
                section.pop(key, None)
            section.update(limits)

    if dry_run:
        return preview_edit(home, edit_document).operator[name]
    edit_config(home, edit_document, by=by)
    return load_config(home).settings.operator[name]


async def apply_access(
    at: Installation,
    name: str,
    roles: Mapping[OperatorRole, bool],
    limits: Mapping[str, list[str]] | None,
    keys: Mapping[str, Any],
    *,
    by: str = "",
) -> OperatorSection:
    """Like `change_access`, and cancel the invitations that have ended before it or through it."""
    await cancel_ended_invitations(at)
    section = await asyncio.to_thread(change_access, at.config.home, name, roles, limits, keys, by=by)
    await cancel_ended_invitations(at)
    return section


def limit_keys(
    at: Installation, name: str, options: LimitOptions, limits: Mapping[str, list[str]] | None
) -> dict[str, Any]:
    """Return the `keys` of `change_access` for these options and its `limits`. Raises CommandFailed."""
    settings = at.config.settings
    if options.limits_writes and not settings.team.is_shared:
        fix = "Limit an agent's token instead, with the same option of `remit token issue`."
        raise CommandFailed(
            ErrorCode.USAGE, "People have their own agents only on a shared server.", fix, ExitCode.USAGE
        )
    systems = _used_systems(settings.operator[name]) if limits is None else limits.get("systems")
    return options.changed_keys(at, systems)


def _used_systems(section: OperatorSection) -> tuple[str, ...] | None:
    """Return the systems that their agents can have, or None for all."""
    named = section.use_systems or section.systems or section.intents
    return None if not named or "*" in named else named


def _check_roles_remain(settings: Settings, name: str, after: list[str]) -> None:
    if OperatorRole.APPROVE not in after and operators_with_role(settings, OperatorRole.APPROVE) == (name,):
        raise CommandFailed("operator_needed", f"Only {name} can approve.", "Add another approver first.")
    if OperatorRole.ISSUE not in after and operators_with_role(settings, OperatorRole.ISSUE) == (name,):
        raise CommandFailed("operator_needed", f"{name} is the only administrator.", "Add another one first.")


def _check_others_remain(settings: Settings, name: str) -> None:
    """Refuse an end date after which nobody could give access or approve."""
    for role in (OperatorRole.ISSUE, OperatorRole.APPROVE):
        lasting = [each for each in operators_with_role(settings, role) if settings.operator[each].until is None]
        if lasting == [name]:
            message = f"{name} is the only person who has the {role} role without an end date."
            raise CommandFailed("operator_needed", message, "Give someone else that role first.")


def _check_only_ends_confirmation(
    settings: Settings, name: str, roles: Mapping[OperatorRole, bool], limits: Mapping[str, list[str]] | None
) -> None:
    """Refuse a change that the person's groups would override."""
    is_trusted = provider_decides_approval(settings, settings.operator[name])
    if is_trusted or limits is not None or roles != {OperatorRole.APPROVE: False}:
        fix = f"Change their groups at the provider. Confirm an approver with `remit sso confirm {name} CODE`."
        raise CommandFailed("sso_decides", f"Single sign-on decides the access of {name}.", fix, ExitCode.USAGE)


def set_team_rules(home: Path, which: str) -> None:
    """Set `[team] rules`. Raises CommandFailed."""

    def edit_document(document: Any, settings: Settings) -> None:
        document.setdefault("team", {})
        document["team"]["rules"] = which

    edit_config(home, edit_document)


async def sign_out_excess_agents(at: Installation, name: str) -> list[str]:
    """End the access that this person signed but could not sign now. Return the agents' names.

    The issuer already refuses to renew their tokens. This makes the gateway refuse the current ones too.
    """
    operators, now_ms = known_operators(load_config(at.config.home).settings), at.clock.now_ms()

    def sign_out(conn: Connection) -> list[str]:
        agents = set()
        for decision in authority.list_decisions(conn, at.tenant, _OPEN_DECISIONS_MAX, open_at_ms=now_ms):
            if decision.opened_by != PERSON + name:
                continue
            act = acts.find(conn, decision.decision_id)
            if act and act.verb == OperatorVerb.DECISION_OPEN and not tokens.is_signed(decision, act, operators):
                authority.close_decision(conn, decision.decision_id, by="issuer", now_ms=now_ms)
                refresh_tokens.disconnect(conn, decision.decision_id)
                agents.add(act.subject.removeprefix(AGENT_PREFIX))
        return sorted(agents)

    return await at.store.transact(sign_out)
