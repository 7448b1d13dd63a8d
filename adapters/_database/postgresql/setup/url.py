"""Reads a PostgreSQL URL as people paste it. No error repeats a part that could be a password."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from typing import Final
from urllib.parse import quote, unquote, urlencode

import psycopg
from psycopg.conninfo import conninfo_to_dict

from adapters._database.setup.plan import SetupError
from adapters._database.setup.url import EXAMPLE, PASSWORD_PLACEHOLDER, SCHEME

# The parameters of other drivers and of ORMs, with libpq's name for each, or None if libpq needs no such thing.
_FOREIGN_PARAMETERS: Final = {
    "schema": "search_path",
    "currentSchema": "search_path",
    "ApplicationName": "application_name",
    "connectTimeout": "connect_timeout",
    "channelBinding": "channel_binding",
    **dict.fromkeys(("workaround", "uselibpqcompat", "statement_cache_size", "socket_timeout")),
    **dict.fromkeys(("pgbouncer", "connection_limit", "pool_timeout", "pool", "supa", "prepareThreshold")),
}
# Other drivers' words for TLS, with libpq's mode for each.
_SSL_MODES: Final = {
    ("sslmode", "no-verify"): "require",
    ("sslaccept", "accept_invalid_certs"): "require",
    ("sslaccept", "strict"): "verify-full",
}
_FILE_PARAMETERS: Final = ("sslrootcert", "sslcert", "sslkey", "sslcrl", "sslcrldir")
_OWNER_PARAMETERS: Final = ("user", "password", "passfile", "sslpassword", "service", "search_path")


def connection_parameters(text: str) -> dict[str, str]:
    """Return libpq's parameters and an optional `search_path`. Raises SetupError."""
    match = SCHEME.match(text)
    return _postgresql_parameters(match["rest"].removeprefix("//")) if match else _checked(text, {})


def stored_url(parameters: Mapping[str, str]) -> str:
    """Return the URL without the owner's login."""
    kept = {key: value for key, value in parameters.items() if key not in _OWNER_PARAMETERS}
    database = quote(kept.pop("dbname", ""), safe="")
    address = ""
    if re.fullmatch(r"[\w.-]+", kept.get("host", ""), re.ASCII):
        address = kept.pop("host") + (f":{kept.pop('port')}" if kept.get("port", "").isdigit() else "")
    query = urlencode(kept, quote_via=quote, safe="/,")
    return f"postgresql://{address}/{database}" + (f"?{query}" if query else "")


def _postgresql_parameters(rest: str) -> dict[str, str]:
    """libpq ends the login at the first @ or /, so it would take most of an unescaped password for the host."""
    address, *query = re.split(r"\?(?=\w+=)", rest, maxsplit=1)
    login, _, location = address.rpartition("@")
    user, _, password = login.partition(":")
    given = {"user": unquote(user), "password": unquote(password)}
    for pair in filter(None, "".join(query).split("&")):
        key, _, value = map(unquote, pair.partition("="))
        if key in ("socketFactory", "cloudSqlInstance"):
            problem = "This URL is for Cloud SQL's Java connector."
            raise SetupError("invalid_url", problem, "Start the Cloud SQL Auth Proxy, and use its local address.")
        if (key, value) in _SSL_MODES:
            given["sslmode"] = _SSL_MODES[key, value]
        elif key == "unix_sock":  # Cloud SQL's examples name the socket's file, and libpq takes its folder
            given["host"] = value.partition("/.s.PGSQL.")[0]
        elif key == "ssl":
            given.setdefault("sslmode", "prefer" if value.lower() in ("false", "0") else "require")
        elif name := _FOREIGN_PARAMETERS.get(key, key):
            given[name] = value
    known = {option.keyword.decode() for option in psycopg.pq.Conninfo.get_defaults()} | {"search_path"}
    if (unknown := sorted(given.keys() - known)) and "@" not in "".join(query):
        raise SetupError("invalid_url", f'PostgreSQL has no connection parameter "{unknown[0]}".', "Remove it.")
    return _checked("invalid" if unknown else f"postgresql://{location}", given)


def _checked(conninfo: str, given: Mapping[str, str]) -> dict[str, str]:
    fix = f"{EXAMPLE} Leave the password out, and type it at the prompt or set PGPASSWORD."
    invalid = SetupError("invalid_url", "The PostgreSQL URL is not valid.", fix)
    try:
        parameters = {key: str(value) for key, value in conninfo_to_dict(conninfo).items()}
    except (psycopg.Error, UnicodeError):
        raise invalid from None
    parameters |= {key: value for key, value in given.items() if value}
    if PASSWORD_PLACEHOLDER.fullmatch(parameters.get("password", "")):
        del parameters["password"]
    if not re.fullmatch(r"[0-9,]*", parameters.get("port", "")):
        raise invalid
    for key in _FILE_PARAMETERS:
        if parameters.get(key, "system") != "system":
            parameters[key] = os.path.abspath(os.path.expanduser(parameters[key]))
    return parameters
