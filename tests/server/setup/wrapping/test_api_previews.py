"""What the approver sees of deletions, files and replaced lists on the real Gitea. Effects are counted in Gitea."""

import base64
import json
import tomllib

import pytest

from tests.server.setup.wrapping.profiled import approved, plan, serving, undo
from tests.testbeds.third_party import servers

BASE = "/api/v1/repos/acme/ops"
OPERATIONS = "repo*eFile,repoCreateBranch,issueDelete,issueCreateComment,issueReplaceLabels"
NAMES = ("anna/kept", "anna/dropped")
LINES = [f"line {number}\n" for number in range(40)]


def encoded(content):
    return base64.b64encode(content.encode() if isinstance(content, str) else content).decode()


def call(tool, **arguments):
    return f"gitea_{tool}", {"owner": "acme", "repo": "ops", **arguments}


def create_repository(gitea):
    """Return the IDs of its three labels. Its two issues have the first two."""
    gitea.post("/api/v1/user/repos", json={"name": "ops", "auto_init": True})
    gitea.post(f"{BASE}/contents/logo.png", json={"content": encoded(b"\x89PNG\xff")})
    labels = [gitea.post(f"{BASE}/labels", json={"name": name, "color": "#00aabb"}).json()["id"] for name in "abc"]
    for title in ("Outage", "Old"):
        gitea.post(f"{BASE}/issues", json={"title": title, "labels": labels[:2]})
    return labels


async def check_undo_of_branches(agent, gitea):
    kept, dropped = [await agent.run(*call("repo_create_branch", body={"new_branch_name": n})) for n in NAMES]
    gitea.post(f"{BASE}/contents/mine.md", json={"content": encoded("Mine"), "branch": NAMES[0]})
    refused = await undo(agent, kept)
    assert (refused["state"], "changed_since" in json.dumps(refused)) == ("FAILED", True), refused
    assert (await undo(agent, dropped))["state"] == "SUCCESS"
    assert {each["name"] for each in gitea.get(f"{BASE}/branches").json()} == {"main", NAMES[0]}


@pytest.mark.slow
@pytest.mark.services
async def test_the_approver_sees_what_a_call_on_gitea_removes(desk, monkeypatch):
    async def shown(status):
        return json.dumps((await desk.asks("approve", status["command_id"], "--show")).document, ensure_ascii=False)

    async def run(tool, **arguments):
        text = await shown(status := await agent.propose(*call(tool, **arguments)))
        assert (await approved(agent, status))["state"] == "SUCCESS"
        return text

    def file(path, ref="main"):
        return gitea.get(f"{BASE}/contents/{path}?ref={ref}").json()

    def update(path, content, **more):
        return {"filepath": path, "body": {"sha": file(path)["sha"], "content": encoded(content), **more}}

    with servers.gitea() as gitea:
        labels = create_repository(gitea)
        monkeypatch.setenv("GITEA_TOKEN", gitea.headers["Authorization"].split()[1])
        source = ("gitea", "--openapi", f"{gitea.base_url}/swagger.v1.json", "--bearer-env", "GITEA_TOKEN")
        await desk.wrapped(*source, "--operation", OPERATIONS, "--undo", "repo_create_branch")
        async with serving(desk) as agent:
            body = {"content": encoded("".join(LINES))}
            assert '"+line 39"' in await run("repo_create_file", filepath="docs/run.md", body=body)
            assert '"-line 39"' in await run("repo_update_file", **update("docs/run.md", "".join(LINES[:5])))
            assert "Not text" in await run("repo_update_file", **update("logo.png", b"\x89PNG\xfe"))

            gitea.post(f"{BASE}/contents/big.txt", json={"content": encoded("0123456789\n" * 800_000)})
            assert "does not know the current content" in await run("repo_update_file", **update("big.txt", "Small"))

            await check_undo_of_branches(agent, gitea)

            branch = call("repo_create_branch", body={"new_branch_name": "fix"})
            edit = call("repo_update_file", **update("docs/run.md", "", branch="fix"))
            assert (await plan(agent, "Empty it", [branch, edit]))["state"] == "SUCCESS"
            assert "lines that Remit cannot show" in str(agent.desk.shown)
            assert (file("docs/run.md", "fix")["size"], file("docs/run.md")["size"]) == (0, 35)
            body = {"sha": file("docs/run.md", "fix")["sha"], "branch": "fix"}
            assert "line 4" not in await run("repo_delete_file", filepath="docs/run.md", body=body)
            body = {"sha": file("docs/run.md")["sha"]}
            assert '"-line 4"' in await run("repo_delete_file", filepath="docs/run.md", body=body)

            replacing = await agent.propose(*call("issue_replace_labels", index=1, body={"labels": labels[:1]}))
            text = await shown(replacing)
            assert ("removes 1 of 2 from `labels`" in text, '-    \\"b (2)\\"' in text) == (True, True), text
            gitea.post(f"{BASE}/issues/1/labels", json={"labels": labels[2:]})
            assert (await approved(agent, replacing))["state"] == "FAILED"
            await run("issue_replace_labels", index=1, body={"labels": ["c"]})
            assert [each["name"] for each in gitea.get(f"{BASE}/issues/1/labels").json()] == ["c"]

            assert '-  \\"title\\": \\"Outage\\"' in await run("issue_delete", index=1)
            calls = [call("issue_create_comment", index=2, body={"body": "Bye"}), call("issue_delete", index=2)]
            assert (await plan(agent, "Tidy up", calls))["state"] == "SUCCESS"
        assert gitea.get(f"{BASE}/issues?state=all").json() == []


def test_no_read_is_added_that_would_show_credentials_or_more_than_is_deleted(desk, tmp_path):
    version = {"name": "version", "in": "query", "required": True, "schema": {"type": "string"}}
    paths = {
        "/notes/{id}": {"parameters": [version], "get": {}, "delete": {"operationId": "note"}},
        "/notes": {"get": {}, "delete": {"operationId": "some", "parameters": [version]}},
        "/hooks/{id}": {"get": {}, "delete": {"operationId": "hook"}},
    }
    (file := tmp_path / "api.json").write_text(json.dumps({"openapi": "3.0.3", "paths": paths}))
    source = ("--openapi", str(file), "--url", "https://notes.example")
    desk.modes("paired", *source)
    tables = tomllib.loads((desk.home / "intents/paired.toml").read_text())["tools"]
    reads = {name: table["pair"]["arguments"] for name, table in tables.items() if table.keys() & {"pair", "current"}}
    assert reads == {"note": {"id": "${args.id}", "version": "${args.version}"}}

    desk.modes("notes", *source, "--operation", "DELETE *")
    file = tomllib.loads((desk.home / "intents/notes.toml").read_text())
    paired = [name for name, table in file["tools"].items() if table.keys() & {"pair", "current"}]
    assert (paired, list(file["pair_reads"])) == (["note"], ["get_notes_id"])
