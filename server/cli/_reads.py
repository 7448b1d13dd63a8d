"""`remit reads`: lists what agents have read."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer

from server.cli.options import HomeOption, JsonOption, with_installation
from server.cli.output import Output, render_table, text_line

if TYPE_CHECKING:
    from server.installation import Installation


def register(app: typer.Typer) -> None:
    app.command("reads")(list_reads)


def list_reads(
    limit: Annotated[int, typer.Option("--limit", min=1, max=5_000, help="Maximum number of reads to list.")] = 50,
    agent: Annotated[str | None, typer.Option("--agent", help="Filter by agent.")] = None,
    site: Annotated[str | None, typer.Option("--site", "--place", help="Filter by site or place.")] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """List what agents have read from your systems.

    Newest first. Arguments and results are kept for one hour, and the rest for 30 days. `remit status ID --json` shows
    a result.
    """
    from server.admin._read_log import recent_reads

    async def run_reads(at: Installation) -> None:
        found = await recent_reads(at, limit, agent=agent, place=site)
        rows = [
            (
                one["command_id"],
                one["at"],
                one["agent"],
                f"{one['intent']}/{one['place']}",
                one["outcome"],
                one["summary"],
            )
            for one in found
        ]
        heads = ["command", "time", "agent", "place", "outcome", "request"]
        Output(as_json).show({"reads": found}, render_table(heads, rows) if rows else text_line("No reads were found."))

    with_installation(home, run_reads)
