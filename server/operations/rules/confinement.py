"""Decides whether a rule can keep a tool's calls in a folder, a repository or a site, and by which arguments.

A tool must show that it can be confined. An argument whose meaning is unknown could name another object, so the rule
covers only calls without it, and does not cover a tool that requires it.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any, Final

from execution.catalog import ServerTool, ToolServer
from execution.core.calls.check_fields import LOCATION_CHECK
from execution.policy.approval_rules import FACTS
from server.intents.tool_words import (
    ADDRESS_WORDS,
    CODE_WORDS,
    ID_WORDS,
    are_browser_tools,
    holds_no_text,
    input_words,
    named_inputs,
    split_words,
    word_set,
)
from server.operations.approvals.argument_schemas import schema_alternatives
from server.operations.rules.scope import PATH_NAME, REPOSITORY_NAME, path_arguments, snake_case

OPEN_PAGE: Final = f"{FACTS}{LOCATION_CHECK}.url"
"""The field with the URL of the page on which a browser's call acts."""

_Schema = Mapping[str, Any]
_CODE_ARGUMENTS: Final = CODE_WORDS | word_set(
    "args argv cwd expression function javascript js program python shell snippet workdir"
)
"""A working directory is where a program starts, and does not limit what it does."""
_DESCRIBES_CODE: Final = re.compile(r"\b(javascript|shell command|to (run|execute|evaluate))\b", re.IGNORECASE)
_RUNNING: Final = word_set("build compile eval evaluate exec execute install invoke launch run spawn start")
_SENDING: Final = word_set("attach deploy email post publish push send share sync upload")
_LOCAL_FILE: Final = word_set("dir directory file filename filepath files folder path paths")
_CONTENT: Final = word_set(
    "body content contents edits encoding line lines message mode pattern replacement str string text title"
)
_IN_REPOSITORY: Final = word_set("branch commit ref revision tag")
_NESTING_MAX: Final = 6


class Unconfined(Enum):
    """Why a tool's calls must still be approved one by one."""

    RUNS_CODE = auto()
    DELETES = auto()
    SWITCHES_CONTEXT = auto()
    UNREADABLE_PAGE = auto()
    REACHES_OUTSIDE = auto()


@dataclass(frozen=True, kw_only=True)
class Confinement:
    """The fields that must be inside the folder, be the repository or be on the site, and those that may differ.

    Only a browser's tool without arguments can have none of the first three.
    """

    folder_fields: list[str] = field(default_factory=list)
    repository_fields: list[str] = field(default_factory=list)
    site_fields: list[str] = field(default_factory=list)
    free: list[str] = field(default_factory=list)
    is_in_browser: bool = False

    @property
    def takes_any_file(self) -> bool:
        """Whether a call can name any file of its repository, as staging does."""
        return bool(self.repository_fields) and any(PATH_NAME.fullmatch(snake_case(name)) for name in self.free)


def confinements_of(server: ToolServer) -> dict[str, Confinement | Unconfined]:
    """Judge each write tool of a wrapped server."""
    is_page_read = any(tool.has_location for tool in server.tools.values())
    is_browser = is_page_read or are_browser_tools([*server.tools, *server.off])
    judged: dict[str, Confinement | Unconfined] = {}
    for name, tool in server.tools.items():
        if tool.read_only:
            continue
        schema = tool.schema_at("")
        if _runs_code(name, tool, schema):
            judged[name] = Unconfined.RUNS_CODE
        elif tool.switches_context:
            judged[name] = Unconfined.SWITCHES_CONTEXT
        elif is_browser and not is_page_read:
            judged[name] = Unconfined.UNREADABLE_PAGE
        else:
            found = _on_page(tool, schema) if is_browser else _by_arguments(name, tool, schema)
            is_final_deletion = isinstance(found, Confinement) and tool.deletes and not tool.has_undo
            judged[name] = Unconfined.DELETES if is_final_deletion else found
    return judged


def _runs_code(name: str, tool: ServerTool, schema: _Schema) -> bool:
    if _is_named_for(_RUNNING, name, tool) or not _CODE_ARGUMENTS.isdisjoint(input_words(schema)):
        return True
    for _, member in named_inputs(schema):
        is_text = isinstance(member, dict) and not holds_no_text(member) and "enum" not in member
        if is_text and isinstance(member, dict) and _DESCRIBES_CODE.search(str(member.get("description", ""))):
            return True
    return False


def _is_named_for(verbs: frozenset[str], name: str, tool: ServerTool) -> bool:
    """Whether the name has one of the verbs, or the description starts with one."""
    first = next(iter(split_words(tool.description[:40])), "")
    return not verbs.isdisjoint([*split_words(name), first, first.removesuffix("s"), first.removesuffix("es")])


def _on_page(tool: ServerTool, schema: _Schema) -> Confinement | Unconfined:
    """A browser's tool acts on the open page or on a URL, so its other arguments can only name parts of that page."""
    arguments = schema.get("properties", {})
    if not tool.has_location:
        return Unconfined.UNREADABLE_PAGE if arguments else Confinement(is_in_browser=True)
    urls = []
    for name, member in arguments.items():
        words = set(input_words({"properties": {name: member}}))
        if words & _LOCAL_FILE:
            return Unconfined.REACHES_OUTSIDE
        if words & ADDRESS_WORDS:
            urls.append(name)
    free = [name for name in arguments if name not in urls]
    return Confinement(site_fields=[*urls, OPEN_PAGE], free=free, is_in_browser=True)


def _by_arguments(name: str, tool: ServerTool, schema: _Schema) -> Confinement | Unconfined:
    arguments = schema.get("properties", {})
    required = [each for each in arguments if each in schema.get("required", ())]
    repositories = [each for each in arguments if REPOSITORY_NAME.fullmatch(snake_case(each))]
    urls = [each for each in arguments if ADDRESS_WORDS.intersection(split_words(each))]
    paths = [each for each in path_arguments(tool, schema) if each not in (*repositories, *urls)]
    folder_fields = [each for each in paths if each in required]
    if not folder_fields and not repositories:
        folder_fields = paths[:1]
    # A URL says where a call acts only if the tool just fetches it. Any other tool may store it somewhere.
    is_fetch = tool.runs_each_time and len(required) == 1 and required[0] in urls and not repositories
    if is_fetch:
        folder_fields = []
    site_fields = required if is_fetch else []
    confined = [*folder_fields, *repositories, *site_fields]
    if not confined or _is_named_for(_SENDING, name, tool):
        return Unconfined.REACHES_OUTSIDE

    free = []
    for each, member in arguments.items():
        if each in (*confined, *paths, *urls):
            continue
        if each in tool.free or _names_nothing_outside(each, member, schema, in_repository=bool(repositories)):
            free.append(each)
    if any(each not in (*confined, *free) for each in required):
        return Unconfined.REACHES_OUTSIDE
    return Confinement(folder_fields=folder_fields, repository_fields=repositories, site_fields=site_fields, free=free)


def _names_nothing_outside(name: str, member: Any, schema: _Schema, *, in_repository: bool) -> bool:
    """Whether an argument is a switch, a quantity or content, or names a part of the repository."""
    words = split_words(name)
    if not words or words[-1] in ID_WORDS:
        return False
    options = schema_alternatives(member, schema)
    if all(holds_no_text(dict(option)) for option in options):
        return True
    if any(PATH_NAME.fullmatch(snake_case(each)) for each in _nested_names(member, schema, _NESTING_MAX)):
        return False
    return words[-1] in _CONTENT or (in_repository and not _IN_REPOSITORY.isdisjoint(words))


def _nested_names(member: Any, schema: _Schema, depth: int) -> Iterator[str]:
    if not depth:
        return
    for option in schema_alternatives(member, schema):
        for name, inner in option.get("properties", {}).items():
            yield name
            yield from _nested_names(inner, schema, depth - 1)
        if "items" in option:
            yield from _nested_names(option["items"], schema, depth - 1)
