"""The table that `remit wrap` shows, the answers to its one question, and the offer to start at login."""

import io
import json
import os
import sys
import tomllib
from pathlib import Path

import pytest

from tests.server.setup.wrapping.client_account import new_account  # noqa: F401 (a fixture)
from tests.testbeds import fake_systemctl
from tests.testbeds.tools_mcp import Upstream, tool


class Keyboard(io.StringIO):
    """Counts the questions, and is a terminal."""

    questions = 0

    def readline(self):
        self.questions += 1
        return super().readline()

    def isatty(self):
        return True


@pytest.fixture
def answer(monkeypatch, tmp_path):
    (program := tmp_path / "bin/systemctl").parent.mkdir()
    program.write_text(f'#!/bin/sh\nexec {sys.executable} -S {fake_systemctl.__file__} {tmp_path} "$@"\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{program.parent}:{os.environ['PATH']}")
    monkeypatch.setattr("server.setup.installing.user_service._is_macos", lambda: False)
    monkeypatch.setattr("server.cli.wrap.login._is_supported", lambda: True)

    def type_lines(*lines):
        monkeypatch.setattr(sys, "stdin", keyboard := Keyboard("".join(f"{line}\n" for line in lines)))
        return keyboard

    return type_lines


def add_servers(account, *names):
    servers = {}
    for name in names:
        tools = (tool("find", read_only=True), tool("save"), tool("drop"), tool(f"get_{name}_token", read_only=True))
        program, *arguments = Upstream(account.top / name, *tools).command
        servers[name] = {"command": program, "args": arguments}
    account.write({"~/.claude.json": {"mcpServers": servers}})


def modes(desk, name):
    tables = tomllib.loads((desk.home / f"intents/{name}.toml").read_text())["tools"]
    return {tool: table["mode"] for tool, table in tables.items()}


def services():
    return list(Path("~/.config/systemd/user").expanduser().glob("*.service"))


def test_four_servers_take_three_questions_and_no_warning_is_lost(account, answer):
    add_servers(account, "mail", "notes", "shop", "wiki")
    account.write({"~/.claude/settings.json": {"permissions": {"deny": ["mcp__shop__drop"]}}})
    keyboard = answer("", "y", "y")
    done = account.desk.remit("wrap", "--from", "claude-code", as_json=False)
    lines = (done.stderr + done.stdout).splitlines()
    (announcement,) = [line for line in lines if "deny rules" in line]
    lines.remove(announcement)
    assert (done.code, keyboard.questions, len(lines) <= 28) == (0, 3, True), "\n".join(lines)
    assert ["shop", "1", "1", "2"] in [line.split() for line in lines]
    assert any("credentials" in line and "get_wiki_token" in line for line in lines)
    assert any(line.startswith("shop: ") and "settings.json: drop" in line for line in lines)
    assert ("remit login" in lines[-1], "--for" in done.stdout, len(services())) == (True, False, 1)
    assert modes(account.desk, "shop") == {"find": "read", "save": "ask", "drop": "off", "get_shop_token": "off"}


def test_answers_change_modes_and_leave_servers_out(account, answer):
    add_servers(account, "mail", "notes", "shop")
    answer("off nothing", "off drop", "ask notes.*", "read mail.get_mail_token", "skip shop", "details notes", "y")
    done = account.desk.remit("wrap", "--from", "claude-code", as_json=False)
    assert done.code == 0, done.stderr
    assert modes(account.desk, "mail") == {"find": "read", "save": "ask", "drop": "off", "get_mail_token": "read"}
    assert modes(account.desk, "notes") == {"find": "ask", "save": "ask", "drop": "off", "get_notes_token": "off"}
    assert list(json.loads(Path("~/.claude.json").expanduser().read_text())["mcpServers"]) == ["shop", "remit"]
    assert all(text in done.stderr for text in ("matches no tool", "get_mail_token without approval", "elicitation"))
    assert services() == []


@pytest.mark.parametrize("typed", [["no"], []])
def test_nothing_is_written_unless_the_table_is_accepted(account, answer, typed):
    add_servers(account, "mail")
    before = account.files()
    answer(*typed)
    assert account.desk.remit("wrap", "--from", "claude-code").code == 1
    assert (account.files(), account.desk.home.exists()) == (before, False)


def test_accepting_the_table_gives_up_no_restriction(account, answer):
    add_servers(account, "mail", "notes")
    hooks = {"PreToolUse": [{"matcher": "mcp__mail__save", "hooks": [{"type": "command", "command": "false"}]}]}
    account.write({"~/.claude/settings.json": {"hooks": hooks}})
    answer("")
    done = account.desk.remit("wrap", "--from", "claude-code")
    assert (done.code, [each["status"] for each in done.document["servers"]]) == (1, ["failed", "moved"])
    assert ("mcp__mail__save" in done.stderr, '"move mail"' in done.stderr) == (True, True)


def test_a_large_api_asks_for_groups_and_then_shows_the_table(desk, tmp_path, answer):
    note = {"content": {"application/json": {"schema": {"properties": {"id": {}}}}}}
    paths = {f"/v1/reports/{number}": {"get": {}} for number in range(101)}
    paths["/notes"] = {"post": {"operationId": "create", "tags": ["note"], "responses": {"201": note}}}
    paths["/notes/{id}"] = {"delete": {"operationId": "drop", "tags": ["note"]}}
    (file := tmp_path / "api.json").write_text(json.dumps({"openapi": "3.0.3", "paths": paths}))
    source = ("notes", "--openapi", str(file), "--url", "https://notes.example")
    answer()
    assert "--operation" in desk.wrap(*source).document["error"]["fix"]
    answer("notse", "note, GET /v1/reports/7", "undo drop", "undo create", "")
    done = desk.wrap(*source)
    assert modes(desk, "notes") == {"get_v1_reports_7": "read", "create": "ask", "drop": "ask"}
    assert any(line.split()[:2] == ["reports", "101"] for line in done.stderr.splitlines())
    assert "undo" in tomllib.loads((desk.home / "intents/notes.toml").read_text())["tools"]["create"]


def test_one_question_covers_the_unmarked_reads_of_all_servers(account, answer):
    servers = {}
    for name in ("mail", "wiki"):
        program, *arguments = Upstream(account.top / name, tool("list_pages"), tool("get_time"), tool("save")).command
        servers[name] = {"command": program, "args": arguments}
    account.write({"~/.claude.json": {"mcpServers": servers}})
    answer("", "mail.* wiki.get_time", "n", "n")
    done = account.desk.remit("wrap", "--from", "claude-code", as_json=False)
    assert done.stderr.count("Do they all only read?") == 1
    assert modes(account.desk, "mail") == {"list_pages": "read", "get_time": "read", "save": "ask"}
    assert modes(account.desk, "wiki") == {"list_pages": "ask", "get_time": "read", "save": "ask"}


def test_several_servers_leave_the_previews_of_single_tools_to_details(account, answer):
    key = {"id": {"type": "integer"}}
    tools = tool("get_note", key, read_only=True), tool("update_note", key | {"text": {"type": "string"}})
    servers = {}
    for name in ("mail", "wiki"):
        program, *arguments = Upstream(account.top / name, *tools).command
        servers[name] = {"command": program, "args": arguments}
    account.write({"~/.claude.json": {"mcpServers": servers}})
    answer("details wiki", "", "n", "n")
    done = account.desk.remit("wrap", "--from", "claude-code", as_json=False)
    summary, _, details = done.stderr.partition("Accept?")
    assert "update_note" not in summary + done.stdout
    assert "diff: update_note" in details
    assert "Writes with a preview: 2 of 2" in done.stdout


@pytest.mark.parametrize(("typed", "questions"), [([""], 0), (["y", "", ""], 2)])
def test_the_reads_for_the_previews_of_several_servers_are_chosen_on_request(account, answer, typed, questions):
    file = {"filename": {"type": "string"}}
    read = tool("get_document_text", file, required=["filename"], read_only=True)
    write = tool("replace_font", file | {"font": {"type": "string"}}, required=["filename"])
    servers = {}
    for name in ("mail", "wiki"):
        program, *arguments = Upstream(account.top / name, read, write).command
        servers[name] = {"command": program, "args": arguments}
    account.write({"~/.claude.json": {"mcpServers": servers}})
    answer("", *typed, "n", "n")
    done = account.desk.remit("wrap", "--from", "claude-code", as_json=False)
    assert done.code == 0
    assert done.stderr.count("Choose those reads now?") == 1
    assert done.stderr.count("Which read shows what they change?") == questions
