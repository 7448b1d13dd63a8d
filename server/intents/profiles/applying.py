"""Copies what a profile knows about a server's tools into that server's file.

A profile is not applied when the file is loaded, because a new release would then change the tools' versions and
outdate their approval rules. Each table records a hash of the keys that it got, so that an operator's edits are kept.
"""

import json
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import tomlkit

from adapters.upstream.calls import text_digest
from execution.core.events import canonical
from server.intents.profiles.arguments import (
    called_tools,
    fitting_part,
    mismatch,
    pairs_of,
    unknown_arguments,
    without_absent_options,
    without_optional_reads,
)
from server.intents.profiles.files import (
    BEHAVIOUR,
    NEED_READS,
    NOT_COPIED,
    OPTIONAL,
    Profile,
    Tables,
    is_described,
    known_profiles,
)
from server.intents.profiles.package_version import package_version
from server.intents.wrapped.toml_text import toml_lines

MARKER: Final = "profile"
PAIR_KEYS: Final = ("pair", "pair_hash")
_DEFINE_OUTCOME: Final = ("key", "target", "steps", "compensation")


@dataclass(frozen=True, kw_only=True)
class ServerOrigin:
    """What a server is started with, or its URL."""

    command: Sequence[str]
    directory: Path
    env: Mapping[str, str]
    url: str = ""

    @classmethod
    def of(cls, file: Mapping[str, Any], folder: Path, url: str = "") -> ServerOrigin:
        """Read it from a server's file in that folder."""
        system: Mapping[str, Any] = next(iter(file.get("systems", {}).values()), {})
        return cls(
            command=system.get("command", ()),
            directory=folder / file.get("directory", ""),
            env=system.get("env", {}),
            url=url,
        )

    def version_of(self, profile: Profile) -> str:
        return package_version(profile.packages, self.command, self.directory, self.env)

    def runs(self, profile: Profile) -> bool:
        """Whether this is the server that the profile was written for."""
        is_named = any(package in word for package in profile.packages for word in (*self.command, self.url))
        return is_named or bool(self.version_of(profile))


@dataclass(frozen=True, kw_only=True)
class ProfileMatch:
    """A profile, for the server's release, whose tools and arguments the server has.

    doubt: why the server may behave differently. Empty if it is the known package.
    is_applied: the file already uses the profile.
    version: the package's version, if it is known.
    """

    profile: Profile
    doubt: str
    is_applied: bool
    version: str

    @property
    def problems(self) -> str:
        """What the profile knows to be wrong with this release or, if that is unknown, with any."""
        return " ".join(f"Releases before {each.before} {each.problem}." for each in self.profile.older)


def matching_profile(
    text: str, profiles: Sequence[Profile] | None = None, origin: ServerOrigin | None = None
) -> ProfileMatch | None:
    """Return the profile for a server's file, if there is one. That of its package comes before any other.

    By default, the bundled profiles are tried, and the origin is read from the file.
    """
    file = tomllib.loads(text)
    if profiles is None:
        profiles = known_profiles()
    if origin is None:
        origin = ServerOrigin.of(file, Path())
    tables = _by_server_name(file.get("tools", {}))
    applied = applied_profiles(text)
    matches = []
    for general in profiles:
        version = origin.version_of(general)
        profile = general.for_version(version).with_other_tools(tables)
        is_known = origin.runs(general)
        if is_known or profile.name in applied:
            profile, _ = fitting_part(profile, tables)
        if (is_known or any(map(is_described, profile.tools.values()))) and not mismatch(profile, tables):
            doubt = "" if is_known else f"its command or URL does not name {profile.packages[0]}"
            matches.append(
                ProfileMatch(profile=profile, doubt=doubt, is_applied=profile.name in applied, version=version)
            )
    return min(matches, key=lambda match: (bool(match.doubt), not match.is_applied), default=None)


def unfit_profiles(text: str, profiles: Sequence[Profile], origin: ServerOrigin) -> Iterator[str]:
    """Yield why the profiles of the server's package, and the one that its file uses, do not fit it."""
    tables = _by_server_name(tomllib.loads(text).get("tools", {}))
    applied = applied_profiles(text)
    for profile in (each for each in profiles if each.name in applied or origin.runs(each)):
        whole = profile.for_version(origin.version_of(profile)).with_other_tools(tables)
        fitting, left_out = fitting_part(whole, tables)
        for tool, why in left_out.items():
            yield f"The {profile.name} profile does not cover {tool} on this server, because {why}."
        if problem := mismatch(fitting, tables):
            yield f"The {profile.name} profile does not fit this server, because {problem}."


def applied_profiles(text: str) -> set[str]:
    """Return the names of the profiles that have written keys into a file."""
    markers = (table.get(MARKER) for table in tomllib.loads(text).get("tools", {}).values())
    return {str(marker.get("name")) for marker in markers if isinstance(marker, dict)}


def with_profile(text: str, profile: Profile | None) -> tuple[str, list[str]]:
    """Return the file with the profile's current keys, or without any profile's, and notes for the operator."""
    document: Any = tomlkit.parse(text)
    plain, notes = tomllib.loads(text).get("tools", {}), list[str]()
    tables = _by_server_name(plain)
    for name, table in plain.items():
        written = _written_keys(table)
        guessed = PAIR_KEYS if has_guessed_pair(table) else ()
        own = table.keys() - written - {MARKER, *guessed}
        wanted = _wanted_keys(name, table, own, profile, tables, notes) if profile else {}
        keys = dict(_usable_keys(name, wanted, tables, notes))
        if pairs := pairs_of(keys):
            keys["pair"] = _with_table_names(pairs, plain)
        if not keys.keys().isdisjoint(("pair", "current", "watch", "lookup", "undo")):
            for key in guessed:
                del document["tools"][name][key]
        is_renamed = profile and written and table[MARKER].get("name") != profile.name
        if keys != {key: table[key] for key in written} or (MARKER in table and not keys) or is_renamed:
            for key in (*written, *([MARKER] if MARKER in table else ())):
                del document["tools"][name][key]
            if profile and keys:
                marker = {"name": profile.name, "keys": list(keys), "hash": _hash(keys)}
                add_keys(document["tools"][name], {**keys, MARKER: marker})
    return tomlkit.dumps(document), list(dict.fromkeys(notes))


def has_guessed_pair(table: Mapping[str, Any]) -> bool:
    """Whether its pair is still as `remit wrap` guessed it, so that a profile or a new guess may replace it."""
    return "pair" in table and table.get("pair_hash") == pair_hash(table["pair"])


def pair_hash(pair: Any) -> str:
    return text_digest(canonical(pair))[:8]


def _wanted_keys(
    name: str, table: Mapping[str, Any], own: set[str], profile: Profile, tables: Tables, notes: list[str]
) -> dict[str, Any]:
    """Return the profile's keys for a table that has these keys of its own."""
    described = profile.tools.get(table.get("tool", ""), {})
    if described.get("mode") == "off" and table["mode"] != "off":
        notes.append(f"{name} is on, although the {profile.name} profile suggests turning it off.")
    if table["mode"] != "ask" or not is_described(described):
        return {}
    usable = without_optional_reads(described, tables)
    if unused := sorted(set(called_tools(dict(described))) - set(called_tools(usable))):
        notes.append(f"Without {' and '.join(unused)}, Remit can check less before a call of {name}.")
    keys = without_absent_options(usable, table["tool"], tables)
    if not own.isdisjoint((*BEHAVIOUR, *_DEFINE_OUTCOME)):
        notes.append(f"{name} keeps your own keys. Remove them to get the profile's diff, recovery and undo.")
        keys = {key: value for key, value in keys.items() if key not in BEHAVIOUR}
    if unknown := unknown_arguments(keys, table):
        notes.append(f"The profile does not know {' and '.join(unknown)} of {name}. Calls that use it get a warning.")
        keys["warn"] = [*keys.get("warn", ()), *map(_unknown_argument_warning, unknown)]
    return {key: value for key, value in keys.items() if key not in own and key not in NOT_COPIED}


def _with_table_names(pairs: Sequence[Mapping[str, Any]], tables: Tables) -> Any:
    """A profile calls a read as the server does, and a server's file by the name of its table."""
    names = {table.get("tool"): name for name, table in tables.items()}
    named = [{**pair, "read": names[pair["read"]]} if "read" in pair else pair for pair in pairs]
    return named[0] if len(named) == 1 else named


def _unknown_argument_warning(argument: str) -> dict[str, str]:
    message = f"The server's profile does not know the argument {argument}, so what Remit predicts may be wrong."
    return {"when": f"args.{json.dumps(argument)} != `null`", "message": message}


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
    groups = [{key: keys[key] for key in group if key in keys} for group in (BEHAVIOUR, *zip(OPTIONAL))]
    return "".join(text_digest(canonical(group))[:6] for group in groups)


def _written_keys(table: Mapping[str, Any]) -> list[str]:
    """Return the keys that a profile wrote and that nobody has edited since."""
    marker = table.get(MARKER)
    if not isinstance(marker, dict) or not isinstance(marker.get("keys"), list):
        return []
    names, then = [key for key in marker["keys"] if isinstance(key, str) and key in table], str(marker.get("hash"))
    now = _hash({key: table[key] for key in names})
    groups = enumerate((BEHAVIOUR, *zip(OPTIONAL)))
    same = {key for index, group in groups if now[index * 6 :][:6] == then[index * 6 :][:6] for key in group}
    return [key for key in names if key in same]


def _usable_keys(
    name: str, keys: Mapping[str, Any], tables: Mapping[str, Mapping[str, Any]], notes: list[str]
) -> Iterator[tuple[str, Any]]:
    """Leave out what would call a tool that is off, and pin the schemas of the other calls."""

    def off_tools(value: Any) -> list[str]:
        return sorted({tool for tool in called_tools(value) if tables[tool]["mode"] == "off"})

    if unread := off_tools([keys.get("current"), keys.get("watch")]):
        notes.append(f"{name} has no diff, recovery or undo, because {' and '.join(unread)} is off.")
    for key, value in keys.items():
        if (unread and key in NEED_READS) or (key == "repeat_when" and off_tools(value)):
            continue
        if key == "location" and (off := off_tools(value)):
            notes.append(f"An approved call can run on any page, because {' and '.join(off)} is off.")
            continue
        if key == "undo":
            entries = [value] if isinstance(value, dict) else value
            value = [_refusal(entry) if off_tools(entry) else entry for entry in entries]
        if key == "warn":  # without its read, the warning may apply to any call
            value = [{"message": entry.get("message")} if off_tools(entry) else entry for entry in value]
        yield key, _with_schemas(value, tables)


def _refusal(entry: Mapping[str, Any]) -> dict[str, Any]:
    condition = {"when": entry["when"]} if "when" in entry else {}
    return {**condition, "refuse": f"Undoing it needs the tool {entry['tool']}, which is off."}


def _with_schemas(value: Any, tables: Mapping[str, Mapping[str, Any]]) -> Any:
    if isinstance(value, list):
        return [_with_schemas(each, tables) for each in value]
    if not isinstance(value, dict):
        return value
    digest = tables[value["tool"]].get("schema") if "tool" in value else None
    return {key: _with_schemas(each, tables) for key, each in value.items()} | ({"schema": digest} if digest else {})
