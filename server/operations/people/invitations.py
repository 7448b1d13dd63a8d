"""Invites operators, and adds them once the inviter has confirmed their passkey.

The invitation's terms and secret stay in the inviter's home. The link carries the secret in its fragment, which
browsers do not send, and the browser authenticates the new passkey with it. Write access to the database is therefore
not enough to enroll. Someone who intercepts the link cannot enroll either: the inviter needs the passkey's code, and
gets it from the invited person.
"""

import hashlib
import hmac
import re
import shlex
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from pydantic import BaseModel, Field, ValidationError

from _remit.error_codes import ErrorCode
from capabilities import base64url
from capabilities.identifiers import is_segment
from capabilities.keyfile import PRIVATE_MODE, replace_file
from capabilities.passkeys import Passkey, registered_passkey
from execution.core.principals import PERSON
from execution.store.access import invitations as stored
from execution.store.commands import acts
from execution.text.timestamps import format_timestamp
from server.configuration.inviters import SERVER
from server.configuration.loader import load_config
from server.configuration.removed_people import remembered
from server.configuration.roles import OperatorRole, OperatorVerb
from server.exits import CommandFailed, ExitCode
from server.jobs.access_watch import record_waiting_edits
from server.jobs.removal_watch import follow_removals
from server.machine import new_secret
from server.operations.people.operator_config import add_passkey, end_phone_alerts, is_writable, possible_authors
from server.permissions.operators import operators_with_role
from server.runtime.installation import Installation

FOLDER: Final = "invitations"
DEFAULT_VALID_S: Final = 3 * 86_400


class Invitation(BaseModel, frozen=True):
    """`section` holds the new operator's settings. It is None if an existing operator adds a device."""

    name: str
    origin: str
    section: dict[str, Any] | None
    expires_at_ms: int
    valid_s: int = DEFAULT_VALID_S
    secret: str = Field(repr=False)
    invited_by: str = ""
    authors: dict[str, bool] = Field(default_factory=dict)
    """Who may have made it on the server, and whether they were an administrator then."""

    @property
    def id(self) -> str:
        """The name by which the console and the database know the invitation."""
        return base64url.encode(hashlib.sha256(self.secret.encode()).digest())

    @property
    def url(self) -> str:
        """The link to send."""
        return f"{self.origin}/join#{self.secret}"

    def passkey(self, registration: str, proof: str) -> Passkey | None:
        """Return the registered passkey if a holder of the link sent it."""
        expected = base64url.encode(hmac.digest(self.secret.encode(), registration.encode(), "sha256"))
        authentic = hmac.compare_digest(expected.encode(), proof.encode())
        return registered_passkey(registration, self.id, self.origin) if authentic else None


async def invite(
    at: Installation,
    name: str,
    section: dict[str, Any] | None,
    valid_s: int,
    *,
    invited_by: str = SERVER,
    has_phone: bool = False,
) -> Invitation:
    """Create an invitation, which replaces any earlier one for that name. Raises CommandFailed.

    `has_phone` says that the phone under this name was set up for it, and is not left from someone else.
    """
    file, origin = _invitation_file(at, name), at.config.settings.console.origin()
    if origin is None:
        fix = "Set [console] enabled = true in remit.toml, and public_url if they will use another device."
        raise CommandFailed("no_console", "An invitation needs the console.", fix)
    if re.fullmatch(r"https://[0-9.:]+", origin):
        fix = "Use a host name in [console] public_url."
        raise CommandFailed("no_console", "Browsers do not allow passkeys at an IP address.", fix)
    if not is_writable(at.config.home):
        fix = "Run this as the owner of the Remit home."
        raise CommandFailed("config_not_writable", "Adding an operator needs write access to remit.toml.", fix)
    if section is not None and not has_phone and not await earlier_terms(at, name):
        end_phone_alerts(at.config.home, name)
    administrators = operators_with_role(at.config.settings, OperatorRole.ISSUE)
    authors = possible_authors(at.config) if invited_by == SERVER else []
    invitation = Invitation(
        name=name,
        origin=origin,
        section=section,
        expires_at_ms=at.clock.now_ms() + valid_s * 1000,
        valid_s=valid_s,
        secret=new_secret(),
        invited_by=invited_by,
        authors={each: each in administrators for each in authors},
    )
    file.parent.mkdir(mode=0o700, exist_ok=True)
    replace_file(file, invitation.model_dump_json().encode(), mode=PRIVATE_MODE)
    await at.store.transact(
        lambda conn: stored.add(conn, stored.InvitationRow(invitation.id, name, invitation.expires_at_ms))
    )
    return invitation


async def inviters_of(at: Installation, invitation: Invitation) -> list[str]:
    """An invitation of an earlier release names no inviter, but one from the console has left a signed act."""
    if invitation.invited_by:
        return [invitation.invited_by]
    signed = await at.store.read(lambda conn: acts.acts_on_subject(conn, invitation.name, OperatorVerb.PEOPLE_CHANGE))
    return [act.by.removeprefix(PERSON) for act in signed]


async def has_lost_inviter(at: Installation, invitation: Invitation) -> bool:
    """Whether its inviter has lost their access, or is no longer an administrator.

    Someone who has been given her name since does not count.
    """
    in_console = [] if invitation.section is None else await inviters_of(at, invitation)  # none adds a device
    inviters = invitation.authors | {name: True for name in in_console if name != SERVER}
    people = at.config.settings.operator
    removed = remembered(at.config.home).by_name
    created_at_ms = invitation.expires_at_ms - invitation.valid_s * 1000
    for name, was_administrator in inviters.items():
        if name not in people or (name in removed and removed[name].person_at_ms >= created_at_ms):
            return True
        if people[name].is_locked_out or (was_administrator and OperatorRole.ISSUE not in people[name].roles):
            return True
    return False


def is_invited(home: Path, name: str) -> bool:
    """Whether the person has an unconfirmed invitation, even an expired one."""
    return (home / FOLDER / f"{name}.json").exists()


def invitation_for(at: Installation, name: str) -> Invitation | None:
    """Return this person's unconfirmed invitation, even if it has expired."""
    return _load_invitation(_invitation_file(at, name))


async def earlier_terms(at: Installation, name: str) -> dict[str, Any]:
    """Return the roles and limits that a repeated invitation keeps. Those of a former administrator's are dropped."""
    earlier = invitation_for(at, name)
    if earlier is None or await has_lost_inviter(at, earlier):
        return {}
    return dict(earlier.section or {})


def with_earlier_terms(earlier: Mapping[str, Any], given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the terms of a repeated invitation. It keeps what `given` omits, and None lifts a limit."""
    kept = dict(earlier)
    if "systems" in given or "intents" in given:  # these are two ways to state one limit
        kept.pop("systems", None)
        kept.pop("intents", None)
    return {key: value for key, value in {**kept, **given}.items() if value is not None}


async def confirm_invitation(at: Installation, name: str, code: str, *, by: str = "") -> Passkey:
    """Add the invited person's passkey to remit.toml if it has that code. Raises CommandFailed."""
    invitation, passkey = await check_code(at, name, code)
    section = invitation.section
    if section is not None and invitation.invited_by:
        section = {**section, "invited_by": invitation.invited_by}
    add_passkey(at.config.home, name, passkey, format_timestamp(at.clock.now_ms()), section, by=by)
    await _delete_invitation(at, name)
    # The record tells this passkey from those of a removed person of the same name, whatever the clocks say.
    await record_waiting_edits(at)
    await follow_removals(at.config, at.store)
    return passkey


async def check_code(at: Installation, name: str, code: str) -> tuple[Invitation, Passkey]:
    """Return the invitation and the passkey that was created with it, if that has the code. Raises CommandFailed."""
    invitation = invitation_for(at, name)
    if invitation is None:
        fix = "Check the name. To invite them, choose their roles and systems: see `remit people invite --help`."
        if name in at.config.settings.operator:
            fix = f"{name} is already on this server, and needs no confirmation."
        raise CommandFailed("unknown_invitation", f"This Remit home has no open invitation for {name}.", fix)
    if await has_lost_inviter(at, invitation):
        message = f"The invitation for {name} has ended, because its inviter no longer has the access to make it."
        raise CommandFailed(ErrorCode.INVITATION_EXPIRED, message, f"If {name} should join, invite them again.")
    again = f"Run `{_command_to_repeat(invitation)}` for a new link."
    if invitation.expires_at_ms <= at.clock.now_ms():
        raise CommandFailed(ErrorCode.INVITATION_EXPIRED, f"The invitation for {name} has expired.", again)
    row = await at.store.read(lambda conn: stored.find(conn, invitation.id))
    if row is None or row.registration is None:
        raise CommandFailed("invitation_unused", f"{name} has not created a passkey yet.", "Ask them to open the link.")
    passkey = invitation.passkey(row.registration, row.proof or "")
    if passkey is None:
        raise CommandFailed("bad_passkey", "The stored passkey was not created with this link.", again, ExitCode.AUTH)
    if re.sub(r"[\s-]", "", code).lower() != passkey.code.replace("-", ""):
        fix = f"Check it with {name}. If it is correct, someone else used the link. {again}"
        raise CommandFailed("code_differs", "Nobody was added: the code does not match.", fix, ExitCode.AUTH)
    return invitation, passkey


def _command_to_repeat(invitation: Invitation) -> str:
    """Return the command that creates an invitation with the same terms."""
    section = invitation.section or {}
    roles, intents, sites = (section.get(key, []) for key in ("roles", "intents", "sites"))
    words = ["people", "invite", invitation.name]
    words += ["--add-device"] if invitation.section is None else []
    words += _repeated_option("--role", roles)
    words += _repeated_option("--system", section.get("systems", intents)) + _repeated_option("--site", sites)
    words += _repeated_option("--table", section.get("tables", []))
    words += ["--read-only"] if section.get("read_only") else []
    words += ["--until", section["until"]] if "until" in section else []
    if invitation.valid_s != DEFAULT_VALID_S:
        words += ["--ttl", f"{invitation.valid_s}s"]
    return shlex.join(["remit", *words])


def _repeated_option(option: str, values: list[str]) -> list[str]:
    return [word for value in values for word in (option, value)]


async def cancel_invitation(at: Installation, name: str) -> bool:
    """Delete an invitation, and end the alerts of a person who has not joined. Return whether there was one."""
    if invitation_for(at, name) is not None and name not in load_config(at.config.home).settings.operator:
        end_phone_alerts(at.config.home, name)
    return await _delete_invitation(at, name)


async def _delete_invitation(at: Installation, name: str) -> bool:
    try:
        _invitation_file(at, name).unlink()
    except FileNotFoundError:
        return False
    await at.store.transact(lambda conn: stored.remove(conn, name))
    return True


async def cancel_invitations_by(at: Installation, inviter: str, *, also_on_server: bool = False) -> list[str]:
    """Delete the invitations that this person made in the console, and return the names of the invited."""
    made = (
        each
        for each in invitations_of(at)
        if each.invited_by == inviter or (also_on_server and inviter in each.authors)
    )
    names = [each.name for each in made]
    for name in names:
        await cancel_invitation(at, name)
    return names


async def cancel_ended_invitations(at: Installation) -> None:
    """Delete the invitations by and for people whose access has ended, so that an extension revives none of them."""
    current = replace(at, config=load_config(at.config.home))
    for invitation in invitations_of(at):
        person = current.config.settings.operator.get(invitation.name)
        has_ended = person is not None and person.limits.has_ended(at.clock.now_ms() // 1000)
        if has_ended or await has_lost_inviter(current, invitation):
            await cancel_invitation(at, invitation.name)


def invitations_of(at: Installation) -> list[Invitation]:
    """Return the unconfirmed invitations of this home."""
    return [found for file in sorted((at.config.home / FOLDER).glob("*.json")) if (found := _load_invitation(file))]


async def invitation_state(at: Installation, invitation: Invitation) -> str:
    """Return `invited`, `unconfirmed` once the link was used, or `expired`."""
    row = await at.store.read(lambda conn: stored.find(conn, invitation.id))
    if row is None or invitation.expires_at_ms <= at.clock.now_ms() or await has_lost_inviter(at, invitation):
        return "expired"
    return "invited" if row.registration is None else "unconfirmed"


def _invitation_file(at: Installation, name: str) -> Path:
    if not is_segment(name):
        fix = "Use lower-case letters, digits, dots and dashes."
        raise CommandFailed(ErrorCode.USAGE, f'Invalid operator name "{name}".', fix, ExitCode.USAGE)
    return at.config.home / FOLDER / f"{name}.json"


def _load_invitation(file: Path) -> Invitation | None:
    try:
        return Invitation.model_validate_json(file.read_bytes())
    except FileNotFoundError, ValidationError:
        return None
