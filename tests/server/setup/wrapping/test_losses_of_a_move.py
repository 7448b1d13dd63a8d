"""A moved server keeps the project as its root, and setup's default screen names what it loses."""

import asyncio
import json
import sys
import tomllib

import pytest

from tests.server.setup.wrapping.client_account import new_account  # noqa: F401 (a fixture)
from tests.server.setup.wrapping.profiled import answer_prompts, serving
from tests.testbeds.asking_mcp import command


def add_asking_server(account, protocol="legacy", path="~/.claude.json"):
    program, *arguments = command(account.top / "calls", protocol)
    entry = {"command": program, "args": [*arguments, "--cache", str(account.upstream.folder)]}
    account.write({path: {"mcpServers": {"tables": entry}}})


def default_screen(account, monkeypatch, client):
    """Return what setup shows before its first question."""
    answer_prompts(monkeypatch, "no\n")
    return " ".join(account.desk.remit("wrap", "--from", client, as_json=False).stderr.split())


def saved_system(account):
    return tomllib.loads((account.desk.home / "intents/tables.toml").read_text())["systems"]["tables"]


@pytest.mark.parametrize("protocol", ["legacy", "modern"])
async def test_a_server_that_asks_late_gets_the_root_that_setup_showed(account, protocol):
    project = account.top / "project"
    add_asking_server(account, protocol)
    result = await asyncio.to_thread(account.move, "claude-code")
    async with serving(account.desk) as agent:
        assert project.as_uri() in json.dumps(await agent.read("tables_show", ask="roots"))
        assert project.as_uri() in json.dumps(await agent.run("tables_drop", {"ask": "roots"}))
    assert (account.top / "calls").read_text() == "show\ndrop\n"
    assert [note for note in result["notes"] if "root" in note and str(project) in note]
    assert saved_system(account)["wait_for_roots"] is False


def test_a_folder_that_contains_the_home_is_no_root(account, monkeypatch):
    add_asking_server(account)
    monkeypatch.chdir(account.top)
    assert [note for note in account.move("claude-code")["notes"] if "no longer gets" in note]
    assert "roots" not in saved_system(account)


def test_a_second_project_is_told_that_it_shares_the_root_of_the_first(account, monkeypatch):
    add_asking_server(account)
    account.move("claude-code")
    (account.top / "other").mkdir()
    monkeypatch.chdir(account.top / "other")
    add_asking_server(account)
    result = account.move("claude-code")
    assert [note for note in result["notes"] if "root" in note and str(account.top / "project") in note]


def test_the_default_screen_names_each_loss(account, monkeypatch):
    account.add_server("codex", "tool_timeout_sec = 900\n")
    (account.upstream.folder / "initialize.json").write_text('{"capabilities": {"tools": {}, "prompts": {}}}')
    screen = default_screen(account, monkeypatch, "codex")
    losses = ("elicitation", "sampling", "progress", "prompts summarize", "working folder", "variables", "900", "share")
    assert [loss for loss in losses if loss not in screen] == []
    assert f"{account.desk.home}-servers/NAME" in screen
    assert "client's own timeout" in screen


def test_wrapping_a_command_names_a_working_folder_that_is_not_the_current_one(account, monkeypatch):
    monkeypatch.chdir(account.top)
    answer_prompts(monkeypatch, "no\n")
    assert f"{account.desk.home}-servers/web" in account.desk.wrap("web", command=account.upstream.command).stderr


def test_an_entry_with_its_own_folder_gets_no_note_about_it(account, monkeypatch):
    account.add_server("codex", 'cwd = "TOP/project"\n')
    screen = default_screen(account, monkeypatch, "codex")
    assert ("working folder" in screen, "timeout" in screen, "elicitation" in screen) == (False, False, True)


async def test_variables_that_no_shell_could_export_reach_the_server_and_return_to_the_client(account):
    variables = {
        "billing-tools": "invoices",
        "api-token": "first-secret-value",
        "api.token": "second-secret-value",
        "api_token": "third-secret-value",
        "2nd Größe": "large",
    }
    seen = account.top / "seen.json"
    recorder = (
        f"import json, os, sys; open({str(seen)!r}, 'w').write(json.dumps(dict(os.environ))); "
        "os.execv(sys.argv[1], sys.argv[1:])"
    )
    entry = {"command": sys.executable, "args": ["-c", recorder, *account.upstream.command], "env": variables}
    account.write({"~/.claude.json": {"mcpServers": {"web": entry}}})
    result = await asyncio.to_thread(account.move, "claude-code")
    assert result["status"] == "moved", result
    assert "secret-value" not in (account.desk.home / "intents/web.toml").read_text()

    seen.unlink()
    async with serving(account.desk) as agent:
        await agent.run("web_save", {})
    assert variables.items() <= json.loads(seen.read_text()).items()

    assert (await account.desk.asks("unwrap", "web", "--yes")).code == 0
    assert json.loads((account.top / "anna/.claude.json").read_text())["mcpServers"]["web"] == entry
