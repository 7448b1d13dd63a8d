"""Copies what Remit knows about a server's tools, from the files in `profiles`, into that server's file.

A profile is not applied when the file is loaded, because a new release would then change the tools' versions and
outdate their approval rules. Each table records a hash of the keys that it got, so that an operator's edits are kept.
"""

from __future__ import annotations

import tomllib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from importlib.resources import files
from typing import Any, Final

import tomlkit

from execution.core.events import canonical
from server.intents._wrapped.toml_text import toml_lines
from server.intents.declared.history import text_digest

MARKER: Final = "profile"
_NEED_READS: Final = ("current", "watch", "lookup", "undo", "lag_s", "max_run_s")
_BEHAVIOUR: Final = ("rejected", *_NEED_READS)
"""These work only together, so a table that has one of its own gets none of them."""
_DEFINE_OUTCOME: Final = ("key", "target", "steps", "success", "unknown", "compensation")
_OPTIONAL: Final = ("title", "paths", "free", "repeat_when")


@dataclass(frozen=True, kw_only=True)
class Profile:
    """One file of `profiles`. `schemas` has the known digests of every tool that it describes or calls."""

    name: str
    packages: tuple[str, ...]
    schemas: Mapping[str, list[str]]
    tools: Mapping[str, Mapping[str, Any]]


@dataclass(frozen=True, kw_only=True)
class ProfileMatch:
    """A profile for a server that has all its tools.

    doubt: why the server may behave differently. Empty if it is a known release of the known package.
    is_applied: the file already uses the profile.
    """

    profile: Profile
    doubt: str
    is_applied: bool


@cache
def known_profiles() -> tuple[Profile, ...]:
    """Return the profiles that ship with Remit."""
    found = sorted((files("server.intents") / "profiles").iterdir(), key=lambda file: file.name)
    return tuple(
        _parse_profile(file.name.removesuffix(".toml"), file.read_text("utf-8"))
        for file in found
        if file.name.endswith(".toml")
    )


def _parse_profile(name: str, text: str) -> Profile:
    data = tomllib.loads(text)
    tools = {tool: {**keys, **data.get("all", {}), **keys} for tool, keys in data["tools"].items()}
    return Profile(name=name, packages=tuple(data["packages"]), schemas=data["schemas"], tools=tools)


def matching_profile(text: str) -> ProfileMatch | None:
    """Return the profile for a server's file, if there is one."""
    data = tomllib.loads(text)
    tables = _by_server_name(data.get("tools", {}))
    words = [word for system in data.get("systems", {}).values() for word in system.get("command", ())]
    for profile in (each for each in known_profiles() if each.schemas.keys() <= tables.keys()):
        doubt = ""
        if not any(package in word for package in profile.packages for word in words):
            doubt = f"its command does not name {profile.packages[0]}"
        elif any(tables[tool].get("schema") not in digests for tool, digests in profile.schemas.items()):
            doubt = "it is a release that the profile was not tested with"
        return ProfileMatch(profile=profile, doubt=doubt, is_applied=any(MARKER in each for each in tables.values()))
    return None


def with_profile(text: str, profile: Profile | None) -> tuple[str, list[str]]:
    """Return the file with the profile's current keys, or without any profile's, and notes for the operator."""
    document: Any = tomlkit.parse(text)
    plain, notes = tomllib.loads(text).get("tools", {}), []
    tables = _by_server_name(plain)
    for name, table in plain.items():
        written = _written_keys(table)
        own = table.keys() - written - {MARKER}
        wanted = dict(profile.tools.get(table.get("tool"), {})) if profile and table["mode"] == "ask" else {}
        if wanted and not own.isdisjoint((*_BEHAVIOUR, *_DEFINE_OUTCOME)):
            notes.append(f"{name} keeps your own keys. Remove them to get the profile's diff, recovery and undo.")
            wanted = {key: value for key, value in wanted.items() if key not in _BEHAVIOUR}
        keys = dict(_usable_keys(name, {key: wanted[key] for key in wanted if key not in own}, tables, notes))
        if keys != {key: table[key] for key in written} or (MARKER in table and not keys):
            for key in (*written, *([MARKER] if MARKER in table else ())):
                del document["tools"][name][key]
            if profile and keys:
                marker = {"name": profile.name, "keys": list(keys), "hash": _hash(keys)}
                add_keys(document["tools"][name], {**keys, MARKER: marker})
    return tomlkit.dumps(document), notes


def add_keys(table: Any, keys: Mapping[str, Any]) -> None:
    """Add keys to a tool's table. A list of tables gets a line for each."""
    for key, value in keys.items():
        text = _value_text(value)
        if isinstance(value, list) and len(value) > 1 and isinstance(value[0], dict):
            text = "".join(["[\n", *(f"  {_value_text(each)},\n" for each in value), "]"])
        table[key] = tomlkit.value(text)


def _value_text(value: Any) -> str:
    return toml_lines({"key": value})[0].removeprefix("key = ")


def _by_server_name(tables: Mapping[str, Any]) -> dict[str, Mapping[str, Any]]:
    return {table["tool"]: table for table in tables.values() if isinstance(table.get("tool"), str)}


def _hash(keys: Mapping[str, Any]) -> str:
    """The optional keys are hashed one by one, so that a changed title does not detach the rest."""
    groups = [{key: keys[key] for key in group if key in keys} for group in (_BEHAVIOUR, *zip(_OPTIONAL))]
    return "".join(text_digest(canonical(group))[:6] for group in groups)


def _written_keys(table: Mapping[str, Any]) -> list[str]:
    """Return the keys that a profile wrote and that nobody has edited since."""
    marker = table.get(MARKER)
    if not isinstance(marker, dict) or not isinstance(marker.get("keys"), list):
        return []
    names, then = [key for key in marker["keys"] if isinstance(key, str) and key in table], str(marker.get("hash"))
    now = _hash({key: table[key] for key in names})
    groups = enumerate((_BEHAVIOUR, *zip(_OPTIONAL)))
    same = {key for index, group in groups if now[index * 6 :][:6] == then[index * 6 :][:6] for key in group}
    return [key for key in names if key in same]


def _usable_keys(
    name: str, keys: Mapping[str, Any], tables: Mapping[str, Mapping[str, Any]], notes: list[str]
) -> Iterator[tuple[str, Any]]:
    """Leave out what would call a tool that is off, and pin the schemas of the other calls."""

    def off_tools(value: Any) -> list[str]:
        return sorted({tool for tool in _called_tools(value) if tables[tool]["mode"] == "off"})

    if unread := off_tools([keys.get("current"), keys.get("watch")]):
        notes.append(f"{name} has no diff, recovery or undo, because {' and '.join(unread)} is off.")
    for key, value in keys.items():
        if (unread and key in _NEED_READS) or (key == "repeat_when" and off_tools(value)):
            continue
        if key == "undo":
            value = [_refusal(entry) if off_tools(entry) else entry for entry in value]
        yield key, _with_schemas(value, tables)


def _refusal(entry: Mapping[str, Any]) -> dict[str, Any]:
    condition = {"when": entry["when"]} if "when" in entry else {}
    return {**condition, "refuse": f"Undoing it needs the tool {entry['tool']}, which is off."}


def _called_tools(value: Any) -> Iterator[str]:
    if isinstance(value, dict) and "tool" in value:
        yield value["tool"]
    for member in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from _called_tools(member)


def _with_schemas(value: Any, tables: Mapping[str, Mapping[str, Any]]) -> Any:
    if isinstance(value, list):
        return [_with_schemas(each, tables) for each in value]
    if not isinstance(value, dict):
        return value
    digest = tables[value["tool"]].get("schema") if "tool" in value else None
    return {key: _with_schemas(each, tables) for key, each in value.items()} | ({"schema": digest} if digest else {})
