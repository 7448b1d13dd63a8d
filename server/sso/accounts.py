"""Decides whose account signed in, and adds or links people.

Only the issuer and subject identify a person. A name or email address can be a reason to refuse, never to accept.
"""

import re
from collections.abc import Collection
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from typing import Any, Final

from anyascii import anyascii

from _remit.error_codes import ErrorCode
from adapters.openid import Account
from execution.store.access import people
from execution.store.connection import Connection
from server.configuration.inviters import provider_decides_approval
from server.configuration.loader import Config
from server.configuration.roles import OperatorRole
from server.configuration.settings import PasskeySection, Settings
from server.configuration.sso.memberships import Membership, changing_memberships, read_memberships
from server.configuration.sso_sections import LinkSection
from server.exits import CommandFailed
from server.operations.people.invitations import FOLDER as INVITATIONS_FOLDER
from server.operations.people.operator_config import edit_config, set_passkeys
from server.permissions.agent_owners import agent_of
from server.permissions.operators import KEY_SUFFIX, KEYS_FOLDER, named_operator
from server.runtime.installation import Installation
from server.sso.provider import load_refresh_token, save_refresh_token, sso_of
from server.sso.unrecognized import find_unrecognized

NAME_CHARS_MAX: Final = 32
PASSKEYS_MAX: Final = 20
_AUTHOR: Final = "single sign-on"
_ASK_FOR_INVITATION: Final = "Ask an administrator for an invitation, then link your account on the Passkeys page."


@dataclass(frozen=True, slots=True, kw_only=True)
class SignIn:
    """A sign-in that the provider has confirmed."""

    link: LinkSection
    account: Account
    at_ms: int
    refresh_token: str | None = field(repr=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class UsedNames:
    """Names in the journal. A new person with an agent's name would be taken for its owner."""

    agents: Collection[str]
    removed_people: Collection[str]


async def load_used_names(at: Installation) -> UsedNames:
    """Read the names of all agents and removed people."""

    def read_journal(conn: Connection) -> UsedNames:
        agents = {agent_of(decision) for decision in people.all_decisions(conn, at.tenant)}
        return UsedNames(agents=agents, removed_people={each.name for each in people.removals(conn)})

    return await at.store.read(read_journal)


def linked_people(settings: Settings) -> dict[str, str]:
    """Return the names of the linked people, by account ID."""
    return {person.sso.account_id: name for name, person in settings.operator.items() if person.sso}


def record_sign_in(home: Path, name: str, sign_in: SignIn) -> None:
    """Store the person's current groups and refresh token."""
    account_id = sign_in.link.account_id
    if sign_in.refresh_token:
        save_refresh_token(home, account_id, sign_in.refresh_token)
    with changing_memberships(home) as memberships:
        before = memberships.get(account_id)
        memberships[account_id] = Membership(
            person=name,
            email=sign_in.account.email,
            groups=sign_in.account.groups or (),
            checked_at_ms=sign_in.at_ms,
            is_renewable=load_refresh_token(home, account_id) is not None,
            waiting_passkey=before.waiting_passkey if before and before.person == name else None,
        )


def check_groups(settings: Settings, account: Account) -> None:
    """Raise CommandFailed unless the account is in a mapped group."""
    sso = sso_of(settings)
    if account.groups is None:
        fix = "Ask an administrator to add you to a group, and to check that the provider sends this claim."
        raise CommandFailed("sso_no_group", f'The provider sent no "{sso.groups_claim}" claim for your account.', fix)
    if sso.group.keys().isdisjoint(account.groups):
        fix = f"Ask an administrator. The provider lists these groups: {', '.join(account.groups) or 'none'}."
        raise CommandFailed("sso_no_group", "None of your groups has access to Remit.", fix)


def name_for_newcomer(config: Config, sign_in: SignIn, used: UsedNames) -> str:
    """Return an unused name for an account that nobody has linked. Raises CommandFailed if it may not join."""
    settings, memberships = config.settings, read_memberships(config.home)
    if sign_in.link.account_id in memberships:
        raise CommandFailed("sso_removed", "An administrator removed this account from Remit.", _ASK_FOR_INVITATION)
    check_groups(settings, sign_in.account)
    _check_email_is_unused(sign_in.account, memberships.values())
    if sso_of(settings).invited_only:
        raise CommandFailed("sso_not_invited", "Only invited people can use this server.", _ASK_FOR_INVITATION)
    names = [name for text in (sign_in.account.username, sign_in.account.email) if (name := _as_name(text))]
    ever_linked = {each.person for each in memberships.values()}
    _check_is_nobody_known(config, names, set(used.removed_people) - ever_linked)
    if find_unrecognized(config, used.removed_people).pausing(sso_of(settings)).names:
        fix = (
            "If you already use this server, log in as before and link your account on the Passkeys page. "
            "Otherwise ask an administrator, who can see the reason with `remit sso status`."
        )
        raise CommandFailed("sso_joining_paused", "New people cannot join through single sign-on for now.", fix)
    aliases = [alias for person in settings.operator.values() for alias in person.aliases]
    taken = {*settings.operator, *settings.client, *used.removed_people, *ever_linked}
    taken |= {agent.rpartition(":")[2].partition(".")[0] for agent in (*used.agents, *aliases)}
    wanted = names[0] if names else "person"
    if wanted not in taken:
        return wanted
    return next(name for number in count(2) if (name := f"{wanted}-{number}") not in taken)


def add_person(home: Path, name: str, sign_in: SignIn, passkey: PasskeySection) -> None:
    """Add a person who has no role except those of their groups. Raises CommandFailed."""

    def edit_document(document: Any, settings: Settings) -> None:
        _check_is_unlinked(settings, sign_in.link)
        check_passkey_is_new(settings, passkey)
        if name in settings.operator:
            raise CommandFailed("operator_exists", f"The name {name} has just been taken.", "Sign in again.")
        link = sign_in.link.model_dump(exclude_defaults=True) | {"unconfirmed_passkeys": [passkey.id]}
        document.setdefault("operator", {})
        document["operator"][name] = {"roles": [], "passkeys": [], "sso": link}
        set_passkeys(document, name, [passkey.model_dump()])

    edit_config(home, edit_document, by=_AUTHOR)
    record_sign_in(home, name, sign_in)


def add_device(home: Path, link: LinkSection, passkey: PasskeySection) -> None:
    """Add a passkey to a linked person. If they can do more than the provider may grant, it awaits confirmation."""
    is_added = False

    def edit_document(document: Any, settings: Settings) -> None:
        nonlocal is_added
        check_passkey_is_new(settings, passkey)
        name = linked_people(settings).get(link.account_id)
        if name is None:
            raise CommandFailed("sso_removed", "An administrator removed this account from Remit.")
        person = settings.operator[name]
        assert person.sso is not None
        if len(person.passkeys) >= PASSKEYS_MAX:
            raise CommandFailed(
                ErrorCode.USAGE, f"You have {PASSKEYS_MAX} passkeys.", "Ask an administrator to remove one."
            )
        grantable = {OperatorRole.USE}
        if provider_decides_approval(settings, person):
            grantable.add(OperatorRole.APPROVE)
        is_added = person.sso.follows_groups and grantable.issuperset(person.roles)
        if is_added:
            set_passkeys(document, name, [each.model_dump() for each in (*person.passkeys, passkey)])
            document["operator"][name]["sso"]["unconfirmed_passkeys"] = [*person.sso.unconfirmed_passkeys, passkey.id]

    edit_config(home, edit_document, by=_AUTHOR)
    if not is_added:
        set_waiting_passkey(home, link, passkey)


def set_waiting_passkey(home: Path, link: LinkSection, passkey: PasskeySection | None) -> None:
    """Store or clear the passkey that awaits `remit sso confirm`."""
    with changing_memberships(home) as memberships:
        memberships[link.account_id] = memberships[link.account_id].model_copy(update={"waiting_passkey": passkey})


def link_account(home: Path, name: str, sign_in: SignIn) -> None:
    """Link an account to the person who asked for it with their own passkey or key. Raises CommandFailed."""
    # `remit up` signs with a key in the home, so that key must work while the provider is down.
    follows_groups = not (home / KEYS_FOLDER / f"{name}{KEY_SUFFIX}").exists()
    link = sign_in.link.model_copy(update={"follows_groups": follows_groups})
    memberships = read_memberships(home)

    def edit_document(document: Any, settings: Settings) -> None:
        if settings.operator[named_operator(settings, name)].sso is not None:
            raise CommandFailed("sso_linked", f"{name} has already linked an account.")
        _check_is_unlinked(settings, link)
        linked = linked_people(settings)
        _check_email_is_unused(sign_in.account, [each for key, each in memberships.items() if key in linked])
        if follows_groups:
            check_groups(settings, sign_in.account)
        document["operator"][name]["sso"] = link.model_dump(exclude_defaults=True)
        record_sign_in(home, name, sign_in)  # before the link is saved, or the person would briefly have no role

    edit_config(home, edit_document, by=_AUTHOR)


def check_passkey_is_new(settings: Settings, passkey: PasskeySection) -> None:
    """Raise CommandFailed if anyone has this passkey."""
    for person in settings.operator.values():
        if any(passkey.id == each.id or passkey.public_key == each.public_key for each in person.passkeys):
            raise CommandFailed("passkey_exists", "This passkey is already registered.")


def _check_is_unlinked(settings: Settings, link: LinkSection) -> None:
    if owner := linked_people(settings).get(link.account_id):
        raise CommandFailed("sso_linked", f"This account is already linked to {owner}.")


def _check_email_is_unused(account: Account, others: Collection[Membership]) -> None:
    if account.email and any(each.email.casefold() == account.email.casefold() for each in others):
        message = f"Another account with the address {account.email} has already signed in to Remit."
        raise CommandFailed("sso_email_taken", message, "Use that account, or ask an administrator.")


def _check_is_nobody_known(config: Config, names: Collection[str], removed: Collection[str]) -> None:
    """Refuse an account that may be an unlinked person's. With two names, they could approve their own changes."""
    similar = {*names, *(name.partition("-")[0] for name in names)}
    unlinked = [name for name, person in config.settings.operator.items() if person.sso is None]
    invited = [file.stem for file in (config.home / INVITATIONS_FOLDER).glob("*.json")]
    for name in (*unlinked, *invited):
        if _as_name(name) in similar:
            fix = "If that is you, log in as before and link your account on the Passkeys page. Otherwise ask an"
            message = f"Remit already has a person named {name}."
            raise CommandFailed("sso_name_taken", message, f"{fix} administrator for an invitation.")
    for name in removed:
        if _as_name(name) in similar:
            raise CommandFailed("sso_removed", f"An administrator removed a person named {name}.", _ASK_FOR_INVITATION)


def _as_name(text: str) -> str:
    words = re.findall("[a-z0-9]+", anyascii(text.partition("@")[0]).lower())
    return "-".join(words)[:NAME_CHARS_MAX].rstrip("-")
