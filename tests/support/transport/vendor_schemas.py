"""What the APIs of Anthropic, OpenAI and Google require of a tool. Each function lists a schema's faults.

The rules are a reading of the vendors' references, and of the errors that their users have published. No API is called.
"""

import re

from jsonschema import Draft202012Validator

TOOL_NAME = re.compile(r"[a-zA-Z_][a-zA-Z0-9_-]{0,63}")
"""What all three accept."""
_GOOGLE_FIELDS = {
    *("type", "format", "title", "description", "nullable", "enum", "default", "example", "anyOf"),
    *("items", "minItems", "maxItems", "properties", "required", "minProperties", "maxProperties", "propertyOrdering"),
    *("minLength", "maxLength", "pattern", "minimum", "maximum"),
}
_GOOGLE_TYPE_OF_FIELD = {"items": "array", "properties": "object", "required": "object", "enum": "string"}


def subschemas(schema, path=""):
    """Yield the path and the value of the schema and of each one inside it."""
    yield path, schema
    if not isinstance(schema, dict):
        return
    for keyword in ("properties", "$defs", "definitions"):
        for name, member in schema.get(keyword, {}).items():
            yield from subschemas(member, f"{path}/{keyword}/{name}")
    for keyword in ("anyOf", "oneOf", "allOf", "prefixItems"):
        for number, member in enumerate(schema.get(keyword, ())):
            yield from subschemas(member, f"{path}/{keyword}/{number}")
    for keyword in ("items", "additionalProperties"):
        if (keyword == "items" and keyword in schema) or isinstance(schema.get(keyword), dict):
            yield from subschemas(schema[keyword], f"{path}/{keyword}")


def anthropic_faults(schema):
    faults = _top_level_faults(schema, ("anyOf", "oneOf", "allOf"))
    names = schema.get("properties", {})
    faults += [f"{name}: invalid property key" for name in names if not re.fullmatch(r"[a-zA-Z0-9_.-]{1,64}", name)]
    return faults + _draft_faults(schema)


def openai_faults(schema):
    """The rules outside strict mode."""
    faults = _top_level_faults(schema, ("anyOf", "oneOf", "allOf", "enum", "not"))
    if "properties" not in schema:
        faults.append("object schema missing properties")
    for path, each in subschemas(schema):
        if isinstance(each, dict) and "array" in each.get("type", ()) and "items" not in each:
            faults.append(f"{path}: array schema missing items")
    return (
        faults + _draft_faults(schema, format_checker=Draft202012Validator.FORMAT_CHECKER) + _reference_faults(schema)
    )


def google_json_faults(schema):
    """The rules for `parametersJsonSchema`."""
    faults = _top_level_faults(schema, ()) + _reference_faults(schema)
    for path, each in subschemas(schema):
        if not isinstance(each, dict):
            continue
        if "$ref" in each and each.keys() - {"$ref", "description", "default"}:
            faults.append(f"{path}: $ref was set alongside unsupported fields")
        if each.get("type") == "array" and "items" not in each and "prefixItems" not in each:
            faults.append(f"{path}: missing items")
    return faults


def google_faults(schema):
    """The rules for `parameters`, which takes a subset of OpenAPI 3.0. Clients convert a JSON Schema to it."""
    faults = _top_level_faults(schema, ())
    for path, each in subschemas(schema):
        if not isinstance(each, dict):
            faults.append(f"{path}: not a schema")
            continue
        kind = each.get("type")
        faults += [f"{path}: unknown name {name}" for name in each.keys() - _GOOGLE_FIELDS]
        faults += [
            f"{path}: {name} is only allowed for {wanted}"
            for name, wanted in _GOOGLE_TYPE_OF_FIELD.items()
            if name in each and kind != wanted
        ]
        if not isinstance(kind, str) and (kind or "anyOf" not in each):
            faults.append(f"{path}: needs one type")
        if kind == "array" and not each.get("items"):
            faults.append(f"{path}: missing items")
        if not all(value and isinstance(value, str) for value in each.get("enum", ())):
            faults.append(f"{path}: an enum takes strings that are not empty")
        if set(each.get("required", ())) - each.get("properties", {}).keys():
            faults.append(f"{path}: a required property is not defined")
    return faults


def _top_level_faults(schema, forbidden):
    faults = [f"{keyword} at the top level" for keyword in forbidden if keyword in schema]
    return faults if schema.get("type") == "object" else [*faults, "the top level is not an object"]


def _draft_faults(schema, format_checker=None):
    validator = Draft202012Validator(Draft202012Validator.META_SCHEMA, format_checker=format_checker)
    return [f"{error.json_path}: not draft 2020-12" for error in validator.iter_errors(schema)]


def _reference_faults(schema):
    defined = {"#", *(f"#/$defs/{name}" for name in schema.get("$defs", {}))}
    return [
        f"{path}: a reference must name a definition at the top level"
        for path, each in subschemas(schema)
        if isinstance(each, dict) and each.get("$ref", "#") not in defined
    ]
