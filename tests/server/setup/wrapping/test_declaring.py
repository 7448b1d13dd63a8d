"""A tool that is declared by hand in the obvious way works, and `remit intent check` tries it without a write."""

import json

import pytest

from remit.testing import Harness
from server.intents.declared.loader import load_declared_intent
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.profiled import serving, undo
from tests.support.wrapping.undo import enable, run
from tests.testbeds.tools_mcp import Upstream, tool

TASK = {"title": "Water the ferns", "due": None, "owner": None, "tags": ["a"]}
EDIT = """name = "edit"
summary = "Edit a task"
key = "id"
arguments = { id = "integer", due = "string?", tags = "string[]?" }
systems.api.url = "URL"
undo.request = "PUT /tasks/${args.id}"
undo.json = { due = "${before.due}", tags = "${before.tags}" }
[current]
request = "GET /tasks/${args.id}"
proposed = "without_nulls({due: args.due, tags: args.tags})"
partial = true
unordered = true
title = "Edit ${before.title}"
[[steps]]
name = "put"
request = "PUT /tasks/${args.id}"
json = { due = "${args.due}", tags = "${args.tags}" }
lag_s = 0
"""
WRONG_ITEMS = 'lookup = { request = "GET /tasks", items = "body.tasks", match = "item.due == args.due" }'


def declare(desk, api, lookup="", status=200):
    """Return the stored task. Its server sorts the tags."""
    task = dict(TASK)

    def store(request):
        task.update(json.loads(request.body))
        task["tags"] = sorted(task["tags"])
        return status, {}

    api.routes |= {"GET /tasks/1": (200, task), "PUT /tasks/1": store, "GET /tasks": (200, {"results": [task]})}
    enable(desk, "edit", "edit.toml", EDIT.replace("URL", api.url) + lookup)
    return task


def check(desk, target="edit", as_json=True, **arguments):
    return desk.remit("intent", "check", target, "--arguments", json.dumps(arguments), as_json=as_json)


def test_a_trial_names_a_secret_that_cannot_be_read(desk, api):
    text = EDIT.replace('"URL"', f'"{api.url}"\nsystems.api.bearer = "${{secrets.token}}"')
    enable(desk, "edit", "edit.toml", text)
    desk.rewrite('file = "edit.toml"', 'file = "edit.toml"\ntoken_file = "edit.token"')
    (desk.home / "edit.token").touch(mode=0o600)
    done = check(desk, as_json=False, id=1, due="Friday")
    told = " ".join((done.stdout + done.stderr).split())
    assert (done.code != 0, "edit.token" in told, "empty" in told, ".py" in told) == (True, True, True, False)
    assert api.requests == []


async def test_an_undo_sends_null_only_for_a_field_that_the_write_had_filled(desk, api):
    task = declare(desk, api)
    async with serving(desk) as agent:
        undone = await undo(agent, await run(agent, "edit", id=1, due="Friday"))
    assert json.loads(api.sent("PUT /tasks/1")[-1].body) == {"due": None}
    assert (undone["state"], task) == ("SUCCESS", TASK)


async def test_the_title_of_a_partial_comparison_can_use_the_whole_object(desk, api):
    task = declare(desk, api)
    async with serving(desk) as agent:
        status = await agent.settled(await agent.send("propose_edit", {"id": 1, "due": "Friday"}))
        task["title"] = "Renamed"
        await agent.desk.approve(status)
        assert (await agent.settled(status))["state"] == "SUCCESS"
    assert "Edit Water the ferns" in json.dumps(agent.desk.shown.subject)


@pytest.mark.parametrize(
    "keys", ['match = "after.tags == args.tags"', 'request = "GET /tasks/1", match = "item.tags == args.tags"']
)
async def test_a_lookup_ignores_the_order_of_an_unordered_list(desk, api, keys):
    declare(desk, api, f"lookup = {{ {keys} }}", status=502)
    async with Harness(load_declared_intent(desk.home / "edit.toml")) as harness:
        done = await harness.run(id=1, tags=["c", "b"])
    assert (done.state, len(api.sent("PUT /tasks/1"))) == ("SUCCESS", 1)


async def test_a_wrong_path_to_the_items_is_not_waited_out_like_an_outage(desk, api):
    declare(desk, api, WRONG_ITEMS)
    async with Harness(load_declared_intent(desk.home / "edit.toml")) as harness:
        done = await harness.run(id=1, due="Friday")
        status = await harness.status(done.command_id)
    assert (done.state, done.error) == ("FAILED", "lookup_items_not_a_list"), status
    assert ("body.results" in str(status), api.sent("PUT /tasks/1")) == (True, [])


def test_a_trial_shows_the_page_and_the_undo_and_writes_nothing(desk, api):
    declare(desk, api)
    tried = check(desk, id=1, due="Friday")
    assert (tried.code, tried.document["title"]) == (0, "Edit Water the ferns"), tried.stdout
    assert any(line.startswith("+") and "Friday" in line for line in tried.document["diff"])
    assert '"due": null' in tried.document["undo_calls"][0]
    assert "Friday" in check(desk, as_json=False, id=1, due="Friday").stdout
    assert check(desk, id="first").error == "invalid_arguments"
    assert {request.line for request in api.requests} == {"GET /tasks/1"}
    assert "cmd_" not in desk.remit("ls").stdout


def test_a_trial_names_a_wrong_lookup_and_a_system_that_is_down(desk, api):
    declare(desk, api, WRONG_ITEMS)
    tried = check(desk, id=1, due="Friday")
    assert (tried.code, "body.results" in str(tried.document["problems"])) == (1, True), tried.stdout
    api.routes["GET /tasks/1"] = (503, "Down")
    tried = check(desk, id=1, due="Friday")
    assert (tried.code, tried.document["diff"], "503" in tried.stdout) == (1, [], True)


def test_a_trial_of_a_paired_tool_calls_only_its_read_and_masks_secrets(desk, tmp_path, monkeypatch):
    key = {"id": {"type": "integer"}}
    upstream = Upstream(
        tmp_path / "server",
        tool("get_note", key, read_only=True, required=["id"]),
        tool("update_note", key | {"text": {"type": "string"}}, required=["id"]),
    )
    monkeypatch.setenv("NOTES_TOKEN", secret := "a-very-secret-value")
    upstream.answer_with(json.dumps({"id": 7, "title": "Shopping", "text": "Tea", "source": secret}))
    desk.modes("notes", "--env", "NOTES_TOKEN", command=upstream.command)
    tried = check(desk, "notes.update_note", id=7, text="Coffee")
    assert (tried.code, "Shopping" in tried.document["title"]) == (0, True), tried.stdout
    assert ("Tea" in str(tried.document["diff"]), secret in tried.stdout) == (True, False)
    assert (check(desk, "notes", id=7).error, check(desk, "notes.update_note").error) == ("usage", "invalid_arguments")
    assert {call["name"] for call in upstream.received()} == {"get_note"}


def test_a_file_that_is_read_in_base64_is_compared_and_restored_in_the_form_that_the_write_takes(desk, tmp_path):
    path = {"path": {"type": "string"}}
    upstream = Upstream(
        tmp_path / "server",
        tool("read_file", path, read_only=True, required=["path"]),
        tool("commit_changes", path | {"content": {"type": "string"}}, required=["path", "content"]),
    )
    upstream.answer_with(json.dumps({"path": "a.md", "encoding": "base64", "content": "VGVh"}))
    desk.modes("code", command=upstream.command)
    for content, restored in (("Hot coffee", ["Tea"]), ("Q29mZmVl", ["VGVh"]), ("", [])):
        calls = check(desk, "code.commit_changes", path="a.md", content=content).document["undo_calls"]
        assert [json.loads(call.partition(" ")[2])["content"] for call in calls] == restored
