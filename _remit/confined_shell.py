"""Runs a command of an agent's shell on Linux, so that it cannot read Remit's homes or write their SQLite files.

A copy of this file and of `hide_home.py` stays beside the client's settings, and any Python 3.8 or newer runs it before
every command. It therefore imports only a little of the standard library, and nothing else of Remit.

The launcher's folder has a file in `homes` for each home, with its path and those of its databases, separated by NUL.
The files after an empty entry are hidden too.
"""

from __future__ import annotations

import os
import sys

from _remit import hide_home

HOMES_FOLDER = "homes"
_MS_RDONLY, _MS_REMOUNT, _MS_BIND = 1, 0x20, 0x1000
_MS_NODEV = 4
_LOCKED_FLAGS = 2 | 4 | 8
"""nosuid, nodev and noexec, which a user namespace may not drop. statvfs and mount use the same bits."""
_SSH_FILES_MAX = 200


def is_linux() -> bool:
    """Whether this is the system for which the launcher is made."""
    return sys.platform == "linux"


def method_for(home: str) -> str:
    """Return `mount` or `rules`, as `hide_home.py` describes them, or an empty string if neither works."""
    if not is_linux():
        return ""
    if hide_home.can_mount(home):
        return "mount"
    return "rules" if hide_home.is_supported() else ""


def main(folder: str, *command: str) -> None:
    """Replace this process with the command. If a home cannot be hidden, the command does not run."""
    environment = hide_home.original_environment()
    try:
        homes, databases, hidden = _protected_paths(folder)
        if homes:
            _confine(homes, [folder, *databases], hidden, environment)
    except OSError as error:
        sys.exit(f"Remit cannot hide its home from this command: {error}. Ask the user to run `remit doctor`.")
    hide_home.execute(command, environment)


def _protected_paths(folder: str) -> tuple[list[str], list[str], list[str]]:
    """Leave out a home that was deleted, or that a sandbox around this process hides already."""
    homes: list[str] = []
    databases: list[str] = []
    hidden: list[str] = []
    for name in sorted(os.listdir(os.path.join(folder, HOMES_FOLDER))):
        with open(os.path.join(folder, HOMES_FOLDER, name), "rb") as file:
            protected, _, unreadable = os.fsdecode(file.read()).partition("\0\0")
        home, *files = protected.split("\0")
        if os.path.isdir(home) and os.access(home, os.R_OK) and _has_entries(home):
            homes.append(os.path.realpath(home))
            databases += filter(os.path.isfile, files)
            hidden += filter(os.path.isfile, unreadable.split("\0"))
    return homes, databases, hidden


def _has_entries(folder: str) -> bool:
    with os.scandir(folder) as entries:
        return any(entries)


def _confine(homes: list[str], read_only: list[str], hidden: list[str], environment: dict[str, str]) -> None:
    if set(homes) & {os.getcwd(), *hide_home.parents_of(os.getcwd())}:
        raise OSError("the current folder is in the home")
    method = method_for(homes[0])
    if method == "mount":
        _confine_with_mounts(homes, read_only, hidden, environment)
    elif method == "rules":
        for home in homes:
            hide_home.create_usual_folders(home, environment)
            hide_home.allow_only(hide_home.neighbors(home))
    else:
        raise OSError("this system allows neither user namespaces nor Landlock")


def _confine_with_mounts(
    homes: list[str], read_only: list[str], hidden: list[str], environment: dict[str, str]
) -> None:
    """Only root could undo the mounts, so only root needs Landlock, which would keep other sandboxes from starting."""
    is_root = os.geteuid() == 0
    ssh_files = {} if is_root else _ssh_files_of_root(environment.get("HOME", "/nonexistent"))
    hide_home.enter_mount_namespace()
    if ssh_files:
        _mount_own_copies(ssh_files, homes[0])
    for path in map(os.fsencode, read_only):
        flags = os.statvfs(path).f_flag & _LOCKED_FLAGS
        hide_home.call_libc("mount", path, path, None, _MS_BIND, None)
        hide_home.call_libc("mount", None, path, None, _MS_BIND | _MS_REMOUNT | _MS_RDONLY | flags, None)
    for path in map(os.fsencode, hidden):
        _hide_file(path)
    for home in filter(os.path.isdir, homes):  # one home may be inside another
        hide_home.call_libc("mount", b"tmpfs", os.fsencode(home), b"tmpfs", _MS_RDONLY, b"mode=500")
    if is_root and hide_home.is_supported():
        hide_home.allow_only(["/"])


def _hide_file(path: bytes) -> None:
    """Cover the file with a device that nobody may open. An empty file would look like an empty database."""
    flags = os.statvfs(os.devnull).f_flag & _LOCKED_FLAGS | _MS_NODEV
    try:
        hide_home.call_libc("mount", os.fsencode(os.devnull), path, None, _MS_BIND, None)
        hide_home.call_libc("mount", None, path, None, _MS_BIND | _MS_REMOUNT | _MS_RDONLY | flags, None)
    except OSError:
        if os.path.exists(path):  # SQLite deletes its logs at any time
            raise


def _ssh_files_of_root(user_folder: str) -> dict[str, bytes]:
    """Return the configuration files that ssh would refuse, because root's files get no owner in a user namespace."""
    system = "/etc/ssh"
    user = os.path.join(user_folder, ".ssh")
    waiting = [(os.path.join(user, "config"), user), (os.path.join(system, "ssh_config"), system)]
    seen: set[str] = set()
    found = {}
    while waiting and len(seen) < _SSH_FILES_MAX:
        path, base = waiting.pop()
        path = os.path.realpath(path)
        if path in seen or not (os.path.isfile(path) and os.access(path, os.R_OK)):
            continue
        seen.add(path)
        with open(path, "rb") as file:
            content = file.read()
        status = os.stat(path)
        if status.st_uid == 0 and not status.st_mode & 0o022:
            found[path] = content
        waiting += [(each, base) for each in _included_files(os.fsdecode(content), base, user_folder)]
    return found


def _included_files(text: str, base: str, user_folder: str) -> list[str]:
    files = []
    for line in text.splitlines():
        keyword, *patterns = line.replace("=", " ", 1).split() or [""]
        for pattern in patterns if keyword.lower() == "include" else ():
            path = pattern.strip("\"'")
            files += _matching_files(user_folder + path[1:] if path.startswith("~/") else os.path.join(base, path))
    return files


def _matching_files(pattern: str) -> list[str]:
    """Most systems include one folder that is empty, and importing `glob` would slow down each command."""
    folder = os.path.dirname(pattern)
    if os.path.isdir(folder) and os.access(folder, os.R_OK) and not _has_entries(folder):
        return []
    import glob

    return glob.glob(pattern)


def _mount_own_copies(files: dict[str, bytes], scratch: str) -> None:
    """Cover each file with a copy that belongs to the user. The copies are stored in a file system over `scratch`."""
    hide_home.call_libc("mount", b"tmpfs", os.fsencode(scratch), b"tmpfs", 0, b"mode=700")
    for number, (path, content) in enumerate(files.items()):
        copy = os.path.join(scratch, str(number))
        with open(copy, "wb") as file:
            file.write(content)
        os.chmod(copy, 0o444)
        hide_home.call_libc("mount", os.fsencode(copy), os.fsencode(path), None, _MS_BIND, None)
