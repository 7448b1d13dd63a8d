"""The published form of a schema suits every vendor, and refuses nothing that the original accepts."""

import copy
import json

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from jsonschema import Draft202012Validator

from server.gateway.texts.portable_schemas import portable_schema
from tests.support.transport.odd_schemas import ODD_SCHEMAS, TEXT, arguments_schema
from tests.support.transport.vendor_schemas import anthropic_faults, google_json_faults, openai_faults


def faults(schema):
    return anthropic_faults(schema) + openai_faults(schema) + google_json_faults(schema)


def accepts(schema, value):
    return Draft202012Validator(schema).is_valid(value)


@pytest.mark.parametrize("name", ODD_SCHEMAS)
def test_an_odd_schema_keeps_its_meaning(name):
    _, valid, invalid = ODD_SCHEMAS[name]
    original = arguments_schema(name)
    before = copy.deepcopy(original)
    published = portable_schema(original)
    assert faults(published) == []
    assert accepts(published, {"value": valid})
    assert not accepts(published, {"value": invalid})
    assert original == before


def test_a_rule_that_has_no_portable_form_is_described():
    def published(name):
        return portable_schema(arguments_schema(name))["properties"]["value"]

    assert "1, 2" in published("number_choice")["description"]
    assert r"^\p{L}+$" in published("unicode_pattern")["description"]
    assert "`value`" in published("recursion")["properties"]["children"]["items"]["description"]


def test_a_plain_schema_stays_as_it_is_even_if_its_names_and_data_look_like_keywords():
    names = ("$ref", "definitions", "x-mcp-header", "type", "oneOf", "id")
    schema = {
        "type": "object",
        "properties": {name: TEXT | {"title": name, "x-order": 1} for name in names},
        "default": {"$ref": "#", "type": ["array"]},
        "additionalProperties": False,
    }
    assert portable_schema(schema) == schema


def test_definitions_that_multiply_do_not_multiply_the_size():
    definitions = {
        f"d{level}": {"type": "object", "properties": {name: {"$ref": f"#/$defs/d{level + 1}"} for name in "abcd"}}
        for level in range(500)
    }
    published = portable_schema({"$ref": "#/$defs/d0", "$defs": definitions | {"d500": TEXT}})
    assert len(json.dumps(published)) < 30_000
    assert faults(published) == []


NAMES = st.sampled_from("ab")
SCALARS = st.sampled_from([None, True, False, 0, 1, 2, 1.5, "", "a", "ab"])
VALUES = st.recursive(SCALARS, lambda inner: st.lists(inner, max_size=2) | st.dictionaries(NAMES, inner), max_leaves=4)
TYPES = st.sampled_from(["string", "number", "integer", "boolean", "object", "array", "null"])


def schemas_around(inner):
    several = st.lists(inner, min_size=1, max_size=2)
    keywords = {
        "enum": st.lists(VALUES, min_size=1, max_size=3),
        "minimum": st.just(1),
        "maxLength": st.just(1),
        "maxItems": st.just(1),
        "required": st.lists(NAMES, unique=True),
        "properties": st.dictionaries(NAMES, inner),
        **dict.fromkeys(("items", "additionalProperties", "not"), inner),
        **dict.fromkeys(("anyOf", "oneOf", "allOf", "prefixItems"), several),
    }
    chosen = st.lists(st.sampled_from(sorted(keywords)), max_size=3, unique=True)
    types = st.lists(TYPES, min_size=1, max_size=5, unique=True)
    return chosen.flatmap(lambda names: st.fixed_dictionaries({"type": types} | {key: keywords[key] for key in names}))


SCHEMAS = st.recursive(st.booleans() | st.fixed_dictionaries({"type": TYPES}), schemas_around, max_leaves=6)


@settings(max_examples=150, deadline=None)
@given(SCHEMAS, st.lists(VALUES, min_size=8, max_size=8))
def test_no_valid_value_is_refused(schema, values):
    original = {"type": "object", "properties": {"value": schema}}
    published = portable_schema(original)
    assert faults(published) == []
    for value in values:
        assert accepts(published, {"value": value}) or not accepts(original, {"value": value})
