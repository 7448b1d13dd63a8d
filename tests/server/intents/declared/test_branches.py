"""A value that fits no branch of a schema gets the fault of the branch that it chose."""

import json

import pytest

from server.intents.declared.schemas.json_schema import JsonSchema

TEXT = {"type": "string"}


def branch(tag, *required, **optional):
    members = {"action": tag, **dict.fromkeys(required, TEXT), **optional}
    return {"type": "object", "properties": members, "required": ["action", *required], "additionalProperties": False}


CLOSE = branch({"const": "close"}, "ticket")
ASSIGN = branch({"const": "assign"}, "ticket", "owner", priority={"enum": ["low", "high"]})
TICKETS = {
    "oneOf": {"oneOf": [CLOSE, ASSIGN]},
    "anyOf": {"anyOf": [ASSIGN, CLOSE, False]},
    "references": {"$defs": {"a": CLOSE, "b": ASSIGN}, "oneOf": [{"$ref": "#/$defs/a"}, {"$ref": "#/$defs/b"}]},
    "optional": {"anyOf": [{"oneOf": [CLOSE, ASSIGN]}, {"type": "null"}]},
    "enums": {
        "oneOf": [
            branch({"enum": ["close", "resolve"]}, "ticket"),
            branch({"enum": ["assign", "reassign"]}, "ticket", "owner", priority={"enum": ["low", "high"]}),
        ]
    },
}


def problem(schema, value):
    with pytest.raises(ValueError, match=r"value|propert") as refused:
        JsonSchema("schema", json.dumps(schema)).validated(value, advise=False)
    return str(refused.value)


@pytest.mark.parametrize("schema", TICKETS.values(), ids=TICKETS)
@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ({"action": "assign", "ticket": "8"}, "'owner' is a required property"),
        ({"action": "assign"}, "'ticket' is a required property"),
        ({"action": "assign", "ticket": "8", "owner": 7}, "`owner`: the value is not of type 'string'"),
        ({"action": "assign", "ticket": "8", "owner": "a", "priority": "x"}, "`priority`: the value is not one of"),
        ({"action": "close", "ticket": "8", "owner": "a"}, "'owner' was unexpected"),
        ({"ticket": "8"}, "'action' is a required property"),
    ],
)
def test_the_fault_is_that_of_the_chosen_branch(schema, value, expected):
    assert expected in problem(schema, value)


@pytest.mark.parametrize("schema", TICKETS.values(), ids=TICKETS)
def test_an_unknown_action_is_told_those_of_all_branches(schema):
    told = problem(schema, {"action": "delete", "ticket": "8"})
    assert told.startswith("`action`: the value is not one of")
    assert "'close'" in told
    assert "'assign'" in told


def test_a_fault_inside_a_list_has_its_path():
    schema = {"properties": {"steps": {"type": "array", "items": TICKETS["oneOf"]}}}
    steps = [{"action": "close", "ticket": "7"}, {"action": "assign", "ticket": "8"}]
    assert problem(schema, {"steps": steps}) == "`steps.1`: 'owner' is a required property"
    assert problem(schema, {"steps": [{"action": "x", "ticket": "7"}]}).startswith("`steps.0.action`: ")


@pytest.mark.parametrize("others", [[], [{"type": "null"}]])
def test_a_wrong_option_does_not_rule_out_its_branch(others):
    by_path = {"type": "object", "properties": {"path": TEXT, "mode": {"enum": ["a", "b"]}}, "required": ["path"]}
    by_url = {"type": "object", "properties": {"url": TEXT}, "required": ["url"]}
    assert problem({"anyOf": [by_url, by_path, *others]}, {"path": "x", "mode": "c"}).startswith("`mode`: ")
