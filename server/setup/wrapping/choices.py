"""Compares a server's tools with its file, names the new ones, and suggests a mode for each."""

import json
import re
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from typing import Any, Final

from adapters.upstream.calls import text_digest
from execution.core.events import canonical
from server.intents.declared.schema import suggest_spelling
from server.intents.declared.schemas.changes import in_reviewed_order
from server.intents.tool_words import split_words
from server.setup.authoring.workspace import usage_error
from server.setup.wrapping.source import SourceTool
from server.setup.wrapping.suggestions import controls_browser, suggest, without_output_files

NAME_CHARS_MAX: Final = 52
"""Models accept 64 characters, and clients add a prefix such as `mcp__remit__`."""
PARTS: Final = ("description", "input_schema", "call")


@dataclass(kw_only=True)
class ToolChoice:
    """The mode of one table of the file.

    has_usual_note: whether the note is too common for an overview to show it.
    tool: the server's current definition, if it is new or has changed. The operator is asked only about those.
    suggested: the mode to offer then. `mode` applies if nobody is asked.
    each_time: whether a new table gets `run_each_time`.
    unchecked_body: whether to leave the validation of the request body to the API.
    is_chosen: whether the operator has named this tool and its mode.
    """

    name: str
    mode: str
    note: str = ""
    tool: SourceTool | None = None
    suggested: str = ""
    upstream_name: str = ""
    each_time: bool = False
    unchecked_body: bool = False
    has_usual_note: bool = False
    is_chosen: bool = False

    def input_schema(self, mode: str) -> Mapping[str, Any]:
        """Return the schema to write. An MCP tool that may run without approval cannot be told to write a file."""
        assert self.tool is not None, "only new and changed tools get a schema"
        schema: Mapping[str, Any] = self.tool.refinements.get("input_schema", self.tool.input_schema)
        may_read = mode == "read" or (mode == "off" and self.tool.read_only)
        return without_output_files(self.tool.name, schema) if may_read and "tool" in self.tool.call else schema

    def note_for(self, mode: str) -> str:
        """Return the note, with what else follows from this mode."""
        notes = [self.note, "runs each time" if self.each_time and mode == "ask" else ""]
        if self.tool and mode == "read" and (schema := self.input_schema(mode)) != self.tool.input_schema:
            dropped = [name for name in self.tool.input_schema["properties"] if name not in schema["properties"]]
            notes += [f"without {' and '.join(dropped)}, which would write a file"] if dropped else []
        return "; ".join(filter(None, notes))


def tool_fingerprint(tool: SourceTool) -> dict[str, str]:
    """Hash each part of a tool, so that a change by the server can be told from an edit by the operator."""
    parts = (*PARTS, "unsupported") if tool.unsupported else PARTS
    return {"name": tool.name, **{part: text_digest(canonical(getattr(tool, part)))[:16] for part in parts}}


def tool_choices(server: str, tools: Sequence[SourceTool] | None, tables: Mapping[str, Any]) -> list[ToolChoice]:
    """Return a choice for each table and each new tool. `tools` is None if the server was not asked."""
    listed, found = {tool.name: tool for tool in tools or ()}, {}
    for name, table in tables.items():
        seen = table["upstream"] if isinstance(table.get("upstream"), dict) else {}
        upstream_name = str(seen.get("name") or table.get("tool") or name)
        choice = found[name] = ToolChoice(name=name, mode=table["mode"], upstream_name=upstream_name)
        tool = listed.get(upstream_name)
        if tool and seen and (now := tool_fingerprint(tool)) != seen and not _is_only_reordered(tool, table):
            changed = ", ".join(part for part in PARTS if seen.get(part) != now[part]) or "how it is called"
            choice.suggested = max(choice.mode, suggest(tool).mode, key=("read", "ask", "off").index)
            choice.tool, choice.mode, choice.note = tool, "off", tool.unsupported or f"changed on the server: {changed}"
        elif tool is None and seen and tools is not None and "tool" in table:
            choice.mode, choice.note = "off", "no longer on the server"
    known, in_browser = {choice.upstream_name for choice in found.values()}, controls_browser(listed.values())
    own_names = {_plain_name(server, name) for name in listed}
    for tool in (tool for tool in listed.values() if tool.name not in known):
        name = table_name_among(server, tool, found, own_names)
        suggestion = suggest(tool, in_browser=in_browser)
        found[name] = ToolChoice(
            name=name,
            mode="off" if tables else suggestion.mode,
            note="new on the server" if tables else suggestion.why,
            tool=tool,
            suggested=suggestion.mode,
            upstream_name=tool.name,
            each_time=suggestion.each_time,
            has_usual_note=suggestion.is_usual and not tables,
        )
    return list(found.values())


def _is_only_reordered(tool: SourceTool, table: Mapping[str, Any]) -> bool:
    """Whether an MCP tool has the fingerprint in its table, once its schema is put in the table's order."""
    if "schema" not in tool.call:
        return False
    from mcp_types import Tool

    from adapters.upstream.mcp_client import schema_digest

    with suppress(KeyError, TypeError, ValueError, RecursionError):  # the table of a tool that is off is not validated
        schema = in_reviewed_order(json.loads(table["input_schema"]), tool.input_schema)
        digest = schema_digest(Tool(name=tool.name, input_schema=schema, output_schema=tool.output_schema))
        reordered = replace(tool, input_schema=schema, call={**tool.call, "schema": digest})
        return bool(tool_fingerprint(reordered) == table["upstream"])
    return False


def apply_patterns(found: Sequence[ToolChoice], patterns: Mapping[str, Sequence[str]]) -> None:
    """Set the modes that the command line names. An exact name beats a pattern, and then the stricter mode wins."""
    matched = defaultdict[str, list[tuple[bool, int, str]]](list)
    for strictness, mode in enumerate(("read", "ask", "off")):
        for pattern, choice in matching_choices(found, mode, patterns[mode]):
            matched[choice.name].append((not re.search(r"[*?[]", pattern), strictness, mode))
    for choice in (choice for choice in found if choice.name in matched):
        choice.is_chosen, _, choice.mode = max(matched[choice.name])
        choice.suggested = ""


def matching_choices(found: Sequence[ToolChoice], option: str, given: Sequence[str]) -> list[tuple[str, ToolChoice]]:
    """Return each pattern of an option with each tool that it names. Raises CommandFailed if one names none."""
    matches = []
    for pattern in (each.strip() for text in given for each in text.split(",")):
        named = [c for c in found if fnmatchcase(c.name, pattern) or fnmatchcase(c.upstream_name, pattern)]
        if not named:
            fix = suggest_spelling(pattern, (c.name for c in found))
            raise usage_error(f'--{option} "{pattern}" matches no tool.', fix)
        matches += [(pattern, choice) for choice in named]
    return matches


def table_name_among(server: str, tool: SourceTool, taken: Collection[str], own_names: Collection[str]) -> str:
    """Replace a name that is too long with another of the tool's, unless that is one of the tools' `own_names`."""
    if len(_plain_name(server, tool.name)) > _room_for_name(server):
        for other in (_plain_name(server, each) for each in tool.other_names):
            if len(other) <= _room_for_name(server) and other not in taken and other not in own_names:
                return other
    return table_name(server, tool.name, taken)


def _plain_name(server: str, tool: str) -> str:
    """Agents get `propose_SERVER_NAME`, so a prefix that repeats the server's name is dropped."""
    return "_".join(split_words(tool)).removeprefix(f"{server}_")


def _room_for_name(server: str) -> int:
    return NAME_CHARS_MAX - len(f"propose_{server}_")


def table_name(server: str, tool: str, taken: Collection[str]) -> str:
    """Return the tool's own name, with a hash if that is too long or taken."""
    name = _plain_name(server, tool)
    room = _room_for_name(server)
    if name and len(name) <= room and name not in taken:
        return name
    return f"{name[: room - 7] or 'tool'}_{text_digest(tool)[:6]}"
