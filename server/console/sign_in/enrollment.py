"""The pages on which people create passkeys.

An invited person's passkey waits in the database for `remit people confirm`. A logged-in operator can add one
directly, but only where the console could read that operator's key file anyway, as under `remit up`. Any other console
never writes the configuration.
"""

import asyncio
import logging
import os
from collections.abc import Mapping
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from _remit.error_codes import ErrorCode
from capabilities import base64url
from capabilities.passkeys import Passkey, registered_passkey
from execution.core.principals import PERSON
from execution.store.access import invitations
from execution.text.timestamps import format_timestamp
from server.configuration.loader import Config
from server.console.rendering import OperatorRequest, render_page
from server.exits import CommandFailed
from server.operations.people.invitations import has_lost_inviter, invitation_for
from server.operations.people.operator_config import add_passkey, is_writable, require_passkey
from server.permissions.operators import KEY_SUFFIX, KEYS_FOLDER, known_operators
from server.runtime.installation import Installation

ENROLL_DOMAIN: Final = b"remit-enroll-v1\x00"
_UNUSABLE: Final = "invitation_expired", "This invitation was already used or has expired. Ask for a new link."

log = logging.getLogger("remit.console")


def can_enroll(config: Config, name: str) -> bool:
    """Whether this console may add a passkey for the operator."""
    return os.access(config.home / KEYS_FOLDER / f"{name}{KEY_SUFFIX}", os.R_OK) and is_writable(config.home)


async def passkeys_page(visit: OperatorRequest) -> Response:
    """List the operator's passkeys and offer to add one."""
    return render_page(
        "passkeys.html",
        visit,
        passkeys=visit.at.config.settings.operator[visit.operator].passkeys,
        can_enroll=_may_enroll(visit),
        can_retire_key=_may_retire_key(visit),
        domain=base64url.encode(ENROLL_DOMAIN),
    )


async def enroll(visit: OperatorRequest, form: Mapping[str, str]) -> str:
    """Add a passkey whose registration the operator signed with their key file. A session alone is not enough."""
    config, name, registration = visit.at.config, visit.operator, form.get("registration", "")
    if not _may_enroll(visit):
        raise CommandFailed("invitation_needed", "You need an invitation to add a passkey here.")
    signer = known_operators(config.settings)[PERSON + name]
    if not signer.has_signed(ENROLL_DOMAIN + registration.encode(), form.get("signature", "")):
        raise CommandFailed(
            ErrorCode.BAD_SIGNATURE, "The passkey was not added: the request was not signed with your key."
        )
    passkey = _verify_registration(registration, visit.session.csrf, visit.request)
    await asyncio.to_thread(add_passkey, config.home, name, passkey, format_timestamp(visit.now_ms), by=PERSON + name)
    log.info("%s added passkey %s", name, passkey.code)
    if config.uses_postgresql:  # workers on other hosts would refuse its signatures
        visit.session.told = (
            "Passkey added. Use it the next time you log in. "
            "If Remit also runs on other hosts, first copy your section of remit.toml to them."
        )
    else:
        visit.session.passkey = passkey
        visit.session.told = "Passkey added. From now on you approve with it."
        visit.session.told += " On the Passkeys page you can stop your key file from approving."
    return "/"


async def retire_key(visit: OperatorRequest, form: Mapping[str, str]) -> str:
    """Stop the operator's key file from approving. This only takes power away, so it needs no signature."""
    if not _may_retire_key(visit):
        raise CommandFailed("passkey_required", "Log in with your passkey first, to be sure that it works.")
    await asyncio.to_thread(require_passkey, visit.at.config.home, visit.operator, by=PERSON + visit.operator)
    log.info("%s stopped their key file from approving", visit.operator)
    visit.session.told = "Only a passkey can now approve for you."
    return "/"


def _may_enroll(visit: OperatorRequest) -> bool:
    """A passkey cannot add another, or removing a stolen one would not lock the thief out.

    Nor can a key file that may not approve, or it would gain that power again.
    """
    return visit.session.passkey is None and _key_approves(visit) and can_enroll(visit.at.config, visit.operator)


def _may_retire_key(visit: OperatorRequest) -> bool:
    used_passkey = visit.session.passkey is not None and visit.session.account_id is None
    return used_passkey and _key_approves(visit) and can_enroll(visit.at.config, visit.operator)


def _key_approves(visit: OperatorRequest) -> bool:
    return visit.at.config.settings.operator[visit.operator].key_approves


async def join_by_invitation(at: Installation, request: Request, form: Mapping[str, str]) -> dict[str, Any]:
    """Describe an unused invitation or, given a registration, use it and return the passkey's code.

    With the field `wait`, report only whether the invitation is still waiting to be confirmed.
    """
    invitation_id, registration, proof = (form.get(name, "") for name in ("invitation", "registration", "proof"))
    if not base64url.ALPHABET.issuperset(invitation_id + proof):
        raise CommandFailed(*_UNUSABLE)
    row = await at.store.read(lambda conn: invitations.find(conn, invitation_id))
    if "wait" in form:
        return {"waiting": row is not None and row.expires_at_ms > at.clock.now_ms()}
    if row is None or row.registration is not None or row.expires_at_ms <= at.clock.now_ms():
        raise CommandFailed(*_UNUSABLE)
    if await _has_ended_with_inviter(at, row.operator):
        raise CommandFailed(*_UNUSABLE)
    if not registration:
        section = at.config.settings.operator.get(row.operator)
        return {"operator": row.operator, "existing": " ".join(p.id for p in section.passkeys) if section else ""}
    passkey = _verify_registration(registration, invitation_id, request)
    if not await at.store.transact(lambda conn: invitations.use(conn, invitation_id, registration, proof)):
        raise CommandFailed(*_UNUSABLE)
    return {"code": passkey.code}


async def _has_ended_with_inviter(at: Installation, name: str) -> bool:
    try:
        invitation = invitation_for(at, name)
    except PermissionError:  # this console runs as another user, and the confirmation checks it instead
        return False
    return invitation is not None and await has_lost_inviter(at, invitation)


def _verify_registration(registration: str, challenge: str, request: Request) -> Passkey:
    passkey = registered_passkey(registration, challenge, request.headers["origin"])
    if passkey is None:
        message = "The passkey could not be verified. It must be protected by a PIN, fingerprint or face recognition."
        raise CommandFailed("bad_passkey", message)
    return passkey
