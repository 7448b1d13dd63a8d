"""Runs a program on Linux so that it cannot read or change one folder: `hide_home.py METHOD FOLDER PROGRAM...`.

The method `mount` covers the folder with an empty file system in a private mount namespace. Landlock then keeps the
program from unmounting it, or from looking through another process's /proc/PID/root.

Many systems forbid such namespaces. The method `rules` uses Landlock alone, which can only allow. It allows everything
that exists beside the folder and beside each of its parents, so nothing can be created directly in those parents.
`auto` takes the first method that works.

This file runs as a script before every start of a server, so it imports only a little of the standard library.
"""

from __future__ import annotations

import ctypes
import os
import signal
import stat
import struct
import sys

_CREATE_RULESET, _ADD_RULE, _RESTRICT_SELF = 444, 445, 446  # landlock(7)
_PATH_BENEATH = 1
_ABI_MIN = 2
"""Linux 5.19. The first version forbids every move of a file to another folder."""
_WRITE_FILE, _READ_FILE, _TRUNCATE = 1 << 1, 1 << 2, 1 << 14
_CHANGE_FOLDER = sum(1 << bit for bit in range(4, 14))  # remove, create and move entries
_PR_SET_NO_NEW_PRIVS = 38
_CLONE_NEWNS, _CLONE_NEWUSER = 0x20000, 0x10000000
_MS_RDONLY, _MS_REC, _MS_SLAVE = 1, 0x4000, 0x80000
_PACKAGE_CACHES = (".npm", ".cache", ".config", ".local")
"""Where npx and uvx install a server."""


def is_supported() -> bool:
    """Whether this system has a recent enough Landlock."""
    return _landlock_version() >= _ABI_MIN


def launcher(folder: str, method: str = "auto") -> list[str]:
    """Return the words to put before a command."""
    return [sys.executable, "-I", "-S", os.path.abspath(__file__), method, folder]


def parents_of(folder: str) -> list[str]:
    """Return the folders in which the method `rules` forbids new entries."""
    folder = os.path.realpath(folder)
    return [] if folder == "/" else [os.path.dirname(folder), *parents_of(os.path.dirname(folder))]


def call_libc(function: str, *arguments: int | bytes | None) -> int:
    words = (ctypes.c_long(each) if isinstance(each, int) else each for each in arguments)
    result: int = getattr(ctypes.CDLL(None, use_errno=True), function)(*words)
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def _landlock_version() -> int:
    try:
        return call_libc("syscall", _CREATE_RULESET, None, 0, 1) if sys.platform.startswith("linux") else 0
    except OSError:
        return 0


def enter_mount_namespace() -> None:
    user, group = os.geteuid(), os.getegid()
    call_libc("unshare", _CLONE_NEWNS | (_CLONE_NEWUSER if user else 0))
    maps = {"setgroups": "deny", "uid_map": f"{user} {user} 1", "gid_map": f"{group} {group} 1"} if user else {}
    for name, line in maps.items():
        with open(f"/proc/self/{name}", "w", encoding="ascii") as file:
            file.write(line)
    call_libc("mount", None, b"/", None, _MS_REC | _MS_SLAVE, None)  # no other process may see the next mount


def _cover_with_mount(folder: str) -> None:
    enter_mount_namespace()
    if os.path.isdir(folder):
        call_libc("mount", b"tmpfs", os.fsencode(folder), b"tmpfs", _MS_RDONLY, b"mode=000")


def can_mount(folder: str) -> bool:
    """Try it in a child, because a process cannot leave a namespace in which it then may not mount."""
    if (child := os.fork()) == 0:
        try:
            _cover_with_mount(folder)
            os._exit(0)
        finally:
            os._exit(1)
    return os.waitpid(child, 0)[1] == 0


def allow_only(paths: list[str]) -> None:
    on_files = _WRITE_FILE | _READ_FILE | (_TRUNCATE if _landlock_version() >= 3 else 0)
    ruleset = call_libc("syscall", _CREATE_RULESET, struct.pack("=Q", on_files | _CHANGE_FOLDER), 8, 0)
    for path in paths:
        try:
            descriptor = os.open(path, getattr(os, "O_PATH", 0) | os.O_NOFOLLOW)
        except OSError:
            continue
        mode = os.fstat(descriptor).st_mode
        if not stat.S_ISLNK(mode):  # its target has its own rule, or is hidden
            rule = struct.pack("=Qi", on_files | (_CHANGE_FOLDER if stat.S_ISDIR(mode) else 0), descriptor)
            call_libc("syscall", _ADD_RULE, ruleset, _PATH_BENEATH, rule, 0)
        os.close(descriptor)
    call_libc("prctl", _PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    call_libc("syscall", _RESTRICT_SELF, ruleset, 0)
    os.close(ruleset)


def neighbors(folder: str) -> list[str]:
    parents = parents_of(folder)
    listable = (parent for parent in parents if os.access(parent, os.R_OK))
    paths = (os.path.join(parent, name) for parent in listable for name in os.listdir(parent))
    return [path for path in paths if path != folder and path not in parents]


def create_usual_folders(folder: str, environment: dict[str, str]) -> None:
    """Create what the program could not create later, and give it another folder for temporary files if needed."""
    parents, user_home = parents_of(folder), os.path.realpath(environment.get("HOME", "/nonexistent"))
    if user_home in parents and os.access(user_home, os.W_OK):
        for name in (name for name in _PACKAGE_CACHES if not os.path.lexists(os.path.join(user_home, name))):
            os.makedirs(os.path.join(user_home, name), mode=0o700, exist_ok=True)
    if os.path.realpath(environment.get("TMPDIR", "/tmp")) in parents:  # noqa: S108 (only compared)
        environment["TMPDIR"] = f"{folder}-servers/.tmp"
        os.makedirs(environment["TMPDIR"], mode=0o700, exist_ok=True)


def original_environment() -> dict[str, str]:
    """Python may have added LC_CTYPE to `os.environ`."""
    with open("/proc/self/environ", "rb") as file:
        pairs = (os.fsdecode(entry).partition("=") for entry in file.read().split(b"\0") if entry)
        return {name: value for name, _, value in pairs}


def _main(method: str, folder: str, *command: str) -> None:
    folder = os.path.realpath(folder)
    try:
        if not is_supported():
            raise OSError(0, "this needs Linux 5.19 or later with Landlock")
        if folder in (os.getcwd(), *parents_of(os.getcwd())):
            raise OSError(0, "the server runs in it")
        environment = original_environment()
        if environment.get("NODE_EXTRA_CA_CERTS", "").startswith(folder + "/") and "SSL_CERT_FILE" in environment:
            environment["NODE_EXTRA_CA_CERTS"] = environment["SSL_CERT_FILE"]  # a copy that is not hidden
        if method == "mount" or (method == "auto" and can_mount(folder)):
            _cover_with_mount(folder)
            allow_only(["/"])
        else:
            create_usual_folders(folder, environment)
            allow_only(neighbors(folder))
    except OSError as error:
        sys.exit(f"Remit cannot hide {folder} from this server: {error.strerror}. Remove hide_home from its file.")
    execute(command, environment)


def execute(command: tuple[str, ...], environment: dict[str, str]) -> None:
    """Replace this process with the command."""
    for number in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores them, and the program would inherit that
        signal.signal(number, signal.SIG_DFL)
    try:
        os.execvpe(command[0], command, environment)  # noqa: S606 (the operator's command)
    except OSError as error:
        sys.stderr.write(f"{command[0]}: {error.strerror}\n")
        sys.exit(127)


if __name__ == "__main__":
    if sys.argv[1] == "can-mount":
        sys.exit(0 if can_mount(sys.argv[2]) else 1)
    _main(*sys.argv[1:])
