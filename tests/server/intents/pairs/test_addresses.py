"""How a call's address finds its object and names it on the page."""

import pytest

from server.intents.pairs.raw_responses import whole_response
from server.intents.pairs.responses import NotShown, find_object
from server.intents.pairs.state import ObjectState
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import serving
from tests.support.wrapping.office import office as office
from tests.support.wrapping.paired_calls import call_with, response

SUBTASK = {"id": 1, "title": "Validate the card", "status": "pending"}


def status_change(address, shown):
    call = call_with({"id": address, "status": "done"})
    found = find_object(call, response({"data": shown, "tag": "master"}))
    return ObjectState(call, found.item, found.name, ids=found.ids)


@pytest.mark.parametrize("address", ["7.1", "1.1", "3/2/1"])
def test_a_child_that_shows_its_own_number_gets_a_diff(address):
    assert status_change(address, SUBTASK).after == {"status": "done"}


@pytest.mark.parametrize(
    ("address", "shown"),
    [("1.7", SUBTASK), ("7,1", SUBTASK), ("1.1", SUBTASK | {"title": "Parent", "steps": [SUBTASK]})],
    ids=["its parent", "one of two", "a parent with the same number"],
)
def test_a_number_of_the_address_can_belong_to_another_object(address, shown):
    with pytest.raises(NotShown, match="another object"):
        status_change(address, shown)


def test_a_member_of_a_list_is_not_taken_for_a_child():
    with pytest.raises(NotShown, match="another object"):
        find_object(call_with({"id": "7.1", "status": "done"}), response([SUBTASK, SUBTASK | {"id": 7}]))


def test_a_child_may_be_renumbered_so_its_name_is_guarded():
    sibling = SUBTASK | {"title": "Send the receipt"}

    assert status_change("7.1", SUBTASK).guarded_with_name != status_change("7.1", sibling).guarded_with_name


def test_a_position_is_named_with_its_document():
    arguments = {"filename": "${args.filename}", "paragraph_index": "${args.id}"}
    call = call_with({"filename": "offer.docx"}, raw=True, arguments=arguments)

    assert whole_response(call, response("Dear Ann")).name == "2 in offer.docx"


@pytest.mark.slow
async def test_a_note_without_a_title_is_named_by_its_long_path(desk, office):
    path = "Clients/Portugal/Acme.md"
    office.set(notes={path: {"content": "Call Ann about the lease"}})
    async with serving(desk) as agent:
        waiting = await agent.propose("office_write_note", {"path": path, "content": "Done"})

    assert f"Write note: {path}" in waiting["say_to_user"]
