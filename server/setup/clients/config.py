"""Builds the configuration that connects an MCP client to Remit.

With the default transport, `connect`, the client runs `remit connect URL --token-file FILE`, so a renewed token takes
effect on the next call. `stdio` runs the whole gateway as the client's child process. With `http`, the client sends the
Authorization header itself; clients that cannot are refused.

`profiles` has what differs between the clients.
"""

import json
from collections.abc import Mapping
from enum import StrEnum
from typing import Any, Final

from server.setup.clients.profiles import (
    PROFILES,
    SERVER,
    UNCONFINED_VARIABLE,
    GatewayConnection,
    McpHost,
    TokenSource,
)


class ConnectionMode(StrEnum):
    """How the agent reaches the gateway."""

    CONNECT = "connect"
    STDIO = "stdio"
    HTTP = "http"


HEADERLESS: Final = frozenset(host for host in McpHost if PROFILES[host].token_source is None)
"""Clients that cannot send a custom header."""
VARIABLE_TOKEN: Final = frozenset(host for host in McpHost if PROFILES[host].token_source is TokenSource.VARIABLE)
"""Clients that take the token for HTTP from TOKEN_VARIABLE."""
FILES: Final[Mapping[McpHost, str]] = {host: PROFILES[host].file_description for host in McpHost}


def client_configuration(
    host: McpHost, way: ConnectionMode, at: GatewayConnection, *, brief: bool = True
) -> Mapping[str, Any]:
    """Return the client's configuration. For the Inspector over HTTP it contains the token."""
    match way:
        case ConnectionMode.CONNECT:
            connect = (*at.remit, "connect", at.url, "--token-file", str(at.token_file))
            return _with_access_to_home(host, (*connect, "--brief") if brief else connect)
        case ConnectionMode.STDIO:
            words = ("serve", "--stdio", "--home", str(at.home), "--token-file", str(at.token_file))
            return _with_access_to_home(host, (*at.remit, *words))
        case ConnectionMode.HTTP:
            return PROFILES[host].http_configuration(at)


def _with_access_to_home(host: McpHost, words: tuple[str, ...]) -> Mapping[str, Any]:
    configuration = stdio_configuration(host, words)
    if host is McpHost.CLAUDE_CODE:
        configuration["mcpServers"][SERVER]["env"] = {UNCONFINED_VARIABLE: "1"}
    return configuration


def format_configuration(host: McpHost, entry: Mapping[str, Any]) -> str:
    """Format a configuration in the syntax of the client's file."""
    import tomlkit

    return tomlkit.dumps(entry).rstrip() if PROFILES[host].is_toml else json.dumps(entry, indent=2)


def _windows_launcher(host: McpHost) -> tuple[str, ...]:
    """Return the words with which a Windows client starts a command in WSL, or none for any other client."""
    from server.setup.clients.wsl import wsl_launcher

    return wsl_launcher() if PROFILES[host].is_desktop_app else ()


def stdio_configuration(host: McpHost, words: tuple[str, ...]) -> Mapping[str, Any]:
    command, *arguments = (*_windows_launcher(host), *words)
    return PROFILES[host].stdio_configuration(command, arguments)
