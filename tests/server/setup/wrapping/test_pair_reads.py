"""An API's pairs use reads that agents are not offered, and `remit intent check` finds a pair's mistakes."""

import json
import tomllib

import pytest

from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.profiled import approved, serving
from tests.support.wrapping.pairing import describe_api, note_server, paired, remove_keys, tables


def saved(desk):
    return tomllib.loads((desk.home / "intents/notes.toml").read_text())


def content(**properties):
    return {"content": {"application/json": {"schema": {"properties": properties}}}}


def describe_merge(tmp_path, url):
    branch = {"properties": {"ref": {}, "sha": {}}}
    sha = {"type": "string", "description": "SHA that the head must match to allow the merge."}
    paths = {
        "/pulls/{number}": {"get": {"responses": {"200": content(title={}, head=branch, base=branch)}}},
        "/pulls/{number}/merge": {
            "get": {"summary": "Check if it has been merged", "responses": {"204": {}}},
            "put": {"operationId": "merge", "summary": "Merge a pull", "requestBody": content(sha=sha)},
        },
    }
    (file := tmp_path / "api.json").write_text(json.dumps({"openapi": "3.0.3", "paths": paths}))
    return "notes", "--openapi", str(file), "--url", url, "--operation", "merge"


async def test_a_write_is_guarded_by_a_get_that_agents_do_not_get(desk, tmp_path, api):
    note = {"id": 5, "text": "Tea"}
    api.routes["GET /notes/5/"] = lambda request: (200, note)
    api.routes["PATCH /notes/5/"] = lambda request: (204, note.update(json.loads(request.body)) or "")
    assert await desk.wrapped(*describe_api(tmp_path, api.url), "--operation", "patch_note") == {"patch_note": "ask"}
    written = saved(desk)
    assert (list(written["pair_reads"]), "current" in written["tools"]["patch_note"]) == (["get_note"], False)
    await desk.wrapped("notes")
    assert saved(desk) == written
    async with serving(desk) as agent:
        assert [name for name in agent.tools if "notes" in name] == ["propose_notes_patch_note"]
        waiting = await agent.propose("notes_patch_note", {"id": "5", "body": {"text": "Milk"}})
        note["text"] = "Mine"
        assert (await approved(agent, waiting))["error_code"] == "current_value_changed"
        assert (await agent.run("notes_patch_note", {"id": "5", "body": {"text": "Rum"}}))["verified"]
    assert (note["text"], len(api.sent("PATCH /notes/5/"))) == ("Rum", 1)


def test_a_write_that_is_added_later_is_paired_when_it_is_turned_on(desk, tmp_path):
    desk.modes(*describe_api(tmp_path), "--operation", "create_note")
    assert "pair_reads" not in saved(desk)
    desk.modes(*describe_api(tmp_path), "--operation", "delete_note,get_note")
    assert desk.modes("notes", "--ask", "delete_note")["get_note"] == "off"
    pair = tables(desk)["delete_note"]["pair"]
    desk.modes("notes", "--read", "get_note")
    assert (paired(desk), tables(desk)["delete_note"]["pair"]) == ({"delete_note"}, pair)


def test_a_merge_is_conditional_on_the_head_also_in_a_file_that_is_wrapped_again(desk, tmp_path):
    source = describe_merge(tmp_path, "https://notes.example")
    desk.modes(*source)
    pair = tables(desk)["merge"]["pair"]
    assert (pair["condition"], list(pair["guard"].values())) == ({"body.sha": "head.sha"}, ["head.ref", "base.ref"])
    remove_keys(desk, "pair", "pair_hash", "preconditions")
    desk.modes(*source)
    desk.modes("notes")
    assert tables(desk)["merge"]["pair"] == pair


async def test_a_merge_without_a_hash_sends_the_head_that_was_shown(desk, tmp_path, api):
    pull = {"number": 7, "title": "Fix", "head": {"ref": "fix", "sha": "a1"}, "base": {"ref": "main", "sha": "b2"}}
    api.routes |= {"GET /pulls/7": lambda request: (200, pull), "PUT /pulls/7/merge": (200, {"merged": True})}
    await desk.wrapped(*describe_merge(tmp_path, api.url))
    async with serving(desk) as agent:
        waiting = await agent.propose("notes_merge", {"number": "7", "body": {}})
        page = json.dumps((await desk.asks("approve", waiting["command_id"], "--show")).document)
        assert all(text in page for text in ("a1", "fix", "base branch"))
        pull["head"]["sha"] = "c3"
        assert (await approved(agent, waiting))["state"] == "FAILED"
        assert (await agent.run("notes_merge", {"number": "7"}))["state"] == "SUCCESS"
    assert [json.loads(request.body) for request in api.sent("PUT /pulls/7/merge")] == [{"sha": "c3"}]


@pytest.mark.parametrize(
    ("right", "wrong", "advice"),
    [('read = "get_note"', 'read = "get_noet"', "get_note"), ("{ id = ", "{ idd = ", "pair.arguments.idd")],
)
def test_the_check_refuses_a_misspelled_pair_and_the_file_still_loads(desk, tmp_path, right, wrong, advice):
    desk.modes("notes", command=note_server(tmp_path).command)
    assert desk.remit("intent", "check", "notes").code == 0
    file = desk.home / "intents/notes.toml"
    file.write_text(file.read_text().replace(right, wrong))
    done = desk.remit("intent", "check", "notes")
    assert (done.code, advice in str(done.document["intents"][0]["error"])) == (1, True)
    assert desk.wrap("notes", "--yes").code == 0  # which loads the whole home
