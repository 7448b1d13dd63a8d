"""What pages and statuses say about calls whose pair can only show the object."""

import pytest

from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.console import operating
from tests.server.setup.wrapping.profiled import approved, serving
from tests.support.wrapping.office import office as office
from tests.support.wrapping.office import raw_office as raw_office
from tests.support.wrapping.office import terminal_page

pytestmark = pytest.mark.slow
FIRST = {"filename": "a.docx", "which": 0}


async def propose_edits_and_deletion(agent, wordings="AB"):
    edits = [{"tool": "propose_office_replace_paragraph", "arguments": FIRST | {"wording": each}} for each in wordings]
    calls = [*edits, {"tool": "propose_office_delete_paragraph", "arguments": FIRST}]
    return await agent.settled(await agent.send("propose_plan", {"title": "Tidy", "calls": calls}))


async def terminal_status(desk, status):
    shown = await desk.asks("status", status["command_id"], as_json=False)
    return " ".join(shown.stdout.split())


async def test_a_plan_counts_each_tool_and_shows_no_internal_label(desk, raw_office):
    async with serving(desk) as agent:
        page = await terminal_page(desk, await propose_edits_and_deletion(agent, "ABCDEFGHI"))  # eight are listed
    assert ("9 calls of office_replace_paragraph" in page, "(name)" in page, "`value`" in page) == (True, False, False)
    assert "| Delete paragraph: a.docx" in page


async def test_a_plan_says_that_an_edit_has_stopped_it(desk, raw_office):
    async with serving(desk) as agent:
        waiting = await propose_edits_and_deletion(agent)
        raw_office.set(paragraphs=["Theirs"])
        ended = await approved(agent, waiting)
    assert "no longer as the approver saw it" in ended["say_to_user"]
    assert raw_office.state()["paragraphs"] == ["Theirs"]


async def test_an_error_in_the_wrapper_of_the_python_sdk_is_no_success(desk, raw_office):
    results = [{"error": "No such paragraph"}, '{"success": false}', {"error": None, "message": "Saved"}]
    states = []
    async with serving(desk) as agent:
        for number, result in enumerate(results):
            raw_office.set(wrapped_result=result)
            ended = await agent.run("office_replace_paragraph", FIRST | {"wording": f"Text {number}"})
            states.append(ended["state"])
            if ended["state"] != "SUCCESS":  # the error explains why the read saw no difference
                assert "--pair" not in await terminal_status(desk, ended)
    assert states == ["TOOL_ERROR", "TOOL_ERROR", "SUCCESS"]


async def test_the_page_admits_that_the_read_may_not_show_the_change(desk, raw_office):
    async with serving(desk) as agent:
        page = await terminal_page(desk, await agent.propose("office_delete_paragraph", FIRST))
    assert "may not show what the call changes" in page
    assert ("+++ proposed" in page, "Changes to the current value" in page) == (False, False)


async def test_a_read_that_saw_no_difference_may_be_the_wrong_one(desk, raw_office):
    command = "remit wrap office --pair replace_paragraph=READ"
    async with serving(desk) as agent, operating(desk) as operator:
        for wording, has_advice in (("P0", True), ("New", False)):
            ended = await agent.run("office_replace_paragraph", FIRST | {"wording": wording})
            assert (command in await terminal_status(desk, ended)) == has_advice
            assert (command in (await operator.command(ended)).text) == has_advice


async def test_a_read_that_has_the_written_field_is_not_doubted(desk, office):
    async with serving(desk) as agent:
        ended = await agent.run("office_set_task_status", {"id": "1", "status": "pending"})
    status = await terminal_status(desk, ended)
    assert (ended["state"], "saw no difference" in status, "--pair" in status) == ("SUCCESS", True, False)


async def test_a_value_in_the_observed_diff_is_not_called_unreadable(desk, office):
    async with serving(desk) as agent:
        status = await terminal_status(desk, await agent.run("office_replace_paragraph", FIRST | {"wording": "New"}))
    assert ("+New" in status, "could not read back" in status) == (True, False)


@pytest.mark.parametrize("is_plan", [False, True])
async def test_a_page_that_was_signed_in_other_words_still_runs(desk, office, monkeypatch, is_plan):
    async with serving(desk) as agent:
        with monkeypatch.context() as earlier:
            earlier.setattr("execution.intents.previews.compare._SEE_ARGUMENTS", "… Earlier words.")
            earlier.setattr("server.intents.pairs.wording._changed_by_earlier_calls", lambda *_: "`(name)`, `value`")
            proposal = propose_edits_and_deletion(agent) if is_plan else agent.propose("office_delete_paragraph", FIRST)
            waiting = await proposal
        assert "Earlier words" in await terminal_page(desk, waiting)
        assert (await approved(agent, waiting))["state"] == "SUCCESS"
    assert office.state()["paragraphs"][0] == "P1"
