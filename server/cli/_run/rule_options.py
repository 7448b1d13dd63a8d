"""The options of `remit up` and its service that say which approval rules apply."""

from __future__ import annotations

from typing import Annotated

import typer

from server.exits import CommandFailed, ExitCode

AllowRulesOption = Annotated[
    bool, typer.Option("--allow-rules", help="Let all approval rules apply, not only this agent's rules of an hour.")
]
NoRulesOption = Annotated[bool, typer.Option("--no-rules", help="Let no approval rule apply.")]


def check_rule_options(*, allow_rules: bool, no_rules: bool) -> None:
    """Raises CommandFailed."""
    if allow_rules and no_rules:
        raise CommandFailed("usage", "--allow-rules and --no-rules cannot be combined.", "Remove one.", ExitCode.USAGE)
