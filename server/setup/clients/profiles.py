"""What differs between MCP clients: their files, the form of their entries, their variables and their sign-in.

To support another client, add a member to `McpHost`, a subclass of `ClientProfile` and a line to `PROFILES`. If it has
settings that restrict tools, also give it a module in `server/setup/wrapping/client_settings`.
"""

import json
import os
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum, StrEnum, auto
from pathlib import Path
from typing import Any, Final

from capabilities.keyfile import read_token_file
from server.setup.clients.documents import Table, list_at, table_at

SERVER: Final = "remit"
TOKEN_VARIABLE: Final = "REMIT_TOKEN"  # noqa: S105 (the name of a variable)
UNCONFINED_VARIABLE: Final = "REMIT_UNCONFINED"
"""Set in Remit's own entry, which needs its token from the home that Claude Code's launcher hides."""
INPUT: Final = "remit-token"
_CALL_S_MAX: Final = 630
"""Remit ends every call itself, a slow server's read after at most 600 seconds. Some clients would give up earlier."""
_CODEX_SCHEMA_LIMIT: Final = {"tool_input_schema_max_bytes": 16_000}
"""Codex removes every description from a larger schema. Its default of 5,000 is too small for `propose_publish`."""
_EDITOR_VARIABLE: Final = (
    r"\$\{(?P<editor>(?:env|input|config|command|workspaceFolder):[^}]*"
    r"|userHome|workspaceFolder(?:Basename)?|workspaceRoot|pathSeparator|/)\}"
)
_SHELL_VARIABLE: Final = r"\$\{(?P<name>[A-Za-z_]\w*)(?::-(?P<default>[^}]*))?\}"
_SERVER_TABLES: Final = (("mcpServers",), ("servers",), ("mcp", "servers"), ("mcp_servers",))
Document = Mapping[str, Any]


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


class TokenSource(Enum):
    """Where a client that connects over HTTP gets its token. Only a helper command gives it a renewed one."""

    HELPER = auto()
    VARIABLE = auto()
    PROMPT = auto()
    ENTRY = auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class GatewayConnection:
    """Connection details for a gateway. Paths are absolute; `remit` is the command that runs this installation."""

    remit: tuple[str, ...]
    url: str
    home: Path
    token_file: Path


@dataclass(frozen=True, slots=True, kw_only=True)
class UserFolders:
    """The user's folders, on the operating system that runs the client."""

    home: Path
    applications: Path
    xdg_config: Path
    from_variable: Callable[[str], Path | None]
    is_windows: bool = False


class ClientProfile:
    """How Remit writes and reads one client's configuration."""

    file_description: str
    """Tells the user where a printed configuration belongs."""
    project_files: Sequence[str] = ()
    """The files in which a project can define servers, relative to the project."""
    merged_files: Sequence[str] = ()
    """The files in the folder of `user_file` that the client merges."""
    has_user_file = True
    is_toml = False
    is_desktop_app = False
    """Under WSL, desktop clients are Windows programs. Command-line clients run in Linux, like Remit."""
    token_source: TokenSource | None = None
    """None if the client cannot send a custom header."""
    variable_pattern: str | None = None
    """Matches the variables that the client expands in an entry."""
    has_arguments_in_command = False
    has_timeout_in_ms = False
    sends_roots = False
    """Whether the client offers the open project to its servers as a root."""
    oauth_redirect_url = "http://localhost:{port}/callback"
    oauth_port: int | None = None
    """The port of a registered application if the entry names none."""
    oauth_variable: str | None = None
    """The environment variable with the client secret, if the client keeps that outside its files."""

    def user_file(self, folders: UserFolders) -> Path:
        """Return the configuration file for all of the user's projects. It requires `has_user_file`."""
        raise ValueError("this host has no standard configuration file")

    def redirect_url(self, document: Document, port: object, *, is_registered: bool) -> str | None:
        """Return the OAuth redirect URL of an entry that names at most its port. None means any local URL."""
        port = port or (self.oauth_port if is_registered else None)
        return self.oauth_redirect_url.format(port=port) if port else None

    def recognizes(self, path: Path, document: Document) -> bool:
        """Whether a file that the user named looks like this client's."""
        return False

    def stdio_configuration(self, command: str, arguments: list[str]) -> Document:
        """Return the configuration with which the client starts Remit as a child process."""
        return {"mcpServers": {SERVER: {"command": command, "args": arguments}}}

    def http_configuration(self, gateway: GatewayConnection) -> Document:
        """Return the configuration with which the client sends the token itself. It requires a `token_source`."""
        raise ValueError("this host cannot send a header")

    def servers(self, document: Document) -> Iterator[tuple[Table, str, Any]]:
        """Yield the table, name and values of each server in a file."""
        projects = [("projects", folder, "mcpServers") for folder in table_at(document, ("projects",))]
        for table in (*_SERVER_TABLES, *projects):
            for name, values in table_at(document, table).items():
                yield table, name, values

    def disables(self, name: str, path: Path, document: Document) -> bool:
        """Whether a setting that only this client has turns the server off."""
        return False


class ClaudeDesktop(ClientProfile):
    file_description = "claude_desktop_config.json (Settings > Developer > Edit Config opens its folder)"
    is_desktop_app = True

    def user_file(self, folders: UserFolders) -> Path:
        folder = folders.applications / "Claude"
        if folders.is_windows:  # Windows gives the MSIX package its own copy of that folder
            folder = next(folders.home.glob("AppData/Local/Packages/Claude_*/LocalCache/Roaming/Claude"), folder)
        return folder / "claude_desktop_config.json"

    def recognizes(self, path: Path, document: Document) -> bool:
        return path.name.startswith("claude_desktop")


class ClaudeCode(ClientProfile):
    file_description = ".mcp.json"
    project_files = (".mcp.json",)
    token_source = TokenSource.HELPER
    variable_pattern = f"{_EDITOR_VARIABLE}|{_SHELL_VARIABLE}"  # also for a file of an unknown client
    sends_roots = True
    oauth_variable = "MCP_CLIENT_SECRET"

    def user_file(self, folders: UserFolders) -> Path:
        return (folders.from_variable("CLAUDE_CONFIG_DIR") or folders.home) / ".claude.json"

    def http_configuration(self, gateway: GatewayConnection) -> Document:
        helper = shlex.join((*gateway.remit, "token", "header", str(gateway.token_file)))
        return {"mcpServers": {SERVER: {"type": "http", "url": gateway.url, "headersHelper": helper}}}


class Cursor(ClientProfile):
    file_description = ".cursor/mcp.json"
    project_files = (".cursor/mcp.json",)
    is_desktop_app = True
    token_source = TokenSource.VARIABLE
    variable_pattern = _EDITOR_VARIABLE
    sends_roots = True

    def user_file(self, folders: UserFolders) -> Path:
        return folders.home / ".cursor/mcp.json"

    def recognizes(self, path: Path, document: Document) -> bool:
        return path.parent.name == ".cursor"

    def http_configuration(self, gateway: GatewayConnection) -> Document:
        headers = _authorization_header(f"${{env:{TOKEN_VARIABLE}}}")
        return {"mcpServers": {SERVER: {"url": gateway.url, "headers": headers}}}


class VsCode(ClientProfile):
    file_description = ".vscode/mcp.json"
    project_files = (".vscode/mcp.json",)
    is_desktop_app = True
    token_source = TokenSource.PROMPT
    variable_pattern = _EDITOR_VARIABLE
    sends_roots = True

    def user_file(self, folders: UserFolders) -> Path:
        return folders.applications / "Code/User/mcp.json"

    def recognizes(self, path: Path, document: Document) -> bool:
        return bool(table_at(document, ("servers",)) or table_at(document, ("mcp", "servers")))

    def stdio_configuration(self, command: str, arguments: list[str]) -> Document:
        return {"servers": {SERVER: {"type": "stdio", "command": command, "args": arguments}}}

    def http_configuration(self, gateway: GatewayConnection) -> Document:
        entry = {"type": "http", "url": gateway.url, "headers": _authorization_header(f"${{input:{INPUT}}}")}
        prompt = {"type": "promptString", "id": INPUT, "description": "Remit token", "password": True}
        return {"inputs": [prompt], "servers": {SERVER: entry}}


class Inspector(ClientProfile):
    file_description = "a file that you pass to the Inspector with --config FILE --server remit"
    has_user_file = False
    token_source = TokenSource.ENTRY

    def http_configuration(self, gateway: GatewayConnection) -> Document:
        headers = _authorization_header(read_token_file(gateway.token_file))
        return {"mcpServers": {SERVER: {"type": "streamable-http", "url": gateway.url, "headers": headers}}}


class Codex(ClientProfile):
    file_description = "~/.codex/config.toml"
    project_files = (".codex/config.toml",)
    is_toml = True
    token_source = TokenSource.VARIABLE
    oauth_redirect_url = "http://127.0.0.1:{port}/callback"

    def user_file(self, folders: UserFolders) -> Path:
        return (folders.from_variable("CODEX_HOME") or folders.home / ".codex") / "config.toml"

    def recognizes(self, path: Path, document: Document) -> bool:
        return path.suffix.lower() == ".toml"

    def stdio_configuration(self, command: str, arguments: list[str]) -> Document:
        entry = {
            "command": command,
            "args": arguments,
            "required": True,  # otherwise Codex starts the first turn without waiting for the tools
            "startup_timeout_sec": 60,
            "tool_timeout_sec": _CALL_S_MAX,
            **_CODEX_SCHEMA_LIMIT,
        }
        return {"mcp_servers": {SERVER: entry}}

    def http_configuration(self, gateway: GatewayConnection) -> Document:
        entry = {"url": gateway.url, "bearer_token_env_var": TOKEN_VARIABLE, **_CODEX_SCHEMA_LIMIT}
        return {"mcp_servers": {SERVER: entry}}


class Gemini(ClientProfile):
    file_description = "~/.gemini/settings.json"
    project_files = (".gemini/settings.json",)
    token_source = TokenSource.VARIABLE
    variable_pattern = rf"{_SHELL_VARIABLE}|\$(?P<bare>[A-Za-z_]\w*)"
    has_timeout_in_ms = True
    sends_roots = True
    oauth_redirect_url = "http://localhost:{port}/oauth/callback"
    oauth_port = 7777

    def user_file(self, folders: UserFolders) -> Path:
        return (folders.from_variable("GEMINI_CLI_HOME") or folders.home) / ".gemini/settings.json"

    def recognizes(self, path: Path, document: Document) -> bool:
        return path.name == "settings.json" or path.parent.name == ".gemini"

    def http_configuration(self, gateway: GatewayConnection) -> Document:
        headers = _authorization_header(f"${{{TOKEN_VARIABLE}}}")
        return {"mcpServers": {SERVER: {"httpUrl": gateway.url, "headers": headers}}}

    def disables(self, name: str, path: Path, document: Document) -> bool:
        excluded = list_at(document, ("mcp", "excluded")) + list_at(document, ("excludeMCPServers",))
        allowed = list_at(document, ("mcp", "allowed")) or list_at(document, ("allowMCPServers",))
        if name in excluded or (allowed and name not in allowed):
            return True
        with suppress(OSError, ValueError):  # what `gemini mcp disable` writes
            switches = json.loads(path.with_name("mcp-server-enablement.json").read_bytes())
            return table_at(switches, (name.lower().strip(),)).get("enabled") is False
        return False


class Opencode(ClientProfile):
    file_description = "~/.config/opencode/opencode.json"
    project_files = ("opencode.json", "opencode.jsonc", ".opencode/opencode.json", ".opencode/opencode.jsonc")
    merged_files = ("config.json", "opencode.json", "opencode.jsonc")
    token_source = TokenSource.VARIABLE
    variable_pattern = r"\{env:(?P<bare>[^}]+)\}|\{file:(?P<file>[^}]+)\}"
    has_arguments_in_command = True
    has_timeout_in_ms = True
    sends_roots = True
    oauth_redirect_url = "http://127.0.0.1:{port}/mcp/oauth/callback"
    oauth_port = 19876

    def user_file(self, folders: UserFolders) -> Path:
        """Of the files that opencode merges, prefer the one that has servers."""
        folder = folders.xdg_config / "opencode"
        existing = [folder / name for name in reversed(self.merged_files) if (folder / name).exists()]
        for path in existing:
            if os.access(path, os.R_OK) and b'"mcp"' in path.read_bytes():
                return path
        return existing[0] if existing else folder / "opencode.json"

    def redirect_url(self, document: Document, port: object, *, is_registered: bool) -> str | None:
        """Version 2, which a file shows by its keys, has another path and no fixed port."""
        if table_at(document, ("mcp", "servers")) or {"permissions", "policies"} & document.keys():
            return f"http://127.0.0.1:{port}/callback" if port else None
        return super().redirect_url(document, port, is_registered=is_registered)

    def recognizes(self, path: Path, document: Document) -> bool:
        return path.stem == "opencode" or any(map(self._is_server, table_at(document, ("mcp",)).values()))

    def stdio_configuration(self, command: str, arguments: list[str]) -> Document:
        return {"mcp": {SERVER: {"type": "local", "command": [command, *arguments], "timeout": _CALL_S_MAX * 1000}}}

    def http_configuration(self, gateway: GatewayConnection) -> Document:
        headers = _authorization_header(f"{{env:{TOKEN_VARIABLE}}}")
        return {"mcp": {SERVER: {"type": "remote", "url": gateway.url, "headers": headers}}}

    def servers(self, document: Document) -> Iterator[tuple[Table, str, Any]]:
        for name, values in table_at(document, ("mcp",)).items():
            if self._is_server(values):
                yield ("mcp",), name, values
        for name, values in table_at(document, ("mcp", "servers")).items():
            yield ("mcp", "servers"), name, values

    @staticmethod
    def _is_server(values: Any) -> bool:
        """An entry without a type only switches a server of another file on or off."""
        return isinstance(values, dict) and values.get("type") in ("local", "remote")


PROFILES: Final[Mapping[McpHost, ClientProfile]] = {
    McpHost.CODEX: Codex(),
    McpHost.OPENCODE: Opencode(),
    McpHost.VSCODE: VsCode(),
    McpHost.GEMINI: Gemini(),
    McpHost.CURSOR: Cursor(),
    McpHost.CLAUDE_DESKTOP: ClaudeDesktop(),
    McpHost.CLAUDE_CODE: ClaudeCode(),
    McpHost.INSPECTOR: Inspector(),
}
"""In the order in which `guess_client` asks them, because a file's content says more than its name."""
CLIENTS: Final = tuple(host for host in McpHost if PROFILES[host].has_user_file)
"""The clients whose configuration Remit can find by itself."""
OTHER_CLIENTS: Final = tuple(host for host in CLIENTS if host is not McpHost.CLAUDE_CODE)
"""The alternatives to the client that printed examples use."""


def other_clients_hint() -> str:
    """Return the sentence that follows an example with `--for`."""
    *others, last = sorted(OTHER_CLIENTS)
    return f"--for also accepts {', '.join(others)} and {last}."


def guess_client(path: Path, document: Document) -> McpHost:
    """The clients that share `mcpServers` differ in their variables. An unknown file gets Claude Code's."""
    for host, profile in PROFILES.items():
        if profile.recognizes(path, document):
            return host
    return McpHost.CLAUDE_CODE


def _authorization_header(token: str) -> Mapping[str, str]:
    return {"Authorization": f"Bearer {token}"}
