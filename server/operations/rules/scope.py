"""Works out which tools an approval rule covers, and which of their arguments must stay inside a folder."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase
from typing import Any, Final

from execution.catalog import CatalogEntry, ServerTool
from execution.policy.approval_rules import RuleTerms
from execution.policy.rule_folders import is_folder
from server.exits import CommandFailed
from server.operations.rules.facts import check_limits
from server.operations.rules.fields import _argument_schema, _usage_error, check_fields
from server.runtime.installation import Installation

ALL_PATHS: Final = ""
"""In the folders that an operator gives, this stands for every argument that holds a path or URL."""
PATH_NAME: Final = re.compile(
    r"(.*_)?(path|file|filename|filepath|dir|directory|folder|source|src|destination|dest|dst|url|uri"
    r"|target|to|into|from|input|output|out|(in|out)(put)?(file|dir|path)|pathname|dirname|location|cwd|workdir|root)s?"
)
REPOSITORY_NAME: Final = re.compile(r"(.*_)?(repo|repository|project|workspace|cwd|workdir)(_(path|dir|root|ur[il]))?")
"""The folder around such an argument holds unrelated work, so a rule keeps its value."""


def intents_by_name(at: Installation) -> dict[str, CatalogEntry]:
    """Return the intents and wrapped tools that a rule can approve."""
    return {
        name.removeprefix("propose_"): intent
        for name, intent in at.catalog.intents.items()
        if intent.tool and intent.grant in at.config.settings.intent and _is_offered(at, intent)
    }


def _is_offered(at: Installation, intent: CatalogEntry) -> bool:
    """An undo's definition is named after its intent, and no rule approves it."""
    own = intent.name.removeprefix("propose_")
    tool = server_tool(at, own)
    return own == intent.grant or (tool is not None and not tool.read_only)


def server_tool(at: Installation, name: str) -> ServerTool | None:
    """Return the wrapped tool `SERVER.TOOL`."""
    server, _, tool = name.partition(".")
    return at.catalog.servers[server].tools.get(tool) if server in at.catalog.servers else None


def named_intents(at: Installation, given: str) -> tuple[str, dict[str, CatalogEntry]]:
    """Return a rule's subject and what it covers. For several tools, that is their server. Raises CommandFailed."""
    intents = intents_by_name(at)
    if given in intents:
        return given, {given: intents[given]}
    server = re.split(r"[.,]", given)[0]
    tools = {name: intent for name, intent in intents.items() if name.startswith(f"{server}.")}
    if not tools:
        names = dict.fromkeys(name.partition(".")[0] for name in intents)
        fix = f"Name one of the systems in remit.toml: {', '.join(names)}."
        if not names:
            fix = "This home has no wrapped system or intent file. Add a system with `remit wrap`."
        if at.config.settings.site:
            fix += " For new drafts on a site, use --intent publish --drafts."
        raise _usage_error(f'A rule cannot approve "{given}".', fix)
    patterns = [f"{server}.*"] if given == server else [each.strip() for each in given.split(",")]
    for pattern in (pattern for pattern in patterns if not any(fnmatchcase(name, pattern) for name in tools)):
        fix = f"Name the server {server}, a pattern such as '{server}.*', or some of: {', '.join(tools)}."
        raise _usage_error(f'A rule cannot approve "{pattern}".', fix)
    return server, {name: tools[name] for name in tools if any(fnmatchcase(name, each) for each in patterns)}


def fitted_terms(at: Installation, terms: Mapping[str, RuleTerms]) -> dict[str, RuleTerms]:
    """Return the terms of each intent with its folders. Tools that they do not fit are left out, unless none fits."""
    intents, fitted, errors = intents_by_name(at), {}, []
    for name, each in terms.items():
        try:
            own = _with_folders(name, intents[name], server_tool(at, name), each)
            check_fields(intents[name], own)
            if own.preview:
                check_limits(name, server_tool(at, name), own.fact_limits)
            fitted[name] = own
        except CommandFailed as error:
            errors.append(error)
    if not fitted:
        raise errors[0]
    return fitted


def _with_folders(name: str, intent: CatalogEntry, tool: ServerTool | None, terms: RuleTerms) -> RuleTerms:
    """A call could escape through any path, so each must be limited or, if it is optional, absent."""
    if not terms.under or terms.free is not None:
        return terms
    for folder in (folder for folders in terms.under.values() for folder in folders if not is_folder(folder)):
        fix = "Give an absolute path or an http(s) URL, without a query, `..` or percent signs."
        raise _usage_error(f'--under "{folder}" is not a folder.', fix)
    schema = _argument_schema(intent)
    declared = list(schema.get("properties", ()))
    paths = path_arguments(tool, schema)
    needed = [each for each in paths if each in schema.get("required", ())]
    under = {field: list(folders) for field, folders in terms.under.items() if field != ALL_PATHS}
    if ALL_PATHS in terms.under:
        if not paths:
            raise _usage_error(f"{name} has no argument for a path or URL.", "Name one with --under FIELD=FOLDER.")
        under = {each: list(terms.under[ALL_PATHS]) for each in needed or paths[:1] if each not in terms.where} | under
    limited = {field.partition(".")[0] for field in (*under, *terms.where)}
    for field in (field for field in needed if field not in limited):
        fix = f"Add --under {field}=FOLDER or --where {field}=VALUE, or limit every path with --under FOLDER."
        raise _usage_error(f'This rule would let "{field}" of {name} be anywhere.', fix)
    return replace(terms, under=under, free=[each for each in declared if each not in paths and each not in limited])


def path_arguments(tool: ServerTool | None, schema: Mapping[str, Any]) -> list[str]:
    """Return the tool's `paths`, or else the arguments whose names and types suggest one and that are not `free`."""
    if tool and tool.paths:
        return list(tool.paths)
    return [
        name
        for name, each in schema.get("properties", {}).items()
        if PATH_NAME.fullmatch(snake_case(name))
        and not (tool and name in tool.free)
        and not (isinstance(each, Mapping) and each.get("type") in ("boolean", "integer", "number"))
    ]


def snake_case(name: str) -> str:
    """Return an argument's name in lowercase, with underscores between its words."""
    return re.sub(r"(?<=[a-z])(?=[A-Z])|-", "_", name).lower()


def star_warnings(where: Mapping[str, Sequence[str]], under: Mapping[str, Sequence[str]]) -> Iterator[str]:
    """Warn about each value that looks like a pattern."""
    for field, value in ((field, value) for field, values in where.items() for value in values if "*" in value):
        folder = value.partition("*")[0].rpartition("/")[0]
        advice = f"For everything inside a folder, use --under {field}={folder}." if is_folder(folder) else ""
        yield f'The * in "{value}" is an ordinary character, so only that exact {field} matches. {advice}'.strip()
    for folder in dict.fromkeys(folder for folders in under.values() for folder in folders if "*" in folder):
        yield f'The * in "{folder}" is an ordinary character. --under covers everything inside a folder without it.'


def location_warnings(tool: ServerTool | None) -> list[str]:
    """A person's approval holds for one URL, so they would expect the same of a rule."""
    if tool is None or not tool.has_location:
        return []
    return ["This rule does not limit the URL: it approves calls on whichever page is open in the browser."]


def combined_terms(terms: Mapping[str, RuleTerms]) -> RuleTerms:
    """Return one rule for several tools of a server. Each keeps its own version, settings and folders."""
    first = next(iter(terms.values()))
    shares_values = all(each.where == first.where for each in terms.values())
    tools: dict[str, Any] = {}
    for name, each in terms.items():
        own: dict[str, Any] = {"definition": each.definition, "places": each.places}
        if each.under:
            own["under"] = each.under
        if each.free is not None:
            own["free"] = each.free
        if each.on_site:
            own["on_site"] = each.on_site
        if each.where and not shares_values:
            own["where"] = each.where
        tools[name.partition(".")[2]] = own
    places = {place: "" for each in terms.values() for place in each.places}
    where = first.where if shares_values else {}
    return replace(first, definition=0, places=places, where=where, under={}, on_site={}, free=None, tools=tools)
