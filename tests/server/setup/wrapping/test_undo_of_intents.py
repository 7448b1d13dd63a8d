"""Undoing declared and Python intents by their compensations, and API operations by confirmed inverses."""

import asyncio
import json
import tomllib

import pytest

from server.configuration.loader import ConfigError
from server.intents.declared.loader import parse_declared_intent
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.profiled import answer_prompts, serving, undo
from tests.support.wrapping.undo import FLAG, enable, run
from tests.testbeds.third_party import servers

pytestmark = pytest.mark.slow
BOOKING = """
name = "booking"
summary = "Book a room and a car"
key = "guest"
arguments = { guest = "string", car = "boolean" }
systems.hotel = { url = "URL", lag_s = 0 }

[[steps]]
name = "car"
when = "args.car"
request = "POST /cars"
json = { key = "${key}" }
compensation.request = "DELETE /cars/${results.car.id}"

[[steps]]
name = "room"
request = "POST /rooms"
json = { key = "${key}", version = 1 }
result = { id = "item.id", version = "item.version" }
lookup = { request = "GET /rooms", items = "body.data", match = "item.key == key" }
compensation = { request = "DELETE /rooms/${results.room.id}", lookup = { gone = true } }
"""


async def test_compensations_run_in_reverse_on_the_version_that_made_the_change(desk, api):
    cars, rooms = api.collection("/cars"), api.collection("/rooms")
    enable(desk, "booking", "booking.toml", text := BOOKING.replace("URL", api.url))
    async with serving(desk) as agent:
        ann, bo = await run(agent, "booking", guest="ann", car=True), await run(agent, "booking", guest="bo", car=False)
    (desk.home / "booking.toml").write_text(text.replace("DELETE /rooms", "DELETE /suites"))
    async with serving(desk) as agent:
        rooms[1]["version"] = 2
        assert (await undo(agent, bo))["error_code"] == "changed_since"
        assert (await undo(agent, ann))["state"] == "SUCCESS"
    deleted = [request.line.rpartition("/")[0] for request in api.requests if request.line.startswith("DELETE")]
    assert (deleted, cars, [room["version"] for room in rooms]) == (["DELETE /rooms", "DELETE /cars"], [], [2])
    assert (await desk.asks("audit")).document["findings"] == []


async def test_a_token_for_one_object_undoes_a_python_intent_and_no_other_object(desk, tmp_path):
    enable(desk, "flag", "flag.py", FLAG.replace("LOG", str(log := tmp_path / "log")))
    async with serving(desk) as agent:
        red, blue = await run(agent, "flag", name="red"), await run(agent, "flag", name="blue")
        object_id = (await agent.desk.at.status.view(red["command_id"])).object_id
    async with serving(desk, "--object", object_id) as agent:
        assert (await undo(agent, blue))["code"] == "resource_not_granted"
        undone = await undo(agent, red)
        assert (undone["state"], "cannot tell" in undone["warnings"][0]) == ("SUCCESS", True)
    assert log.read_text().splitlines() == ["raise red", "raise blue", "clear red f1"]


@pytest.mark.parametrize(
    ("keys", "key"),
    [
        ('undo = [{ request = "PUT /a", json = "${before}" }]', "undo.1.json"),
        ('undo = [{ when = "args.car" }]', "undo.1"),
        ('watch.a = { request = "GET /a", guard = false }', "watch.a.guard"),
        ('watch.a.request = "GET /a"\nundo = [{ request = "PUT /a", json = "${before.b}" }]', "undo.1.json"),
        ('watch.a.request = "GET /a"\ncurrent.request = "GET /a"', "watch"),
    ],
)
def test_a_mistake_in_an_undo_names_its_key(keys, key):
    with pytest.raises(ConfigError, match=f", {key}\\b"):
        parse_declared_intent(f"{keys}\n{BOOKING.replace('URL', 'https://hotel.example')}")


@pytest.mark.services
async def test_confirmed_inverses_restore_an_edited_issue_and_delete_only_the_created_one(desk, monkeypatch):
    with servers.gitea() as gitea:
        for name in ("other", "ops"):  # so that the IDs of the issues differ from their numbers
            gitea.post("/api/v1/user/repos", json={"name": name})
            gitea.post(f"/api/v1/repos/acme/{name}/issues", json={"title": "First", "body": "Keep"})
        monkeypatch.setenv("GITEA_TOKEN", gitea.headers["Authorization"].split()[1])
        source = ("gitea", "--openapi", f"{gitea.base_url}/swagger.v1.json", "--bearer-env", "GITEA_TOKEN")
        done = await asyncio.to_thread(desk.wrap, *source, "--operation", "issueCreateIssue,issueEditIssue", "--yes")
        notes = done.document["notes"]
        tables = tomllib.loads((desk.home / "intents/gitea.toml").read_text())["tools"]
        assert ("--undo TOOL" in " ".join(notes), any("undo" in each for each in tables.values())) == (True, False)
        await desk.wrapped("gitea", "--undo", "issue_*")
        at, issues = {"owner": "acme", "repo": "ops"}, "/api/v1/repos/acme/ops/issues"
        async with serving(desk) as agent:
            created = await agent.run("gitea_issue_create_issue", at | {"body": {"title": "Second"}})
            gitea.post(issues, json={"title": "Third"})
            edited = await agent.run(
                "gitea_issue_edit_issue", at | {"index": 2, "body": {"title": "B", "state": "closed"}}
            )
            assert (await undo(agent, created))["error_code"] == "changed_since"
            assert (await undo(agent, edited))["state"] == "SUCCESS"
            assert {"title": "Second", "state": "open"}.items() <= gitea.get(f"{issues}/2").json().items()
            assert (await undo(agent, created))["state"] == "SUCCESS"
            assigned = await agent.run("gitea_issue_edit_issue", at | {"index": 1, "body": {"assignees": ["acme"]}})
            assert (await undo(agent, assigned))["state"] == "SUCCESS"
            assert not gitea.get(f"{issues}/1").json()["assignees"]
        assert [issue["title"] for issue in gitea.get(issues).json()] == ["Third", "First"]


def test_each_guess_is_confirmed_separately(desk, tmp_path, monkeypatch):
    note = {"content": {"application/json": {"schema": {"properties": {"id": {}, "text": {"type": "string"}}}}}}
    write = {"requestBody": note, "responses": {"200": note}}
    item = {"get": {"responses": {"200": note}}, "delete": {}}
    paths = {"/notes": {"post": {"operationId": "create", **write}}, "/notes/{noteId}": item}
    paths |= {"/tags": {"post": {"operationId": "tag", **write}}, "/tags/{tagId}": item}
    (file := tmp_path / "api.json").write_text(json.dumps({"openapi": "3.0.3", "paths": paths}))
    answer_prompts(monkeypatch, "review\n\n\nn\ny\n")
    done = desk.wrap("notes", "--openapi", str(file), "--url", "https://notes.example", "--operation", "create,tag")
    assert done.code == 0, done.stdout
    tables = tomllib.loads((desk.home / "intents/notes.toml").read_text())["tools"]
    assert "DELETE /notes/{noteId}" in done.stderr
    assert [name for name, each in tables.items() if "undo" in each] == ["tag"]
