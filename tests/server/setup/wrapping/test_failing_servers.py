"""What agents and operators learn when a wrapped server is slow, crashes, changes or has moved."""

import asyncio
import json

import pytest
import tomlkit

from adapters.upstream import mcp_upstream
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import output
from tests.support.intents.mcp_servers import serve_tools
from tests.support.waiting import until
from tests.testbeds import plain_mcp
from tests.testbeds.faulty_mcp import FaultyServer

TOKEN = "a-secret-of-the-server"


@pytest.fixture
def server(desk, tmp_path, monkeypatch):
    monkeypatch.setenv("TOKEN", TOKEN)
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")
    faulty = FaultyServer(tmp_path / "server")
    desk.modes("notes", "--env", "TOKEN", command=faulty.command)
    monkeypatch.chdir(tmp_path)
    faulty.set("log")
    return faulty


def set_timeout(desk, seconds):
    file = desk.home / "intents/notes.toml"
    document = tomlkit.parse(file.read_text())
    document["systems"]["notes"]["timeout_s"] = seconds
    file.write_text(tomlkit.dumps(document))


async def status_when(agent, status, condition):
    async with asyncio.timeout(60):
        while not condition(status := await agent.send("query_command_status", {"command_id": status["command_id"]})):  # noqa: ASYNC110 - polls the journal
            await asyncio.sleep(0.25)  # queries are rate-limited
    return status


async def open_review(desk):
    (review,) = (await desk.asks("review", "ls")).document["reviews"]
    return (await desk.asks("review", "show", review["review_id"])).document


async def test_a_write_lists_the_tools_before_its_approval_and_again_if_a_person_approves(desk, server, monkeypatch):
    monkeypatch.setattr(mcp_upstream, "_SAME_RUN_S", 600)
    assert (await desk.asks("rule", "add", "two", "--count", "2", "--intent", "notes.save")).code == 0
    async with desk.serving("--allow-rules") as agent:
        for number in (1, 2):
            assert (await agent.propose("notes_save", {"a": number}))["state"] == "SUCCESS"
        assert (await agent.run("notes_save", {"a": 3}))["state"] == "SUCCESS"
    assert server.logged(("list", "call")) == [*["list", "call"] * 2, "list", "list", "call"]


async def test_progress_extends_the_wait_and_a_late_response_settles_the_review(steady_timeouts, desk, server):
    set_timeout(desk, 0.5)
    async with desk.serving() as agent:
        running = asyncio.create_task(agent.run("notes_save", {"until": "one", "progress": True}))
        await until(lambda: server.logged("call"))
        asyncio.get_running_loop().call_later(1.5, server.set, "one")
        assert (await running)["state"] == "SUCCESS"

        status = await agent.run("notes_save", {"until": "two"})
        assert status["state"] == "NEEDS_REVIEW"
        assert "timeout_s" in str((await open_review(desk))["causes"])
        server.set("two")
        status = await status_when(agent, status, lambda it: it["state"] == "SUCCESS")
        assert output(status) == {"text": "saved by [redacted]"}
        assert (await desk.asks("review", "ls")).document["reviews"] == []

        refusal = await agent.read("notes_look", until="never")
        assert (refusal["code"], "timeout_s" in refusal["fix"]) == ("read_timeout", True)
    assert len(server.logged("done")) == 2


async def test_a_crash_during_a_write_is_explained_and_can_stay_unknown(desk, server, caplog):
    async with desk.serving() as agent:
        status = await agent.run("notes_save", {"die": "disk quota exceeded"})
        review = await open_review(desk)
        for told in (str(review["untrusted_messages"]), caplog.text):
            assert ("status 3" in told, "disk quota exceeded for [redacted]" in told) == (True, True)
        detailed = await agent.send("query_command_status", {"command_id": status["command_id"], "detail": "detailed"})
        for told in (str(status), str(detailed)):
            assert ("status 3" in told, "quota exceeded for" in told) == (True, False)
        assert review["read_tools"] == ["query_notes_look"]
        ruled = await desk.asks("review", "rule", review["review_id"], "abandon", "--reason", "x")
        assert ruled.code == 0, ruled.stdout
        status = await status_when(agent, status, lambda it: it["state"] == "FAILED")
    assert "not known" in status["say_to_user"]
    assert (len(server.logged("call")), TOKEN in f"{status}{review}{caplog.text}") == (1, False)


async def approved_plan(desk, agent, second):
    """Return the status of a plan of three calls, once its second has had no response."""
    calls = [{"tool": "propose_notes_save", "arguments": each} for each in ({"n": 1}, second, {"n": 3})]
    status = await agent.settled(await agent.send("propose_plan", {"title": "Three saves", "calls": calls}))
    await desk.approve(status)
    return await status_when(agent, status, lambda it: it["state"] == "NEEDS_REVIEW" and "DONE" in it["calls"])


async def test_a_plan_pauses_at_a_hung_call_and_continues_after_its_late_response(steady_timeouts, desk, server):
    set_timeout(desk, 0.5)
    async with desk.serving() as agent:
        status = await approved_plan(desk, agent, {"until": "released"})
        assert status["calls"] == {"DONE": "1", "OUTCOME_UNKNOWN": "2", "PENDING": "3"}
        assert (len(server.logged("call")), len(server.logged("done"))) == (2, 1)
        server.set("released")
        status = await status_when(agent, status, lambda it: it["done"])
    assert (status["state"], len(server.logged("call")), len(server.logged("done"))) == ("SUCCESS", 3, 3)


@pytest.mark.parametrize(
    ("verdict", "state", "calls", "sent"),
    [
        ("present", "SUCCESS", {"DONE": "1-3"}, 3),
        ("abandon", "PARTLY_DONE", {"DONE": "1", "UNCERTAIN": "2", "NOT_RUN": "3"}, 2),
    ],
)
async def test_a_plan_whose_server_dies_repeats_no_call_and_follows_the_ruling(
    desk, server, verdict, state, calls, sent
):
    async with desk.serving() as agent:
        status = await approved_plan(desk, agent, {"die": "out of memory"})
        assert status["calls"] == {"DONE": "1", "OUTCOME_UNKNOWN": "2", "PENDING": "3"}
        assert len(server.logged("call")) == 2
        ruled = await desk.asks("review", "rule", (await open_review(desk))["review_id"], verdict, "--reason", "x")
        assert ruled.code == 0, ruled.stdout
        status = await status_when(agent, status, lambda it: it["done"])
    assert (status["state"], status["calls"], len(server.logged("call"))) == (state, calls, sent)
    assert "verified the outcome" not in status["say_to_user"]


async def test_only_the_log_has_the_output_of_a_crash_during_a_read(desk, server, caplog):
    async with desk.serving() as agent:
        refusal = await agent.read("notes_look", die="disk quota exceeded")
    assert (refusal["code"], "quota" in str(refusal), "quota" in caplog.text) == ("connection_lost", False, True)


async def test_a_crash_at_the_start_names_the_exit_status_and_the_command(desk, server, tmp_path):
    server.set("crash")
    async with desk.serving() as agent:
        status = await agent.propose("notes_save", {"a": 1}, wait_seconds=0)
        assert (await agent.read("notes_look"))["code"] == "connect_server_exited"
        status = await status_when(agent, status, lambda it: "status 1" in str(it))
        assert [part for part in ("missing_sdk", "faulty_mcp.py") if part in str(status)] == []
    why = (await desk.asks("why", status["command_id"])).stdout
    failed = await asyncio.to_thread(desk.wrap, "notes", "--yes")
    for told in (why, failed.stdout):
        assert [part for part in ("status 1", "missing_sdk", "faulty_mcp.py", "project") if part not in told] == []
        assert "proxy" not in told
    assert "\n  | ModuleNotFoundError" in failed.stderr


async def test_a_missing_folder_is_named_and_the_command_waits_for_it(desk, server, tmp_path):
    (tmp_path / "project").rename(tmp_path / "moved")
    async with desk.serving() as agent:
        status = await agent.propose("notes_save", {"a": 1}, wait_seconds=0)
        for told in (str(status), (await desk.asks("doctor")).stdout):
            assert (str(tmp_path / "project") in told, "`directory`" in told) == (True, True)
        (tmp_path / "project").symlink_to(tmp_path / "moved")
        await status_when(agent, status, lambda it: it["state"] == "AWAITING_APPROVAL")


async def test_a_result_that_misses_its_output_schema_is_kept_with_a_note(desk, server):
    result = {"content": [{"type": "text", "text": "saved"}], "structuredContent": {"n": None}}
    line = f'{{"jsonrpc": "2.0", "id": ID, "result": {json.dumps(result)}}}'
    async with desk.serving() as agent:
        status = await agent.run("notes_count", {"line": line})
    assert (status["state"], output(status)["text"]) == ("SUCCESS", "saved")
    assert "output schema" in output(status)["note"]


async def test_calls_that_both_schemas_allow_continue(desk, tmp_path):
    def offer(projects, dry_run=True, **more):
        properties = {"project": {"enum": list(projects)}, "dry_run": {"type": "boolean", "default": dry_run}, **more}
        server.set("schema", json.dumps({"type": "object", "properties": properties}))

    server = FaultyServer(tmp_path / "server")
    offer("ac")
    await desk.wrapped("notes", command=server.command)
    async with desk.serving() as agent:
        offer("ab", limit={"type": "integer", "default": 10})
        assert (await agent.run("notes_save", {"project": "a"}))["state"] == "SUCCESS"
        assert "untrusted" in await agent.read("notes_look", project="a")
        assert (await agent.read("notes_look", project="b"))["code"] == "invalid_argument"
        assert (await agent.propose("notes_save", {"project": "c"}))["error_code"] == "tool_schema_changed"
        for changed in ({"dry_run": False}, {"publish": {"default": True}}):
            offer("ac", **changed)
            assert (await agent.propose("notes_count", changed))["error_code"] == "tool_schema_changed"
    assert len(server.logged("call")) == 2


async def test_a_url_keeps_its_query_and_its_secret_parameters_go_to_files(desk, api, monkeypatch):
    monkeypatch.setenv("OTHER", "other&secret=value")
    serve_tools(api, lambda _: plain_mcp.text("saved"))
    url = f"{api.url}/?project_ref=a%20b&read_only=true&apiKey={TOKEN}"
    await desk.wrapped("notes", "--url", url, "--query-env", "k=OTHER")
    async with desk.serving() as agent:
        assert (await agent.run("notes_make", {"a": 1}))["state"] == "SUCCESS"
    expected = {"project_ref": "a b", "read_only": "true", "apiKey": TOKEN, "k": "other&secret=value"}
    assert [request.query for request in api.requests] == [expected] * len(api.requests)
    assert TOKEN not in desk.settings.read_text() + (desk.home / "intents/notes.toml").read_text()


async def test_a_token_in_a_hosted_servers_path_goes_to_a_file(desk, api):
    serve_tools(api, lambda _: plain_mcp.text("saved"))
    token = "Zq81xwLk77paB3nV0cY5"
    api.routes[f"POST /s/{token}/mcp"] = api.routes.pop("POST /")
    await desk.wrapped("notes", "--url", f"{api.url}/s/{token}/mcp")
    await desk.wrapped("notes")
    async with desk.serving() as agent:
        assert (await agent.run("notes_make", {"a": 1}))["state"] == "SUCCESS"
    assert token not in desk.settings.read_text() + (desk.home / "intents/notes.toml").read_text()


async def test_an_apis_reads_follow_redirects_within_its_url_and_its_writes_do_not(desk, api, tmp_path):
    name = [{"name": "name", "in": "path", "required": True, "schema": {"type": "string"}}]
    operations = {"get": {"operationId": "get"}, "post": {"operationId": "add"}, "parameters": name}
    description = {"openapi": "3.1.0", "info": {"title": "A", "version": "1"}, "paths": {"/r/{name}": operations}}
    (tmp_path / "api.json").write_text(json.dumps(description))
    moves = {"old": "new?page=1", "out": "/admin", "dots": "/v1/%2e%2e/admin", "away": "https://example.com/v1/r"}
    api.routes |= {f"GET /v1/r/{old}": (301, "", ("Location", new)) for old, new in (moves | {"loop": "loop"}).items()}
    api.routes |= {"GET /v1/r/new": (200, {"n": 1}), "POST /v1/r/old": (307, "", ("Location", "/v1/r/new"))}
    await desk.wrapped("repos", "--openapi", str(tmp_path / "api.json"), "--url", f"{api.url}/v1")
    async with desk.serving() as agent:
        assert (await agent.read("repos_get", name="old"))["untrusted"]["body"] == {"n": 1}
        for old in ("out", "dots", "away", "loop"):
            assert (await agent.read("repos_get", name=old))["untrusted"]["headers"]["location"] == moves.get(old, old)
        status = await agent.run("repos_add", {"name": "old"})
    assert (status["state"], "/v1/r/new" in str(status)) == ("FAILED", True)
    assert [
        request.line for request in api.requests if "admin" in request.line or request.line == "POST /v1/r/new"
    ] == []
