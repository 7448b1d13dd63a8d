"""Reads and writes the files that hold keys, tokens and secrets. Failures raise KeyFileError.

A private file must be a regular file that only this user can read, or a mounted secret: owned by root and shared at
most with a group. These checks use the open descriptor, so the file cannot be swapped between check and read. A
symbolic link is followed only if this user or root owns it; otherwise another user could redirect it to a different
secret. Windows has no such owners and modes, so they are not checked there.
"""

import os
import stat
import tempfile
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import BinaryIO, Final

from _remit import files, platform
from capabilities.errors import CredentialCode, CredentialError, KeyFileCode, KeyFileError

PRIVATE_FILE_BYTES_MAX: Final = 4096
PRIVATE_MODE: Final = 0o600
PUBLIC_MODE: Final = 0o644
_TOKEN_FILE_BYTES_MAX: Final = 8192
LINKS_MAX: Final = 40
SCRIPT_START: Final = b"#!"
_ROOT: Final = 0
_MOUNTED_MODE: Final = 0o550
_GROUP_OR_OTHERS: Final = 0o077
_WRITABLE_BY_OTHERS: Final = 0o022


def read_private_file(path: Path, *, bytes_max: int = PRIVATE_FILE_BYTES_MAX) -> bytes:
    """Read a file that only this user can open: a private key, or a token an agent's host holds."""
    return _read_checked_file(path, bytes_max, _check_private)


def read_public_file(path: Path, *, bytes_max: int) -> bytes:
    """Read a file that others may read but only its owner can write: a set of public keys."""
    with open_public_file(path) as file:
        return _read_up_to(file, path, bytes_max)


def open_public_file(path: Path) -> AbstractContextManager[BinaryIO]:
    """Open a file of any size, with the checks of `read_public_file`."""
    _check_folder(path)
    _check_folder(follow_links(path))
    return _open_checked_file(path, _check_public)


def key_text(raw: bytes, path: Path, code: KeyFileCode = KeyFileCode.MALFORMED_KEY) -> bytes:
    """Return a key file's content as trimmed UTF-8, however an editor saved it. Raise `code` if it is not text."""
    try:
        return files.decode(raw, path).strip().encode()
    except files.FileError as error:
        raise KeyFileError(code, str(path), problem=error.problem) from None


def read_secret(path: Path, *, ascii_only: bool = False, bytes_max: int = PRIVATE_FILE_BYTES_MAX) -> str:
    """Return the single-line value in a private file. Also raises FileError, if the content is anything else."""
    text = files.decode(read_private_file(path, bytes_max=bytes_max), path)
    if text.startswith(SCRIPT_START.decode()) and "\n" in text.strip():
        fix = "To use it as a secret's script, save it as UTF-8 without a byte order mark, and run `chmod 700` on it."
        raise files.FileError(path, "looks like a script, but cannot be run", fix)
    return files.single_value(text, path, ascii_only=ascii_only)


def read_token_file(path: Path) -> str:
    """Return the token in a private file. Also raises CredentialError, with the FileError as its cause."""
    try:
        text = files.decode(_read_checked_file(path, _TOKEN_FILE_BYTES_MAX, _check_token), path)
        return files.single_value(text, path, ascii_only=True)
    except files.FileError as error:
        raise CredentialError(CredentialCode.MALFORMED_TOKEN) from error


def follow_links(path: Path) -> Path:
    """Return the file that `path` refers to, following only links that this user or root owns."""
    target = path
    for _ in range(LINKS_MAX):
        try:
            found = os.lstat(target)
            if not stat.S_ISLNK(found.st_mode):
                return target
            if platform.POSIX and found.st_uid not in (os.geteuid(), _ROOT):
                problem = "leads through a symbolic link that belongs to another user"
                raise KeyFileError(KeyFileCode.FOREIGN_OWNER, str(path), problem=problem)
            target = target.parent / os.readlink(target)
        except OSError as error:
            problem = "" if target == path else f"is a symbolic link to {target}: {error.strerror}"
            raise KeyFileError(KeyFileCode.UNREADABLE, str(path), problem=problem) from None
    raise KeyFileError(KeyFileCode.UNREADABLE, str(path), problem="is a loop of symbolic links")


def is_mounted_secret(found: os.stat_result) -> bool:
    """Return whether a file is read-only, owned by root and closed to others, as Kubernetes and systemd mount them."""
    return found.st_uid == _ROOT and not stat.S_IMODE(found.st_mode) & ~_MOUNTED_MODE


def is_script(path: Path) -> bool:
    """Return whether a secret's file is executable and begins with `#!`. An unreadable file is not a script."""
    try:
        found = os.stat(path)
        if not (platform.POSIX and stat.S_ISREG(found.st_mode) and found.st_mode & stat.S_IXUSR):
            return False
        with open(path, "rb") as file:
            return file.read(len(SCRIPT_START)) == SCRIPT_START
    except OSError, ValueError:
        return False


def checked_script(path: Path) -> Path:
    """Return the file to run for a secret. It must be private, and in a folder where nobody else can replace it."""
    target = follow_links(path)
    _check_folder(path)
    _check_folder(target)
    with _open_checked_file(path, _check_private):
        return target


def create_private_file(path: Path, content: bytes) -> None:
    """Write a new 0600 file; refuses to replace anything (code `exists`)."""
    try:
        descriptor = os.open(path, platform.CREATE_FLAGS, PRIVATE_MODE)
    except FileExistsError:
        raise KeyFileError(KeyFileCode.EXISTS, str(path)) from None
    except OSError:
        raise KeyFileError(KeyFileCode.UNREADABLE, str(path)) from None
    with _synced_file(descriptor, PRIVATE_MODE) as file:
        file.write(content)
    sync_to_disk(path.parent)


def replace_file(path: Path, content: bytes, *, mode: int) -> None:
    """Write `content` beside `path` and rename it over: a reader sees the old file or the new one, never a part.
    Devices, links and folders are not replaced (code `not_regular`)."""
    try:
        if os.path.lexists(path) and not stat.S_ISREG(os.lstat(path).st_mode):
            raise KeyFileError(KeyFileCode.NOT_REGULAR, str(path))
        with replacing(path, mode=mode) as file:
            file.write(content)
    except OSError:
        raise KeyFileError(KeyFileCode.UNREADABLE, str(path)) from None


@contextmanager
def replacing(path: Path, *, mode: int) -> Iterator[BinaryIO]:
    """Yield a new file that durably takes the place of `path` when the block ends. Raises OSError."""
    descriptor, temporary = tempfile.mkstemp(prefix=f".{path.name}.", dir=path.parent)
    try:
        with _synced_file(descriptor, mode) as file:
            yield file
        platform.retry_while_in_use(partial(os.replace, temporary, path))
    except BaseException:
        with suppress(OSError):
            os.unlink(temporary)
        raise
    sync_to_disk(path.parent)


def _read_checked_file(path: Path, bytes_max: int, check: Callable[[Path, os.stat_result], None]) -> bytes:
    with _open_checked_file(path, check) as file:
        return _read_up_to(file, path, bytes_max)


def _read_up_to(file: BinaryIO, path: Path, bytes_max: int) -> bytes:
    try:
        return files.read_stream(file, path, bytes_max=bytes_max)
    except files.FileTooLarge as error:
        raise KeyFileError(KeyFileCode.TOO_LARGE, str(path), problem=error.problem) from None


@contextmanager
def _open_checked_file(path: Path, check: Callable[[Path, os.stat_result], None]) -> Iterator[BinaryIO]:
    try:
        open_file = partial(os.open, follow_links(path), platform.READ_FLAGS | platform.NO_FOLLOW)
        descriptor = platform.retry_while_in_use(open_file)
    except OSError:
        raise KeyFileError(KeyFileCode.UNREADABLE, str(path)) from None
    try:
        found = os.fstat(descriptor)
        if not stat.S_ISREG(found.st_mode):
            raise KeyFileError(KeyFileCode.NOT_REGULAR, str(path))
        if platform.POSIX:
            check(path, found)
        with open(descriptor, "rb", closefd=False) as file:
            yield file
    finally:
        os.close(descriptor)


def _check_private(path: Path, found: os.stat_result) -> None:
    if is_mounted_secret(found):
        return
    if found.st_uid != os.geteuid():
        raise KeyFileError(KeyFileCode.FOREIGN_OWNER, str(path))
    if found.st_mode & _GROUP_OR_OTHERS:
        raise KeyFileError(KeyFileCode.OPEN_PERMISSIONS, str(path))


def _check_token(path: Path, found: os.stat_result) -> None:
    """An isolated service owns the token and its folder, and lets one other user in through an access control list."""
    if found.st_uid != os.geteuid() and not found.st_mode & _WRITABLE_BY_OTHERS:
        with suppress(OSError):
            folder = os.stat(follow_links(path).parent)
            if folder.st_uid == found.st_uid and not folder.st_mode & (stat.S_IRWXO | stat.S_IRGRP | stat.S_IWGRP):
                return
    _check_private(path, found)


def _check_public(path: Path, found: os.stat_result) -> None:
    if found.st_mode & _WRITABLE_BY_OTHERS:
        raise KeyFileError(KeyFileCode.OPEN_PERMISSIONS, str(path))


def _check_folder(path: Path) -> None:
    """Reject a world-writable directory without the sticky bit, in which anyone could replace the file."""
    try:
        mode = os.stat(path.parent).st_mode
    except OSError:
        raise KeyFileError(KeyFileCode.UNREADABLE, str(path)) from None
    if mode & stat.S_IWOTH and not mode & stat.S_ISVTX:
        raise KeyFileError(KeyFileCode.OPEN_PERMISSIONS, str(path), field="folder")


@contextmanager
def _synced_file(descriptor: int, mode: int) -> Iterator[BinaryIO]:
    with os.fdopen(descriptor, "wb") as file:
        if platform.POSIX:
            os.fchmod(descriptor, mode)  # the umask may have taken bits away, or mkstemp chosen others
        yield file
        file.flush()
        platform.full_sync(descriptor)


def sync_to_disk(path: Path) -> None:
    """Flush a file's content or a directory's entries to disk. A new file needs both."""
    if not platform.POSIX and path.is_dir():  # Windows cannot open one
        return
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        platform.full_sync(descriptor)
    finally:
        os.close(descriptor)
