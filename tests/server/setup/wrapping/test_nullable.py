"""`"nullable": true` in a wrapped tool's schema allows null, and the agent is told what is not passed on."""

import json

import pytest
from jsonschema import Draft202012Validator

from server.gateway.texts.portable_schemas import portable_schema
from server.gateway.texts.server_instructions import instructions_left_out, joined_instructions
from server.intents.declared.schemas.json_schema import JsonSchema
from tests.server.setup.wrapping.profiled import plan, serving
from tests.testbeds.tools_mcp import Upstream, tool

TEXT = {"type": "string"}
NULLABLE = {"nullable": True}
DEFINITIONS = {
    "text": TEXT,
    "optional": TEXT | NULLABLE,
    "node": {"type": "object", "properties": {"next": {"$ref": "#/definitions/node"}}} | NULLABLE,
}
# Each has a schema, a value with a null that it allows, and a value that it refuses.
CASES = {
    "type": (TEXT | NULLABLE, None, 1),
    "types": ({"type": ["string", "boolean"]} | NULLABLE, None, 1),
    "enum": (TEXT | {"enum": ["a", "b"]} | NULLABLE, None, "c"),
    "const": ({"const": "a"} | NULLABLE, None, "c"),
    "beside_ref": ({"$ref": "#/definitions/text"} | NULLABLE, None, 1),
    "behind_ref": ({"$ref": "#/definitions/optional"}, None, 1),
    "recursive": ({"$ref": "#/definitions/node"}, {"next": {"next": None}}, {"next": 1}),
    "all_of": ({"allOf": [{"$ref": "#/definitions/text"}]} | NULLABLE, None, 1),
    "any_of": ({"anyOf": [TEXT, {"type": "boolean"}]} | NULLABLE, None, 1),
    "branch": ({"anyOf": [TEXT | NULLABLE, {"type": "boolean"}]}, None, 1),
    "branches": ({"oneOf": [TEXT | NULLABLE, {"type": "boolean"} | NULLABLE]}, None, 1),
    "second_branch": (
        {"oneOf": [{"type": "array", "items": TEXT | NULLABLE}, {"type": "array", "items": {"type": "null"}}]},
        [None],
        [1],
    ),
    "deep": (
        {"type": "array", "items": {"type": "object", "properties": {"a": TEXT | NULLABLE, "b": TEXT}}},
        [{"a": None}],
        [{"b": None}],
    ),
    "map": ({"type": "object", "additionalProperties": TEXT | NULLABLE}, {"a": None}, None),
    "named_so": (
        {"type": "object", "properties": {"nullable": TEXT | NULLABLE, "b": TEXT | {"nullable": False}}},
        {"nullable": None},
        {"b": None},
    ),
}


@pytest.mark.parametrize("draft", [{}, {"$schema": "http://json-schema.org/draft-07/schema#"}], ids=["2020", "7"])
@pytest.mark.parametrize("case", CASES)
def test_null_is_accepted_and_published(case, draft):
    member, allowed, refused = CASES[case]
    document = {"type": "object", "properties": {"x": member}, "required": ["x"], "definitions": DEFINITIONS} | draft
    schema = JsonSchema("input_schema", json.dumps(document))
    assert schema.validated({"x": allowed}) == {"x": allowed}
    for wrong in ({"x": refused}, {}):
        with pytest.raises(ValueError, match="x"):
            schema.validated(wrong)
    published = Draft202012Validator(portable_schema(schema.nested_at("")))
    assert (published.is_valid({"x": allowed}), published.is_valid({"x": refused})) == (True, False)
    assert schema.document == document  # versions and pinned definitions are made from it


async def test_null_reaches_the_server_from_a_read_a_write_and_a_plan(desk, tmp_path):
    properties = {name: member for name, (member, _, _) in CASES.items()}
    arguments = {name: allowed for name, (_, allowed, _) in CASES.items()}
    tools = [tool(name, properties, read_only=name == "look", definitions=DEFINITIONS) for name in ("look", "save")]
    upstream = Upstream(tmp_path / "server", *tools)
    await desk.wrapped("notes", command=upstream.command)
    planned = [arguments | {"type": text} for text in ("first", "second")]
    async with serving(desk) as agent:
        await agent.read("notes_look", **arguments)
        alone = await agent.run("notes_save", arguments)
        in_plan = await plan(agent, "Save twice", [("notes_save", each) for each in planned])
    assert (alone["state"], in_plan["state"]) == ("SUCCESS", "SUCCESS")
    assert [call["arguments"] for call in upstream.received()] == [arguments, arguments, *planned]


def test_a_servers_instructions_come_with_a_note_that_its_resources_are_not_passed_on():
    note = "resources and prompts are not passed on"
    assert note in joined_instructions("Own.", {"docs": "First list the resources."})
    assert note in instructions_left_out({"docs": "First list the resources. " * 200})
    assert note not in joined_instructions("Own.", {"docs": ""})
    assert instructions_left_out({"docs": "Be brief."}) is None
