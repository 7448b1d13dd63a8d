"""Finds the hooks that know a server's tools by name. Claude Code, Codex and Gemini CLI share their format."""

import os
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from server.setup.clients.profiles import SERVER
from server.setup.wrapping.client_settings.model import ANY_REMIT_TOOL, TEXT_BYTES_MAX, Search, Settings, Tool

ToolNames = Callable[[str, str], Sequence[str]]
"""Returns the names by which a client knows a tool, given its server and its own name."""
_TOOL_EVENT: Final = re.compile(r"Tool|Permission")


def check_hooks(search: Search, settings: Settings, project: Path, names: ToolNames) -> None:
    """Record each hook that would no longer recognize the tools under the names that Remit gives them."""
    for event in filter(_TOOL_EVENT.search, settings.table("hooks")):
        for group in settings.tables("hooks", event):
            _check_group(search, group, event, project, names)


def _check_group(search: Search, group: Settings, event: str, project: Path, names: ToolNames) -> None:
    matcher = str(group.get("matcher") or "*")
    server = search.entry.name
    sentence = f'The {event} hook for "{matcher}" in {group.source} would no longer recognize its tools.'

    def is_matched(tool: Tool) -> bool:
        return any(_matches(matcher, name) for name in names(server, tool.name))

    still_runs = any(_matches(matcher, name) for name in names(SERVER, ANY_REMIT_TOOL.name))
    if not still_runs or any(prefix in _text_of(group, project) for prefix in names(server, "")):
        search.found.add_obstacle(sentence, is_matched)


def _matches(matcher: str, name: str) -> bool:
    if matcher == "*" or name in re.split(r"\s*[|,]\s*", matcher):
        return True
    try:
        return bool(re.search(matcher, name))
    except re.error:  # valid in JavaScript, perhaps
        return "mcp" in matcher and not name.endswith(ANY_REMIT_TOOL.name)


def _text_of(group: Settings, project: Path) -> str:
    """Return the hooks' definitions, and the scripts that they name."""
    texts = [str(group.get("hooks"))]
    for hook in group.tables("hooks"):
        command = re.sub(r"[\"']", "", str(hook.get("command") or ""))
        for word in command.split():
            word = re.sub(r"\$\{?\w+_PROJECT_DIR\}?", ".", word)
            path = project / os.path.expanduser(re.sub(r"\$\{?HOME\}?", "~", word))
            with suppress(OSError, ValueError):
                if path.is_file() and path.stat().st_size <= TEXT_BYTES_MAX:
                    texts.append(path.read_text(errors="replace"))
    return "\n".join(texts)
