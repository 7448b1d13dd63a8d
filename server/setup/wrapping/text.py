"""The text of a wrapped server's file. An update keeps the operator's keys and comments."""

import json
from collections.abc import Mapping, Sequence
from typing import Any, Final

import tomlkit

from server.intents.wrapped import url_calls
from server.intents.wrapped.file import CALL_KEYS, PAIR_READS
from server.intents.wrapped.toml_text import toml_lines
from server.setup.authoring.workspace import usage_error
from server.setup.wrapping.choices import ToolChoice, tool_fingerprint
from server.setup.wrapping.openapi.schemas import with_unchecked_body
from server.setup.wrapping.source import SourceTool, ToolSource

_HEADER: Final = """\
# The tools of "{name}". After editing, run `remit intent check {name}` and restart `remit up`.
# `remit wrap {name}` looks for new and changed tools, and keeps your edits.
#
# mode = "read"  Agents get query_{name}_TOOL, which runs without approval.
# mode = "ask"   Agents get propose_{name}_TOOL, which runs once after approval.
# mode = "off"   Agents do not get the tool.
#
# mask_credentials hides private keys, kubeconfig credentials and authorization values in results.
# To show them in one tool's results, add mask_credentials = false to its table.
#
# With repeat_when_changed, the same call is a new proposal once its object no longer shows the earlier one.
#
# With ask_for_urls, a read needs approval if it is given a URL, unless its table has ask_for_urls = false.
#
# `pair` names the read that shows a write's object. Remit keeps a pair that you edit, and does not restore one that
# you delete. To try one, run `remit intent check {name}.TOOL --arguments JSON`.
#
# A tool that asks can have the keys of a declared intent and its step, for example:
#   run_each_time = true                           # the same call is a new one once its result was delivered
#   key = "name"                                   # it can succeed only once for each name
#   lookup = {{ tool = "get_item", arguments = {{ name = "${{args.name}}" }}, match = "item.name == args.name" }}
#   rejected = "contains(text, 'not found')"       # errors that prove that nothing changed
"""
_DEFAULTS: Final = {"repeat_when_changed": True, url_calls.KEY: True}
"""Every file that `remit wrap` writes gets these keys, unless the operator has set them."""
_CONNECTION_KEYS: Final = (
    "command",
    "env",
    "env_files",
    "label",
    "search_path",
    "roots",
    "wait_for_roots",
    "url",
    "bearer",
    "basic",
    "oauth",
    "headers",
    "query",
    "sign_in",
    "hide_home",
)


def new_text(name: str, source: ToolSource, found: Sequence[ToolChoice], keys: Mapping[str, Any]) -> str:
    """Return a whole file. `keys` are further top-level keys."""
    head = {"name": name, "erasable": True, "mask_credentials": True}
    head |= {"directory": str(source.directory)} if source.directory else {}
    lines = (_toml_line(*each) for each in {**head, **_DEFAULTS, **keys}.items())
    parts = [_HEADER.format(name=name), *lines, "", f"[systems.{name}]", *toml_lines(source.system), ""]
    return "\n".join(parts) + "".join(map(_tool_table, found))


def updated_text(text: str, name: str, source: ToolSource, found: Sequence[ToolChoice], keys: Mapping[str, Any]) -> str:
    """Return the file with the new modes, the parts that the server changed, and its new tools."""
    document: Any = tomlkit.parse(text)
    _replace_keys(document, {**_DEFAULTS, **keys}, list(keys))
    if source.system:
        system = document["systems"][name if name in document["systems"] else next(iter(document["systems"]))]
        _replace_keys(system, source.system, _CONNECTION_KEYS)
        _replace_keys(document, {"directory": str(source.directory)} if source.directory else {}, ("directory",))
    tables = document["tools"]
    added = [choice for choice in found if choice.name not in tables]
    for choice in (choice for choice in found if choice.name in tables):
        table = tables[choice.name]
        _replace_keys(table, {"mode": choice.mode}, ("mode",))
        if choice.tool:
            seen, now = table["upstream"], tool_fingerprint(choice.tool)
            changed = [part for part in ("description", "input_schema") if seen.get(part) != now[part]]
            if seen.get("call") != now["call"]:
                changed += [*CALL_KEYS - {"system", "arguments"}, "read_only_hint"]
            definition = _tool_definition(choice)
            if "pair" in table:  # a generated read would take precedence over it
                definition.pop("current", None)
            _replace_keys(table, definition, (*changed, "upstream"))
        _replace_keys(table, _url_exemption(choice, table), ())
        if choice.unchecked_body:
            schema = _unchecked_schema(choice.name, table, json.loads(table["input_schema"]))
            _replace_keys(table, {"input_schema": schema}, ("input_schema",))
    return tomlkit.dumps(document).rstrip("\n") + "\n" + "".join(map(_tool_table, added))


def _replace_keys(table: Any, values: Mapping[str, Any], replaced: Sequence[str]) -> None:
    """Set or remove the `replaced` keys. Other values are added only if the table lacks them."""
    for key in (key for key in replaced if key in table and key not in values):
        del table[key]
    for key, value in values.items():
        if key not in table or (key in replaced and table[key] != value):
            table[key] = tomlkit.value(_toml_line(key, value).partition(" = ")[2])


def _tool_definition(choice: ToolChoice) -> dict[str, Any]:
    tool = choice.tool
    assert tool is not None, "only a new or changed tool has a definition"
    keys = {"description": tool.description, **tool.call, **tool.refinements}
    keys = {key: value for key, value in keys.items() if value is not None and key != "input_schema"}
    schema = json.dumps(choice.input_schema(choice.mode), ensure_ascii=False)
    return {**keys, "input_schema": schema, "upstream": tool_fingerprint(tool)}


def _unchecked_schema(name: str, table: Mapping[str, Any], schema: Mapping[str, Any]) -> str:
    if "request" not in table or "body" not in schema.get("properties", ()):
        raise usage_error(f'The tool "{name}" has no request body.', "Name other tools with --unchecked-body.")
    return json.dumps(with_unchecked_body(schema, is_json="json" in table), ensure_ascii=False)


def _url_exemption(choice: ToolChoice, table: Mapping[str, Any]) -> dict[str, Any]:
    """A read that a person has chosen does not rest on the server's mark."""
    is_exempt = choice.is_chosen and choice.mode == "read" and table.get("read_only_hint")
    return {url_calls.KEY: False} if is_exempt else {}


def _tool_table(choice: ToolChoice) -> str:
    definition = _tool_definition(choice)
    keys: dict[str, Any] = {"mode": choice.mode, **({"run_each_time": True} if choice.each_time else {})}
    keys |= _url_exemption(choice, definition) | definition
    if choice.unchecked_body:
        keys["input_schema"] = _unchecked_schema(choice.name, keys, json.loads(keys["input_schema"]))
    return "\n".join(["", f"[tools.{choice.name}]", *(_toml_line(*each) for each in keys.items()), ""])


def pair_read_table(name: str, read: SourceTool) -> str:
    """Return the table of a read that only pairs use."""
    keys = _tool_definition(ToolChoice(name=name, mode="read", tool=read))
    return "\n".join([f"[{PAIR_READS}.{name}]", *(_toml_line(*each) for each in keys.items()), ""])


def _toml_line(key: str, value: Any) -> str:
    """JSON and long texts are easier to edit in a literal string, where quotes and line breaks need no escapes."""
    if key == "instructions" and "'''" not in value and value.replace("\n", "").isprintable():
        return f"{key} = '''\n{value}'''"
    if key == "input_schema" and "'''" not in value and value.isprintable():
        return f"{key} = '''{value}'''"
    return toml_lines({key: value})[0]
