"""A person with MCP clients, for tests of `remit wrap --from`."""

import json
import tomllib
from pathlib import Path

import pytest

from server.setup.wrapping.client_settings import codex, model
from tests.testbeds.tools_mcp import Upstream, tool

USER_FILES = {
    "claude-code": "~/.claude.json",
    "codex": "~/.codex/config.toml",
    "gemini": "~/.gemini/settings.json",
    "opencode": "~/.config/opencode/opencode.jsonc",
}
VARIABLES = ("XDG_CONFIG_HOME", "CLAUDE_CONFIG_DIR", "CODEX_HOME", "GEMINI_CLI_HOME", "WSL_DISTRO_NAME")


class Account:
    """A user's folder, a project and a server named `web`."""

    def __init__(self, top, desk):
        self.top = top
        self.desk = desk
        reads = (tool(name, read_only=True) for name in ("get_salaries", "get_notes", "get_time"))
        self.upstream = Upstream(top / "server", *reads, tool("save"))

    def write(self, files):
        for name, content in files.items():
            path = Path(name).expanduser()
            path.parent.mkdir(parents=True, exist_ok=True)
            text = content if isinstance(content, str) else json.dumps(content, indent=2) + "\n"
            path.write_text(text.replace("TOP", str(self.top)))

    def add_server(self, client, extra=None, path=None):
        program, *arguments = self.upstream.command
        if client == "codex":
            content = (
                f"[mcp_servers.web]\ncommand = {json.dumps(program)}\nargs = {json.dumps(arguments)}\n{extra or ''}"
            )
        elif client == "opencode":
            servers = {"mcp": {"web": {"type": "local", "command": self.upstream.command}}}
            content = "// mine\n" + json.dumps(servers | (extra or {}), indent=2)
        else:
            content = {"mcpServers": {"web": {"command": program, "args": arguments}}} | (extra or {})
        self.write({path or USER_FILES[client]: content})

    def move(self, origin, *options):
        (result,) = self.desk.remit("wrap", "--from", origin, *(options or ["--yes"])).document["servers"]
        return result

    def files(self):
        folders = (self.top / name for name in ("anna", "project", "other"))
        return {path: path.read_bytes() for folder in folders for path in folder.rglob("*") if path.is_file()}

    def modes(self):
        tools = tomllib.loads((self.desk.home / "intents/web.toml").read_text())["tools"]
        return {name: table["mode"] for name, table in tools.items()}


@pytest.fixture(name="account")
def new_account(tmp_path, monkeypatch, desk):
    for name in VARIABLES:
        monkeypatch.delenv(name, raising=False)
    for name in ("anna", "project/.git"):
        (tmp_path / name).mkdir(parents=True)
    monkeypatch.setenv("HOME", str(tmp_path / "anna"))
    monkeypatch.chdir(tmp_path / "project")
    monkeypatch.setattr(model, "SYSTEM_FOLDER", tmp_path / "etc")
    monkeypatch.setattr(codex, "SYSTEM_FOLDER", tmp_path / "etc/codex")
    return Account(tmp_path, desk)
