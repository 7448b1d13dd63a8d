"""Finding an object in the responses of servers that declare no output schema, and matching a write with it."""

import json

import pytest

from server.configuration.loader import ConfigError
from server.intents.pairs.inverse import PairInverse
from server.intents.pairs.responses import NotShown, find_object
from server.intents.pairs.restore import plan_restore
from tests.support.wrapping.paired_calls import call_with, response, saved

ISSUE = {"id": 2, "title": "Login fails", "text": "Old"}
TEXT = json.dumps(ISSUE)
BUG = {"id": 1, "name": "bug"}
DOCS = {"id": 3, "name": "docs"}


@pytest.mark.parametrize(
    "given",
    [
        response(ISSUE),
        response({"ok": True, "data": {"issue": ISSUE}}),
        response({"Result": ISSUE}),
        response({"result": TEXT}),
        response({"issue": ISSUE, "comments": []}),
        response({"results": [ISSUE | {"id": 1}, ISSUE], "total": 2}),
        response(f"Issue details:\n```json\n{TEXT}\n```"),
        response("Downloaded", resource=TEXT),
    ],
)
def test_the_object_is_found_in_its_envelope(given):
    found = find_object(call_with({"text": "New"}), given)
    assert (found.item, found.name) == (ISSUE, "2 “Login fails”")


@pytest.mark.parametrize(
    "value",
    [
        ISSUE | {"id": 7},
        [ISSUE | {"id": 7}],
        {"error": "denied"},
        "Failed to get it",
        "Error: session not found",
        "null",
    ],
)
def test_an_error_or_another_object_is_not_believed(value):
    with pytest.raises(NotShown):
        find_object(call_with({"text": "New"}), response(value))


@pytest.mark.parametrize(
    ("sent", "before", "after", "restored"),
    [
        ({"labels": [3]}, {"labels": [BUG]}, {"labels": [DOCS]}, {"labels": [1]}),
        ({"labels": ["docs", "bug"]}, {"labels": [BUG]}, {"labels": [BUG, DOCS]}, {"labels": ["bug"]}),
        ({"labels": "docs"}, {"labels": [BUG, DOCS]}, {"labels": [DOCS]}, {"labels": "bug,docs"}),
        ({"labelIds": []}, {"labels": [BUG]}, {"id": 2}, {"labelIds": [1]}),
        ({"labels": ["bug"]}, {"labels": None}, {"labels": [BUG]}, {"labels": []}),
        ({"milestone_id": 3}, {"milestone": BUG}, {"milestone": DOCS}, {"milestone_id": 1}),
        ({"goal": 4}, {"goal": {"id": 9001, "number": 3}}, {"goal": {"id": 9002, "number": 4}}, {"goal": 3}),
        ({"due_date": "2030-01-02"}, {"dueDate": None}, {"dueDate": "2030-01-02T00:00:00Z"}, {"due_date": None}),
        ({"color": "#00AABB"}, {"color": "ff0000"}, {"color": "00aabb"}, {"color": "ff0000"}),
        ({"done": True, "rank": 1}, {"done": False, "rank": 0}, {"done": True, "rank": 1}, {"done": False, "rank": 0}),
        ({"new_name": "b", "comment": "Hi"}, {"name": "a"}, {"name": "b"}, {"new_name": "a"}),
        ({"tags": ["docs"]}, [BUG], [DOCS], {"tags": ["bug"]}),
        (
            {"fields": '{"summary": "New", "priority": {"name": "docs"}}'},
            {"fields": {"summary": "Old", "priority": BUG}},
            {"fields": {"summary": "New", "priority": DOCS}},
            {"fields": '{"summary": "Old", "priority": {"name": "bug"}}'},
        ),
    ],
)
def test_values_are_recognized_and_put_back_in_the_form_of_the_write(sent, before, after, restored):
    call = call_with(sent)
    assert (saved(call, before).shows_write, saved(call, after).shows_write) == (False, True)
    assert plan_restore(saved(call, before)).arguments == {"id": 2, **restored}


@pytest.mark.parametrize(
    ("sent", "before", "keys"),
    [
        ({"text": "New"}, {"text": "sk-****1234"}, {}),
        ({"text": "New"}, {"text": "Long [truncated]"}, {}),
        ({"text": "New"}, {"text": {"type": "doc", "content": []}}, {}),
        ({"text": "New"}, {"text": "Old"}, {"converted": ["text"]}),
        ({"labels": [1]}, {"labels": ["docs"]}, {}),
        ({"id": "Run-book", "title": "Manual"}, {"title": "Run book"}, {}),
        ({"rank": 1}, {"rank": None}, {"schemas": {"rank": {"type": "integer"}}}),
    ],
)
def test_a_value_that_cannot_be_written_back_gives_no_undo(sent, before, keys):
    call = call_with(sent, confirmed=True, **keys)
    outlook = PairInverse(call.tool, call.tool.declaration).outlook(saved(call, before))
    assert (outlook.kind, "A person can" in outlook.note) == ("final", False)


def test_a_put_guards_and_restores_the_fields_that_it_omits():
    schemas = {"body": {"properties": {"title": {}, "text": {}}}}
    state = saved(call_with({"body": {"title": "New"}}, schemas, "PUT /issues/${args.id}"), ISSUE)
    assert state.guarded == plan_restore(state).arguments["body"] == {"title": "Login fails", "text": "Old"}


def test_a_bare_value_stays_text_even_if_it_is_json():
    call = call_with({"value": "New"}, fields={"value": "@"})
    state = saved(call, find_object(call, response('{"a":  1}')).item)
    assert plan_restore(state).arguments["value"] == '{"a":  1}'


def test_a_condition_chooses_the_calls_that_are_paired():
    assert call_with({"method": "create"}, when="args.method == 'update'") is None


@pytest.mark.parametrize("keys", [{"action": "edit"}, {"fields": {"txet": "text"}}, {"when": "args.no"}, {"nuon": ""}])
def test_a_mistake_names_its_key(keys):
    with pytest.raises(ConfigError, match=f"tools.edit.pair.{next(iter(keys))}"):
        call_with({"text": "New"}, **keys)
