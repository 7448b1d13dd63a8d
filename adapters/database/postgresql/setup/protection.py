"""Chooses the TLS mode of a remote server whose URL names none."""

from __future__ import annotations

from collections.abc import Mapping

import psycopg

from adapters.database.postgresql.protection import strongest_level
from adapters.database.postgresql.setup.owner import connection_failure
from adapters.database.postgresql.tls import is_remote_without_mode
from adapters.database.setup.plan import SetupError


def with_protection(parameters: Mapping[str, str]) -> dict[str, str]:
    """Add the strongest protection that works, unless the operator has chosen one. Raises SetupError."""
    if not is_remote_without_mode(parameters):
        return dict(parameters)
    try:
        if protected := strongest_level(parameters):
            return protected
    except psycopg.Error as error:
        raise connection_failure(error, parameters) from None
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
