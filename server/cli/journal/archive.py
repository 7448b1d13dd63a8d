"""`remit archive`: archives and restores old commands."""

from typing import TYPE_CHECKING, Annotated

import typer

from _remit.error_codes import ErrorCode
from execution.text.sizes import format_size
from server.cli.help_text import new_command_group
from server.cli.options import (
    HomeOption,
    JsonOption,
    OperatorOption,
    acting_operator,
    parse_duration_s,
    with_installation,
)
from server.cli.output import Output, pluralize, text_line
from server.cli.progress import progress_bar
from server.configuration.roles import OperatorVerb
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.runtime.installation import Installation

archive = new_command_group("Archive or restore old commands.", alone=True)


def register(app: typer.Typer) -> None:
    app.add_typer(archive, name="archive")


@archive.callback()
def move(
    context: typer.Context,
    older_than: Annotated[
        str | None, typer.Option("--older-than", help="Minimum age, e.g. 180d (default: [retention] older_than_days).")
    ] = None,
    shrink: Annotated[
        bool, typer.Option("--shrink", help="Compact the database afterwards. Blocks writes while it runs.")
    ] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Move the events and content of old commands to an archive. Status queries and proofs keep working."""
    if context.invoked_subcommand is not None:
        return

    async def run_move(at: Installation) -> None:
        from execution.store.maintenance.diagnostics import vacuum, vacuum_file
        from server.jobs.journal.archive import archive_old_commands

        days = at.config.settings.retention.older_than_days
        if older_than is None and days is None:
            fix = "Add --older-than 180d, or set older_than_days under [retention]."
            raise CommandFailed(ErrorCode.USAGE, "No minimum age for archiving is set.", fix, ExitCode.USAGE)
        older_than_s = parse_duration_s(older_than) if older_than is not None else (days or 0) * 86_400
        await acting_operator(at, operator, OperatorVerb.ARCHIVE).sign_and_record("journal", older_than_s=older_than_s)
        with progress_bar("Archiving", hidden=as_json):
            done = await archive_old_commands(at, older_than_s)
            if shrink and at.config.uses_postgresql:
                freed = vacuum(at.store.engine, "events", "artifacts", "search_texts", "search_filters")
            else:
                freed = vacuum_file(at.config.database) if shrink else 0
        data = {"commands": done.commands, "file": str(done.file), "freed_bytes": freed}
        rest = f" The journal is {format_size(freed)} smaller." if shrink else ""
        told = (
            f"Archived {pluralize(done.commands, 'command')} to {done.file}."
            if done.commands
            else "No commands of that age can be archived."
        )
        Output(as_json).show(data, text_line(told + rest))

    with_installation(home, run_move)


@archive.command("restore")
def restore(
    command: Annotated[str, typer.Argument(help="Command ID, ID prefix, object name or idempotency key.")],
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Restore an archived command's events and content to the journal."""
    from server.operations.history.lookup import find_status

    async def run_restore(at: Installation) -> None:
        from server.jobs.journal.archive import restore_from_archive

        root_id = (await find_status(at, command)).command_id
        async with acting_operator(at, operator, OperatorVerb.ARCHIVE).attempt(root_id, restore=True):
            back = await restore_from_archive(at, root_id)
        told = "was restored from the archive" if back else "is not archived, so there is nothing to restore"
        Output(as_json).show({"command_id": root_id, "restored": back}, text_line(f"{root_id} {told}."))

    with_installation(home, run_restore)
