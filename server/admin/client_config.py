"""Builds the configuration that connects an MCP client to Remit.

With the default transport, `connect`, the client runs `remit connect URL --token-file FILE`, so a renewed token takes
effect on the next call. `stdio` runs the whole gateway as the client's child process. With `http`, the client sends the
Authorization header itself; clients that cannot are refused.

To keep the token out of the file, Claude Code uses `headersHelper`, VS Code uses `inputs`, and Cursor, Codex and
Gemini CLI use an environment variable. The MCP Inspector has no such mechanism.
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


class Host(StrEnum):
    """Supported MCP clients."""

    CLAUDE_DESKTOP = "claude-desktop"
    CLAUDE_CODE = "claude-code"
    CURSOR = "cursor"
    VSCODE = "vscode"
    INSPECTOR = "inspector"
    CODEX = "codex"
    GEMINI = "gemini"


class Way(StrEnum):
    """How the agent reaches the gateway."""

    CONNECT = "connect"
    STDIO = "stdio"
    HTTP = "http"


HEADERLESS: Final = frozenset({Host.CLAUDE_DESKTOP})
"""Clients that cannot send a custom header."""
VARIABLE_TOKEN: Final = frozenset({Host.CURSOR, Host.CODEX, Host.GEMINI})
"""Clients that take the token for HTTP from TOKEN_VARIABLE."""
FILES: Final[Mapping[Host, str]] = {
    Host.CLAUDE_DESKTOP: "claude_desktop_config.json (Settings > Developer > Edit Config opens its folder)",
    Host.CLAUDE_CODE: ".mcp.json",
    Host.CURSOR: ".cursor/mcp.json",
    Host.VSCODE: ".vscode/mcp.json",
    Host.CODEX: "~/.codex/config.toml",
    Host.GEMINI: "~/.gemini/settings.json",
    Host.INSPECTOR: "a file that you pass to the Inspector with --config FILE --server remit",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Reach:
    """Connection details for a gateway. Paths are absolute; `remit` is the command that runs this installation."""

    remit: tuple[str, ...]
    url: str
    home: Path
    token_file: Path


def configuration(host: Host, way: Way, at: Reach) -> Mapping[str, Any]:
    """Return the client's configuration. For the Inspector over HTTP it contains the token."""
    match way:
        case Way.CONNECT:
            return _started(host, (*at.remit, "connect", at.url, "--token-file", str(at.token_file)))
        case Way.STDIO:
            words = ("serve", "--stdio", "--home", str(at.home), "--token-file", str(at.token_file))
            return _started(host, (*at.remit, *words))
        case Way.HTTP:
            return _called(host, at)


def rendered(host: Host, entry: Mapping[str, Any]) -> str:
    """Format a configuration in the syntax of the client's file."""
    import tomlkit

    return tomlkit.dumps(entry).rstrip() if host is Host.CODEX else json.dumps(entry, indent=2)


def _windows_launcher(host: Host) -> tuple[str, ...]:
    """Under WSL, desktop clients are Windows programs. Command-line clients run in Linux, like Remit."""
    from server.admin._wsl import launcher

    return launcher() if host in (Host.CLAUDE_DESKTOP, Host.CURSOR, Host.VSCODE) else ()


def _started(host: Host, words: tuple[str, ...]) -> Mapping[str, Any]:
    command, *arguments = (*_windows_launcher(host), *words)
    entry = {"command": command, "args": arguments}
    if host is Host.VSCODE:
        return {"servers": {SERVER: {"type": "stdio", **entry}}}
    if host is Host.CODEX:  # unless a server is required, Codex starts the first turn without waiting for its tools
        return {"mcp_servers": {SERVER: {**entry, "required": True, "startup_timeout_sec": 60}}}
    return {"mcpServers": {SERVER: entry}}


def _called(host: Host, at: Reach) -> Mapping[str, Any]:
    match host:
        case Host.CLAUDE_DESKTOP:
            raise ValueError("this host cannot send a header")
        case Host.CLAUDE_CODE:
            helper = shlex.join((*at.remit, "token", "header", str(at.token_file)))
            return {"mcpServers": {SERVER: {"type": "http", "url": at.url, "headersHelper": helper}}}
        case Host.CURSOR:
            return {"mcpServers": {SERVER: {"url": at.url, "headers": _header(f"${{env:{TOKEN_VARIABLE}}}")}}}
        case Host.CODEX:
            return {"mcp_servers": {SERVER: {"url": at.url, "bearer_token_env_var": TOKEN_VARIABLE}}}
        case Host.GEMINI:
            return {"mcpServers": {SERVER: {"httpUrl": at.url, "headers": _header(f"${{{TOKEN_VARIABLE}}}")}}}
        case Host.VSCODE:
            entry = {"type": "http", "url": at.url, "headers": _header(f"${{input:{INPUT}}}")}
            asked = {"type": "promptString", "id": INPUT, "description": "Remit token", "password": True}
            return {"inputs": [asked], "servers": {SERVER: entry}}
        case Host.INSPECTOR:
            entry = {"type": "streamable-http", "url": at.url, "headers": _header(read_token_file(at.token_file))}
            return {"mcpServers": {SERVER: entry}}


def _header(token: str) -> Mapping[str, str]:
    return {"Authorization": f"Bearer {token}"}
