"""Finds the strongest check of a server's certificate that works, without logging in.

MySQL has no login that is safe with an impostor, so a certificate that no public authority has issued is pinned.
"""

import ssl
from dataclasses import dataclass, replace
from typing import Final

from asyncmy.errors import MySQLError

from adapters.database.mysql.address import Address, parse_address
from adapters.database.mysql.certificates import fingerprint, trusting
from adapters.database.mysql.connecting import presented_chain
from adapters.database.settings import Settings
from remit import client_tls_context

_WRONG_NAME_CODES: Final = (62, 64)
"""OpenSSL's codes for another host name and another IP address."""
_TEMPORARY_NAME: Final = b"\x0eMariaDB Server"
"""The name, after its length, in the certificate that MariaDB generates at each start if it was given none."""


@dataclass(frozen=True)
class Protection:
    """The address with its strongest check, or else the `obstacle`, which completes "The server".

    Attributes:
        survives_renewal: The check trusts an authority, and not the server's own certificate.
    """

    address: Address
    obstacle: str = ""
    survives_renewal: bool = False


async def strongest_protection(address: Address) -> Protection:
    """Try the system's authorities, and then the one that the server presents. Raises the driver's errors."""
    chain = await presented_chain(address, client_tls_context(verify=False))
    if not chain:
        return Protection(address, "has no TLS")
    refusal = await _refusal(address, client_tls_context())
    if refusal is None:
        return Protection(replace(address, ssl_mode="VERIFY_IDENTITY"), survives_renewal=True)
    if refusal.verify_code in _WRONG_NAME_CODES:  # anyone can get a certificate from that authority
        return Protection(address, "has a certificate for another host name")
    if len(chain) == 1 and _TEMPORARY_NAME in chain[0]:
        return Protection(address, "generates a new certificate at each start")
    refusal = await _refusal(address, trusting(chain[-1], check_hostname=True))
    if refusal is not None and refusal.verify_code not in _WRONG_NAME_CODES:
        return Protection(address, f"has an invalid certificate ({refusal.verify_message})")
    # A provider's authority also signs for its other customers, so the name is checked wherever it fits.
    mode = "VERIFY_IDENTITY" if refusal is None else "VERIFY_CA"
    return Protection(replace(address, ssl_mode=mode, ssl_pin=fingerprint(chain[-1])), survives_renewal=len(chain) > 1)


async def strongest_url(settings: Settings) -> str | None:
    """Return the URL with a check that a renewed certificate will pass too. Raises the driver's errors."""
    found = await strongest_protection(parse_address(settings.url))
    return found.address.url if found.survives_renewal else None


async def _refusal(address: Address, context: ssl.SSLContext) -> ssl.SSLCertVerificationError | None:
    try:
        await presented_chain(address, context)
    except MySQLError as error:
        if isinstance(error.__cause__, ssl.SSLCertVerificationError):
            return error.__cause__
        raise
    return None
