"""Refuses two values for one option of a command that grants, stops or undoes something.

The parser keeps the last value, so `remit undo --agent a --agent b` would silently leave out agent a.
"""

from typing import TYPE_CHECKING

from typer.core import TyperOption

from _remit.error_codes import ErrorCode
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.cli.typer_internals import Command, Context


def refuse_repeated_options(command: Command, ctx: Context, arguments: list[str]) -> None:
    """Check arguments that the command has parsed. Raises CommandFailed, without the values, which may be secret."""
    options = [each for each in command.params if isinstance(each, TyperOption) and not each.multiple]
    given = _all_values(command, ctx, options, arguments)
    for option in options:
        if len(set(given.get(option.opts[0], ()))) > 1:
            message = f"{option.opts[0]} takes one value, but was given different ones."
            fix = "Nothing was changed. Give it once. If you meant each of them, run the command once for each."
            raise CommandFailed(ErrorCode.USAGE, message, fix, ExitCode.USAGE)


def _all_values(
    command: Command, ctx: Context, options: list[TyperOption], arguments: list[str]
) -> dict[str, list[str | bool]]:
    """Parse the arguments again as if these options were repeatable. The key is an option's first flag."""
    parser = command.make_parser(ctx)
    for option in options:
        key = option.opts[0]
        if option.is_flag:
            parser.add_option(option, option.opts, key, action="append_const", const=True)
            parser.add_option(option, option.secondary_opts, key, action="append_const", const=False)
        else:
            parser.add_option(option, option.opts, key, action="append")
    values, _, _ = parser.parse_args(arguments)
    return values
