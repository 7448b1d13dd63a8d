"""`remit give`: hands a CSV or XLSX file to an agent."""

import hashlib
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from _remit import files
from server.cli.options import HomeOption, JsonOption, OperatorOption, acting_operator, with_installation
from server.cli.output import Output, text_line
from server.configuration.roles import OperatorVerb

if TYPE_CHECKING:
    from server.runtime.installation import Installation


def register(app: typer.Typer) -> None:
    app.command("give")(give)


def give(
    file: Annotated[Path, typer.Argument(help="A CSV or XLSX file of at most 8 MiB.", exists=True, dir_okay=False)],
    to: Annotated[
        str | None, typer.Option("--to", metavar="AGENT", help="Who gets it, if several agents use a database.")
    ] = None,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Hand a CSV or XLSX file to an agent.

    For seven days, that agent can read all of it, and use it as a table in its queries and proposals.
    """
    from execution.store.commands.given_files import BYTES_MAX, KEPT_DAYS
    from execution.text.timestamps import format_timestamp
    from server.operations.access.agent_names import resolve_agent
    from server.operations.access.given_files import chosen_recipient, give_file, too_large_error

    async def run_give(at: Installation) -> None:
        who = acting_operator(at, operator, OperatorVerb.GIVE)
        try:
            content = files.read_bytes(file, bytes_max=BYTES_MAX)
        except files.FileTooLarge:
            raise too_large_error() from None
        agent = await chosen_recipient(at, who.key.name, await resolve_agent(at, to) if to else None)
        act = await who.signed(agent, sha256=hashlib.sha256(content).hexdigest())
        given = await give_file(at, act, file.name, content)
        data = {
            "ref": given.ref,
            "file": given.name,
            "agent": agent,
            "expires_at": format_timestamp(given.expires_at_ms),
        }
        said = f"{agent.removeprefix('agent:')} can use {given.name} for {KEPT_DAYS} days. Tell it what to do."
        Output(as_json).show(data, text_line(said), text_line(given.ref))

    with_installation(home, run_give)
