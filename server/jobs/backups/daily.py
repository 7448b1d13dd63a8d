"""Makes the daily backup, and alerts when a backup has failed or is late."""

import asyncio
import json
import shutil
from asyncio.subprocess import DEVNULL, PIPE
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

from _remit.timeouts import timeout
from execution.ports.alerts import Alert, Notifier
from execution.text.timestamps import format_timestamp
from server.configuration.home_role import exported_role
from server.configuration.loader import Config, ConfigError, load_config, own_command, service_environment
from server.configuration.team import DAILY_FOLDER
from server.exits import CommandFailed
from server.jobs import schedule
from server.jobs.backups import status
from server.jobs.backups.status import DAY_MS, BackupRecord, daily_backups, daily_folder, written_ms
from server.runtime.children import subprocesses
from server.runtime.installation import Installation

CHECK_S: Final = 60.0
RETRY_MS: Final = 3_600_000
BACKUP_S_MAX: Final = 3_000
STOP_S: Final = 5
JOB: Final = "daily backup"


async def back_up_periodically(at: Installation, notifier: Notifier) -> None:
    """Run until cancelled. One worker of an installation does the work."""
    while True:
        await asyncio.sleep(CHECK_S)
        await back_up_if_due(at, notifier, at.clock.now_ms())


async def back_up_if_due(at: Installation, notifier: Notifier, now_ms: int) -> None:
    """Write a backup if the last daily one is a day old, and delete the oldest. A problem alerts once a day."""
    try:
        config = load_config(at.config.home)
    except ConfigError:  # a backup of this file could not be restored, but the missing backups must be reported
        config = at.config
    else:
        if await asyncio.to_thread(_is_due, config, now_ms) and await _claim(at, JOB, now_ms, RETRY_MS):
            await _back_up(at, config, now_ms)
    await _alert_if_needed(at, config, notifier, now_ms)


def delete_oldest(config: Config, now_ms: int) -> None:
    """Keep the configured number of daily backups. Also delete what interrupted ones have left in their folder."""
    if kept := status.kept_count(config):
        for file in sorted(daily_backups(config), key=written_ms)[:-kept]:
            file.unlink(missing_ok=True)
    for scratch in daily_folder(config).glob(".remit-backup-*"):
        if now_ms - written_ms(scratch) <= DAY_MS:
            continue
        if scratch.is_dir():
            shutil.rmtree(scratch, ignore_errors=True)
        else:
            scratch.unlink(missing_ok=True)


def create_default_folder(config: Config) -> None:
    """Create the daily folder if it is the default. Any other may be on a disk that is not mounted."""
    folder = daily_folder(config)
    if folder == config.path(DAILY_FOLDER):
        for each in (folder.parent, folder):
            each.mkdir(mode=0o700, exist_ok=True)


def _makes_backups(config: Config) -> bool:
    """An exported home lacks most of the keys."""
    return status.is_daily(config) and status.kept_count(config) > 0 and exported_role(config.home) is None


def _is_due(config: Config, now_ms: int) -> bool:
    if not _makes_backups(config):
        return False
    if config.settings.backup.command:  # it may have moved the files away
        newest_ms = status.latest_backup_ms(config)
    else:
        newest_ms = max(map(written_ms, daily_backups(config)), default=0)
    return not _is_within_a_day(newest_ms, now_ms)


def _is_within_a_day(then_ms: int, now_ms: int) -> bool:
    return 0 <= now_ms - then_ms + schedule.APART_MS < DAY_MS


async def _back_up(at: Installation, config: Config, now_ms: int) -> None:
    unsent = status.unsent_backup(config)
    # A file from before the recipients were set must not leave the machine.
    is_reusable = unsent is not None and unsent.name.endswith(status.backup_suffix(config))
    if unsent is not None and is_reusable and _is_within_a_day(written_ms(unsent), now_ms):
        made_ms = written_ms(unsent)
        problem = await _send_again(config, unsent)
    else:
        made_ms = now_ms
        problem = await _run_backup(config, now_ms)
    if problem is None:
        await _update(at, now_ms, succeeded_ms=made_ms, failed_ms=0, failure="")
        await asyncio.to_thread(delete_oldest, config, now_ms)
    else:
        await _update(at, now_ms, failed_ms=now_ms, failure=problem)


async def _send_again(config: Config, file: Path) -> str | None:
    from server.jobs.backups.command import send_backup

    try:
        await send_backup(config, file)
    except CommandFailed as error:
        return error.message
    status.note_success(config, file)
    return None


async def _run_backup(config: Config, now_ms: int) -> str | None:
    """Return what went wrong. Another process does the work, because closing a database file drops our locks on it."""
    folder = daily_folder(config)
    section = config.settings.backup
    limit_s = BACKUP_S_MAX + (section.timeout_s if section.command else 0)
    command = [*own_command(), "backup", str(folder / status.daily_name(config, now_ms)), "--home", str(config.home)]
    environment = service_environment(config, credentials=True)
    try:
        create_default_folder(config)
        process = await subprocesses.start([*command, "--json"], environment, stdout=PIPE, stderr=DEVNULL)
    except OSError as error:
        return f"Cannot write to {folder}: {error.strerror}."
    try:
        async with timeout(limit_s):
            printed, _ = await process.communicate()
    except TimeoutError:
        return f"`remit backup` did not finish within {limit_s / 60:.0f} minutes."
    finally:
        await subprocesses.terminate(process, STOP_S)
    if process.returncode == 0:
        return None
    with suppress(ValueError, KeyError):
        return f"Cannot back up to {folder}: {json.loads(printed)['error']['message']}"
    return f"`remit backup` {subprocesses.describe_exit(process.returncode or 0)}."


async def _alert_if_needed(at: Installation, config: Config, notifier: Notifier, now_ms: int) -> None:
    record = await at.store.read(status.load_record)
    if status.is_daily(config) != bool(record.expected_ms) and exported_role(config.home) is None:
        await _update(at, now_ms, expected_ms=now_ms if status.is_daily(config) else 0)
    if record.failed_ms and _is_within_a_day(record.failed_ms, now_ms):
        alert = _failure_alert(config, record)
    elif await asyncio.to_thread(status.is_late, config, record, now_ms) and not await _may_be_running(at, now_ms):
        alert = _lateness_alert(status.last_success_ms(config, record))
    else:
        return
    if await _claim(at, f"{JOB} alert", now_ms, DAY_MS):
        await notifier.alert(alert)


def _failure_alert(config: Config, record: BackupRecord) -> Alert:
    advice = "Run `remit doctor` to see the latest backup."
    if not _makes_backups(config):
        return Alert(kind="backup.failed", summary="the last backup failed", lines=(record.failure, advice))
    lines = (record.failure, f"Remit tries again every hour. {advice}")
    return Alert(kind="backup.failed", summary="the daily backup failed", lines=lines)


def _lateness_alert(last_ms: int) -> Alert:
    last = f"The last backup is from {format_timestamp(last_ms)}." if last_ms else "There is no backup yet."
    advice = "Run `remit backup` in the complete home, and check the worker or the scheduler that should run it."
    return Alert(kind="backup.late", summary="the daily backup is late", lines=(last, advice))


async def _may_be_running(at: Installation, now_ms: int) -> bool:
    """After a pause, another worker may be making the backup at this moment."""
    started_ms = await at.store.read(partial(schedule.last_start_ms, name=JOB, now_ms=now_ms))
    return now_ms - started_ms < RETRY_MS


async def _update(at: Installation, now_ms: int, **changes: Any) -> None:
    await at.store.transact(partial(status.update_record, now_ms=now_ms, **changes), locks=schedule.LOCKS)


async def _claim(at: Installation, name: str, now_ms: int, every_ms: int) -> bool:
    claim = partial(schedule.claim_job, name=name, now_ms=now_ms, every_ms=every_ms)
    return await at.store.transact(claim, locks=schedule.LOCKS)
