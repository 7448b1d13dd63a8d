"""Builds, checks and describes the limits that an approval rule sets on the facts of a connector's preview."""

import json
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.catalog import ServerTool
from execution.policy.rule_facts import FactLimit, is_empty
from server.exits import CommandFailed, ExitCode
from server.operations.approvals.argument_schemas import schema_alternatives
from server.operations.rules.fields import schema_accepts

_Schema = Mapping[str, Any]
_RANGE: Final = re.compile(r"(-?[0-9]{1,15})\.\.(-?[0-9]{1,15})")
_LOOKS_NUMERIC: Final = re.compile(r"-?[0-9]+|(-?[0-9]+)?\.\.(-?[0-9]+)?")
_SYNTAX: Final = "Write --fact NAME=VALUE,VALUE for texts, or --fact NAME=LOW..HIGH for a number."


def limits_from_options(limited: Sequence[str], free: Sequence[str]) -> list[FactLimit]:
    """Parse the values of `--fact` and `--any`. Repeating a fact adds to what it may be. Raises CommandFailed."""
    limits: dict[str, FactLimit] = {}
    for option in limited:
        name, equals, text = (part.strip() for part in option.partition("="))
        if not (name and equals):
            raise _refusal(f'Invalid --fact "{option}".', _SYNTAX)
        limits[name] = _widened(limits.get(name, FactLimit(name=name)), text)
    for name in (name.strip() for option in free for name in option.split(",")):
        if not name or "=" in name:
            raise _refusal(f'Invalid --any "{name}".', "Write --any NAME, with the name of a fact.")
        if name in limits and not limits[name].is_free:
            raise _refusal(f'"{name}" is given to both --fact and --any.', "Remove one of them.")
        limits[name] = FactLimit(name=name, is_free=True)
    return list(limits.values())


def _widened(limit: FactLimit, text: str) -> FactLimit:
    if not text:
        return replace(limit, may_be_empty=True)
    if found := _RANGE.fullmatch(text):
        low, high = map(int, found.groups())
        if low > high:
            raise _refusal(f"The range {text} of {limit.name} is empty.", f"Write {limit.name}={high}..{low}.")
        return replace(limit, ranges=[*limit.ranges, [low, high]])
    return replace(limit, values=list(dict.fromkeys([*limit.values, *_texts(limit.name, text)])))


def _texts(name: str, text: str) -> list[str]:
    """Split at commas. A JSON list is the way to give a text that contains one."""
    if not text.startswith('["'):
        texts = [part.strip() for part in text.split(",")]
        if "" in texts:
            raise _refusal(f'--fact "{name}={text}" has an empty value.', "Remove the extra comma.")
        return texts
    try:
        listed: list[str] = json.loads(text)
    except ValueError, RecursionError:
        listed = []
    if not listed or not all(isinstance(each, str) for each in listed):
        raise _refusal(f"The value of --fact {name} is not a JSON list of texts.", f"""Write '{name}=["a,b", "c"]'.""")
    return listed


def limits_from_example(tool: ServerTool, facts: Mapping[str, Any]) -> list[FactLimit]:
    """Return the limits for calls like one with these facts. It is empty if they would keep nothing of that call."""
    absent = [name for name in tool.similar_facts if is_empty(facts.get(name))]
    kept = [_limit_like(name, facts[name]) for name in tool.similar_facts if name not in absent]
    if not kept:
        return []
    others = [name for name in dict.fromkeys([*_declared(tool), *facts]) if name not in tool.similar_facts]
    return [
        *kept,
        *(FactLimit(name=name, may_be_empty=True) for name in absent),
        *(FactLimit(name=name, is_free=True) for name in others),
    ]


def _limit_like(name: str, fact: str | int | list[str]) -> FactLimit:
    """Zero often has a meaning of its own, such as "stop" or "no limit", so only an example of zero allows it."""
    if isinstance(fact, int):
        return FactLimit(name=name, ranges=[[min(1, fact), fact]])
    return FactLimit(name=name, values=[fact] if isinstance(fact, str) else list(dict.fromkeys(fact)))


def check_limits(intent: str, tool: ServerTool | None, limits: Sequence[FactLimit]) -> None:
    """Raise CommandFailed if the tool has no facts, or if its description of them shows that the rule is mistaken."""
    if tool is None or tool.facts_schema is None:
        fix = "--fact and --any apply to the writes of a connector. Limit arguments with --where or --under."
        raise _refusal(f"{intent} has no facts.", fix)
    declared = _declared(tool)
    if not declared:
        return
    for limit in limits:
        if limit.name not in declared:
            raise _refusal(f'{intent} has no fact "{limit.name}".', f"Use one of: {', '.join(declared)}.")
        _check_values(limit, _alternatives(declared[limit.name], tool.facts_schema))
    named = {limit.name for limit in limits}
    if unnamed := [name for name in tool.facts_schema.get("required", ()) if name not in named]:
        first = unnamed[0]
        is_number = _has_numbers(_alternatives(declared[first], tool.facts_schema))
        fix = (
            f"Limit each, as with --fact {first}={'LOW..HIGH' if is_number else 'VALUE'}, or allow every value with "
            f"--any {first}. For a fact that must be empty, write --fact {first}=."
        )
        raise _refusal(f"This rule does not say what these facts of {intent} may be: {', '.join(unnamed)}.", fix)


def _check_values(limit: FactLimit, options: Sequence[_Schema]) -> None:
    if limit.ranges and not _has_numbers(options):
        raise _refusal(f'"{limit.name}" is not a number, so it cannot have a range.', _SYNTAX)
    texts = [option for option in options if option.get("type", "string") == "string"]
    for value in limit.values:
        if not texts:
            fix = f"Give its lowest and highest value, such as --fact {limit.name}=1..5."
            raise _refusal(f'"{limit.name}" is a number, and "{value}" is not a range.', fix)
        if not any(schema_accepts(option, value) for option in texts):
            choices = [
                str(choice) for option in texts for choice in option.get("enum", [option.get("const")]) if choice
            ]
            fix = f"Use one of: {', '.join(choices)}." if choices else "Check its spelling."
            raise _refusal(f'"{limit.name}" can never be "{value}".', fix)


def _has_numbers(options: Sequence[_Schema]) -> bool:
    return any(option.get("type", "integer") == "integer" for option in options)


def _declared(tool: ServerTool) -> Mapping[str, _Schema]:
    declared: Mapping[str, _Schema] = (tool.facts_schema or {}).get("properties", {})
    return declared


def _alternatives(node: _Schema, root: _Schema) -> list[_Schema]:
    """Return the schemas of a fact's value or, for a list, of its members."""
    found: list[_Schema] = []
    for option in schema_alternatives(node, root):
        found += schema_alternatives(option.get("items", {}), root) if option.get("type") == "array" else [option]
    return found


def fact_warnings(intent: str, tool: ServerTool | None, limits: Sequence[FactLimit]) -> Iterator[str]:
    """Warn about limits that are probably wider or narrower than the operator meant."""
    if tool is None or tool.facts_schema is None:
        return
    if all(limit.is_free for limit in limits):
        yield f"This rule limits no fact of {intent}, so it does not restrict what is changed. Use --fact for that."
        return
    for limit in limits:
        for value in (value for value in limit.values if "*" in value):
            yield f'The * in "{value}" is an ordinary character. To allow every value, use --any {limit.name}.'
    if not _declared(tool):
        yield from _undeclared_warnings(intent, tool.similar_facts, limits)


def _undeclared_warnings(intent: str, known: Collection[str], limits: Sequence[FactLimit]) -> Iterator[str]:
    named = {limit.name for limit in limits}
    if unnamed := [name for name in known if name not in named]:
        yield f"It approves no call of {intent} that has one of these facts: {', '.join(unnamed)}."
    for limit in limits:
        if limit.name not in known and not limit.is_free:
            yield f'{intent} does not describe its facts, so Remit cannot check the name "{limit.name}".'
        if limit.values and all(map(_LOOKS_NUMERIC.fullmatch, limit.values)):
            yield f'"{limit.name}" is compared as a text. If it is a number, give a range such as {limit.name}=1..5.'


def describe_limits(limits: Sequence[FactLimit]) -> str:
    """Return a clause such as `the change is limited to tables "customer" and rows from 1 to 5`, or nothing."""
    parts = [_describe(limit) for limit in limits if limit.values or limit.ranges]
    if not parts:
        empty = [limit.name for limit in limits if not limit.is_free]
        return f"these facts are empty: {', '.join(empty)}" if empty else ""
    if len(parts) > 2:
        parts = [f"{', '.join(parts[:-1])},", parts[-1]]
    return f"the change is limited to {' and '.join(parts)}"


def _describe(limit: FactLimit) -> str:
    allowed = [
        *(json.dumps(value, ensure_ascii=False) for value in limit.values),
        *(f"exactly {low}" if low == high else f"from {low} to {high}" for low, high in limit.ranges),
    ]
    return f"{limit.name} {' or '.join(allowed)}{' or none' if limit.may_be_empty else ''}"


def _refusal(problem: str, fix: str) -> CommandFailed:
    return CommandFailed(ErrorCode.USAGE, problem, fix, ExitCode.USAGE)
