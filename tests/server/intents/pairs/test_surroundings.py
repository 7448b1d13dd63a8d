"""A value beside the object, such as the current task list, can say which object an address leads to."""

import json

import pytest

from server.intents.pairs.responses import find_object
from server.intents.pairs.state import ObjectState
from server.intents.pairs.surroundings import location_labels
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, plan, serving, undo
from tests.support.wrapping.office import TASKS, terminal_page
from tests.support.wrapping.office import office as office
from tests.support.wrapping.paired_calls import call_with, response


def finish(number):
    return "office_set_task_status", {"id": number, "status": "done"}


@pytest.mark.slow
async def test_a_switch_to_a_copy_of_the_list_stops_a_write_and_an_undo(desk, office):
    async with serving(desk) as agent:
        waiting = await agent.propose(*finish("1"))
        shown = await terminal_page(desk, waiting)
        office.set(tag="copy")
        ended = await approved(agent, waiting)
        assert office.state()["lists"] == {"master": TASKS, "copy": TASKS}
        assert (ended["error_code"], "`tag`" in json.dumps(ended)) == ("current_value_changed", True)
        assert '`tag` is "master"' in shown

        done = await agent.run(*finish("2"))
        finished = office.state()["lists"]["copy"]
        office.set(tag="master", lists={"master": finished, "copy": finished})
        assert "changed_since" in json.dumps(await undo(agent, done))
    assert office.state()["lists"]["master"]["2"]["status"] == "done"


@pytest.mark.slow
async def test_a_switch_after_the_last_read_is_not_verified_and_stops_the_plan(desk, office):
    async with serving(desk) as agent:
        office.set(before_write={"tag": "copy"})
        assert (await agent.run(*finish("1")))["verified"] is False

        office.set(before_write={"tag": "master"})
        await plan(agent, "Tidy", [finish("2"), ("office_remove_task", {"id": "2"})])
    assert "2" in office.state()["lists"]["master"]


@pytest.mark.slow
async def test_a_request_id_a_time_and_a_counter_stop_nothing(desk, office):
    office.set(served=1)
    async with serving(desk) as agent:
        waiting = await agent.propose(*finish("1"))
        office.set(served=2)
        done = await approved(agent, waiting)
        assert (done["verified"], (await undo(agent, done))["verified"]) == (True, True)

        assert (await agent.run("office_remove_task", {"id": "2"}))["verified"]


def guarded_labels(document, **pair):
    call = call_with({"status": "done"}, {"sprint": {}}, **pair)
    found = find_object(call, response(document))
    return location_labels(ObjectState(call, found.item, beside=found.beside))


@pytest.mark.parametrize(
    ("beside", "labels"),
    [
        ({"vorlak": "2027-q1", "board": "Team board"}, ["board", "vorlak"]),
        ({"listId": 7, "sprint": 3, "served": 7}, ["listId", "sprint"]),
        ({"meta": {"branch": "main", "request_id": "a"}}, ["meta.branch"]),
        ({"project": {"id": 7, "name": "Shop", "mood": "busy"}}, ["project.id"]),
        ({"a": "12 ms", "b": "41/100", "c": "2027-01-02", "d": "Sat 07:46 GMT", "e": "2 minutes ago"}, []),
        ({"message": "Found it", "etag": "x", "sum": "ab" * 20, "next_cursor": "x", "now_in": "pending"}, []),
        ({"hint": "Two of the five tasks are still open", "remarks": ["Mine"]}, []),
    ],
)
def test_only_what_may_name_a_location_is_guarded(beside, labels):
    assert guarded_labels({"data": TASKS["2"], **beside}) == labels


@pytest.mark.parametrize(
    ("data", "pair", "labels"),
    [
        ({"tasks": list(TASKS.values())}, {"arguments": {}, "find": {"id": "${args.id}"}}, ["tag"]),
        (TASKS["2"], {"item": "body.data"}, ["tag"]),
        (TASKS["2"], {"ignore": ["tag"]}, []),
    ],
)
def test_the_location_is_found_with_any_pair_that_does_not_ignore_it(data, pair, labels):
    assert guarded_labels({"data": data, "tag": "master"}, **pair) == labels
