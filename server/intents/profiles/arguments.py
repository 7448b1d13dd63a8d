"""Compares the arguments that a profile uses with those that a server's tools have."""

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any, Final

from server.intents.profiles.files import Profile, Tables, is_described

_ARGUMENT: Final = re.compile(r'\bargs\.(?:(\w+)|"([^"]+)")')


def mismatch(profile: Profile, tables: Tables) -> str:
    """Return why the profile does not fit a server's tables, or an empty string."""
    for tool, keys in profile.tools.items():
        if not is_described(keys):
            continue
        needed_keys = without_optional_reads(keys, tables)
        needed_keys["pair"] = [{**pair, "tool": pair.get("read")} for pair in pairs_of(keys)]
        for needed in (tool, *called_tools(needed_keys)):
            if needed not in tables:
                return f"it has no tool {needed}"
        fitted = without_absent_options(needed_keys, tool, tables)
        if absent := sorted(_used_arguments(fitted) - _declared(tables[tool])):
            return f"its tool {tool} has no argument {absent[0]}"
        for call in _calls(fitted):
            if problem := _call_mismatch(call, tables[call["tool"]]):
                return f"its tool {call['tool']} {problem}"
    return ""


def fitting_part(profile: Profile, tables: Tables) -> tuple[Profile, dict[str, str]]:
    """Return a partial profile without the tools that do not fit, and why not for those that the server has."""
    if not profile.is_partial:
        return profile, {}
    problems = {name: mismatch(replace(profile, tools={name: keys}), tables) for name, keys in profile.tools.items()}
    fitting = {name: keys for name, keys in profile.tools.items() if not problems[name]}
    return replace(profile, tools=fitting), {name: why for name, why in problems.items() if why and name in tables}


def pairs_of(keys: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return a tool's pairs, whether it has none, one or a list."""
    pair = keys.get("pair")
    return [each for each in (pair if isinstance(pair, list) else [pair]) if isinstance(each, dict)]


def without_optional_reads(keys: Mapping[str, Any], tables: Tables) -> dict[str, Any]:
    """Leave out the `probes` and `affects` whose tools are off or missing. The other keys work without them.

    A warning with `read_when` is then shown for every call that would have made its read.
    """

    def is_usable(call: Any) -> bool:
        return all(tool in tables and tables[tool]["mode"] != "off" for tool in called_tools(call))

    def with_usable_probes(read: Any) -> Any:
        if not (isinstance(read, dict) and isinstance(read.get("probes"), dict)):
            return read
        return {**read, "probes": {name: call for name, call in read["probes"].items() if is_usable(call)}}

    def with_usable_read(warning: Any) -> Any:
        if is_usable(warning) or "read_when" not in warning:
            return warning
        return {"when": warning["read_when"], "message": warning.get("message")}

    kept = {key: value for key, value in keys.items() if key != "affects" or is_usable(value)}
    if "warn" in kept:
        kept["warn"] = list(map(with_usable_read, kept["warn"]))
    if "current" in kept:
        kept["current"] = with_usable_probes(kept["current"])
    if isinstance(kept.get("watch"), dict):
        kept["watch"] = {name: with_usable_probes(read) for name, read in kept["watch"].items()}
    return kept


def without_absent_options(value: Any, tool: str, tables: Tables) -> Any:
    """Leave out what concerns an option that only some installations have.

    That is each `NAME = "${args.NAME}"` that neither tool has, and such entries of a pair's `condition` and `loses`.
    """
    if isinstance(value, list):
        return [without_absent_options(each, tool, tables) for each in value]
    if not isinstance(value, dict):
        return value
    kept = {key: without_absent_options(each, tool, tables) for key, each in value.items()}
    if isinstance(value.get("read"), str):  # a pair
        for key in [key for key in ("condition", "loses") if isinstance(value.get(key), dict)]:
            declared = _declared(tables[tool])
            kept[key] = {name: each for name, each in value[key].items() if name.partition(".")[0] in declared}
    if _is_call(value) and isinstance(value.get("arguments"), dict):
        known = _declared(tables[tool]) | _declared(tables[value["tool"]])
        passed = value["arguments"].items()
        kept["arguments"] = {name: each for name, each in passed if name in known or each != f"${{args.{name}}}"}
    return kept


def unknown_arguments(keys: Mapping[str, Any], table: Mapping[str, Any]) -> list[str]:
    """Return the tool's arguments of which the profile says nothing, although it predicts the tool's effect."""
    if keys.keys().isdisjoint(("current", "watch", "undo")) or "${args}" in _texts(keys):
        return []
    return sorted(_declared(table) - _used_arguments(keys) - set(keys.get("ignored_arguments", ())))


def called_tools(value: Any) -> Iterator[str]:
    """Yield the tool of every call in a profile's keys."""
    return (call["tool"] for call in _calls(value))


def _call_mismatch(call: Mapping[str, Any], table: Mapping[str, Any]) -> str:
    passed = call.get("arguments", {})
    if not isinstance(passed, dict):
        return ""
    if absent := sorted(passed.keys() - _declared(table)):
        return f"has no argument {absent[0]}"
    needed = [name for name in _input_schema(table).get("required") or () if name not in passed]
    return f"also needs the argument {needed[0]}" if needed else ""


def _used_arguments(keys: Mapping[str, Any]) -> set[str]:
    read = {plain or quoted for text in _texts(keys) for plain, quoted in _ARGUMENT.findall(text)}
    return {*read, *keys.get("paths", ()), *keys.get("free", ())}


def _declared(table: Mapping[str, Any]) -> set[str]:
    return set(_input_schema(table).get("properties") or ())


def _input_schema(table: Mapping[str, Any]) -> Mapping[str, Any]:
    """The table of a tool that is off is not validated."""
    try:
        schema = json.loads(table.get("input_schema", ""))
    except ValueError, TypeError:
        return {}
    return schema if isinstance(schema, dict) else {}


def _is_call(value: Any) -> bool:
    return isinstance(value, dict) and isinstance(value.get("tool"), str)


def _calls(value: Any) -> Iterator[Mapping[str, Any]]:
    if _is_call(value):
        yield value
    if isinstance(value, dict):
        value = [member for key, member in value.items() if key != "arguments"]
    for member in value if isinstance(value, list) else ():
        yield from _calls(member)


def _texts(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    for member in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from _texts(member)
