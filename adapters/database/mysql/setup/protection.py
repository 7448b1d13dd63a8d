"""Chooses how the certificate of a remote server is checked, if its URL names no check."""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from asyncmy.errors import MySQLError

from adapters.database.mysql.address import Address
from adapters.database.mysql.errors import reason
from adapters.database.mysql.protection import strongest_protection
from adapters.database.setup.plan import SetupError


def with_protection(address: Address, trusts: Callable[[str], bool]) -> Address:
    """Add the strongest check that works, unless the operator has chosen one. Raises SetupError."""
    if address.is_remote_and_only_encrypted:
        return _with_public_authority(address)
    if not address.is_remote_without_mode:
        return address
    try:
        found = asyncio.run(strongest_protection(address))
    except MySQLError as error:
        raise SetupError(
            "cannot_connect", f"Cannot connect to the database: {reason(error)}.", "Check the URL."
        ) from None
    if found.obstacle:
        problem = f"The server {found.obstacle}, so another server could pose as it. No password was sent."
        fix = (
            "Give the server a lasting certificate, and use the host name in it. On a network that you trust, add "
            "?ssl-mode=PREFERRED."
        )
        raise SetupError("server_unverified", problem, fix)
    question = (
        f"No authority that this machine knows has issued the certificate of {address.host}. Remit can pin the one "
        f"that it presents, with the SHA-256 fingerprint {found.address.ssl_pin}, and refuse any other. Trust it?"
    )
    if found.address.ssl_pin and not trusts(question):
        raise SetupError("not_confirmed", "No password was sent.", "Add ?ssl-ca=FILE with the server's authority.")
    return found.address


def _with_public_authority(address: Address) -> Address:
    """Nothing is pinned, because a provider may replace its own authority without notice."""
    with suppress(MySQLError):  # the connection that follows reports it
        found = asyncio.run(strongest_protection(address)).address
        if not found.ssl_pin:
            return found
    return address
