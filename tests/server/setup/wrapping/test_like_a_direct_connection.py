"""The same seeded calls give the same state and the same content, sent directly or through Remit.

Through Remit, all calls are proposed first and released together to two workers. The worker that sends one of them is
killed before it gets the response. `DIRECT_SEEDS=20` runs more seeds.
"""

import asyncio
import contextlib
import json
import os
import random
import sys
from pathlib import Path

import pytest
import tomlkit
from mcp import Client, StdioServerParameters

from execution.core.states import ApprovalState
from execution.store.commands.registry import load_saga
from server.app import open_installation
from server.configuration.loader import load_config
from tests.repo.tree import ROOT
from tests.server.setup.wrapping.conftest import output
from tests.server.setup.wrapping.selections import MANY, approve_together, frozen, key_file, until
from tests.testbeds.third_party.servers import HERE, installed, running

pytestmark = [pytest.mark.slow, pytest.mark.services]
SEEDS = range(int(os.environ.get("DIRECT_SEEDS", "1")))
CALLS = 12


class Files:
    def __init__(self, folder):
        self.folder = folder
        folder.mkdir()
        (folder / "list.md").write_text("".join(f"- [ ] item {number}\n" for number in range(CALLS)))
        (folder / "a.md").write_bytes("Größe\r\nno final newline".encode())
        self.command = [installed("mcp-servers", "mcp-server-filesystem"), folder]

    def calls(self, rng):
        notes = ["a.md"]
        for number in range(CALLS):
            kind, note = rng.choice(("tick", "tick", "write", "write", "move", "folder", "mistake")), rng.choice(notes)
            if kind == "tick":
                edit = {"oldText": f"- [ ] item {number}\n", "newText": f"- [x] item {number}\n"}
                yield "edit_file", {"path": f"{self.folder}/list.md", "edits": [edit]}
            elif kind == "write":
                notes.append(rng.choice((note, f"n{number}.md")))
                yield "write_file", {"path": f"{self.folder}/{notes[-1]}", "content": f"version {number} ✓\n"}
            elif kind == "move":
                notes = [f"m{number}.md" if each == note else each for each in notes]
                yield "move_file", {"source": f"{self.folder}/{note}", "destination": f"{self.folder}/m{number}.md"}
            elif kind == "folder":
                yield "create_directory", {"path": f"{self.folder}/d{number}"}
            else:
                yield "move_file", {"source": f"{self.folder}/{note}", "destination": f"{self.folder}/no{number}/x.md"}

    def state(self):
        paths = self.folder.rglob("*")
        return {str(path.relative_to(self.folder)): path.is_file() and path.read_bytes() for path in paths}


async def call_directly(server, calls):
    """Return whether each call failed, and its text."""
    program, *arguments = map(str, server.command)
    async with Client(StdioServerParameters(command=program, args=arguments)) as client:
        results = [await client.call_tool(tool, arguments) for tool, arguments in calls]
    return [(result.is_error, result.content[0].text.replace(str(server.folder), "")) for result in results]


def worker_of(relay_pid, workers):
    pids, pid = {worker.pid: worker for worker in workers}, relay_pid
    while pid not in pids:
        pid = int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])
    return pids[pid]


async def operate(desk, statuses):
    """Until all calls have ended: rule that the lost call happened, and approve the held calls again."""
    async with open_installation(load_config(desk.home)) as at, asyncio.timeout(240):
        while True:
            sagas = await at.store.read(lambda conn: [load_saga(conn, each["command_id"]) for each in statuses])
            unfinished = [saga for saga in sagas if not saga.root.is_terminal]
            if not unfinished:
                return
            reviews = [review for saga in unfinished for review in saga.reviews if review.closed_at_ms is None]
            for review in (review for review in reviews if review.verdict is None):
                ruling = ("present", "--reason", "It is there.", "--operator-key", str(key_file(desk)))
                await desk.asks("review", "rule", review.review_id, *ruling)
            if not reviews and all(saga.approvals[-1].state is ApprovalState.PENDING for saga in unfinished):
                await approve_together(desk, [{"command_id": saga.root.command_id} for saga in unfinished])
            await asyncio.sleep(0.2)


@pytest.mark.parametrize("seed", SEEDS)
async def test_calls_released_together_end_as_they_do_over_a_direct_connection(desk, tmp_path, seed):
    direct, wrapped = Files(tmp_path / "direct"), Files(tmp_path / "wrapped")
    expected = await call_directly(direct, direct.calls(random.Random(seed)))
    calls = list(wrapped.calls(random.Random(seed)))
    lost = random.Random(seed).choice([number for number, (failed, _) in enumerate(expected) if not failed])
    (relay := tmp_path / "relay").mkdir()
    (relay / "stall").write_text(json.dumps(calls[lost]))
    await desk.wrapped("files", command=[sys.executable, "-S", HERE / "stalling_relay.py", relay, *wrapped.command])
    config = tomlkit.parse(desk.settings.read_text())
    config.setdefault("engine", {}).update(lease_s=9, renew_s=3)  # shortens the wait for the killed worker's lease
    desk.settings.write_text(tomlkit.dumps(config))
    async with desk.serving(*MANY) as agent:
        statuses = [await agent.propose(f"files_{tool}", arguments) for tool, arguments in calls]

    command = [sys.executable, "-m", "server", "worker", "--home", desk.home]
    with contextlib.ExitStack() as stack:
        workers = [stack.enter_context(running(command, cwd=ROOT)) for _ in range(2)]
        async with frozen(desk):
            await approve_together(desk, statuses)
        operating = asyncio.create_task(operate(desk, statuses))
        await until(lambda: (relay / "stalled").exists() or operating.done())
        worker_of(int((relay / "stalled").read_text()), workers).kill()
        await operating

    assert wrapped.state() == direct.state()
    writes = {tool for tool, _ in calls}
    received = [tuple(call) for call in map(json.loads, (relay / "calls").read_text().splitlines())]
    assert [call for call in received if call[0] in writes] == calls
    async with desk.serving(*MANY) as agent:
        for number, (failed, text) in enumerate(expected):
            status = await agent.settled(statuses[number])
            assert (status["state"] != "SUCCESS") == failed, status
            assert number == lost or content(status).replace(str(wrapped.folder), "") == text, status


def content(status):
    return output(status)["text"] if "results" in status["untrusted"] else status["untrusted"]["messages"][0]["text"]
