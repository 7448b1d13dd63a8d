"""A change that lets agents do more is shown in the console, sent as an alert, and named by `remit doctor`."""

import json
import os
import re

import pytest

from capabilities.keys import load_operator_key
from server.app import open_installation
from server.cli.setup import isolation_advice
from server.configuration.loader import load_config
from server.console.app import console_app
from server.jobs.alerts import digest
from server.jobs.loosening import ModeWatch
from server.setup.clients.files import config_file_of
from server.setup.clients.profiles import McpHost
from server.setup.installing import user_service
from tests.server.console.visitor import COOKIE, Visitor
from tests.server.setup.wrapping.selections import key_file
from tests.support.installing import account as account
from tests.testbeds.tools_mcp import Upstream, tool


@pytest.fixture
def chat(desk, tmp_path):
    upstream = Upstream(tmp_path / "server", tool("send"), tool("purge"), tool("find", read_only=True))
    modes = desk.modes("chat", "--off", "purge", "--read", "find", command=upstream.command)
    assert modes == {"send": "ask", "purge": "off", "find": "read"}
    return upstream


async def alerted(at, watch):
    await watch.check()
    return [line for alert in await digest.claim_due_alerts(at, at.clock.now_ms()) for line in alert.lines]


async def test_each_looser_mode_is_reported_once_and_a_stricter_one_never(desk, chat):
    async with open_installation(load_config(desk.home)) as at:
        watch = ModeWatch(at)
        assert await alerted(at, watch) == []
        done = await desk.asks("wrap", "chat", "--read", "send", "--yes")
        assert any("writes to reads" in note for note in done.document["notes"])
        (line,) = await alerted(at, watch)
        assert re.search("writes to reads.*: send\\.", line)
        assert await alerted(at, ModeWatch(at)) == []

        desk.edit("chat", "send", mode="ask")
        assert await alerted(at, watch) == []
        desk.edit("chat", "purge", mode="ask")
        file = desk.home / "intents/chat.toml"
        file.write_text(file.read_text().replace('tool = "find"', 'tool = "send"'))
        (line,) = await alerted(at, watch)
        assert re.search("writes to reads.*: find\\. Turned on, with approval: purge\\.", line)

        visitor = Visitor(console_app(at))
        await visitor.logs_in(key=load_operator_key(key_file(desk)))
        page = (await visitor.get("/")).text
        assert page.count("The tools of chat are less restricted") == 2


async def test_a_write_that_is_a_read_from_the_start_is_reported(desk, chat):
    desk.edit("chat", "send", mode="read")
    async with open_installation(load_config(desk.home)) as at:
        (line,) = await alerted(at, ModeWatch(at))
    assert "not marked as read-only: send." in line


async def test_a_rule_and_a_token_that_allows_rules_are_reported(desk, chat):
    issue = ("token", "issue", "--agent", "writer", "--intent", "chat")
    async with open_installation(load_config(desk.home)) as at:
        watch = ModeWatch(at)
        assert (await desk.asks(*issue)).code == 0
        assert await alerted(at, watch) == []
        for _ in range(2):
            assert (await desk.asks(*issue, "--allow-rules")).code == 0
        assert (await desk.asks("rule", "add", "mine", "--intent", "chat", "--count", "100", "--for", "1h")).code == 0
        token, rule = await alerted(at, watch)
        assert ("--allow-rules" in token, "remit rule revoke mine" in rule, "key file" in rule) == (True, True, True)

        visitor = Visitor(console_app(at))
        await visitor.logs_in(key=load_operator_key(key_file(desk)))
        page = (await visitor.get("/")).text
        assert ("--allow-rules" in page, "mine" in page) == (True, True)
        cleared = re.search(r'data-cookie="(remit-loosening.*?)"', page)[1]
        page = (await visitor.get("/", Cookie=f"{COOKIE}={visitor.cookie}; {cleared}")).text
        assert ("Inbox" in page, "--allow-rules" in page) == (True, False)


def symptoms(desk):
    return {each["code"]: each for each in desk.remit("doctor", "--offline").document["symptoms"]}


def test_doctor_names_the_ways_that_passkey_only_leaves_and_ends_with_one_verdict(desk, chat):
    assert "rule add" in symptoms(desk)["key_can_loosen"]["detail"]
    desk.settings.write_text(re.sub(r"(\[operator\.[^\]]+\])", r"\1\nkey_approves = false", desk.settings.read_text()))
    found = symptoms(desk)
    assert (found["modes_writable"]["severity"], "key_can_approve" in found) == ("warning", False)
    assert "rule add" not in found["key_can_loosen"]["detail"]
    verdict = " ".join(desk.remit("doctor", "--offline", as_json=False).stdout.rpartition("\n\n")[2].split())
    assert re.search(r"\d warnings?\. .* get around Remit through .*tool mode", verdict), verdict
    assert "No problems" not in verdict


@pytest.mark.parametrize("remit_is_in_project", [False, True])
def test_doctor_judges_a_users_file_together_with_the_projects(desk, chat, tmp_path, monkeypatch, remit_is_in_project):
    servers = [{"remit": {"command": "remit", "args": ["--home", str(desk.home)]}}, {"mail": {"command": "mail-mcp"}}]
    files = [config_file_of(McpHost.GEMINI), tmp_path / "project/.gemini/settings.json"]
    files = files[::-1] if remit_is_in_project else files
    files.append(tmp_path / "project/.cursor/mcp.json")
    for file, entries in zip(files, (*servers, {"other": {"command": "other-mcp"}}), strict=True):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps({"mcpServers": entries}))
    (tmp_path / "project/src").mkdir()
    monkeypatch.chdir(tmp_path / "project/src")
    report = desk.remit("doctor", "--offline").document
    (found,) = [each["detail"] for each in report["symptoms"] if each["code"] == "unwrapped_server"]
    assert found.endswith(f'"mail" in {files[1]}')
    assert "The agent can get around" in report["verdict"]


def test_doctor_finds_the_projects_that_claude_code_lists(desk, chat, tmp_path):
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop/.mcp.json").write_text('{"mcpServers": {"db": {"command": "db-mcp"}}}')
    remit = {"remit": {"command": "remit", "args": ["--home", str(desk.home)]}}
    document = {"mcpServers": remit, "projects": {str(tmp_path / "shop"): {}}}
    config_file_of(McpHost.CLAUDE_CODE).write_text(json.dumps(document))
    assert '"db"' in symptoms(desk)["unwrapped_server"]["detail"]


def test_doctor_says_what_isolation_needs_first(desk, chat, monkeypatch):
    monkeypatch.setattr(isolation_advice, "_is_root", lambda: False)
    fix = symptoms(desk)["credentials_readable"]["fix"]
    assert re.search("install these as root: chat .* passkey.* --isolated", fix), fix


def test_a_service_is_told_of_wsl_and_of_folders_that_macos_protects(desk, chat, monkeypatch):
    monkeypatch.setenv("WSL_DISTRO_NAME", "Debian")
    printed = desk.remit("service", "install", "--print").document
    assert ('Environment="WSL_DISTRO_NAME=Debian"' in printed["definition"], printed["warnings"]) == (True, [])
    monkeypatch.setattr(user_service, "_is_macos", lambda: True)
    assert desk.remit("service", "install", "--print").document["warnings"] == []
    os.makedirs(notes := os.path.expanduser("~/Documents/notes"))
    desk.modes("notes", command=[*chat.command, notes])
    (warning,) = desk.remit("service", "install", "--print").document["warnings"]
    assert re.search("notes uses .*/Documents.*EPERM", warning)
