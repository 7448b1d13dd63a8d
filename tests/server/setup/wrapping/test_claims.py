"""A page or status claims only what Remit has read in full, or has itself written."""

import base64
import json
import tomllib

import pytest

from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.profiled import approved, plan, serving, undo
from tests.support.wrapping.undo import enable, promises, run
from tests.testbeds.third_party import servers
from tests.testbeds.tools_mcp import Upstream, tool

BASE = "/api/v1/repos/acme/ops"
TASKS = [{"id": number} for number in range(50)]
LISTS = {
    "no sign of its end": ((200, TASKS), "may be only"),
    "total in a header": ((200, TASKS, ("X-Total-Count", 250)), "50 of 250"),
    "total in the body": ((200, {"tasks": TASKS, "total": 250}), "50 of 250"),
    "count and next": ((200, {"count": 250, "next": "?page=2", "results": TASKS}), "50 of 250"),
    "link": ((200, TASKS[:2], ("Link", '<?page=2>; rel="next"')), "first 2"),
    "flag": ((200, {"data": TASKS[:2], "has_more": True}), "first 2"),
    "complete": ((200, TASKS, ("X-Total-Count", 50)), ""),
    "last page": ((200, {"data": TASKS, "has_more": False}), ""),
    "empty": ((200, []), ""),
    "an order with a price": ((200, {"id": 1, "total": 250, "items": TASKS}), ""),
}


def call(tool, **arguments):
    return f"gitea_{tool}", {"owner": "acme", "repo": "ops", **arguments}


def page(title, text):
    return {"title": title, "content_base64": base64.b64encode(text.encode()).decode()}


def label(name, color="00aabb"):
    return call("issue_create_label", body={"name": name, "color": color})


@pytest.fixture
async def gitea(desk, monkeypatch):
    with servers.gitea() as client:
        client.post("/api/v1/user/repos", json={"name": "ops", "auto_init": True})
        monkeypatch.setenv("GITEA_TOKEN", client.headers["Authorization"].split()[1])
        source = ("gitea", "--openapi", f"{client.base_url}/swagger.v1.json", "--bearer-env", "GITEA_TOKEN")
        await desk.wrapped(*source, "--operation", "repoEditWikiPage,issueCreateLabel,issueCreateIssue", "--undo", "*")
        yield client


@pytest.mark.services
async def test_the_undo_of_a_rename_does_not_write_to_the_old_path(desk, gitea):
    gitea.post(f"{BASE}/wiki/new", json=page("Run book", "Old"))
    async with serving(desk) as agent:
        edit = call("repo_edit_wiki_page", pageName="Run-book", body=page("Run book", "New"))
        edited = await plan(agent, "Edit", [edit])
        assert promises(agent) == ["undoable"]
        assert (await undo(agent, edited))["state"] == "SUCCESS"

        renamed = await agent.run(*call("repo_edit_wiki_page", pageName="Run-book", body=page("Manual", "Old")))
        steps = str(agent.desk.shown.sections()["Steps"])
        refused = await undo(agent, renamed)
    assert [each["title"] for each in gitea.get(f"{BASE}/wiki/pages").json()] == ["Manual"]
    assert refused["code"] == "not_undoable"
    assert "can be undone" not in steps
    assert (renamed["verified"], "renamed" in renamed["say_to_user"]) == (False, True)


@pytest.mark.services
async def test_the_undo_of_a_new_label_says_that_its_uses_are_unknown(desk, gitea):
    async with serving(desk) as agent:
        created = await agent.run(*label("bug"))
        labels = [each["id"] for each in gitea.get(f"{BASE}/labels").json()]
        gitea.post(f"{BASE}/issues", json={"title": "Mine", "labels": labels})
        assert (await undo(agent, created))["state"] == "SUCCESS"
        assert "cannot see what uses" in str(agent.desk.shown.cautions())
    assert gitea.get(f"{BASE}/labels").json() == []


@pytest.mark.services
async def test_no_undo_or_rollback_removes_what_was_already_there(desk, gitea):
    path = "/repos/${args.owner}/${args.repo}"
    for kind, field in (("label", "name"), ("issue", "title")):
        lookup = {"request": f"GET {path}/{kind}s?page=${{page}}", "match": f"item.{field} == args.body.{field}"}
        desk.edit("gitea", f"issue_create_{kind}", lookup=lookup | {"items": "body"}, lag_s=0)
    close = {"request": f"PATCH {path}/issues/${{results.call.created}}", "json": {"state": "closed"}}
    desk.edit("gitea", "issue_create_issue", undo=[close], watch={})
    gitea.post(f"{BASE}/labels", json={"name": "bug", "color": "ff0000"})
    for title in ("Outage", "Slow"):
        gitea.post(f"{BASE}/issues", json={"title": title})
    async with serving(desk) as agent:
        for existing in (call("issue_create_issue", body={"title": "Outage"}), label("bug")):
            found = await agent.run(*existing)
            assert (await undo(agent, found)).get("code") == "nothing_to_undo"
            assert (found["verified"], "already there" in found["say_to_user"]) == (False, True)
        calls = [call("issue_create_issue", body={"title": "Slow"}), label("new")]
        failed = await plan(agent, "Triage", [*calls, label("invalid", "no color")])
        assert failed["state"] == "FAILED"
        done = await plan(agent, "Label", [label("bug", "000000"), label("other")])
        assert (done["verified"], "already there" in done["say_to_user"]) == (False, True)
        assert (await undo(agent, done))["state"] == "SUCCESS"
        assert (await agent.settled(done))["undone_by"]
    assert [(each["name"], each["color"]) for each in gitea.get(f"{BASE}/labels").json()] == [("bug", "ff0000")]
    assert len(gitea.get(f"{BASE}/issues?state=open").json()) == 2


async def test_an_undo_reverses_only_the_steps_that_wrote(desk, api):
    text = f'name = "job"\nsummary = "Add"\nkey = "name"\narguments.name = "string"\nsystems.api.url = "{api.url}"\n'
    for kind in ("teams", "boards"):
        text += f"""[[steps]]
            name = "{kind}"
            request = "POST /{kind}"
            json.name = "${{args.name}}"
            lookup = {{ request = "GET /{kind}", items = "body.data", match = "item.name == args.name" }}
            compensation.request = "DELETE /{kind}/${{results.{kind}.id}}"\n"""
    teams = api.collection("/teams")
    boards = api.collection("/boards")
    teams.append({"id": 1, "name": "a"})
    boards.append({"id": 2, "name": "b"})
    enable(desk, "job", "job.toml", text)
    async with serving(desk) as agent:
        done = await run(agent, "job", name="a")
        assert "already there" in done["say_to_user"]
        assert (await undo(agent, done))["state"] == "SUCCESS"
        assert (await undo(agent, await run(agent, "job", name="b")))["code"] == "not_undoable"
    assert (api.sent("DELETE /teams/1"), api.sent("DELETE /boards/2"), len(boards)) == ([], [], 1)


@pytest.mark.parametrize("keys", [{}, {"current": {"request": "GET /tasks"}}], ids=["generated", "plain"])
async def test_a_page_says_if_it_shows_only_part_of_a_list(desk, api, tmp_path, keys):
    header = {"name": "case", "in": "header", "schema": {"type": "string"}}
    paths = {"/tasks": {"get": {}, "delete": {"operationId": "clear", "parameters": [header]}}}
    file = tmp_path / "api.json"
    file.write_text(json.dumps({"openapi": "3.0.3", "paths": paths}))
    await desk.wrapped("studio", "--openapi", str(file), "--url", api.url)
    # The header only makes the calls differ. As an unexplained option, it would have a warning of its own.
    pair = tomllib.loads((desk.home / "intents/studio.toml").read_text())["tools"]["clear"]["pair"]
    desk.edit("studio", "clear", pair=pair | {"ignore": ["case"]}, **keys)
    async with serving(desk) as agent:
        for name, (response, expected) in LISTS.items():
            api.routes |= {"GET /tasks": response, "DELETE /tasks": (204, "")}
            assert (await agent.run("studio_clear", {"case": name}))["state"] == "SUCCESS"
            warnings = agent.desk.shown.possible_losses()
            assert [expected in each for each in warnings] == [True] * bool(expected), (name, warnings)


async def test_one_page_of_a_list_is_not_restored_as_the_whole(desk, api):
    def store(request):
        api.routes["GET /tasks"] = (200, request.body)
        return 204, ""

    api.routes |= {"GET /tasks": LISTS["link"][0], "PUT /tasks": store}
    text = f"""name = "tasks"
        summary = "Replace the tasks"
        key = "tasks"
        arguments.tasks = "json"
        systems.api.url = "{api.url}"
        current = {{ request = "GET /tasks", proposed = "args.tasks" }}
        undo = {{ request = "PUT /tasks", json = "${{before}}" }}
        steps = [{{ name = "put", request = "PUT /tasks", json = "${{args.tasks}}" }}]"""
    enable(desk, "tasks", "tasks.toml", text)
    async with serving(desk) as agent:
        refused = await undo(agent, await run(agent, "tasks", tasks=[{"id": 9}]))
    assert (refused.get("code"), len(api.sent("PUT /tasks"))) == ("not_undoable", 1)


async def test_a_call_without_a_preview_says_so_whatever_its_name(desk, tmp_path):
    names = ("drop_collection", "hset", "frobnicate")
    await desk.wrapped("store", command=Upstream(tmp_path / "server", *map(tool, names)).command)
    async with serving(desk) as agent:
        for name in names:
            await approved(agent, await agent.propose(f"store_{name}", {"text": "users"}))
            assert "cannot show" in agent.desk.shown.missing_diff_note()
