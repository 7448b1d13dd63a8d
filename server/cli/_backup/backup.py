"""`remit backup` and `remit restore`: a checked copy of a home with a SQLite journal."""

from __future__ import annotations

import asyncio
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

import typer

from server.cli.options import HomeOption, JsonOption, with_home
from server.cli.output import Output, pluralize, text_line
from server.exits import CommandFailed


def register(app: typer.Typer) -> None:
    app.command("backup")(backup)
    app.command("restore")(restore)


def backup(
    destination: Annotated[
        Path | None,
        typer.Argument(help="A new file, or a folder in which to create one. The default is backups/ in the home."),
    ] = None,
    home: HomeOption = None,
    as_json: JsonOption = False,
) -> None:
    """Write the home to one file and check it.

    Remit can keep running. The file contains your keys and secrets, and is not encrypted.
    """
    from server._backup.backup import back_up
    from server.configuration.loader import load_config

    check = _JournalCheck("No backup was written. Run `remit verify` on this home.")
    config, advice = load_config(home), "Keep it on another disk"
    if destination is None:  # not the current folder, in which an agent may work
        destination, advice = config.home / "backups", "It would be lost with the home, so copy it to another disk"
        destination.mkdir(mode=0o700, exist_ok=True)
    file, manifest = back_up(config, destination.expanduser(), check)
    Output(as_json).show(
        {"file": file, "files": len(manifest.files), "commands": check.commands, "to_provide": manifest.to_provide},
        text_line(f"Wrote {file}. {check.summary}", "bold green"),
        text_line(f"It contains your keys and secrets. {advice}, where no agent can read it."),
        *(text_line(f"Not included, because it is outside the home: {path}") for path in manifest.to_provide),
    )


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
    from server.configuration.loader import existing_home

    folder, check = existing_home(home), _JournalCheck("Nothing was restored. Use another backup.")
    manifest, previous = _backup.restore(file.expanduser(), folder, check, replace=replace)
    missing = [path for path in manifest.to_provide if not os.path.exists(path)]
    steps = [
        "\nWrites are frozen, because Remit cannot know what was sent after the backup.",
        "If Remit did not run after it, run `remit confirm-move`. Otherwise:",
        "  1. Run `remit checkpoint --restart`, then `remit up`. Wait until the old processes have been stopped for "
        "two minutes.",
        "  2. Remit settles what it can read. Check each item left in `remit review ls` in its system, and rule on it.",
        "  3. Approved commands in `remit ls` will run, so cancel any that you stopped after the backup.",
        "  4. Run `remit freeze off`, and add your approval rules again (`remit rule ls` lists them).",
    ]
    if previous is None:
        steps.append("If this folder is new, also run `remit up --for CLIENT --install` for each MCP client.")
    data = {"home": folder, "created_at": manifest.created_at, "commands": check.commands}
    Output(as_json).show(
        data | {"previous_home": previous, "to_provide": missing},
        text_line(f"Restored the backup of {manifest.created_at} to {folder}. {check.summary}", "bold green"),
        *([text_line(f"The previous home is now {previous}. Do not start it again.")] if previous else []),
        *(text_line(f"Provide {path}: the home needs it, and it is not in the backup.", "yellow") for path in missing),
        *(text_line(with_home(step, folder)) for step in steps),
    )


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
            if error.code not in ("store_too_old", "store_too_new"):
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
