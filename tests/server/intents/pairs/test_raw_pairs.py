"""A pair with `raw = true` shows and guards its read's response as it is."""

from dataclasses import replace

import pytest

from execution.core.calls.deleted_copies import unpack_copy
from server.configuration.loader import ConfigError
from server.intents.pairs.guard import self_changing, whole_values
from server.intents.pairs.raw_responses import whole_response
from server.intents.pairs.responses import NotShown, ReadFailed, find_object
from server.intents.pairs.state import ObjectState
from server.intents.pairs.terms import Terms
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, plan, serving, undo
from tests.support.wrapping.office import TASKS, terminal_page
from tests.support.wrapping.office import office as office
from tests.support.wrapping.office import raw_office as raw_office
from tests.support.wrapping.paired_calls import call_with, response


def write(path, content):
    return "office_write_note", {"path": path, "content": content}


async def saved_copy(desk, status):
    facts = (await desk.asks("approve", status["command_id"], "--show")).document["subject"]["facts"]
    return unpack_copy(each["data"] for each in facts.values())


@pytest.mark.slow
async def test_the_whole_response_is_guarded_except_for_request_ids(desk, raw_office):
    raw_office.set(served=1)
    async with serving(desk) as agent:
        first = await agent.propose("office_set_task_status", {"id": "1", "status": "done"})
        second = await agent.propose("office_set_task_status", {"id": "2", "status": "done"})
        page = await terminal_page(desk, first)
        for text in ("response of `get_task`", "master", "not guard `ray`", "point of no return"):
            assert text in page, page
        ended = await approved(agent, first)
        assert (ended["state"], ended["verified"]) == ("SUCCESS", False)
        assert "`data.status` had changed" in ended["say_to_user"]
        assert "command_id" not in await undo(agent, ended)

        raw_office.set(tag="copy")
        assert (await approved(agent, second))["error_code"] == "current_value_changed"
    assert raw_office.state()["lists"]["copy"] == TASKS


@pytest.mark.slow
async def test_a_creation_runs_only_while_the_read_finds_nothing(desk, raw_office):
    async with serving(desk) as agent:
        taken = await agent.propose(*write("taken.md", "Mine"))
        first = await agent.propose(*write("new.md", "First"))
        second = await agent.propose(*write("new.md", "Second"))
        page = await terminal_page(desk, taken)
        assert ("`read_note` finds nothing" in page, "overwritten" in page) == (True, False)
        raw_office.set(notes={"taken.md": {"content": "Theirs"}})

        assert (await approved(agent, first))["state"] == "SUCCESS"
        returned = await approved(agent, second)
        assert (returned["state"], "First" in await terminal_page(desk, returned)) == ("AWAITING_APPROVAL", True)
        assert (await approved(agent, taken))["error_code"] == "current_value_changed"
    assert [note["content"] for note in raw_office.state()["notes"].values()] == ["Theirs", "First"]


@pytest.mark.slow
async def test_a_plan_creates_an_object_and_then_changes_it(desk, raw_office):
    raw_office.set(served=1)
    writes = [write("new.md", "First"), write("new.md", "Second"), write("jam.md", "Plums"), write("jam.md", "Figs")]
    calls = [{"tool": f"propose_{tool}", "arguments": arguments} for tool, arguments in writes]
    async with serving(desk) as agent:
        waiting = await agent.settled(await agent.send("propose_plan", {"title": "Notes", "calls": calls}))
        assert "response of `read_note`" in await terminal_page(desk, waiting)
        assert (await approved(agent, waiting))["state"] == "SUCCESS"
    assert [note["content"] for note in raw_office.state()["notes"].values()] == ["Figs", "Old", "Second"]


@pytest.mark.slow
async def test_a_deletion_is_saved_and_survives_a_lost_response(desk, raw_office):
    async with serving(desk) as agent:
        waiting = await agent.propose("office_remove_task", {"id": "1"})
        assert (await saved_copy(desk, waiting))["data"] == TASKS["1"]
        raw_office.set(exits_after_write=True)
        ended = await approved(agent, waiting)
        assert (ended["state"], "`get_task` found nothing" in ended["say_to_user"]) == ("SUCCESS", True)

        raw_office.set(lists={"master": TASKS}, exits_after_write=False)
        assert (await agent.propose("office_remove_task", {"id": "1"}))["state"] == "AWAITING_APPROVAL"


@pytest.mark.slow
async def test_what_the_page_omits_of_a_long_response_is_guarded_and_can_be_downloaded(desk, raw_office):
    paragraphs = [f"Paragraph {number}. {'Words ' * 30}" for number in range(1_000)]
    raw_office.set(paragraphs=paragraphs)
    async with serving(desk) as agent:
        waiting = await agent.propose("office_replace_paragraph", {"filename": "a", "which": 500, "wording": "New"})
        page = await terminal_page(desk, waiting)
        assert ("further lines" in page, "removed" in page) == (True, False)
        assert await saved_copy(desk, waiting) == "\n".join(paragraphs)
        paragraphs[500] = "Theirs"
        raw_office.set(paragraphs=paragraphs)
        assert (await approved(agent, waiting))["error_code"] == "current_value_changed"


@pytest.mark.parametrize(
    "value", ["", {}, [], "null", {"data": {"id": 9}}, "My keys were not found", "Cannot attend:\nAnn"]
)
def test_any_response_is_taken_as_it_is(value):
    assert whole_response(call_with({}, raw=True), response(value)).item == value


def test_no_block_of_a_response_is_left_out():
    assert whole_response(call_with({}, raw=True), response({"id": 2}, resource="Text")).item == [{"id": 2}, "Text"]


def test_a_missing_object_is_told_from_an_error_whatever_its_name():
    call = call_with({"id": "session.md"}, raw=True)
    assert whole_response(call, response("Document session.md does not exist")).item is None
    with pytest.raises(ReadFailed):
        whole_response(call, response("Error: session not found"))


def test_none_found_means_absence_only_for_what_the_read_gets():
    call = call_with({}, raw=True, read="get_task")
    assert whole_response(call, response("Error: No tasks found for ID(s): 2")).item is None
    with pytest.raises(ReadFailed):
        whole_response(call, response("Error: No project found"))


def test_only_tokens_count_as_changing_by_themselves():
    pair = call_with({}, raw=True).pair
    texts = ("State: pending\nRay: x7Yq", "State: blocked\nRay: k2Pz")
    first, second = (whole_values(pair, text, Terms()) for text in texts)
    assert list(self_changing(first, second, with_tokens=True)) == ["Ray"]


def test_a_number_that_only_looks_like_bookkeeping_is_guarded():
    call = replace(call_with({"retryCount": 5}, raw=True), terms=Terms(is_whole=True))
    state = ObjectState(call, {"data": {"retry_count": 3, "comment_count": 1, "view_count": 8}})
    assert state.guarded == {"data.retry_count": 3, "data.comment_count": 1}


@pytest.mark.parametrize("keys", [{"item": "body"}, {"action": "count"}])
def test_a_raw_pair_takes_no_key_that_looks_for_an_object(keys):
    with pytest.raises(ConfigError, match="raw"):
        call_with({}, raw=True, **keys)


@pytest.mark.parametrize("shown_id", [1, "2"])
def test_a_part_with_a_compound_address_is_not_another_object(shown_id):
    call = call_with({"id": "2.1"}, part=True)
    assert find_object(call, response({"data": {"id": shown_id, "title": "Draft"}})).item["title"] == "Draft"
    with pytest.raises(NotShown):
        find_object(call, response({"data": {"id": 3, "title": "Other"}}))


@pytest.mark.slow
async def test_agents_learn_nothing_from_a_read_that_is_off_for_them(desk, raw_office):
    desk.edit("office", "read_note", mode="off", previews_only=True)
    guessed = {"read": "read_note", "action": "update", "arguments": {"path": "${args.oldPath}"}}
    desk.edit("office", "move_note", pair=guessed)
    note = {"title": "Private title", "Private key": "Private value"}
    raw_office.set(notes=dict.fromkeys("abc", note))
    async with serving(desk) as agent:
        waiting = await agent.propose(*write("a", "New"))
        assert "Private value" in await terminal_page(desk, waiting)
        raw_office.set(notes=dict.fromkeys("abc", note | {"Private key": "Private edit"}))
        statuses = [
            await agent.propose("office_move_note", {"oldPath": "a", "newPath": "d"}),
            await approved(agent, waiting),
            await agent.run(*write("b", "New")),
            await plan(agent, "Notes", [write("c", "New"), write("c", "Newer")]),
        ]
        assert [each["state"] for each in statuses] == ["AWAITING_APPROVAL", "FAILED", "SUCCESS", "SUCCESS"]
        for status in statuses:
            query = {"command_id": status["command_id"], "detail": "detailed"}
            assert "Private" not in str([waiting, status, await agent.send("query_command_status", query)])
