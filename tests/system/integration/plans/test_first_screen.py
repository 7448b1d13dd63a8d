"""What a phone shows of a plan and of its undo without scrolling."""

import pytest

from tests.system.integration.plans.conftest import call, planning
from tests.system.integration.plans.screens import phone
from tests.testbeds.third_party.servers import memory_server

pytestmark = [pytest.mark.slow, pytest.mark.services, pytest.mark.xdist_group("console-browser")]


def meetings(notes, count):
    """Create files, and return the calls that archive them."""
    for number in range(1, count + 1):
        (notes.folder / f"meeting-{number}.md").write_text(f"Meeting {number}\n")
    return [notes.move(f"meeting-{number}.md", f"archive/meeting-{number}.md") for number in range(1, count + 1)]


async def undo_of(agent, plan):
    await agent.desk.approve(plan)
    status = plan
    while not status["done"]:
        status = await agent.send("query_command_status", {"command_id": plan["command_id"], "wait_seconds": 20})
    assert status["state"] == "SUCCESS"
    return await agent.settled(await agent.send("propose_undo", {"command_id": plan["command_id"]}))


async def test_a_plan_of_12_and_its_undo_fit_the_first_screen(desk, notes, tmp_path):
    await desk.wrapped("files", command=notes.server)
    await desk.wrapped("memory", command=memory_server(tmp_path / "graph.jsonl"))
    (notes.folder / "terms.md").write_text("".join(f"Clause {number} applies.\n" for number in range(40)))
    calls = [notes.mkdir("archive"), *meetings(notes, 8), notes.write("index.md", "See archive/.\n")]
    calls.insert(6, notes.write("terms.md", "Clause 0 applies.\n"))
    calls.append(call("memory_create_entities", entities=[{"name": "Archive", "entityType": "a", "observations": []}]))
    total = "8 moved, 1 edited, 3 created. All but 1 folder can be undone."
    async with planning(desk) as agent, phone(desk, tmp_path / "profile") as window:
        plan = await agent.plan(*calls)
        screen = await window.first_screen(plan)
        assert total in screen
        assert "Overwrite terms.md Removes 39 of 40 lines." in screen
        assert "8 files moved from notes/ to archive/" in screen
        assert await window.accessibility_faults() == []
        assert (await window.text("#call-10")).split() == ["10", "meeting-8.md", "meeting-8.md"]
        assert (total in plan["say_to_user"], "terms.md" in plan["say_to_user"]) == (True, False)
        assert total in (await desk.asks("approve", plan["command_id"], "--show", as_json=False)).stdout

        screen = await window.first_screen(await undo_of(agent, plan))
        assert "2 deleted, 8 moved, 1 edited. Not undone: Create the folder archive." in screen
        assert "8 files moved back from archive/ to notes/" in screen
        page = await window.text()
        assert "Move meeting-8.md back" in page
        assert not any(word in page for word in ("changed_since", "command_id", "{", "Point of no return"))
        await window.prefer("dark")
        assert await window.accessibility_faults() == []
