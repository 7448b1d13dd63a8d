"""An undo that repeats the write with earlier values neither destroys nor invents data."""

import json

import pytest

from execution.core.calls.shown_values import ON_REQUEST
from execution.store.approvals.dropped_writes import dropped_writes
from server.intents.pairs import inverse, wording
from server.intents.pairs.planned import EarlierCalls
from server.intents.pairs.responses import find_object
from server.intents.pairs.restore import plan_restore
from server.intents.pairs.undo_binding import PairedUndoBinding
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, serving, undo
from tests.support.wrapping.office import FRONT_MATTER, terminal_page
from tests.support.wrapping.office import office as office
from tests.support.wrapping.paired_calls import call_with, response, saved
from tests.support.wrapping.tracker import tracker as tracker
from tests.support.wrapping.tracker import update

KEEPS_FRONT_MATTER = "office_write_note", {"path": "jam.md", "content": "New", "frontmatter": FRONT_MATTER}


def has_undo(state):
    tool = state.call.tool
    return ON_REQUEST in inverse.PairInverse(tool, tool.declaration).outlook(state).note


def put_map(body):
    schemas = {"body": {"type": "object", "additionalProperties": {}}}
    return call_with({"body": body}, schemas, "PUT /indexes/${args.id}/settings/synonyms", noun="synonyms")


@pytest.mark.slow
async def test_no_undo_is_offered_without_the_earlier_value_of_all_content(desk, office):
    async with serving(desk) as agent:
        waiting = await agent.propose(*KEEPS_FRONT_MATTER)
        shown = await terminal_page(desk, waiting)
        refused = await undo(agent, await approved(agent, waiting))
        assert office.state()["notes"]["jam.md"] == {"fm": FRONT_MATTER, "content": "New"}
        assert (refused["code"], "`frontmatter`" in json.dumps(refused)) == ("not_undoable", True)
        assert ON_REQUEST not in shown

        await undo(agent, await agent.run("office_write_note", {"path": "plain.md", "content": "New", "notify": True}))
    assert office.state()["notes"]["plain.md"]["content"] == "Old"


@pytest.mark.slow
async def test_such_an_undo_is_not_sent_if_an_earlier_release_accepted_it(desk, office, monkeypatch):
    async with serving(desk) as agent:
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr(inverse, "unknown_content", lambda _: [], raising=False)
            done = await agent.run(*KEEPS_FRONT_MATTER)
            waiting = await agent.settled(await agent.send("propose_undo", {"command_id": done["command_id"]}))
        ended = await approved(agent, waiting)
    assert office.state()["notes"]["jam.md"] == {"fm": FRONT_MATTER, "content": "New"}
    assert (ended["state"], ended["error_code"]) == ("FAILED", "not_undoable")


@pytest.mark.slow
@pytest.mark.parametrize("note", ["plain.md", "jam.md"], ids=["new", "added again"])
@pytest.mark.parametrize("is_proposed", [False, True])
async def test_an_undo_does_not_erase_what_a_colleague_has_added(desk, office, note, is_proposed):
    theirs = {"fm": FRONT_MATTER, "content": "New"}
    async with serving(desk) as agent:
        done = await agent.run("office_write_note", {"path": note, "content": "New"})
        if is_proposed:
            waiting = await agent.settled(await agent.send("propose_undo", {"command_id": done["command_id"]}))
        office.set(notes={note: theirs})
        ended = await (approved(agent, waiting) if is_proposed else undo(agent, done))
    assert office.state()["notes"][note] == theirs
    assert ended["error_code"] == "changed_since"
    assert "`fm`" in json.dumps(ended)


@pytest.mark.slow
async def test_an_addition_stops_no_undo_if_the_write_has_kept_other_fields(desk, tracker):
    async with serving(desk) as agent:
        earlier = tracker.issue(1)["body"]
        done = await agent.run(*update(1, body="New"))
        tracker.edit(1, other={"note": "Theirs"})
        await undo(agent, done)
    assert tracker.issue(1)["body"] == earlier


@pytest.mark.parametrize("loses_response", [False, True])
@pytest.mark.slow
async def test_an_undos_loss_is_reported_like_a_writes(desk, office, loses_response, monkeypatch):
    password = "hunter2-Zq8vN3xLw7"
    added = {"owner": "Bernadette", "login": f"DB_PASSWORD={password}"}
    async with serving(desk) as agent:
        done = await agent.run("office_write_note", {"path": "plain.md", "content": "New"})
        office.set(notes={"plain.md": {"fm": added, "content": "New"}}, exits_after_write=loses_response)
        monkeypatch.setattr(PairedUndoBinding, "_obstacle", lambda *_: "")  # as if added after the last check
        undone = await undo(agent, done)
        assert (undone.get("error_code"), undone["verified"]) == ("values_lost", False), undone
        assert ("`fm`" in undone["say_to_user"], "Bernadette" in json.dumps(undone)) == (True, True), undone
        at = agent.desk.at
        alerted = await at.store.read(lambda conn: dropped_writes(conn, at.tenant, 0))
    assert [each.command_id for each in alerted] == [undone["command_id"]]
    assert [file for file in desk.home.rglob("*") if file.is_file() and password.encode() in file.read_bytes()] == []


@pytest.mark.slow
async def test_an_undo_is_not_blamed_for_earlier_losses_or_for_removing_what_the_write_added(desk, tracker):
    async with serving(desk) as agent:
        done = await agent.run(*update(1, body="New"))
        tracker.edit(1, labels=[])
        assert "error_code" not in await undo(agent, done)

        tracker.set(edits_during_write={"2": {"other": {"mentions": ["ann"]}}})
        done = await agent.run(*update(2, body="Ask @ann"))
        tracker.set(edits_during_write={"2": {"other": {}}})
        assert (await undo(agent, done))["verified"]


@pytest.mark.parametrize("content", ["Text", 3, ["a"], {"a": 1}])
@pytest.mark.parametrize("required", [[], ["other"]])
def test_any_content_that_the_read_lacks_costs_the_undo(content, required):
    assert not has_undo(saved(call_with({"text": "New", "other": content}, required=required), {"text": "Old"}))


@pytest.mark.parametrize(
    ("value", "schema", "is_repeated"),
    [(True, {}, False), (False, {}, True), ("none", {"enum": ["all", "none"]}, True), (30, {"default": 30}, True)],
)
def test_an_option_keeps_the_undo_and_is_repeated_unless_it_turns_something_on(value, schema, is_repeated):
    state = saved(call_with({"text": "New", "notify": value}, {"notify": schema}), {"text": "Old"})
    assert (has_undo(state), "notify" in plan_restore(state).arguments) == (True, is_repeated)


def test_a_query_parameter_beside_a_body_is_an_option():
    call = call_with({"body": {"text": "New"}, "expand": "names"}, request="PATCH /issues/${args.id}")
    assert has_undo(saved(call, {"text": "Old"}))


@pytest.mark.parametrize(
    "stored",
    [{"sofa": ["couch"]}, {"item": ["thing"]}, {"sofa": ["couch"], "message": ["note"]}, {"de": {"lamp": ["Lampe"]}}],
)
def test_the_only_key_of_a_map_is_not_taken_for_an_envelope(stored):
    call = put_map({"lamp": ["light"]})
    state = saved(call, find_object(call, response(stored)).item)
    assert (state.before, has_undo(state)) == (stored, False)
    assert "may remove" in "".join(wording.cautions(state, EarlierCalls(state.before)))


@pytest.mark.parametrize(
    ("values", "action"),
    [({"words": {"lamp": ["light"]}}, "update"), ({"words": '{"lamp": ["light"]}'}, "update"), ({}, "delete")],
)
def test_the_page_of_a_tool_shows_that_key_too(values, action):
    stored = {"sofa": ["couch"]}
    assert find_object(call_with(values, action=action), response(stored)).item == stored


@pytest.mark.parametrize("envelope", ["data", "synonyms"])
def test_a_map_is_still_found_in_an_envelope(envelope):
    call = put_map({"sofa": ["settee"]})
    state = saved(call, find_object(call, response({envelope: {"sofa": ["couch"]}})).item)
    assert plan_restore(state).arguments["body"] == {"sofa": ["couch"]}


def test_a_list_that_an_earlier_release_saved_without_its_key_is_not_put_back():
    assert not has_undo(saved(put_map({"lamp": ["light"]}), ["couch"]))


@pytest.mark.parametrize(("lists", "is_matched"), [(["guests"], True), (["guests", "rooms"], False)])
def test_a_list_under_another_name_stands_only_for_the_tools_only_list(lists, is_matched):
    call = call_with({"guests": ["ann"]}, {name: {"type": "array"} for name in lists})
    state = saved(call, find_object(call, response({"booked": ["hall"]})).item)
    assert has_undo(state) == is_matched
