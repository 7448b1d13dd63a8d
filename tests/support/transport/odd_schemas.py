"""Valid schemas of a tool's arguments that a vendor or a client cannot take, each with a valid and an invalid value."""

TEXT = {"type": "string"}
NUMBER = {"type": "number"}
NODE = {
    "type": "object",
    "properties": {"name": TEXT, "children": {"type": "array", "items": {"$ref": "#/$defs/node"}}},
}
DEFINITIONS = {"node": NODE, "a/b": {"type": "object", "properties": {"id": TEXT}, "required": ["id"]}}
ODD_SCHEMAS = {
    "no_items": ({"type": "array"}, [1, [{}], None], "a"),
    "many_types": ({"type": ["string", "integer", "object", "array"], "minLength": 2}, [{"a": 1}], "a"),
    "array_or_null": ({"type": ["array", "null"], "items": TEXT, "description": "Tags."}, None, [1]),
    "object_or_null": ({"type": ["null", "object"], "properties": {"a": TEXT}, "required": ["a"]}, None, {}),
    "enum_or_null": ({"type": ["string", "null"], "enum": ["a", None]}, None, "null"),
    "empty_choice": ({"enum": ["", "a"]}, "", "b"),
    "number_choice": ({"type": "integer", "enum": [1, 2]}, 2, 3),
    "constant": ({"const": True}, True, "true"),
    "any_value": ({"type": "object", "properties": {"a": True, "b": {"description": "B."}}}, {"a": [], "b": 1}, 1),
    "no_type": ({"properties": {"a": {"items": TEXT}}, "required": ["a", "b"]}, {"a": [], "b": 1}, {"a": []}),
    "older_tuple": ({"type": "array", "items": [TEXT, NUMBER], "additionalItems": False}, ["a", 1], [1, "a"]),
    "tuple": ({"type": "array", "prefixItems": [TEXT, NUMBER], "items": False}, ["a", 1], ["a", 1, 1]),
    "older_limit": ({"type": "number", "minimum": 0, "exclusiveMinimum": True}, 0.5, 0),
    "reference": ({"$ref": "#/$defs/a~1b", "title": "An object"}, {"id": "a"}, {}),
    "recursion": ({"$ref": "#/$defs/node"}, {"children": [{"children": [{"name": "a"}]}]}, {"children": [1]}),
    "all_of": ({"allOf": [{"$ref": "#/$defs/a~1b"}, {"properties": {"n": NUMBER}}]}, {"id": "a"}, {"id": "a", "n": ""}),
    "one_of": ({"oneOf": [{"const": "a"}, {"type": "array"}, {"type": "integer"}]}, [], "b"),
    "either_name": (
        {"type": "object", "properties": {"a": TEXT, "b": TEXT}, "anyOf": [{"required": ["a"]}, {"required": ["b"]}]},
        {"b": ""},
        {},
    ),
    "condition": ({"type": "object", "if": {"required": ["a"]}, "then": {"required": ["b"]}}, {}, {"a": 1}),
    "unicode_pattern": ({"type": "string", "pattern": r"^\p{L}+$"}, "é", 1),
    "header": ({"type": "string", "x-mcp-header": "Owner"}, "acme", 1),
}


def arguments_schema(name):
    """Return an input schema whose one argument, `value`, has that schema."""
    return {"type": "object", "properties": {"value": ODD_SCHEMAS[name][0]}, "$defs": DEFINITIONS}
