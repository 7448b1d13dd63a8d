"""What `remit up` tells the administrator of a shared server."""

from collections.abc import Iterator
from typing import Any

from server.configuration.loader import Config
from server.configuration.settings import Settings
from server.configuration.system_limits import known_systems
from server.configuration.team import TeamSection, reachable_host
from server.endpoints.mcp_server import MESSAGE_BYTES_MAX
from server.endpoints.slow_reads import PROXY_TIMEOUT_S


def next_steps(settings: Settings) -> tuple[dict[str, Any], list[str]]:
    """Return the JSON fields and the lines that show how to set up the proxy and add people."""
    team = settings.team
    proxies = _proxy_configurations(team)
    system = next(iter(known_systems(settings)), "SYSTEM")
    lines = [
        f"Remit listens on {_address(team.host, team.port)}, without TLS. Forward {team.url} to it with any TLS proxy:",
        "",
        f"  Caddy   {proxies['caddy']}",
        f"  nginx   {proxies['nginx']}",
        "",
        f"Next, add people from another terminal: `remit people invite NAME --system {system}`",
    ]
    return {"team_url": team.url, "listen": _address(team.host, team.port), "proxy": proxies}, lines


def consequences(before: Config, after: Settings) -> Iterator[str]:
    """Yield what a new URL does to the home's tokens, sign-ins and passkeys."""
    old = before.settings
    url = after.team.url
    if url == old.team.url:
        return
    yield f"This server is now shared at {url}. Later starts need only `remit up`."
    if not old.team.is_shared:
        yield "People can no longer approve their own agents' changes. To allow it, see `remit people self-approval`."
    if (days := after.retention.read_arguments_days) != old.retention.read_arguments_days:
        yield f"Reads and their arguments are now kept for {days} days: see [retention] in remit.toml."
    if old.gateway != after.gateway:
        yield (
            "Any earlier tokens stop working. `remit up` replaces the one that it renews; "
            "issue others again. Accepted commands continue."
        )
        if old.token_endpoint.enabled:
            yield f"Clients that signed in at {old.token_endpoint.url()} must sign in again at the new URL."
    for name, operator in after.operator.items():
        origins = sorted({passkey.origin for passkey in operator.passkeys})
        if origins and url not in origins:
            yield (
                f"{name}'s passkeys work only at {' and '.join(origins)}. "
                f"For a new one, run `remit people invite {name} --add-device`."
            )


def _proxy_configurations(team: TeamSection) -> dict[str, str]:
    """Return a Caddy command and an nginx location. nginx's own limits would cut off large calls and slow reads."""
    target = _address(reachable_host(team.host), team.port)
    limits = f"client_max_body_size {MESSAGE_BYTES_MAX // 2**20}m; proxy_read_timeout {PROXY_TIMEOUT_S}s;"
    return {
        "caddy": f"caddy reverse-proxy --from {team.url} --to {target}",
        "nginx": f"location / {{ proxy_pass http://{target}; {limits} }}",
    }


def _address(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
