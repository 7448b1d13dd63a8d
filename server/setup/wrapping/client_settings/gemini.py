"""Gemini CLI: lists of servers and tools in its settings, and policies in which the highest priority wins."""

import os
import re
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from server.configuration.loader import folder_from_environment
from server.setup.clients.edits import AddedSetting
from server.setup.clients.profiles import SERVER
from server.setup.clients.servers import ClientEntry, ClientFile
from server.setup.wrapping.client_settings import model
from server.setup.wrapping.client_settings.hooks import check_hooks
from server.setup.wrapping.client_settings.model import ANY_REMIT_TOOL, Limit, Search, Settings, Tool, matches_wildcard

_WORKSPACE_TIER: Final = 3
_USER_TIER: Final = 4
_ADMIN_TIER: Final = 5
_NAME_CHARS_MAX: Final = 63
_ALLOW_LISTS: Final = (("mcp", "allowed"), ("allowMCPServers",))
_MODES: Final = {"allow": "read", "ask_user": "ask"}


@dataclass(frozen=True, kw_only=True)
class _Rule:
    """A rule of the policy engine. `condition` names a key that makes it apply to only some calls."""

    source: str
    patterns: Sequence[str]
    mode: str
    priority: float
    server: str = "*"
    read_only: object = None
    condition: str = ""

    def matches(self, server: str, tool: Tool) -> bool:
        if self.server not in ("*", server) or self.read_only not in (None, tool.read_only):
            return False
        names = _tool_names(server, tool.name)
        if self.mode != "read" or self.server == server:
            names += [tool.name, f"{server}__{tool.name}"]
        return any(matches_wildcard(pattern, name) for pattern in self.patterns for name in names)


def allowance(file: ClientFile, remit: ClientEntry) -> AddedSetting:
    keys = (*remit.table, remit.name, "trust")
    return AddedSetting(client=file.client, purpose="allow", file=file.path, keys=keys, value=True)


def find_restrictions(search: Search) -> None:
    folder = search.user_file.parent
    system = folder_from_environment("GEMINI_CLI_SYSTEM_SETTINGS_PATH") or _system_folder() / "settings.json"
    defaults = folder_from_environment("GEMINI_CLI_SYSTEM_DEFAULTS_PATH") or system.with_name("system-defaults.json")
    known = [
        *search.read(folder / "trustedFolders.json").table(),
        *search.read(folder / "projects.json").table("projects"),
    ]
    switches = search.read(folder / "mcp-server-enablement.json")
    if switches.get(search.entry.name.lower().strip(), "enabled") is False:
        search.note_disabled(search.here, switches.source)
    for project in search.projects(known):
        paths = [defaults, search.user_file, project / ".gemini/settings.json", search.file.path, system]
        layers = [search.read(path) for path in dict.fromkeys(paths)]
        search.check_uncovered(layers, "mcpServers")
        _check_server_lists(search, project, layers)
        for layer in layers:
            check_hooks(search, layer, project, _tool_names)
            own = layer.within("mcpServers", search.entry.name)
            search.found.add_limit("off", layer.source, partial(_is_hidden, own))
        rules = [*_policy_rules(search, project, layers), *(rule for each in layers for rule in _settings_rules(each))]
        _add_rules(search, sorted(rules, key=lambda rule: (-rule.priority, -model.MODES.index(rule.mode))))


def _system_folder() -> Path:
    return model.SYSTEM_FOLDER / ("GeminiCli" if sys.platform == "darwin" else "gemini-cli")


def _tool_names(server: str, tool: str) -> list[str]:
    written = f"mcp_{server.removeprefix('mcp_')}_{tool}"
    name = re.sub(r"[^A-Za-z0-9_.:-]", "_", written)
    return [written, name, name if len(name) <= _NAME_CHARS_MAX else f"{name[:30]}...{name[-30:]}"]


def _is_hidden(entry: Settings, tool: Tool) -> bool:
    included = (name.partition("(")[0] for name in entry.names("includeTools"))
    is_listed = entry.get("includeTools") is None or tool.name in included
    return not is_listed or tool.name in entry.names("excludeTools")


def _check_server_lists(search: Search, project: Path, layers: Sequence[Settings]) -> None:
    """A server must be in every list of allowed servers. Remit is added only to the user's file and the named one."""

    def blocks(layer: Settings, server: str) -> bool:
        excluded = _normalized([*layer.names("mcp", "excluded"), *layer.names("excludeMCPServers")])
        lists = [_normalized(layer.names(*keys)) for keys in _ALLOW_LISTS]
        return bool({server, "*"} & excluded) or any(each and server not in each for each in lists)

    name = search.entry.name.lower().strip()
    if project != search.here and any(blocks(layer, name) and blocks(layer, SERVER) for layer in layers):
        return
    for layer in layers:
        if blocks(layer, name):
            search.note_disabled(project, layer.source)
        if not blocks(layer, SERVER):
            continue
        keys = next((keys for keys in _ALLOW_LISTS if layer.names(*keys)), None)
        is_editable = search.is_moved_file(layer) or layer.source == search.user_file
        if keys and is_editable and SERVER not in _normalized(layer.names("mcp", "excluded")):
            search.found.allow_lists[Path(layer.source)] = keys
        else:
            search.note_remit_blocked(layer.source)


def _normalized(names: Sequence[str]) -> set[str]:
    return {name.lower().strip() for name in names}


def _settings_rules(layer: Settings) -> Iterator[_Rule]:
    """Settings rank among the user's policies. An excluded tool is not even offered to the model."""
    rule = partial(_Rule, source=str(layer.source))
    excluded = [*layer.names("tools", "exclude"), *layer.names("excludeTools")]
    yield rule(patterns=excluded, mode="off", priority=_ADMIN_TIER + 1)
    yield rule(patterns=layer.names("tools", "confirmationRequired"), mode="ask", priority=_USER_TIER + 0.35)
    if layer.get("tools", "core") is not None:
        allowed = [*layer.names("tools", "core"), *layer.names("tools", "allowed")]
        yield rule(patterns=allowed, mode="read", priority=_USER_TIER + 0.25)
        yield rule(patterns=["*"], mode="off", priority=_USER_TIER + 0.24)


def _policy_rules(search: Search, project: Path, layers: Sequence[Settings]) -> Iterator[_Rule]:
    places = [
        (project / ".gemini/policies", _WORKSPACE_TIER),
        (search.user_file.with_name("policies"), _USER_TIER),
        (_system_folder() / "policies", _ADMIN_TIER),
    ]
    for key, tier in (("policyPaths", _USER_TIER), ("adminPolicyPaths", _ADMIN_TIER)):
        places += [(project / os.path.expanduser(each), tier) for layer in layers for each in layer.names(key)]
    for place, tier in places:
        for policy in map(search.read, [place] if place.suffix == ".toml" else search.files_in(place, ".toml")):
            yield from (_policy_rule(table, tier) for table in policy.tables("rule"))
            for checker in (_policy_rule(table, tier) for table in policy.tables("safety_checker")):
                if not checker.matches(SERVER, ANY_REMIT_TOOL):
                    sentence = f"A safety checker in {policy.source} would no longer see its calls."
                    search.found.add_obstacle(sentence, partial(checker.matches, search.entry.name))


def _policy_rule(table: Settings, tier: int) -> _Rule:
    """A restriction for some approval modes counts for all, unless it is only for planning."""
    written = table.get("toolName") or "*"
    mode = _MODES.get(str(table.get("decision")), "off")
    conditions = [key for key in ("argsPattern", "subagent") if table.get(key) is not None]
    if table.table("toolAnnotations").keys() - {"readOnlyHint"}:
        conditions.append("toolAnnotations")
    modes = table.names("modes")
    if modes == ["plan"] or (mode == "read" and modes and "default" not in modes):
        conditions.append("modes")
    if mode == "read" and table.get("interactive") is False:
        conditions.append("interactive")
    priority = table.get("priority")
    return _Rule(
        source=str(table.source),
        patterns=[written] if isinstance(written, str) else table.names("toolName") or ["*"],
        mode=mode,
        priority=tier + (priority if isinstance(priority, int) else 0) / 1000,
        server=str(table.get("mcpName") or "*"),
        read_only=table.get("toolAnnotations", "readOnlyHint"),
        condition=next(iter(conditions), ""),
    )


def _add_rules(search: Search, rules: Sequence[_Rule]) -> None:
    server = search.entry.name

    def applicable(server: str, tool: Tool) -> Iterator[_Rule]:
        """Yield the matching rules down to the first that decides every call."""
        for rule in (rule for rule in rules if rule.matches(server, tool)):
            yield rule
            if not rule.condition:
                return

    def decide(server: str, tool: Tool) -> Limit | None:
        limits = [
            Limit(rule.mode, rule.source)
            for rule in applicable(server, tool)
            if rule.mode != "read" and (not rule.condition or (rule.mode == "ask" and rule.condition != "modes"))
        ]
        return limits[-1] if limits else None

    def applies(rule: _Rule, tool: Tool) -> bool:
        return rule in applicable(server, tool)

    search.found.add_policy(partial(decide, server))
    for rule in (rule for rule in rules if rule.mode == "off" and rule.condition):
        if rule.condition == "toolAnnotations" or not rule.matches(SERVER, ANY_REMIT_TOOL):
            sentence = f"A rule in {rule.source} denies only some of its calls ({rule.condition})."
            search.found.add_obstacle(sentence, partial(applies, rule))
    if (limit := decide(SERVER, ANY_REMIT_TOOL)) and limit.mode == "off":
        search.note_remit_blocked(limit.source)
