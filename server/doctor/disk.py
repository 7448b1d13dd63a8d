"""Checks that the home's disk is local, has free space and honours fsync."""

import errno
import statistics
import tempfile
from pathlib import Path
from typing import Final

from _remit import platform
from execution.ports import Clock, Severity, Symptom
from execution.text.sizes import format_size
from server.configuration.loader import DATABASE_NAME
from server.jobs.backups.disk import disk_room

SYNCS: Final = 8
SYNC_BYTES: Final = 4096
TOO_FAST_S: Final = 15e-6
"""No durable device syncs faster. Memory file systems and libraries that skip fsync do."""
SLOW_S: Final = 0.05
"""Each commit waits for one fsync, and a five-step saga makes 12 commits."""
ROOM_LOW_BYTES: Final = 500 * 1024 * 1024
ROOM_OUT_BYTES: Final = 50 * 1024 * 1024
NOT_LOCAL: Final = "home_on_a_network"
SQLITE_ONLY: Final = frozenset({NOT_LOCAL, "fsync_too_fast", "fsync_slow"})
_IN_MEMORY: Final = frozenset({"tmpfs", "ramfs"})
_LOCAL: Final = frozenset(
    {"ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "bcachefs", "jfs", "reiserfs", "nilfs2", "ubifs"}
    | {"overlay", "aufs", "ecryptfs", "ntfs3", "exfat", "vfat", "hfsplus"}
)
"""Every virtual machine and storage product shares folders under a type of its own, so the local ones are listed."""


def check_disk(home: Path, clock: Clock) -> tuple[Symptom, ...]:
    """Check the folder that holds the journal."""
    return (_check_fsync_speed(home, clock), check_filesystem(home), _check_free_space(home))


def _check_fsync_speed(home: Path, clock: Clock) -> Symptom:
    try:
        median_s = statistics.median(_measure_fsyncs(home, clock))
    except OSError as error:
        shut = "Give the user that runs Remit write access to the home. Check its owner, mode and mount options."
        fix = (
            "Free some space on the disk that holds the home." if error.errno in (errno.ENOSPC, errno.EDQUOT) else shut
        )
        detail = error.strerror or "failed"
        return Symptom(code="home_not_writable", severity=Severity.PROBLEM, detail=detail, fix=fix)
    return fsync_symptom(median_s)


def fsync_symptom(median_s: float) -> Symptom:
    """What the time of one fsync says."""
    detail = f"fsync of {SYNC_BYTES} bytes: {median_s * 1000:.3f} ms (median of {SYNCS})"
    if median_s < TOO_FAST_S:
        fix = "A power cut could lose commands. Check that the home is on a real disk and that fsync is not disabled."
        return Symptom(code="fsync_too_fast", severity=Severity.WARNING, detail=detail, fix=fix)
    if median_s > SLOW_S:
        fix = "Every commit waits this long. Move the home to a faster local disk."
        return Symptom(code="fsync_slow", severity=Severity.WARNING, detail=detail, fix=fix)
    return Symptom(code="fsync_reaches_the_disk", detail=detail)


def _measure_fsyncs(home: Path, clock: Clock) -> list[float]:
    with tempfile.TemporaryFile(dir=home) as file:
        times = []
        for _ in range(SYNCS):
            file.write(bytes(SYNC_BYTES))
            file.flush()
            began = clock.awake_s()
            platform.full_sync(file.fileno())
            times.append(clock.awake_s() - began)
        return times


def check_filesystem(home: Path) -> Symptom:
    """Check the file system of the SQLite journal, which a link can put outside the home."""
    kind = platform.filesystem_type(home / DATABASE_NAME)
    if kind in _IN_MEMORY:
        fix = "Move the home to a disk. In memory, it is lost at the next reboot."
        return Symptom(code="home_in_memory", severity=Severity.WARNING, detail=kind, fix=fix)
    if kind and kind not in _LOCAL:
        detail = f"{kind} is not known to be a local file system"
        fix = (
            "Move the home to a local disk, or in a container to a named volume. SQLite's write-ahead log can be "
            "corrupted on a network file system, and in a folder that Docker Desktop, Podman or a VM shares."
        )
        return Symptom(code=NOT_LOCAL, severity=Severity.WARNING, detail=detail, fix=fix)
    return Symptom(code="filesystem_local", detail=kind or "unknown")


def _check_free_space(home: Path) -> Symptom:
    room = disk_room(home)
    free = room.free_bytes
    detail = f"{format_size(free)} free"
    if free < ROOM_LOW_BYTES or room.is_nearly_full:
        severity = Severity.PROBLEM if free < ROOM_OUT_BYTES else Severity.WARNING
        return Symptom(
            code="little_room", severity=severity, detail=detail, fix="Free some space on the disk that holds the home."
        )
    return Symptom(code="room_enough", detail=detail)
