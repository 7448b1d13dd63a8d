"""`archive`: what ended long ago, out of the journal and back."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer

from server.cli.help_text import group
from server.cli.options import HomeOption, JsonOption, OperatorOption, acting, duration_s, with_installation
from server.cli.output import Output, line
from server.configuration.roles import Verb
from server.exits import CommandFailed, Exit

if TYPE_CHECKING:
    from server.app import Installation

archive = group("What ended long ago, out of the journal and back.", alone=True)


def register(app: typer.Typer) -> None:
    """Add these commands."""
    app.add_typer(archive, name="archive")


@archive.callback()
def move(
    context: typer.Context,
    older_than: Annotated[
        str | None, typer.Option("--older-than", help="What ended so long ago, e.g. 180d (else as configured).")
    ] = None,
    shrink: Annotated[
        bool, typer.Option("--shrink", help="Then give the room to the disk; nothing can be written meanwhile.")
    ] = False,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Move the events and contents of what ended long ago to an archive. Answers and proofs stay as they are."""
    if context.invoked_subcommand is not None:
        return

    async def work(at: Installation) -> None:
        from execution.store.diagnostics import shrink as shrink_file
        from server.jobs.archive import archive as archive_now

        days = at.config.settings.retention.older_than_days
        if older_than is None and days is None:
            fix = "Add --older-than 180d, or set older_than_days under [retention]."
            raise CommandFailed("usage", "It is not said how old.", fix, Exit.USAGE)
        older_than_s = duration_s(older_than) if older_than is not None else (days or 0) * 86_400
        await acting(at, operator, Verb.ARCHIVE).signs("journal", older_than_s=older_than_s)
        done = await archive_now(at, older_than_s)
        freed = shrink_file(at.config.database) if shrink else 0
        data = {"commands": done.commands, "file": str(done.file), "freed_bytes": freed}
        rest = f" {freed // 1024} KiB went back to the disk." if shrink else ""
        told = (
            f"{done.commands} commands were moved to {done.file}." if done.commands else "Nothing that old may leave."
        )
        Output(as_json).show(data, line(told + rest))

    with_installation(home, work)


@archive.command("restore")
def restore(
    command: Annotated[str, typer.Argument(help="cmd_… or its key.")],
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Bring the events and contents of a command back into the journal."""
    from server.admin.lookup import find

    async def work(at: Installation) -> None:
        from server.jobs.archive import restore as bring_back

        root_id = (await find(at, command)).command_id
        await acting(at, operator, Verb.ARCHIVE).signs(root_id, restore=True)
        back = await bring_back(at, root_id)
        told = "is back in the journal, whole" if back else "was in the journal, whole"
        Output(as_json).show({"command_id": root_id, "restored": back}, line(f"{root_id} {told}."))

    with_installation(home, work)
