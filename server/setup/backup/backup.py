"""Writes a running home to one file, and makes a home from such a file.

A backup is a gzipped tar file, which may be encrypted with age. Its first member lists the SHA-256 of every other, and
the home's symbolic links. It has no `remit.db.incarnation`, so Remit always recognizes a restored journal and freezes
writes. A PostgreSQL journal is in it as a SQLite file too.
"""

import errno
import hashlib
import io
import os
import shutil
import stat
import tarfile
import tempfile
import tomllib
import zlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, suppress
from functools import partial
from itertools import count
from pathlib import Path, PurePosixPath
from typing import Any, BinaryIO, Final, Literal

from pydantic import BaseModel

from _remit import files as _files
from _remit import platform
from _remit.error_codes import ErrorCode
from capabilities.keyfile import PRIVATE_MODE, is_mounted_secret, sync_to_disk
from execution.store.drivers import high_water
from execution.store.maintenance import erased, snapshot
from execution.text.timestamps import format_timestamp
from server.configuration.home_role import exported_role
from server.configuration.loader import (
    CONFIG_NAME,
    DATABASE_NAME,
    JOURNAL_COPY_MARKER,
    POSTGRESQL_MARKER,
    Config,
    database_from_environment,
)
from server.exits import CommandFailed, ExitCode
from server.intents.loading import SERVER_BYTES_MAX
from server.jobs.backups.status import backup_suffix
from server.jobs.journal.archive import archive_folder
from server.machine import SystemClock
from server.runtime.connections.journal import check_loaded, is_using_postgresql, mark_postgresql
from server.setup.backup import encryption, kept_journal, recovery_key, workspace
from server.setup.backup.export_home import _file_settings
from server.setup.backup.restore_folder import remove_abandoned, restore_folder

MANIFEST_NAME: Final = "remit-backup.json"
MANIFEST_BYTES_MAX: Final = 64 * 1024 * 1024
_PREFIX: Final = "home/"
_INCARNATION: Final = f"{DATABASE_NAME}.incarnation"
_LEFT_OUT: Final = (
    workspace.FOLDER,
    workspace.SPARE_FOLDER,
    JOURNAL_COPY_MARKER,
    high_water.FILE_NAME,
    high_water.LOCK_NAME,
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


def back_up(
    config: Config, destination: Path, check: Check, *, encrypt: bool = True, allow_unencrypted: bool = False
) -> tuple[Path, Manifest]:
    """Write a backup to a new file, or into an existing folder. The file gets its name once it has been checked.

    It is encrypted if the home has recipients. Only a copy that goes straight into another home turns that off.
    Without recipients, it leaves a new home only if that is allowed.
    """
    _check_complete(config)
    recipients = config.settings.backup.recipients if encrypt else ()
    if recipients:
        encryption.require_available()
    home, now = config.home.resolve(), format_timestamp(SystemClock().now_ms())
    if destination.is_dir():
        suffix = backup_suffix(config) if encrypt else ".tar.gz"
        destination = _unused_path(destination / f"remit-backup-{now.replace(':', '')}", suffix)
    target = destination.parent.resolve(strict=True) / destination.name
    _check_unused(target)
    if target.is_relative_to(home) and not target.is_relative_to(home / workspace.FOLDER):
        raise CommandFailed(ErrorCode.USAGE, f"{target} is inside the home.", "Name a file or folder outside it.")
    if encrypt and not allow_unencrypted and recovery_key.needs_key(config, target.parent):
        raise recovery_key.key_needed()
    remove_abandoned(home.parent)
    content_bytes = _content_bytes(config)
    with workspace.open_workspace(home, target.parent, content_bytes, is_encrypted=bool(recipients)) as scratch:
        copy, packed, unpacked = (scratch / name for name in ("copy", "packed", "unpacked"))
        manifest = _copy_home(config, copy, now)
        with workspace.new_file(home, packed) as file:
            _pack(copy, manifest, file)
        shutil.rmtree(copy)
        with packed.open("rb") as file:
            _unpack(file, unpacked, shown_as=packed)
        check(unpacked)
        shutil.rmtree(unpacked)
        _deliver(home, packed, target, recipients)
    sync_to_disk(target.parent)
    return target, manifest


def _check_complete(config: Config) -> None:
    check_loaded(config)
    if role := exported_role(config.home):
        problem = f"This is the exported home of a {role}, which lacks most keys and secrets."
        raise CommandFailed(ErrorCode.USAGE, problem, "Back up the home that it was exported from.", ExitCode.USAGE)


def _check_unused(target: Path) -> None:
    if os.path.lexists(target):
        raise CommandFailed("exists", f"{target} already exists.", "Choose a new file, or name a folder.")


def _content_bytes(config: Config) -> int:
    """Return about how large the copy of the home will be."""
    home = config.home.resolve()
    total = 0
    for path in (*_entries(home, home), home / f"{DATABASE_NAME}-wal"):
        with suppress(FileNotFoundError):
            total += path.lstat().st_size
    if config.uses_postgresql:
        from execution.store.maintenance.postgresql_copy import journal_bytes

        return total + journal_bytes(str(config.journal))
    if config.database.is_symlink():
        total += config.database.stat().st_size
    return total


def _deliver(home: Path, packed: Path, target: Path, recipients: Sequence[str]) -> None:
    """Write the destination once and in order, which is all that a mounted bucket can do."""
    _check_unused(target)  # another backup may have taken the name meanwhile
    if not recipients:
        try:
            packed.rename(target)
        except OSError as error:
            if error.errno != errno.EXDEV:
                raise OSError(error.errno, error.strerror, str(target)) from None
        else:
            return
    unfinished = target.with_name(f"{packed.parent.name}.partial")
    try:
        with packed.open("rb") as source, workspace.new_file(home, unfinished) as file:
            if recipients:
                encryption.encrypt(source, file, recipients)
            else:
                shutil.copyfileobj(source, file)
        unfinished.rename(target)
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(target)) from None
    finally:
        with suppress(OSError):
            unfinished.unlink()


def restore(
    backup: Path,
    home: Path,
    check: Check,
    *,
    replace: bool,
    prepare: Prepare | None = None,
    identity: Path | None = None,
    home_only: bool = False,
) -> tuple[Manifest, Path | None]:
    """Make a home from a backup. Also returns where the previous home was moved. A failure changes nothing.

    `identity` is the private key for an encrypted backup, by default the home's copy of its recovery key. With
    `home_only`, the journal that has survived is kept.
    """
    home = home.resolve()
    occupied = home.exists() and any(home.iterdir())
    if occupied:
        _check_replaceable(home, replace=replace)
    home.parent.mkdir(parents=True, exist_ok=True)
    if identity is None and (home / recovery_key.KEY_FILE).is_file():
        identity = home / recovery_key.KEY_FILE
    with restore_folder(home.parent) as scratch:
        manifest = _open_backup(backup, copy := scratch / "home", identity)
        check(copy)
        if occupied:
            _check_stopped(home)
        replaced = home if occupied and _is_same_installation(home, manifest) else None
        is_postgresql = (copy / JOURNAL_COPY_MARKER).exists() or database_from_environment() is not None
        if home_only and not is_postgresql:
            _keep_sqlite_journal(home, copy, is_same_installation=replaced is not None)
        if prepare is not None:
            prepare(copy, replaced)
        if replaced is not None:
            _keep_later_records(home, copy)
            if home_only:
                kept_journal.keep_archives(home, copy)
        if is_postgresql:
            (kept_journal.use_postgresql_journal if home_only else kept_journal.mark_journal_copy)(copy)
        previous = _put_in_place(copy, home, occupied=occupied)
    sync_to_disk(home.parent)
    return manifest, previous


def _check_replaceable(home: Path, *, replace: bool) -> None:
    if not any((home / name).exists() for name in (CONFIG_NAME, DATABASE_NAME, POSTGRESQL_MARKER)):
        raise CommandFailed("home_exists", f"{home} is not empty, and is not a home.", "Name a new folder with --home.")
    if not replace:
        fix = "Name a new folder with --home, or add --replace to move this home aside."
        raise CommandFailed("home_exists", f"{home} already exists.", fix)


def _open_backup(backup: Path, copy: Path, identity: Path | None) -> Manifest:
    with backup.open("rb") as source:  # a pipe can be opened only once
        if not encryption.is_encrypted(source):
            return _unpack(source, copy, shown_as=backup)
        with tempfile.TemporaryFile(dir=copy.parent) as packed:
            encryption.decrypt(source, packed, identity, copy.parent)
            packed.seek(0)
            return _unpack(packed, copy, shown_as=backup)


def _keep_sqlite_journal(home: Path, copy: Path, *, is_same_installation: bool) -> None:
    kept_journal.use_sqlite_journal(home, copy)
    if not is_same_installation or not kept_journal.is_own_journal(copy):
        problem = f"The journal in {home} belongs to another installation than the backup."
        raise CommandFailed(ErrorCode.USAGE, problem, "Use a backup of this home.", ExitCode.USAGE)


def _put_in_place(copy: Path, home: Path, *, occupied: bool) -> Path | None:
    previous = home.rename(_unused_path(home.with_name(f"{home.name}.before-restore"))) if occupied else None
    try:
        copy.rename(home)
    except OSError:
        if previous:
            previous.rename(home)
        raise
    return previous


def _check_stopped(home: Path) -> None:
    if snapshot.is_open_elsewhere(home / DATABASE_NAME) or is_using_postgresql(home):
        fix = "Stop `remit up` and every other Remit process of this home, then run this command again."
        raise CommandFailed("already_running", f"Remit is running in {home}.", fix)


def _is_same_installation(home: Path, manifest: Manifest) -> bool:
    settings = home / CONFIG_NAME
    return not settings.exists() or manifest.installation.encode() in settings.read_bytes().replace(b"\0", b"")


def _keep_later_records(home: Path, copy: Path) -> None:
    """Keep what the newer home knows: what was erased, that the backup lacks its latest events, and recovery keys."""
    names = (erased.FILE_NAME, _INCARNATION, high_water.FILE_NAME, recovery_key.KEY_FILE)
    for name in (name for name in names if (home / name).exists()):
        (copy / name).parent.mkdir(mode=0o700, exist_ok=True)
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
        _copy_journal(config, copy)
        folders, links = [], {}
        for path in _entries(home, home):
            name = path.relative_to(home)
            with suppress(FileNotFoundError):  # a temporary file that has been renamed since
                if path == home / DATABASE_NAME:  # copied above, even if it is a link
                    continue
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


def _copy_journal(config: Config, copy: Path) -> None:
    if not config.uses_postgresql:
        snapshot.copy_database(Path(config.journal), copy / DATABASE_NAME)
        return
    from execution.store.maintenance.postgresql_copy import copy_journal

    copy_journal(str(config.journal), copy / DATABASE_NAME, partial(workspace.check_room, config.home, copy))
    # The markers are in the file, so that a home which was unpacked by hand is as safe as a restored one.
    mark_postgresql(copy)
    kept_journal.mark_journal_copy(copy)


def _entries(folder: Path, home: Path) -> Iterator[Path]:
    for path in sorted(folder.iterdir()):
        is_side_file = path.name.endswith(snapshot.SIDE_SUFFIXES) and Path(str(path).rpartition("-")[0]).is_file()
        is_left_out = folder == home and (path.name in _LEFT_OUT or path.name.startswith(f".{_INCARNATION}."))
        if not (is_side_file or is_left_out or path.name == "__pycache__"):
            yield path
            if path.is_dir() and not path.is_symlink():
                yield from _entries(path, home)


def _copy_file(source: Path, target: Path) -> None:
    target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    if snapshot.is_database(source):
        snapshot.copy_database(source, target)
    else:
        shutil.copy(source, target)
        if is_mounted_secret(source.stat()):  # a restored file is Remit's own, so its group may not read it
            target.chmod(target.stat().st_mode & stat.S_IRWXU)


def named_paths(config: Config) -> list[Path]:
    """Return the files and folders that remit.toml names."""
    settings = config.settings
    named = [*_file_settings(settings.model_dump()), settings.gateway.jwks, settings.checkpoints.file]
    named += [section.file for section in settings.intent.values()]
    return [*map(config.path, filter(None, named)), archive_folder(config)]


def databases_left_out(config: Config) -> list[str]:
    """Return the sections whose tables Remit writes, and that are not in a SQLite file of the home."""
    settings = config.settings
    sections: dict[str, Any] = {f"service.{name}": section for name, section in settings.service.items()}
    if settings.publications is not None:
        sections["publications"] = settings.publications
    if settings.monitoring is not None and settings.monitoring.kind == "sql":
        sections["monitoring"] = settings.monitoring
    left_out = []
    for name, section in sections.items():
        scheme, _, file = (section.url or "").replace("{home}", str(config.home)).partition(":///")
        if not (scheme.startswith("sqlite") and Path(file).resolve().is_relative_to(config.home.resolve())):
            left_out.append(name)
    return sorted(left_out)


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


def _pack(copy: Path, manifest: Manifest, packed: BinaryIO) -> None:
    listing, head = manifest.model_dump_json(indent=2).encode(), tarfile.TarInfo(MANIFEST_NAME)
    head.size, head.mode = len(listing), PRIVATE_MODE
    with tarfile.open(fileobj=packed, mode="w:gz", compresslevel=3) as archive:
        archive.addfile(head, io.BytesIO(listing))
        for name in sorted(manifest.files):
            archive.add(copy / name, _PREFIX + name)


def _unpack(packed: BinaryIO, home: Path, *, shown_as: Path) -> Manifest:
    """Write only what the manifest lists, and the links last, so that nothing is written outside `home`."""
    try:
        with tarfile.open(fileobj=packed, mode="r|*") as archive:
            return _extract(archive, home)
    except (tarfile.TarError, zlib.error, EOFError, ValueError) as error:
        cause = str(error) if type(error) is ValueError else "it is incomplete or has another format"
        message = f"{shown_as} is not an intact Remit backup: {cause}."
        raise CommandFailed("backup_damaged", message, "Use another file that `remit backup` wrote.") from None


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
