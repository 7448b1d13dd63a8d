"""Checks that checkpoints are written, and that they cannot be altered together with the journal."""

import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from _remit import platform
from capabilities.errors import CapabilityError, KeyFileError
from execution.ports import Severity, Symptom
from execution.store.commands.journal import count_events
from execution.text.timestamps import format_age
from server.configuration.loader import ConfigError
from server.configuration.private_files import describe_key_file_error
from server.jobs.journal.checkpoints import (
    ExportedCheckpoints,
    export_file,
    load_public_key,
    read_exported,
    with_restart,
)
from server.runtime.installation import Installation

_CHECKED_BYTES: Final = 64 * 1024
"""The end of the file, with about 250 notes."""


async def check_checkpoints(at: Installation) -> tuple[Symptom, ...]:
    """Check the newest checkpoint and its location. `remit verify` compares all of them with the journal."""
    named = None if at.config.uses_postgresql else at.config.settings.checkpoints.file
    return (
        await _check_newest_checkpoint(at),
        *(() if named is None else _check_export_location(at.config.database, at.config.path(named))),
    )


def _check_export_location(database: Path, file: Path) -> Iterator[Symptom]:
    """Check that someone who can rewrite the journal cannot also rewrite its checkpoints."""
    if (
        file.exists()
        and database.exists()
        and file.stat().st_dev == database.stat().st_dev
        and not platform.is_append_only(file)
    ):
        yield Symptom(
            code="checkpoints_rewritable",
            severity=Severity.WARNING,
            detail=f"{file.name} is stored with the journal, so both could be altered together",
            fix="Put [checkpoints] file on another machine, or run "
            f"`{platform.append_only_command()} {shlex.quote(str(file))}` as root.",
        )


async def _check_newest_checkpoint(at: Installation) -> Symptom:
    section = at.config.settings.checkpoints
    if section.file is None:
        fix = "Set [checkpoints] file, so that a truncated or restored journal can be detected."
        return Symptom(code="checkpoints_off", severity=Severity.NOTE, detail="no checkpoints are written", fix=fix)
    path = export_file(at.config)
    if not path.exists():
        fix = "Run `remit checkpoint`, or start a worker, which writes checkpoints automatically."
        if at.config.uses_postgresql:
            fix = "One worker with the checkpoint key exports them. Run `remit doctor` on its host, or share the file."
        return Symptom(code="checkpoints_none", severity=Severity.NOTE, detail=f"{path.name} does not exist", fix=fix)
    try:
        exported = await with_restart(at, read_exported(path, load_public_key(at.config), tail_bytes=_CHECKED_BYTES))
    except KeyFileError as error:
        fix = "Restore the checkpoint public key from a backup."
        return Symptom(
            code="checkpoints_unusable", severity=Severity.PROBLEM, detail=describe_key_file_error(error)[0], fix=fix
        )
    except (CapabilityError, ConfigError) as error:
        fix = "Restore the checkpoint public key from a backup."
        return Symptom(code="checkpoints_unusable", severity=Severity.PROBLEM, detail=str(error), fix=fix)
    events = await at.store.read(count_events)
    if events == 0 and exported == ExportedCheckpoints():
        fix = "Run `remit checkpoint`, or start a worker, which writes checkpoints automatically."
        return Symptom(code="checkpoints_none", severity=Severity.NOTE, detail=f"{path.name} is empty", fix=fix)
    if exported.unreadable or not exported.checkpoints or exported.checkpoints[-1].size > events:
        detail = f"{len(exported.checkpoints)} recent checkpoints, {exported.unreadable} unreadable, {events} events"
        fix = "Run `remit verify` for details. Do not trust the journal until the difference is explained."
        return Symptom(code="checkpoints_contradict", severity=Severity.PROBLEM, detail=detail, fix=fix)
    newest = exported.checkpoints[-1]
    old = format_age((at.clock.now_ms() - newest.at_ms) / 1000)
    detail = f"{newest.size} of {events} events, {old} ago"
    return Symptom(code="checkpoints_exported", detail=detail)
