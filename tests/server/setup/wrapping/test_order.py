"""Writes to a wrapped server run one at a time, in the order proposed, and a failure holds the rest of a selection."""

import asyncio
import json
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from server import app
from tests.repo.tree import ROOT
from tests.server.setup.wrapping.selections import MANY, approve_together, frozen, key_file, until
from tests.support.wrapping.rules import logged_in
from tests.testbeds.third_party.servers import installed, memory_server


class Gated:
    def __init__(self, folder: Path):
        folder.mkdir()
        (folder / "log").touch()
        self.folder, self.command = folder, [sys.executable, "-S", ROOT / "tests/testbeds/gated_mcp.py", folder]

    def log(self):
        return (self.folder / "log").read_text().splitlines()


@pytest.fixture
def gated(tmp_path):
    return Gated(tmp_path / "server")


async def propose(agent, *names):
    return [await agent.propose("gated_work", {"name": name}) for name in names]


async def status_of(agent, status):
    return await agent.send("query_command_status", {"command_id": status["command_id"]})


async def reaches(agent, status, state):
    for attempt in range(120):
        if (found := await status_of(agent, status))["state"] == state:
            return found
        await asyncio.sleep(attempt / 50)
    pytest.fail(f"the command did not reach {state}: {found}")


async def test_a_slow_call_is_running_for_its_agent_the_terminal_and_the_console(desk, gated):
    await desk.wrapped("gated", command=gated.command)
    (gated.folder / "slow").touch()
    async with desk.serving() as agent, logged_in(desk) as visitor:
        (call,) = await propose(agent, "slow")
        await desk.approve(call)
        await until(gated.log)
        texts = [
            (await status_of(agent, call))["say_to_user"],
            (await desk.asks("status", call["command_id"], as_json=False)).stdout,
            (await visitor.get(f"/commands/{call['command_id']}")).text,
        ]
        (gated.folder / "slow").unlink()
    assert [("is running" in text, "not known" in text) for text in texts] == [(True, False)] * 3


async def test_later_calls_wait_for_a_slow_one_and_an_unapproved_or_cancelled_call_blocks_nothing(desk, gated):
    await desk.wrapped("gated", command=gated.command)
    (gated.folder / "slow").touch()
    async with desk.serving(*MANY) as agent:
        names = ("unapproved", "slow", "cancelled", "second", "third")
        unapproved, slow, cancelled, second, third = await propose(agent, *names)
        await desk.approve(slow)
        await until(gated.log)
        await desk.approve(third)
        await desk.approve(second)
        waiting = [await reaches(agent, each, "AWAITING_TURN") for each in (second, third)]
        assert all(slow["command_id"] in json.dumps(each["waiting_for"]) for each in waiting)
        assert ([each["next_action"] for each in waiting], gated.log()) == (["wait", "wait"], ["start slow"])

        await desk.approve(cancelled)
        await reaches(agent, cancelled, "AWAITING_TURN")
        words = ("cancel", cancelled["command_id"], "--reason", "test", "--operator-key", str(key_file(desk)))
        assert (await desk.asks(*words)).code == 0
        assert (await agent.settled(cancelled))["done"]

        (gated.folder / "slow").unlink()
        assert [(await agent.settled(each))["state"] for each in (slow, third)] == ["SUCCESS", "SUCCESS"]
        assert (await status_of(agent, unapproved))["state"] == "AWAITING_APPROVAL"
    assert gated.log() == [f"{event} {name}" for name in ("slow", "second", "third") for event in ("start", "end")]


async def test_a_call_that_cannot_be_previewed_holds_up_only_calls_on_its_object(desk, gated, monkeypatch):
    settings = app.engine_settings
    monkeypatch.setattr(app, "engine_settings", lambda config: replace(settings(config), observe_deadline_s=3))
    await desk.wrapped("gated", command=gated.command)
    current = {"tool": "show", "arguments": {"name": "${args.name}"}, "value": "text", "proposed": "args.name"}
    desk.edit("gated", "work", current=current | {"object": "${capture(args.name, '^(.)')}"})
    (gated.folder / "show-a1").touch()
    async with desk.serving(*MANY) as agent:
        stalled = await agent.send("propose_gated_work", {"arguments": {"name": "a1"}, "wait_seconds": 0})
        same, other = await propose(agent, "a2", "b1")
        await desk.approve(same)
        await desk.approve(other)
        await reaches(agent, other, "SUCCESS")
        assert stalled["command_id"] in (await reaches(agent, same, "AWAITING_TURN"))["waiting_for"]["what"]
        assert "to prepare the preview" in (await status_of(agent, stalled))["say_to_user"]
        assert gated.log() == ["start b1", "end b1"]

        (gated.folder / "show-a1").unlink()
        await reaches(agent, stalled, "AWAITING_APPROVAL")


async def test_an_approved_call_is_withdrawn_while_it_waits_for_its_turn_but_not_once_it_is_sent(desk, gated):
    await desk.wrapped("gated", command=gated.command)
    (gated.folder / "slow").touch()
    async with desk.serving(*MANY) as agent:
        slow, withdrawn, last = await propose(agent, "slow", "withdrawn", "last")
        for each in (slow, withdrawn, last):
            await desk.approve(each)
        await until(gated.log)
        await reaches(agent, withdrawn, "AWAITING_TURN")
        status = await agent.send("propose_undo", {"command_id": withdrawn["command_id"], "wait_seconds": 20})
        assert (status["error_code"], "before it began" in status["say_to_user"]) == ("withdrawn_by_agent", True)
        assert (await agent.send("propose_undo", {"command_id": slow["command_id"]}))["code"] == "not_undoable_yet"
        (gated.folder / "slow").unlink()
        await reaches(agent, last, "SUCCESS")
    assert gated.log() == ["start slow", "end slow", "start last", "end last"]


async def test_the_operator_can_allow_parallel_writes_without_outdating_waiting_calls(desk, gated):
    await desk.wrapped("gated", command=gated.command)
    (gated.folder / "slow").touch()
    async with desk.serving(*MANY) as agent:
        slow, fast = await propose(agent, "slow", "fast")
    versions = set(desk.home.glob("intent-versions/gated/*.toml"))
    file = desk.home / "intents/gated.toml"
    file.write_text("parallel_writes = true\n" + file.read_text())
    async with desk.serving(*MANY) as agent:
        await approve_together(desk, [slow, fast])
        assert (await agent.settled(fast))["state"] == "SUCCESS"
        await until(lambda: "start slow" in gated.log())
        assert "end slow" not in gated.log()
        (gated.folder / "slow").unlink()
        assert (await agent.settled(slow))["state"] == "SUCCESS"
    assert set(desk.home.glob("intent-versions/gated/*.toml")) == versions != set()


@pytest.mark.services
async def test_writes_that_are_released_together_are_all_stored_by_the_memory_server(desk, tmp_path):
    await desk.wrapped("memory", command=memory_server(graph := tmp_path / "graph.jsonl"))
    names = [f"Jar {number}" for number in range(4)]
    async with desk.serving(*MANY) as agent:
        entities = ({"name": name, "entityType": "jar", "observations": []} for name in names)
        calls = [await agent.propose("memory_create_entities", {"entities": [entity]}) for entity in entities]
        async with frozen(desk):
            for call in reversed(calls):
                await desk.approve(call)
            assert (await reaches(agent, calls[-1], "HELD"))["next_action"] == "tell_user"
        for call in calls:
            await reaches(agent, call, "SUCCESS")
    assert [json.loads(line)["name"] for line in graph.read_text().splitlines()] == names


@pytest.mark.services
async def test_a_failed_move_holds_the_rest_of_its_selection_and_other_calls_go_on(desk, tmp_path):
    (notes := tmp_path / "notes").mkdir()
    (journal := notes / "journal.md").write_text("ten years\n")
    await desk.wrapped("files", command=[installed("mcp-servers", "mcp-server-filesystem"), notes])
    async with desk.serving(*MANY) as agent:

        async def write(name, content):
            return await agent.propose("files_write_file", {"path": str(notes / name), "content": content})

        first = await write("first.md", "1")
        move = await agent.propose("files_move_file", {"source": str(journal), "destination": f"{notes}/old/j.md"})
        fresh, last, other = await write("journal.md", "fresh\n"), await write("last.md", "2"), await write("x.md", "3")
        await approve_together(desk, [first, move, fresh, last])
        await desk.approve(other)
        assert (await agent.settled(other))["state"] == "SUCCESS"
        assert (await agent.settled(move))["state"] in ("FAILED", "TOOL_ERROR")
        held = [await reaches(agent, call, "AWAITING_APPROVAL") for call in (fresh, last)]
        assert (move["command_id"] in held[0]["say_to_user"], "held" in held[1]["say_to_user"]) == (True, True)
        assert sorted(path.name for path in notes.iterdir()) == ["first.md", "journal.md", "x.md"]
        await desk.approve(held[1])
        assert (await agent.settled(last))["state"] == "SUCCESS"
    assert (journal.read_text(), (notes / "last.md").read_text()) == ("ten years\n", "2")
