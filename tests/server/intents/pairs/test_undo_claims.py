"""The page and the status of an undo say what it sends and what it leaves, and a page promises no undo that fails."""

import json

import pytest

from execution.core.calls.shown_values import ON_REQUEST
from server.intents.pairs.inverse import PairInverse
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, serving, undo
from tests.support.wrapping.one_resource import PAIR, Zone, edit, page_of, wrap_zone

pytestmark = pytest.mark.slow
FIELDS = {"note": {"type": "string"}, "parent_id": {"type": "integer"}}
SCHEMA = json.dumps({"type": "object", "properties": {"id": {}, "body": {"properties": FIELDS}}})


def clearing(stored, sent):
    return stored | {name: value or None for name, value in sent.items()}


async def proposed_undo(agent, done):
    return await agent.settled(await agent.send("propose_undo", {"command_id": done["command_id"]}))


@pytest.mark.parametrize(("name", "value", "empty"), [("note", "New", ""), ("parent_id", 7, 0)])
@pytest.mark.parametrize("habits", [{}, {"update": clearing}], ids=["stores it", "clears the field"])
async def test_an_undo_shows_the_empty_value_that_it_sends_for_a_null(desk, api, name, value, empty, habits):
    zone = Zone(api, {"id": 1, "title": "Shop", name: None}, **habits)
    await wrap_zone(desk, api, pair=PAIR, input_schema=SCHEMA)
    async with serving(desk) as agent:
        done = await agent.run(*edit(**{name: value}))
        waiting = await proposed_undo(agent, done)
        page, _ = await page_of(desk, waiting)
        undone = await approved(agent, waiting)
        original = await agent.settled(done)
    assert json.loads(api.sent("PATCH /zones/1")[-1].body) == {name: empty}
    assert (f'"{name}": {json.dumps(empty)}' in page, f'"{name}": null' in page) == (True, False), page
    is_restored = zone.stored[name] is None
    assert (undone["state"], bool(undone.get("verified"))) == ("SUCCESS", is_restored), undone
    assert ['" put back' in undone["say_to_user"], "put back" in original["say_to_user"]] == [is_restored] * 2
    assert (f"`{name}`" in undone["say_to_user"]) != is_restored
    assert "did not store" not in undone["say_to_user"]


async def test_an_undo_that_an_earlier_release_previewed_still_runs(desk, api, monkeypatch):
    Zone(api, {"id": 1, "title": "Shop", "note": None})
    await wrap_zone(desk, api, pair=PAIR, input_schema=SCHEMA)
    async with serving(desk) as agent:
        done = await agent.run(*edit(note="New"))
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr(PairInverse, "sides", PairInverse.sides_as_read)
            waiting = await proposed_undo(agent, done)
        assert '"note": null' in (await page_of(desk, waiting))[0]
        assert (await approved(agent, waiting))["state"] == "SUCCESS"


def serve_range(api):
    """A PUT changes only the fields that it sends, and adds or removes tags."""
    marks = {key: {"url": f"https://{key}.example", "title": f"Page {key}", "tags": ["old"]} for key in "23"}

    def write(request):
        for key, sent in json.loads(request.body).items():
            tags, others = set(sent.pop("tags", ())), set(marks[key]["tags"])
            marks[key] |= {"tags": sorted(others - tags if sent.pop("del_tags", False) else others | tags)}
            marks[key] |= sent
        return 200, {"message": "Success.", "status": 0}

    api.routes["GET /bookmarks/2/3"] = lambda _: (200, {"bookmarks": marks, "message": "Success.", "status": 0})
    api.routes["PUT /bookmarks/2/3"] = write
    return marks


async def wrap_range(desk, api):
    bounds = [{"name": f"{end}_index", "in": "path", "required": True, "type": "integer"} for end in ("start", "end")]
    record = {"type": "object", "properties": {"url": {}, "title": {}, "tags": {"type": "array"}}}
    body = {"name": "form", "in": "body", "schema": {"type": "object", "additionalProperties": record}}
    operations = {
        "get": {"operationId": "get_bookmarks", "parameters": bounds},
        "put": {"operationId": "put_bookmarks", "summary": "Update bookmarks", "parameters": [*bounds, body]},
    }
    description = desk.home.parent / "api.json"
    description.write_text(
        json.dumps({"swagger": "2.0", "paths": {"/bookmarks/{start_index}/{end_index}": operations}})
    )
    await desk.wrapped("marks", "--openapi", str(description), "--url", api.url)


@pytest.mark.parametrize(
    "body",
    [
        {"2": {"title": "New"}, "3": {"title": "Other"}},
        {"2": {"title": "New"}, "3": {}},
        {"2": {"tags": ["new"]}, "3": {"tags": ["new"]}},
        {"2": {"tags": ["old"], "del_tags": True}, "3": {"title": "Other"}},
    ],
    ids=["titles", "one record", "added tags", "an instruction"],
)
async def test_the_undo_of_a_range_is_promised_only_if_it_runs(desk, api, body):
    marks = serve_range(api)
    earlier = json.dumps(marks)
    await wrap_range(desk, api)
    async with serving(desk) as agent:
        waiting = await agent.propose("marks_put_bookmarks", {"start_index": 2, "end_index": 3, "body": body})
        page, _ = await page_of(desk, waiting)
        await undo(agent, await approved(agent, waiting))
    assert (ON_REQUEST in page) == (json.dumps(marks) == earlier), page
    assert ("point of no return" in page) == (ON_REQUEST not in page)
    assert ("2/3" in page, "3/2" in page) == (True, False)


async def test_a_patch_that_empties_a_map_says_that_its_undo_depends_on_the_server(desk, api):
    Zone(api, {"id": 1, "meta": {"owner": "Ann"}})
    await wrap_zone(desk, api, pair=PAIR)
    async with serving(desk) as agent:
        page, _ = await page_of(desk, await agent.propose(*edit(meta={})))
    assert "If the server merges `meta`, the undo may be refused" in page
