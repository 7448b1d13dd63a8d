"""Reads and validates the file of a wrapped server. docs/reference/intent-files.md explains its keys.

A tool's table mixes the keys of a declaration with those of its first step. Each tool is versioned separately, by the
text of a file that holds only this tool, so that an edit does not outdate the approval rules of the others.
"""

import logging
import re
import tomllib
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from pydantic import BaseModel, ValidationError

from adapters.upstream.calls import text_digest
from server.configuration.loader import ConfigError
from server.intents.declared import history, schema
from server.intents.declared.expressions import Reference
from server.intents.declared.loader import _parse_declaration, syntax_fix
from server.intents.declared.schema import Declaration, InvalidDeclaration, require, suggest_spelling
from server.intents.declared.schemas.json_schema import JsonSchema
from server.intents.declared.validation import validate_declaration
from server.intents.wrapped import url_calls
from server.intents.wrapped.switches import switches_context
from server.intents.wrapped.toml_text import toml_lines
from server.intents.wrapped.undeclared import split_undeclared

if TYPE_CHECKING:
    from server.intents.pairs.table import PairTable

MODES: Final = ("read", "ask", "off")
STEP: Final = "call"
PAIR_READS: Final = "pair_reads"
PREVIEWS_ONLY: Final = "previews_only"
SETUP_ASKED: Final = "setup_asked"
TOOLS_MAX: Final = 500
NAME_CHARS_MAX: Final = 64
INSTRUCTIONS_CHARS_MAX: Final = 8_000
_FILE_KEYS: Final = (
    "name",
    "erasable",
    "directory",
    "instructions",
    "parallel_writes",
    "mask_credentials",
    "repeat_when_changed",
    url_calls.KEY,
    "upstream",
    "settings",
    "systems",
    "tools",
    PAIR_READS,
)
UNVERSIONED_KEYS: Final = (
    "run_each_time",
    "repeat_when",
    "paths",
    "free",
    "profile",
    "upstream",
    "mask_credentials",
    "allow_masks",
    url_calls.KEY,
    "switches_context",
    "refuse",
    "pair_hash",  # of the pair that setup guessed
    "undo_guess",  # an undo that --undo can confirm
    "shown_by_parent",  # whether the GET above this path returns the written field
    "listed_by_owner",  # where the GET of its owner lists the object
    "preconditions",  # the arguments that make the request conditional
    PREVIEWS_ONLY,  # raw pairs may call this read although it is off
    SETUP_ASKED,  # setup asks about this tool's preview only while the key is missing
)
_OWN_KEYS: Final = (
    "mode",
    "description",
    "input_schema",
    "read_only_hint",
    "pair",
    "types",
    "location",
    *UNVERSIONED_KEYS,
)
_LOG: Final = logging.getLogger("remit.intents")


def _model_keys(model: type[BaseModel]) -> set[str]:
    return {info.alias or name for name, info in model.model_fields.items()} - {"name"}


_STEP_KEYS: Final = _model_keys(schema.StepTable)
CALL_KEYS: Final = _model_keys(schema.CallTable) - {"item", "result"}
_DECLARATION_KEYS: Final = (
    _model_keys(Declaration) - _STEP_KEYS - {"settings", "systems", "object_version", "plain_key"}
)


class LocationTable(schema.CallTable):
    """A tool's `location`: the read of the URL at which it acts, and where it leaves the server."""

    value: str = ""
    when: str = "`true`"
    moves_to: str = ""


@dataclass(frozen=True, kw_only=True)
class WrappedTool:
    """One version of a tool. The call of a read is its declaration's only check.

    text: a file with only this tool.
    connection: a hash of the systems and settings. Tools for which it is equal share their connections.
    directory: where its server runs, relative to the file.
    used: the settings and secrets that it refers to.
    runs_each_time: the same call is a new command once the previous result was delivered.
    repeat_when: a read whose value is true if the same call would now have another effect.
    paths, free, switches_context: see `ServerTool`.
    masks_credentials: its results lose the credentials that are recognized by their form.
    allows_masks: its arguments may contain Remit's masks.
    refusals: conditions on its arguments under which it cannot be proposed, each with its message.
    pairs: the reads that show its object, unless its own keys do that.
    is_offered: false for a read that only pairs use.
    is_for_previews_only: it is off, and agents must not learn what it returns to a pair.
    is_reviewed_for_models: setup wrote it, and saw no sign that the server keeps it from models.
    """

    name: str
    is_read: bool
    read_only_hint: bool
    input_schema: JsonSchema
    declaration: Declaration
    text: str
    connection: str
    directory: str
    used: Collection[Reference]
    runs_each_time: bool = False
    repeat_when: schema.CurrentValueTable | None = None
    paths: tuple[str, ...] = ()
    free: tuple[str, ...] = ()
    masks_credentials: bool = False
    allows_masks: bool = False
    switches_context: bool = False
    refusals: tuple[tuple[str, str], ...] = ()
    pairs: tuple[PairTable, ...] = ()
    location: LocationTable | None = None
    has_profile: bool = False
    is_offered: bool = True
    is_for_previews_only: bool = False
    is_reviewed_for_models: bool = False

    @property
    def version(self) -> str:
        return text_digest(self.text)

    def declared_arguments(self, arguments: Mapping[str, Any]) -> dict[str, Any]:
        return split_undeclared(self.input_schema.document, arguments)[0]


@dataclass(frozen=True, kw_only=True)
class WrappedFile:
    """The tools that are on, the names of those that are off, and earlier versions. `base` has only the systems."""

    name: str
    source: str
    base: Declaration
    directory: str
    tools: tuple[WrappedTool, ...]
    off: tuple[str, ...]
    older: tuple[WrappedTool, ...] = ()
    pair_reads: tuple[WrappedTool, ...] = ()
    """The reads that only pairs use."""
    url_writes: tuple[WrappedTool, ...] = ()
    """For each read that needs approval if it is given a URL, the same tool as one that asks. They are not listed."""
    calls_off: frozenset[str] = frozenset()
    """The server's own names for the MCP tools that are off."""
    switch_calls: frozenset[str] = frozenset()
    """Its names for those that switch its connection, context or project."""
    instructions: str = ""
    parallel_writes: bool = False
    masks_credentials: bool = False
    """The default for its tools."""
    repeat_when_changed: bool = False
    input_schemas: Mapping[tuple[str, str | None], str] = field(default_factory=dict)
    """The reviewed schemas as JSON, by the server's name for the tool and its digest. None stands for the latest."""

    def reviewed_input(self, tool: str, digest: str | None) -> Mapping[str, Any] | None:
        with suppress(KeyError, InvalidDeclaration):  # the table of a tool that is off was never validated
            return JsonSchema("input_schema", self.input_schemas[tool, digest]).document
        return None


def parse_wrapped_file(text: str, source: str) -> WrappedFile:
    """Validate a file, except for its JSON Schemas, without any I/O. Raises ConfigError."""
    with locate_errors(source):
        data = read_toml(text, source)
        for key in data:
            require(key in _FILE_KEYS, key, "unknown key", suggest_spelling(key, _FILE_KEYS))
        tables = data.pop("tools", {})
        require(isinstance(tables, dict), "tools", "must be a table", "Start each tool with [tools.NAME].")
        pair_reads = data.pop(PAIR_READS, {})
        are_tables = isinstance(pair_reads, dict) and all(isinstance(each, dict) for each in pair_reads.values())
        require(are_tables, PAIR_READS, "must be a table", f"Start each read with [{PAIR_READS}.NAME].")
        instructions = data.pop("instructions", "")
        fits = isinstance(instructions, str) and len(instructions) <= INSTRUCTIONS_CHARS_MAX
        require(fits, "instructions", f"must be text of at most {INSTRUCTIONS_CHARS_MAX} characters", "Shorten it.")
        require(isinstance(data.pop("upstream", {}), dict), "upstream", "must be a table", "Remove it.")
        parallel_writes = data.pop("parallel_writes", False)
        require(isinstance(parallel_writes, bool), "parallel_writes", "must be true or false", "Remove any quotes.")
        masks_credentials = _switch(data, "mask_credentials")
        data.pop("mask_credentials", None)
        repeats = _switch(data, "repeat_when_changed")
        data.pop("repeat_when_changed", None)
        asks_for_urls = _switch(data, url_calls.KEY)
        data.pop(url_calls.KEY, None)
        directory = data.get("directory", "")
        require(isinstance(directory, str), "directory", "must be a path", "Put it in quotes.")
        validate_declaration(base := _without_steps(_without_directory(data)))
        for name, table in tables.items():
            valid = isinstance(table, dict) and table.get("mode") in MODES
            require(valid, f"tools.{name}.mode", "is missing or invalid", 'Set it to "read", "ask" or "off".')
        on = {name: table for name, table in tables.items() if table["mode"] != "off"}
        require(len(on) <= TOOLS_MAX, "tools", f"more than {TOOLS_MAX} tools are on", "Turn some off.")
    tools = []
    url_writes = []
    for name, own in on.items():
        table = {"mask_credentials": masks_credentials, url_calls.KEY: asks_for_urls, **own}
        with locate_errors(source, name):
            tool = _parse_tool(data, name, table)
            tools.append(tool)
            if _switch(table, url_calls.KEY) and url_calls.is_read_by_mark(table, tool.input_schema.document):
                url_writes.append(_parse_url_write(data, name, table))
    off = tuple(name for name in tables if name not in on)
    unoffered = [_parse_pair_read(data, name, table, source) for name, table in pair_reads.items()]
    for_previews = [_parse_off_read(data, name, tables[name], source) for name in off if serves_previews(tables[name])]
    return WrappedFile(
        name=base.name,
        source=source,
        base=base,
        directory=directory,
        tools=tuple(tools),
        pair_reads=(*unoffered, *for_previews),
        url_writes=tuple(url_writes),
        off=off,
        calls_off=frozenset(str(tables[name].get("tool", "")) for name in off)
        - {each.get("tool", "") for each in on.values()},
        switch_calls=frozenset(each["tool"] for each in on.values() if "tool" in each and switches_context(each)),
        instructions=instructions.strip(),
        parallel_writes=parallel_writes,
        masks_credentials=masks_credentials,
        repeat_when_changed=repeats,
        input_schemas=_input_schemas(tables),
    )


def _parse_url_write(head: Mapping[str, Any], name: str, table: Mapping[str, Any]) -> WrappedTool:
    """A read ignores the keys that only writes have, so they may not be valid."""
    kept = table.keys() & {*CALL_KEYS, "description", "input_schema", "read_only_hint", "mask_credentials"}
    return _parse_tool(head, name, {key: table[key] for key in kept} | {"mode": "ask", "run_each_time": True})


def _parse_pair_read(head: Mapping[str, Any], name: str, table: Mapping[str, Any], source: str) -> WrappedTool:
    with locate_errors(source, name, PAIR_READS):
        is_get = str(table.get("request")).startswith("GET ")
        require(is_get, "request", "must be a GET", "Put any other read among the tools.")
        return replace(_parse_tool(head, name, {**table, "mode": "read"}), is_offered=False)


def serves_previews(table: Mapping[str, Any]) -> bool:
    """Whether a tool is off for agents, and the operator lets chosen pairs call it."""
    return table.get("mode") == "off" and table.get(PREVIEWS_ONLY) is True


def _parse_off_read(head: Mapping[str, Any], name: str, table: Mapping[str, Any], source: str) -> WrappedTool:
    with locate_errors(source, name):
        return replace(_parse_tool(head, name, {**table, "mode": "read"}), is_offered=False, is_for_previews_only=True)


def _input_schemas(tables: Mapping[str, Mapping[str, Any]]) -> dict[tuple[str, str | None], str]:
    return {
        (str(table["tool"]), digest): str(table["input_schema"])
        for table in tables.values()
        if table.keys() >= {"tool", "schema", "input_schema"}
        for digest in (str(table["schema"]), None)
    }


def read_toml(text: str, source: str) -> dict[str, Any]:
    """Raises ConfigError."""
    try:
        return tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise ConfigError(source, f"invalid TOML: {error}", syntax_fix(text, error)) from None


def with_history(file: WrappedFile, folder: Path | None) -> WrappedFile:
    """Check the schemas of new tool versions, keep those versions, and add the earlier ones. Raises ConfigError."""
    kept = {copy.stem: copy for copy in sorted(folder.glob("*.toml"))} if folder else {}
    for tool in (tool for tool in (*file.tools, *file.url_writes) if kept.pop(tool.version, None) is None):
        with locate_errors(file.source, tool.name):
            tool.input_schema.check()
        try:
            if folder:
                history.store_once(folder / f"{tool.version}.toml", tool.text)
        except OSError as error:
            problem = f"cannot keep a copy of the tool {tool.name} for unfinished commands: {error.strerror}"
            raise ConfigError(str(folder), problem, "Make this folder writable for Remit.") from None
    older: list[WrappedTool] = []
    input_schemas = file.input_schemas
    for version, copy in kept.items():
        try:
            earlier = parse_wrapped_file(copy.read_text("utf-8"), str(copy))
            found = [tool for tool in earlier.tools if tool.version == version]
        except ConfigError, OSError, UnicodeError:
            found = []
        if not found:
            _LOG.warning("%s is damaged. Commands that started on it wait until it is restored.", copy)
            continue
        input_schemas = {**earlier.input_schemas, **input_schemas}
        older += [tool for tool in found if not tool.is_read]
    return replace(file, older=tuple(older), input_schemas=input_schemas)


@contextmanager
def locate_errors(source: str, tool: str = "", section: str = "tools") -> Iterator[None]:
    """Report a mistake as a ConfigError at the key that the operator wrote."""
    try:
        yield
    except RecursionError:
        raise ConfigError(source, "a value is nested too deeply", "Simplify it.") from None
    except InvalidDeclaration as error:
        own = re.sub(rf"^(steps|checks)\.{STEP}\b\.?", "", error.key)
        key = f"{section}.{tool}.{own}".rstrip(".") if tool else own
        raise ConfigError(f"{source}, {key}", error.problem, error.fix) from None


def _without_directory(head: Mapping[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in head.items() if key != "directory"}


def _without_steps(data: Mapping[str, Any]) -> Declaration:
    required = {"summary": "", "key": STEP, "arguments": {}, "steps": [{"name": STEP}]}
    return _parse_declaration({**required, **data}).model_copy(update={"key": [], "steps": []})


def _parse_tool(head: Mapping[str, Any], name: str, table: Mapping[str, Any]) -> WrappedTool:
    room = NAME_CHARS_MAX - len(f"propose_{head['name']}_")
    fix = f"Use at most {room} characters from a-z, 0-9 and _. The server's own name for it belongs in `tool`."
    require(re.fullmatch(r"[a-z0-9_]+", name) and len(name) <= room, "", "invalid name", fix)
    known = {*_OWN_KEYS, *_STEP_KEYS, *_DECLARATION_KEYS}
    for key in table.keys() - known:
        raise InvalidDeclaration(key, "unknown key", suggest_spelling(key, known))
    for key in ("description", "input_schema"):
        require(isinstance(table.get(key), str), key, "is missing or is not a string", f"Set {key} = '''...'''.")
    require(table.get("tool") or table.get("request"), "", "has nothing to call", 'Add tool = "NAME" or a request.')
    input_schema = JsonSchema(
        "input_schema", table["input_schema"], trusts_defaults="tool" in table, takes_long_strings="request" in table
    )
    is_read = table["mode"] == "read"
    each_time = _switch(table, "run_each_time")
    require(not (each_time and "key" in table), "run_each_time", "cannot be combined with key", "Remove one of them.")
    properties = input_schema.document.get("properties")
    own = {
        **_without_directory(head),
        "summary": table["description"].strip() or f"Call {name}.",
        "arguments": _argument_types(table, properties if isinstance(properties, dict) else ()),
    }
    call = {"name": STEP, **({"system": head["name"]} if head["name"] in head["systems"] else {})}
    call |= {"arguments": "${args}"} if "tool" in table else {}
    call |= {key: table[key] for key in table.keys() & (CALL_KEYS if is_read else _STEP_KEYS)}
    check = {"checks": [{**call, "require": "`true`"}]}
    declaration = _without_steps(own | check) if is_read else _write_declaration(own, call, table)
    roots = [path.partition(".")[0] for path in declaration.key]
    versioned = {
        key: table[key] for key in table if key not in UNVERSIONED_KEYS and (key, table[key]) != ("pair", False)
    }
    try:
        text = "\n".join([*toml_lines(head, sort=True), f"[tools.{name}]", *toml_lines(versioned, sort=True), ""])
    except TypeError:
        raise InvalidDeclaration("", "dates and times are not JSON values", "Put the value in quotes.") from None
    return WrappedTool(
        name=name,
        is_read=is_read,
        read_only_hint=table.get("read_only_hint") is True,
        runs_each_time=each_time or declaration.is_harmless,
        masks_credentials=_switch(table, "mask_credentials"),
        allows_masks=_switch(table, "allow_masks"),
        switches_context=_switch(table, "switches_context") or switches_context(table),
        refusals=_refusals(own, table),
        pairs=() if is_read else _pairs(table, declaration),
        location=None if is_read else _location(own, call, table),
        has_profile="profile" in table,
        is_reviewed_for_models=isinstance(table.get("upstream"), dict) and "unsupported" not in table["upstream"],
        repeat_when=_repeat_condition(own, call, table),
        paths=_argument_names(table, "paths", own["arguments"]),
        free=_argument_names(table, "free", own["arguments"]),
        input_schema=input_schema,
        declaration=declaration,
        text=text,
        directory=head.get("directory", ""),
        connection=text_digest("\n".join(toml_lines(head, sort=True))),
        used=validate_declaration(declaration.model_copy(update={"key": roots})),
    )


def _argument_types(table: Mapping[str, Any], names: Collection[str]) -> dict[str, str]:
    """The input schema validates the values. `types` only marks the arguments that the page shows in their own way."""
    types = table.get("types", {})
    is_valid = isinstance(types, dict) and all(each in ("picture", "html") for each in types.values())
    require(is_valid, "types", "is invalid", 'Write, for example, types = { cover = "picture", content = "html" }.')
    for name in types:
        require(name in names, "types", f'the tool has no argument "{name}"', suggest_spelling(name, names))
    return {name: f"{types.get(name, 'json')}?" for name in names}


def _pairs(table: Mapping[str, Any], declaration: Declaration) -> tuple[PairTable, ...]:
    if table.get("pair", False) is False:
        return ()
    from server.intents.pairs.table import parse_pairs  # only homes with pairs load this

    return parse_pairs(table["pair"], declaration)


def _refusals(own: Mapping[str, Any], table: Mapping[str, Any]) -> tuple[tuple[str, str], ...]:
    """Validate each condition like a step's `when`, which also reads only the arguments."""
    entries = table.get("refuse", [])
    fix = 'Write refuse = [{ when = "CONDITION", message = "TEXT" }].'
    require(isinstance(entries, list), "refuse", "must be a list of tables", fix)
    require(not entries or table["mode"] == "ask", "refuse", "applies only to a tool that asks", "Remove it.")
    for number, entry in enumerate(entries, 1):
        has_keys = isinstance(entry, dict) and entry.keys() == {"when", "message"}
        is_valid = has_keys and all(isinstance(value, str) and value for value in entry.values())
        require(is_valid, f"refuse.{number}", "must have only when and message", fix)
        step = {"name": STEP, "system": next(iter(own["systems"])), "tool": STEP, "when": entry["when"]}
        try:
            validate_declaration(_write_declaration(own, step, {}))
        except InvalidDeclaration as error:
            raise InvalidDeclaration(f"refuse.{number}.when", error.problem, error.fix) from None
    return tuple((entry["when"], entry["message"]) for entry in entries)


def _switch(table: Mapping[str, Any], key: str) -> bool:
    value = table.get(key, False)
    require(isinstance(value, bool), key, "must be true or false", "Write it without quotes.")
    return bool(value)


def _repeat_condition(
    own: Mapping[str, Any], call: Mapping[str, Any], table: Mapping[str, Any]
) -> schema.CurrentValueTable | None:
    """Validate `repeat_when` like the `current` read of a tool that has no other."""
    if "repeat_when" not in table or table["mode"] == "read":
        return None
    read = table["repeat_when"]
    fix = 'Write repeat_when = { tool = "NAME", arguments = { ... }, value = "CONDITION" }.'
    require(isinstance(read, dict) and "value" in read, "repeat_when", "must be a read with a value", fix)
    write = {key: value for key, value in call.items() if key in (*CALL_KEYS, "name")}
    try:
        declaration = _write_declaration(own, write, {"current": read})
        validate_declaration(declaration)
    except InvalidDeclaration as error:
        raise InvalidDeclaration(error.key.replace("current", "repeat_when", 1), error.problem, error.fix) from None
    return declaration.current


def _location(own: Mapping[str, Any], call: Mapping[str, Any], table: Mapping[str, Any]) -> LocationTable | None:
    """Validate each expression like that of a warning, which can read the same values."""
    if "location" not in table:
        return None
    fix = 'Write location = { tool = "NAME", arguments = { ... }, value = "EXPRESSION" }, with any when and moves_to.'
    try:
        location = LocationTable.model_validate(table["location"])
    except ValidationError:
        raise InvalidDeclaration("location", "has an unknown key or an invalid value", fix) from None
    require(location.is_remote == bool(location.value), "location", "needs both a read and its value", fix)
    write = {key: value for key, value in call.items() if key in (*CALL_KEYS, "name")}
    read = {key: value for key, value in table["location"].items() if key in CALL_KEYS}
    for key in sorted(table["location"].keys() & {"value", "when", "moves_to"}):
        warning = {"message": key, "names": table["location"][key], **(read if key == "value" else {})}
        try:
            validate_declaration(_write_declaration(own, write, {"warn": [warning]}))
        except InvalidDeclaration as error:
            at = error.key.replace("warn.1", "location").replace(".names", f".{key}")
            raise InvalidDeclaration(at, error.problem, error.fix) from None
    return location


def _argument_names(table: Mapping[str, Any], key: str, known: Collection[str]) -> tuple[str, ...]:
    names = table.get(key, [])
    require(isinstance(names, list), key, "must be a list of arguments", f'Write {key} = ["NAME"].')
    for name in (name for name in map(str, names) if name not in known):
        raise InvalidDeclaration(key, f'the tool has no argument "{name}"', suggest_spelling(name, known))
    return tuple(names)


def _write_declaration(own: Mapping[str, Any], call: Mapping[str, Any], table: Mapping[str, Any]) -> Declaration:
    later = table.get("steps", [])
    require(isinstance(later, list), "steps", "must be a list of tables", "Start each one with [[tools.NAME.steps]].")
    declared = {key: table[key] for key in table.keys() & _DECLARATION_KEYS}
    declaration = _parse_declaration({**own, "key": STEP, **declared, "steps": [call, *later]})
    # An error result does not prove that nothing changed. It can end the command only if nothing depends on that.
    depends = {"key", "steps", "target"} if declaration.state_lookup else {"key", "lookup", "steps", "target"}
    is_plain = not table.keys() & depends
    first = schema.ToolStepTable.model_validate({**call, "reports_errors": is_plain})
    key = declaration.key if "key" in table else []
    return declaration.model_copy(update={"key": key, "steps": [first, *declaration.steps[1:]]})
