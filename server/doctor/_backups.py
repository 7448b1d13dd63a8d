"""Checks that a home has a recent backup, and that a restored one can start."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from execution.ports import Severity, Symptom
from execution.store._commands import registry
from execution.text.timestamps import format_timestamp
from server.configuration._restored_people import is_unconfirmed
from server.configuration.home_role import exported_role
from server.configuration.loader import Config
from server.installation import Installation
from server.jobs._daily_backup import DAY_MS, daily_folder, latest_backup_ms

RECENT_MS: Final = 2 * DAY_MS
PERSONAL_RECENT_MS: Final = 30 * DAY_MS
_ELSEWHERE: Final = (
    "Run `remit backup FOLDER --daily` with a folder on another disk, or copy the files off the machine."
)


def check_backups(config: Config, now_ms: int) -> Iterator[Symptom]:
    """Check a shared server, which makes daily backups, or a home on PostgreSQL, which makes none."""
    if is_unconfirmed(config.home):
        detail = "this home was restored or copied, and nobody has confirmed its people and passkeys"
        fix = "Run `remit people confirm-restore`. Remit does not start until then."
        yield Symptom(code="people_unconfirmed", severity=Severity.PROBLEM, detail=detail, fix=fix)
    if config.uses_postgresql:
        if exported_role(config.home) is None:  # an exported home is a copy of this one
            detail = "with a journal in PostgreSQL, Remit backs up neither the journal nor this home's keys"
            fix = "Schedule pg_dump, and a copy of the home. Its keys and secrets are not in the database."
            yield Symptom(code="backup_not_checked", severity=Severity.NOTE, detail=detail, fix=fix)
        return
    if not config.settings.team.is_shared:
        return
    latest_ms = latest_backup_ms(config)
    if now_ms - latest_ms > RECENT_MS:
        detail = f"the last backup is from {format_timestamp(latest_ms)}" if latest_ms else "there is no backup"
        fix = "Run `remit backup FOLDER --daily`, which makes one now, and one each day while Remit runs."
        yield Symptom(code="backup_missing", severity=Severity.WARNING, detail=detail, fix=fix)
        return
    yield Symptom(code="backup_recent", detail=format_timestamp(latest_ms))
    with suppress(OSError):  # there is no daily backup yet
        if daily_folder(config).stat().st_dev == config.home.stat().st_dev:
            detail = f"the daily backups in {daily_folder(config)} would be lost with the home's disk"
            yield Symptom(code="backup_on_same_disk", severity=Severity.NOTE, detail=detail, fix=_ELSEWHERE)


async def check_personal_backups(at: Installation) -> list[Symptom]:
    """A home that one person uses gets a warning only if it has commands that no backup contains."""
    config = at.config
    if config.settings.team.is_shared or config.uses_postgresql or config.settings.sandbox.start:
        return []
    latest_ms = latest_backup_ms(config)
    newest = await at.store.read(lambda conn: registry.recent_roots(conn, at.tenant, principal=None, limit=1))
    has_unsaved = any(root.created_at_ms > latest_ms for root in newest)
    if latest_ms and (not has_unsaved or at.clock.now_ms() - latest_ms <= PERSONAL_RECENT_MS):
        return [Symptom(code="backup_recent", detail=format_timestamp(latest_ms))]
    detail = f"the last backup is from {format_timestamp(latest_ms)}" if latest_ms else "no backup is on record"
    severity = Severity.WARNING if has_unsaved else Severity.NOTE
    fix = "Run `remit backup FOLDER` with a folder on another disk."
    return [Symptom(code="backup_missing", severity=severity, detail=detail, fix=fix)]
