"""Entry point of `remit`: loads the requested command, runs it and reports errors."""

import gc
import re
import sys
from collections.abc import Collection, Sequence
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import typer

from _remit.collector import begin_start_up
from _remit.error_codes import ErrorCode
from server.cli.errors import as_failure, expected_errors
from server.cli.help_text import _ALL_COMMANDS, CommandGroup, parser_with_examples, walk_commands
from server.cli.index import COMMANDS
from server.cli.options import with_home
from server.cli.output import Output
from server.cli.short_names import accepting_short_names
from server.cli.typer_internals import completion_init
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.cli.typer_internals import Command, Context

_ABOUT: Final = (
    "Remit lets AI agents propose changes to production systems. People approve the changes, and Remit carries "
    "them out and records each step."
)
_MODULES: Final = tuple(dict.fromkeys(entry.module for entry in COMMANDS.values()))
GC_THRESHOLDS: Final = (10_000, 5, 5)
"""Most objects are freed when their commit ends. Python's default of 700 scans them several times before that."""
UNREADABLE: Final = re.compile("[\ud800-\udfff]")
"""Surrogates, which Python substitutes for undecodable bytes in arguments."""


def main(arguments: Sequence[str] | None = None) -> None:
    """The console script."""
    gc.set_threshold(*GC_THRESHOLDS)
    if arguments is None:
        begin_start_up()
    code = run(_prepare_process(sys.argv[1:]) if arguments is None else list(arguments))
    try:
        sys.stdout.flush()
    except BrokenPipeError:
        code = Output(as_json=False).exit_on_closed_pipe()
    sys.exit(code)


def _prepare_process(arguments: Sequence[str]) -> Sequence[str]:
    """Return the command that this process runs. The roles that `remit up` forks continue from here with their own."""
    words = _normalize_arguments(list(arguments))
    if words[:1] != ["up"] or {"-h", "--help"} & set(words) or any(map(UNREADABLE.search, words)):
        return arguments
    try:
        from server.cli.run.up_forks import prepare

        return prepare(arguments, _home_from_arguments(words))
    except KeyboardInterrupt:
        sys.exit(130)


def run(arguments: Sequence[str]) -> int:
    """Run one command and return its exit code."""
    output = Output(as_json="--json" in arguments)
    if any(UNREADABLE.search(word) for word in arguments):
        return output.fail(
            CommandFailed(
                ErrorCode.USAGE,
                "An argument is not valid UTF-8.",
                "Check your terminal's encoding and try again.",
                ExitCode.USAGE,
            )
        )
    words = _normalize_arguments(list(arguments))
    try:
        if words == ["version"]:  # parsing its options would import pydantic
            from server.cli.version import version

            version()
            return ExitCode.OK
        scope = _ALL_COMMANDS if sorted(words) in (["--all", "--help"], ["--all", "-h"]) else None
        result = _build_parser(())(
            args=["--help"] if scope else words, obj=scope, prog_name="remit", standalone_mode=False
        )
    except typer.TyperException as error:
        return _report_usage_error(output, error)
    except BrokenPipeError:
        return output.exit_on_closed_pipe()
    except SystemExit:  # shell completion ends this way, and must not wait for the imports below
        raise
    except expected_errors() as error:
        failure = as_failure(error)
        failure.fix = with_home(failure.fix, None if output.as_json else _home_from_arguments(words))
        return output.fail(failure)
    return result if isinstance(result, int) else ExitCode.OK


def _normalize_arguments(words: list[str]) -> list[str]:
    """Accept `--home` and `--json` before the command, `help COMMAND`, and `--version`."""
    leading: list[str] = []
    while words and words[0].partition("=")[0] in ("--home", "--json"):
        count = 2 if words[0] == "--home" else 1
        leading, words = leading + words[:count], words[count:]
    if not words or words[0] in ("-h", "--help"):
        return words
    if words[0] == "help":
        return [*words[1:], "--help"]
    if words[0] in ("--version", "-V"):
        words = ["version", *words[1:]]
    end = words.index("--") if "--" in words else len(words)
    return [*words[:end], *leading, *words[end:]]


class _LazyGroup(CommandGroup):
    """Replaces a placeholder with the real command when it is chosen."""

    def resolve_command(self, ctx: Context, args: list[str]) -> tuple[str | None, Command | None, list[str]]:
        args = [self.resolve_command_alias(args[0]), *args[1:]]
        if args[0] not in COMMANDS:
            return super().resolve_command(ctx, args)
        loaded = _build_parser((COMMANDS[args[0]].module,))
        assert isinstance(loaded, CommandGroup)
        return loaded.resolve_command(ctx, args)


def _build_application(modules: Collection[str]) -> typer.Typer:
    """Register the commands of `modules`. Without modules, register a placeholder for every command."""
    app = typer.Typer(
        cls=CommandGroup if modules else _LazyGroup,
        name="remit",
        help=_ABOUT,
        callback=lambda: None,  # keeps it a group when it has only one command
        no_args_is_help=True,
        add_completion=False,
        context_settings={"help_option_names": ["-h", "--help"]},
        pretty_exceptions_enable=False,
        rich_markup_mode=None,
    )
    for module in modules:
        import_module(f"server.cli.{module}").register(app)
    if not modules:
        for name, entry in COMMANDS.items():
            app.command(name, help=entry.summary)(lambda: None)
    return app


@cache
def _build_parser(modules: tuple[str, ...]) -> Command:
    completion_init()
    parser = parser_with_examples(_build_application(modules))
    for name, command in walk_commands(parser):
        if command.callback is not None:
            command.callback = accepting_short_names(name, command.callback)
    return parser


def __getattr__(name: str) -> Any:
    """Provide `app` and `parser`, which contain every command, on first use."""
    if name == "app":
        return _build_application(_MODULES)
    if name == "parser":
        return _build_parser(_MODULES)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def _home_from_arguments(arguments: Sequence[str]) -> Path | None:
    words = [part for word in arguments for part in (word.split("=", 1) if word.startswith("--home=") else [word])]
    return Path(words[words.index("--home") + 1]) if "--home" in words[:-1] else None


def _report_usage_error(output: Output, error: typer.TyperException) -> int:
    """Report a usage error. A group called without a subcommand shows its help, except with --json."""
    context = getattr(error, "ctx", None)
    if context is None:
        return output.fail(
            CommandFailed(ErrorCode.USAGE, error.format_message(), "See `remit --help`.", ExitCode.USAGE)
        )
    said, fix = error.format_message(), f"See `{context.command_path} --help`."
    if said == context.get_help():
        if not output.as_json:
            print(said, file=sys.stderr)
            return ExitCode.USAGE
        said = "A subcommand is required."
    message = " ".join(said.replace("Value error, ", "").split())
    return output.fail(CommandFailed(ErrorCode.USAGE, message, fix, ExitCode.USAGE))


if __name__ == "__main__":
    main()
