"""Compares the modes of a wrapped server's tools, to find those that need less approval than before. No I/O."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from execution.text.plurals import list_first

TOOLS_NAMED_MAX: Final = 10
_STRICTEST_FIRST: Final = ("off", "ask", "read")
_CHANGES: Final = {
    ("ask", "read"): "Changed from writes to reads, which run without approval",
    ("off", "read"): "Turned on as reads, which run without approval",
    ("off", "ask"): "Turned on, with approval",
    ("", "read"): "Added as reads, which run without approval, although they are not marked as read-only",
}


@dataclass(frozen=True, slots=True)
class ToolMode:
    """A tool of a server's file. `claims_read_only` is what the server says about it."""

    name: str
    mode: str
    claims_read_only: bool


def tool_modes(file: Mapping[str, Any]) -> dict[str, ToolMode]:
    """Return the least restricted tool for each upstream call, so that a renamed or copied tool is still recognized."""
    tables = file.get("tools")
    found: dict[str, ToolMode] = {}
    for name, table in tables.items() if isinstance(tables, dict) else ():
        if not isinstance(table, dict) or table.get("mode") not in _STRICTEST_FIRST:
            continue
        request = str(table.get("request", ""))
        claims_read_only = table.get("read_only_hint") is True or request.startswith(("GET ", "HEAD "))
        tool = ToolMode(name, table["mode"], claims_read_only)
        call = str(table.get("tool") or request or name)
        found[call] = max(found.get(call, tool), tool, key=lambda each: _STRICTEST_FIRST.index(each.mode))
    return found


def stricter_modes(file: Mapping[str, Any], other: Mapping[str, Any]) -> dict[str, str]:
    """Return the modes of the `other` file that are stricter, by the name that each tool has in `file`."""
    others = tool_modes(other)
    return {
        tool.name: others[call].mode
        for call, tool in tool_modes(file).items()
        if call in others and _STRICTEST_FIRST.index(others[call].mode) < _STRICTEST_FIRST.index(tool.mode)
    }


def describe_loosening(before: Mapping[str, str], now: Mapping[str, ToolMode]) -> str:
    """Say which tools became less restricted, or return an empty string. `before` has the mode of each call."""
    changed: dict[str, list[str]] = {label: [] for label in _CHANGES.values()}
    for call, tool in now.items():
        label = _CHANGES.get((before.get(call, ""), tool.mode))
        if label and (call in before or not tool.claims_read_only):
            changed[label].append(tool.name)
    return " ".join(f"{label}: {_list_names(names)}." for label, names in changed.items() if names)


def loosening_notes(before: Mapping[str, Any], after: Mapping[str, Any]) -> list[str]:
    """Return what to tell the person who changes a server's file, if that makes a tool less restricted."""
    change = describe_loosening({call: tool.mode for call, tool in tool_modes(before).items()}, tool_modes(after))
    return [f"{change} Remit reports this in the console and in an alert."] if change else []


def _list_names(names: list[str]) -> str:
    return list_first(names, TOOLS_NAMED_MAX)
