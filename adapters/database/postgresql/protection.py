"""Finds the strongest protection that a server supports. No attempt sends a password that an impostor could reuse."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any, Final

import psycopg
from psycopg.conninfo import make_conninfo

import remit
from adapters.database.postgresql.errors import LOGIN_FAILURE, TLS_FAILURE
from adapters.database.postgresql.login import CONNECTION_DEFAULTS, login_parameters
from adapters.database.settings import Settings

_SCRAM: Final = {"require_auth": "scram-sha-256"}
VERIFYING_LEVELS: Final = (
    {"sslmode": "verify-full"},
    {"sslmode": "require", "channel_binding": "require"},  # needs no authority, and survives a new certificate
)
LEVELS: Final = (
    *VERIFYING_LEVELS,
    {"sslmode": "require", **_SCRAM},  # a pooler has no channel binding
)
"""The strongest is first."""


def strongest_level(
    parameters: Mapping[str, str], levels: Sequence[Mapping[str, str]] = LEVELS
) -> dict[str, str] | None:
    """Return the parameters with the first level that fits. The login need not work. Raises psycopg.Error."""
    for level in levels:
        candidate = _with_level(parameters, level)
        try:
            if _connects({key: value for key, value in candidate.items() if key != "search_path"}):
                return candidate
        except psycopg.Error as error:
            if LOGIN_FAILURE.search(str(error)):
                return candidate
            raise
    return None


async def strongest_url(settings: Settings) -> str | None:
    """Return the URL with the strongest protection that works for every login. Raises psycopg.Error."""
    logins = [login_parameters(settings, is_writer=is_writer) for is_writer, _ in settings.logins]
    level = await asyncio.to_thread(_common_level, logins)
    return None if level is None else make_conninfo(settings.url, **level)


def _common_level(logins: Sequence[Mapping[str, Any]]) -> Mapping[str, str] | None:
    """A server without TLS keeps working, but SCRAM at least keeps the password from it."""
    for level in (*LEVELS, _SCRAM):
        if all(_connects({**login, **level}) for login in logins):
            return level
    return None


def _with_level(parameters: Mapping[str, str], level: Mapping[str, str]) -> dict[str, str]:
    """The operator's own list of authentication methods stays."""
    return {**parameters, **level} | {key: parameters[key] for key in _SCRAM if key in parameters}


def _connects(parameters: Mapping[str, Any]) -> bool:
    """Return False if the server cannot meet the parameters for TLS and authentication."""
    tls = remit.libpq_parameters((key, value) for key, value in parameters.items() if key.startswith("ssl"))
    arguments: dict[str, Any] = {**CONNECTION_DEFAULTS, **parameters, **tls}
    try:
        psycopg.connect(**arguments).close()
    except psycopg.Error as error:
        if TLS_FAILURE.search(str(error)):
            return False
        raise
    return True
