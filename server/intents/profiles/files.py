"""Reads the profiles that ship with Remit and those in a home. docs/reference/intent-files.md explains the keys.

Besides `packages` and `tools`, a file can have the keys below. To find a version, a package must be named exactly.
- `partial`, `adds`, `note` and `[others]`: see `Profile`.
- `[all]`: keys for every named tool that has more than a `mode`.
- `[[reads.NAME]]`: second reads that tools share. `then = "NAME"` in `current` or `watch` stands for them.
- `[[older]]`: `tools` and `all` for the releases `before` a version, with their `problem`. Its `refuse` and `warn`
    entries are added, and other keys replace the general ones.

`NAME = "${args.NAME}"` is left out of a call if neither tool has NAME, so one profile serves installations with and
without that option.
"""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from functools import cache
from importlib.resources import files
from pathlib import Path
from typing import Any, Final

from server.intents.declared.loader import _read_intent_file
from server.intents.declared.schema import require, suggest_spelling
from server.intents.profiles.package_version import version_key
from server.intents.wrapped.file import MODES, locate_errors, read_toml

PROFILES_FOLDER: Final = "profiles"
NEED_READS: Final = ("current", "watch", "lookup", "undo", "affects", "not_stored", "lag_s", "max_run_s", "changes")
BEHAVIOUR: Final = ("rejected", "unknown", "success", "pair", *NEED_READS)
"""These work only together, so a table that has one of its own gets none of them."""
OPTIONAL: Final = ("title", "paths", "free", "repeat_when", "refuse", "warn", "location")
"""Server files record a hash of each by its position, so new keys go last."""
NOT_COPIED: Final = ("mode", "ignored_arguments")
_ADDED_UP: Final = ("refuse", "warn")
_ADDS: Final = "short titles, diffs, protection of later edits, recovery from lost responses and undo"

Tables = Mapping[str, Mapping[str, Any]]


@dataclass(frozen=True, kw_only=True)
class OlderReleases:
    """How the releases before a version differ. `problem` completes "Releases before VERSION …"."""

    before: str
    problem: str
    tools: Tables


@dataclass(frozen=True, kw_only=True)
class Profile:
    """One profile. `tools` has the keys for each tool by the server's name for it.

    is_partial: its server may have only some of these tools.
    adds: what the operator gets from it.
    note: what setup says about the server.
    others: the keys for each tool that asks and is not in `tools`.
    """

    name: str
    source: str
    packages: tuple[str, ...]
    tools: Tables
    older: tuple[OlderReleases, ...] = ()
    is_partial: bool = False
    adds: str = _ADDS
    note: str = ""
    others: Mapping[str, Any] = field(default_factory=dict)

    def with_other_tools(self, tables: Tables) -> Profile:
        """Return the profile with `others` for the writes that it does not name, such as those of a later release."""
        unnamed = {name: self.others for name, table in tables.items() if self.others and table.get("mode") == "ask"}
        return replace(self, tools={**unnamed, **self.tools})

    def for_version(self, version: str) -> Profile:
        """Return the profile for one release, whose `older` is what applies to it. An unknown one may be the oldest."""
        older = tuple(each for each in self.older if version_key(version) < version_key(each.before))
        tools = {name: dict(keys) for name, keys in self.tools.items()}
        for name, keys in (each for releases in older for each in releases.tools.items()):
            own = tools.setdefault(name, {})
            own |= {key: [*own.get(key, ()), *value] if key in _ADDED_UP else value for key, value in keys.items()}
        return replace(self, tools=tools, older=older)


def known_profiles(home: Path | None = None) -> tuple[Profile, ...]:
    """Return the home's profiles, and then Remit's that they do not replace. Raises ConfigError."""
    paths = sorted((home / PROFILES_FOLDER).glob("[!.]*.toml")) if home else []
    own = [_parse_profile(path.stem, str(path), _read_intent_file(path)) for path in paths]
    names = {profile.name for profile in own}
    return (*own, *(profile for profile in _shipped_profiles() if profile.name not in names))


@cache
def _shipped_profiles() -> tuple[Profile, ...]:
    found = sorted((files("server.intents") / PROFILES_FOLDER).iterdir(), key=lambda file: file.name)
    return tuple(
        _parse_profile(file.name.removesuffix(".toml"), str(file), file.read_text("utf-8"))
        for file in found
        if file.name.endswith(".toml")
    )


def _parse_profile(name: str, source: str, text: str) -> Profile:
    with locate_errors(source):
        data = read_toml(text, source)
        _check_keys("", data, ("packages", "partial", "adds", "note", "reads", "all", "others", "tools", "older"))
        data = _with_shared_reads(data, data.get("reads", {}))
        is_partial = data.get("partial", False)
        require(isinstance(is_partial, bool), "partial", "must be true or false", "Remove any quotes.")
        adds = data.get("adds", _ADDS)
        require(isinstance(adds, str), "adds", "must be a text", 'Write it like adds = "short titles".')
        note = data.get("note", "")
        require(isinstance(note, str), "note", "must be a text", "Put it in quotes.")
        others = data.get("others", {})
        _check_tool("others", others)
        packages = data.get("packages")
        fix = 'Write packages = ["TEXT"], with a text from the server\'s command or URL.'
        require(packages and _is_list_of(packages, str) and all(packages), "packages", "must be a list of texts", fix)
        require(data.get("tools"), "tools", "is missing", "Start each tool with [tools.NAME].")
        tools = _parse_tools("", data, {})
        older = data.get("older", [])
        require(_is_list_of(older, dict), "older", "must be a list of tables", "Start each one with [[older]].")
        releases = tuple(_parse_older(f"older.{number}.", each, tools) for number, each in enumerate(older, 1))
    return Profile(
        name=name,
        source=source,
        packages=tuple(data["packages"]),
        tools=tools,
        older=releases,
        is_partial=is_partial,
        adds=adds,
        note=note,
        others=others,
    )


def _with_shared_reads(value: Any, reads: Any) -> Any:
    """Replace each `then = "NAME"` with the entries of `[[reads.NAME]]`."""
    require(isinstance(reads, dict), "reads", "must be a table", "Start each entry with [[reads.NAME]].")
    if isinstance(value, list):
        return [_with_shared_reads(each, reads) for each in value]
    if not isinstance(value, dict):
        return value
    if isinstance(name := value.get("then"), str) and "tool" in value:
        require(name in reads, f"reads.{name}", "is missing", suggest_spelling(name, reads))
        return {**value, "then": reads[name]}
    return {key: _with_shared_reads(each, reads) for key, each in value.items()}


def _parse_older(prefix: str, data: Mapping[str, Any], tools: Tables) -> OlderReleases:
    _check_keys(prefix, data, ("before", "problem", "all", "tools"))
    before = data.get("before")
    is_version = isinstance(before, str) and re.fullmatch(r"\d+(\.\d+)*", before)
    require(is_version, f"{prefix}before", "must be a version", 'Write it like before = "1.2.0".')
    fix = 'Say what those releases do, such as problem = "reset permissions".'
    require(isinstance(data.get("problem"), str), f"{prefix}problem", "must be a text", fix)
    described: Tables = {name: {} for name, keys in tools.items() if is_described(keys)} if "all" in data else {}
    return OlderReleases(before=data["before"], problem=data["problem"], tools=_parse_tools(prefix, data, described))


def _parse_tools(prefix: str, data: Mapping[str, Any], described: Tables) -> Tables:
    """Add the keys of `all` to each tool, unless the profile only suggests its mode."""
    shared = data.get("all", {})
    _check_tool(f"{prefix}all", shared)
    tools = data.get("tools", {})
    require(isinstance(tools, dict), f"{prefix}tools", "must be a table", "Start each tool with [tools.NAME].")
    for name, keys in tools.items():
        _check_tool(f"{prefix}tools.{name}", keys)
    return {
        name: keys if keys.keys() == {"mode"} else {**keys, **shared, **keys}
        for name, keys in {**described, **tools}.items()
    }


def is_described(keys: Mapping[str, Any]) -> bool:
    """Whether a profile has more for a tool than its mode."""
    return bool(keys.keys() - {"mode"})


def _check_tool(key: str, keys: Any) -> None:
    require(isinstance(keys, dict), key, "must be a table", f"Start it with [{key}].")
    _check_keys(f"{key}.", keys, (*BEHAVIOUR, *OPTIONAL, *NOT_COPIED))
    require(keys.get("mode", "ask") in MODES, f"{key}.mode", "is invalid", 'Set it to "read", "ask" or "off".')
    for name in ("paths", "free", "ignored_arguments"):
        is_valid = _is_list_of(keys.get(name, []), str)
        require(is_valid, f"{key}.{name}", "must be a list of arguments", f'Write {name} = ["NAME"].')
    for name in _ADDED_UP:
        fix = f"Start each one with [[{key}.{name}]]."
        require(_is_list_of(keys.get(name, []), dict), f"{key}.{name}", "must be a list of tables", fix)


def _check_keys(prefix: str, table: Mapping[str, Any], known: Collection[str]) -> None:
    for key in table:
        require(key in known, f"{prefix}{key}", "unknown key", suggest_spelling(key, known))


def _is_list_of(value: object, kind: type) -> bool:
    return isinstance(value, list) and all(isinstance(each, kind) for each in value)
