"""Responses and values that no rule of Remit names. They are compared as they are."""

import time
from dataclasses import replace
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from execution.core.calls.read_back import LOST_VALUES, MERGED, NOTICE
from server.intents.pairs import wording
from server.intents.pairs.guard import value_digest
from server.intents.pairs.planned import EarlierCalls
from server.intents.pairs.read_back import ReadBack
from server.intents.pairs.responses import NotShown, find_object
from server.intents.pairs.restore import plan_restore
from server.intents.pairs.state import ROUND_TRIP, ObjectState
from server.intents.pairs.terms import Terms
from server.intents.wrapped.undeclared import split_undeclared
from tests.support.wrapping.paired_calls import call_with, response, saved

EVENTS = [{"uid": "a1", "summary": "Lunch"}, {"uid": "b2", "summary": "Review"}]
FIND = {"arguments": {}, "find": {"event_uid": "${args.id}"}}


def read_back(sent, before, after):
    call = call_with(sent)
    readings = (ObjectState(call, {"id": 2, **each}).readings() for each in (before, after))
    return ReadBack(call, *readings).differences(SimpleNamespace(settings=None))


@pytest.mark.parametrize(
    ("sent", "before", "edited"),
    [
        ({"number": 1500}, {"id": "a", "type": "number", "number": 1200}, {"number": 1300}),
        (
            {"email": "c@example.com"},
            {"id": "a", "type": "email", "email": "a@example.com"},
            {"email": "b@example.com"},
        ),
        (8, {"id": "a", "amount": 3}, {"amount": 5}),
        (8, {"value": 3, "name": "Points"}, {"value": 5}),
    ],
)
def test_a_written_field_is_guarded_with_what_it_contains(sent, before, edited):
    call = call_with({"cost": sent})
    assert saved(call, {"cost": before}).guarded != saved(call, {"cost": before | edited}).guarded


def test_a_wrapped_value_is_shown_and_put_back_bare():
    state = saved(call_with({"points": 8}), {"points": {"value": 3}})
    assert (state.before, plan_restore(state).arguments["points"]) == ({"points": 3}, 3)


def test_members_that_a_server_keeps_are_announced_and_not_verified():
    before = {"data": {"a": 1, "b": 2}}
    state = saved(call_with({"data": {"a": 5}}), before)
    assert "may remove 1 member" in "".join(wording.cautions(state, EarlierCalls(state.before)))
    assert list(read_back({"data": {"a": 5}}, before, {"data": {"a": 5, "b": 2}})) == [MERGED, NOTICE]
    assert read_back({"data": {"a": 5}}, before, {"data": {"a": 5}}) == {}


@pytest.mark.parametrize(
    ("sent", "other", "after", "is_loss"),
    [
        ({"room": "Room 2"}, ["ann@example.com"], [], True),
        ({"room": "Room 2"}, "Bring the slides", "", True),
        ({"room": "Room 2"}, {"agenda": "Budget"}, {}, True),
        ({"room": "Room 2"}, [{"id": 1, "body": "a"}], [{"id": 1, "body": "b"}], False),
        ({"room": ""}, "<p>Room 1</p>", "", False),
        ({"done": False}, "2027-01-01T10:00:00Z", None, False),
        ({"done": False}, "Won't Do", None, False),
        ({"done": False}, "Main hall", None, True),
        ({"done": False}, "Bring the slides for the talk", None, True),
    ],
)
def test_only_lost_data_costs_the_verification(sent, other, after, is_loss):
    before = {"room": "Room 1", "done": True, "other": other}
    found = read_back(sent, before, before | sent | {"other": after})
    assert (LOST_VALUES in found, NOTICE in found, "`other`" in "".join(found.values())) == (is_loss, is_loss, True)


@pytest.mark.parametrize(
    ("sent", "before", "after", "has_undo"),
    [
        ("2027-02-01", "20270105T000000Z", "20270201T000000Z", True),
        ("tomorrow", "20270105T000000Z", "20270102T000000Z", True),
        ("tomorrow", "20270105T000000Z", "20270105T000000Z", False),
        (3, None, None, False),
        ("a <b>", "Old", "a", False),
    ],
)
def test_an_undo_needs_a_field_that_showed_the_write_in_some_spelling(sent, before, after, has_undo):
    terms = Terms(digests=frozenset({value_digest("due", before)}))
    state = ObjectState(replace(call_with({"due": sent}), terms=terms), {"due": after})
    assert state.readings()[ROUND_TRIP].value is has_undo


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ({}, []),
        ({"is_directory": False}, []),
        ({"is_directory": True}, ["is_directory"]),
        ({"scope": "all"}, ["scope"]),
    ],
)
def test_an_unexplained_option_of_a_deletion_is_a_warning(options, named):
    state = ObjectState(call_with(options, action="delete"), {"id": 2, "title": "Clients"})
    assert [name for name in options if f"`{name}`" in "".join(wording.warnings(state))] == named
    deleted = ReadBack(state.call, state.readings(), ObjectState(state.call, None).readings())
    assert (NOTICE in deleted.differences(SimpleNamespace(settings=None))) == bool(named)


@pytest.mark.parametrize("where", [{"operation": "append"}, {"section": "## Open"}])
def test_content_that_goes_into_a_text_does_not_replace_it(where):
    call = call_with({"content": "Call Cy", **where}, required=["content", "operation"])
    state = ObjectState(call, {"id": 2, "content": "## Open\nCall Ann"})
    assert (state.is_part, state.needs_whole_guard) == (True, True)


def test_a_time_of_recent_activity_is_not_guarded():
    def guarded(age_s):
        polled = datetime.fromtimestamp(int(now - age_s) + 0.5, UTC).isoformat()
        terms = Terms(is_whole=True, accepted_at_ms=int(now * 1000))
        return ObjectState(replace(call_with({}, action="delete"), terms=terms), {"id": 2, "pinged": polled}).guarded

    now = time.time()
    assert guarded(9) == guarded(1) != guarded(-3600) != guarded(-7200)


def test_an_envelope_may_have_any_other_members():
    ruleset = {"id": "2f2feab2026849078ba485f918791bdc", "rules": [{"action": "redirect"}]}
    call = call_with(
        {"zone_id": "023e105f4ecef8ad9ca31a8372d0c353", "body": {"rules": []}},
        request="PUT /zones/${args.zone_id}/entrypoint",
        arguments={"zone_id": "${args.zone_id}"},
    )
    assert find_object(call, response({"result": ruleset, "success": True, "messages": ["Hi"]})).item == ruleset


@pytest.mark.parametrize(
    "given",
    [
        replace(response("Error executing tool describe_sheet: Sheet 'Old' not found"), is_error=True),
        response({"result": "Error: Sheet 'Old' not found.\nTip: list them."}),
        response({"result": {"title": None, "error": "NOT_FOUND", "message": "Sheet not found: Old"}}),
        response('\n# Sheet Not Found in main: "Old"\n\nTry another name.'),
    ],
)
def test_absence_is_recognized_inside_what_a_framework_adds(given):
    assert find_object(call_with({"id": "Old"}, action="delete"), given).item is None


@pytest.mark.parametrize("listed", [EVENTS, {"agenda": {"events": EVENTS}, "has_more": True}])
def test_an_object_is_found_in_a_list(listed):
    found = find_object(call_with({"id": "b2", "summary": "New"}, **FIND), response(listed))
    assert (found.item, found.name) == (EVENTS[1], "b2 “Review”")


@pytest.mark.parametrize(
    ("listed", "earlier_length", "is_absent"),
    [
        (EVENTS, 3, True),
        ({"events": EVENTS, "total": 2, "limit": 50}, 2, True),
        (EVENTS, 2, False),
        ({"events": EVENTS, "total": 9, "limit": 2}, 3, False),
        ({"events": EVENTS, "next_cursor": "x"}, 3, False),
    ],
)
def test_only_a_complete_list_proves_absence(listed, earlier_length, is_absent):
    call = replace(call_with({"id": "c3"}, action="delete", **FIND), terms=Terms(list_length=earlier_length))
    if is_absent:
        assert find_object(call, response(listed)).item is None
    else:
        with pytest.raises(NotShown, match="incomplete"):
            find_object(call, response(listed))


def test_an_object_inside_a_file_is_not_named_by_the_file():
    address = {"path": "${args.path}", "sheet": "${args.sheet}"}
    call = call_with({"path": "budget.xlsx", "sheet": "Costs"}, noun="sheet", arguments=address)
    assert find_object(call, response({"used_range": "A1:B3"})).name == "Costs"


@pytest.mark.parametrize(("name", "is_guarded"), [("ref", True), ("etag", False), ("requestId", False)])
def test_a_uuid_under_an_unknown_name_tells_two_objects_apart(name, is_guarded):
    def guarded(digit):
        call = call_with({"text": "New"})
        found = find_object(call, response({"id": 2, "text": "Old", name: f"{digit * 8}-0000-4000-8000-{'0' * 12}"}))
        return ObjectState(call, found.item, ids=found.ids).guarded

    assert (guarded("a") != guarded("b")) == is_guarded


RECORD = {"data": {"id": 2, "price": 12}, "permissions": {"read": ["ann"]}, "links_in": 3}
BODY = {"data": {"type": "object", "additionalProperties": {}}, "permissions": {"type": "object"}}


def on_record(method, body):
    schemas = {"body": {"type": "object", "properties": BODY}}
    call = call_with({"body": body}, schemas, request=f"{method} /records/${{args.id}}")
    return ObjectState(call, find_object(call, response(RECORD)).item)


def test_what_a_response_has_beside_the_object_is_shown_and_guarded_if_the_tool_writes_it():
    state = on_record("PATCH", {"permissions": {"read": ["ben"]}})
    assert (state.before, state.unread) == ({"permissions": {"read": ["ann"]}}, {})
    assert state.guarded["permissions"] == {"read": ["ann"]}
    assert "links_in" not in state.item


def test_an_undo_puts_such_a_member_back_beside_the_object():
    restored = plan_restore(on_record("PUT", {"data": {"price": 15}})).arguments["body"]
    assert restored == {"data": {"price": 12}, "permissions": {"read": ["ann"]}}


def test_a_write_to_a_part_guards_all_that_the_response_has_beside_the_object():
    call = call_with({"text": "New"}, part=True)
    found = find_object(call, response({"issue": {"id": 2, "title": "Slow"}, "remarks": ["Mine"], "took": 3}))
    assert found.item == {"id": 2, "title": "Slow", "remarks": ["Mine"]}


def test_a_list_that_is_a_text_is_not_said_to_lack_the_object():
    with pytest.raises(NotShown, match="is a text"):
        find_object(call_with({"id": "b2"}, **FIND), response("Events:\n- a1: Lunch\n- b2: Review"))


def test_an_empty_schema_for_further_members_declares_them():
    schema = {"properties": {"data": {"properties": {"ttl": {}}, "additionalProperties": {}}}}
    assert split_undeclared(schema, {"data": {"title": "Goods"}, "other": 1})[1] == ["other"]
