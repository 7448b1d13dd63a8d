"""The option --confine of the commands that add Remit to an MCP client."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit.error_codes import ErrorCode
from server.exits import CommandFailed, ExitCode
from server.setup.clients.profiles import McpHost

if TYPE_CHECKING:
    from server.configuration.loader import Config

_CLIENTS: Final = (McpHost.CLAUDE_CODE, McpHost.CODEX)
ConfineOption = Annotated[
    bool | None,
    typer.Option(
        "--confine/--no-confine",
        help="Turn on the sandbox of Claude Code or Codex in all projects, to keep the agent's shell from the home. "
        "--no-confine takes that out again, and also the deny rules that Claude Code gets by default.",
    ),
]


def check_confine_option(client: McpHost | None, confine: bool | None) -> None:
    """Raise CommandFailed if the option was given for a client that has no such settings."""
    if confine is None or client in _CLIENTS:
        return
    option = "--confine" if confine else "--no-confine"
    if client is None:
        problem = f"{option} requires --for."
        fix = "Add --for claude-code or --for codex."
    else:
        problem = f"{option} works only for claude-code and codex, not for {client}."
        fix = 'Remove it. To keep any client from the home, follow the guide "Isolate Remit".'
    raise CommandFailed(ErrorCode.USAGE, problem, fix, ExitCode.USAGE)


def update_confinement(
    config: Config, client: McpHost, confine: bool | None, *, is_installed: bool
) -> tuple[dict[str, Any], list[str]]:
    """Edit the client's settings, and return the JSON fields and the lines to print. A failure is only reported.

    `is_installed` says whether this command has written Remit's entry.
    """
    if client not in _CLIENTS or (confine is None and not is_installed):
        return {}, []
    from server.setup.wrapping.confinement import changes

    if confine is False:
        outcome = changes.release(config.home, client, is_lasting=True)
    else:
        outcome = changes.confine(config, client, with_rules=is_installed, with_sandbox=bool(confine))
    return {"confinement": outcome.document()}, outcome.lines
