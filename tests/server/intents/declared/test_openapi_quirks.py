"""What real API descriptions get wrong or leave unsaid, judged by the requests that a server receives."""

import json
import tomllib
from urllib.parse import parse_qsl

import pytest

from server.setup.wrapping.choices import tool_fingerprint
from server.setup.wrapping.openapi.document import OpenApiDocument
from server.setup.wrapping.openapi.operations import operations_of
from server.setup.wrapping.openapi.tools import tool_for_operation
from tests.support.desk import Desk
from tests.system.e2e.agent_home import home_with, session

SHOP = """\
openapi: 3.0.3
paths:
  /projects/{id}/issues:
    parameters: [{name: id, in: path, description: The URL-encoded path., schema: {type: string}}]
    get:
      operationId: listIssues
      parameters:
        - {name: limit, in: query, schema: {type: integer, maximum: "100"}}
        - &ids {name: ids, in: query, schema: {type: array, items: {type: integer}}}
    delete: {operationId: deleteIssues, parameters: [*ids]}
  /projects/{id}/secrets/{name}: {get: {operationId: getValue}}
  /projects/{id}/contents/{path}:
    get: {operationId: getContents}
    delete: {operationId: deleteContents}
  /views.publish: {get: {operationId: views_publish}}
  /taxes:
    post:
      operationId: setTaxes
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema: {properties: {rates: {anyOf: [{type: array}, {enum: [""]}]}, meta: {type: object}}}
  /releases/{version}:
    get:
      responses:
        200: {content: {application/json: {schema: {properties: {url: {}, ref-name: {}, lastEvent: {}}}}}}
    put:
      operationId: updateRelease
      requestBody: {content: {application/json: {schema: {properties: {url: {}, ref-name: {}}}}}}
    patch:
      operationId: patchRelease
      summary: Change a release
      requestBody: {content: {application/merge-patch+json: {schema: {type: object}}}}
  /orders:
    get:
      operationId: listOrders
      parameters:
        - {name: after, in: query, schema: {type: integer}}
        - {name: level, in: query, schema: {type: string, enum: [1, 2]}}
        - {name: size, in: query, schema: {type: integer, enum: ["10", "20"]}}
    post:
      operationId: createOrder
      requestBody:
        content:
          application/json:
            schema: {properties: {items: {type: array, items: {type: integer}}, reference: {type: string}}}
  /filters:
    post:
      operationId: createFilter
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema: {properties: {rule: {type: object}, ids: {type: array}}}
            encoding: {rule: {contentType: application/json}, ids: {contentType: application/json}}
    put:
      operationId: replaceFilter
      requestBody:
        content:
          multipart/form-data:
            schema: {properties: {ids: {type: array}}}
            encoding: {ids: {contentType: application/json}}
  /incidents:
    post:
      operationId: createIncident
      requestBody:
        content:
          application/json:
            schema: {required: [title, status], properties: {title: {type: string}, status: {type: string}}}
            examples: {usual: {value: {title: Fire}}}
"""


@pytest.fixture
def desk(api, tmp_path):
    desk, file = home_with(tmp_path), tmp_path / "shop.yaml"
    file.write_text(SHOP)
    done = desk.remit("wrap", "shop", "--openapi", str(file), "--url", api.url, "--yes")
    assert [note for note in done.document["notes"] if "--unchecked-body create_incident" in note], done.stdout
    return desk


async def test_a_name_can_have_slashes_unless_it_would_reach_another_operation(api, desk):
    api.routes |= {"GET /projects/team%2Fjam/issues": (200, ["one"]), "GET /projects/7/contents/": (200, ["top"])}
    async with session(desk) as s:
        assert "one" in str(await s.call("query_shop_list_issues", arguments={"id": "team/jam", "ids": []}))
        assert "one" in str(await s.call("query_shop_list_issues", arguments={"id": "team%2Fjam", "ids": []}))
        assert "top" in str(await s.call("query_shop_get_contents", arguments={"id": "7", "path": ""}))
        for tool, arguments in [
            *(("query_shop_list_issues", {"id": each}) for each in ("7/secrets", "7\\Secrets;x", "a/../b", "a/", "")),
            *(("query_shop_list_issues", {"id": each}) for each in ("7%2Fsecrets", "7%2f%73ecrets", "a%2F%2E%2E%2Fb")),
            ("query_shop_list_issues", {"id": "7", "limit": 101}),
            ("propose_shop_delete_contents", {"id": "7", "path": ""}),
        ]:
            assert (await s.call(tool, arguments=arguments)).get("code") == "invalid_argument", arguments
    assert len(api.requests) == 3


async def test_a_write_is_refused_if_an_empty_list_would_vanish(api, desk):
    api.routes["POST /taxes"] = 200, {}
    async with session(desk) as s:
        for tool, arguments in [
            ("propose_shop_delete_issues", {"id": "7", "ids": []}),
            ("propose_shop_set_taxes", {"body": {"rates": []}}),
            ("propose_shop_set_taxes", {"body": {"meta": {"a": 1, "tags": {}}}}),
        ]:
            refused = await s.call(tool, arguments=arguments)
            assert (refused["code"], "would not be sent" in str(refused)) == ("invalid_argument", True)
        await s.run("propose_shop_set_taxes", arguments={"body": {"rates": ""}})
    assert [request.body for request in api.requests] == ["rates="]


async def test_a_put_is_compared_only_in_the_fields_that_it_can_set(api, desk):
    events = iter(range(99))
    api.routes["GET /releases/1"] = lambda _: (200, {"url": "old", "ref-name": "main", "lastEvent": next(events)})
    api.routes["PUT /releases/1"] = 200, {}
    call = {"version": "1", "body": {"url": "new"}}
    async with session(desk) as s:
        waiting = await s.call("propose_shop_update_release", arguments=call)
        shown = (await desk.asks("approve", waiting["command_id"], "--show")).stdout
        assert ("not sent" in shown, "lastEvent" in shown) == (True, False)
        assert (await s.run("propose_shop_update_release", arguments=call))["state"] == "SUCCESS"
    assert [json.loads(request.body) for request in api.sent("PUT /releases/1")] == [{"url": "new"}]


async def test_agent_and_approver_are_told_that_a_merge_patch_replaces_lists(desk):
    table = tomllib.loads((desk.home / "intents/shop.toml").read_text())["tools"]["patch_release"]
    assert "replaces the whole existing list" in table["description"]
    async with session(desk) as s:
        waiting = await s.call("propose_shop_patch_release", arguments={"version": "1", "body": {"tags": ["a"]}})
        assert "replaces whole lists" in (await desk.asks("approve", waiting["command_id"], "--show")).stdout


async def test_the_operator_can_leave_a_wrongly_described_body_to_the_api(api, desk):
    api.routes["POST /incidents"] = 201, {}
    call = {"body": {"title": "Fire", "status": None}}
    assert (await desk.asks("wrap", "shop", "--unchecked-body", "list_issues", "--yes")).error == "usage"
    assert (await desk.asks("wrap", "shop", "--unchecked-body", "create_*", "--yes")).code == 0
    async with session(desk) as s:
        assert (await s.run("propose_shop_create_incident", arguments=call))["state"] == "SUCCESS"
    assert [json.loads(request.body) for request in api.requests] == [call["body"]]


def test_a_get_that_changes_data_asks_and_is_flagged_as_a_read(desk):
    assert tomllib.loads((desk.home / "intents/shop.toml").read_text())["tools"]["views_publish"]["mode"] == "ask"
    assert "--ask views_publish" in desk.remit("wrap", "shop", "--read", "views_publish", "--yes").stdout


def test_fingerprints_in_existing_files_still_match():
    tools = {each.name: tool_for_operation(each, ()) for each in operations_of(OpenApiDocument(SHOP))}
    found = {name: list(tool_fingerprint(tools[name]).values())[1:] for name in ("update_release", "patch_release")}
    assert found == {
        "update_release": ["bf38334056364ec2", "40dcc0d88014d125", "63036596b5aa2482"],
        "patch_release": ["9120340295d12821", "ca18479ce67f5d0f", "440d8348d1e16ebf"],
    }


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("openapi: 3.0.0\ninfo:\n\ttitle: Shop\n", "Line 3 has a tab"),
        ("openapi:\u00a03.0.0\n\ninfo: {}\n", "Line 1 has a no-break space"),
        ("\u200bopenapi: 3.0.0\n", "Line 1 has a zero width space"),
        ('{"openapi":\n\u00a0"3.0.0"}', "Line 2 has a no-break space"),
    ],
)
def test_an_invisible_character_that_breaks_a_description_is_named(tmp_path, text, cause):
    (tmp_path / "api").write_text(text)
    done = Desk(tmp_path / "home").remit("wrap", "shop", "--openapi", str(tmp_path / "api"), "--yes")
    assert cause in done.document["error"]["fix"]


async def test_json_in_a_form_long_ids_and_choices_of_the_wrong_type(api, desk):
    api.routes |= dict.fromkeys(("GET /orders", "POST /orders", "POST /filters", "PUT /filters"), (200, {}))
    long_id = str(2**60 + 1)
    async with session(desk) as s:
        await s.call("query_shop_list_orders", arguments={"after": long_id, "level": "2", "size": 10})
        assert (await s.call("query_shop_list_orders", arguments={"level": "3"}))["code"] == "invalid_argument"
        for tool, body in [
            ("create_order", {"items": [long_id, 7], "reference": long_id}),
            ("create_filter", {"rule": {"a": [1]}, "ids": []}),
            ("replace_filter", {"ids": [1, 2]}),
        ]:
            await s.run(f"propose_shop_{tool}", arguments={"body": body})
    assert api.sent("GET /orders")[0].query == {"after": long_id, "level": "2", "size": "10"}
    assert json.loads(api.sent("POST /orders")[0].body) == {"items": [2**60 + 1, 7], "reference": long_id}
    assert dict(parse_qsl(api.sent("POST /filters")[0].body)) == {"rule": '{"a":[1]}', "ids": "[]"}
    assert "application/json\r\n\r\n[1,2]\r\n" in api.sent("PUT /filters")[0].body
