"""`remit wrap --openapi`, judged by the requests that a server receives."""

import json
from urllib.parse import parse_qsl

import pytest

from tests.support.desk import Desk
from tests.system.e2e.agent_home import advised, home_with, session

NOTES = """\
openapi: 3.0.3
info: {title: Notes, version: 2026-01-01}
servers: [{url: "/{version}", variables: {version: {default: v1}}}]
components:
  securitySchemes:
    key: {type: apiKey, in: header, name: X-Login}
  schemas:
    Note:
      type: object
      required: [id, title]
      properties:
        id: {type: integer, readOnly: true}
        title: {type: string}
        due: {type: string, nullable: true}
        country: {enum: [NO, SE]}
        rank: {type: number, minimum: 0, exclusiveMinimum: true}
        replies: {type: array, items: {$ref: "#/components/schemas/Note"}}
paths:
  /notes:
    get:
      operationId: listNotes
      parameters:
        - {name: "filter[ids]", in: query, explode: false, schema: {type: array, items: {type: integer}}}
        - {name: on, in: query, style: deepObject, schema: {type: object}}
        - {name: X-Login, in: header, required: true, schema: {type: string}}
        - {name: X-Trace, in: header, schema: {type: string}}
    post:
      operationId: createNote
      summary: Costs ${secrets.token}
      tags: [writing]
      requestBody: &note
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Note"}}}
  /notes/{id}:
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    get: {responses: {200: *note}}
    put: {operationId: replaceNote, requestBody: *note}
  /files/{path}:
    put:
      operationId: upload
      requestBody: {content: {image/png: {schema: {type: string, format: binary}}}}
  /branches/{branch}: {delete: {operationId: deleteBranch}}
  /branches/{branch}/protection: {delete: {operationId: unprotect}}
  /logout: {get: {operationId: logoutUser}}
  /split:
    post: {requestBody: {$ref: "other.yaml#/Body"}}
  /broken:
    get: {parameters: [5]}
"""
CREATE, NOTE = "propose_notes_create_note", {"body": {"title": "A"}}
LAUGHS = "a0: &a0 [x]\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}, *a{n}, *a{n}]\n" for n in range(40))


def wrap(desk, location, *options):
    return desk.remit("wrap", "notes", "--openapi", str(location), "--yes", *options)


def modes(done):
    assert done.code == 0, done.stdout
    return {tool["name"]: tool["mode"] for tool in done.document["tools"]}


@pytest.fixture
def empty(api, tmp_path, monkeypatch):
    monkeypatch.setenv("NOTES_KEY", "ann:very-secret-key")
    api.routes |= {"GET /docs": (302, "", ("Location", "/api.yaml")), "GET /api.yaml": (200, NOTES)}
    api.routes["POST /v1/notes"] = 201, {"id": 7}
    return home_with(tmp_path)


@pytest.fixture
def desk(api, empty):
    done = wrap(empty, f"{api.url}/docs", "--header-env", "X-Login=NOTES_KEY")
    assert [name for name, mode in modes(done).items() if mode == "read"] == ["list_notes", "get_notes_id"]
    assert [note.partition(":")[0] for note in done.document["notes"][:2]] == [
        "Skipped POST /split",
        "Skipped GET /broken",
    ]
    return empty


async def test_arguments_arrive_as_described_and_only_the_worker_has_the_key(api, desk):
    api.routes |= {"GET /v1/notes": (200, [{"title": "Hello"}]), "PUT /v1/files/a%2Fb.png": (204, "")}
    note = {"title": "", "due": None, "country": "NO", "replies": [{"title": "${key}"}]}
    async with session(desk) as s:
        given = {"filter[ids]": [1, 2], "on": {"day": 3}, "X-Trace": "t"}
        assert "Hello" in str((await s.call("query_notes_list_notes", arguments=given))["untrusted"])
        await s.run(CREATE, arguments={"body": note})
        await s.run("propose_notes_upload", arguments={"path": "a/b.png", "body": "AAEC"})
        for tool, arguments in [
            (CREATE, {"body": {"title": "A", "replies": [{"title": "B", "rank": 0}]}}),
            ("query_notes_list_notes", {"X-Login": "mine"}),
            ("query_notes_get_notes_id", {"id": ".."}),
            ("propose_notes_upload", {"path": "a/../../notes", "body": ""}),
            ("propose_notes_upload", {"path": "a", "body": "not base64!"}),
            ("propose_notes_delete_branch", {"branch": "main/protection"}),
        ]:
            assert (await s.call(tool, arguments=arguments)).get("code") == "invalid_argument", arguments
    listed, created, uploaded = api.requests[2:]
    assert (listed.query, listed.headers["X-Trace"]) == ({"filter[ids]": "1,2", "on[day]": "3"}, "t")
    assert (json.loads(created.body), created.headers["X-Login"]) == (note, "ann:very-secret-key")
    assert (uploaded.body, uploaded.headers["Content-Type"]) == ("\0\1\2", "image/png")
    holders = [file for file in desk.home.rglob("*") if file.is_file() and b"very-secret" in file.read_bytes()]
    assert [(file.parent.name, file.stat().st_mode & 0o777) for file in holders] == [("secrets", 0o600)]


def test_a_second_run_adds_operations_and_keeps_the_url_and_login(api, empty):
    file = empty.home / "saved.yaml"
    file.write_text(NOTES, encoding="utf-8-sig", newline="\r\n")
    first = wrap(empty, file, "--url", api.url, "--bearer-env", "NOTES_KEY", "--operation", "tag:writing")
    before = empty.settings.read_text()
    second = wrap(empty, file, "--operation", "GET /notes*", "--read", "list_notes")
    assert modes(second) == modes(first) | {"list_notes": "read", "get_notes_id": "off"}
    assert empty.settings.read_text() == before
    assert "bearer" in (empty.home / "intents/notes.toml").read_text()


async def test_swagger_form_operation_is_called_with_basic_authentication(api, empty):
    fields = [
        {"name": "to", "in": "formData", "type": "array", "items": {"type": "string"}},
        {"name": "token", "in": "formData", "type": "string", "required": True, "description": "Authentication token"},
    ]
    paths = {"/notes": {"post": {"parameters": fields}}}
    api.routes["GET /s"] = 200, {"swagger": "2.0", "basePath": "/v1", "paths": paths}
    await empty.asks("wrap", "notes", "--openapi", f"{api.url}/s", "--basic-env", "NOTES_KEY", "--yes")
    async with session(empty) as s:
        await s.run("propose_notes_post_notes", arguments={"body": {"to": ["a&b", "c"]}})
    (request,) = api.sent("POST /v1/notes")
    assert parse_qsl(request.body) == [("to", "a&b,c")]
    assert request.headers["Authorization"] == "Basic YW5uOnZlcnktc2VjcmV0LWtleQ=="


def test_credentials_go_only_to_a_host_that_the_operator_named(api, empty):
    other = api.url.replace("127.0.0.1", "localhost")
    api.routes["GET /api.yaml"] = 200, NOTES.replace("/{version}", other)
    assert f"--url {other}" in wrap(empty, f"{api.url}/api.yaml", "--bearer-env", "NOTES_KEY").document["error"]["fix"]
    assert modes(wrap(empty, f"{api.url}/api.yaml", "--bearer-env", "NOTES_KEY", "--url", other))
    assert ["Authorization" in request.headers for request in api.requests] == [True, False]


@pytest.mark.parametrize(
    ("text", "options", "cause"),
    [
        ("<!doctype html>", (), "HTML"),
        ('{"openapi": "3.1.0",\n', (), "line 2"),
        ("openapi: 3.1.0\npaths: [\n", (), "line 3"),
        ("name: other", (), "neither OpenAPI 3"),
        ("a: &a [*a]", (), "Circular"),
        (LAUGHS, (), "2,000,000 values"),
        ("- " * 100_000, (), "100 levels"),
        ("openapi: 3.1.0\nservers: 5", (), "malformed"),
        ("openapi: 3.1.0", ("--url", "https://api.example.com"), "no operation"),
        (NOTES, (), "--url https://HOST/v1"),
        (NOTES, ("--operation", "createNot"), "create_note"),
        (json.dumps({"swagger": "2.0", "paths": {f"/{n}": {"get": {}} for n in range(101)}}), (), "--operation"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_invalid_openapi_spec_is_explained_and_creates_no_home(tmp_path, text, options, cause):
    (tmp_path / "api").write_text(text)
    assert cause in str(wrap(Desk(tmp_path / "home"), tmp_path / "api", *options).document["error"])
    assert not (tmp_path / "home").exists()


@pytest.mark.parametrize("location", ["https://[api/api.yaml", "file:///api.yaml"])
def test_a_url_without_a_valid_host_is_not_taken_for_a_file(tmp_path, location):
    assert "not a valid URL" in str(wrap(Desk(tmp_path / "home"), location).document["error"])


async def test_a_wrapped_call_runs_again_after_a_refusal_and_for_another_agent(api, desk):
    responses = [(403, {"message": "ask the owner"}), (201, {}), (201, {})]
    api.routes["POST /v1/notes"] = lambda _: responses.pop(0)
    async with session(desk) as s:
        refused = await s.run(CREATE, arguments=NOTE)
        assert (refused["state"], "ask the owner" in str(refused["untrusted"])) == ("FAILED", True)
        for agent in ("writer", "other"):
            await s.remit("token", "issue", "--agent", agent, "--out", str(desk.home / "tokens/current"))
            again = advised(await s.call(CREATE, arguments=NOTE))
            assert (await s.run(CREATE, arguments=NOTE, **again))["state"] == "SUCCESS"
            assert (await s.call(CREATE, arguments=NOTE, **again))["deduplicated"]
    assert len(api.sent("POST /v1/notes")) == 3


async def test_no_rule_approves_a_call_that_may_be_a_reworded_retry(api, desk):
    async with session(desk, allow_rules=True) as s:

        async def create(title):
            return await s.call(CREATE, arguments={"body": {"title": title}})

        await s.remit("reject", (await create("a"))["command_id"], "--because", "other", "--reason", "no")
        await s.remit("rule", "add", "notes", "--intent", "notes.create_note", "--count", "9")
        for title in "bc":
            waiting = await create(title)
            assert "rejection" in waiting["approval"]["why_manual"]
        await s.approve(waiting["command_id"])
        api.routes["POST /v1/notes"] = 500, {}
        lost = await create("d")
        assert (lost["approval"]["rule"], lost["answers"]["executed"]) == ("notes", "unknown")
        assert "unknown outcome" in (await create("e"))["approval"]["why_manual"]
    assert len(api.sent("POST /v1/notes")) == 2


async def test_a_path_value_cannot_spell_another_operation(api, empty):
    paths = ["/users/{name}", "/users/inactive", "/repos/{owner}/{repo}", "/repos/stale/{kind}.all", "/{any}/ann"]
    operations = {path: {"delete": {"operationId": f"drop{number}"}} for number, path in enumerate(paths)}
    operations["/users/ben"] = {"get": {}}
    file = empty.home / "api.json"
    file.write_text(json.dumps({"openapi": "3.0.0", "info": {}, "paths": operations}))
    modes(wrap(empty, file, "--url", api.url))
    api.routes |= {f"DELETE {path}": (204, "") for path in ("/users/ann", "/users/ben", "/repos/stale/forks")}
    async with session(empty) as s:
        for tool, arguments in [
            ("drop0", {"name": "inactive"}),
            ("drop0", {"name": "Inactive;x"}),
            ("drop2", {"owner": "stale", "repo": "forks.all"}),
        ]:
            refused = await s.call(f"propose_notes_{tool}", arguments=arguments)
            assert (refused.get("code"), "another operation" in str(refused)) == ("invalid_argument", True), refused
        for name in ("ann", "ben"):
            await s.run("propose_notes_drop0", arguments={"name": name})
        await s.run("propose_notes_drop2", arguments={"owner": "stale", "repo": "forks"})
    assert [each.line.split()[1] for each in api.requests] == ["/users/ann", "/users/ben", "/repos/stale/forks"]
