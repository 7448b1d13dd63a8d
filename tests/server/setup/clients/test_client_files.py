"""--install adds one entry to a client's file and leaves the rest as the user saved it."""

import json
import tomllib
from pathlib import Path

import pytest

from server.exits import CommandFailed
from server.setup.clients.config import ConnectionMode, client_configuration
from server.setup.clients.files import config_file_of, install
from server.setup.clients.profiles import GatewayConnection, McpHost

REACH = GatewayConnection(
    remit=("/opt/my tools/remit",), url="http://127.0.0.1:1/mcp", home=Path("/h"), token_file=Path("/h/é")
)
ENTRY = {"command": "/opt/my tools/remit", "args": ["connect", REACH.url, "--token-file", "/h/é", "--brief"]}
CODEX_ENTRY = ENTRY | {
    "required": True,
    "startup_timeout_sec": 60,
    "tool_timeout_sec": 630,
    "tool_input_schema_max_bytes": 16_000,
}


def add(host, file):
    return install(host, client_configuration(host, ConnectionMode.CONNECT, REACH), file, Path.home() / "remit")


def only_adds(before, after):
    rest = iter(after)
    return all(character in rest for character in before)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize(
    "saved",
    [
        "{}",
        '{"mcpServers":{}}',
        "// note {",
        '{\r\n\t"n": 1.10, // note {\r\n\t"mcpServers": {"a": {"url": "http://x/*", "s": "é\\",}"},\t}\r\n}\r\n',
        '/* "mcpServers": {} */ {"projects": {"/p": {"mcpServers": {"remit": {}}}}}',
    ],
)
def test_json_client_file_keeps_its_other_text_and_encoding(tmp_path, saved, encoding):
    file = tmp_path / "settings.json"
    file.write_bytes(saved.encode(encoding))
    assert add(McpHost.GEMINI, file).backup.read_bytes() == saved.encode(encoding)
    assert only_adds(saved.encode(encoding), file.read_bytes())
    text = file.read_bytes().decode(encoding)
    assert text.count("\r\n") in (0, text.count("\n"))
    plain = text.replace("// note {", "").replace('/* "mcpServers": {} */', "").replace(",\t}", "}")
    assert json.loads(plain)["mcpServers"]["remit"] == ENTRY
    assert add(McpHost.GEMINI, file).backup is None


@pytest.mark.parametrize(
    "saved",
    [
        "model = 'x' # note",
        '[mcp_servers.a]\r\ncommand = "a"\r\n[tui]\r\n# note\r\n[mcp_servers.b]\r\ncommand = "b"\r\n',
        'mcp_servers = { a = { command = "a" } }\n',
        'mcp_servers.a.command = "a"\nmodel = "x"\n',
    ],
)
def test_toml_client_file_keeps_its_other_text(tmp_path, saved):
    file = tmp_path / "config.toml"
    file.write_bytes(saved.encode())
    add(McpHost.CODEX, file)
    assert only_adds(saved.encode(), file.read_bytes())
    assert tomllib.loads(file.read_text())["mcp_servers"]["remit"] == CODEX_ENTRY


def test_an_old_entry_is_updated_through_a_link_and_backups_are_kept(tmp_path):
    real, link, backups = tmp_path / "dotfiles", tmp_path / "config", {}
    link.symlink_to(real)
    for host, parse, saved in (
        (McpHost.CURSOR, json.loads, '{"mcpServers": {"remit": {"url": "old", "env": {"A": "b"}}}}'),
        (
            McpHost.CODEX,
            tomllib.loads,
            '[mcp_servers.remit]\nurl = "old"\nhttp_headers = {}\n[mcp_servers.remit.env]\nA = "b"\n',
        ),
    ):
        real.write_text(saved)
        real.chmod(0o640)
        backups[saved] = add(host, link).backup
        entry = CODEX_ENTRY if host is McpHost.CODEX else ENTRY
        assert list(parse(real.read_text()).values()) == [{"remit": entry | {"env": {"A": "b"}}}]
    assert (link.is_symlink(), real.stat().st_mode & 0o777) == (True, 0o640)
    assert [backup.read_text() for backup in backups.values()] == list(backups)


@pytest.mark.parametrize("host", [McpHost.CURSOR, McpHost.CODEX])
@pytest.mark.parametrize("saved", [b'{"a": ', b"[]", b'{"mcpServers": [1]}', b"mcp_servers = 1", b"\xe9"])
def test_an_invalid_file_is_not_changed(tmp_path, host, saved):
    (tmp_path / "config").write_bytes(saved)
    with pytest.raises(CommandFailed, match="Cannot add Remit"):
        add(host, tmp_path / "config")
    assert [file.read_bytes() for file in tmp_path.iterdir()] == [saved]


def test_missing_files_are_created_where_each_client_looks(tmp_path, monkeypatch):
    for variable in ("XDG_CONFIG_HOME", "CLAUDE_CONFIG_DIR", "GEMINI_CLI_HOME"):
        monkeypatch.delenv(variable, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("CODEX_HOME", str(tmp_path / "other"))
    for host in set(McpHost) - {McpHost.INSPECTOR}:
        assert add(host, config_file_of(host)).backup is None
    for name in (".claude.json", ".cursor/mcp.json", ".gemini/settings.json", "other/config.toml"):
        assert REACH.url in (tmp_path / name).read_text()
