"""`remit wrap --from`, `remit unwrap`, and what `remit doctor` says before and after."""

import json
from unittest import mock

import pytest
from mcp_types import Tool

from server.setup.clients.files import config_file_of
from server.setup.clients.profiles import McpHost
from server.setup.clients.servers import ClientFile
from server.setup.wrapping.mcp_source import _source_tool
from server.setup.wrapping.source import ToolSource
from tests.support.installing import account as account
from tests.testbeds.tools_mcp import Upstream, tool

SECRET, IN_ARGUMENT = "the-notes-secret", "postgresql://anna:hunter22@db.example.org/app"


@pytest.fixture
def upstream(tmp_path):
    return Upstream(tmp_path / "server", tool("save"), tool("drop"), tool("find", read_only=True))


@pytest.fixture
def entry(upstream):
    program, *arguments = upstream.command
    return {"command": program, "args": [*arguments, IN_ARGUMENT], "env": {"NOTES_TOKEN": SECRET, "TZ": "UTC"}}


def configure(client, document):
    (file := config_file_of(McpHost(client))).parent.mkdir(parents=True, exist_ok=True)
    file.write_text(json.dumps(document, indent=2) + "\n")
    return file


def statuses(done):
    return {each["entry"]: (each["status"], each["name"]) for each in done.document["servers"]}


def holding_secrets(folder):
    contents = {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}
    return [path for path, content in contents.items() if SECRET.encode() in content or b"hunter22" in content]


async def test_servers_move_in_and_out_and_a_failing_one_stays(desk, entry, upstream, tmp_path):
    broken = {"command": "sh", "args": ["-c", "echo no licence >&2"]}
    servers = {"broken": broken, "My Notes": entry | {"disabledTools": ["drop"]}, "off": broken | {"disabled": True}}
    file = configure("claude-desktop", {"mcpServers": servers, "theme": "dark"})
    before = file.read_text()
    file.with_name(f"{file.name}.before-remit").write_text(before)

    done = await desk.asks("wrap", "--from", "claude-desktop", "--yes")
    expected = {"broken": ("failed", None), "My Notes": ("moved", "my_notes"), "off": ("skipped", None)}
    assert (done.code, statuses(done)) == (1, expected)
    assert "no licence" in done.document["servers"][0]["reason"]
    assert list(json.loads(file.read_text())["mcpServers"]) == ["broken", "off", "remit"]
    assert holding_secrets(tmp_path / "anna") == holding_secrets(desk.home / "intents") == []
    assert SECRET not in done.stdout + done.stderr

    assert (await desk.asks("rule", "add", "few", "--intent", "my_notes.save", "--count", "1")).code == 0
    async with desk.serving() as agent:
        assert not [name for name in agent.tools if "drop" in name]
        finished = await agent.run("my_notes_save", {"text": "kept"})
        waiting = await agent.propose("my_notes_save", {"text": "waiting"})
        calls = [{"tool": "propose_my_notes_save", "arguments": {"text": text}} for text in "ab"]
        plan = await agent.settled(await agent.send("propose_plan", {"title": "Two", "calls": calls}))
    with mock.patch("sys.stdin.readline", return_value="n\n"):
        assert (await desk.asks("unwrap", "my_notes")).error == "not_confirmed"
    removed = (await desk.asks("unwrap", "My Notes", "--yes")).document
    assert sorted(removed["cancelled"]) == [waiting["command_id"], plan["command_id"]]
    assert removed["revoked_rules"] == ["few"]
    assert file.read_text() == before
    assert [path.parent.name for path in holding_secrets(desk.home)] == ["backups"]
    assert [call["arguments"] for call in upstream.received()] == [{"text": "kept"}]

    assert (await desk.asks("status", finished["command_id"])).document["state"] == "SUCCESS"
    for words in (("ls",), ("why", finished["command_id"]), ("journal", waiting["command_id"]), ("verify",)):
        assert (await desk.asks(*words, as_json=False)).code == 0, words
    assert (await desk.asks("upgrade", "--check")).document["definitions"] == []
    assert (await desk.asks("unwrap", "my_notes", "--yes")).error == "unknown_server"


def test_an_interrupted_move_loses_nothing_and_is_finished_by_running_it_again(desk, entry):
    file = configure("cursor", {"mcpServers": {"notes": entry}})
    before = file.read_text()
    with mock.patch.object(ClientFile, "save", side_effect=KeyboardInterrupt):
        assert desk.remit("wrap", "--from", "cursor", "--yes").code != 0
    assert file.read_text() == before
    assert "direct_entry" in desk.remit("doctor", "--offline").document["ways_around"]
    assert statuses(desk.remit("wrap", "--from", "cursor", "--yes")) == {"notes": ("moved", "notes")}
    assert "direct_entry" not in desk.remit("doctor", "--offline").document["ways_around"]

    file.with_name("mcp.json.bak").write_text(before)
    assert "secret_beside_client" in desk.remit("doctor", "--offline").document["ways_around"]
    file.write_text(file.read_text().replace('"remit"', '"notes": {}, "remit"'))
    assert desk.remit("unwrap", "notes", "--yes").error == "conflict"
    file.write_text(file.read_text().replace('"notes": {}, ', ""))
    assert desk.remit("unwrap", "notes", "--yes").code == 0
    assert file.read_text() == before


def test_two_clients_share_a_server_unless_its_credentials_differ(desk, entry, tmp_path):
    other = entry | {"env": {"NOTES_TOKEN": "another-secret"}}
    projects = {str(tmp_path / "anna"): {"mcpServers": {"notes": other}}, "/elsewhere": {"mcpServers": {"x": entry}}}
    files = [configure("vscode", {"servers": {"notes": entry}})]
    files.append(configure("claude-code", {"mcpServers": {"same": entry}, "projects": projects}))
    before = [file.read_text() for file in files]
    assert desk.remit("wrap", "--from", "vscode", "--yes").code == 0
    assert statuses(desk.remit("wrap", "--from", "claude-code", "--yes", "--all-projects")) == {
        "same": ("moved", "notes"),
        "notes": ("moved", "notes_2"),
        "x": ("skipped", None),
    }
    for name in ("notes", "notes_2"):
        assert all("connect" in file.read_text() for file in files)
        assert desk.remit("unwrap", name, "--yes").code == 0
    assert [file.read_text() for file in files] == before


def test_a_file_that_cannot_be_moved_is_left_alone(desk, entry, tmp_path):
    assert desk.remit("wrap", "--from", "gemini").error == "client_config_missing"
    file = configure("gemini", {"mcpServers": {"notes": entry, "remit": {"url": "https://remit.example.org/mcp"}}})
    assert desk.remit("wrap", "--from", "gemini", "--yes").error == "conflict"
    assert desk.remit("wrap", "--from", "gemini", "typo").error == "usage"
    file.write_text(file.read_text()[:-9])
    assert desk.remit("wrap", "--from", str(file), "--yes").error == "client_config_invalid"
    assert not desk.home.exists()


def test_an_entry_stays_while_it_hides_a_tool_that_the_shared_server_offers(desk, entry):
    configure("cursor", {"mcpServers": {"notes": entry}})
    file = configure("gemini", {"mcpServers": {"notes": entry | {"excludeTools": ["drop"]}}})
    before = file.read_text()
    assert desk.remit("wrap", "--from", "cursor", "--yes").code == 0
    (refused,) = desk.remit("wrap", "--from", "gemini", "--yes").document["servers"]
    assert (refused["status"], file.read_text()) == ("failed", before)
    assert "remit wrap notes --off drop" in refused["reason"]
    assert desk.remit("wrap", "notes", "--off", "drop", "--yes").code == 0
    assert statuses(desk.remit("wrap", "--from", "gemini", "--yes")) == {"notes": ("moved", "notes")}


def test_a_token_in_a_url_is_saved_as_a_secret_and_still_reaches_the_server(desk, monkeypatch):
    written, url = "9f8e7d6c5b4a39281706f5e4", "http://127.0.0.1:9/s/{}/{}/mcp?team=a&k={}"
    monkeypatch.setenv("MY_TOKEN", SECRET)
    entry = {"url": url.format(written, "${MY_TOKEN}", "${MY_TOKEN}")}
    configure("claude-code", {"mcpServers": {"notes": entry, "again": entry}})
    listed = ToolSource(system={}, tools=[_source_tool(Tool.model_validate(tool("save")))])
    with mock.patch("server.setup.wrapping.mcp_source._ask_server", return_value=listed):
        done = desk.remit("wrap", "--from", "claude-code", "--yes")
    assert statuses(done) == {"notes": ("moved", "notes"), "again": ("moved", "notes")}, done.stdout
    readable = (desk.home / "remit.toml").read_text() + (desk.home / "intents/notes.toml").read_text() + done.stdout
    assert (SECRET in readable, written in readable) == (False, False)
    with mock.patch("adapters.upstream.mcp_client.McpServerConnection", side_effect=KeyboardInterrupt) as connection:
        desk.remit("wrap", "notes", "--yes")
    assert connection.call_args.kwargs["url"] == url.format(written, SECRET, SECRET)
