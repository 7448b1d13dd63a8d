"""opencode: its files are merged, `tools` comes before `permission`, and the last pattern that matches wins."""

import json
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple

from _remit.error_codes import ErrorCode
from server.configuration.loader import environment_variable, folder_from_environment
from server.exits import CommandFailed
from server.setup.clients.documents import list_at
from server.setup.clients.edits import AddedSetting, add_setting, is_present
from server.setup.clients.files import _to_strict_json
from server.setup.clients.profiles import SERVER
from server.setup.clients.servers import ClientEntry, ClientFile
from server.setup.wrapping.client_settings import model
from server.setup.wrapping.client_settings.model import ANY_REMIT_TOOL, Limit, Search, Settings, Tool, identifier
from server.setup.wrapping.client_settings.opencode_policies import add_policies

_NAMES: Final = ("opencode.json", "opencode.jsonc")
_USER_NAMES: Final = ("config.json", *_NAMES)
_SERVER_TABLES: Final = (("mcp",), ("mcp", "servers"))
_MODES: Final = {"allow": "read", "ask": "ask"}
_AGENT_FOLDERS: Final = ("agent", "agents", "mode", "modes")


class _Rule(NamedTuple):
    pattern: str
    mode: str
    source: str


def allowance(file: ClientFile, remit: ClientEntry) -> AddedSetting | None:
    """Raises CommandFailed if a later rule would override the setting."""
    search = Search(file, remit)
    find_restrictions(search)
    if search.found.limit_of(ANY_REMIT_TOOL) is None:  # it asks only where a rule says so
        return None
    pattern = f"{identifier(remit.name)}_*"
    keys = ("permission", pattern)
    setting = AddedSetting(client=file.client, purpose="allow", file=file.path, keys=keys, value="allow")
    if list_at(file.document, ("permissions",)):  # version 2 applies this list after `permission`
        rule = {"action": pattern, "resource": "*", "effect": "allow"}
        changes = {"keys": ("permissions",), "value": rule, "is_item": True, "is_last": True}
        setting = setting.model_copy(update=changes)
    if limit := _limit_despite(setting, search):
        fix = f'Allow "{pattern}" after that rule by hand.'
        raise CommandFailed(ErrorCode.CONFLICT, f"A later rule in {limit.source} decides about Remit's tools.", fix)
    return setting


def _limit_despite(setting: AddedSetting, search: Search) -> Limit | None:
    edited = ClientFile(setting.file, setting.client)
    if not is_present(edited, setting):
        add_setting(edited, setting)
    projects = _project_folders(search.here)
    folders = _folders(search, projects)
    layers = []
    for layer in _layers(search, projects, folders):
        is_edited = str(layer.source) == str(setting.file)
        layers.append(Settings(layer.source, edited.document, search.found) if is_edited else layer)
    definitions = _agents(search, layers, folders).get(_default_agent(layers), [])
    return _limit([*_rules(layers), *_rules(definitions)], search.entry.name, ANY_REMIT_TOOL)


def _default_agent(layers: Sequence[Settings]) -> str:
    return str(next((layer.get("default_agent") for layer in reversed(layers) if layer.get("default_agent")), "build"))


def find_restrictions(search: Search) -> None:
    """Version 2 also reads the folders above a repository. Either version may be in use, so both count."""
    _find_in_folders(search, _project_folders(search.here))
    _find_in_folders(search, [*reversed(search.here.parents), search.here])


def _find_in_folders(search: Search, projects: Sequence[Path]) -> None:
    folders = _folders(search, projects)
    layers = _layers(search, projects, folders)
    for table in _SERVER_TABLES:
        search.check_uncovered(layers, *table)
    _check_switches(search, layers)
    user, *_, managed = folders
    add_policies(search, layers, [search.read(folder / name) for folder in (user, managed) for name in _NAMES[::-1]])
    if not search.file.project:  # an entry of the user is also used where this project's rules do not apply
        search.found.add_policy(partial(_limit, _rules(layers[: len(_USER_NAMES)]), search.entry.name))
    common = _rules(layers)
    search.found.add_policy(partial(_limit, common, search.entry.name))
    agents = _agents(search, layers, folders)
    main = [*common, *_rules(agents.pop(_default_agent(layers), []))]
    search.found.add_policy(partial(_limit, main, search.entry.name))
    if (limit := _limit(main, SERVER, ANY_REMIT_TOOL)) and limit.mode == "off":
        search.note_remit_blocked(limit.source)
    for name, definitions in agents.items():
        sentence = (
            f'{definitions[-1].source} restricts it for the agent "{name}", but Remit has the same modes for all.'
        )
        search.found.add_obstacle(sentence, partial(_would_loosen, search, [*common, *_rules(definitions)]))


def _check_switches(search: Search, layers: Sequence[Settings]) -> None:
    """Version 1 has the key `enabled`, and version 2 has `disabled`."""
    entries = [layer.within(*table, search.entry.name) for layer in layers for table in _SERVER_TABLES]
    for key, is_off in (("enabled", False), ("disabled", True)):
        switches = [entry for entry in entries if entry.get(key) is not None]
        if switches and switches[-1].get(key) is is_off:
            search.note_disabled(search.here, switches[-1].source)


def _folders(search: Search, projects: Sequence[Path]) -> list[Path]:
    """Return the folders that can hold settings and agents, in the order in which they are merged."""
    own = [folder / ".opencode" for folder in (*projects, Path.home())]
    custom = folder_from_environment("OPENCODE_CONFIG_DIR")
    return [search.user_file.parent, *own, *filter(None, [custom]), model.SYSTEM_FOLDER / "opencode"]


def _project_folders(project: Path) -> list[Path]:
    """Outside a repository, opencode looks in every folder above the project."""
    folders = list(model.folders_down_to(project))
    return folders if (folders[0] / ".git").exists() else [*reversed(project.parents), project]


def _layers(search: Search, projects: Sequence[Path], folders: Sequence[Path]) -> list[Settings]:
    user, *others, managed = folders
    paths = [user / name for name in _USER_NAMES]
    paths += filter(None, [folder_from_environment("OPENCODE_CONFIG")])
    paths += [folder / name for folder in (*projects, *others) for name in _NAMES]
    layers = [search.read(path) for path in dict.fromkeys([*paths, search.file.path])]
    layers.append(_from_variable(search, "OPENCODE_CONFIG_CONTENT", "{}"))
    layers += [search.read(managed / name) for name in _NAMES]
    return [*layers, _from_variable(search, "OPENCODE_PERMISSION", '{{"permission": {}}}')]


def _from_variable(search: Search, name: str, template: str) -> Settings:
    try:
        values = json.loads(_to_strict_json(template.format(environment_variable(name) or "{}")))
    except ValueError:
        values = None
    if not isinstance(values, dict):
        search.found.add_obstacle(f"The variable {name} is not a JSON object. It may restrict this server.")
    return Settings(f"the variable {name}", values if isinstance(values, dict) else {}, search.found)


def _agents(search: Search, layers: Sequence[Settings], folders: Sequence[Path]) -> dict[str, list[Settings]]:
    agents: dict[str, list[Settings]] = {}
    for layer in layers:
        for key in ("agent", "agents", "mode"):
            for name in layer.table(key):
                agents.setdefault(name, []).append(layer.within(key, name))
    for folder in (folder / name for folder in folders for name in _AGENT_FOLDERS):
        for path in search.files_in(folder, ".md"):
            agents.setdefault(path.stem, []).append(search.read(path))
    return agents


def _rules(layers: Sequence[Settings]) -> list[_Rule]:
    """Version 2 applies the files one after another. A file with its list of rules shows that it is in use."""
    if any(layer.tables("permissions") for layer in layers):
        return [rule for layer in layers for rule in (*_merged_rules([layer]), *_listed_rules(layer))]
    return _merged_rules(layers)


def _merged_rules(layers: Sequence[Settings]) -> list[_Rule]:
    """A pattern that is set again keeps its first position."""
    merged: dict[str, _Rule] = {}
    for layer in layers:
        for pattern, is_on in layer.table("tools").items():
            merged[str(pattern)] = _Rule(str(pattern), "read" if is_on is True else "off", str(layer.source))
    for layer in layers:
        is_for_all = isinstance(layer.get("permission"), str)
        for pattern, action in ({"*": layer.get("permission")} if is_for_all else layer.table("permission")).items():
            merged[str(pattern)] = _Rule(str(pattern), _mode_of(action), str(layer.source))
    return list(merged.values())


def _listed_rules(layer: Settings) -> Iterator[_Rule]:
    """Version 2 writes its rules as a list."""
    for rule in layer.tables("permissions"):
        if model.matches_wildcard(str(rule.get("resource") or "*"), "*"):
            yield _Rule(str(rule.get("action")), _mode_of(rule.get("effect")), str(layer.source))


def _mode_of(action: Any) -> str:
    """The calls of an MCP tool are matched only against `*`. Without that key, the strictest action counts."""
    if isinstance(action, dict):
        actions = [action["*"]] if "*" in action else action.values()
        return max(map(_mode_of, actions), key=model.MODES.index, default="ask")
    return _MODES.get(str(action), "off")


def _limit(rules: Sequence[_Rule], server: str, tool: Tool) -> Limit | None:
    name = f"{identifier(server)}_{identifier(tool.name)}"
    rule = next((rule for rule in reversed(rules) if model.matches_wildcard(rule.pattern, name)), None)
    return Limit(rule.mode, rule.source) if rule and rule.mode != "read" else None


def _would_loosen(search: Search, rules: Sequence[_Rule], tool: Tool) -> bool:
    def strictness(limit: Limit | None) -> int:
        return model.MODES.index(limit.mode) if limit else 0

    afterwards = (search.found.limit_of(tool), _limit(rules, SERVER, ANY_REMIT_TOOL))
    return strictness(_limit(rules, search.entry.name, tool)) > max(map(strictness, afterwards))
