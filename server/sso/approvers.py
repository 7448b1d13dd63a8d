"""The administrator's confirmation, without which the provider cannot make anyone an approver."""

import re
from collections.abc import Collection
from pathlib import Path
from typing import Any

from server.configuration.loader import Config
from server.configuration.roles import OperatorRole
from server.configuration.settings import PasskeySection, Settings
from server.configuration.sso.access import approval_limits, granted_by
from server.configuration.sso.memberships import Membership, Standing, read_memberships, standing_of
from server.configuration.sso_sections import LinkSection
from server.exits import CommandFailed, ExitCode
from server.machine import SystemClock
from server.operations.people.operator_config import edit_config, set_passkeys
from server.permissions.operators import named_operator
from server.sso.accounts import check_passkey_is_new, set_waiting_passkey
from server.sso.provider import sso_of


def link_of(settings: Settings, name: str) -> LinkSection:
    """Return the person's link. Raises CommandFailed."""
    link = settings.operator[name].sso if name in settings.operator else None
    if link is None:
        raise CommandFailed(
            "sso_not_linked", f'Nobody named "{name}" has linked an account.', "Run `remit sso status`."
        )
    return link


def awaits_confirmation(config: Config, name: str) -> bool:
    """Whether the person has a waiting passkey, or groups that would let them approve more than they can."""
    settings, memberships = config.settings, read_memberships(config.home)
    person, link = settings.operator[name], link_of(settings, name)
    membership = memberships.get(link.account_id)
    if membership is None or settings.sso is None:
        return False
    if membership.waiting_passkey is not None:
        return True
    is_active = standing_of(settings, memberships, name, SystemClock().now_ms()) is Standing.ACTIVE
    limits = approval_limits(settings, granted_by(settings.sso, membership.groups).approve)
    if not is_active or not link.follows_groups or limits.get("intents") == []:
        return False
    current = person.model_dump(include={"intents", "sites"}, exclude_none=True)
    return OperatorRole.APPROVE not in person.roles or {key: sorted(its) for key, its in current.items()} != limits


def confirm_person(config: Config, name: str, codes: Collection[str]) -> None:
    """Confirm the passkeys with those codes, and remove the person's other unconfirmed ones. Raises CommandFailed.

    The code of a waiting passkey only adds that device. Any other also lets them approve what their groups allow now.
    """
    link = link_of(config.settings, name)
    membership = _membership_of(config.home, name, link)
    waiting = membership.waiting_passkey
    wanted = {re.sub(r"[\s-]", "", code).lower() for code in codes}

    def edit_document(document: Any, settings: Settings) -> None:
        person, section = settings.operator[named_operator(settings, name)], document["operator"][name]
        unconfirmed = link_of(settings, name).unconfirmed_passkeys
        kept = [each for each in person.passkeys if each.id not in unconfirmed or _code(each) in wanted]
        confirms_role = link.follows_groups and not wanted.isdisjoint(map(_code, kept))
        if waiting is not None and _code(waiting) in wanted:
            check_passkey_is_new(settings, waiting)
            kept.append(waiting)
        if not wanted.issubset(map(_code, kept)):
            fix = f"Check it with {name}. If it is correct, someone else may have used their account."
            raise CommandFailed("code_differs", "Nothing was changed: the code does not match.", fix, ExitCode.AUTH)
        set_passkeys(document, name, [each.model_dump() for each in kept])
        section["sso"].pop("unconfirmed_passkeys", None)
        systems = granted_by(sso_of(settings), membership.groups).approve
        if confirms_role and systems:
            section["roles"] = sorted(role.value for role in {*person.roles, OperatorRole.APPROVE})
            section.pop("intents", None)
            section.pop("sites", None)
            section.update(approval_limits(settings, systems))

    edit_config(config.home, edit_document)
    set_waiting_passkey(config.home, link, None)


def _membership_of(home: Path, name: str, link: LinkSection) -> Membership:
    membership = read_memberships(home).get(link.account_id)
    if membership is None:
        raise CommandFailed("sso_not_linked", f"The groups of {name} are unknown.", "Ask them to sign in again.")
    return membership


def _code(passkey: PasskeySection) -> str:
    return passkey.passkey().code.replace("-", "")
