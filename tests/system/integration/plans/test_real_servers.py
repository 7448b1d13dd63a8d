"""Runs a plan of five calls on the reference filesystem and memory servers, with a fault at each position."""

import asyncio
import json
import signal
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest
import tomlkit

from tests.repo.tree import ROOT
from tests.support.services import wait_until
from tests.system.integration.plans.conftest import Notes, call, planning
from tests.testbeds.third_party.servers import HERE, memory_server, running

pytestmark = [pytest.mark.slow, pytest.mark.services]
BEFORE = {"a.md": "first\n", "b.md": "second\n"}, []
AFTER = {"c.md": "1st\n", "b.md": "2nd\n", "index.md": "c.md\n"}, ["Notes"]
WRITES = ["move_file", "edit_file", "create_entities", "write_file", "write_file"]


@dataclass
class Job:
    notes: Notes
    relay: Path

    @property
    def calls(self):
        notes, entity = self.notes, {"name": "Notes", "entityType": "folder", "observations": ["sorted"]}
        return [
            notes.move("a.md", "c.md"),
            notes.edit("c.md", "first", "1st"),
            call("memory_create_entities", entities=[entity]),
            notes.write("index.md", "c.md\n"),
            notes.write("b.md", "2nd\n"),
        ]

    def state(self):
        graph = self.relay / "graph.jsonl"
        lines = graph.read_text().splitlines() if graph.exists() else []
        return self.notes.files(), [json.loads(line)["name"] for line in lines if line]

    def writes(self):
        return (self.relay / "writes").read_text().split()

    def inject(self, fault, numbers):
        for number in numbers:
            (self.relay / f"{fault}-{number}").touch()


@pytest.fixture
async def job(desk, notes, tmp_path_factory):
    (relay := tmp_path_factory.mktemp("relay")).joinpath("writes").touch()
    through = [sys.executable, HERE / "plan_relay.py", relay]
    await desk.wrapped("files", "--profile", command=[*through, *notes.server])
    await desk.wrapped("memory", "--profile", command=[*through, *memory_server(relay / "graph.jsonl")])
    return Job(notes, relay)


async def test_a_lost_response_at_each_position_of_a_plan_and_its_rollback_repeats_nothing(desk, job):
    job.inject("lose", [*range(1, 5), *range(6, 15)])  # four calls, their undos, and the corrected plan
    async with planning(desk) as agent:
        failed = await agent.run_plan(*job.calls[:4], job.notes.write("no/such/folder.md", ""))
        assert (failed["state"], job.state(), len(job.writes())) == ("FAILED", BEFORE, 9)
        assert failed["calls"]["FAILED"] == "5"
        assert "ENOENT" in failed["untrusted"]["messages"][0]["text"]
        status = await agent.plan(*job.calls)
        shown = (await desk.asks("approve", status["command_id"], "--show")).document
        assert shown["point_of_no_return"] is None
        assert "-first\n+1st" in shown["calls"][1]["diff"], "the diff follows the move"
        await desk.approve(status)
        assert ((await agent.settled(status))["state"], job.state()) == ("SUCCESS", AFTER)
    assert job.writes()[9:] == WRITES


async def test_killing_the_worker_at_each_position_repeats_nothing(desk, job):
    settings = tomlkit.parse(desk.settings.read_text())
    settings.setdefault("engine", {}).update(lease_s=1.5, renew_s=0.3, sweep_s=0.1)
    desk.settings.write_text(tomlkit.dumps(settings))
    job.inject("hang", range(1, 6))
    async with planning(desk) as agent:
        status = await agent.plan(*job.calls)
    await desk.approve(status)
    for position in range(1, 6):
        with running([sys.executable, "-m", "server", "worker", "--home", desk.home], cwd=ROOT) as worker:
            await asyncio.to_thread(wait_until, lambda n=position: len(job.writes()) == n, timeout_s=120)
            worker.send_signal(signal.SIGKILL)
    async with planning(desk) as agent:
        assert ((await agent.settled(status))["state"], job.state(), job.writes()) == ("SUCCESS", AFTER, WRITES)


async def test_a_file_that_changes_after_the_preview_ends_the_plan_before_its_first_write(desk, job):
    async with planning(desk) as agent:
        status = await agent.plan(*job.calls)
        (job.notes.folder / "b.md").write_text("by a person\n")
        await desk.approve(status)
        failed = await agent.settled(status)
    assert (failed["error_code"], failed["calls"]) == ("changed_since_preview", {"NOT_RUN": "1-4", "FAILED": "5"})
    assert job.writes() == []
