"""Wrapping a system again keeps its limits, or says what agents gain."""

import json
import sys
from pathlib import Path

import pytest

from server.configuration.loader import load_config
from server.setup.clients.moved_entries import Connection, wrapped_connections
from server.setup.wrapping.widening import connector_gains
from tests.server.setup.wrapping.client_account import new_account as new_account
from tests.server.setup.wrapping.profiled import answer_prompts
from tests.testbeds.tools_mcp import Upstream, tool

SECRET = "kept-secret-4711"
LIMITED = {"READ_ONLY": "1", "API_TOKEN": SECRET}


def saved(desk):
    return dict(wrapped_connections(load_config(desk.home)))["notes"]


def recording_server(folder):
    """Return the command of a server that appends its variables to `folder/starts` whenever it starts."""
    script = 'echo "$READ_ONLY $API_TOKEN" >> "$0/starts"; exec "$@"'
    return ["sh", "-c", script, str(folder), *Upstream(folder, tool("save")).command]


@pytest.fixture
def limited_command(desk, tmp_path, monkeypatch):
    command = recording_server(tmp_path / "server")
    monkeypatch.setenv("API_TOKEN", SECRET)
    desk.modes("notes", "--env", "READ_ONLY=1", "--env", "API_TOKEN", command=command)
    monkeypatch.delenv("API_TOKEN")
    return command


def test_the_same_program_keeps_its_variables(desk, tmp_path, limited_command):
    text = (desk.home / "intents/notes.toml").read_text()
    desk.modes("notes", command=limited_command)
    assert (desk.home / "intents/notes.toml").read_text() == text
    desk.modes("notes", "--env", "TZ=UTC", command=[*limited_command, "--verbose"])
    assert saved(desk).env == {**LIMITED, "TZ": "UTC"}
    assert set((tmp_path / "server/starts").read_text().splitlines()) == {f"1 {SECRET}"}

    desk.modes("notes", "--replace-settings", command=limited_command)
    assert saved(desk).env == {}


def test_another_program_gets_no_variables_and_needs_an_answer(desk, tmp_path, monkeypatch, limited_command):
    other = recording_server(tmp_path / "other")
    refused = desk.wrap("notes", "--yes", command=other)
    assert refused.error == "not_confirmed"
    assert "READ_ONLY" in refused.stdout
    answer_prompts(monkeypatch, "\n")
    assert desk.wrap("notes", command=other).error == "not_confirmed"
    assert saved(desk).env == LIMITED

    answer_prompts(monkeypatch, "y\n")
    accepted = desk.wrap("notes", command=other)
    assert "READ_ONLY" in accepted.stderr
    assert saved(desk).env == {}
    assert SECRET not in (tmp_path / "other/starts").read_text()


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("--read-only", ""),
        ("--deny push --deny merge", "--deny push"),
        ("-e READ_ONLY -e TZ", "-e LANG -e TZ"),
        ("--env=READ_ONLY=1", "--env=TZ=UTC"),
        ("--header X-Readonly:true", "--header X-Team:blue"),
        ("READ_ONLY=1 serve", "serve"),
    ],
)
def test_an_option_is_not_dropped_unasked(desk, tmp_path, before, after):
    command = Upstream(tmp_path / "server", tool("save")).command
    desk.modes("notes", command=[*command, *before.split()])
    assert desk.wrap("notes", "--yes", command=[*command, *after.split()]).error == "not_confirmed"
    assert list(saved(desk).command[len(command) :]) == before.split()
    desk.modes("notes", command=[*command, "--verbose", *before.split()])


@pytest.mark.parametrize(
    ("before", "after", "is_same"),
    [
        ("-m notes@1.2.0", "-y -m notes@latest", True),
        ("-m notes", "-m notes /srv --fast", True),
        ("-m notes", "-m other", False),
        ("--from=one cli", "--from=two cli", False),
        ("ann@10.0.0.1 notes", "ann@10.0.0.2 notes", False),
    ],
)
def test_a_launchers_arguments_decide_whether_the_program_is_the_same(before, after, is_same):
    old, new = (Connection(command=[sys.executable, *each.split()]) for each in (before, after))
    assert new.has_same_program_or_origin(old) == is_same


def test_an_api_keeps_its_headers_only_at_the_same_origin(desk, tmp_path, monkeypatch):
    paths = {"/notes": {"get": {"operationId": "list_notes", "responses": {"200": {"description": "The notes."}}}}}
    (tmp_path / "api.json").write_text(json.dumps({"openapi": "3.0.0", "info": {"title": "Notes"}, "paths": paths}))
    api = ("notes", "--openapi", str(tmp_path / "api.json"), "--url")
    monkeypatch.setenv("SCOPE", "read-only")
    monkeypatch.setenv("KEY", SECRET)
    desk.modes(*api, "https://api.example.org/v1", "--header-env", "X-Scope=SCOPE")
    desk.modes(*api, "https://api.example.org/v2", "--bearer-env", "KEY")
    assert saved(desk).headers == {"X-Scope": "read-only", "Authorization": f"Bearer {SECRET}"}

    assert desk.wrap(*api, "https://other.example.org", "--yes").error == "not_confirmed"
    desk.modes(*api, "https://other.example.org", "--replace-settings")
    assert saved(desk).headers == {}


@pytest.mark.parametrize("is_in_user_file", [False, True])
def test_a_projects_server_moves_only_after_an_answer(account, monkeypatch, tmp_path, is_in_user_file):
    program, *arguments = Upstream(tmp_path / "own", tool("save")).command
    servers = {"mcpServers": {"notes": {"command": program, "args": arguments}}}
    origin = "claude-code" if is_in_user_file else ".mcp.json"
    account.write(
        {"~/.claude.json": {"projects": {str(Path.cwd()): servers}}} if is_in_user_file else {origin: servers}
    )
    files = account.files()
    assert account.move(origin)["status"] == "failed"
    assert account.files() == files

    answer_prompts(monkeypatch, "y\n")
    moved = account.desk.remit("wrap", "--from", origin)
    assert "in every project" in " ".join(moved.stderr.split())
    assert moved.document["servers"][0]["status"] == "moved"


@pytest.mark.parametrize(
    ("connector", "narrow", "wide"),
    [
        ("kubernetes", {"namespaces": ["shop"]}, {"namespaces": ["shop", "crm"]}),
        ("kubernetes", {"namespaces": ["shop"]}, {"namespaces": ["default", "*"]}),
        ("kubernetes", {}, {"cluster_wide": True}),
        ("database", {}, {"all_rows": True}),
        ("database", {"only": ["public.fee.id"]}, {}),
        ("database", {"leave_out": ["public.fee.id"]}, {"leave_out": ["public.fee.id"], "mask": ["public.fee.id"]}),
    ],
)
def test_only_the_wider_direction_is_a_gain(connector, narrow, wide):
    assert connector_gains(narrow | {"connector": connector}, wide)
    assert not connector_gains(wide | {"connector": connector}, narrow)
