"""What the operator should know about a wrapped server's file after `remit wrap` has written it."""

import json
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from server.intents.wrapped.switches import switches_context
from server.setup.wrapping.choices import ToolChoice
from server.setup.wrapping.directory import contains_home
from server.setup.wrapping.source import name_list
from server.setup.wrapping.suggestions import (
    credential_risk,
    looks_like_search,
    output_arguments,
    reads_any_kind,
    suggests_change,
)


def file_warnings(name: str, text: str, found: Sequence[ToolChoice], kept: tuple[Path, Path] | None) -> Iterator[str]:
    """Yield sentences. `kept` is the home and the file, if the server's folder was not chosen in this run."""
    file = tomllib.loads(text)
    if kept and (folder := exposed_directory(file, *kept)):
        yield (
            f"The server runs in {folder}, which contains Remit's home and its keys. To move it, run "
            f"`remit wrap {name}` with its command again, or change `directory` in {kept[1]}."
        )
    for tool, table in file["tools"].items():
        is_mcp_read = table["mode"] == "read" and "tool" in table
        if is_mcp_read and (outputs := output_arguments(table["tool"], json.loads(table["input_schema"]))):
            yield (
                f"{tool} runs without approval, but {name_list(outputs)} can make it write a file. Remove that from "
                f"its input_schema, or run `remit wrap {name} --ask {tool}`."
            )
        is_get_read = table["mode"] == "read" and table.get("request", "").startswith("GET ")
        if is_get_read and suggests_change(tool, table["description"].rpartition("\n")[0], in_api=True):
            yield f"{tool} runs without approval, but is named like a change. Try `remit wrap {name} --ask {tool}`."
    yield from (f"{problem}. {fix}" for problem, fix in credential_warnings(name, file))
    yield from (f"{problem}. {fix}" for problem, fix in switch_warnings(name, file))
    for each in found:
        if each.tool and each.tool.body_doubt and each.mode != "off" and not each.unchecked_body:
            yield (
                f"The description of {each.name} seems wrong: {each.tool.body_doubt}. To leave that check to the "
                f"API, run `remit wrap {name} --unchecked-body {each.name}`."
            )
    if searches := [each.name for each in found if each.mode == "ask" and each.tool and looks_like_search(each.tool)]:
        yield (
            "Some tools that need approval are named like searches. If they change nothing, run "
            f"`remit wrap {name} --read {','.join(searches)}`."
        )


def credential_warnings(name: str, file: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield a problem and its fix for each kind of read that can give agents a credential without an approval."""
    reads = {tool: table for tool, table in file.get("tools", {}).items() if table["mode"] == "read"}
    risky = [
        tool
        for tool, table in reads.items()
        if credential_risk(table.get("tool", tool), table["description"], table.get("request", ""))
    ]
    if risky:
        yield (
            f"Agents can call {name_list(risky)} without approval, and the results may contain credentials",
            f"To prevent that, run `remit wrap {name} --off {','.join(risky)}`.",
        )
    generic = [
        tool for tool, table in reads.items() if reads_any_kind(table["description"], json.loads(table["input_schema"]))
    ]
    if generic:
        yield (
            f"Agents can read objects of any kind with {name_list(generic)}, including Secrets and their values",
            f"Deny the server's account access to Secrets, or run `remit wrap {name} --ask {','.join(generic)}`.",
        )


def switch_warnings(name: str, file: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield a problem and its fix if a read can point the server at another system."""
    tables = file.get("tools", {})
    switches = [tool for tool, table in tables.items() if table["mode"] == "read" and switches_context(table)]
    if switches:
        yield (
            f"Agents can call {name_list(switches)} without approval, and so choose where later calls go",
            f"Run `remit wrap {name} --ask {','.join(switches)}`, or use --off.",
        )


def exposed_directory(file: Mapping[str, Any], home: Path, path: Path) -> Path | None:
    """Return the folder in which the file's command runs, if that contains the home."""
    folder = path.parent / file.get("directory", "")
    has_command = any("command" in system for system in file["systems"].values())
    return folder if has_command and contains_home(folder, home) else None
