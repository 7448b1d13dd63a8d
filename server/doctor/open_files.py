"""Finds the processes that have the journal open. It needs /proc, and sees only what this user may see."""

import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from _remit import platform

PROCESSES: Final = platform.PROCESSES
_OURS: Final = frozenset({"remit", "remit._supervised", "server"})


@dataclass(frozen=True, slots=True, kw_only=True)
class FileHolder:
    """A process with the file open. `ours` marks a `remit` command. Arguments are omitted, as they may be secret."""

    pid: int
    name: str
    ours: bool


def processes_holding(database: Path) -> tuple[FileHolder, ...]:
    """Every other process that has the database or its log open."""
    wanted = {str(database.resolve()) + suffix for suffix in ("", "-wal", "-shm")}
    pids = (int(entry.name) for entry in PROCESSES.glob("[0-9]*") if entry.name.isdigit())
    return tuple(
        _describe_process(pid) for pid in sorted(pids) if pid != os.getpid() and wanted & set(_open_files(pid))
    )


def _open_files(pid: int) -> Iterator[str]:
    try:
        descriptors = os.listdir(PROCESSES / str(pid) / "fd")
    except OSError:
        return
    for number in descriptors:
        try:
            yield os.readlink(PROCESSES / str(pid) / "fd" / number)
        except OSError:
            continue


def _describe_process(pid: int) -> FileHolder:
    words = [Path(word).name for word in _read_proc_file(pid, "cmdline").split("\0") if word]
    name = _read_proc_file(pid, "comm").strip() or "unknown"
    return FileHolder(pid=pid, name=name, ours=bool(_OURS & set(words[:4])))


def _read_proc_file(pid: int, what: str) -> str:
    try:
        return (PROCESSES / str(pid) / what).read_text(encoding="utf-8", errors="replace")
    except OSError:
        return ""
