"""Finds, creates and describes the intents that an author works on."""

import asyncio
import json
import os
import re
import shlex
import tomllib
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from _remit import files
from _remit.error_codes import ErrorCode
from execution.core.outcomes import Unprepared
from execution.intents.compiler import compile_intent
from execution.intents.model import Intent, secret_fields
from server.configuration.loader import CONFIG_BYTES_MAX, CONFIG_NAME, Config, ConfigError, load_config
from server.configuration.system_limits import check_intent_name
from server.configuration.validation import RESERVED_INTENTS
from server.exits import CommandFailed, ExitCode
from server.intents.declared.loader import parse_declared_intent
from server.intents.declared.models import check_url
from server.intents.declared.schema import InvalidDeclaration
from server.intents.loading import FILE_LOADERS, load_connector, load_file, load_intent, load_server, load_server_file
from server.intents.places import places_of
from server.intents.registry import load_wrapped_server
from server.intents.wrapped.compiler import WrappedServer
from server.setup.authoring import skeletons
from server.setup.authoring.fixtures import split_command
from server.setup.authoring.pair_reads import check_pair_reads, unusable_read_warnings
from server.setup.authoring.probe import ObservedWrite, empty_write_records
from server.setup.authoring.warnings import check_warnings, tool_warnings


def usage_error(message: str, fix: str) -> CommandFailed:
    """Return the error for a wrong command line."""
    return CommandFailed(ErrorCode.USAGE, message, fix, ExitCode.USAGE)


def check_name(name: str) -> None:
    """Raise CommandFailed unless an intent can have this name."""
    if not re.fullmatch(r"[a-z][a-z0-9_]{2,30}", name):
        raise usage_error(f'Invalid name "{name}".', "Use 3 to 31 characters from a-z, 0-9 and _, with a letter first.")
    if name in RESERVED_INTENTS:
        raise usage_error(f'The name "{name}" is reserved.', "Choose another.")


def check_address(option: str, url: str) -> None:
    """Raise CommandFailed unless a declared intent may use this URL."""
    try:
        check_url(option, url, plain_http=False)
    except InvalidDeclaration as error:
        fix = "Use https://HOST/PATH without a login or query, or http:// on loopback."
        raise usage_error(f"{option} {error.problem}.", fix) from None


def skeleton_from_server(
    config: Config | None, name: str, server: str, wanted: Sequence[str], env: Sequence[str], bearer_env: str | None
) -> skeletons.Skeleton:
    """Return a skeleton for the wanted tools of an MCP server. Calls none of them."""
    from adapters.upstream.mcp_client import list_tools

    url = server if re.match(r"\w+://", server) else ""
    if env if url else bearer_env:
        raise usage_error(
            "That credential does not fit this server.", "Use --env with a command, --bearer-env with a URL."
        )
    if url:
        check_address("--mcp", url)
    # Workers start the server in the intent's folder, where relative paths would mean something else.
    command = [] if url else [_absolute_if_path(word) for word in split_command("--mcp", server)]
    options: dict[str, Any] = {"network": config.network()} if config and url else {}
    headers = {"Authorization": f"Bearer {_secret_from_variable(config, bearer_env)}"} if bearer_env else {}
    values = {variable: _secret_from_variable(config, variable) for variable in env}
    try:
        listed = asyncio.run(list_tools(command=command, url=url, env=values, headers=headers, **options))
    except Unprepared as error:
        fix = "Check the URL and --bearer-env." if url else "Run its command yourself, and pass variables with --env."
        raise CommandFailed(error.code, f"Cannot list the MCP server's tools ({error.code}).", fix) from None
    tools = {tool.name: tool for tool in listed}
    writing = [tool.name for tool in listed if not (tool.annotations and tool.annotations.read_only_hint)]
    chosen = wanted or ([name] if name in tools else writing if len(writing) == 1 else [])
    if not chosen or not tools.keys() >= set(chosen):
        problem = next((f'The server has no tool "{each}".' for each in chosen if each not in tools), "Choose a tool.")
        raise usage_error(problem, f"Pass --tool with one of: {', '.join(tools) or '(none)'}.")
    selected = [tools[each] for each in chosen]
    return skeletons.mcp_tools_skeleton(name, selected, command=command, url=url, env=env, bearer_env=bearer_env)


def _absolute_if_path(word: str) -> str:
    return str(Path(word).absolute()) if re.search(r"[./]", word) and os.path.exists(word) else word


def _secret_from_variable(config: Config | None, name: str) -> str:
    if not name.isidentifier():
        raise usage_error("Invalid environment variable name.", "Export the variable and pass only its name.")
    config = config or load_config()
    try:
        return config.secret("intent", "credential", None, name).value
    except ConfigError:
        raise usage_error(f"The environment variable {name} is not set.", "Export it and try again.") from None


def write_skeleton(
    name: str, skeleton: skeletons.Skeleton, path: Path, *, enable_in: Config | None, file: str
) -> Intent:
    """Write the skeleton without replacing anything, and optionally append its section to remit.toml."""
    if path.suffix != skeleton.suffix:
        raise usage_error(f"{path} has the wrong extension.", f"Use {skeleton.suffix}.")
    if path.exists():
        raise CommandFailed("exists", f"{path} already exists.", "Choose another name, or remove the file.")
    if skeleton.suffix == ".toml":
        parse_declared_intent(skeleton.text, source=str(path))
    added = f"\n{skeleton.config_section_lines(name, file)}"
    if enable_in:
        check_intent_name(enable_in.settings, name)
        raw = files.read_bytes(enable_in.home / CONFIG_NAME, bytes_max=CONFIG_BYTES_MAX)
        try:
            tomllib.loads(raw.decode("utf-8-sig") + added)
        except ValueError:
            problem = f"Cannot add [intent.{name}] to {CONFIG_NAME}: it is already there, or the file is not UTF-8."
            raise CommandFailed("exists", problem, "Omit --enable and edit the file yourself.") from None
    path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
    path.touch(mode=0o644, exist_ok=False)
    path.write_text(skeleton.text, encoding="utf-8")
    if enable_in:
        with (enable_in.home / CONFIG_NAME).open("a", encoding="utf-8") as settings:
            settings.write(added)
    return load_file(None, name, path)


def sample_command(intent: Intent, place: str) -> str:
    """Return a command line that tests the intent, with a placeholder for each required argument."""
    schema = intent.arguments.model_json_schema()
    samples = {"string": "test-{id}", "boolean": True, "array": [], "object": {}}
    arguments = {}
    for name in schema.get("required", ()):
        member = schema["properties"][name]
        kind = "object" if "$ref" in member else member.get("type")
        arguments[name] = member.get("enum", [samples.get(kind, 1)])[0]
    return f"remit intent test {intent.name} --place {place} --arguments {shlex.quote(json.dumps(arguments))}"


def all_intent_names(config: Config) -> list[str]:
    """Return the enabled intents, or else the files in the home's `intents` folder."""
    drafts = [str(path) for path in sorted(config.home.glob("intents/*")) if path.suffix in FILE_LOADERS]
    if found := list(config.settings.intent) or drafts:
        return found
    raise CommandFailed("unknown_intent", "This home has no custom intents.", "Run `remit intent new NAME`.")


def describe_intent(home: Path | None, target: str) -> dict[str, Any]:
    """Validate an intent, given by name or file, and return its steps or its error. Contacts no system."""
    try:
        config = None if Path(target).suffix else load_config(home)
        if config and target in config.settings.intent and load_connector(config, target):
            return _describe_connector(config, target)
        if config and target in config.settings.intent:
            intent = load_server(config, target) or load_intent(config, target)
            places = places_of(config, intent)
        else:
            path = _draft_intent_file(config, target) if config else Path(target)
            intent, places = load_server_file(None, path.stem, path) or load_file(None, path.stem, path), {}
            check_name(intent.name)
        if isinstance(intent, Intent):
            compile_intent(intent, places)
        else:
            intent.compile(places)
            check_pair_reads(intent.file)
    except (ConfigError, CommandFailed) as error:
        return {"name": target, "valid": False, "error": {"code": error.code, "message": str(error), "fix": error.fix}}
    steps, warnings = [], [] if places else [f"No settings were checked. They belong in [intent.{intent.name}.PLACE]."]
    for name, write, effect in _writes_of_intent(intent):
        lookup, idempotent = write.operation.lookup is not None, write.operation.idempotent
        recovery = "resend" if idempotent else "look it up" if write.finds_lost_write else "operator review"
        steps.append({"name": name, "effect": effect, "verified": lookup, "after_lost_response": recovery})
        if not lookup and not getattr(write.operation, "harmless", False):
            warnings.append(f'"{name}" has no lookup, so Remit cannot verify or audit it.')
    if isinstance(intent, Intent):
        warnings += check_warnings(intent)
    else:
        warnings += [f"{tool}: {text}" for tool, each in intent.intents().items() for text in tool_warnings(each)]
        warnings += unusable_read_warnings(intent.file)
    return {"name": intent.name, "valid": True, "places": list(places), "steps": steps, "warnings": warnings}


def _describe_connector(config: Config, name: str) -> dict[str, Any]:
    server = load_wrapped_server(config, name)
    assert server is not None, "a connector compiles to a set of tools"
    recovery = {"effect": "pivot", "verified": True, "after_lost_response": "look it up"}
    steps = [{"name": f"{key}.call", **recovery} for key, tool in server.tools.items() if not tool.read_only]
    return {"name": name, "valid": True, "places": list(server.targets), "steps": steps, "warnings": []}


def _writes_of_intent(loaded: Intent | WrappedServer) -> Iterator[tuple[str, ObservedWrite, str]]:
    """Yield each write with its name and effect. The names of a wrapped server's writes start with their tool."""
    for tool, intent in ({"": loaded} if isinstance(loaded, Intent) else loaded.intents()).items():
        for name, write in empty_write_records(intent, pictures=1).items():
            yield f"{tool}.{name}".lstrip("."), write, "compensation" if write.undoes else intent.effects[name].lower()


def enabled_intent(config: Config, name: str, tool: str) -> Intent:
    """Return an intent of the home, or that of a wrapped server's tool. Raises CommandFailed."""
    if name not in config.settings.intent:
        raise _not_enabled_error(config, name)
    if load_connector(config, name):
        raise usage_error(
            f'"{name}" is a connector, and this command tests intents.', "Run `remit doctor` to check it."
        )
    if (server := load_server(config, name)) is None:
        return load_intent(config, name)
    if tool not in (intents := server.intents()):
        raise usage_error(f"Name a write tool of the wrapped server, as {name}.TOOL.", f"Tools: {', '.join(intents)}.")
    return intents[tool]


def _draft_intent_file(config: Config, name: str) -> Path:
    for suffix in FILE_LOADERS:
        if (path := config.home / "intents" / f"{name}{suffix}").exists():
            return path
    raise _not_enabled_error(config, name)


def _not_enabled_error(config: Config, name: str) -> CommandFailed:
    known = ", ".join(config.settings.intent) or "none"
    fix = f'Add [intent.{name}] with file = "PATH", and a place [intent.{name}.test]. Enabled intents: {known}.'
    return CommandFailed("unknown_intent", f'Intent "{name}" is not enabled in {config.home / CONFIG_NAME}.', fix)


def system_under_test(config: Config, name: str, place: str | None) -> tuple[Intent, str, object]:
    """Return the intent, and the place that the author named with its settings. There is never a default."""
    name, _, tool = name.partition(".")
    intent = enabled_intent(config, name, tool)
    places = places_of(config, intent)
    if place is None or place not in places:
        problem = f'"{name}" has no place "{place}".' if place else "This test makes real writes, so it needs --place."
        fix = f"Configure a test system in [intent.{name}.test] and pass --place test. Places: {', '.join(places)}."
        raise usage_error(problem, fix)
    sections = config.settings.intent[name].places()
    for other, section in sections.items():
        if other != place and section.model_extra == sections[place].model_extra:
            problem = f'Place "{place}" has the same settings as "{other}", so the test would write to that system.'
            raise usage_error(problem, f"Give [intent.{name}.{place}] its own URL or credentials.")
    settings = places[place].settings
    for field in secret_fields(intent.settings):
        if secret := getattr(settings, field):
            secret.get()  # a missing secret would otherwise look like an outage
    return intent, place, settings
