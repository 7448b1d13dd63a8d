"""Builds the configuration that connects an MCP client to Remit.

With the default transport, `connect`, the client runs `remit connect URL --token-file FILE`, so a renewed token takes
effect on the next call. `stdio` runs the whole gateway as the client's child process. With `http`, the client sends the
Authorization header itself; clients that cannot are refused.

To keep the token out of the file, Claude Code uses `headersHelper`, VS Code uses `inputs`, and Cursor, Codex,
Gemini CLI and opencode use an environment variable. The MCP Inspector has no such mechanism.
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Any, Final

from capabilities.keyfile import read_token_file

SERVER: Final = "remit"
TOKEN_VARIABLE: Final = "REMIT_TOKEN"  # noqa: S105 (the name of a variable)
INPUT: Final = "remit-token"


class McpHost(StrEnum):
    """Supported MCP clients."""

    CLAUDE_DESKTOP = "claude-desktop"
    CLAUDE_CODE = "claude-code"
    CURSOR = "cursor"
    VSCODE = "vscode"
    INSPECTOR = "inspector"
    CODEX = "codex"
    GEMINI = "gemini"
    OPENCODE = "opencode"


class ConnectionMode(StrEnum):
    """How the agent reaches the gateway."""

    CONNECT = "connect"
    STDIO = "stdio"
    HTTP = "http"


HEADERLESS: Final = frozenset({McpHost.CLAUDE_DESKTOP})
"""Clients that cannot send a custom header."""
_CALL_S_MAX: Final = 630
"""Remit ends every call itself, a slow server's read after at most 600 seconds. Some clients would give up earlier."""
VARIABLE_TOKEN: Final = frozenset({McpHost.CURSOR, McpHost.CODEX, McpHost.GEMINI, McpHost.OPENCODE})
"""Clients that take the token for HTTP from TOKEN_VARIABLE."""
FILES: Final[Mapping[McpHost, str]] = {
    McpHost.CLAUDE_DESKTOP: "claude_desktop_config.json (Settings > Developer > Edit Config opens its folder)",
    McpHost.CLAUDE_CODE: ".mcp.json",
    McpHost.CURSOR: ".cursor/mcp.json",
    McpHost.VSCODE: ".vscode/mcp.json",
    McpHost.CODEX: "~/.codex/config.toml",
    McpHost.GEMINI: "~/.gemini/settings.json",
    McpHost.OPENCODE: "~/.config/opencode/opencode.json",
    McpHost.INSPECTOR: "a file that you pass to the Inspector with --config FILE --server remit",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class GatewayConnection:
    """Connection details for a gateway. Paths are absolute; `remit` is the command that runs this installation."""

    remit: tuple[str, ...]
    url: str
    home: Path
    token_file: Path


def client_configuration(
    host: McpHost, way: ConnectionMode, at: GatewayConnection, *, brief: bool = True
) -> Mapping[str, Any]:
    """Return the client's configuration. For the Inspector over HTTP it contains the token."""
    match way:
        case ConnectionMode.CONNECT:
            connect = (*at.remit, "connect", at.url, "--token-file", str(at.token_file))
            return stdio_configuration(host, (*connect, "--brief") if brief else connect)
        case ConnectionMode.STDIO:
            words = ("serve", "--stdio", "--home", str(at.home), "--token-file", str(at.token_file))
            return stdio_configuration(host, (*at.remit, *words))
        case ConnectionMode.HTTP:
            return _http_configuration(host, at)


def format_configuration(host: McpHost, entry: Mapping[str, Any]) -> str:
    """Format a configuration in the syntax of the client's file."""
    import tomlkit

    return tomlkit.dumps(entry).rstrip() if host is McpHost.CODEX else json.dumps(entry, indent=2)


def _windows_launcher(host: McpHost) -> tuple[str, ...]:
    """Under WSL, desktop clients are Windows programs. Command-line clients run in Linux, like Remit."""
    from server._clients.wsl import wsl_launcher

    return wsl_launcher() if host in (McpHost.CLAUDE_DESKTOP, McpHost.CURSOR, McpHost.VSCODE) else ()


def stdio_configuration(host: McpHost, words: tuple[str, ...]) -> Mapping[str, Any]:
    command, *arguments = (*_windows_launcher(host), *words)
    entry = {"command": command, "args": arguments}
    if host is McpHost.VSCODE:
        return {"servers": {SERVER: {"type": "stdio", **entry}}}
    if host is McpHost.OPENCODE:
        return {"mcp": {SERVER: {"type": "local", "command": [command, *arguments], "timeout": _CALL_S_MAX * 1000}}}
    if host is McpHost.CODEX:  # unless a server is required, Codex starts the first turn without waiting for its tools
        timeouts = {"startup_timeout_sec": 60, "tool_timeout_sec": _CALL_S_MAX}
        return {"mcp_servers": {SERVER: {**entry, "required": True, **timeouts}}}
    return {"mcpServers": {SERVER: entry}}


def _http_configuration(host: McpHost, at: GatewayConnection) -> Mapping[str, Any]:
    match host:
        case McpHost.CLAUDE_DESKTOP:
            raise ValueError("this host cannot send a header")
        case McpHost.CLAUDE_CODE:
            helper = shlex.join((*at.remit, "token", "header", str(at.token_file)))
            return {"mcpServers": {SERVER: {"type": "http", "url": at.url, "headersHelper": helper}}}
        case McpHost.CURSOR:
            return {
                "mcpServers": {SERVER: {"url": at.url, "headers": _authorization_header(f"${{env:{TOKEN_VARIABLE}}}")}}
            }
        case McpHost.CODEX:
            return {"mcp_servers": {SERVER: {"url": at.url, "bearer_token_env_var": TOKEN_VARIABLE}}}
        case McpHost.GEMINI:
            return {
                "mcpServers": {SERVER: {"httpUrl": at.url, "headers": _authorization_header(f"${{{TOKEN_VARIABLE}}}")}}
            }
        case McpHost.OPENCODE:
            headers = _authorization_header(f"{{env:{TOKEN_VARIABLE}}}")
            return {"mcp": {SERVER: {"type": "remote", "url": at.url, "headers": headers}}}
        case McpHost.VSCODE:
            entry = {"type": "http", "url": at.url, "headers": _authorization_header(f"${{input:{INPUT}}}")}
            asked = {"type": "promptString", "id": INPUT, "description": "Remit token", "password": True}
            return {"inputs": [asked], "servers": {SERVER: entry}}
        case McpHost.INSPECTOR:
            entry = {
                "type": "streamable-http",
                "url": at.url,
                "headers": _authorization_header(read_token_file(at.token_file)),
            }
            return {"mcpServers": {SERVER: entry}}


def _authorization_header(token: str) -> Mapping[str, str]:
    return {"Authorization": f"Bearer {token}"}
