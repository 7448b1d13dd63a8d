"""Paired calls of a release keep their guards, undos and rules, on an MCP server and on an API that it wrapped.

A changed preview state would stop a waiting call or lose its guard, and a changed policy hash would end the rule.
"""

import json
import subprocess

import pytest

from tests.repo.tree import ROOT
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import ConnectorAgent
from tests.support.releases import RELEASED, ReleasedHome, changes, definitions_of
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.world import answer
from tests.testbeds.tracker_mcp import Tracker

pytestmark = pytest.mark.xdist_group(__name__)
ISSUE = {"title": "Login fails", "state": "open", "body": "Steps", "milestone_id": 1, "labels": ["bug"], "comments": []}
NOTE = {"title": "Jam", "text": "Plums"}
PARAMETERS = [{"name": "id", "in": "path", "required": True, "schema": {"type": "integer"}}]
NOTE_SCHEMA = {"type": "object", "properties": {name: {"type": "string"} for name in NOTE}}
NOTE_BODY = {"application/json": {"schema": NOTE_SCHEMA}}
NOTES_API = {
    "openapi": "3.0.3",
    "paths": {
        "/notes/{id}": {
            "parameters": PARAMETERS,
            "get": {"operationId": "get_note"},
            "patch": {"operationId": "edit_note", "requestBody": {"content": NOTE_BODY}},
        }
    },
}


def update(number, **values):
    return {"tool": "propose_bugs_update_issue", "arguments": {"issue_number": number, **values}}


def delete(number):
    return {"tool": "propose_bugs_delete_issue", "arguments": {"issue_number": number}}


def comment(number):
    return {"tool": "propose_bugs_add_comment", "arguments": {"issue_number": number, "body": "Seen"}}


def edit_note(number):
    return {"tool": "propose_notes_edit_note", "arguments": {"id": number, "body": {"text": "Pears"}}}


def plan(*calls):
    return {"tool": "propose_plan", "title": "Tidy", "calls": list(calls)}


# The first word of a name says how the release leaves the command. A colleague later edits the contested objects.
PROPOSALS = {
    "ruled update": update(1, state="triaged"),
    "done update": update(2, body="Done", labels=["bug", "urgent"], milestone_id=2),
    "done plan": plan(update(3, body="Done")),
    "done note": edit_note(1),
    "undoing update": update(4, body="Undone"),
    "approved update": update(5, body="Approved"),
    "waiting update": update(6, body="Grüße", labels=["docs"], milestone_id=2),
    "waiting deletion": delete(7),
    "waiting comment": comment(8),
    "waiting plan": plan(update(9, body="Planned"), update(9, state="closed"), comment(10), delete(10)),
    "waiting note": edit_note(2),
    "contested update": update(11, body="Mine"),
    "contested deletion": delete(12),
    "contested plan": plan(update(13, body="Mine")),
    "contested note": edit_note(3),
}
UNDONE = ("ruled update", "done update", "done plan", "done note", "waiting update", "waiting note")


def named(*first_words):
    return [name for name in PROPOSALS if name.startswith(first_words)]


def serve_note(api, number):
    note = {"id": number, **NOTE}

    def patch(request):
        note.update(json.loads(request.body))
        return 200, note

    api.routes[f"GET /notes/{number}"] = lambda request: (200, note)
    api.routes[f"PATCH /notes/{number}"] = patch
    return note


def paired_home(release, folder, tracker, api):
    old = ReleasedHome(folder / "home", release)
    description = folder / "notes.json"
    description.write_text(json.dumps(NOTES_API))
    systems = {"bugs": ("--", *tracker.command), "notes": ("--openapi", description, "--url", api.url)}
    for name, options in systems.items():
        command = [*RELEASED, "wrap", name, "--yes", "--home", old.path, *options]
        subprocess.run(command, env=old.variables, check=True, capture_output=True)
        assert "\npair = " in (old.path / f"intents/{name}.toml").read_text()
    assert changes(definitions_of(release, old.path), definitions_of(ROOT, old.path)) == {}
    rule = ("--intent", "bugs.update_issue", "--where", "state=triaged", "--count", "9")
    assert old.remit("rule", "add", "triage", *rule).code == 0
    old.issue("--intent", "bugs,notes", "--allow-rules", "--uses", "90", "--open", "50")
    return old


async def write_history(old):
    """Return the ID of each proposal's last command."""
    ids, hashes = {}, {}
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
            for name, proposal in PROPOSALS.items():
                ids[name] = answer(await agent.call(**proposal))["command_id"]
                expected = "SUCCESS" if name.startswith("ruled") else "AWAITING_APPROVAL"
                status = await agent.settled(ids[name])
                assert status["state"] == expected, name
                hashes[name] = status.get("approval", {}).get("content_hash")
            for name in named("done", "undoing"):
                approve(old, ids[name], hashes[name])
                assert (await agent.settled(ids[name]))["state"] == "SUCCESS", name
            for name in named("undoing"):
                ids[name] = answer(await agent.call("propose_undo", command_id=ids[name]))["command_id"]
                assert (await agent.settled(ids[name]))["state"] == "AWAITING_APPROVAL"
    for name in named("approved"):
        approve(old, ids[name], hashes[name])
    return ids


def approve(old, command_id, content_hash):
    (key,) = old.path.glob("operators/*.pem")
    assert old.remit("approve", command_id, "--hash", content_hash, "--operator-key", str(key)).code == 0


@pytest.mark.parametrize("release", ["0da69a13", "339c33d7", "22eabc42"], indirect=True)
async def test_released_paired_calls_finish_stay_guarded_and_are_undone(release, tmp_path, api):
    tracker = Tracker(tmp_path / "tracker")
    tracker.folder.mkdir()
    tracker.store({"issues": {str(number): ISSUE for number in range(1, 15)}})
    notes = [serve_note(api, number) for number in (1, 2, 3)]
    old = paired_home(release, tmp_path, tracker, api)
    ids = await write_history(old)

    tracker.edit(6, state="blocked")  # the waiting update does not set this field, so it must go on
    for number in (11, 12, 13):
        tracker.edit(number, body="Theirs")
    notes[2]["text"] = "Theirs"

    desk = WrapDesk(old.path)
    assert (await desk.asks("upgrade", "--check")).code == 0
    assert (await desk.asks("migrate")).code == 0
    async with desk.serving(token=False) as served:
        agent = ConnectorAgent(desk, served.send, served.tools)
        for name in named("waiting"):
            arguments = dict(PROPOSALS[name])
            repeated = await agent.send(arguments.pop("tool"), arguments)
            assert repeated["command_id"] == ids[name], name
        for name in named("undoing", "waiting", "contested"):
            await desk.approve(await agent.settled({"command_id": ids[name]}))
        statuses = {name: await agent.ended({"command_id": command_id}) for name, command_id in ids.items()}
        for name, status in statuses.items():
            assert (status["state"] == "SUCCESS") != name.startswith("contested"), (name, status)
        for name in ("approved update", "waiting update", "waiting note"):
            assert statuses[name]["verified"], statuses[name]
        assert (await agent.propose("bugs_update_issue", update(14, state="triaged")["arguments"]))[
            "state"
        ] == "SUCCESS"

        expected = {
            1: ISSUE | {"state": "triaged"},
            2: ISSUE | {"body": "Done", "labels": ["bug", "urgent"], "milestone_id": 2},
            3: ISSUE | {"body": "Done"},
            4: ISSUE,
            5: ISSUE | {"body": "Approved"},
            6: ISSUE | {"body": "Grüße", "labels": ["docs"], "milestone_id": 2, "state": "blocked"},
            7: None,
            8: ISSUE | {"comments": ["Seen"]},
            9: ISSUE | {"body": "Planned", "state": "closed"},
            10: None,
            **dict.fromkeys((11, 12, 13), ISSUE | {"body": "Theirs"}),
            14: ISSUE | {"state": "triaged"},
        }
        assert {number: tracker.issue(number) for number in expected} == expected
        assert [tracker.calls().count(tool) for tool in ("update_issue", "delete_issue", "add_comment")] == [10, 2, 2]
        assert [note["text"] for note in notes] == ["Pears", "Pears", "Theirs"]
        assert [len(api.sent(f"PATCH /notes/{note['id']}")) for note in notes] == [1, 1, 0]

        for name in UNDONE:
            undone = await agent.undo(statuses[name])
            assert undone["state"] == "SUCCESS", (name, undone)
    assert [tracker.issue(number) for number in (1, 2, 3, 6)] == [ISSUE, ISSUE, ISSUE, ISSUE | {"state": "blocked"}]
    assert [note["text"] for note in notes] == ["Plums", "Plums", "Theirs"]
    assert (await desk.asks("verify")).code == 0
