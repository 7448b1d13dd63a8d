"""`remit call`: sends one tool call to the running gateway as an agent or a bot, in place of an MCP client."""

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
            metavar="JSON", show_default=False, help="The tool's input as a JSON object, as @FILE, or - for stdin."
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
    bot: Annotated[
        str | None, typer.Option("--bot", help="Sign in as this bot, with its key in REMIT_BOT_KEY or --key-file.")
    ] = None,
    key_file: Annotated[Path | None, typer.Option("--key-file", help="With --bot: the file with its key.")] = None,
    request_id: Annotated[
        str | None,
        typer.Option("--request-id", metavar="ID", help="Set request_id. With --cron, the date is added to it."),
    ] = None,
    wait: Annotated[
        bool,
        typer.Option(
            "--wait",
            help="Wait up to an hour for the outcome. Exit with 0 if the command succeeded, 1 if it failed, 5 if it "
            "needs a review, 6 if it awaits approval, and 7 if it has not ended.",
        ),
    ] = False,
    quiet: Annotated[bool, typer.Option("--quiet", help="Like --wait, but print nothing after a success.")] = False,
    cron: Annotated[
        str | None,
        typer.Option(
            "--cron",
            metavar="HH:MM",
            help="Send nothing, and print a crontab line that makes this call every day at that time. It needs --bot "
            "and --key-file.",
        ),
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
    from server.cli.run.call_target import bot_target, choose_target
    from server.endpoints.brief import brief_result

    end_start_up()  # the interpreter would otherwise search all imported objects for garbage when it exits
    parsed = _parse_arguments(arguments)
    if (bot and token_file) or (key_file and not bot):
        fix = "Pass either --token-file, or --bot with its --key-file."
        raise CommandFailed(ErrorCode.USAGE, "These options name no single agent.", fix, ExitCode.USAGE)
    if cron is not None and not (tool and key_file):
        fix = "Name the tool, and pass --bot and --key-file."
        raise CommandFailed(ErrorCode.USAGE, "A job for cron needs a call and a bot's key.", fix, ExitCode.USAGE)
    if request_id is not None:
        parsed["request_id"] = request_id
    target = bot_target(home, url, bot, key_file, ca) if bot else choose_target(home, url, token_file, ca)
    if cron is not None and bot and key_file:
        from server.cli.run.cron_line import CronJob

        job = CronJob(tool=tool, tool_input=parsed, file=_input_file(arguments), bot=bot, key_file=key_file)
        _show_cron_line(job.line(cron, target), tool, target, Output(as_json))
        return
    if not tool:
        _show_tools(asyncio.run(_list_tools(target)), Output(as_json))
        return
    result = asyncio.run(_send(target, tool, parsed, waits=wait or quiet))
    brief = brief_result(result)
    code = ExitCode.FAILED if brief.is_error else ExitCode.OK
    if wait or quiet:
        from server.cli.run.call_outcome import exit_code, needs_attention

        if quiet and not needs_attention(result):
            return
        code = exit_code(result)
    if as_json:
        Output(as_json).show(result.structured_content)
    else:
        for line in _result_lines(brief):
            print(escape_invisible(line))
    raise typer.Exit(code)


def _show_cron_line(line: str, tool: str, target: CallTarget, output: Output) -> None:
    """Sign in first, so that a wrong key or tool shows now and not at night."""
    if tool not in [each.name for each in asyncio.run(_list_tools(target))]:
        fix = "Omit the tool and --cron to list its tools."
        raise CommandFailed(ErrorCode.USAGE, f'The bot has no tool "{tool}".', fix, ExitCode.USAGE)
    if output.as_json:
        output.show({"cron": line})
        return
    output.note(
        "Add this line with `crontab -e`. It prints nothing after a success, so cron mails only other outcomes."
    )
    print(line)


def _input_file(text: str) -> Path | None:
    """A shell does not expand the ~ of `@~/job.json`."""
    return Path(text[1:]).expanduser() if text.startswith("@") else None


def _parse_arguments(text: str) -> dict[str, Any]:
    fix = """Put a JSON object in single quotes, as in '{"command_id": "cmd_…"}', or pass - and pipe it in."""
    if file := _input_file(text):
        text = files.read_text(file, bytes_max=_INPUT_BYTES_MAX)
    elif text == "-":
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


async def _send(target: CallTarget, tool: str, arguments: Mapping[str, Any], *, waits: bool) -> CallToolResult:
    async with target.open() as gateway:
        result = await gateway.call(tool, arguments)
        if not waits:
            return result
        from server.cli.run.call_outcome import follow

        return await follow(gateway, result)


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
