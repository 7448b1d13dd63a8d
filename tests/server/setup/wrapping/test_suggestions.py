"""Where a wrapped server runs, what it is given, and what `remit wrap` suggests and reports about it."""

import asyncio
import io
import json
import shutil
import sys
import tomllib

import pytest

from server.setup.wrapping.directory import with_absolute_paths
from server.setup.wrapping.environment import sort_variables
from server.setup.wrapping.source import SourceTool
from server.setup.wrapping.suggestions import suggest, suggests_change
from tests.testbeds import tools_mcp
from tests.testbeds.tools_mcp import Upstream, tool

TEXT = {"type": "string"}
SAVE_TO = {"type": "string", "description": "File name to save the picture to."}


def saved(desk, name="notes"):
    return tomllib.loads((desk.home / f"intents/{name}.toml").read_text())


def notes_of(done):
    assert done.code == 0, done.stdout
    return "\n".join(done.document["notes"])


async def test_a_server_runs_beside_the_home_and_still_finds_its_relative_paths(desk, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Upstream(tmp_path / "data", tool("look", read_only=True))
    shutil.copy(tools_mcp.__file__, "notes.py")
    await desk.wrapped("notes", command=["sh", "-c", 'pwd >where; exec "$@"', "sh", sys.executable, "notes.py", "data"])
    async with desk.serving() as agent:
        assert "hello" in str((await agent.read("notes_look", text="hello"))["untrusted"])
    (marker,) = tmp_path.rglob("where")
    assert marker.parent == tmp_path / "home-servers/notes"


def test_a_server_that_needs_the_folder_of_the_home_must_be_trusted(desk, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    upstream = Upstream(tmp_path / "data", tool("save"))
    shutil.copy(tools_mcp.__file__, "local_module.py")
    command = [sys.executable, "-m", "local_module", upstream.folder]
    assert "--trust-folder" in desk.wrap("notes", "--yes", command=command).document["error"]["fix"]
    assert not list(tmp_path.glob("home*"))
    desk.modes("notes", "--trust-folder", command=command)
    assert saved(desk)["directory"] == str(tmp_path)
    assert "contains Remit's home" in notes_of(desk.wrap("notes", "--yes"))


def test_only_paths_among_the_arguments_become_absolute(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("run", "notes"):
        (tmp_path / name).mkdir()
    words = with_absolute_paths(["docker", "run", "-i", "--db=./new.db", "image", "notes", ""])
    assert words == ["run", "-i", f"--db={tmp_path}/new.db", "image", f"{tmp_path}/notes", ""]
    assert with_absolute_paths(["server", "notes"]) == [f"{tmp_path}/notes"]
    assert with_absolute_paths(["uv", "--directory", "notes", "run"]) == ["--directory", f"{tmp_path}/notes", "run"]


async def test_a_read_cannot_be_told_to_write_a_file(desk, tmp_path):
    upstream = Upstream(
        tmp_path / "server",
        tool("picture", {"text": TEXT, "filename": SAVE_TO}, read_only=True),
        tool("pdf", {"outputPath": TEXT}, read_only=True, required=["outputPath"]),
        tool("trace", {"options": {"properties": {"path": SAVE_TO}}}, read_only=True),
        tool("show", {"path": {"description": "Where the file is stored."}, "output": TEXT}, read_only=True),
        tool("delete_all", read_only=True),
    )
    modes = await desk.wrapped("notes", command=upstream.command)
    assert modes == {"picture": "read", "pdf": "ask", "trace": "ask", "show": "read", "delete_all": "ask"}
    async with desk.serving() as agent:
        assert (await agent.read("notes_picture", filename="remit.toml"))["code"] == "invalid_argument"
        await agent.read("notes_picture", text="page")
    assert [call["arguments"] for call in upstream.received()] == [{"text": "page"}]
    assert await desk.wrapped("notes") == modes


def test_an_operator_who_makes_a_writer_of_files_a_read_is_warned(desk, tmp_path):
    command = Upstream(tmp_path / "server", tool("pdf", {"path": SAVE_TO}, required=["path"])).command
    assert "--ask pdf" in notes_of(desk.wrap("notes", "--yes", "--read", "pdf", command=command))


def test_only_calls_whose_repeats_are_expected_run_each_time(desk, tmp_path):
    again = [
        tool("execute_sql", {"sql": TEXT}),
        tool("fetch", {"url": TEXT}),
        tool("browser_navigate", {"url": TEXT}),
        tool("browser_click"),
        tool("post-search"),
        tool("list_tables"),
    ]
    once = [
        tool("write_query", {"query": {"description": "SQL"}}),
        tool("create_webhook", {"url": TEXT}),
        tool("delete_saved_search"),
        tool("refund"),
        tool("get_or_create_user"),
    ]
    done = desk.wrap("notes", "--yes", command=Upstream(tmp_path / "server", *again, *once).command)
    assert "--read post_search " in notes_of(done)
    each_time = [table["tool"] for table in saved(desk)["tools"].values() if table.get("run_each_time")]
    assert each_time == [each["name"] for each in again]


@pytest.mark.parametrize(
    ("name", "summary", "changes"),
    [
        ("views_publish", "", True),
        ("workflows_step_completed", "Indicate that a step is done.", True),
        ("workflows_update_step", "", True),
        ("rtm_connect", "Starts a session.", True),
        ("jobs_run", "Returns a run.", False),
        ("open_issues", "List the open issues.", False),
        ("actions_get_workflow_run", "", False),
    ],
)
def test_a_get_request_that_changes_data_is_recognized(name, summary, changes):
    assert suggests_change(name, summary, in_api=True) == changes


@pytest.mark.parametrize("name", ["open_nodes", "run_report", "start_search", "get_update_history"])
def test_a_marked_read_with_an_ambiguous_verb_stays_a_read(name):
    marked = SourceTool(name=name, description="", input_schema={}, call={"tool": name}, read_only=True)
    assert suggest(marked).mode == "read"


async def test_only_secrets_are_removed_from_results(desk, tmp_path, monkeypatch):
    values = {"TZ": "Europe/Berlin", "SHOP": "secret-by-default", "TEAM": "jam-makers"}
    for name, value in values.items():
        monkeypatch.setenv(name, value)
    command = Upstream(tmp_path / "server", tool("look", read_only=True)).command
    check = ["sh", "-c", 'test "$TZ $TEAM" = "Europe/Berlin jam-makers" && exec "$@"', "sh", *command]
    await desk.wrapped("notes", "--env", "TZ", "--env", "TEAM", command=check)
    given = ("TZ", "SHOP", "TEAM=jam-makers", "API_TOKEN=typed-in-a-hurry")
    await desk.wrapped("notes", *(word for each in given for word in ("--env", each)), command=check)
    async with desk.serving() as agent:
        result = await agent.read("notes_look", text=" ".join([*values.values(), "typed-in-a-hurry"]))
    assert "Europe/Berlin [redacted] jam-makers [redacted]" in str(result)
    assert "typed-in-a-hurry" not in str(saved(desk))


def test_a_value_that_holds_a_login_is_a_secret_under_any_name(monkeypatch):
    monkeypatch.setenv("DB_HOST", "postgres://app:hunter22@db/app")
    plain, secret = sort_variables(["DB_HOST", "URL=https://x.example/?token=abc", "KEY_FILE=/etc/key.pem", "A=b=c"])
    assert (list(secret), plain) == (["DB_HOST", "URL"], {"KEY_FILE": "/etc/key.pem", "A": "b=c"})


@pytest.mark.parametrize(
    ("name", "value", "is_plain"),
    [
        ("JIRA_URL", "https://acme.atlassian.net", True),
        ("CONFLUENCE_URL", "https://acme.atlassian.net/wiki/", True),
        ("BACKEND", "http://127.0.0.1:8080/rest/api/v2", True),
        ("REDIS_URL", "redis://cache.internal:6379/0", True),
        ("JIRA_USERNAME", "ann@example.com", True),
        ("JIRA_USERNAME", "k3J9xQ2mZ8pL4vN7", False),
        ("JIRA_PASSWORD", "ann@example.com", False),
        ("JIRA_URL", "https://ann:hunter22@jira.example.com", False),
        ("JIRA_URL", "https://hunter22@jira.example.com", False),
        ("JIRA_URL", "https://ann:12/pass@jira.example.com", False),
        ("FEED_URL", "https://example.com/feed?k=hunter", False),
        ("FEED_URL", "https://example.com/feed#hunter", False),
        ("FEED_URL", "https://example.com/token/hunter", False),
        ("FEED_URL", "https://example.com/s/xKfQzLmPwRtY", False),
        ("PING_URL", "https://example.com/5b1c7e0a-93d4-4f6b-8a21-c07e5d9f3b64", False),
        ("RPC_URL", "https://k3j9xq2mz8pl4vn7c5.example.com", False),
        ("DATABASE_URL", "sqlserver://db;pw=hunter", False),
        ("ALERT_WEBHOOK", "https://example.com/deploy", False),
        ("SECRET_URL", "https://example.com/deploy", False),
    ],
)
def test_an_address_is_a_secret_only_if_it_may_hold_a_credential(monkeypatch, name, value, is_plain):
    monkeypatch.setenv(name, value)
    assert sort_variables([name]) == (({name: value}, {}) if is_plain else ({}, {name: value}))


def test_a_typed_url_with_a_token_in_its_path_is_a_secret():
    assert list(sort_variables(["NOTIFY=https://example.com/in/k3J9xQ2mZ8pL4vN7c5"])[1]) == ["NOTIFY"]


def test_instructions_are_saved_for_review_and_a_change_waits_for_the_operator(desk, tmp_path, monkeypatch):
    upstream = Upstream(tmp_path / "server", tool("save"))

    def announce(text):
        about = {"instructions": text, "capabilities": {"tools": {}, "prompts": {}}}
        (upstream.folder / "initialize.json").write_text(json.dumps(about))

    announce("Prices are in cents.\nIt's '''safe'''.\x1b")
    notes = notes_of(desk.wrap("notes", "--yes", command=upstream.command))
    assert all(text in notes for text in ("Prices are in cents.", "the prompts summarize", "elicitation"))
    assert saved(desk)["instructions"] == "Prices are in cents.\nIt's '''safe'''.\x1b"
    file = desk.home / "intents/notes.toml"
    file.write_text(file.read_text().replace("in cents", "in euro cents"))
    assert "instructions" not in notes_of(desk.wrap("notes", "--yes"))
    announce("Prices are in 'dollars'\nand 'cents'")
    assert "new instructions" in notes_of(desk.wrap("notes", "--yes"))
    assert "euro cents" in saved(desk)["instructions"]
    monkeypatch.setattr(sys, "stdin", io.StringIO("yes\n"))
    assert "dollars" in desk.wrap("notes").stderr
    assert saved(desk)["instructions"] == "Prices are in 'dollars'\nand 'cents'"


def test_a_file_without_instructions_gains_them_after_a_review(desk, tmp_path, monkeypatch):
    upstream = Upstream(tmp_path / "server", tool("save"))
    desk.modes("notes", command=upstream.command)
    (upstream.folder / "initialize.json").write_text(json.dumps({"instructions": "Be brief."}))
    versions = sorted(desk.home.glob("intent-versions/**/*.toml"))
    monkeypatch.setattr(sys, "stdin", io.StringIO("\n"))
    assert desk.wrap("notes").code == 0
    assert saved(desk)["instructions"] == "Be brief."
    assert sorted(desk.home.glob("intent-versions/**/*.toml")) == versions != []


ASKING_SERVER = """
from mcp.server.mcpserver import Context, MCPServer
from pydantic import BaseModel

server = MCPServer("jars")


class Confirmation(BaseModel):
    sure: bool


@server.resource("jars://stock")
def stock() -> str:
    return "12"


@server.tool()
async def empty(ctx: Context) -> str:
    return (await ctx.elicit("Are you sure?", Confirmation)).action


server.run()
"""


async def test_operator_and_approver_are_told_what_is_not_passed_on(desk):
    done = await asyncio.to_thread(desk.wrap, "jars", "--yes", command=[sys.executable, "-c", ASKING_SERVER])
    assert ("the resources stock" in notes_of(done), "prompts" in notes_of(done)) == (True, False)
    async with desk.serving() as agent:
        status = await agent.run("jars_empty", {})
    assert (status["state"], status["next_action"]) == ("TOOL_ERROR", "stop"), status["untrusted"]
    assert "(MCP elicitation)" in status["say_to_user"]


async def test_a_required_argument_with_a_default_is_left_to_the_server(desk, tmp_path):
    properties = {"scale": {"type": "string", "default": "css"}, "page": TEXT}
    upstream = Upstream(tmp_path / "server", tool("look", properties, read_only=True, required=["scale", "page"]))
    await desk.wrapped("notes", command=upstream.command)
    async with desk.serving() as agent:
        await agent.read("notes_look", page="home")
        assert "'page' is a required property" in (await agent.read("notes_look", scale="css"))["fix"]
    assert [call["arguments"] for call in upstream.received()] == [{"page": "home"}]
