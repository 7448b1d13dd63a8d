"""What a model reads before its first call: the tools' definitions and the instructions."""

import json

import pytest
from mcp import Client, StdioServerParameters

from server.gateway.texts.server_instructions import SERVERS_CHARS_MAX, joined_instructions
from tests.server.setup.wrapping.connected import QUERY, HttpGateway, line, propose
from tests.support.administration import issue
from tests.testbeds.third_party.servers import installed, memory_server
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = pytest.mark.slow


CLAUDE_CODE_CHARS_MAX = 4_096


def size_for_a_model(tools):
    """Clients pass on only these three fields."""
    definitions = [
        {"name": each.name, "description": each.description, "inputSchema": each.input_schema} for each in tools
    ]
    return len(json.dumps(definitions, separators=(",", ":")))


@pytest.mark.services
@pytest.mark.parametrize("names", [("files",), ("files", "memory")], ids="+".join)
async def test_brief_definitions_are_at_most_1_3_times_their_direct_size(desk, tmp_path, names):
    (tmp_path / "notes").mkdir()
    commands = {
        "files": [installed("mcp-servers", "mcp-server-filesystem"), tmp_path / "notes"],
        "memory": memory_server(tmp_path / "graph.jsonl"),
    }
    direct = []
    for name in names:
        program, *arguments = map(str, commands[name])
        async with Client(StdioServerParameters(command=program, args=arguments)) as client:
            direct += (await client.list_tools()).tools
        await desk.wrapped(name, command=commands[name])
    await issue(desk, "--intent", ",".join(names))
    async with HttpGateway(desk.home).running() as gateway, gateway.client(brief=True) as client:
        wrapped = (await client.list_tools()).tools
    assert len(wrapped) == len(direct) + 3
    assert size_for_a_model(wrapped) <= 1.3 * size_for_a_model(direct)


async def test_brief_definitions_keep_the_servers_schema_and_omitted_options_still_work(desk, tmp_path):
    listed = tool("save", {"text": {"type": "string", "maxLength": 9, "description": "The note."}})
    await desk.wrapped("notes", command=Upstream(tmp_path / "server", listed).command)
    async with desk.serving(), HttpGateway(desk.home).running() as gateway:
        async with gateway.client(brief=True) as client:
            brief = {each.name: each.input_schema["properties"] for each in (await client.list_tools()).tools}
            assert (await propose(client, "notes_save", {"text": "a"}))["state"] == "AWAITING_APPROVAL"
            assert line(await client.call_tool("propose_notes_save", {"arguments": {}, "preview": True}))["steps"]
        async with gateway.client() as client:
            full = {each.name: each.input_schema["properties"] for each in (await client.list_tools()).tools}
    assert brief["propose_notes_save"]["arguments"] == listed["inputSchema"]
    assert full["propose_notes_save"].keys() - brief["propose_notes_save"].keys() == {
        "preview",
        "wait_seconds",
        "request_id",
    }


async def test_instructions_that_a_client_would_cut_are_given_on_request(desk, tmp_path):
    texts = {name: f"Rules of {name}. ".ljust(1_283, "x") + "!" for name in ("crm", "docs", "warehouse")}
    for name, text in texts.items():
        server = Upstream(tmp_path / name, tool("save"))
        (server.folder / "initialize.json").write_text(json.dumps({"instructions": text}))
        await desk.wrapped(name, command=server.command)
    await issue(desk, "--intent", ",".join(texts))
    async with HttpGateway(desk.home).running() as gateway, gateway.client(brief=True) as client:
        instructions = client.instructions
        on_request = line(await client.call_tool(QUERY, {"detail": "detailed"}))["note"]
    assert "crm, docs, warehouse" in instructions.splitlines()[0]
    assert [text in instructions for text in texts.values()] == [True, True, False]
    assert [text in on_request for text in texts.values()] == [False, False, True]
    assert 'detail="detailed"' in instructions.splitlines()[-1]

    own = instructions.partition("\n")[2].partition("\n\n")[0]
    many = {f"server_number_{number}": "" for number in range(50)}
    fullest = joined_instructions(own, {**many, "a": "x" * (SERVERS_CHARS_MAX - 32), "b": "y" * 8_000})
    assert "xxx" in fullest
    assert len(fullest) <= CLAUDE_CODE_CHARS_MAX


def test_wrap_warns_when_a_servers_instructions_no_longer_fit(desk, tmp_path):
    warned = []
    for name in ("crm", "docs", "warehouse"):
        server = Upstream(tmp_path / name, tool("save"))
        (server.folder / "initialize.json").write_text(json.dumps({"instructions": "x" * 1_284}))
        notes = desk.wrap(name, "--yes", command=server.command).document["notes"]
        warned.append(any("those of warehouse only when it asks" in note for note in notes))
    assert warned == [False, False, True]
