"""Chooses the name of the first operator when `remit wrap` is about to create a home.

The question comes before the setup changes anything, so that Ctrl-C at it cannot leave database logins without a home.
"""

import sys
from pathlib import Path
from typing import Annotated, Final

import typer

from capabilities.identifiers import is_segment
from server.cli.output import Output
from server.cli.typer_internals import get_current_context
from server.configuration.loader import CONFIG_NAME, existing_home, load_config
from server.exits import CommandFailed, ExitCode

FirstOperatorOption = Annotated[
    str | None,
    typer.Option("--operator", metavar="NAME", help="Your name in a new home (default: ask, or your login name)."),
]

_CONTEXT_KEY: Final = "remit.first_operator"
_NAME_RULE: Final = "Use 1 to 64 characters from a-z, 0-9, '.', '_' and '-', starting with a letter or digit."


def choose_first_operator(name: str | None, home: Path | None, output: Output, *, may_ask: bool) -> None:
    """Keep the name for the rest of this command. Without one, ask a person at a terminal. Raises CommandFailed."""
    if name is not None and not is_segment(name):
        raise CommandFailed("invalid_name", "The --operator name is invalid.", _NAME_RULE, ExitCode.USAGE)
    if (existing_home(home) / CONFIG_NAME).exists():
        if name is not None and name not in load_config(home).settings.operator:
            output.note(f"--operator applies only to a new home. To add {name}, use `remit people invite`.")
        return
    if name is None and may_ask and not output.as_json and _is_terminal():
        name = _ask_for_name()
    if context := get_current_context(silent=True):
        context.meta[_CONTEXT_KEY] = name


def chosen_first_operator() -> str | None:
    """Return the name that the running command chose, or None for the login name."""
    context = get_current_context(silent=True)
    name: str | None = context.meta.get(_CONTEXT_KEY) if context else None
    return name


def _is_terminal() -> bool:
    return bool(sys.stdin) and sys.stdin.isatty() and sys.stderr.isatty()


def _ask_for_name() -> str:
    from anyascii import anyascii

    from server.setup.installing.init_home import login_name

    default = login_name()
    while True:
        print(f"Your name, which approvals will show [{default}]: ", end="", file=sys.stderr, flush=True)
        typed = sys.stdin.readline().strip() or default
        name = "-".join(anyascii(typed).lower().replace("'", "").split())
        if is_segment(name):
            if name != typed:
                print(f"Your name in Remit is {name}.", file=sys.stderr)
            return name
        print(_NAME_RULE, file=sys.stderr)
