"""How a connection to a stored PostgreSQL URL is protected."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final
from urllib.parse import parse_qsl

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
    """Whether the connection leaves this machine without checking the server's certificate."""
    mode = parameters.get("sslmode", "")
    if mode.startswith("verify") or (mode == "require" and parameters.get("sslrootcert")):
        return False
    hosts = parameters.get("hostaddr") or parameters.get("host", "")
    return not all(map(is_local_host, hosts.split(",")))
