"""Gemini CLI and opencode: deny rules stop the calls that name the home, `remit approve` or `remit login`."""

import hashlib
import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

from server.setup.clients.documents import list_at
from server.setup.clients.edits import AddedSetting
from server.setup.clients.files import config_file_of
from server.setup.clients.profiles import McpHost
from server.setup.clients.servers import ClientFile

_COMMANDS: Final = ("remit approve", "remit login")
_GEMINI_TOOLS: Final = (
    *("run_shell_command", "read_file", "read_many_files", "write_file", "replace"),
    *("glob", "grep_search", "list_directory"),
)
_GEMINI_PRIORITY_MAX: Final = 999


def _spellings(home: Path) -> list[str]:
    """A command may name the home from the user's folder, with `~` or `$HOME`."""
    paths = [str(path) for path in dict.fromkeys((home.resolve(), home.absolute()))]
    user = str(Path.home())
    below = [path.removeprefix(user) for path in paths if path.startswith(f"{user}/")]
    return [*paths, *(start + path for path in below for start in ("~", "$HOME"))]


def _gemini_rules(home: Path) -> list[AddedSetting]:
    """Each home has a policy file of its own. A pattern is matched against the JSON of a call's arguments."""
    paths = "|".join(re.sub(r"[$^.+()\[\]|]", r"\\\g<0>", path) for path in _spellings(home))
    denial = {"decision": "deny", "priority": _GEMINI_PRIORITY_MAX}
    rules = [
        {"toolName": "run_shell_command", "argsPattern": f'"command":"[^"]*({"|".join(_COMMANDS)})', **denial},
        {"toolName": list(_GEMINI_TOOLS), "argsPattern": rf"({paths})[^\w.-]", **denial},
    ]
    name = f"remit-{hashlib.sha256(bytes(home.resolve())).hexdigest()[:8]}.toml"
    file = config_file_of(McpHost.GEMINI).with_name("policies") / name
    return [AddedSetting(client=McpHost.GEMINI, file=file, purpose="deny", keys=("rule",), value=rules)]


def _opencode_rules(home: Path) -> list[AddedSetting]:
    """The last rule that matches wins, and version 2 applies its list `permissions` after the table `permission`."""
    path = config_file_of(McpHost.OPENCODE)
    commands = [f"*{each}*" for each in _COMMANDS] + [f"*{each}/*" for each in _spellings(home)]
    folders = [f"{each}/*" for each in dict.fromkeys((home.resolve(), home.absolute()))]
    common: dict[str, Any] = {"client": McpHost.OPENCODE, "file": path, "purpose": "deny"}
    if list_at(ClientFile(path, McpHost.OPENCODE).document, ("permissions",)):
        rules = [
            {"action": action, "resource": pattern, "effect": "deny"}
            for action, patterns in (("shell", commands), ("external_directory", folders))
            for pattern in patterns
        ]
        return [AddedSetting(**common, keys=("permissions",), value=each, is_item=True, is_last=True) for each in rules]
    return [
        AddedSetting(**common, keys=("permission", action, pattern), value="deny")
        for action, patterns in (("bash", commands), ("external_directory", folders))
        for pattern in patterns
    ]


RULES: Final[Mapping[McpHost, Callable[[Path], list[AddedSetting]]]] = {
    McpHost.GEMINI: _gemini_rules,
    McpHost.OPENCODE: _opencode_rules,
}
"""Each function returns the settings for a home, which are all in one file. It raises what `ClientFile` raises."""
