"""What a plan of declared intents promises before its approval, and whether its undo then keeps that promise."""

import json
import tomllib

import pytest

from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.profiled import approved, serving, undo
from tests.support.wrapping.undo import enable, is_refused_as_changed, promises

pytestmark = pytest.mark.slow
HEAD = """
name = "job"
summary = "Change an item"
key = ["item", "value"]
arguments = { item = "string", value = "string" }
systems.store = { url = "URL", lag_s = 0 }
"""
PUT = """
[[steps]]
name = "put"
request = "PUT /items/${args.item}"
json = { value = "${args.value}" }
"""
RESTORE = '{ request = "PUT /items/${args.item}", json = "${before.item}" }'
WATCHED = 'watch.item.request = "GET /items/${args.item}"\n'
VERSIONED = """
target = "item"

[[steps]]
name = "add"
request = "POST /items/${args.item}/add"
json = { value = "${args.value}" }
result = { id = "item.id", version = "item.version" }
lookup = { request = "GET /items/${args.item}", match = "contains(item.values, args.value)" }

[steps.compensation]
request = "POST /items/${args.item}/remove"
json = { value = "${args.value}" }
result = { id = "item.id", version = "item.version" }
"""


async def run_plan(agent, *pairs):
    calls = [{"tool": "propose_job", "arguments": {"item": item, "value": value}} for item, value in pairs]
    return await approved(agent, await agent.send("propose_plan", {"title": "Job", "calls": calls}))


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        (f"{WATCHED}undo = [{RESTORE}]", ["undoable", "undoable", "final"]),
        (
            f"""{WATCHED}undo = [{{ when = "before.item.locked", refuse = "It was locked." }}, {RESTORE}]""",
            ["undoable", "final", "final"],
        ),
        (
            f"""{WATCHED}undo = [{{ when = "args.item == 'plain'", request = "DELETE /items/plain" }}]""",
            ["undoable", "final", "final"],
        ),
    ],
    ids=["unreadable", "refused for its state", "no entry applies"],
)
async def test_an_undo_is_promised_only_for_this_call_and_this_reading(desk, api, keys, expected):
    states = {"plain": (200, {"value": "0"}), "locked": (200, {"locked": True}), "hidden": (403, {})}
    for item, state in states.items():
        api.routes |= {f"GET /items/{item}": state, f"PUT /items/{item}": (200, {})}
    enable(desk, "job", "job.toml", f"{HEAD}{keys}{PUT}".replace("URL", api.url))
    found = []
    async with serving(desk) as agent:
        for item in states:
            await run_plan(agent, (item, "1"))
            found += promises(agent)
    assert found == expected


async def test_a_skipped_step_does_not_lend_its_lookup_to_the_undo(desk, api):
    steps = f"""undo.request = "DELETE /items/${{args.item}}"
{PUT}
[[steps]]
name = "tag"
when = "args.value == 'tagged'"
request = "PUT /tags/${{args.item}}"
lookup = {{ request = "GET /tags/${{args.item}}", match = "item.id" }}
"""
    enable(desk, "job", "job.toml", (HEAD + steps).replace("URL", api.url))
    async with serving(desk) as agent:
        await run_plan(agent, ("a", "tagged"), ("b", "plain"))
        assert promises(agent) == ["undoable", "final"]


async def test_the_version_that_an_undo_leaves_is_not_taken_for_an_edit(desk, api):
    def change(item, action):
        def respond(request):
            action(item["values"], json.loads(request.body)["value"])
            item["version"] += 1
            return 200, item

        return respond

    items = {name: {"id": name, "version": 1, "values": []} for name in "ab"}
    for name, item in items.items():
        api.routes[f"GET /items/{name}"] = (200, item)
        api.routes[f"POST /items/{name}/add"] = change(item, list.append)
        api.routes[f"POST /items/{name}/remove"] = change(item, list.remove)
    enable(desk, "job", "job.toml", (HEAD + VERSIONED).replace("URL", api.url))
    async with serving(desk) as agent:
        done = await run_plan(agent, ("a", "1"), ("b", "1"), ("b", "2"))
        items["a"]["version"] += 1
        assert is_refused_as_changed(await undo(agent, done))
        assert items["b"]["values"] == ["1", "2"]
        items["a"]["version"] -= 1
        assert (await undo(agent, done))["state"] == "SUCCESS"
    assert [item["values"] for item in items.values()] == [[], []]


async def test_a_created_object_that_cannot_be_found_is_not_reported_as_undone(desk, api):
    keys = """
watch.created.request = "GET /items/${results.post.id}"
undo = [{ request = "DELETE /items/${results.post.id}" }]
steps = [{ name = "post", request = "POST /items", json = { value = "${args.value}" } }]
"""
    api.collection("/items")
    enable(desk, "job", "job.toml", (HEAD + keys).replace("URL", api.url))
    async with serving(desk) as agent:
        assert (await undo(agent, await run_plan(agent, ("a", "1"))))["code"] == "not_undoable"


def test_an_earlier_guess_is_updated_unless_it_was_edited_and_an_upsert_gets_none(desk, tmp_path):
    def wrap(*options):
        source = ("--openapi", str(description), "--url", "https://notes.example")
        done = desk.wrap("notes", *source, "--operation", "create,upsert", "--yes", *options)
        assert done.code == 0, done.stdout
        return " ".join(done.document["notes"]), tomllib.loads(file.read_text())["tools"]

    note = {"content": {"application/json": {"schema": {"properties": {"id": {}, "updated": {}}}}}}
    item = {"get": {"responses": {"200": note}}, "delete": {}}
    paths = {
        "/notes": {"post": {"operationId": "create", "responses": {"201": note}}},
        "/tags": {"post": {"operationId": "upsert", "responses": {"200": note, "201": note}}},
        "/notes/{id}": item,
        "/tags/{id}": item,
    }
    description = tmp_path / "api.json"
    description.write_text(json.dumps({"openapi": "3.0.3", "paths": paths}))
    file = desk.home / "intents/notes.toml"
    _, tools = wrap("--undo", "*")
    assert ("undo" in tools["create"], "undo" in tools["upsert"]) == (True, False)

    for value, is_replaced in (('omit(body, `["updated"]`)', True), ('omit(body, `["updated", "hits"]`)', False)):
        watch = {"created": tools["create"]["watch"]["created"] | {"value": value}}
        desk.edit("notes", "create", watch=watch)
        assert wrap("--undo", "create")[1]["create"] == tools["create"] | ({} if is_replaced else {"watch": watch})
