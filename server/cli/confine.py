"""The option --confine, and the question about the agent's shell, of the commands that add Remit to an MCP client."""

import sys
import textwrap
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from _remit.error_codes import ErrorCode
from server.cli.output import on_terminal
from server.cli.questions import confirm
from server.exits import CommandFailed, ExitCode
from server.setup.clients.profiles import McpHost

if TYPE_CHECKING:
    from server.configuration.loader import Config

_CLIENTS: Final = (McpHost.CLAUDE_CODE, McpHost.CODEX)
_WITH_RULES: Final = (*_CLIENTS, McpHost.GEMINI, McpHost.OPENCODE)
_WIDTH: Final = 100
ConfineOption = Annotated[
    bool | None,
    typer.Option(
        "--confine/--no-confine",
        help="Turn on the sandbox of Claude Code or Codex in all projects, to keep the agent's shell from the home. "
        "--no-confine takes that out again, and also the launcher and deny rules that clients get by default.",
    ),
]


def check_confine_option(client: McpHost | None, confine: bool | None) -> None:
    """Raise CommandFailed if the option was given for a client that has no such settings."""
    if confine is None or client in (_CLIENTS if confine else _WITH_RULES):
        return
    option = "--confine" if confine else "--no-confine"
    if client is None:
        problem = f"{option} requires --for."
        fix = "Add --for claude-code or --for codex."
    else:
        problem = f"{option} works only for {', '.join(_CLIENTS if confine else _WITH_RULES)}, not for {client}."
        fix = 'Remove it. To keep any client from the home, follow the guide "Isolate Remit".'
    raise CommandFailed(ErrorCode.USAGE, problem, fix, ExitCode.USAGE)


def ask_about_shell(config: Config, client: McpHost | None, confine: bool | None, *, as_json: bool) -> None:
    """Ask a person who is about to install Remit in the client, once. `update_confinement` applies the answer."""
    if client not in _CLIENTS or confine is not None or as_json or not (sys.stdin and on_terminal()):
        return
    from server.setup.wrapping.confinement.changes import CONFINERS
    from server.setup.wrapping.confinement.shell_choice import find_offer, remember_choice

    if (offer := find_offer(config, client)) is None:
        return
    question = f"Hide Remit's keys and secrets from the shell of {CONFINERS[client].title}?"
    print(f"\n{textwrap.fill(offer.text, _WIDTH)}", end="\n" * (offer.choice == "open"), file=sys.stderr)
    is_wanted = offer.choice != "open" and confirm(question, default=True)
    remember_choice(config, client, offer.choice if is_wanted else "open")


def is_connected(config: Config, client: McpHost | None) -> bool:
    """Whether a client that can be confined already has an entry for this home."""
    return client in _CLIENTS and bool(_entry_files(config, client))


def update_confinement(
    config: Config, client: McpHost, confine: bool | None, *, is_installed: bool, was_connected: bool
) -> tuple[dict[str, Any], list[str]]:
    """Edit the client's settings, and return the JSON fields and the lines to print. A failure is only reported.

    `is_installed` says whether this command has written Remit's entry, and `was_connected` is `is_connected` before it.
    """
    if client not in _WITH_RULES or (confine is None and not is_installed):
        return {}, []
    from server.setup.wrapping.confinement import changes

    if confine is False:
        outcome = changes.release(config.home, client, is_lasting=True)
    else:
        outcome = changes.confine(
            config,
            client,
            with_rules=is_installed,
            with_sandbox=bool(confine),
            is_first=not was_connected,
            entry_files=_entry_files(config, client) if client in _CLIENTS else [],
        )
    return {"confinement": outcome.document()}, outcome.lines


def _entry_files(config: Config, client: McpHost) -> list[Path]:
    from server.doctor.bypasses import known_client_files

    return [file.path for file, has_home in known_client_files(config) if has_home and file.client is client]
