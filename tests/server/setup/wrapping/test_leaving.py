"""Allowing Remit's tools in a client, and giving everything back."""

import io
import json
from pathlib import Path

import pytest

from server.setup.clients.edits import AddedSetting, add_setting, remove_setting
from server.setup.clients.profiles import McpHost
from server.setup.clients.servers import ClientFile
from tests.server.setup.wrapping.client_account import USER_FILES, new_account  # noqa: F401 (a fixture)

ALLOWED = {
    "claude-code": ("~/.claude/settings.json", '"mcp__remit"'),
    "codex": (USER_FILES["codex"], 'default_tools_approval_mode = "approve"'),
    "gemini": (USER_FILES["gemini"], '"trust": true'),
    "opencode": (USER_FILES["opencode"], '"remit_*": "allow"'),
}


def is_allowed(client):
    name, setting = ALLOWED[client]
    path = Path(name).expanduser()
    return path.exists() and setting in path.read_text()


@pytest.mark.parametrize("client", ALLOWED)
def test_only_the_flag_allows_remits_tools_and_unwrapping_takes_that_back(account, client):
    account.add_server(client, {"permission": {"*": "ask"}} if client == "opencode" else None)
    before = account.files()
    moved = account.desk.remit("wrap", "--from", client, "--yes")
    assert (moved.code, moved.document["allowed_in_client"], is_allowed(client)) == (0, False, False)
    for _ in range(2):
        assert account.desk.remit("wrap", "--from", client, "--allow-in-client").code == 0
    assert is_allowed(client)
    assert account.desk.remit("unwrap", "--all", "--yes").code == 0
    assert account.files() == before


ASK = {"action": "*", "resource": "*", "effect": "ask"}


def test_opencode_2_gets_the_allowance_after_its_other_rules_and_keeps_its_timeout(account):
    entry = {"type": "local", "command": account.upstream.command, "timeout": {"startup": 9_000, "execution": 120_000}}
    account.add_server("opencode", {"mcp": {"servers": {"web": entry}}, "permissions": [ASK]})
    before = account.files()
    assert account.desk.remit("wrap", "--from", "opencode", "--yes", "--allow-in-client").document["allowed_in_client"]
    rules = ClientFile(Path(USER_FILES["opencode"]).expanduser()).document["permissions"]
    assert [each for each in rules if each["effect"] != "deny"] == [
        ASK,
        {"action": "remit_*", "resource": "*", "effect": "allow"},
    ]
    assert "timeout_s = 120\n" in (account.desk.home / "intents/web.toml").read_text()
    assert account.desk.remit("unwrap", "--all", "--yes").code == 0
    assert account.files() == before


@pytest.mark.parametrize(
    ("own", "project"), [({"permission": {"remit_*": "allow", "*": "ask"}}, {}), ({}, {"permissions": [ASK]})]
)
def test_no_allowance_is_claimed_if_a_later_rule_of_opencode_wins(account, own, project):
    account.add_server("opencode", own)
    account.write({"opencode.json": project})
    moved = account.desk.remit("wrap", "--from", "opencode", "--yes", "--allow-in-client")
    assert not moved.document["allowed_in_client"]
    assert "A later rule in" in moved.stdout


def test_a_person_is_offered_the_allowance_and_later_settings_survive_unwrapping(account, monkeypatch):
    account.add_server("claude-code")
    monkeypatch.setattr("sys.stdin", io.StringIO("rest\ny\n"))
    assert account.move("claude-code", "web")["status"] == "moved"
    settings = Path("~/.claude/settings.json").expanduser()
    assert json.loads(settings.read_text())["permissions"]["allow"] == ["mcp__remit"]
    settings.write_text('{"permissions": {"allow": ["mcp__remit", "Read"]}}')
    assert account.desk.remit("unwrap", "web", "--yes").code == 0
    assert settings.read_text() == '{"permissions": {"allow": ["Read"]}}'


def test_several_servers_leave_together_or_not_at_all(account):
    program, *arguments = account.upstream.command
    servers = {name: {"command": program, "args": [*arguments, name]} for name in ("one", "two", "three")}
    account.write({"~/.cursor/mcp.json": {"mcpServers": servers}, "~/.codex/config.toml": 'model = "m"\n'})
    before = account.files()
    remit, home = account.desk.remit, account.desk.home
    assert remit("wrap", "--from", "cursor", "--yes").code == 0
    assert remit("token", "issue", "--agent", "a", "--intent", "three", "--for", "codex", "--install").code == 0
    moved = account.files()
    refused = [remit("unwrap", *words, "--yes").error for words in (("one", "typo"), (), ("one", "--all"))]
    assert (refused, account.files()) == (["unknown_server", "usage", "usage"], moved)

    some = remit("unwrap", "one", "two", "one", "--yes").document
    assert (some["names"], str(home) in some["remains"]) == (["one", "two"], False)
    assert remit("unwrap", "--all", "--yes").document["remains"] == [f"{home}-servers/three", str(home)]
    assert {path: content for path, content in account.files().items() if "before-remit" not in path.name} == before
    assert remit("unwrap", "--all", "--yes").error == "no_servers"


@pytest.mark.parametrize(
    "text",
    [
        "{}\n",
        '{"permissions": {"allow": []}}',
        '{"permissions": {"allow": ["a", "b",], "deny": []}}',
        '{\r\n\t"permissions": {\r\n\t\t"allow": [\r\n\t\t\t// "mcp__remit"\r\n\t\t\t"a"\r\n\t\t]\r\n\t}\r\n}',
        '{\n  "model": "m" // mine\n}\n',
        '{\n  "permissions": {}\n}\n',
    ],
)
def test_a_setting_leaves_the_text_as_it_was(tmp_path, text):
    (path := tmp_path / "settings.json").write_bytes(text.encode())
    keys = ("permissions", "allow")
    wanted = AddedSetting(
        client=McpHost.CLAUDE_CODE, file=path, keys=keys, value="mcp__remit", is_item=True, purpose="allow"
    )
    added = add_setting(file := ClientFile(path), wanted)
    file.save()
    file = ClientFile(path)
    assert "mcp__remit" in file.document["permissions"]["allow"]
    remove_setting(file, added)
    file.save()
    assert path.read_bytes() == text.encode()
