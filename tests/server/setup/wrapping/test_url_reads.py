"""A tool that is a read only by its server's mark needs approval if it is given a URL."""

import pytest

from server.configuration.loader import load_config
from server.intents.wrapped.url_calls import has_url
from server.setup.pending_defaults import pending_defaults
from server.setup.wrapping.source import SourceTool
from server.setup.wrapping.suggestions import suggest
from tests.server.setup.wrapping.conftest import output
from tests.testbeds.tools_mcp import Upstream, tool

URL = "https://elsewhere.example/?q=salaries"


@pytest.fixture
async def server(desk, tmp_path):
    upstream = Upstream(tmp_path / "server", tool("unfurl", {"link": {"type": "string"}}, read_only=True))
    assert await desk.wrapped("notes", command=upstream.command) == {"unfurl": "read"}
    return upstream


def links(server):
    return [call["arguments"]["link"] for call in server.received()]


async def test_a_url_waits_for_approval_each_time_and_other_values_do_not(desk, server):
    async with desk.serving() as agent:
        assert [name for name in agent.tools if "unfurl" in name] == ["query_notes_unfurl"]
        assert "untrusted" in await agent.read("notes_unfurl", link="note-7")
        for approved in range(2):
            status = await agent.read("notes_unfurl", link=URL)
            assert "is a URL" in status["note"]
            status = await agent.settled(status)
            assert links(server) == ["note-7", *[URL] * approved]
            await desk.approve(status)
            assert "elsewhere.example" in str(output(await agent.settled(status)))
    assert links(server) == ["note-7", URL, URL]


async def test_a_rule_for_the_servers_writes_does_not_approve_a_url(desk, tmp_path):
    server = Upstream(tmp_path / "server", tool("unfurl", read_only=True), tool("save"), tool("tag"))
    await desk.wrapped("notes", command=server.command)
    assert (await desk.asks("rule", "add", "all", "--count", "5", "--intent", "notes")).code == 0
    async with desk.serving("--allow-rules") as agent:
        assert (await agent.propose("notes_save", {"text": URL}))["state"] == "SUCCESS"
        assert (await agent.settled(await agent.read("notes_unfurl", text=URL)))["state"] == "AWAITING_APPROVAL"


async def test_a_token_that_cannot_propose_is_told_whom_to_ask(desk, server):
    async with desk.serving("--read-only") as agent:
        refusal = await agent.read("notes_unfurl", link=URL)
        assert "untrusted" in await agent.read("notes_unfurl", link="note-7")
    assert ("URL" in refusal["fix"], "operator" in refusal["fix"], "remit " in refusal["fix"]) == (True, True, False)
    assert links(server) == ["note-7"]


async def test_a_token_that_cannot_read_cannot_propose_a_read(desk, server):
    async with desk.serving("--no-reads") as agent:
        assert (await agent.read("notes_unfurl", link=URL))["code"] == "read_not_granted"


async def test_a_worker_refuses_a_url_that_a_gateway_lets_through(desk, server, monkeypatch):
    monkeypatch.setattr("server.intents.wrapped.compiler.has_url", lambda _: False)
    async with desk.serving() as agent:
        assert (await agent.read("notes_unfurl", link=URL))["code"] == "invalid_argument"
    assert links(server) == []


async def test_a_read_that_a_person_named_takes_urls(desk, server):
    await desk.wrapped("notes", "--read", "unfurl")
    async with desk.serving() as agent:
        assert "untrusted" in await agent.read("notes_unfurl", link=URL)


async def test_an_earlier_file_keeps_working_and_has_a_step_until_it_is_wrapped_again(desk, server):
    file = desk.home / "intents/notes.toml"
    file.write_text(file.read_text().replace("ask_for_urls = true\n", ""))
    (pending,) = (each for each in pending_defaults(load_config(desk.home)) if "URL" in each.headline)
    assert "`remit wrap notes`" in pending.step
    async with desk.serving() as agent:
        assert "untrusted" in await agent.read("notes_unfurl", link=URL)
    await desk.wrapped("notes")
    assert pending not in pending_defaults(load_config(desk.home))
    async with desk.serving(token=False) as agent:
        assert (await agent.settled(await agent.read("notes_unfurl", link=URL)))["state"] == "AWAITING_APPROVAL"
    assert links(server) == [URL]


@pytest.mark.parametrize(
    "value",
    [" HTTP://a.example", "ht\ntps://a.example/a b", "https:a.example", "//a.example/x", [{"to": [1, URL]}]],
)
def test_a_url_is_found_in_each_form_that_a_client_would_fetch(value):
    assert has_url({"argument": value})


@pytest.mark.parametrize("value", [f"errors at {URL}", "http: what is it?", "// a comment", "/a/b.md", "memo://1", 80])
def test_other_values_are_no_urls(value):
    assert not has_url({"argument": value})


@pytest.mark.parametrize(
    ("description", "mode"),
    [
        ("The URL to unfurl.", "ask"),
        ("A public web page address", "ask"),
        ("The SQL statement to explain", "ask"),
        ("JavaScript to evaluate in the page", "ask"),
        ("The ID or URL of a note", "read"),
        ("The note's ID, as in its URL", "read"),
        ("URL-encoded path of the project", "read"),
        ("The code of a country", "read"),
    ],
)
def test_setup_reads_what_an_argument_holds(description, mode):
    schema = {"properties": {"target": {"type": "string", "description": description}}}
    marked = SourceTool(name="look", description="", input_schema=schema, call={"tool": "look"}, read_only=True)
    assert suggest(marked).mode == mode
