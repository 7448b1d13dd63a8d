"""People see the diff between the readings around a paired write. It is kept like a saved value."""

import json

import pytest

from server.jobs.journal.saved_values import SAVED_MS, expire_saved_values
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.console import diff_of, operating
from tests.server.setup.wrapping.profiled import plan, serving, undo
from tests.support.wrapping.office import office as office
from tests.support.wrapping.office import raw_office as raw_office

pytestmark = pytest.mark.slow
DELETE_FIRST = "office_delete_paragraph", {"filename": "a.docx", "which": 0}


async def changed_lines(desk, status):
    observed = (await desk.asks("status", status["command_id"])).document.get("observed", [])
    return [" ".join(line.split()) for each in observed for line in each["diff"] if line[0] in "+-"]


async def test_people_see_the_masked_diff_until_it_is_erased_or_expires(desk, raw_office):
    token = "ghp_" + "a1B2c3D4e5F6" * 3
    raw_office.set(paragraphs=["<b>Private</b>", f"Key {token}", "End"])
    async with serving(desk) as agent, operating(desk) as operator:
        first = await agent.run(*DELETE_FIRST)
        second = await agent.run("office_replace_paragraph", {"filename": "a.docx", "which": 1, "wording": "Fin"})
        page = await operator.command(first)
        assert "-<b>Private</b>" in diff_of(page)
        assert "Download the content from before the call" in page.text
        terminal = (await desk.asks("status", first["command_id"], as_json=False)).stdout
        assert ("| -<b>Private</b>" in terminal, "Key" in terminal, token in terminal) == (True, True, False)
        status = await agent.send("query_command_status", {"command_id": first["command_id"], "detail": "detailed"})
        assert (status["state"], "Private" in json.dumps(status)) == ("SUCCESS", False)

        assert (await desk.asks("artifact", "erase", first["command_id"], "--reason", "asked", "--yes")).code == 0
        assert [await changed_lines(desk, each) for each in (first, second)] == [[], ["-End", "+Fin"]]
        await expire_saved_values(operator.at, operator.at.clock.now_ms() + SAVED_MS + 60_000)
        assert await changed_lines(desk, second) == []


async def test_an_update_its_undo_and_a_recovered_deletion_each_have_a_diff(desk, office):
    async with serving(desk) as agent:
        done = await agent.run("office_set_task_status", {"id": "1", "status": "done"})
        assert await changed_lines(desk, done) == ['- "status": "pending",', '+ "status": "done",']
        assert await changed_lines(desk, await undo(agent, done)) == ['- "status": "done",', '+ "status": "pending",']
        office.set(exits_after_write=True)
        assert '- "title": "Task 2"' in await changed_lines(desk, await agent.run("office_remove_task", {"id": "2"}))


async def test_a_plan_shows_each_call_and_equal_readings_prove_nothing(desk, raw_office):
    same_text = "office_replace_paragraph", {"filename": "a.docx", "which": 0, "wording": "P1"}
    async with serving(desk) as agent:
        done = await plan(agent, "Tidy", [DELETE_FIRST, same_text])
    terminal = (await desk.asks("status", done["command_id"], as_json=False)).stdout
    assert await changed_lines(desk, done) == ["-P0"]
    assert "no difference during call 2, which does not prove" in terminal
