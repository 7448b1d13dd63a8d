"""Decides whether a home's backups are daily, late or failing, for alerts, metrics and `remit doctor`.

The journal records each result, so that every host knows it. The home's own files also count, because a backup can be
made while the journal takes no writes.
"""

from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any, Final

from capabilities.errors import KeyFileError
from capabilities.keyfile import PRIVATE_MODE, replace_file
from execution.store.connection import Connection
from execution.text.plurals import plural
from execution.text.timestamps import format_timestamp
from server.configuration.loader import Config
from server.configuration.sandbox_timings import is_sandbox
from server.jobs import schedule

DAY_MS: Final = 86_400_000
LATE_MS: Final = DAY_MS + 2 * 3_600_000
"""Leaves time for the backup itself, and for a change to or from summer time."""
_STATE: Final = "backups"
_LATEST: Final = "backups/latest"
"""Holds the path of the last backup, which may have left this machine since."""
_UNSENT: Final = "backups/unsent"
"""Holds the path of the daily backup that the operator's command has yet to carry away."""
_SUFFIXES: Final = (".tar.gz", ".tar.gz.age")


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupRecord:
    """What the journal knows. Each time is 0 if that has not happened.

    Attributes:
        succeeded_ms: When the newest successful backup began.
        failed_ms: When a backup last failed, unless one has succeeded since.
        failure: The message of that failure.
        expected_ms: When a worker first found daily backups turned on.
    """

    succeeded_ms: int = 0
    failed_ms: int = 0
    failure: str = ""
    expected_ms: int = 0


def load_record(conn: Connection) -> BackupRecord:
    """Return what `update_record` has stored."""
    return BackupRecord(**schedule.load_state(conn, _STATE))


def update_record(conn: Connection, *, now_ms: int, **changes: Any) -> None:
    """Change some fields of the record. The transaction needs `schedule.LOCKS`."""
    schedule.save_state(conn, _STATE, asdict(replace(load_record(conn), **changes)), now_ms)


def is_daily(config: Config) -> bool:
    """Whether a backup is expected each day, from Remit or from the operator's scheduler."""
    if config.settings.backup.daily is not None:
        return config.settings.backup.daily
    has_work = config.settings.team.is_shared or has_real_system(config)
    return has_work and not config.uses_postgresql and kept_count(config) > 0


def has_real_system(config: Config) -> bool:
    """Whether the home serves anything but the sandbox."""
    settings = config.settings
    sections = (*settings.site.values(), *settings.service.values())
    return bool(settings.intent) or not all(is_sandbox(section, settings.sandbox) for section in sections)


def describe_retention(config: Config) -> str:
    """Say how long backups keep a copy of what is erased now. Returns an empty string if there is no backup."""
    if not latest_backup_ms(config):
        return ""
    kept = kept_count(config)
    if not (is_daily(config) and kept and daily_backups(config)):
        return "Earlier backups keep a copy until you delete them."
    days = f"{kept} more {plural('day', kept)}"
    return f"Daily backups keep a copy until Remit has run on {days}, and other backups until you delete them."


def is_late(config: Config, record: BackupRecord, now_ms: int) -> bool:
    """Whether a daily backup is overdue. The first is due a day after they were turned on."""
    since_ms = last_success_ms(config, record) or record.expected_ms
    return is_daily(config) and since_ms > 0 and now_ms - since_ms > LATE_MS


def last_success_ms(config: Config, record: BackupRecord) -> int:
    """Return when the latest backup of any kind was made, or 0."""
    return max(record.succeeded_ms, latest_backup_ms(config))


def kept_count(config: Config) -> int:
    """Return how many daily backups are kept. With 0, Remit makes none."""
    kept = config.settings.backup.kept
    return config.settings.team.backups_kept if kept is None else kept


def daily_folder(config: Config) -> Path:
    """Return the folder of the daily backups."""
    return config.path(config.settings.backup.folder or config.settings.team.backup_folder)


def backup_suffix(config: Config) -> str:
    """Return the end of a new backup's name."""
    plain, encrypted = _SUFFIXES
    return encrypted if config.settings.backup.recipients else plain


def daily_name(config: Config, now_ms: int) -> str:
    """Return a daily backup's file name. It names the installation, because servers may share a folder."""
    return f"{_prefix(config)}{format_timestamp(now_ms).replace(':', '')}{backup_suffix(config)}"


def is_daily_file(config: Config, file: Path) -> bool:
    """Whether this is the name of one of this installation's daily backups."""
    return file.name.startswith(_prefix(config)) and file.name.endswith(_SUFFIXES)


def daily_backups(config: Config) -> list[Path]:
    """Return this installation's daily backups, oldest first, without one that is unsent."""
    unsent = unsent_backup(config)
    try:
        files = sorted(daily_folder(config).iterdir())
    except OSError:
        return []
    return [file for file in files if is_daily_file(config, file) and (unsent is None or file.name != unsent.name)]


def unsent_backup(config: Config) -> Path | None:
    """Return the daily backup that waits for the operator's command, if it still exists."""
    with suppress(OSError, ValueError):
        file = Path((config.home / _UNSENT).read_text())
        if is_daily_file(config, file) and file.is_file():
            return file
    return None


def note_unsent(config: Config, file: Path) -> None:
    """Keep a new daily backup from counting until `note_success`. It replaces an earlier one that was never sent."""
    earlier = unsent_backup(config)
    if _write_note(config.home / _UNSENT, file) and earlier not in (None, file):
        assert earlier is not None
        earlier.unlink(missing_ok=True)


def note_success(config: Config, file: Path) -> None:
    """Remember a finished backup in the home."""
    if is_daily_file(config, file):
        earlier = unsent_backup(config)
        with suppress(OSError):
            if earlier is not None and earlier != file:
                earlier.unlink()
            (config.home / _UNSENT).unlink(missing_ok=True)
    # A daily file shows its own age, unless the command may have moved it.
    if config.settings.backup.command or not is_daily_file(config, file):
        _write_note(config.home / _LATEST, file)


def latest_backup_ms(config: Config) -> int:
    """Return when the latest backup that this home knows of was written, or 0."""
    return max(map(written_ms, [*daily_backups(config), config.home / _LATEST]))


def written_ms(path: Path) -> int:
    """Return a file's modification time, or 0."""
    try:
        return path.stat().st_mtime_ns // 1_000_000
    except OSError:
        return 0


def _write_note(note: Path, file: Path) -> bool:
    try:
        note.parent.mkdir(mode=0o700, exist_ok=True)
        replace_file(note, bytes(file), mode=PRIVATE_MODE)
    except KeyFileError, OSError:  # a home on a full or failing disk can still be backed up
        return False
    return True


def _prefix(config: Config) -> str:
    return f"remit-daily-{config.settings.installation.id}-"
