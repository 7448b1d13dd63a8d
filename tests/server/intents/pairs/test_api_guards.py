"""Counters and relative times stop no call of an API, with a pair or with the `current` read of an older file."""

import itertools
import json

import pytest

from server.intents.wrapped.toml_text import toml_lines
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, plan, serving

PATH = "/issues/${args.id}"
SCHEMA = json.dumps({"type": "object", "properties": {"id": {}, "body": {"properties": {"milestone": {}}}}})
PAIR = {"read": "get", "noun": "issue", "arguments": {"id": "${args.id}"}}
FIELDS = {"current": {"request": f"GET {PATH}", "proposed": "args.body", "partial": True}}
WHOLE = {"current": {"request": f"GET {PATH}", "value": "own_fields(body, `[]`, `[]`)", "guard": False, "save": False}}
GUARDS = {
    "pair": ({"pair": PAIR | {"action": "update"}}, {"pair": PAIR | {"action": "delete"}}),
    "current": (FIELDS, WHOLE),
}


def table(method, mode="ask", **keys):
    return {"mode": mode, "description": "", "input_schema": SCHEMA, "request": f"{method} {PATH}", **keys}


def serve_issue(api, number):
    issue = {"id": number, "title": "Slow", "milestone": 1, "comments": 0}
    clock = itertools.count()

    def read(request):
        milestone = {"id": issue["milestone"], "title": "Next", "open_issues": next(clock)}
        return 200, issue | {"milestone": milestone, "created_ago": f"{next(clock)} minutes"}

    api.routes[f"GET /issues/{number}"] = read
    api.routes[f"PUT /issues/{number}"] = lambda request: (204, issue.update(json.loads(request.body)) or "")
    api.routes[f"DELETE /issues/{number}"] = (204, "")
    return issue


def move(number, milestone):
    return "bugs_edit", {"id": number, "body": {"milestone": milestone}}


@pytest.mark.parametrize(("edit", "delete"), GUARDS.values(), ids=GUARDS)
async def test_only_a_real_edit_stops_a_call(desk, api, tmp_path, edit, delete):
    issues = [serve_issue(api, number) for number in (1, 2)]
    description = tmp_path / "api.json"
    description.write_text(json.dumps({"openapi": "3.0.3", "paths": {"/issues": {"post": {}}}}))
    await desk.wrapped("bugs", "--openapi", str(description), "--url", api.url)
    tools = {"get": table("GET", "read"), "edit": table("PUT", json="${args.body}", **edit)}
    tools["delete"] = table("DELETE", **delete)
    with (desk.home / "intents/bugs.toml").open("a") as file:
        file.writelines("\n".join(["", f"[tools.{name}]", *toml_lines(keys)]) for name, keys in tools.items())
    async with serving(desk) as agent:
        await plan(agent, "Move", [move(1, 2), move(2, 2)])
        await agent.run("bugs_delete", {"id": 1})
        assert ([each["milestone"] for each in issues], len(api.sent("DELETE /issues/1"))) == ([2, 2], 1)

        for call, change in ((move(2, 3), {"milestone": 4}), (("bugs_delete", {"id": 2}), {"comments": 1})):
            waiting = await agent.propose(*call)
            issues[1] |= change
            assert (await approved(agent, waiting))["state"] == "FAILED"
    assert (issues[1]["milestone"], api.sent("DELETE /issues/2")) == (4, [])
