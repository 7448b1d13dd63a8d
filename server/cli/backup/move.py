"""`remit confirm-move` and `move-to-postgresql`: moves the journal to another disk, machine or database."""

import asyncio
from typing import Annotated

import typer

from server.cli.options import HomeOption, JsonOption, OperatorOption, ReasonOption, acting_operator, with_home
from server.cli.output import Output, text_line
from server.configuration.roles import OperatorVerb


def register(app: typer.Typer) -> None:
    app.command("confirm-move")(confirm_move)
    app.command("move-to-postgresql")(move_to_postgresql)


def confirm_move(
    reason: ReasonOption = "planned move",
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Resume work after moving the home or its database.

    You confirm with your key that Remit did not run after this copy was made, and that the old copy will not be used
    again. If either is untrue, notifications could be sent twice.
    """
    from server.app import open_for_inspection
    from server.configuration.loader import load_config
    from server.operations.access import freezes
    from server.setup.backup import move

    async def confirm_and_report() -> None:
        async with open_for_inspection(load_config(home)) as at:
            result = await move.confirm_move(acting_operator(at, operator, OperatorVerb.CONFIRM_MOVE), reason)
            frozen = await freezes.active_freezes(at)
        old = "use the old database" if at.config.uses_postgresql else "start the old home"
        text = f"Move confirmed. Commands continue where they were. Do not {old} again."
        if not result.confirmed:
            text = "No move is waiting for confirmation. Nothing was changed."
        data = {"confirmed": result.confirmed, "resumed": list(result.resumed), "still": [f.scope for f in frozen]}
        Output(as_json).show(
            data, text_line(text), *(text_line(freezes.describe_freeze(freeze), "bold") for freeze in frozen)
        )

    asyncio.run(confirm_and_report())


def move_to_postgresql(
    url: Annotated[
        str | None, typer.Argument(help="URL of an empty database (default: REMIT_DATABASE_URL or the configured one).")
    ] = None,
    operator: OperatorOption = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Move the journal from SQLite to PostgreSQL. Unfinished commands continue there.

    Stop Remit first. The copy is verified before the SQLite file is retired. If the move is interrupted, run it again.
    After `remit restore`, this loads the backup's journal into the empty database.
    """
    from execution.store.drivers.engine import display_name
    from server.cli.journal.settling import FREEZE_STEPS
    from server.cli.progress import progress_bar
    from server.configuration.loader import load_config
    from server.configuration.restored_people import is_unconfirmed
    from server.setup.backup.move_to_postgresql import move_journal, target_url
    from server.setup.installing.upgrade_notes.announcement import announce_migration

    config = load_config(home)
    target = target_url(config, url)
    with progress_bar("Copying and verifying", hidden=as_json) as report:
        rows = move_journal(
            config,
            target,
            lambda at: acting_operator(at, operator, OperatorVerb.CONFIRM_MOVE),
            report,
            lambda schema: announce_migration(config.home, schema),
        )
    name = display_name(target)
    steps = [
        "Start Remit as before. Commands, approvals and tokens continue where they were.",
        f"{config.database} is retired. Delete it once you have made a new backup.",
        "Remit makes daily backups of this journal only after `remit backup FOLDER --daily`.",
    ]
    if config.has_journal_copy:
        steps = ["If other hosts share the journal, give them its URL, as with `remit export-home`."]
        if is_unconfirmed(config.home):
            steps.append("Run `remit people confirm-restore` to check who has access.")
        steps = [with_home(step, home) for step in (*steps, *FREEZE_STEPS)]
    Output(as_json).show(
        {"journal": name, "rows": rows, "retired": str(config.database)},
        text_line(f"The journal is in {name}: {sum(rows.values()):,} rows copied and verified.", "bold green"),
        *map(text_line, steps),
    )
