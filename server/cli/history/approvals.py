"""`remit approvals`: lists or exports who approved what."""

import sys
from typing import TYPE_CHECKING, Annotated

import typer

from _remit.error_codes import ErrorCode
from server.cli.options import HomeOption, JsonOption, with_installation
from server.cli.output import Output, render_table
from server.cli.zone_notes import note_utc
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.runtime.installation import Installation


def register(app: typer.Typer) -> None:
    app.command("approvals")(list_approvals)


def list_approvals(
    since: Annotated[
        str | None,
        typer.Option(
            "--since", metavar="START", callback=note_utc, help="List only from this age (90d), or day or time in UTC."
        ),
    ] = None,
    csv: Annotated[bool, typer.Option("--csv", help="Print CSV for a spreadsheet.")] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """List or export who approved or rejected what.

    Oldest first, with one row for each person. For proposals that are still waiting, use `remit ls`.
    """
    from server.operations.history.approval_export import approval_rows, as_csv
    from server.operations.history.audit.query import parse_start_ms

    if csv and as_json:
        raise CommandFailed(ErrorCode.USAGE, "--csv and --json cannot be combined.", "Remove one.", ExitCode.USAGE)

    async def run_approvals(at: Installation) -> None:
        rows = await approval_rows(at, 0 if since is None else parse_start_ms(since, at.clock.now_ms()))
        if csv:
            sys.stdout.buffer.write(as_csv(rows))
            return
        columns = {"decided_at": "time", "by": "by", "decision": "decision", "command_id": "command", "title": "title"}
        if at.config.settings.team.is_shared:
            columns["person"] = "person"
        cells = [[row[name] or "" for name in columns] for row in rows]
        Output(as_json).show({"approvals": rows}, render_table(list(columns.values()), cells))

    with_installation(home, run_approvals)
