"""Where a bot signs in, and the settings that its program needs."""

import socket
from itertools import islice
from typing import Any, Final

from server.configuration.settings import Settings
from server.exits import CommandFailed

_PORTS_TRIED_MAX: Final = 200


def token_endpoint_keys(settings: Settings) -> dict[str, Any]:
    """Return the keys that turn `[token_endpoint]` on, or none if it is on. Raises CommandFailed."""
    endpoint = settings.token_endpoint
    if endpoint.enabled:
        return {}
    is_reached_from_outside = settings.http.public_url is not None or not settings.http.local
    if is_reached_from_outside and endpoint.public_url is None:
        fix = "Start it with `remit up --url https://HOST`, or set [token_endpoint] public_url."
        raise CommandFailed("no_address", "This server has no URL at which a bot can sign in.", fix)
    if "port" in endpoint.model_fields_set:
        return {"enabled": True}
    return {"enabled": True, "port": _free_port(settings)}


def _free_port(settings: Settings) -> int:
    """Search from the gateway's port, because that differs between the homes of one machine."""
    own = {settings.console.port, settings.metrics.port, settings.team.port}
    own |= {settings.sandbox.http_port, settings.sandbox.smtp_port}
    candidates = (port for port in range(max(settings.http.port, 1_024) + 1, 65_536) if port not in own)
    for port in islice(candidates, _PORTS_TRIED_MAX):
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        return port
    return settings.token_endpoint.port


def sign_in_urls(settings: Settings) -> dict[str, str]:
    """Return the URLs of the gateway, the token endpoint and the issuer."""
    issuer = settings.token_endpoint.url()
    return {"url": settings.http.url() or "", "token_url": f"{issuer}/token", "issuer": issuer}


def as_variables(values: dict[str, str]) -> str:
    """Return the lines of an environment file."""
    return "\n".join(f"REMIT_{name.upper()}={value}" for name, value in values.items())
