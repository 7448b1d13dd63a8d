"""What setup, pages and statuses say about a server whose read returns a text for people."""

import pytest

from tests.server.setup.wrapping.profiled import approved, serving, undo
from tests.support.wrapping.one_resource import page_of
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = pytest.mark.slow
TEXT = {"type": "string"}


def report(description, status="○ To Do"):
    header = f"Task TASK-1 - Plums\n{'=' * 50}\n\nStatus: {status}\nCreated: 2020-01-01"
    return f"{header}\n\nDescription:\n{'-' * 50}\n{description}\n"


@pytest.fixture
def tasks(tmp_path):
    read = tool("task_view", {"id": TEXT}, read_only=True, required=["id"])
    write = tool("task_edit", dict.fromkeys(("id", "description", "status"), TEXT), required=["id"])
    return Upstream(tmp_path / "server", read, write)


def test_setup_promises_neither_recovery_nor_undo(desk, tasks):
    for options in ((), ("--undo", "task_edit")):
        _, edit = desk.wrap("tasks", "--yes", *options, command=tasks.command).document["tools"]
        assert edit["uncertain"] == ["recovery", "undo"]
    shown = " ".join(desk.remit("wrap", "tasks", "--yes", as_json=False).stdout.split())
    assert ("diff, recovery" in shown, "can recover or undo task_edit only if" in shown) == (False, True)


async def test_only_a_value_that_came_back_otherwise_is_said_to_have_another_form(desk, tasks):
    await desk.wrapped("tasks", command=tasks.command)
    tasks.answer_with(report("Boil the plums."))
    tasks.answer_after("task_edit", report("Stir the plums.", "✔ Done"))
    async with serving(desk) as agent:
        waiting = await agent.propose(
            "tasks_task_edit", {"id": "TASK-1", "description": "Stir the plums.", "status": "Done"}
        )
        page, removed = await page_of(desk, waiting)
        assert ("Boil the plums." in removed, "another form" in page, "text for people" in page) == (True, False, True)
        done = await approved(agent, waiting)
        assert "`description` as sent" in str(done)
        assert "shows `status` in another form" in str(done)
        assert (await undo(agent, done))["code"] == "not_undoable"
