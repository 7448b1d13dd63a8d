"""`remit backup`: a checked copy of a home and its journal."""

import asyncio
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from _remit.error_codes import ErrorCode
from server.cli.backup.interruption import cleaning_up_on_sigterm
from server.cli.backup.journal_check import JournalCheck
from server.cli.backup.restore import restore
from server.cli.options import HomeOption, JsonOption
from server.cli.output import Output, on_terminal, pluralize, text_line
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.configuration.loader import Config
    from server.configuration.settings import Settings


def register(app: typer.Typer) -> None:
    app.command("backup")(backup)
    app.command("restore")(restore)


def backup(
    destination: Annotated[
        str | None,  # a Path would lose the slash that marks a folder
        typer.Argument(help="A new file, or a folder in which to create one. The default is backups/ in the home."),
    ] = None,
    daily: Annotated[
        bool, typer.Option("--daily", help="Also write a backup to this folder each day, and alert when one is late.")
    ] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
    new_key: Annotated[
        bool, typer.Option("--new-key", help="First show a new recovery key, and encrypt all backups to it too.")
    ] = False,
    allow_unencrypted: Annotated[
        bool, typer.Option("--allow-unencrypted", help="Need no key, because your script or disk encrypts the file.")
    ] = False,
) -> None:
    """Write the home and journal to one checked file.

    Remit can keep running. The first backup that leaves the home shows a recovery key, and from then on all are
    encrypted. `backup.command` in remit.toml carries each one away.
    """
    from server.cli.backup.new_key import add_recovery_key
    from server.configuration.loader import load_config
    from server.jobs.backups import status
    from server.jobs.backups.command import send_backup
    from server.setup.backup.backup import back_up, databases_left_out

    check = JournalCheck("No backup was written. Run `remit verify` on this home.")
    config = load_config(home)
    can_ask = not as_json and on_terminal()
    if new_key and not can_ask:
        fix = "Run this at a terminal without --json, or list your own `recipients` under [backup]."
        raise CommandFailed(ErrorCode.USAGE, "A recovery key is shown only to a person.", fix, ExitCode.USAGE)
    with cleaning_up_on_sigterm(), _recording_result(config):
        if new_key or (can_ask and not allow_unencrypted and _needs_key(config, destination, daily=daily)):
            config = add_recovery_key(config)
        section = config.settings.backup
        target = _target(config, destination, daily=daily)
        file, manifest = back_up(config, target, check, allow_unencrypted=allow_unencrypted)
        if section.command and status.is_daily_file(config, file):
            status.note_unsent(config, file)
        asyncio.run(send_backup(config, file))
        status.note_success(config, file)
    if daily:
        _turn_on_daily_backups(config, file.parent, allow_unencrypted=allow_unencrypted)
    databases = databases_left_out(config)
    Output(as_json).show(
        {
            "file": file,
            "files": len(manifest.files),
            "commands": check.commands,
            "to_provide": manifest.to_provide,
            "encrypted": bool(section.recipients),
            "sent": bool(section.command),
            "databases_left_out": databases,
            "archives_left_out": check.absent_archives,
        },
        text_line(f"Wrote {file}. {check.summary}", "bold green"),
        *map(text_line, _advice(config, file, daily=daily)),
        *(text_line(f"Not included, because it is outside the home: {path}") for path in manifest.to_provide),
        *(
            text_line(f"Not included, because they are in another database: the tables of [{name}]")
            for name in databases
        ),
        *(
            text_line(f"Not included, because it is on another host or missing: the archive {name}")
            for name in check.absent_archives
        ),
    )


def _needs_key(config: Config, destination: str | None, *, daily: bool) -> bool:
    from server.setup.backup.recovery_key import needs_key

    target = _target(config, destination, daily=daily)
    folder = target if target.is_dir() else target.parent
    return folder.is_dir() and needs_key(config, folder)


def _target(config: Config, destination: str | None, *, daily: bool) -> Path:
    if destination == "-":
        fix = "Name a file or folder. To hand the backup to a program, set `command` under [backup]."
        raise CommandFailed(ErrorCode.USAGE, "A backup cannot be written to standard output.", fix, ExitCode.USAGE)
    if daily:
        return _first_daily_file(config, destination)
    if destination is None:  # not the current folder, in which an agent may work
        (config.home / "backups").mkdir(mode=0o700, exist_ok=True)
        return config.home / "backups"
    path = Path(destination).expanduser()
    if os.path.basename(destination) in ("", ".") and not (destination and path.is_dir()):
        fix = "Check that its disk is mounted, or create the folder."
        raise CommandFailed(ErrorCode.USAGE, f'There is no folder "{destination}".', fix, ExitCode.USAGE)
    return path


def _first_daily_file(config: Config, destination: str | None) -> Path:
    from server.jobs.backups.daily import create_default_folder
    from server.jobs.backups.status import daily_folder, daily_name
    from server.machine import SystemClock

    folder = Path(destination).expanduser() if destination else None
    if destination is None and config.settings.backup.command:
        create_default_folder(config)
        folder = daily_folder(config)
    if folder is None or not folder.is_dir():
        fix = "Create it first, and write it like `remit backup /mnt/backups --daily`."
        raise CommandFailed(ErrorCode.USAGE, "--daily needs an existing folder.", fix, ExitCode.USAGE)
    now_ms = SystemClock().now_ms()
    while os.path.lexists(folder / daily_name(config, now_ms)):
        now_ms += 1_000
    return folder / daily_name(config, now_ms)


def _turn_on_daily_backups(config: Config, folder: Path, *, allow_unencrypted: bool) -> None:
    """cron may run this each day, so the file is written only if it changes."""
    from server.configuration.loader import load_config
    from server.jobs.backups.daily import delete_oldest
    from server.jobs.backups.status import daily_folder
    from server.machine import SystemClock
    from server.operations.people.operator_config import edit_config

    section = config.settings.backup
    is_new_folder = daily_folder(config).resolve() != folder
    is_turned_off = section.kept is None and config.settings.team.backups_kept == 0
    is_newly_allowed = allow_unencrypted and not (section.allow_unencrypted or section.recipients)

    def edit_document(document: Any, settings: Settings) -> None:
        document.setdefault("backup", {})
        document["backup"]["daily"] = True
        if is_new_folder:
            document["backup"]["folder"] = str(folder)
        if is_newly_allowed:
            document["backup"]["allow_unencrypted"] = True
        if is_turned_off:
            del document["team"]["backups_kept"]

    if not section.daily or is_new_folder or is_turned_off or is_newly_allowed:
        edit_config(config.home, edit_document)
    delete_oldest(load_config(config.home), SystemClock().now_ms())


def _advice(config: Config, file: Path, *, daily: bool) -> Iterator[str]:
    section = config.settings.backup
    if not section.recipients:
        yield "It is not encrypted. `remit backup --new-key` turns that on."
    else:
        yield f"It is encrypted to {pluralize(len(section.recipients), 'key')}."
    if section.command:
        yield f"`{Path(section.command[0]).name}` has carried it away."
    elif file.is_relative_to(config.home.resolve()):
        yield "It would be lost with the home, so also run `remit backup FOLDER` with a folder on another disk."
    if daily and section.kept == 0:
        yield "While Remit runs, it alerts when a day passes without a backup."
    elif daily:
        yield "While a worker runs in this home, it adds a backup to this folder each day, and alerts when one is late."


@contextmanager
def _recording_result(config: Config) -> Iterator[None]:
    """Tell the journal how the block ended, from which workers alert and gateways report."""
    from server.cli.errors import as_failure, expected_errors
    from server.machine import SystemClock

    began_ms = SystemClock().now_ms()
    try:
        yield
    except expected_errors() as error:
        failure = as_failure(error)
        if failure.code not in (ErrorCode.USAGE, ErrorCode.INTERRUPTED, "exists", "not_confirmed"):
            asyncio.run(_record(config, failed_ms=SystemClock().now_ms(), failure=failure.message))
        raise
    asyncio.run(_record(config, succeeded_ms=began_ms, failed_ms=0, failure=""))


async def _record(config: Config, **changes: Any) -> None:
    from execution.store.errors import StoreError
    from execution.store.opening import open_store
    from server.configuration.loader import ConfigError
    from server.jobs import schedule
    from server.jobs.backups.status import update_record
    from server.machine import SystemClock

    if config.has_journal_copy or not (config.uses_postgresql or config.database.exists()):
        return
    with suppress(StoreError, ConfigError):  # a journal that is full, damaged or of another release records nothing
        store = open_store(config.journal, readers=False, create=False)
        try:
            await store.transact(partial(update_record, now_ms=SystemClock().now_ms(), **changes), locks=schedule.LOCKS)
        finally:
            await store.close()
