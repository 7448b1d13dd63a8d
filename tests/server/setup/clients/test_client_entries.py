"""Reading the clients' files as people save them, taking entries out and putting them back."""

import json
import shutil

import pytest

from execution.intents.redaction import mask_secrets
from server.exits import CommandFailed
from server.setup.clients.moved_entries import Connection
from server.setup.clients.profiles import McpHost
from server.setup.clients.servers import ClientFile
from server.setup.wrapping.client_entry import resolve_entry
from server.setup.wrapping.client_source import secrets_of, server_name

JSON = """\
// my servers
{
    "mcpServers": {
        // for work
        "first": {
            "command": "a", /* a } comment */
            "env": {"KEY": "it's \\"a\\" // secret"}
        },
        "My Notes": {"command": "b", "args": ["Über",],},
        "last": {"url": "https://example.org/mcp"}
    },
    "theme": "dark"
}
"""
TOML = """\
model = "m"

[mcp_servers.first] # for work
command = "a"
args = [
  ["odd"],
]

[mcp_servers.first.env]
KEY = "secret"

[mcp_servers."My Notes"]
command = "b"

# about profiles
[profiles.fast]
model = "f"
"""
INLINE_TOML = '[mcp_servers]\nfirst = { command = "a", env = { KEY = "secret" } }\nlast.command = "b"\n'
SAVED = {
    "plain": str.encode,
    "bom and crlf": lambda text: text.replace("\n", "\r\n").encode("utf-8-sig"),
    "utf-16": lambda text: text.encode("utf-16"),
}


@pytest.fixture(autouse=True)
def account(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("save", SAVED.values(), ids=SAVED)
@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("a.json", JSON),
        ("a.json", JSON.replace('mcp"}\n', 'mcp"},\n')),
        ("a.json", '{"mcpServers":{"a":{"command":"a"},"b":{"command":"b","env":{"K":"secret"}}}}'),
        ("a.toml", TOML),
        ("a.toml", INLINE_TOML),
    ],
)
@pytest.mark.parametrize("order", [list, reversed])
def test_entries_leave_without_a_trace_and_come_back_with_the_same_values(tmp_path, name, text, save, order):
    (path := tmp_path / name).write_bytes(save(text))
    file = ClientFile(path)
    before, entries = file.document, file.entries()
    taken = [(each.table, each.name, file.take_out(each.table, each.name)) for each in entries]
    file.save()
    assert (ClientFile(path).entries(), "secret" in file.text) == ([], False)
    for table, entry, written in order(taken):
        file = ClientFile(path)
        file.put(table, entry, written, [each.name for each in entries][[e.name for e in entries].index(entry) + 1 :])
        file.save()
    assert ClientFile(path).document == before
    assert text == INLINE_TOML or ClientFile(path).entries() == entries
    assert path.read_bytes()[:3] == save(text)[:3]
    assert all(comment in file.text for comment in ("for work", "a } comment", "about profiles") if comment in text)


def server_of(folder, path, document):
    (file := folder / path).parent.mkdir(parents=True, exist_ok=True)
    file.write_text(document if isinstance(document, str) else json.dumps(document))
    opened = ClientFile(file)
    return resolve_entry(opened, opened.entries()[0])


@pytest.mark.parametrize(
    ("path", "table", "written", "expected"),
    [
        ("claude_desktop_config.json", "mcpServers", "${CITY} $CITY", "${CITY} $CITY"),
        ("p/.mcp.json", "mcpServers", "${CITY} ${UNSET:-x} $CITY", "Oslo x $CITY"),
        ("p/.gemini/settings.json", "mcpServers", "${CITY} $CITY", "Oslo Oslo"),
        ("p/.cursor/mcp.json", "mcpServers", "${env:CITY}${/}${workspaceFolderBasename} ${CITY}", "Oslo/p ${CITY}"),
        ("p/.vscode/mcp.json", "servers", "${workspaceFolder} ${userHome} ${input:city}", "{0}/p {0} Oslo"),
    ],
)
def test_each_client_has_its_own_variables(tmp_path, monkeypatch, path, table, written, expected):
    monkeypatch.setenv("CITY", "Oslo")
    server = server_of(tmp_path, path, {table: {"s": {"command": "sh", "args": [written, 80], "env": {"N": 1}}}})
    assert server.connection.command == [shutil.which("sh"), expected.replace("{0}", str(tmp_path)), "80"]
    assert server.connection.env == {"N": "1"}


def test_codex_names_its_variables_and_tools(tmp_path, monkeypatch):
    monkeypatch.setenv("TRACKER_TOKEN", "t0k3n-t0k3n")
    local = '[mcp_servers.s]\ncommand = "sh"\nenv_vars = ["TRACKER_TOKEN", "UNSET"]\ndisabled_tools = ["drop"]'
    server = server_of(tmp_path, "config.toml", local)
    assert (server.connection.env, server.without) == ({"TRACKER_TOKEN": "t0k3n-t0k3n"}, ["drop"])
    hosted = '[mcp_servers.s]\nurl = "https://example.org"\nbearer_token_env_var = "TRACKER_TOKEN"'
    server = server_of(tmp_path, "config.toml", hosted)
    assert server.connection.headers == {"Authorization": "Bearer t0k3n-t0k3n"}
    assert server.kept_in == ("the variable TRACKER_TOKEN",)


def test_an_env_file_is_read_and_named_as_a_copy_of_the_secret(tmp_path):
    (tmp_path / ".env").write_bytes(b'\xef\xbb\xbf# keys\r\nexport API_KEY="a b#c"\r\nTZ=UTC # here\r\nMODE=x\r\n')
    entry = {"command": "sh -c true", "envFile": "${userHome}/.env", "env": {"MODE": "y"}}
    server = server_of(tmp_path, "p/.cursor/mcp.json", {"mcpServers": {"s": entry}})
    assert server.connection.env == {"API_KEY": "a b#c", "TZ": "UTC", "MODE": "y"}
    assert (server.connection.command[1:], server.kept_in) == (["-c", "true"], (str(tmp_path / ".env"),))


@pytest.mark.parametrize(
    ("entry", "named"),
    [
        ({"command": "sh", "env": {"A": "${UNSET}"}}, "UNSET"),
        ({"command": "sh", "args": ["${input:api-key}"]}, "API_KEY"),
        ({"command": "sh", "args": "-c"}, "args"),
        ({"command": "no-such-program"}, "no-such-program"),
        ({"command": "sh", "cwd": "/no/such/folder"}, "/no/such/folder"),
        ({"command": "sh", "sandboxEnabled": True}, "sandboxEnabled"),
        ({}, "command"),
        ("text", "object"),
    ],
)
def test_an_entry_that_cannot_be_used_names_the_cause(tmp_path, entry, named):
    with pytest.raises(CommandFailed) as refused:
        server_of(tmp_path, "servers.json", {"mcpServers": {"s": entry}})
    assert named in refused.value.message + refused.value.fix


def test_each_way_to_disable_an_entry_is_recognized(tmp_path):
    servers = {"a": {"disabled": True}, "b": {"enabled": False}, "c": {}, "D": {}, "on": {}}
    (path := tmp_path / "settings.json").write_text(json.dumps({"mcp": {"excluded": ["c"]}, "mcpServers": servers}))
    (tmp_path / "mcp-server-enablement.json").write_text('{"d": {"enabled": false}}')
    assert [each.name for each in ClientFile(path, McpHost.GEMINI).entries() if each.is_enabled] == ["on"]


def test_credentials_are_recognized_in_arguments_and_variables(tmp_path):
    secret = ["postgresql://u:pw@db/x", "k-1", "k-2", "k-3", "9f8e7d6c5b4a39281706f5e4d3c2b1a0"]
    words = [secret[0], "--api-key", "k-1", "--token=k-2", "--header", "Authorization: Bearer k-3", "--port", "80"]
    entry = {"command": "sh", "args": ["@acme/server@1.2.3", *words], "env": {"ACME": secret[4], "TZ": "UTC"}}
    assert secrets_of(server_of(tmp_path, "a.json", {"mcpServers": {"s": entry}})) == set(secret)


def test_credentials_are_recognized_in_json_and_in_the_path_of_a_url(tmp_path):
    secret = [
        '{"apiKey":"sk-12345678"}',
        '{"db": {"password": "p"}}',
        "https://example.org/9f8e7d6c5b4a39281706f5e4/mcp",
    ]
    words = ["--config", secret[0], secret[2], '{"theme":"dark","maxTokens":"5"}', "https://example.org/v1/mcp"]
    entry = {"command": "sh", "args": words, "env": {"CONFIG": secret[1]}}
    assert secrets_of(server_of(tmp_path, "a.json", {"mcpServers": {"s": entry}})) == set(secret)
    assert mask_secrets("sk-12345678 has expired", secret) == "[redacted] has expired"


def test_programs_with_one_name_in_two_folders_are_different_servers():
    staging, production = (Connection(command=[f"/opt/{name}/run.sh"]) for name in ("staging", "prod"))
    assert (staging.is_same(production), staging.is_same(staging)) == (False, True)
    assert staging.reaches_same_server(production)
    assert Connection(command=[shutil.which("sh")]).is_same(Connection(command=["sh"]))


def test_names_become_valid_and_stay_apart():
    names = ("sequential-thinking", "My Notes", "io.github.acme/Café", "fs", "1password", "publish", "笔记", "taken")
    assert [server_name(name, ["taken"]) for name in names] == [
        *("sequential_thinking", "my_notes", "cafe", "fs_mcp", "mcp_1password", "publish_mcp", "server", "taken_2")
    ]
