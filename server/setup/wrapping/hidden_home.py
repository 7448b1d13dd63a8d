"""Decides whether a new stdio server can run with the home hidden from it (`hide_home`)."""

import os
import re
import subprocess
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Final

from _remit import hide_home
from execution.core.outcomes import Unprepared
from server.setup.wrapping.containers import runs_container
from server.setup.wrapping.source import RoutineNote

PROGRAM_SUFFIXES: Final = (".py", ".js", ".mjs", ".cjs", ".ts", ".sh", ".rb", ".php", ".jar")


def try_hiding(
    home: Path | None, command: Sequence[str], values: Iterable[str], directory: Path, start: Callable[..., object]
) -> tuple[dict[str, bool], list[str]]:
    """Return the key for the server's table and a note. `start(launcher=...)` starts it, or raises Unprepared."""
    if home is None:
        return {}, []
    exposed = "The server can read Remit's home, with its keys and secrets"
    if runs_container(command):
        return {}, ["The server runs in a container, from which Remit cannot hide its home. Do not mount the home."]
    if not hide_home.is_supported():
        return {}, [f"{exposed}: hiding it needs Linux 5.19 or later with Landlock."]
    note: str = RoutineNote("The server cannot read Remit's home (hide_home in its file).")
    if not _can_mount(home):
        parents = hide_home.parents_of(str(home))
        if needed := _needed_parent(parents, [*command[1:], *values], directory):
            return {}, [f"{exposed}: hiding it here would keep the server from creating files in {needed}."]
        note += f" It also cannot create files directly in {parents[0]} or the folders above that."
    try:
        start(launcher=hide_home.launcher(str(home)))
    except Unprepared:
        return {}, [f"{exposed}: it did not start with the home hidden. It may use a file there, or need privileges."]
    return {"hide_home": True}, [note]


def _can_mount(home: Path) -> bool:
    command = hide_home.launcher(str(home), "can-mount")
    return subprocess.run(command, stdin=subprocess.DEVNULL, check=False).returncode == 0  # noqa: S603 (our own script)


def _needed_parent(parents: Sequence[str], texts: Iterable[str], directory: Path) -> str | None:
    """Return a parent of the home in which the server runs, or in which it is given a data file or a new folder."""
    if os.path.realpath(directory) in parents:
        return str(directory)
    for text in texts:
        for named in (text.rpartition("=")[2], *re.findall(r"(?<![\w.:/-])~?/[^\s:'\",;]+|(?<=://)/[^\s?]+", text)):
            path = Path(os.path.realpath(os.path.expanduser(named)))
            if not named.startswith(("/", "~/")) or path.suffix in PROGRAM_SUFFIXES:
                continue
            folder = next(each for each in (path, *path.parents) if os.path.isdir(each))
            if str(folder) in parents and os.access(folder, os.W_OK) and (folder != folder.parent or path == folder):
                return str(folder)
    return None
