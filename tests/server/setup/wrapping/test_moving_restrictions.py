"""A move keeps what the client's settings forbid, in every scope."""

import asyncio
import io
import json
import tomllib
from pathlib import Path

import pytest

from tests.server.setup.wrapping.client_account import USER_FILES, new_account  # noqa: F401 (a fixture)

RESTRICTED = {"get_salaries": "off", "get_notes": "ask", "get_time": "read", "save": "ask"}


def permissions(**rules):
    return {"permissions": rules}


def policy(decision, priority, **keys):
    lines = (f"{key} = {json.dumps(value)}\n" for key, value in keys.items())
    return f'[[rule]]\ndecision = "{decision}"\npriority = {priority}\n{"".join(lines)}'


def statement(action, resource, effect="deny"):
    return {"action": action, "resource": resource, "effect": effect}


ASKS_FOR_NOTES = {"permission": {"web_get_notes": "ask"}}


def hook(event, matcher, command="true"):
    return {"hooks": {event: [{"matcher": matcher, "hooks": [{"type": "command", "command": command}]}]}}


CARRIED_OVER = {
    "claude-code: user and local": (
        None,
        {
            "~/.claude/settings.json": permissions(deny=["mcp__web__get_salaries", "mcp__webshop", "Bash(rm *)"]),
            ".claude/settings.local.json": permissions(ask=["mcp__web__get_n*"], allow=["mcp__web"]),
            ".claude/settings.json": hook("PreToolUse", "Bash|mcp__.*"),
        },
    ),
    "claude-code: managed and another project": (
        {"projects": {"TOP/other": {}, "TOP/deleted": {}}},
        {
            "../etc/claude-code/managed-settings.d/10.json": permissions(deny=["mcp__*__get_salaries"]),
            "../other/.claude/settings.json": "\ufeff" + json.dumps(permissions(ask=["mcp__web__get_notes"])),
        },
    ),
    "codex: entry": (
        'disabled_tools = ["get_salaries"]\ndefault_tools_approval_mode = "prompt"\n'
        'tools.get_time.approval_mode = "approve"\n',
        {},
    ),
    "codex: project": (
        None,
        {
            ".codex/config.toml": '[mcp_servers.web]\nenabled_tools = ["get_notes", "get_time", "save"]\n'
            '[mcp_servers.web.tools.get_notes]\napproval_mode = "prompt"\n'
        },
    ),
    "gemini: policies": (
        None,
        {
            "~/.gemini/policies/a.toml": policy("deny", 100, mcpName="web", toolName="*")
            + policy("allow", 200, mcpName="web", toolName=["get_time", "save"])
            + policy("allow", 200, toolName="mcp_web_get_salaries", argsPattern="mine"),
            "../etc/gemini-cli/policies/b.toml": policy("ask_user", 1, toolName="mcp_web_get_notes"),
        },
    ),
    "gemini: settings": (
        {"mcp": {"allowed": ["web"]}, "tools": {"confirmationRequired": ["mcp_web_get_notes"]}},
        {".gemini/settings.json": {"tools": {"exclude": ["get_salaries"]}}},
    ),
    "opencode: globs": (
        {"tools": {"web_get*": False, "web_get_time": True}},
        {"opencode.json": {"permission": {"web_get_n?tes": "ask", "bash": {"rm *": "deny"}}}},
    ),
    "opencode: policies": (
        ASKS_FOR_NOTES
        | {"policies": [statement("tool.use", "web_get_*:*"), statement("tool.use", "web_get_n*", "allow")]},
        {"../etc/opencode/opencode.json": {"policies": [statement("tool.use", "web_get_time:*", "allow")]}},
    ),
    "opencode: a policy that a project cannot lift": (
        ASKS_FOR_NOTES | {"experimental": {"policies": [statement("permission", "web_get_salaries:*")]}},
        {"opencode.json": {"policies": [statement("tool.use", "*", "allow"), statement("provider.use", "*")]}},
    ),
    "opencode: a policy above the repository": (
        ASKS_FOR_NOTES,
        {"../opencode.json": {"experimental": {"policies": [statement("tool.use", "*_salaries:*")]}}},
    ),
    "opencode: default agent": (
        {"permission": {"web_*": "ask", "web_get_time": "allow"}},
        {".opencode/agents/build.md": "---\ndescription: Use: always\ntools:\n  web_get_salaries: false\n---\nHi"},
    ),
}


@pytest.mark.parametrize("case", CARRIED_OVER)
def test_denied_tools_are_off_and_prompted_ones_ask(account, case):
    client = case.partition(":")[0]
    extra, files = CARRIED_OVER[case]
    account.add_server(client, extra)
    account.write(files)
    before = account.files()
    result = account.move(client)
    assert result["status"] == "moved", result["reason"]
    # A project cannot relax a rule of the user, because the server is also used outside it.
    assert account.modes() == RESTRICTED | ({"get_notes": "off"} if case == "opencode: globs" else {})
    text = Path(USER_FILES[client]).expanduser().read_text()
    if case == "gemini: settings":
        assert json.loads(text)["mcp"]["allowed"] == ["remit", "web"]
    if case == "codex: project":
        assert tomllib.loads(text)["mcp_servers"]["web"] == {"command": "false", "enabled": False}
    assert account.desk.remit("unwrap", "web", "--yes").code == 0
    assert account.files() == before


NOT_CARRIED_OVER = {
    "claude-code: broken file": (None, {".claude/settings.json": '{"permissions": {"deny": ['}, "settings.json"),
    "claude-code: wrong type": (None, {"~/.claude/settings.json": permissions(deny="mcp__web")}, "permissions.deny"),
    "claude-code: hook": (None, {"~/.claude/settings.json": hook("PreToolUse", "mcp__.*__save")}, "PreToolUse"),
    "claude-code: script of a hook": (
        None,
        {".claude/settings.json": hook("PreToolUse", "*", '"$CLAUDE_PROJECT_DIR"/guard'), "guard": "mcp__web__save"},
        "PreToolUse",
    ),
    "claude-code: subagent": (None, {".claude/agents/a.md": "---\ndisallowedTools: Bash, mcp__web\n---\n"}, "a.md"),
    "claude-code: off elsewhere": ({"projects": {"TOP/other": {"disabledMcpServers": ["web"]}}}, {}, "other"),
    "claude-code: allow list": (
        None,
        {"../etc/claude-code/managed-settings.json": {"allowedMcpServers": [{"serverName": "web"}]}},
        '"remit"',
    ),
    "codex: hook": (None, {"~/.codex/hooks.json": hook("PreToolUse", "^mcp__web__")}, "hooks.json"),
    "codex: timeout": ('tool_timeout_sec = "soon"', {}, "soon"),
    "gemini: broken policy": (None, {"~/.gemini/policies/a.toml": "[[rule"}, "a.toml"),
    "gemini: arguments": (
        None,
        {"~/.gemini/policies/a.toml": policy("deny", 1, toolName="mcp_web_save", argsPattern="prod")},
        "argsPattern",
    ),
    "gemini: allow list of a project": (None, {".gemini/settings.json": {"mcp": {"allowed": ["web"]}}}, '"remit"'),
    "opencode: agent": ({"agent": {"review": {"permission": {"web_save": "deny"}}}}, {}, "review"),
    "opencode: allowed servers": (
        {"policies": [statement("mcp.use", "*"), statement("mcp.use", "web", "allow")]},
        {},
        '"remit"',
    ),
    "opencode: policy of unknown meaning": ({"policies": [statement("integration.use", "*")]}, {}, "2.2.3"),
    "opencode: wrong type": ({"policies": statement("tool.use", "*")}, {}, "policies"),
    "opencode: allow list": ({"permission": {"*": "deny", "web_*": "allow"}}, {}, '"remit"'),
}


@pytest.mark.parametrize("case", NOT_CARRIED_OVER)
def test_a_server_stays_if_a_restriction_cannot_be_carried_over(account, case):
    client = case.partition(":")[0]
    extra, files, named = NOT_CARRIED_OVER[case]
    account.add_server(client, extra)
    account.write(files)
    before = account.files()
    result = account.move(client)
    assert (result["status"], named in result["reason"]) == ("failed", True), result
    assert (account.files(), account.desk.home.exists()) == (before, False)


def test_a_person_can_give_up_a_hook_but_is_not_offered_a_denied_tool(account, monkeypatch):
    account.add_server("claude-code")
    account.write(
        {"~/.claude/settings.json": hook("PostToolUse", "mcp__web__save") | permissions(deny=["mcp__web__get_*"])}
    )
    monkeypatch.setattr("sys.stdin", io.StringIO("move web\nread *\nask get_time\ny\n"))
    assert account.move("claude-code", "web")["status"] == "moved"
    assert account.modes() == {"get_salaries": "off", "get_notes": "off", "get_time": "off", "save": "read"}


@pytest.mark.parametrize(
    ("client", "path", "extra", "files"),
    [
        ("claude-code", ".mcp.json", None, {".claude/settings.local.json": {"disabledMcpjsonServers": ["web"]}}),
        ("claude-code", None, {"projects": {"TOP/project": {"disabledMcpServers": ["web"]}}}, {}),
        ("codex", None, None, {".codex/config.toml": "[mcp_servers.web]\nenabled = false"}),
        ("gemini", ".gemini/settings.json", None, {"~/.gemini/settings.json": {"mcp": {"excluded": ["Web"]}}}),
        ("opencode", None, None, {"opencode.jsonc": {"mcp": {"web": {"enabled": False}}}}),
        ("opencode", None, None, {"opencode.jsonc": {"mcp": {"web": {"disabled": True}}}}),
        ("opencode", None, None, {"opencode.jsonc": {"mcp": {"servers": {"web": {"disabled": True}}}}}),
        ("opencode", None, {"policies": [statement("mcp.use", "w*")]}, {}),
        ("opencode", None, None, {"opencode.json": {"policies": [statement("integration.use", "mcp:web")]}}),
    ],
)
def test_a_server_that_another_scope_disables_is_not_even_started(account, client, path, extra, files):
    account.add_server(client, extra, path)
    account.write(files)
    assert account.move(path or client)["status"] == "skipped"
    assert not (account.upstream.folder / "requests").exists()


def test_a_shared_server_must_be_as_strict_as_the_second_client_and_a_project_file_gets_no_personal_paths(account):
    account.add_server("claude-code")
    assert account.move("claude-code")["status"] == "moved"
    account.add_server("claude-code", path=".mcp.json")
    account.write({".claude/settings.json": permissions(ask=["mcp__web__get_notes"])})
    path = account.desk.home / "intents/web.toml"
    path.write_text(path.read_text().replace(f'{account.desk.home}-servers/web"', f'{Path.cwd()}"'))
    assert "remit wrap web --ask get_notes" in account.move(".mcp.json")["reason"]
    assert account.desk.remit("wrap", "web", "--ask", "get_notes", "--yes").code == 0
    assert account.move(".mcp.json")["name"] == "web"
    assert json.loads(Path(".mcp.json").read_text()) == {"mcpServers": {}}


async def test_a_prompted_read_is_approved_and_runs_each_time_and_a_denied_one_is_not_offered(account):
    account.add_server("opencode", {"permission": {"web_get_notes": "ask", "web_get_salaries": "deny"}})
    assert (await asyncio.to_thread(account.move, "opencode"))["status"] == "moved"
    async with account.desk.serving() as agent:
        assert [name for name in agent.tools if "salaries" in name or "notes" in name] == ["propose_web_get_notes"]
        for _ in range(2):
            waiting = await agent.propose("web_get_notes", {"text": "a"})
            await account.desk.approve(waiting)
            assert (await agent.settled(waiting))["state"] == "SUCCESS"
    assert len(account.upstream.received()) == 2


def test_a_timeout_in_quotes_and_an_extension_in_capitals_are_understood(account):
    account.add_server("codex", 'tool_timeout_sec = "120"', "config.TOML")
    assert account.move("config.TOML")["status"] == "moved"
    assert tomllib.loads((account.desk.home / "intents/web.toml").read_text())["systems"]["web"]["timeout_s"] == 120
