"""How a connection to a stored PostgreSQL URL is protected."""

import os
from collections.abc import Mapping
from typing import Final
from urllib.parse import parse_qsl

import psycopg
from psycopg.conninfo import conninfo_to_dict

import remit
from adapters.database.connection.hosts import is_local_host

CHECK_ADVICE: Final = "Use sslmode=verify-full, with sslrootcert=FILE if the provider has its own authority."


def url_parameters(url: str) -> dict[str, str]:
    """Return the parameters with which this machine connects."""
    pairs = [(name, str(value)) for name, value in conninfo_to_dict(url).items()]
    # libpq has kept only the last mode.
    pairs += [pair for pair in parse_qsl(url.partition("?")[2]) if pair[0] in ("ssl", "sslmode")]
    return remit.libpq_parameters(pairs)


def is_remote_and_unchecked(parameters: Mapping[str, str]) -> bool:
    """Whether the connection leaves this machine without a check of the certificate, by an authority or by SCRAM."""
    mode = parameters.get("sslmode", "")
    if mode.startswith("verify") or (mode == "require" and parameters.get("sslrootcert")):
        return False
    return parameters.get("channel_binding") != "require" and _is_remote(parameters)


def is_remote_without_mode(parameters: Mapping[str, str]) -> bool:
    """Whether the connection leaves this machine, and neither the URL nor libpq's variables say how to protect it."""
    defaults = psycopg.pq.Conninfo.get_defaults()
    variables = {
        each.keyword.decode(): os.fsdecode(each.val) for each in defaults if each.val and each.val != each.compiled
    }
    given = variables | dict(parameters)
    is_required = "require" in (given.get("channel_binding"), given.get("gssencmode"))
    return _is_remote(given) and not (is_required or given.keys() & {"sslmode", "sslrootcert", "service"})


def is_remote_and_only_encrypted(parameters: Mapping[str, str]) -> bool:
    """Whether the URL has `sslmode=require`, as providers print it, and no other choice about the server's identity."""
    has_choice = parameters.keys() & {"sslrootcert", "channel_binding", "require_auth", "service"}
    return parameters.get("sslmode") == "require" and not has_choice and _is_remote(parameters)


def _is_remote(parameters: Mapping[str, str]) -> bool:
    hosts = parameters.get("hostaddr") or parameters.get("host", "")
    return not all(map(is_local_host, hosts.split(",")))
