"""Gives the tools of an API the nested IDs that an earlier release left out of their schemas."""

import tomllib
from collections.abc import Collection, Sequence

from server.cli.wrap.rules import RuledTools
from server.setup.wrapping.choices import ToolChoice
from server.setup.wrapping.openapi.missing_ids import schema_with_ids
from server.setup.wrapping.pairing.changes import TableChange, with_changes
from server.setup.wrapping.source import ToolSource, name_list


def add_nested_ids(
    text: str, source: ToolSource, found: Sequence[ToolChoice], rules: RuledTools, named: Collection[str]
) -> tuple[str, list[str]]:
    """Return the text and notes. A tool that has an approval rule must be `named`, because the change ends the rule."""
    tables = tomllib.loads(text)["tools"]
    described = {tool.name: tool for tool in source.tools if tool.line}
    schemas = {}
    for choice in found:
        tool = described.get(choice.upstream_name)
        if tool is not None and (schema := schema_with_ids(tables[choice.name], tool)):
            schemas[choice.name] = schema
    ruled = rules.among([name for name in schemas if name not in named])
    changes = {name: TableChange({"input_schema": schemas[name]}) for name in schemas if name not in ruled}

    notes = []
    if changes:
        notes.append(f"Added the IDs of nested objects to the schema of {name_list(list(changes))}.")
    if ruled:
        kept = f"Remit did not add the IDs of nested objects to {name_list(ruled)}, because {rules.reason}."
        notes.append(f"{kept} To add them anyway, run this again with --ask TOOL.")
    return with_changes(text, changes), notes
