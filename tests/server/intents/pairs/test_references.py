"""An API takes a reference in one form and returns it in another. Each undo must send the form that it takes."""

import json
import tomllib
from dataclasses import replace

import pytest

from server.intents.pairs.restore import plan_restore
from server.intents.pairs.state import ROUND_TRIP, ObjectState
from server.intents.pairs.terms import Terms
from server.setup.wrapping.openapi.missing_ids import seems_to_lack_ids
from server.setup.wrapping.openapi.schemas import _Place
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, plan, serving, undo
from tests.support.wrapping.one_resource import page_of
from tests.support.wrapping.paired_calls import call_with, saved

TEXT = {"type": "string"}
AN_ID = TEXT | {"description": "The user's ID."}
NUMBER = {"type": "integer"}
ANN = {"gid": "12", "name": "Ann"}
BOB = {"gid": "13", "name": "Bob"}
NUMBERED = {"id": 12, "name": "Ann"}
SERVICE = {"id": "PX4T9QA", "type": "service", "summary": "Shop", "self": "https://x.example/services/PX4T9QA"}
TENANT = {"id": 5, "url": "https://x.example/tenants/5/", "name": "Acme", "slug": "acme", "depth": 1}


def record(required=(), **properties):
    return {"type": "object", "properties": properties, "required": list(required)}


def listing(items, **keys):
    return {"type": "array", "items": items, **keys}


TYPED = record(["id", "type"], id=TEXT, type={"enum": ["service_reference"]})
SLUGGED = record(["name", "slug"], name=TEXT, slug=TEXT)


def put(body, request="PUT /tasks/${args.id}", **properties):
    return call_with({"body": body}, {"body": record(notes=TEXT, **properties)}, request=request)


@pytest.mark.parametrize(
    ("schema", "stored", "restored"),
    [
        (TEXT, ANN, "12"),
        (TEXT, {"gid": "12", "name": "13"}, "12"),
        (NUMBER, NUMBERED, 12),
        (TEXT, NUMBERED | {"login": "ann"}, "ann"),
        (AN_ID, NUMBERED | {"login": "ann"}, "12"),
        (TEXT | {"description": "An email address."}, ANN | {"email": "a@x.example"}, "a@x.example"),
        (TEXT | {"format": "uri"}, TENANT, TENANT["url"]),
        (listing(NUMBER), [NUMBERED], [12]),
        (listing(TEXT, description="Their names."), [ANN, BOB], ["Ann", "Bob"]),
        ({"enum": ["active", "planned"], **TEXT}, {"value": "active", "label": "Active"}, "active"),
        (record(id=TEXT, type=TEXT), SERVICE, {"id": "PX4T9QA", "type": "service"}),
        (TYPED, SERVICE, {"id": "PX4T9QA", "type": "service_reference"}),
        (SLUGGED, TENANT, {"name": "Acme", "slug": "acme"}),
        (record(id=NUMBER), 12, {"id": 12}),
        (listing(record(user=TEXT, role=TEXT)), [{"user": ANN, "role": "x"}], [{"user": "12", "role": "x"}]),
    ],
)
def test_an_omitted_reference_goes_back_in_the_form_of_the_schema(schema, stored, restored):
    state = saved(put({"notes": "New"}, owner=schema), {"notes": "Old", "owner": stored})
    assert plan_restore(state).arguments["body"] == {"notes": "Old", "owner": restored}


@pytest.mark.parametrize(
    ("schema", "sent", "stored", "now", "restored"),
    [
        (TEXT, "13", ANN, BOB, "12"),
        (TEXT, "bob", NUMBERED | {"login": "ann"}, {"id": 13, "login": "bob"}, "ann"),
        (TEXT, "PQ77AB2", {"id": "PX4T9QA", "name": "Ann"}, {"id": "PQ77AB2", "name": "Bob"}, "PX4T9QA"),
        (TEXT, "/users/13", {"@id": "/users/12", "name": "Ann"}, {"@id": "/users/13", "name": "Bob"}, "/users/12"),
        (TEXT, "u7", {"id": "u12", "name": "Ann"}, {"id": "u7", "name": "Bob"}, "u12"),
        (AN_ID, "PQ77AB2", NUMBERED | {"uid": "PX4T9QA"}, {"id": 13, "uid": "PQ77AB2"}, "PX4T9QA"),
        (AN_ID, "bob", {"id": "ann", "name": "Ann Lee"}, {"id": "bob", "name": "Bob"}, "ann"),
        ({"type": ["string", "null"]}, None, ANN, None, "12"),
        (listing(NUMBER), [], [NUMBERED], [], [12]),
        (
            TYPED,
            {"type": "service_reference", "id": "PB"},
            SERVICE,
            SERVICE | {"id": "PB"},
            {"id": "PX4T9QA", "type": "service_reference"},
        ),
        (
            SLUGGED,
            {"name": "B", "slug": "b"},
            TENANT,
            TENANT | {"id": 6, "name": "B", "slug": "b"},
            {"name": "Acme", "slug": "acme"},
        ),
        (record(user=TEXT), {"user": "13"}, {"user": ANN}, {"user": BOB}, {"user": "12"}),
    ],
)
def test_a_sent_reference_goes_back_in_that_form(schema, sent, stored, now, restored):
    call = put({"owner": sent}, "PATCH /tasks/${args.id}", owner=schema)
    assert plan_restore(saved(call, {"owner": stored})).arguments["body"] == {"owner": restored}
    assert ObjectState(call, {"owner": now}).readings()[ROUND_TRIP].value is True


@pytest.mark.parametrize(
    ("schema", "stored"),
    [(AN_ID, {"user_id": "12", "username": "ann"}), (TEXT | {"description": "The owner. Shown by the title."}, ANN)],
)
def test_a_name_is_not_sent_where_the_api_may_take_an_id(schema, stored):
    restore = plan_restore(saved(put({"notes": "New"}, owner=schema), {"notes": "Old", "owner": stored}))
    assert restore.unwritable == ["owner"]


def wrapped_in(name, members, request, **others):
    schema = record(**{name: record(**dict.fromkeys(members, TEXT))}, **others)
    return call_with({"body": {name: {members[0]: "New"}}}, {"body": schema}, request=request)


@pytest.mark.parametrize(
    ("call", "is_wrapper"),
    [
        (wrapped_in("post", ["raw"], "PUT /p/${args.id}"), True),
        (wrapped_in("post", ["raw"], "PUT /posts/${args.id}.json", bump=TEXT), True),
        (wrapped_in("entry", ["raw", "a", "b", "c"], "PUT /p/${args.id}", bump=TEXT), True),
        (wrapped_in("raw", ["raw"], "PUT /p/${args.id}"), True),
        (wrapped_in("author", ["raw", "a"], "PUT /posts/${args.id}", bump=TEXT), False),
    ],
)
def test_a_wrapped_body_is_matched_with_a_flat_read(call, is_wrapper):
    state = ObjectState(call, {"id": 2, "raw": "Old", "a": "", "b": "", "c": ""})
    assert [each.sent for each in state.compared] == (["New"] if is_wrapper else [])


def test_the_page_of_an_earlier_release_keeps_its_guard():
    call = wrapped_in("post", ["raw"], "PUT /p/${args.id}")
    document = Terms().to_document()
    del document["matching"]
    earlier = Terms.from_document(document)
    assert ObjectState(replace(call, terms=earlier), {"id": 2, "raw": "Old"}).is_part
    assert earlier.to_document() == document


class Task:
    """One task, whose API refuses an assignee that is no known ID."""

    def __init__(self, api, people, *, merges):
        self.stored = {"id": 1, "title": "Call", "notes": "Old", "assignee": people["12"]}
        self.people = people
        self.merges = merges
        api.routes["GET /tasks/1.json"] = lambda _: (200, self.stored)
        api.routes["PUT /tasks/1.json"] = self._write

    def _write(self, request):
        sent = json.loads(request.body)["task"]
        if sent.get("assignee", "12") not in self.people:
            return 400, {"error": "unknown assignee"}
        if "assignee" in sent:
            sent["assignee"] = self.people[sent["assignee"]]
        self.stored = self.stored | ({} if self.merges else {"assignee": None}) | sent
        return 200, self.stored


async def wrap_tasks(desk, api, *options, schemas=None, **fields):
    body = record(task=record(notes=TEXT, **fields))
    item = {
        "parameters": [{"name": "id", "in": "path", "required": True, "schema": NUMBER}],
        "get": {"operationId": "getTask"},
        "put": {"operationId": "updateTask", "requestBody": {"content": {"application/json": {"schema": body}}}},
    }
    description = {"openapi": "3.0.3", "paths": {"/tasks/{id}.json": item}, "components": {"schemas": schemas or {}}}
    file = desk.home.parent / "api.json"
    file.write_text(json.dumps(description))
    await desk.wrapped("work", "--openapi", str(file), "--url", api.url, *options)


def edit(**task):
    return "work_update_task", {"id": 1, "body": {"task": task}}


@pytest.mark.parametrize(("merges", "sent_back"), [(True, {}), (False, {"assignee": "12"})])
async def test_an_undo_omits_only_a_reference_that_the_write_has_kept(desk, api, merges, sent_back):
    task = Task(api, {"12": ANN, "13": BOB}, merges=merges)
    before = task.stored
    await wrap_tasks(desk, api, assignee=TEXT)
    async with serving(desk) as agent:
        undone = await undo(agent, await agent.run(*edit(notes="New")))
        assert (undone["state"], undone["verified"], task.stored) == ("SUCCESS", True, before)
        assert json.loads(api.sent("PUT /tasks/1.json")[-1].body) == {"task": {"notes": "Old", **sent_back}}

        done = await plan(agent, "Hand over", [edit(assignee="13", notes="Bob's"), edit(notes="Later")])
        assert (await undo(agent, done))["state"] == "SUCCESS"
    assert task.stored == before


@pytest.mark.parametrize("merges", [True, False])
async def test_no_undo_is_promised_if_the_form_of_a_reference_is_unknown(desk, api, merges):
    task = Task(api, {"12": NUMBERED}, merges=merges)
    await wrap_tasks(desk, api, assignee=TEXT)
    async with serving(desk) as agent:
        waiting = await agent.propose(*edit(notes="New"))
        assert "promises no undo" in (await page_of(desk, waiting))[0]
        await undo(agent, await approved(agent, waiting))
    assert task.stored["notes"] == ("Old" if merges else "New")
    assert len(api.sent("PUT /tasks/1.json")) == (2 if merges else 1)


READ_ONLY = TEXT | {"readOnly": True}
SCHEMAS = {
    "Base": record(id=READ_ONLY, type=READ_ONLY, summary=READ_ONLY),
    "Reference": {"allOf": [{"$ref": "#/components/schemas/Base"}, {"required": ["id", "type"]}]},
    "Line": record(["id", "text"], id=READ_ONLY, text=TEXT) | {"additionalProperties": False},
}
NESTED = {
    "service": {"$ref": "#/components/schemas/Reference"},
    "lines": listing({"$ref": "#/components/schemas/Line"}),
}


@pytest.mark.parametrize("is_inlined", [True, False])
async def test_a_nested_read_only_id_can_be_sent(desk, api, monkeypatch, is_inlined):
    monkeypatch.setattr("server.setup.wrapping.openapi.schemas.INLINED_MAX", 50 if is_inlined else 0)
    Task(api, {"12": ANN}, merges=True)
    await wrap_tasks(desk, api, schemas=SCHEMAS, **NESTED)
    async with serving(desk) as agent:
        lines = [{"id": "4", "text": "Kept"}, {"text": "New"}]
        waiting = await agent.propose(*edit(service={"id": "P1", "type": "service"}, lines=lines))
        assert waiting["state"] == "AWAITING_APPROVAL"
        assert "ignore" not in (await page_of(desk, waiting))[0]
        assert (await agent.propose(*edit(service={"type": "service"})))["code"] == "invalid_argument"


@pytest.mark.parametrize(
    ("name", "others"), [("serviceId", {"title": TEXT}), ("service_uuid", {"title": TEXT}), ("sid", {}), ("href", {})]
)
async def test_a_nested_read_only_id_can_have_any_name(desk, api, name, others):
    await wrap_tasks(desk, api, service=record([name], **{name: READ_ONLY}, created=READ_ONLY, **others))
    table = tomllib.loads((desk.home / "intents/work.toml").read_text())["tools"]["update_task"]
    service = json.loads(table["input_schema"])["properties"]["body"]["properties"]["task"]["properties"]["service"]
    assert list(service["properties"]) == [name, *others]


async def test_an_earlier_file_gets_the_ids_by_the_step_that_doctor_names(desk, api, monkeypatch):
    def table():
        return tomllib.loads((desk.home / "intents/work.toml").read_text())["tools"]["update_task"]

    with monkeypatch.context() as earlier:
        earlier.setattr("server.setup.wrapping.openapi.schemas._nested_place", lambda _, __, depth: _Place(depth))
        await wrap_tasks(desk, api, schemas=SCHEMAS, **NESTED)
    assert "schema_lacks_ids" in (await desk.asks("doctor")).stdout
    await wrap_tasks(desk, api, schemas=SCHEMAS, **NESTED)
    assert table()["mode"] == "ask"
    assert not seems_to_lack_ids(table())
