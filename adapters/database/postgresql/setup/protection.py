"""Chooses the TLS mode of a remote server whose URL names none, or one that verifies nothing."""

from collections.abc import Mapping
from contextlib import suppress

import psycopg

from adapters.database.postgresql.errors import default_authority_advice
from adapters.database.postgresql.protection import VERIFYING_LEVELS, strongest_level
from adapters.database.postgresql.setup.owner import connection_failure
from adapters.database.postgresql.tls import is_remote_and_only_encrypted, is_remote_without_mode
from adapters.database.setup.plan import SetupError


def with_protection(parameters: Mapping[str, str]) -> dict[str, str]:
    """Add the strongest protection that works, unless the operator has chosen one. Raises SetupError."""
    if is_remote_and_only_encrypted(parameters):
        # SCRAM alone is not added, because a pooler may offer it only sometimes.
        with suppress(psycopg.Error):  # the connection that follows reports it
            return strongest_level(parameters, VERIFYING_LEVELS) or dict(parameters)
    if not is_remote_without_mode(parameters):
        return dict(parameters)
    try:
        if protected := strongest_level(parameters):
            return protected
    except psycopg.Error as error:
        raise connection_failure(error, parameters) from None
    if advice := default_authority_advice():
        raise SetupError("server_unverified", "The server could not be verified. No password was sent.", advice)
    problem = (
        "The server has no TLS, or has neither a trusted certificate nor SCRAM authentication, so another server "
        "could pose as it. No password was sent."
    )
    fix = (
        "Add ?sslrootcert=FILE with your provider's authority, or turn on TLS and scram-sha-256 on the server. "
        "On a network that you trust, add ?sslmode=disable&require_auth=scram-sha-256, or only ?sslmode=prefer if "
        "the server has no SCRAM."
    )
    raise SetupError("server_unverified", problem, fix)
