"""Reads a PostgreSQL URL as people paste it. No error repeats a part that could be a password."""

import os
import re
from collections.abc import Mapping, Sequence
from typing import Final
from urllib.parse import quote, unquote, urlencode

import psycopg
from psycopg.conninfo import conninfo_to_dict

import remit
from adapters.database.setup.plan import SetupError
from adapters.database.setup.url import EXAMPLE, PASSWORD_PLACEHOLDER, SCHEME
from remit import ErrorCode

_SEARCH_PATH_NAMES: Final = ("schema", "currentSchema", "schema_search_path", "searchpath")
_TLS_PREFIXES: Final = ("ssl", "channel_binding", "require_auth")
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


def without_tls(url: str) -> dict[str, str]:
    """Return the parameters of a stored URL that say where the database is."""
    return {key: value for key, value in connection_parameters(url).items() if not key.startswith(_TLS_PREFIXES)}


def with_inherited_tls(given: Mapping[str, str], url: str) -> dict[str, str]:
    """Add the TLS parameters of a stored URL, unless the new one names its own mode."""
    if "sslmode" in given:
        return dict(given)
    earlier = {key: value for key, value in connection_parameters(url).items() if key.startswith(_TLS_PREFIXES)}
    if earlier.get("sslmode") in ("disable", "allow", "prefer"):  # the default is at least as strict
        del earlier["sslmode"]
    return earlier | dict(given)


def _postgresql_parameters(rest: str) -> dict[str, str]:
    """libpq ends the login at the first @ or /, so it would take most of an unescaped password for the host."""
    address, *query = re.split(r"\?(?=[\w-]+=)", rest, maxsplit=1)
    login, _, location = address.rpartition("@")
    user, _, password = login.partition(":")
    pairs = [_translated(pair) for pair in "".join(query).split("&") if pair]
    given = {"user": unquote(user), "password": unquote(password)} | remit.libpq_parameters(pairs, is_portable=True)
    known = {option.keyword.decode() for option in psycopg.pq.Conninfo.get_defaults()} | {"search_path"}
    unknown = [key for key in given if key not in known]
    if unknown and "@" not in "".join(query):
        raise _unknown_parameter(unknown[0], [key for key, _ in pairs])
    return _checked("invalid" if unknown else f"postgresql://{location}", given)


def _translated(pair: str) -> tuple[str, str]:
    key, _, value = map(unquote, pair.partition("="))
    if key in ("socketFactory", "cloudSqlInstance"):
        problem = "This URL is for Cloud SQL's Java connector."
        raise SetupError(ErrorCode.INVALID_URL, problem, "Start the Cloud SQL Auth Proxy, and use its local address.")
    if key == "sslidentity":
        fix = "Name the PEM files instead, with sslrootcert, sslcert and sslkey."
        raise SetupError(ErrorCode.INVALID_URL, "Remit cannot read the PKCS #12 file in sslidentity.", fix)
    if key == "unix_sock":  # Cloud SQL's examples name the socket's file, and libpq takes its folder
        return "host", value.partition("/.s.PGSQL.")[0]
    return ("search_path" if key in _SEARCH_PATH_NAMES else key), value


def _unknown_parameter(key: str, keys: Sequence[str]) -> SetupError:
    position = keys.index(key)
    if position and keys[position - 1].endswith("password"):  # it may be the rest of that password
        problem = "PostgreSQL does not know the parameter after the password."
        return SetupError(
            ErrorCode.INVALID_URL, problem, "Remove it, or leave the password out and type it at the prompt."
        )
    return SetupError(ErrorCode.INVALID_URL, f'PostgreSQL has no connection parameter "{key}".', "Remove it.")


def _checked(conninfo: str, given: Mapping[str, str]) -> dict[str, str]:
    fix = f"{EXAMPLE} Leave the password out, and type it at the prompt or set PGPASSWORD."
    invalid = SetupError(ErrorCode.INVALID_URL, "The PostgreSQL URL is not valid.", fix)
    try:
        parameters = {key: str(value) for key, value in conninfo_to_dict(conninfo).items()}
    except psycopg.Error, UnicodeError:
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
