"""Writes a running SQLite home to one file, and makes a home from such a file.

A backup is a gzipped tar file. Its first member lists the SHA-256 of every other, and the home's symbolic links. It has
no `remit.db.incarnation`, so Remit always recognizes a restored journal and freezes writes.
"""

from __future__ import annotations

import hashlib
import io
import os
import shutil
import stat
import tarfile
import tempfile
import tomllib
import zlib
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from itertools import count
from pathlib import Path, PurePosixPath
from typing import Final, Literal

from pydantic import BaseModel

from _remit import files as _files
from _remit import platform
from _remit.error_codes import ErrorCode
from capabilities.keyfile import PRIVATE_MODE, sync_to_disk
from execution.store._maintenance import erased, snapshot
from execution.text.timestamps import format_timestamp
from server._backup.export_home import _file_settings
from server.configuration.loader import CONFIG_NAME, DATABASE_NAME, Config
from server.exits import CommandFailed
from server.intents.loading import SERVER_BYTES_MAX
from server.jobs.archive import archive_folder
from server.machine import SystemClock

MANIFEST_NAME: Final = "remit-backup.json"
MANIFEST_BYTES_MAX: Final = 64 * 1024 * 1024
_PREFIX: Final = "home/"
_INCARNATION: Final = f"{DATABASE_NAME}.incarnation"
_LEFT_OUT: Final = (
    "backups",
    _INCARNATION,
    f"{_INCARNATION}.new",
    "installed-clients",
    "seen-outcomes",
    "up.lock",
    "up.options",
    "up.servers",
    "up.restart",
    "up.state",
)
Check = Callable[[Path], None]
"""Checks the journal of a copied home. Raises CommandFailed."""
Prepare = Callable[[Path, Path | None], None]
"""Edits the unpacked backup, given the home of the same installation that it replaces, if any."""


class Manifest(BaseModel, frozen=True):
    """What a backup contains. `to_provide` lists the paths outside the home that its configuration names."""

    format: Literal[1] = 1
    installation: str
    created_at: str
    folders: list[str]
    files: dict[str, str]
    links: dict[str, str]
    to_provide: list[str]


def back_up(config: Config, destination: Path, check: Check) -> tuple[Path, Manifest]:
    """Write a backup to a new file, or into an existing folder. The file gets its name once it has been checked."""
    if config.uses_postgresql:
        fix = "Back up the database with pg_dump, and copy the home's files as usual."
        raise CommandFailed("sqlite_required", "The journal of this home is in PostgreSQL.", fix)
    home, now = config.home.resolve(), format_timestamp(SystemClock().now_ms())
    if destination.is_dir():
        destination = _unused_path(destination / f"remit-backup-{now.replace(':', '')}", ".tar.gz")
    target = destination.parent.resolve(strict=True) / destination.name
    if os.path.lexists(target):
        raise CommandFailed("exists", f"{target} already exists.", "Choose a new file, or name a folder.")
    if target.is_relative_to(home) and not target.is_relative_to(home / "backups"):
        raise CommandFailed(ErrorCode.USAGE, f"{target} is inside the home.", "Name a file or folder outside it.")
    with tempfile.TemporaryDirectory(prefix=".remit-backup-", dir=target.parent) as scratch:
        copy, packed, unpacked = (Path(scratch, name) for name in ("copy", "packed", "unpacked"))
        manifest = _copy_home(config, copy, now)
        _pack(copy, manifest, packed)
        shutil.rmtree(copy)
        _unpack(packed, unpacked)
        check(unpacked)
        packed.rename(target)
    sync_to_disk(target.parent)
    return target, manifest


def restore(
    backup: Path, home: Path, check: Check, *, replace: bool, prepare: Prepare | None = None
) -> tuple[Manifest, Path | None]:
    """Make a home from a backup. Also returns where the previous home was moved. A failure changes nothing."""
    home = home.resolve()
    occupied = home.exists() and any(home.iterdir())
    if occupied and not (home / CONFIG_NAME).exists() and not (home / DATABASE_NAME).exists():
        raise CommandFailed("home_exists", f"{home} is not empty, and is not a home.", "Name a new folder with --home.")
    if occupied and not replace:
        fix = "Name a new folder with --home, or add --replace to move this home aside."
        raise CommandFailed("home_exists", f"{home} already exists.", fix)
    home.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix=".remit-restore-", dir=home.parent) as scratch:
        manifest = _unpack(backup, copy := Path(scratch, "home"))
        check(copy)
        if occupied:
            _check_stopped(home)
        is_replaced = occupied and _is_same_installation(home, manifest)
        if prepare is not None:
            prepare(copy, home if is_replaced else None)
        if is_replaced:
            _keep_later_records(home, copy)
        previous = home.rename(_unused_path(home.with_name(f"{home.name}.before-restore"))) if occupied else None
        try:
            copy.rename(home)
        except OSError:
            if previous:
                previous.rename(home)
            raise
    sync_to_disk(home.parent)
    return manifest, previous


def _check_stopped(home: Path) -> None:
    if snapshot.is_open_elsewhere(home / DATABASE_NAME):
        fix = "Stop `remit up` and every other Remit process of this home, then run this command again."
        raise CommandFailed("already_running", f"Remit is running in {home}.", fix)


def _is_same_installation(home: Path, manifest: Manifest) -> bool:
    settings = home / CONFIG_NAME
    return not settings.exists() or manifest.installation.encode() in settings.read_bytes().replace(b"\0", b"")


def _keep_later_records(home: Path, copy: Path) -> None:
    """Keep what the newer home knows: which content was erased, and that the backup lacks its latest events."""
    for name in (name for name in (erased.FILE_NAME, _INCARNATION) if (home / name).exists()):
        (copy / name).touch(mode=PRIVATE_MODE)
        with (copy / name).open("ab") as file:
            file.write((home / name).read_bytes())


def _unused_path(stem: Path, suffix: str = "") -> Path:
    names = (Path(f"{stem}{f'-{number}' * (number > 1)}{suffix}") for number in count(1))
    return next(name for name in names if not os.path.lexists(name))


def _copy_home(config: Config, copy: Path, now: str) -> Manifest:
    """The order matters. Checkpoints must not be newer than the journal, and the files that it refers to not older."""
    home, checkpoints = config.home.resolve(), config.settings.checkpoints.file
    first = [config.path(checkpoints).resolve()] if checkpoints and config.path(checkpoints).is_file() else []
    with ExitStack() as stack:
        if archive_folder(config).is_dir():  # no command may move to an archive meanwhile
            stack.callback(os.close, lock := os.open(archive_folder(config), os.O_RDONLY))
            platform.lock_file(lock, wait=True)
        copy.mkdir(mode=0o700)
        for path in (path for path in first if path.is_relative_to(home)):
            _copy_file(path, copy / path.relative_to(home))
        snapshot.copy_database(config.database, copy / DATABASE_NAME)
        folders, links = [], {}
        for path in _entries(home, home):
            name = path.relative_to(home)
            with suppress(FileNotFoundError):  # a temporary file that has been renamed since
                if path.is_symlink():
                    links[name.as_posix()] = os.readlink(path)
                elif path.is_dir():
                    folders.append(name.as_posix())
                elif stat.S_ISREG(path.stat().st_mode) and not (copy / name).exists():
                    _copy_file(path, copy / name)
    return Manifest(
        installation=config.settings.installation.id,
        created_at=now,
        folders=folders,
        files={path.relative_to(copy).as_posix(): _digest(path) for path in copy.rglob("*") if path.is_file()},
        links=links,
        to_provide=_outside_paths(config, [home / name for name in links]),
    )


def _entries(folder: Path, home: Path) -> Iterator[Path]:
    for path in sorted(folder.iterdir()):
        is_side_file = path.name.endswith(snapshot.SIDE_SUFFIXES) and Path(str(path).rpartition("-")[0]).is_file()
        if not (is_side_file or path.name == "__pycache__" or (folder == home and path.name in _LEFT_OUT)):
            yield path
            if path.is_dir() and not path.is_symlink():
                yield from _entries(path, home)


def _copy_file(source: Path, target: Path) -> None:
    target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    if snapshot.is_database(source):
        snapshot.copy_database(source, target)
    else:
        shutil.copy(source, target)


def named_paths(config: Config) -> list[Path]:
    """Return the files and folders that remit.toml names."""
    settings = config.settings
    named = [*_file_settings(settings.model_dump()), settings.gateway.jwks, settings.checkpoints.file]
    named += [section.file for section in settings.intent.values()]
    return [*map(config.path, filter(None, named)), archive_folder(config)]


def _outside_paths(config: Config, links: list[Path]) -> list[str]:
    files = [config.path(section.file) for section in config.settings.intent.values() if section.file]
    paths = [*named_paths(config), *links]
    for file in (file for file in files if file.suffix == ".toml"):
        with suppress(OSError, ValueError, _files.FileError):  # a broken intent must not prevent a backup
            directory = tomllib.loads(_files.read_text(file, bytes_max=SERVER_BYTES_MAX)).get("directory", ".")
            paths.append(file.parent / str(directory))
    return sorted({str(path.resolve()) for path in paths if not path.resolve().is_relative_to(config.home.resolve())})


def _digest(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def _pack(copy: Path, manifest: Manifest, packed: Path) -> None:
    packed.touch(mode=PRIVATE_MODE)
    listing, head = manifest.model_dump_json(indent=2).encode(), tarfile.TarInfo(MANIFEST_NAME)
    head.size, head.mode = len(listing), PRIVATE_MODE
    with tarfile.open(packed, "w:gz", compresslevel=3) as archive:
        archive.addfile(head, io.BytesIO(listing))
        for name in sorted(manifest.files):
            archive.add(copy / name, _PREFIX + name)
    sync_to_disk(packed)


def _unpack(backup: Path, home: Path) -> Manifest:
    """Write only what the manifest lists, and the links last, so that nothing is written outside `home`."""
    with backup.open("rb") as packed:
        try:
            with tarfile.open(fileobj=packed, mode="r|*") as archive:
                manifest = _extract(archive, home)
        except (tarfile.TarError, zlib.error, EOFError, ValueError) as error:
            cause = str(error) if type(error) is ValueError else "it is incomplete or has another format"
            message = f"{backup} is not an intact Remit backup: {cause}."
            raise CommandFailed("backup_damaged", message, "Use another file that `remit backup` wrote.") from None
    return manifest


def _extract(archive: tarfile.TarFile, home: Path) -> Manifest:
    members = iter(archive)
    head = next(members, None)
    if head is None or head.name != MANIFEST_NAME or not head.isfile() or head.size > MANIFEST_BYTES_MAX:
        raise ValueError("it has no list of contents")
    manifest = Manifest.model_validate_json((archive.extractfile(head) or io.BytesIO()).read())
    for path in map(PurePosixPath, (*manifest.folders, *manifest.files, *manifest.links)):
        if path.is_absolute() or ".." in path.parts or any(str(parent) in manifest.links for parent in path.parents):
            raise ValueError(f"{path} is outside the home")
    for folder in (".", *sorted(manifest.folders)):
        (home / folder).mkdir(mode=0o700, parents=True, exist_ok=True)
    missing = dict(manifest.files)
    for member in members:
        if not member.isfile() or (name := member.name.removeprefix(_PREFIX)) not in missing:
            raise ValueError(f"{member.name} is not in its list of contents")
        with (home / name).open("xb") as file:
            os.fchmod(file.fileno(), member.mode & 0o755 | PRIVATE_MODE)
            shutil.copyfileobj(archive.extractfile(member) or io.BytesIO(), file)
        sync_to_disk(home / name)
        if _digest(home / name) != missing.pop(name):
            raise ValueError(f"{name} was altered")
    if missing:
        raise ValueError(f"{min(missing)} is missing")
    for name, target in manifest.links.items():
        (home / name).symlink_to(target)
    return manifest
