"""The text of a new intent: for an HTTP API, in Python, or for tools of an MCP server."""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from importlib.resources import files
from typing import TYPE_CHECKING, Any, Final

import tomlkit

from execution.intents.model import RESERVED_ARGUMENTS, REVISION
from server.intents.declared.schema import InvalidDeclaration
from server.intents.declared.schemas.json_schema import JsonSchema

if TYPE_CHECKING:
    from mcp_types import Tool

DEPTH_MAX: Final = 6
DESCRIPTION_CHARS_MAX: Final = 300
_KEY: Final = "request_id"
_LIMITS: Final = {
    "string": {"minLength": "min", "maxLength": "max", "enum": "choices"},
    "integer": {"minimum": "min", "maximum": "max", "enum": "choices"},
    "number": {"minimum": "min", "maximum": "max"},
    "boolean": {},
}
_KEY_HINT: Final = (
    "# A key succeeds once. Keep the request ID for updates and recurring actions. For something that must happen once",
    "# per object, such as a refund, use the argument that names that object.",
    f'key = "{_KEY}"',
    '# target = "ARGUMENT"  # For updates: a later command on this object replaces the earlier one in audits.',
    "erasable = true",
)
_STEP_HINT: Final = (
    "# A tool error opens a review, because the tool may have changed something. Declare those that change nothing:",
    "# rejected = \"is_error && contains(text, 'not found')\"",
    "# Without a lookup, the tool is called at most once and a lost response opens a review.",
    '# lookup = { tool = "READ_ONLY_TOOL", items = "body", match = "item.name == args.name" }',
)


@dataclass(frozen=True)
class Skeleton:
    """A file's text, the settings of a test place for it, and what its author must still do."""

    suffix: str
    text: str
    settings: Mapping[str, str]
    notes: Sequence[str] = ()

    def config_section_lines(self, name: str, file: str) -> str:
        """Return the lines of remit.toml that enable the intent."""
        return f"[intent.{name}]\nfile = {_toml_value(file)}\n\n[intent.{name}.test]\n{tomlkit.dumps(self.settings)}"


def http_skeleton(name: str, url: str | None) -> Skeleton:
    """Return two steps on a REST API."""
    note = "Replace the requests with those of your API, and check the url of the test place."
    return Skeleton(".toml", _load_template("http", name), {"url": url or "https://test.example.invalid/api"}, [note])


def python_skeleton(name: str) -> Skeleton:
    """Return two steps that write files, so that they run without any service."""
    return Skeleton(".py", _load_template("python", name), {"folder": f"{name}-test"})


def mcp_tools_skeleton(
    name: str, tools: Sequence[Tool], *, command: Sequence[str], url: str, env: Sequence[str], bearer_env: str | None
) -> Skeleton:
    """Return one step for each tool, pinned to its present schema. Secrets are referred to by their variables."""
    from adapters.upstream.mcp_client import schema_digest

    system: dict[str, Any] = {"url": "${settings.url}"} if url else {"command": list(command)}
    settings = {"url": url} if url else {}
    for variable in env:
        secret = _to_identifier(variable.lower())
        system.setdefault("env", {})[variable], settings[f"{secret}_env"] = f"${{secrets.{secret}}}", variable
    if bearer_env:
        system["bearer"], settings["token_env"] = "${secrets.token}", bearer_env
    arguments: dict[str, Any] = {_KEY: {"description": "Identifies this request. Use the same value when you retry."}}
    notes = ["Review the file: agents see its descriptions and control every argument. Move fixed values to settings."]
    steps, names = [], list[str]()
    for tool in tools:
        step = _to_identifier(tool.name.lower())[:50]
        names.append(f"{step}_{len(names) + 1}" if len(step) < 3 or step in names else step)
        passed = _add_arguments(tool, arguments)
        call = {"name": names[-1], "tool": tool.name, "schema": schema_digest(tool), "arguments": passed}
        steps += ["", "[[steps]]", *_toml_lines(call), *_STEP_HINT]
    lines = [
        *_toml_lines({"name": name, "summary": _short_description(tools[0].description) or f"Call {names[0]}"}),
        *_KEY_HINT,
        *("", "[arguments]", *_toml_lines(arguments), "", "[systems.upstream]", *_toml_lines(system), *steps, ""),
    ]
    return Skeleton(".toml", "\n".join(lines), settings, notes)


def _add_arguments(tool: Tool, arguments: dict[str, Any]) -> dict[str, str]:
    """Declare the tool's parameters, and return the templates that pass them on. Tools share equal parameters."""
    passed, schema = dict[str, str](), tool.input_schema
    for parameter, declared in _schema_members(schema, schema, 0).items():
        own = _to_identifier(parameter)
        while (
            own in (*RESERVED_ARGUMENTS, REVISION)
            or arguments.get(own, declared) != declared
            or f"${{args.{own}}}" in passed.values()
        ):
            own = f"tool_{own}"
        arguments[own], passed[parameter] = declared, f"${{args.{own}}}"
    return passed


def _schema_members(schema: Mapping[str, Any], root: Mapping[str, Any], depth: int) -> dict[str, Any]:
    members: dict[str, Any] = {}
    for name, member in (schema.get("properties") or {}).items():
        declared = _argument_from_schema(member, root, depth + 1) or _free_form_argument(member, root)
        if name not in schema.get("required", ()):
            declared["type"] += "?"
        members[name] = declared["type"] if len(declared) == 1 else declared
    return members


def _free_form_argument(schema: Any, root: Mapping[str, Any]) -> dict[str, Any]:
    """Declare a JSON value with the tool's own schema, if that is valid apart from the rest of the tool's."""
    if not isinstance(schema, dict):
        return {"type": "json"}
    declared = {
        "type": "json",
        **({"description": text} if (text := _short_description(schema.get("description"))) else {}),
    }
    definitions = {key: root[key] for key in ("$defs", "definitions") if key in root and "$ref" in json.dumps(schema)}
    own = json.dumps(schema | definitions, ensure_ascii=False)
    try:
        JsonSchema("", own).check()
    except InvalidDeclaration:
        return declared
    return declared if '"$ref": "#"' in own else declared | {"schema": own}


def _argument_from_schema(schema: Any, root: Mapping[str, Any], depth: int) -> dict[str, Any] | None:
    """Translate a JSON Schema, or return None if no simple type accepts all of its values."""
    if not isinstance(schema, dict) or depth > DEPTH_MAX:
        return None
    described = {"description": text} if (text := _short_description(schema.get("description"))) else {}
    kind = schema.get("type", "string" if all(isinstance(each, str) for each in schema.get("enum", [0])) else None)
    options = schema.get("anyOf") or schema.get("oneOf") or schema.get("allOf") or []
    if "$ref" in schema:
        options = [root.get("$defs", root.get("definitions", {})).get(schema["$ref"].rpartition("/")[2])]
    elif isinstance(kind, list):
        options = [schema | {"type": each} for each in kind]
    if options := [each for each in options if not (isinstance(each, dict) and each.get("type") == "null")]:
        found = _argument_from_schema(options[0], root, depth + 1) if len(options) == 1 else None
        return found and found | described
    if kind == "array":
        item = _argument_from_schema(schema.get("items"), root, depth + 1)
        return item | {"type": f"{item['type']}[]"} | described if item and "[]" not in item["type"] else None
    if kind == "object":
        fields = _schema_members(schema, root, depth)
        is_open = schema.get("additionalProperties", False) is not False or "patternProperties" in schema
        usable = fields and not is_open and all(name == _to_identifier(name) for name in fields)
        return {"type": kind, "fields": fields, **described} if usable else None
    if not isinstance(kind, str) or kind not in _LIMITS:
        return None
    limits = {ours: schema[theirs] for theirs, ours in _LIMITS[kind].items() if schema.get(theirs) is not None}
    return {"type": kind, **limits, **described}


def _load_template(kind: str, name: str) -> str:
    return (files("server.setup.authoring") / f"{kind}.template").read_text("utf-8").replace("INTENT_NAME", name)


def _to_identifier(text: str) -> str:
    name = re.sub(r"\W", "_", text, flags=re.ASCII)
    return name if name[:1].isalpha() else f"tool_{name}"


def _short_description(description: object) -> str:
    return " ".join(str(description or "").strip().partition("\n\n")[0].split())[:DESCRIPTION_CHARS_MAX]


def _toml_lines(table: Mapping[str, Any]) -> list[str]:
    return [f"{tomlkit.key(key).as_string()} = {_toml_value(value)}" for key, value in table.items()]


def _toml_value(value: Any) -> str:
    if isinstance(value, dict):
        return f"{{ {', '.join(_toml_lines(value))} }}" if value else "{}"
    if isinstance(value, list):
        return f"[{', '.join(_toml_value(each) for each in value if each is not None)}]"
    return json.dumps(value, ensure_ascii=False).replace("\x7f", "\\u007f")
