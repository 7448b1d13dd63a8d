"""Encrypts and decrypts backups in the age format, so that the `age` program opens them too."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from contextlib import suppress
from io import BufferedReader
from pathlib import Path
from typing import Any, BinaryIO, Final

from _remit.error_codes import ErrorCode
from server.configuration.recipients import parse_recipient
from server.exits import CommandFailed, ExitCode

IDENTITY_BYTES_MAX: Final = 65_536
_HEADER: Final = b"age-encryption.org/"
_PRIVATE_KEY: Final = re.compile(r"^AGE-SECRET-KEY-\w+|^-----BEGIN .+?^-----END [^\n]+", re.MULTILINE | re.DOTALL)
_NO_MATCH: Final = "No matching keys"


def load_recipients(keys: Sequence[str]) -> list[Any]:
    """Return the recipients of keys that the configuration has accepted. Raises CommandFailed."""
    if keys:
        _pyrage()
    return [parse_recipient(key) for key in keys]


def encrypt(source: BinaryIO, target: BinaryIO, recipients: list[Any]) -> None:
    """Encrypt a stream. Raises the target's errors."""
    with _Output(target) as output:
        _pyrage().encrypt_io(source, output, recipients)


def is_encrypted(source: BufferedReader) -> bool:
    """Whether the file is in the age format, whatever its name."""
    return source.peek(len(_HEADER)).startswith(_HEADER)


def decrypt(source: BufferedReader, target: BinaryIO, identity_file: Path | None) -> None:
    """Decrypt a backup. After an error, the target may have a part of it. Raises CommandFailed, OSError."""
    file = source.name
    if identity_file is None:
        fix = "Add --identity FILE, with the private key of one of its recipients."
        raise CommandFailed("identity_needed", f"{file} is encrypted.", fix, ExitCode.USAGE)
    pyrage = _pyrage()
    identities = _load_identities(identity_file)
    with _Output(target) as output:
        try:
            pyrage.decrypt_io(source, output, identities)
        except (pyrage.DecryptError, OSError) as error:
            if _NO_MATCH in str(error):
                fix = "Use the private key of a recipient that [backup] listed when the backup was made."
                raise CommandFailed("wrong_identity", f"No key in {identity_file} opens {file}.", fix) from None
            message = f"{file} is not an intact Remit backup: it is incomplete or was altered."
            raise CommandFailed("backup_damaged", message, "Use another file that `remit backup` wrote.") from None


def _load_identities(file: Path) -> list[Any]:
    pyrage = _pyrage()
    with file.open("rb") as stream:  # it may be a pipe from a password manager
        raw = stream.read(IDENTITY_BYTES_MAX)
    lines = raw.decode(json.detect_encoding(raw), errors="replace").splitlines()
    identities = []
    for key in _PRIVATE_KEY.findall("\n".join(filter(None, map(str.strip, lines)))):
        with suppress(pyrage.IdentityError):  # another key in the file may be the right one
            if key.startswith("AGE"):
                identities.append(pyrage.x25519.Identity.from_str(key))
            else:
                identities.append(pyrage.ssh.Identity.from_buffer(f"{key}\n".encode()))
    if not identities:
        problem = f"{file} is neither an age identity nor an SSH private key without a passphrase."
        fix = "Name the private key. If it has a passphrase, open the backup with `age --decrypt` and restore that."
        raise CommandFailed(ErrorCode.USAGE, problem, fix, ExitCode.USAGE)
    return identities


def _pyrage() -> Any:
    try:
        import pyrage
    except ImportError:
        problem = "Encrypted backups need the package pyrage, which is not installed."
        fix = "Install Remit's `encryption` extra, as with `pipx install --force '.[encryption]'`."
        raise CommandFailed("encryption_unavailable", problem, fix) from None
    return pyrage


class _Output:
    """Raises a stream's own error at the end of the block. pyrage rewords it, or drops it if it was the last write."""

    def __init__(self, stream: BinaryIO) -> None:
        self._stream = stream
        self._error: BaseException | None = None

    def __enter__(self) -> _Output:
        return self

    def __exit__(self, *_: object) -> None:
        if self._error is not None:
            raise self._error from None

    def write(self, data: bytes) -> int:
        try:
            return self._stream.write(data)
        except BaseException as error:
            self._error = self._error or error
            raise

    def flush(self) -> None:
        """The stream's owner flushes it."""
