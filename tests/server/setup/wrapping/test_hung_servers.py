"""A local server that stops responding is restarted, unless it may still be working on a write."""

import asyncio
import os
import signal
from contextlib import contextmanager, suppress

import pytest

from adapters.upstream import mcp_client
from tests.testbeds.faulty_mcp import FaultyServer

pytestmark = pytest.mark.slow


@contextmanager
def suspended(server):
    pid = int(server.logged("start")[-1].split()[1])
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)


async def test_after_a_write_the_errors_say_how_long_remit_waits_and_how_to_restart(desk, tmp_path, monkeypatch):
    server = FaultyServer(tmp_path / "server")
    await desk.wrapped("notes", command=server.command)
    file = desk.home / "intents/notes.toml"
    file.write_text(file.read_text().replace("timeout_s = 60", "timeout_s = 8"))
    async with desk.serving() as agent:
        assert (await agent.run("notes_save", {}))["state"] == "SUCCESS"
        starts = len(server.logged("start"))
        monkeypatch.setattr(mcp_client, "READ_S", 1)
        with suspended(server):
            for _ in range(2):  # the first read waits for its call, and the second for the list of tools
                read = await agent.read("notes_look")
                assert read["code"] == "read_timeout"
                assert (" minutes" in read["fix"], "restart Remit" in read["fix"]) == (True, True), read
            call = {"arguments": {"n": 2}, "wait_seconds": 5}
            command_id = (await agent.send("propose_notes_save", call))["command_id"]
            async with asyncio.timeout(60):
                why = ""
                while "no_answer_in_time" not in why:
                    why = (await desk.asks("why", command_id, as_json=False)).stdout
            assert "10 minutes" in " ".join(why.split())
            assert "restart Remit" in " ".join(why.split())
            assert len(server.logged("start")) == starts

            monkeypatch.setattr(mcp_client, "BUSY_S", 0)
            async with asyncio.timeout(120):
                while "untrusted" not in (read := await agent.read("notes_look")):
                    assert " minutes" not in read["fix"]
        assert len(server.logged("start")) > starts
