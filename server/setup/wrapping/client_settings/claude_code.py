"""Claude Code: a `deny` rule of any file wins over `ask`, and `ask` wins over `allow`."""

import re
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from server.configuration.loader import folder_from_environment
from server.setup.clients.edits import AddedSetting
from server.setup.clients.profiles import SERVER
from server.setup.clients.servers import ClientEntry, ClientFile
from server.setup.wrapping.client_settings import model
from server.setup.wrapping.client_settings.hooks import check_hooks
from server.setup.wrapping.client_settings.model import (
    Search,
    Settings,
    Tool,
    folders_down_to,
    identifier,
    matches_wildcard,
)


def user_folder() -> Path:
    return folder_from_environment("CLAUDE_CONFIG_DIR") or Path.home() / ".claude"


def allowance(file: ClientFile, remit: ClientEntry) -> AddedSetting:
    project = remit.project or file.project
    path = project / ".claude/settings.local.json" if project else user_folder() / "settings.json"
    rule = f"mcp__{identifier(remit.name)}"
    return AddedSetting(
        client=file.client, purpose="allow", file=path, keys=("permissions", "allow"), value=rule, is_item=True
    )


def managed_folder() -> Path:
    return model.SYSTEM_FOLDER / ("ClaudeCode" if sys.platform == "darwin" else "claude-code")


def project_settings(project: Path) -> list[Path]:
    names = ("settings.json", "settings.local.json")
    return [folder / ".claude" / name for folder in folders_down_to(project) for name in names]


def find_restrictions(search: Search) -> None:
    state = search.read(search.user_file)
    managed = managed_folder()
    shared = [
        user_folder() / "settings.json",
        user_folder() / "remote-settings.json",
        managed / "managed-settings.json",
        *search.files_in(managed / "managed-settings.d", ".json"),
    ]
    for project in search.projects(state.table("projects")):
        folders = list(folders_down_to(project))
        layers = [search.read(path) for path in (*shared, *project_settings(project))]
        _check_switches(search, project, [*layers, *(state.within("projects", str(each)) for each in folders)])
        _check_server_lists(search, project, layers)
        _add_permissions(search, layers)
        for layer in layers:
            check_hooks(search, layer, project, _tool_names)
        for folder in (user_folder(), *(each / ".claude" for each in folders)):
            for path in search.files_in(folder / "agents", ".md"):
                _check_subagent(search, search.read(path), project)


def _tool_names(server: str, tool: str) -> list[str]:
    return [f"mcp__{identifier(server)}__{identifier(tool)}"]


def _rule_matches(rule: str, server: str, tool: Tool) -> bool:
    pattern = rule.partition("(")[0].strip()
    names = (*_tool_names(server, tool.name), f"mcp__{server}__{tool.name}", f"mcp__{identifier(server)}")
    return any(matches_wildcard(pattern, name) for name in names)


def _add_permissions(search: Search, layers: Sequence[Settings]) -> None:
    server = search.entry.name
    for layer in layers:
        for rule in layer.names("permissions", "ask"):
            search.found.add_limit("ask", layer.source, partial(_rule_matches, rule, server))
        for rule in layer.names("permissions", "deny"):
            applies = partial(_rule_matches, rule, server)
            if re.search(r"\((?!\*?\))", rule):
                search.found.add_obstacle(f"The rule {rule} in {layer.source} depends on a call's arguments.", applies)
            else:
                search.found.add_limit("off", layer.source, applies)
    allowed = [rule for layer in layers for rule in layer.names("permissions", "allow") if "(" not in rule]

    def is_not_allowed(tool: Tool) -> bool:
        return not any(rule.startswith(_server_rule(server)) and _rule_matches(rule, server, tool) for rule in allowed)

    for layer in layers:
        if layer.get("permissions", "defaultMode") == "dontAsk":
            search.found.add_limit("off", layer.source, is_not_allowed)


def _server_rule(server: str) -> str:
    return f"mcp__{identifier(server)}"


def _check_switches(search: Search, project: Path, layers: Sequence[Settings]) -> None:
    keys = ["disabledMcpServers", *["disabledMcpjsonServers"] * (search.file.path.name == ".mcp.json")]
    for layer in layers:
        names = {identifier(name) for key in keys for name in layer.names(key)}
        if identifier(search.entry.name) in names and (project == search.here or SERVER not in names):
            search.note_disabled(project, layer.source)


def _check_server_lists(search: Search, project: Path, layers: Sequence[Settings]) -> None:
    """These lists are an administrator's means, so naming the server on the command line does not override them."""
    entry = search.entry
    url = entry.values.get("url") if isinstance(entry.values, dict) else None

    def names_entry(item: Settings) -> bool:
        by_url = url and item.get("serverUrl") and matches_wildcard(str(item.get("serverUrl")), str(url))
        return bool(by_url or item.get("serverName") == entry.name or item.get("serverCommand") == entry.command)

    blocking = [layer for layer in layers if any(map(names_entry, layer.tables("deniedMcpServers")))]
    lists = [layer for layer in layers if layer.get("allowedMcpServers") is not None]
    allowed = [item for layer in lists for item in layer.tables("allowedMcpServers")]
    if lists and not any(map(names_entry, allowed)):
        blocking.append(lists[0])
    for layer in blocking:
        search.note_disabled(project, layer.source)
        search.found.add_obstacle(f"{layer.source} does not allow this server.")
    commands = [item.names("serverCommand") for item in allowed if item.get("serverCommand")]
    by_name = not commands and any(item.get("serverName") == SERVER for item in allowed)
    if lists and not by_name and not any("--token-file" in command for command in commands):
        search.note_remit_blocked(lists[0].source)
    for layer in layers:
        if any(item.get("serverName") == SERVER for item in layer.tables("deniedMcpServers")):
            search.note_remit_blocked(layer.source)


def _check_subagent(search: Search, agent: Settings, project: Path) -> None:
    written = agent.get("disallowedTools") or []
    for rule in map(str, written if isinstance(written, list) else re.split(r"[\s,]+", str(written))):
        if not _rule_matches(rule, SERVER, model.ANY_REMIT_TOOL):
            sentence = f"{agent.source} denies {rule} to one subagent, but Remit has the same modes for all."
            search.found.add_obstacle(sentence, partial(_rule_matches, rule, search.entry.name))
    check_hooks(search, agent, project, _tool_names)
