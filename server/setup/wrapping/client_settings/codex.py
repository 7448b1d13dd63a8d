"""Codex: the tables of one server in the system's, the user's and the project's files are merged."""

from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Final

from server.setup.clients.edits import AddedSetting
from server.setup.clients.profiles import SERVER
from server.setup.clients.servers import ClientEntry, ClientFile
from server.setup.wrapping.client_settings.hooks import check_hooks
from server.setup.wrapping.client_settings.model import Limit, Search, Settings, Tool, folders_down_to, identifier

SYSTEM_FOLDER: Final = Path("/etc/codex")
_CONNECTION_KEYS: Final = frozenset(
    {"args", "env", "env_vars", "cwd", "http_headers", "env_http_headers", "bearer_token_env_var", "scopes", "oauth"}
)


def allowance(file: ClientFile, remit: ClientEntry) -> AddedSetting:
    keys = (*remit.table, remit.name, "default_tools_approval_mode")
    return AddedSetting(client=file.client, purpose="allow", file=file.path, keys=keys, value="approve")


def project_settings(project: Path) -> list[Path]:
    return [folder / ".codex/config.toml" for folder in folders_down_to(project)]


def find_restrictions(search: Search) -> None:
    user = search.read(search.user_file)
    profiles = [path for path in search.files_in(search.user_file.parent, ".toml") if path.stem.endswith(".config")]
    for project in search.projects(user.table("projects")):
        paths = [SYSTEM_FOLDER / "config.toml", search.user_file, *project_settings(project)]
        paths += [search.file.path, SYSTEM_FOLDER / "managed_config.toml"]
        layers = [search.read(path) for path in dict.fromkeys(paths)]
        search.check_uncovered(layers, "mcp_servers")
        _add_tables(search, project, layers)
        for layer in (*layers, *(search.read(path.with_name("hooks.json")) for path in paths)):
            check_hooks(search, layer, project, _tool_names)
    for path in profiles:
        _add_tables(search, path, [user, search.read(path)])
    _check_requirements(search, search.read(SYSTEM_FOLDER / "requirements.toml"))


def _tool_names(server: str, tool: str) -> list[str]:
    name = f"mcp__{identifier(server)}__{identifier(tool)}"
    return [name, name.replace("-", "_")]


def _add_tables(search: Search, project: Path, layers: Sequence[Settings]) -> None:
    tables = [layer.within("mcp_servers", search.entry.name) for layer in layers]
    switches = [table for table in tables if table.get("enabled") is not None]
    if switches and switches[-1].get("enabled") is False and not search.is_moved_file(switches[-1]):
        search.note_disabled(project, switches[-1].source)
    for table in (table for table in tables if table.values):
        search.found.add_limit("off", table.source, partial(_is_hidden, table))
        is_extension = not search.is_moved_file(table) and not {"command", "url"} & table.values.keys()
        search.found.needs_placeholder |= is_extension
        if is_extension and (keys := sorted(_CONNECTION_KEYS & table.values.keys())):
            search.found.add_obstacle(f"{table.source} sets its {', '.join(keys)}. Put that into its entry first.")
    for count in range(1, len(tables) + 1):  # a project that is not trusted cannot relax what came before
        search.found.add_policy(partial(_approval_limit, tables[:count]))


def _is_hidden(table: Settings, tool: Tool) -> bool:
    is_listed = table.get("enabled_tools") is None or tool.name in table.names("enabled_tools")
    return not is_listed or tool.name in table.names("disabled_tools")


def _approval_limit(tables: Sequence[Settings], tool: Tool) -> Limit | None:
    """A tool's own mode overrides the server's. A mode that is not known here counts as `prompt`."""
    modes = [(table.get("default_tools_approval_mode"), table.source) for table in tables]
    modes += [(table.get("tools", tool.name, "approval_mode"), table.source) for table in tables]
    mode, source = next((each for each in reversed(modes) if each[0] is not None), ("auto", ""))
    if mode in ("auto", "approve") or (mode == "writes" and tool.read_only):
        return None
    return Limit("ask", str(source))


def _check_requirements(search: Search, requirements: Settings) -> None:
    check_hooks(search, requirements, search.here, _tool_names)
    if requirements.get("mcp_servers") is None:
        return
    if search.entry.name not in requirements.table("mcp_servers"):
        search.note_disabled(search.here, requirements.source)
        search.found.add_obstacle(f"{requirements.source} does not allow this server.")
    elif SERVER not in requirements.table("mcp_servers"):
        search.note_remit_blocked(requirements.source)
