"""Decides when a backup needs a key, and keeps the home's copy of the recovery key."""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from server.configuration.home_role import exported_role
from server.configuration.loader import Config, ConfigError, load_config
from server.exits import CommandFailed
from server.jobs.backups import status
from server.runtime.conditions.pending_default import PendingDefault
from server.setup.backup import workspace

KEY_FILE: Final = "keys/backup.key"
"""For rehearsals, and for a restore over the home. It is lost with the disk, so a person keeps the key too."""
REQUIRED_MARKER: Final = "keys/backup-key-required"
"""Every new home has this file. The backups of an earlier release's home go on without a key."""
_STEP: Final = "Run `remit backup --new-key` at a terminal, or list your own `recipients` under [backup]."


def leaves_home(config: Config, folder: Path) -> bool:
    """Whether a backup that is written to this folder ends up outside the home."""
    home, folder = config.home.resolve(), folder.resolve()
    if config.settings.backup.command or not folder.is_relative_to(home):
        return True
    return any(os.path.ismount(home / part) for part in (folder.relative_to(home), workspace.FOLDER) if part != Path())


def lacks_key(config: Config) -> bool:
    """Whether backups are plain text, although nobody has chosen that."""
    return not (config.settings.backup.recipients or config.settings.backup.allow_unencrypted)


def needs_key(config: Config, folder: Path) -> bool:
    """Whether no backup may be written to this folder before the home has a key."""
    return lacks_key(config) and (config.home / REQUIRED_MARKER).exists() and leaves_home(config, folder)


def key_needed() -> CommandFailed:
    """Return the refusal of such a backup."""
    problem = "This backup would take your keys and secrets out of the home, which has no key to encrypt it."
    return CommandFailed("backup_key_needed", problem, f"{_STEP} If you encrypt it yourself, add --allow-unencrypted.")


def find_missing_key(config: Config) -> Iterator[PendingDefault]:
    """Yield the step for a home of an earlier release that has something to protect."""
    if (config.home / REQUIRED_MARKER).exists() or exported_role(config.home) is not None:
        return
    if lacks_key(config):
        with suppress(ConfigError):  # the step changes the settings under a running console
            config = load_config(config.home)
    if lacks_key(config) and (status.has_real_system(config) or status.latest_backup_ms(config)):
        headline = "Backups that leave this home are not encrypted, and contain your keys and secrets."
        yield PendingDefault(headline=headline, step=f"{_STEP} If you encrypt them yourself, set `allow_unencrypted`.")
