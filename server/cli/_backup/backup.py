"""`remit backup` and `remit restore`: a checked copy of a home with a SQLite journal."""

from __future__ import annotations

import asyncio
import os
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from _remit.error_codes import ErrorCode
from server.cli.options import HomeOption, JsonOption, with_home, with_installation
from server.cli.output import Output, pluralize, text_line
from server.exits import CommandFailed, ExitCode

if TYPE_CHECKING:
    from server.configuration.loader import Config
    from server.configuration.settings import Settings


def register(app: typer.Typer) -> None:
    app.command("backup")(backup)
    app.command("restore")(restore)


def backup(
    destination: Annotated[
        Path | None,
        typer.Argument(help="A new file, or a folder in which to create one. The default is backups/ in the home."),
    ] = None,
    daily: Annotated[
        bool, typer.Option("--daily", help="Also write a shared server's daily backups to this folder from now on.")
    ] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Write the home to one file and check it.

    Remit can keep running. The file contains your keys and secrets, and is not encrypted.
    """
    from server._backup.backup import back_up
    from server.configuration.loader import load_config
    from server.jobs._daily_backup import record_manual_backup

    check = _JournalCheck("No backup was written. Run `remit verify` on this home.")
    config, advice = load_config(home), "Keep it on another disk"
    if daily:
        destination = _first_daily_file(config, destination)
        advice = "While Remit runs, it adds a backup to this folder each day. Keep the folder on another disk"
    elif destination is None:  # not the current folder, in which an agent may work
        destination, advice = config.home / "backups", "It would be lost with the home, so copy it to another disk"
        destination.mkdir(mode=0o700, exist_ok=True)
    file, manifest = back_up(config, destination.expanduser(), check)
    record_manual_backup(config, file)
    if daily:
        _save_daily_folder(config, file.parent)
    Output(as_json).show(
        {"file": file, "files": len(manifest.files), "commands": check.commands, "to_provide": manifest.to_provide},
        text_line(f"Wrote {file}. {check.summary}", "bold green"),
        text_line(f"It contains your keys and secrets. {advice}, where no agent can read it."),
        *(text_line(f"Not included, because it is outside the home: {path}") for path in manifest.to_provide),
    )


def _first_daily_file(config: Config, folder: Path | None) -> Path:
    from server.jobs._daily_backup import daily_name
    from server.machine import SystemClock

    if not config.settings.team.is_shared:
        fix = "Run `remit backup FOLDER` from cron or another scheduler."
        raise CommandFailed(ErrorCode.USAGE, "Only a shared server makes daily backups.", fix, ExitCode.USAGE)
    if folder is None or not folder.expanduser().is_dir():
        fix = "Create it first, and write it like `remit backup /mnt/backups --daily`."
        raise CommandFailed(ErrorCode.USAGE, "--daily needs an existing folder.", fix, ExitCode.USAGE)
    return folder / daily_name(config, SystemClock().now_ms())


def _save_daily_folder(config: Config, folder: Path) -> None:
    from server._people.operator_config import edit_config

    def edit_document(document: Any, settings: Settings) -> None:
        document["team"]["backup_folder"] = str(folder)
        if not settings.team.backups_kept:
            del document["team"]["backups_kept"]

    edit_config(config.home, edit_document)


def restore(
    file: Annotated[Path, typer.Argument(help="A file that `remit backup` wrote.")],
    replace: Annotated[bool, typer.Option("--replace", help="Move an existing home aside and take its place.")] = False,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Check a backup and make a home from it.

    The restored home sends nothing until you have confirmed what happened after the backup.
    """
    from server._backup import backup as _backup
    from server._people.carry_over import carry_over
    from server.configuration.loader import existing_home

    folder, check = existing_home(home), _JournalCheck("Nothing was restored. Use another backup.")
    manifest, previous = _backup.restore(file.expanduser(), folder, check, replace=replace, prepare=carry_over)
    access, about_access = _finish_access(folder)
    missing = [path for path in manifest.to_provide if not os.path.exists(path)]
    steps = [
        *about_access,
        "\nReads and writes are frozen, because Remit cannot know what was sent after the backup.",
        "If Remit did not run after it, run `remit confirm-move`. Otherwise:",
        "  1. Run `remit checkpoint --restart`, then `remit up`. Wait until the old processes have been stopped for "
        "two minutes.",
        "  2. Remit settles what it can read. Check each item left in `remit review ls` in its system, and rule on it.",
        "  3. Approved commands in `remit ls` will run, so cancel any that you stopped after the backup.",
        "  4. Run `remit freeze off`, and add your approval rules again (`remit rule ls` lists them).",
    ]
    if previous is None:
        steps.append("Before you lift the freeze, set again any limit that agents or systems got after the backup.")
        steps.append("If this folder is new, also run `remit up --for CLIENT --install` for each MCP client.")
    data = {"home": folder, "created_at": manifest.created_at, "commands": check.commands}
    Output(as_json).show(
        data | {"previous_home": previous, "to_provide": missing, **access},
        text_line(f"Restored the backup of {manifest.created_at} to {folder}. {check.summary}", "bold green"),
        *([text_line(f"The previous home is now {previous}. Do not start it again.")] if previous else []),
        *(text_line(f"Provide {path}: the home needs it, and it is not in the backup.", "yellow") for path in missing),
        *(text_line(with_home(step, folder)) for step in steps),
        *map(text_line, [] if access["people_unconfirmed"] else _sign_in_steps(folder)),
    )


def _sign_in_steps(home: Path) -> list[str]:
    from server._people.restored_access import sign_in_steps
    from server.configuration.loader import ConfigError, load_settings_as_written

    try:
        return sign_in_steps(load_settings_as_written(home))
    except ConfigError:  # the backup is of a later release
        return []


def _finish_access(home: Path) -> tuple[dict[str, Any], list[str]]:
    """End in the journal what ended after the backup. Return the result as JSON data and as text."""
    from execution.store.errors import StoreError
    from server._people.restored_access import finish_restore, load_pending
    from server._setup.auto_migration import migrate_if_needed
    from server.configuration._restored_people import is_unconfirmed
    from server.configuration.loader import ConfigError, load_config

    if not is_unconfirmed(home):
        return {"people_unconfirmed": False, "removed_people": [], "removed_bots": [], "differing_systems": []}, []
    pending, lines = load_pending(home), []
    try:
        migrate_if_needed(load_config(home))
        with_installation(home, finish_restore, urgent=True)
    except (CommandFailed, ConfigError, StoreError) as error:
        lines.append(f"The journal could not be opened yet: {error}")
    if names := pending.removed_names():
        lines.append(f"Removed after the backup, and still removed: {', '.join(names)}.")
    if bots := sorted(pending.removed_bots):
        lines.append(f"Bots removed after the backup, whose proposals stay cancelled: {', '.join(bots)}.")
    if pending.differing_systems:
        lines.append(
            f"Check these systems before you lift the freeze: {', '.join(pending.differing_systems)}. They were "
            "changed or removed after the backup, and their restored settings may give agents wider access."
        )
    if changed := [name for name in (*pending.changed, *pending.limited_systems) if name not in names]:
        lines.append(f"Access is as in the previous home, and not as in the backup, for: {', '.join(changed)}.")
    if revoked := pending.ended.revocations:
        lines.append(f"Kept {pluralize(len(revoked), 'later revocation')}.")
    if is_unconfirmed(home):
        lines.append("\nThe backup may list people and passkeys that were removed later, so nobody has access yet.")
        lines.append("First run `remit people confirm-restore`.")
    data = {
        "people_unconfirmed": is_unconfirmed(home),
        "removed_people": names,
        "removed_bots": bots,
        "differing_systems": pending.differing_systems,
    }
    return data, lines


@dataclass
class _JournalCheck:
    """Runs the checks of `remit verify` on a copy, without marking it as restored."""

    fix: str
    commands: int | None = None

    @property
    def summary(self) -> str:
        if self.commands is None:
            return "Its files are intact. Its journal belongs to another release, so run that release's `remit verify`."
        return f"Its files and its journal of {pluralize(self.commands, 'command')} and steps are intact."

    def __call__(self, home: Path) -> None:
        from execution.store.errors import StoreError

        try:
            asyncio.run(self._verify(home))
        except StoreError as error:
            if error.code not in (ErrorCode.STORE_TOO_OLD, ErrorCode.STORE_TOO_NEW):
                raise CommandFailed("backup_damaged", f"The journal is damaged: {error.what}.", self.fix) from None

    async def _verify(self, home: Path) -> None:
        from dataclasses import replace

        from server.app import open_for_inspection
        from server.cli._journal.proofs import _compare_checkpoints, _verify_chains
        from server.configuration.loader import load_config
        from server.jobs.archive import verify_archives

        async with open_for_inspection(replace(load_config(home), database_override=None)) as at:
            chains = await _verify_chains(at, lambda done, total: None)
            failed = ["its hash chains"] if chains.findings else []
            # Checkpoints that are kept elsewhere go on growing, so they can be ahead of a good copy.
            is_inside = at.config.path(at.config.settings.checkpoints.file or "").is_relative_to(home)
            if is_inside and not (await _compare_checkpoints(at, None, None)).ok:
                failed.append("its checkpoints")
            failed += [f"the archive {each.file}" for each in await verify_archives(at) if each.ok is False]
        if failed:
            raise CommandFailed("backup_damaged", f"The journal does not match {' or '.join(failed)}.", self.fix)
        self.commands = chains.commands
