"""Objects whose fields no schema lists: free-form records, and reports that are written for people."""

import pytest

from server.intents.pairs.inverse import PairInverse
from server.intents.pairs.planned import EarlierCalls
from server.intents.pairs.responses import find_object
from server.intents.pairs.restore import plan_restore
from server.intents.pairs.wording import notes
from tests.support.wrapping.paired_calls import call_with, response, saved

RECORD = {"title": "Jam", "text": "Old", "jar_count": 4}
HEADER = "Issue 2 - Login fails\n\nState: * open\nSeen: 2 hours ago\nLabels: bug, ui\n\n"
SECTIONS = f"{HEADER}Description:\n{'-' * 20}\nOne\n\nState: two\n\nNotes:\n{'-' * 20}\nNone yet\n"


@pytest.mark.parametrize(
    ("method", "schema", "replaced"),
    [
        ("PUT", {"type": "object"}, RECORD),
        ("PUT", {"properties": {"title": {}}, "additionalProperties": {}}, RECORD),
        ("PUT", {"properties": {"title": {}, "text": {}}}, {"title": "Jam", "text": "Old"}),
        ("PATCH", {"type": "object"}, {"title": "Jam"}),
    ],
)
def test_a_put_replaces_the_omitted_fields_inside_a_wrapper(method, schema, replaced):
    schemas = {"body": {"properties": {"data": schema}}}
    call = call_with({"body": {"data": {"title": "New"}}}, schemas, method + " /issues/${args.id}")
    state = saved(call, {"id": 2, "last_modified": 17, **RECORD})
    assert state.before == state.guarded == plan_restore(state).arguments["body"]["data"] == replaced


@pytest.mark.parametrize(
    ("text", "replaced"),
    [
        (f"{HEADER}Note: one\n\nTwo", {"content": "Note: one\n\nTwo"}),
        (SECTIONS, {"description": "One\n\nState: two", "state": "* open", "labels": "bug, ui"}),
    ],
)
def test_a_report_is_named_shown_and_guarded_but_never_written_back(text, replaced):
    call = call_with(dict.fromkeys(replaced, "New"))
    found = find_object(call, response(text))
    state = saved(call, found.item)
    assert found.name == "2 “Login fails”"
    assert state.before == state.guarded == replaced
    assert "text for people" in PairInverse(call.tool, call.tool.declaration).outlook(state).note


@pytest.mark.parametrize(
    ("text", "sent"),
    [
        ("Issue 21 - Other\nState: open\nKind: bug\n\nOld", "New"),
        ("Issue 2 - Login fails\nState: open\nContent: One\n\nTwo", "New"),
        ("Issue 2 - Login fails\nState: open\nContent: One\nTwo", "New"),
        (f"{HEADER}Old", f"{HEADER}New"),
    ],
)
def test_a_part_of_a_value_is_not_taken_for_all_of_it(text, sent):
    assert saved(call_with({"content": sent}), text).before in ({"value": text}, {"content": text})


@pytest.mark.parametrize(
    ("item", "is_guess"), [("Here is issue 2:\n\nOld", True), (f"{HEADER}Old", False), ({"content": "Old"}, False)]
)
def test_the_page_says_when_it_takes_a_whole_response_for_the_text(item, is_guess):
    state = saved(call_with({"content": "New"}, required=["content"]), item)
    assert ("whole response" in "".join(notes(state, EarlierCalls(state.before)))) == is_guess
