"""Checks that a home has a recent backup, and that a restored one can start."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from execution.ports import Severity, Symptom
from execution.store.commands import registry
from execution.store.errors import StoreUnusable
from execution.text.timestamps import format_timestamp
from server.configuration.home_role import exported_role
from server.configuration.loader import Config
from server.configuration.restored_people import is_unconfirmed
from server.exits import CommandFailed
from server.jobs.backups.status import DAY_MS, LATE_MS, daily_folder, latest_backup_ms, load_record
from server.runtime.connections.journal import check_loaded
from server.runtime.installation import Installation
from server.setup.backup import encryption

PERSONAL_RECENT_MS: Final = 30 * DAY_MS
_ELSEWHERE: Final = "Run `remit backup FOLDER --daily` with a folder on another disk, or set `command` under [backup]."


def check_backups(config: Config, now_ms: int) -> Iterator[Symptom]:
    """Check a complete home's files. An exported home is a copy of one, and makes no backups."""
    if is_unconfirmed(config.home):
        detail = "this home was restored or copied, and nobody has confirmed its people and passkeys"
        fix = "Run `remit people confirm-restore`. Remit does not start until then."
        yield Symptom(code="people_unconfirmed", severity=Severity.PROBLEM, detail=detail, fix=fix)
    try:
        check_loaded(config)
    except StoreUnusable as error:
        yield Symptom(code=error.code, severity=Severity.PROBLEM, detail=error.what, fix=error.fix)
        return
    if exported_role(config.home) is not None:
        return
    if config.settings.backup.recipients:
        try:
            encryption.require_available()
        except CommandFailed as error:
            detail = "[backup] has recipients, but neither age nor pyrage is installed, so every backup fails"
            yield Symptom(code=error.code, severity=Severity.WARNING, detail=detail, fix=error.fix)
    if config.settings.backup.daily or (config.settings.team.is_shared and not config.uses_postgresql):
        yield from _check_daily_backups(config, now_ms)
    elif config.uses_postgresql:
        detail = "daily backups are off, so Remit neither makes them nor notices a missing one"
        fix = "Run `remit backup FOLDER --daily`. A dump of the database lacks this home's keys and secrets."
        yield Symptom(code="backup_not_checked", severity=Severity.NOTE, detail=detail, fix=fix)


def _check_daily_backups(config: Config, now_ms: int) -> Iterator[Symptom]:
    latest_ms = latest_backup_ms(config)
    if now_ms - latest_ms > LATE_MS:
        detail = f"the last backup is from {format_timestamp(latest_ms)}" if latest_ms else "there is no backup"
        fix = "Run `remit backup FOLDER --daily`, which makes one now, and one each day while Remit runs."
        yield Symptom(code="backup_missing", severity=Severity.WARNING, detail=detail, fix=fix)
        return
    yield Symptom(code="backup_recent", detail=format_timestamp(latest_ms))
    yield from _check_disk(config)


def _check_disk(config: Config) -> Iterator[Symptom]:
    with suppress(OSError):  # there is no daily backup yet
        if not config.settings.backup.command and daily_folder(config).stat().st_dev == config.home.stat().st_dev:
            detail = f"the daily backups in {daily_folder(config)} would be lost with the home's disk"
            yield Symptom(code="backup_on_same_disk", severity=Severity.NOTE, detail=detail, fix=_ELSEWHERE)


async def check_last_backup(at: Installation) -> list[Symptom]:
    """Report a failure that the journal records."""
    record = await at.store.read(load_record)
    if record.failed_ms <= latest_backup_ms(at.config):
        return []
    detail = f"at {format_timestamp(record.failed_ms)}: {record.failure}"
    fix = "Run `remit backup` to see the details."
    return [Symptom(code="backup_failed", severity=Severity.WARNING, detail=detail, fix=fix)]


async def check_personal_backups(at: Installation) -> list[Symptom]:
    """A home that one person uses gets a warning only if it has commands that no backup contains."""
    config = at.config
    if config.settings.team.is_shared or config.uses_postgresql or config.settings.sandbox.start:
        return []
    if config.settings.backup.daily or config.has_journal_copy:
        return []
    latest_ms = latest_backup_ms(config)
    newest = await at.store.read(lambda conn: registry.recent_roots(conn, at.tenant, principal=None, limit=1))
    has_unsaved = any(root.created_at_ms > latest_ms for root in newest)
    if latest_ms and (not has_unsaved or at.clock.now_ms() - latest_ms <= PERSONAL_RECENT_MS):
        return [Symptom(code="backup_recent", detail=format_timestamp(latest_ms)), *_check_disk(config)]
    detail = f"the last backup is from {format_timestamp(latest_ms)}" if latest_ms else "no backup is on record"
    severity = Severity.WARNING if has_unsaved else Severity.NOTE
    fix = "Run `remit backup FOLDER` with a folder on another disk."
    return [Symptom(code="backup_missing", severity=severity, detail=detail, fix=fix)]
