"""Lists the tools of an MCP server for `remit wrap`. It calls none of them."""

import asyncio
import os
import re
import shutil
import tempfile
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import Any, Final
from urllib.parse import unquote_plus

from mcp import ClientSession, MCPError
from mcp_types import Tool

from adapters.http.network import NetworkSettings
from adapters.upstream.calls import SCOPE_NEEDED, SIGN_IN_NEEDED, with_query
from adapters.upstream.mcp_client import McpServerConnection, schema_digest
from adapters.upstream.programs import launchers_in, programs_named_in
from execution.core.outcomes import Unprepared
from server.configuration.isolation import isolated_home
from server.configuration.loader import Config, _lasting_folder
from server.exits import CommandFailed
from server.intents.loading import load_server
from server.intents.places import places_of
from server.intents.wrapped.health import is_only_for_app
from server.setup.authoring.workspace import usage_error
from server.setup.wrapping.directory import absolute_if_path, separate_directory, with_absolute_paths
from server.setup.wrapping.environment import argument_templates, looks_secret, sort_variables
from server.setup.wrapping.hidden_home import try_hiding
from server.setup.wrapping.kept_settings import NOTHING_KEPT, SavedServer
from server.setup.wrapping.known_servers import recognize
from server.setup.wrapping.sign_in import describe_sign_in, sign_in
from server.setup.wrapping.source import (
    AdviceNote,
    RoutineNote,
    SourceTool,
    ToolSource,
    http_source,
    literal_template,
    name_list,
    query_values,
    secret_key,
    with_query_secrets,
)

TIMEOUT_S: Final = 60
"""The default of the MCP SDKs, which server authors expect."""
EXTRAS_S: Final = 5.0
_STANDARD_FOLDERS: Final = ("/bin", "/usr/bin", "/usr/local/bin")
_ELSEWHERE: Final = (
    "It ran in a separate folder, because the current one contains Remit's home. If it needs the current folder, "
    "choose a home outside it with --home DIR. If no tool can reach the home's files, add --trust-folder instead."
)
_NO_REQUESTS: Final = (
    "Remit refuses a server's questions to you (elicitation) and its requests for a model (sampling). Such a tool may "
    "fail, do nothing, or go on without asking. Agents do not get its progress or log messages."
)


def source_from_command(
    command: Sequence[str],
    env: Sequence[str],
    network: NetworkSettings,
    directory: Path | None = None,
    *,
    secret_values: Collection[str] = (),
    hidden: Path | None = None,
    roots: Sequence[Path] = (),
    is_moved: bool = False,
    kept: SavedServer = NOTHING_KEPT,
) -> ToolSource:
    """Start a server as workers will: in `directory`, or else in the current folder. Raises CommandFailed.

    `secret_values` are saved as secrets, also among the arguments. `hidden` is the home, to hide it from the server.
    `roots` are offered only now, to learn whether the server asks for them.
    `is_moved`: it comes from a client, and the caller says how its folder differs from the one that it had there.
    `kept` has the settings of an earlier run that the server still gets, here and below.
    """
    program = _find_program(command[0])
    plain, values = sort_variables(env, secret_values, is_moved=is_moved)
    known = recognize(command, {**kept.connection.env, **plain, **values})
    words = [program, *(with_absolute_paths(known.command) if directory else known.command[1:])]
    templates, in_arguments = argument_templates(words, secret_values)
    plain = {name: absolute_if_path(value) for name, value in plain.items()} if directory else plain
    if any(re.search(r"://[^/\s:@]*:[^/\s@]+@", word) for word in templates):
        fix = "Pass the URL in a variable with --env NAME. If it must be an argument, use sh -c 'PROGRAM \"$NAME\"'."
        fix = " ".join([fix, *known.notes])
        raise usage_error("The command contains a URL with a password, which would be saved in a readable file.", fix)
    environment = {**kept.connection.env, **plain, **values}
    hidden_values = [*values.values(), *in_arguments.values(), *kept.secret_values]
    with tempfile.TemporaryDirectory() as empty:
        folder = Path(empty) if directory and not directory.is_dir() else directory  # a failure must leave no folder
        start = partial(_ask_server, command=words, env=environment, directory=folder, network=network)
        start = partial(start, env_files=known.files)
        try:
            listed = start(secrets=hidden_values, roots=roots, roots_wait_s=0)
        except Unprepared as error:
            cause = (error.whole_message or error.code).replace(f" in {empty}", " in an empty folder")
            fix = "Check its arguments, and pass the variables that it needs with --env. For an HTTP server, use --url."
            fix += f" {_ELSEWHERE}" if directory and (not hidden or separate_directory(hidden, directory.name)) else ""
            raise CommandFailed(error.code, f"{command[0]} did not list any tools over stdio. {cause}", fix) from None
        hiding, about_home = try_hiding(hidden, words, environment.values(), directory or Path.cwd(), start)
    system: dict[str, Any] = {"command": templates, "timeout_s": TIMEOUT_S, **hiding, **known.system}
    if "PATH" not in environment and (folders := _interpreter_folders(words)):
        system["search_path"] = folders
    variables = {name: literal_template(value) for name, value in plain.items()}
    variables |= {name: f"${{secrets.{secret_key(name)}}}" for name in values}
    system |= {"env": variables} if variables else {}
    notes = [*listed.notes, *_variable_notes(list(plain), [*values, *in_arguments]), *about_home]
    notes += map(AdviceNote, known.notes)
    if directory:
        about_directory = _directory_note(directory, hidden)
        notes.append(RoutineNote(about_directory) if is_moved else about_directory)
    secrets = {secret_key(name): value for name, value in values.items()} | in_arguments | dict(known.secrets)
    source = replace(listed, system=system, secrets=secrets, notes=notes, directory=directory or Path.cwd())
    return kept.added_to(source)


def _find_program(name: str) -> str:
    """Return a path that outlasts this shell. Raises CommandFailed."""
    if re.match(r"\w+://", name):
        raise usage_error("A URL is not a command.", "Pass it with --url.")
    if (program := shutil.which(name)) is None:
        fix = "Install it, or give its path. Put the program and its arguments after --, without quotes around them."
        raise CommandFailed("connect_failed", f'The program "{name}" was not found or is not executable.', fix)
    return os.path.join(_lasting_folder(os.path.dirname(os.path.abspath(program))), os.path.basename(program))


def _directory_note(directory: Path, home: Path | None) -> str:
    if home and (isolated_home(home) or not separate_directory(home, directory.name)):
        return f"The server runs in {directory}."
    return f"The server runs in {directory}, because the current folder contains Remit's home."


def _interpreter_folders(words: Sequence[str]) -> list[str]:
    """Return where this shell finds what the command looks up, unless every shell or a worker would find it there."""
    scripts = (script for option, script in pairwise(words) if re.fullmatch(r"-\w*c", option))
    names = [*programs_named_in(words[0]), *(name for script in scripts for name in launchers_in(script))]
    found = [os.path.dirname(os.path.abspath(path)) for name in names if (path := shutil.which(name))]
    known = {os.path.dirname(words[0])} if programs_named_in(words[0]) else set()
    return [each for each in dict.fromkeys(map(_lasting_folder, found)) if each not in {*known, *_STANDARD_FOLDERS}]


def _variable_notes(plain: Sequence[str], secret: Sequence[str]) -> Iterator[str]:
    if plain:
        yield f"Saved as plain settings: {', '.join(plain)}."
    if secret:
        names = ", ".join(secret)
        yield RoutineNote(f"Saved as secrets, and removed from results if they have 8 characters or more: {names}.")


def source_from_url(
    url: str,
    bearer_env: str | None,
    header_env: Sequence[str],
    network: NetworkSettings,
    query_env: Sequence[str] = (),
    kept: SavedServer = NOTHING_KEPT,
) -> ToolSource:
    """Connect to a hosted server. Raises CommandFailed."""
    if (scheme := re.match(r"([\w+]+)://", url)) and scheme[1] not in ("http", "https"):
        problem = f"The transport {scheme[1]}:// is not supported."
        raise usage_error(problem, "Use the server's streamable HTTP or SSE URL, or its stdio command.")
    source, server = _hosted_source(url, bearer_env, header_env, query_env)
    source = kept.added_to(source)
    try:
        listed = _ask_server(**kept.added_to_request(server), network=network)
    except Unprepared as error:
        raise _listing_error(error, "Check the URL, and pass a credential with --bearer-env or --header-env.") from None
    return replace(source, tools=listed.tools, instructions=listed.instructions, notes=[*listed.notes, *source.notes])


def source_from_sign_in(
    name: str,
    url: str,
    network: NetworkSettings,
    client_id: str | None,
    client_secret_env: str | None,
    options: Mapping[str, str] | None = None,
    *,
    client_secret: str | None = None,
    header_env: Sequence[str] = (),
    headers: Mapping[str, str] | None = None,
    kept: SavedServer = NOTHING_KEPT,
) -> ToolSource:
    """Let the operator sign in to a hosted server, and connect to it. Raises CommandFailed.

    `headers` are sent like those of `header_env`, but the caller adds them to the system.
    """
    source, server = _hosted_source(url, None, header_env, ())
    source = kept.without_login().added_to(source)
    server = kept.without_login().added_to_request(server)
    fixed = {**server["headers"], **(headers or {})}
    if has_authorization(fixed):
        raise usage_error("A sign-in sets the Authorization header itself.", "Leave out that header, or the sign-in.")
    tokens = sign_in(
        source.settings["url"],
        network,
        client_id,
        client_secret_env,
        options,
        client_secret=client_secret,
        headers=fixed,
    )
    try:
        signed_in = fixed | {"Authorization": f"Bearer {tokens.access_token}"}
        listed = _ask_server(**server | {"headers": signed_in}, network=network)
    except Unprepared as error:
        raise _listing_error(error, "Check the URL, and that this account may use the server.") from None
    notes = [*listed.notes, *source.notes, describe_sign_in(name, tokens)]
    system = {**source.system, "sign_in": name}
    return replace(listed, system=system, settings=source.settings, secrets=source.secrets, sign_in=tokens, notes=notes)


def has_authorization(header_names: Iterable[str]) -> bool:
    return "authorization" in map(str.lower, header_names)


def _hosted_source(
    url: str,
    bearer_env: str | None,
    header_env: Sequence[str],
    query_env: Sequence[str],
    secret_values: Collection[str] = (),
) -> tuple[ToolSource, dict[str, Any]]:
    """Return a source without tools, and the fields of its connection. Secret parameters are taken out of the URL."""
    base, _, query = url.partition("?")
    source, headers = http_source(base, bearer_env, header_env)
    if re.search(r"[\s#]", query):
        raise usage_error("The query of --url contains a space or #.", "Write them as %20 and %23.")
    plain, hidden = list[str](), dict[str, str]()
    for pair in filter(None, query.split("&")):
        name, value = (unquote_plus(each) for each in pair.partition("=")[::2])
        if looks_secret(name, value) or value in secret_values:
            hidden[name] = value
        else:
            plain.append(pair)
    hidden |= query_values(query_env)
    url = f"{base}?{'&'.join(plain)}" if plain else base
    source = replace(source, system={**source.system, "timeout_s": TIMEOUT_S}, settings={"url": url})
    source = with_query_secrets(source, hidden)
    server = {"url": with_query(url, hidden), "headers": headers, "secrets": list(source.secrets.values())}
    return replace(source, notes=list(_variable_notes((), list(hidden)))), server


def source_from_file(config: Config, name: str) -> ToolSource:
    """Ask a server that is already wrapped, in its first place. Raises CommandFailed or ConfigError."""
    server = load_server(config, name)
    assert server is not None, "the caller has read its file"
    systems = server.connect(next(iter(places_of(config, server).values())).settings)

    async def describe() -> ToolSource:
        system = systems[name if name in server.file.base.systems else server.file.base.system_of()]
        try:
            return await _describe_server(*await system.mcp_upstream().connection.tools())
        finally:
            await systems.aclose()

    try:
        return asyncio.run(describe())
    except Unprepared as error:
        if error.code == SIGN_IN_NEEDED:
            raise _listing_error(error, f"Run `remit sign-in {name}`.") from None
        raise _listing_error(
            error, f"Check [systems] in {server.file.source}, or give the command or URL again."
        ) from None


def _ask_server(**server: Any) -> ToolSource:
    """Connect once. Takes the fields of `McpServerConnection`. Raises Unprepared."""

    async def describe() -> ToolSource:
        connection = McpServerConnection(name="upstream", **server)
        try:
            listed = await _describe_server(*await connection.tools())
            return replace(listed, asks_for_roots=connection.has_sent_roots)
        finally:
            await connection.aclose()

    return asyncio.run(describe())


async def _describe_server(session: ClientSession, tools: Sequence[Tool]) -> ToolSource:
    """Return the tools and instructions, with a note about what agents will not get."""
    extras = await _unwrapped_features(session)
    left_out = [f"Only tools are wrapped. Left out: {'; '.join(extras)}."] if extras else []
    return ToolSource(
        system={},
        tools=list(map(_source_tool, tools)),
        instructions=session.instructions or "",
        notes=[*left_out, _NO_REQUESTS],
    )


async def _unwrapped_features(session: ClientSession) -> list[str]:
    """Many servers declare resources and prompts without having any, so they are listed."""
    offers, found = session.server_capabilities, dict[str, list[str]]()
    with suppress(MCPError, ValueError, TimeoutError):
        async with asyncio.timeout(EXTRAS_S):
            if offers and offers.prompts is not None:
                found["prompts"] = [each.name for each in (await session.list_prompts()).prompts]
    with suppress(MCPError, ValueError, TimeoutError):
        async with asyncio.timeout(EXTRAS_S):
            if offers and offers.resources is not None:
                found["resources"] = [each.name for each in (await session.list_resources()).resources]
                templates = (await session.list_resource_templates()).resource_templates
                found["resources"] += [each.name for each in templates]
    return [f"the {kind} {name_list(names)}" for kind, names in found.items() if names]


def _listing_error(error: Unprepared, fix: str) -> CommandFailed:
    if "which redirects to" in error.message:
        fix = "Remit follows only 307 and 308 within one origin. If you trust the new URL, use that one."
    elif error.code == SCOPE_NEEDED:
        fix = "Use a credential that has them. For a sign-in, pass them with --scope."
    return CommandFailed(error.code, f"Cannot list the MCP server's tools: {error.whole_message or error.code}", fix)


def _source_tool(tool: Tool) -> SourceTool:
    read_only = bool(tool.annotations and tool.annotations.read_only_hint)
    needs_tasks = tool.execution is not None and tool.execution.task_support == "required"
    return SourceTool(
        name=tool.name,
        description=tool.description or tool.title or "",
        input_schema=tool.input_schema,
        call={"tool": tool.name, "schema": schema_digest(tool), **({"read_only_hint": True} if read_only else {})},
        read_only=read_only,
        output_schema=tool.output_schema,
        unsupported="runs only as an MCP task" if needs_tasks else _why_hidden_from_models(tool),
    )


def _why_hidden_from_models(tool: Tool) -> str:
    return "only for the server's MCP App" if is_only_for_app(tool) else ""
