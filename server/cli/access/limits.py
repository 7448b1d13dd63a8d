"""The options --read-only, --table and --until, which people, sign-on groups, bots and tokens share."""

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING, Annotated, Final

import typer

from server.cli.output import Output
from server.cli.zone_notes import note_local_zone

if TYPE_CHECKING:
    from server.runtime.installation import Installation

_UNTIL_HELP: Final = "End the access after a duration (7d), after a local day (2030-01-31) or at a time."

ReadOnlyOption = Annotated[bool, typer.Option("--read-only", help="Allow reads, and no proposals.")]
ReadOnlySwitch = Annotated[
    bool | None, typer.Option("--read-only/--no-read-only", help="Whether their agents may only read.")
]
TableOption = Annotated[
    list[str] | None,
    typer.Option(
        "--table", help="Allow changes only to this TABLE or SYSTEM:TABLE. It does not limit reads. Repeatable."
    ),
]
AllTablesOption = Annotated[bool, typer.Option("--all-tables", help="Remove the limit that --table has set.")]
UntilOption = Annotated[str | None, typer.Option("--until", callback=note_local_zone, help=_UNTIL_HELP)]
UntilSwitch = Annotated[
    str | None, typer.Option("--until", callback=note_local_zone, help=f"{_UNTIL_HELP} `never` removes the end date.")
]


def report_wider_access(subject: str, gains: Sequence[str]) -> None:
    """Say what a command has added to someone's access, if anything. It goes to stderr, also with --json."""
    if gains:
        Output(as_json=False).note(f"Wider access for {subject}: {'; '.join(gains)}.")


async def check_table_option(at: Installation, tables: Collection[str] | None) -> None:
    """Refuse a table that does not exist, and say on stderr what else its triggers need. Raises CommandFailed."""
    if not tables:
        return
    from server.operations.people.table_check import check_tables

    for note in await check_tables(at, tables):
        Output(as_json=False).note(note)
