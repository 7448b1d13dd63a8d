"""`remit call`: sends one tool call to the running gateway with an agent's token, in place of an MCP client."""

from __future__ import annotations

import asyncio
import json
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit import files
from _remit.collector import end_start_up
from _remit.error_codes import ErrorCode
from capabilities.strict_json import exact_float
from execution.text.invisible_chars import escape_invisible
from server.cli.options import HomeOption, JsonOption
from server.cli.output import Output, render_table, text_line
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from mcp_types import CallToolResult, Tool

    from server.cli.run.call_target import CallTarget

_INPUT_BYTES_MAX: Final = 8 * 1024 * 1024


def register(app: typer.Typer) -> None:
    app.command("call")(call)


def call(
    tool: Annotated[str, typer.Argument(help="The tool's name, e.g. query_shop_sql. Omit it to list the tools.")] = "",
    arguments: Annotated[
        str,
        typer.Argument(
            metavar="JSON", show_default=False, help="The tool's input as a JSON object, or - to read it from stdin."
        ),
    ] = "{}",
    token_file: Annotated[
        Path | None, typer.Option("--token-file", help="The agent's token (default: the one that `remit up` writes).")
    ] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
    url: Annotated[
        str | None, typer.Option("--url", help="The server (default: your home's, or the one that you have joined).")
    ] = None,
    ca: Annotated[
        Path | None, typer.Option("--ca", help="Certificate of the server's private authority (PEM).")
    ] = None,
) -> None:
    """Call a tool as an agent would, without an MCP client.

    Remit must be running. The call has only the token's access, and a proposal needs approval like any other. It prints
    the short result that a model reads, or with --json the complete one. A refused call exits with 1.

    A tool of a database, a cluster or a wrapped server takes its own values in an object named "arguments". Remit's
    options go beside that object:

    \b
      `{"request_id": "T-1001", "arguments": {"path": "/srv/notes/2030"}}`

    Other tools, such as propose_publish, take all their values at the top level. `remit call --json` lists each tool
    with its schema.
    """
    from server.cli.run.call_target import choose_target
    from server.endpoints.brief import brief_result

    end_start_up()  # the interpreter would otherwise search all imported objects for garbage when it exits
    parsed = _parse_arguments(arguments)
    target = choose_target(home, url, token_file, ca)
    if not tool:
        _show_tools(asyncio.run(_list_tools(target)), Output(as_json))
        return
    result = asyncio.run(_send(target, tool, parsed))
    brief = brief_result(result)
    if as_json:
        Output(as_json).show(result.structured_content)
    else:
        for line in _result_lines(brief):
            print(escape_invisible(line))
    raise typer.Exit(ExitCode.FAILED if brief.is_error else ExitCode.OK)


def _parse_arguments(text: str) -> dict[str, Any]:
    fix = """Put a JSON object in single quotes, as in '{"command_id": "cmd_…"}', or pass - and pipe it in."""
    if text == "-":
        text = files.decode(files.read_stream(sys.stdin.buffer, "stdin", bytes_max=_INPUT_BYTES_MAX), "stdin")
    try:
        parsed = json.loads(text, parse_float=exact_float)
    except (ValueError, RecursionError) as error:
        raise CommandFailed(
            ErrorCode.USAGE, f"The arguments are not valid JSON: {error}", fix, ExitCode.USAGE
        ) from None
    if not isinstance(parsed, dict):
        raise CommandFailed(ErrorCode.USAGE, "The arguments are not a JSON object.", fix, ExitCode.USAGE)
    return parsed


async def _send(target: CallTarget, tool: str, arguments: Mapping[str, Any]) -> CallToolResult:
    async with target.open() as gateway:
        return await gateway.call(tool, arguments)


async def _list_tools(target: CallTarget) -> Sequence[Tool]:
    from server.endpoints.connect.stdio_proxy import NoGatewayResponse
    from server.gateway.errors import GatewayRefused

    async with target.open() as gateway:
        try:
            return await gateway.current_tools()
        except GatewayRefused as error:
            raise CommandFailed(error.refusal.code, "The tools could not be listed.", error.refusal.fix) from None
        except NoGatewayResponse:
            message = f"Remit does not respond at {target.url}."
            raise CommandFailed(ErrorCode.UNAVAILABLE, message, "Start `remit up`.") from None


def _show_tools(tools: Sequence[Tool], output: Output) -> None:
    rows = [(each.name, " ".join((each.description or "").split()).partition(". ")[0]) for each in tools]
    document = {"tools": [each.model_dump(mode="json", by_alias=True, exclude_none=True) for each in tools]}
    output.show(document, render_table(("tool", "purpose"), rows), text_line("Add --json for their arguments.", "dim"))


def _result_lines(result: CallToolResult) -> Iterator[str]:
    """Yield one line for each field. A system's own text follows the status, and is marked as another's output."""
    status, *content = (block.text if block.type == "text" else f"({block.type})" for block in result.content)
    for name, value in (result.structured_content or json.loads(status)).items():
        yield f"{name}: {value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)}"
    yield from (f"  | {line}" for text in content for line in text.splitlines())
