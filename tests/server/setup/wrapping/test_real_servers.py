"""Wraps the reference filesystem, everything and Git servers, with default settings."""

import asyncio
import json
import os
import signal
import subprocess
import sys

import pytest
from mcp import Client, StdioServerParameters

from tests.repo.tree import ROOT
from tests.server.setup.wrapping.conftest import Agent, WrapDesk, output
from tests.support.empty_account import PERSONAL_HOME
from tests.support.installing import installed_wheel, is_listening
from tests.support.services import free_port, wait_until
from tests.system.e2e.terminal import REMIT
from tests.testbeds.third_party.servers import HERE, installed, running

pytestmark = [pytest.mark.slow, pytest.mark.services]
WAIT_S = 180


def git(repository, *words):
    return subprocess.check_output(["git", "-C", repository, *words], text=True).splitlines()


@pytest.fixture
def repository(tmp_path):
    (folder := tmp_path / "app").mkdir()
    (folder / "app.ini").write_text("workers = 2\n")
    for words in (
        "init -q",
        "config user.name Test",
        "config user.email test@example.org",
        "add .",
        "commit -qm Start",
    ):
        git(folder, *words.split())
    return folder


@pytest.fixture
def relay(tmp_path_factory):
    return tmp_path_factory.mktemp("relay")


def losing(folder, tool, *command):
    return [sys.executable, HERE / "stdio_relay.py", folder, tool, *command]


def edit(file, old, new):
    return {"path": str(file), "edits": [{"oldText": old, "newText": new}]}


async def until(condition):
    await asyncio.to_thread(wait_until, condition, timeout_s=WAIT_S)


async def connected(desk, client):
    async def send(name, given):
        """An installed entry gives brief results: a status line and then the tool's own text."""
        line, *own = (await client.call_tool(name, given)).content
        return json.loads(line.text) | {"text": "".join(block.text for block in own)}

    return Agent(desk, send, {tool.name: tool for tool in (await client.list_tools()).tools})


async def test_remit_wrap_and_remit_up_serve_one_and_then_two_wrapped_servers(tmp_path, repository):
    """The first wrap comes from the wheel, which must ship the profiles. `test_first_site.py` runs `up` from it."""
    remit, desk, file = REMIT, WrapDesk(tmp_path / PERSONAL_HOME), repository / "app.ini"
    shell = {"cwd": tmp_path, "env": {"HOME": str(tmp_path), "PATH": os.environ["PATH"]}}
    up, out, at = ["up", "--for", "cursor", "--install", "--json"], tmp_path / "out", {"repo_path": str(repository)}

    async def run(*words, program=remit):
        await asyncio.to_thread(subprocess.run, [program, *words], check=True, **shell)

    server = installed("mcp-servers", "mcp-server-filesystem")
    await run("wrap", "files", "--yes", "--", server, "app", program=installed_wheel(tmp_path / "venv"))
    with out.open("w") as stdout, running([remit, *up], stdout=stdout, **shell):
        await until(lambda: out.read_text().endswith("\n}\n"))
        entry = StdioServerParameters(**json.loads((tmp_path / ".cursor/mcp.json").read_text())["mcpServers"]["remit"])
        async with Client(entry) as client:
            agent = await connected(desk, client)
            assert (await agent.read("files_read_text_file", path=str(file)))["text"] == "workers = 2\n"
            wrong = await agent.run("files_edit_file", edit(file, "workers = 3", "workers = 8"))
            assert (wrong["state"], "workers = 3" in json.dumps(wrong)) == ("FAILED", True)
            corrected = await agent.propose("files_edit_file", edit(file, "workers = 2", "workers = 8"))

        await run("wrap", "git", "--yes", "--", installed("mcp-server-git", "mcp-server-git"))
        await run(*up)
        started = json.loads(out.read_text().partition("\n}\n")[2])
        async with Client(entry) as client:
            agent = await connected(desk, client)
            await desk.approve(corrected)
            assert "+workers = 8" in (await agent.settled(corrected))["text"]
            assert "app.ini" in (await agent.read("git_status", **at))["text"]
            add = await agent.propose("git_add", at | {"files": ["app.ini"], "id": 2**53 + 1})
            assert str(2**53 + 1) in (await desk.asks("approve", add["command_id"], "--show")).stdout
            undo = await agent.send("propose_undo", {"command_id": corrected["command_id"], "wait_seconds": 20})
            assert "Revert the changes to app.ini" in (await agent.settled(undo))["say_to_user"]
            rule = ("--intent", "files", "--under", str(repository), "--agent", "writer", "--for", "1h", "--count", "1")
            await run("rule", "add", "app", *rule)
            assert (await agent.propose("files_create_directory", {"path": f"{repository}/new"}))["state"] == "SUCCESS"
    await until(lambda: not is_listening(started["url"]))
    assert file.read_text() == "workers = 8\n"


async def test_a_worker_that_is_killed_during_a_commit_does_not_commit_again(desk, relay, repository):
    await desk.wrapped(
        "git", "--no-profile", command=losing(relay, "git_commit", installed("mcp-server-git", "mcp-server-git"))
    )
    at, message = {"repo_path": str(repository)}, {"message": "More workers"}
    (repository / "app.ini").write_text("workers = 8\n")
    (relay / "hang").touch()
    git(repository, "add", "app.ini")
    async with desk.serving() as agent:
        commit = await agent.propose("git_commit", at | message)
    await desk.approve(commit)
    with running([sys.executable, "-m", "server", "worker", "--home", desk.home], cwd=ROOT) as worker:
        await until((relay / "calls").exists)
        worker.send_signal(signal.SIGKILL)
    async with desk.serving() as agent:
        assert (await agent.settled(commit))["state"] == "NEEDS_REVIEW"
        assert (await agent.propose("git_commit", at | message))["deduplicated"]
    assert git(repository, "log", "--format=%s") == ["More workers", "Start"]
    assert len((relay / "calls").read_text().splitlines()) == 1


async def test_a_lost_response_is_never_sent_again_and_a_lookup_resolves_it(desk, relay, repository):
    server, file = installed("mcp-servers", "mcp-server-filesystem"), repository / "app.ini"
    await desk.wrapped(
        "files", "--no-profile", command=losing(relay, "edit_file", *losing(relay, "write_file", server, repository))
    )
    lookup = {"tool": "read_text_file", "arguments": {"path": "${args.path}"}, "match": "text == args.content"}
    desk.edit("files", "write_file", target="path", lookup=lookup | {"absent": "is_error && contains(text, 'ENOENT')"})
    async with desk.serving() as agent:
        written = await agent.run("files_write_file", {"path": str(repository / "new.txt"), "content": "new\n"})
        assert (written["state"], written["live"]) == ("SUCCESS", True)
        lost = await agent.run("files_edit_file", edit(file, "2", "22"))
        again = await agent.propose("files_edit_file", edit(file, "2", "22"), repeat_of=lost["command_id"])
        assert (lost["state"], again["code"]) == ("NEEDS_REVIEW", "not_repeatable_yet")
    assert (file.read_text(), len((relay / "calls").read_text().splitlines())) == ("workers = 22\n", 2)


async def test_results_of_every_kind_arrive_over_stdio_and_http_without_the_credential(desk, monkeypatch):
    server, port = installed("mcp-servers", "mcp-server-everything"), free_port()
    monkeypatch.setenv("API_KEY", "the-upstream-secret")
    await desk.wrapped("local", "--env", "API_KEY", "--read", "get-env", command=[server])
    monkeypatch.delenv("API_KEY")
    with running([server, "streamableHttp"], env={"PATH": os.environ["PATH"], "PORT": str(port)}):
        await until(lambda: is_listening(f"http://127.0.0.1:{port}"))
        assert (await desk.wrapped("hosted", "--url", f"http://127.0.0.1:{port}/mcp"))["get_env"] == "off"
        async with desk.serving() as agent:
            environment = json.dumps(await agent.read("local_get_env"))
            assert ("API_KEY" in environment, "the-upstream-secret" in environment) == (True, False)
            blocks = (await agent.read("local_get_tiny_image"))["untrusted"]["content"]
            assert [block["mimeType"] for block in blocks if block["type"] == "image"] == ["image/png"]
            weather = await agent.read("hosted_get_structured_content", location="Chicago")
            assert "temperature" in weather["untrusted"]["structured"]
            first = await agent.run("hosted_toggle_simulated_logging", {})
            assert (await agent.propose("hosted_toggle_simulated_logging", {}))["deduplicated"]
            second = await agent.run("hosted_toggle_simulated_logging", {}, repeat_of=first["command_id"])
            assert [output(each)["text"].split()[0] for each in (first, second)] == ["Started", "Stopped"]
