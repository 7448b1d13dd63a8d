"""The connections with which setup acts as the database's owner."""

from collections.abc import Mapping
from typing import Any

import psycopg

import remit
from adapters.database.postgresql.errors import UNTRUSTED, default_authority_advice
from adapters.database.postgresql.login import CONNECTION_DEFAULTS
from adapters.database.postgresql.setup import logins
from adapters.database.postgresql.setup.supabase import pooler_advice
from adapters.database.setup.plan import Request, SetupError


class OwnerLogin:
    """Gives each step a new connection, because a server may close one while the operator reads the plan."""

    def __init__(self, target: Mapping[str, str], request: Request) -> None:
        self._target = dict(target)
        self._request = request
        self._connection: psycopg.Connection[Any] | None = None

    def connect(self) -> psycopg.Connection[Any]:
        """Replace the previous step's connection. Raises SetupError."""
        self.close()
        self._connection = _connect(self._target, self._request)
        if password := self._connection.info.password:  # the operator types it only once
            self._target["password"] = password
        return self._connection

    def close(self) -> None:
        """Close the latest connection."""
        if self._connection is not None:
            self._connection.close()


def _connect(target: Mapping[str, str], request: Request) -> psycopg.Connection[Any]:
    """libpq itself looks for a password in PGPASSWORD and ~/.pgpass."""
    parameters: dict[str, Any] = {
        **CONNECTION_DEFAULTS,
        **remit.libpq_parameters(target.items()),
        "client_encoding": "UTF8",
    }
    parameters.pop("search_path", None)
    try:
        return psycopg.connect(autocommit=True, prepare_threshold=None, **parameters)
    except psycopg.Error as error:
        needs_password = "no password supplied" in str(error)
        if needs_password and (password := request.ask_password(target.get("user", "the owner"))):
            return _connect({**target, "password": password}, request)
        raise connection_failure(error, target) from None


def connection_failure(error: psycopg.Error, target: Mapping[str, str]) -> SetupError:
    """Return the error for a connection that setup could not open."""
    text = str(error)
    fix = "Check the URL and the password."
    if "no password supplied" in text:
        fix = "Set PGPASSWORD."
    elif UNTRUSTED.search(text) and "sslrootcert" not in target and (advice := default_authority_advice()):
        fix = advice
    elif "certificate verify failed" in text or "does not match host name" in text:
        fix = (
            "Use the host name in the server's certificate, and add sslrootcert=FILE with your provider's "
            "authority. Without one, give sslmode=require&channel_binding=require as the only TLS parameters."
        )
    elif "channel binding" in text:
        fix = "If a pooler is now in front of the server, give sslmode=require&require_auth=scram-sha-256."
    elif "FATAL" not in text and "certificate" not in text:  # no server responded
        fix = pooler_advice(target.get("host", "")) or fix
    return SetupError("cannot_connect", f"Cannot connect to PostgreSQL: {logins.reason(error)}.", fix)
