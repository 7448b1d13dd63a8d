"""The gauges that show whether a lost or full disk would lose data."""

from contextlib import suppress

from prometheus_client import CollectorRegistry, Gauge

from server.configuration.loader import Config, ConfigError, load_config
from server.jobs.backups.disk import disk_room
from server.jobs.backups.status import BackupRecord, is_late, last_success_ms


class BackupGauges:
    """Registers the gauges and keeps them current."""

    def __init__(self, registry: CollectorRegistry, config: Config) -> None:
        def gauge(name: str, text: str) -> Gauge:
            return Gauge(name, text, registry=registry)

        self._config = config
        self._age = gauge("remit_backup_age_seconds", "Age of the last successful backup; +Inf if there is none.")
        self._late = gauge("remit_backup_late", "1 if daily backups are on and the last is over 26 hours old.")
        self._failed = gauge("remit_backup_failed", "1 if the last backup failed.")
        self._free = gauge("remit_disk_free_bytes", "Free space on the disk of this gateway's home.")
        self._nearly_full = gauge("remit_disk_nearly_full", "1 if less than a tenth of that disk, and 2 GiB, is free.")

    def update(self, record: BackupRecord, now_ms: int) -> None:
        """This reads the folder of the backups, which may be on a slow disk."""
        with suppress(ConfigError):  # `remit backup --daily` changes the settings under a running gateway
            self._config = load_config(self._config.home)
        last_ms = last_success_ms(self._config, record)
        self._age.set(max(0, now_ms - last_ms) / 1000 if last_ms else float("inf"))
        self._late.set(is_late(self._config, record, now_ms))
        self._failed.set(record.failed_ms > last_ms)
        room = disk_room(self._config.home)
        self._free.set(room.free_bytes)
        self._nearly_full.set(room.is_nearly_full)
