"""A call that names a part of its object can reach another part once an earlier call has changed that object."""

import asyncio

import pytest

from server.intents.pairs import preview
from server.intents.pairs.state import ObjectState
from server.intents.pairs.watch import PairWatch
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, serving
from tests.support.wrapping.office import DOCUMENT_PAIR, terminal_page
from tests.support.wrapping.office import office as office
from tests.support.wrapping.paired_calls import call_with
from tests.support.wrapping.rules import add


def delete(position):
    return "office_delete_paragraph", {"filename": "a.docx", "which": position}


def reword(position):
    return "office_replace_paragraph", {"filename": "a.docx", "which": position, "wording": "New"}


REWRITE = "office_write_document", {"filename": "a.docx", "text": "P0\nP1\nP3\nP4\nP5\nP6"}


def document(office):
    return " ".join(office.state()["paragraphs"])


@pytest.mark.parametrize(
    ("earlier", "later", "result"),
    [(delete(2), delete(4), "P0 P1 P3 P4 P6"), (REWRITE, reword(4), "P0 P1 P3 P4 New P6")],
)
@pytest.mark.slow
async def test_a_person_sees_the_changed_object_before_a_part_of_it_is_written(desk, office, earlier, later, result):
    async with serving(desk) as agent:
        first = await agent.propose(*earlier)
        second = await agent.propose(*later)
        await approved(agent, first)
        returned = await approved(agent, second)
        assert (returned["state"], document(office)) == ("AWAITING_APPROVAL", "P0 P1 P3 P4 P5 P6")
        shown = await terminal_page(desk, returned)
        assert ("P2" in shown, "P3" in shown, f"{first['command_id']} then changed" in shown) == (False, True, True)

        assert (await approved(agent, returned))["state"] == "SUCCESS"
    assert document(office) == result


@pytest.mark.slow
async def test_a_colleagues_edit_after_the_new_preview_stops_the_call(desk, office):
    desk.edit("office", "delete_paragraph", pair=DOCUMENT_PAIR | {"action": "delete"})
    async with serving(desk) as agent:
        first = await agent.propose(*delete(2))
        second = await agent.propose(*delete(0))
        await approved(agent, first)
        returned = await approved(agent, second)
        assert returned["state"] == "AWAITING_APPROVAL"
        office.set(paragraphs=["Theirs"])
        ended = await approved(agent, returned)
    assert (ended["error_code"], document(office)) == ("current_value_changed", "Theirs")


@pytest.mark.slow
async def test_a_plan_runs_and_warns_where_positions_count_from(desk, office):
    calls = [{"tool": f"propose_{tool}", "arguments": arguments} for tool, arguments in (delete(2), delete(4))]
    async with serving(desk) as agent:
        waiting = await agent.settled(await agent.send("propose_plan", {"title": "Shorten", "calls": calls}))
        assert "Positions count from" in await terminal_page(desk, waiting)
        assert (await approved(agent, waiting))["state"] == "SUCCESS"
        assert "Positions count from" not in await terminal_page(desk, await agent.propose(*delete(0)))
    assert document(office) == "P0 P1 P3 P4 P6"


@pytest.mark.slow
async def test_under_a_rule_a_call_with_a_position_goes_to_a_person(desk, office, monkeypatch):
    for tool in ("delete_paragraph", "replace_paragraph"):
        assert (await add(desk, "--intent", f"office.{tool}", name=tool.partition("_")[0])).code == 0
    previewed = hold_writes_until_previews(monkeypatch, count=3)
    async with serving(desk, "--allow-rules") as agent:
        proposed = []
        for tool, arguments in (delete(2), reword(3), delete(4)):
            proposed.append(await agent.send(f"propose_{tool}", {"arguments": arguments, "wait_seconds": 0}))
        await previewed.wait()
        statuses = [await agent.settled(each) for each in proposed]
        assert [each["state"] for each in statuses] == ["SUCCESS", "AWAITING_APPROVAL", "AWAITING_APPROVAL"]
        assert "another part" in await terminal_page(desk, statuses[1])
        assert (await agent.propose(*reword(0)))["state"] == "SUCCESS"
    assert document(office) == "New P1 P3 P4 P5 P6"


def hold_writes_until_previews(monkeypatch, count):
    """Return an event that is set once that many calls have been previewed. No write is prepared before that."""
    previewed = asyncio.Event()
    previews = []
    first_preview = preview._first_preview
    read_state = PairWatch.read_state

    async def counted(*arguments):
        result = await first_preview(*arguments)
        previews.append(result)
        if len(previews) == count:
            previewed.set()
        return result

    async def held(watch, ctx, *, is_patient=False):
        if is_patient:
            await previewed.wait()
        return await read_state(watch, ctx, is_patient=is_patient)

    monkeypatch.setattr(preview, "_first_preview", counted)
    monkeypatch.setattr(PairWatch, "read_state", held)
    return previewed


@pytest.mark.slow
async def test_a_plain_update_still_follows_an_earlier_one(desk, office):
    async with serving(desk) as agent:
        first = await agent.propose("office_set_task_status", {"id": "1", "status": "review"})
        second = await agent.propose("office_set_task_status", {"id": "1", "status": "done"})
        assert [(await approved(agent, each))["verified"] for each in (first, second)] == [True, True]


@pytest.mark.parametrize(("other", "is_part"), [({"row": 3}, True), ({"cell": "B2"}, True), ({"comment": "Hi"}, False)])
def test_an_argument_beside_a_matched_field_may_select_a_part(other, is_part):
    call = call_with({"title": "New", **other}, required=["cell"])
    assert ObjectState(call, {"id": 2, "title": "Old"}).may_select_part == is_part


@pytest.mark.parametrize(
    ("values", "request_line", "deletes"),
    [({"how": "removeRow"}, None, True), ({"text": "remove"}, None, False), ({"body": {}}, "DELETE /rows", True)],
)
def test_a_deletion_is_also_recognized_by_its_method_or_a_choice(values, request_line, deletes):
    call = call_with(values, {"how": {"enum": ["addRow", "removeRow"]}}, request_line, part=True)
    assert call.deletes_something == deletes
