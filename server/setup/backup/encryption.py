"""Encrypts and decrypts backups in the age format, so that the `age` program opens them too.

That program also does the work where pyrage is missing. pyrage has no wheel for musl, so Remit cannot depend on it.
"""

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
from server.setup.backup import age_program

IDENTITY_BYTES_MAX: Final = 65_536
_HEADER: Final = b"age-encryption.org/"
_PRIVATE_KEY: Final = re.compile(r"^AGE-SECRET-KEY-\w+|^-----BEGIN .+?^-----END [^\n]+", re.MULTILINE | re.DOTALL)
_NO_MATCH: Final = re.compile("No matching keys|no identity matched")
_BAD_KEY: Final = re.compile(r"reading \"/dev/fd/|passphrase")
_INSTALL_ADVICE: Final = "Install the `age` program, as with `apt install age`, `apk add age` or `brew install age`."


def require_available() -> None:
    """Raise CommandFailed unless this installation can encrypt and decrypt."""
    _pyrage()


def new_key() -> tuple[str, str]:
    """Return a new private key and its public key. Raises CommandFailed."""
    if (pyrage := _pyrage()) is None:
        return age_program.new_key()
    identity = pyrage.x25519.Identity.generate()
    return str(identity), str(identity.to_public())


def encrypt(source: BinaryIO, target: BinaryIO, recipients: Sequence[str]) -> None:
    """Encrypt a file to keys that the configuration has accepted. Raises CommandFailed, and the target's errors."""
    if (pyrage := _pyrage()) is not None:
        with _Output(target) as output:
            pyrage.encrypt_io(source, output, [parse_recipient(key) for key in recipients])
        return
    try:
        age_program.encrypt(source, target, recipients)
    except age_program.AgeError as error:
        problem = f"The backup could not be encrypted: {' '.join(str(error).splitlines()[:1])}"
        raise CommandFailed("encryption_unavailable", problem, "Check `recipients` under [backup].") from None


def is_encrypted(source: BufferedReader) -> bool:
    """Whether the file is in the age format, whatever its name."""
    return source.peek(len(_HEADER)).startswith(_HEADER)


def decrypt(source: BufferedReader, target: BinaryIO, identity_file: Path | None, scratch: Path) -> None:
    """Decrypt a backup. After an error, the target may have a part of it. Raises CommandFailed, OSError."""
    file = source.name
    if identity_file is None:
        fix = "Add --identity FILE, with its recovery key or the private key of another recipient."
        raise CommandFailed("identity_needed", f"{file} is encrypted.", fix, ExitCode.USAGE)
    pyrage = _pyrage()
    keys = _private_keys(identity_file)
    if pyrage is None:
        try:
            age_program.decrypt(source, target, keys, scratch)
        except age_program.AgeError as error:
            if _BAD_KEY.search(str(error)):
                raise _unusable(identity_file) from None
            raise _not_decrypted(error, file, identity_file) from None
        return
    identities = _identities(pyrage, keys)
    if not identities:
        raise _unusable(identity_file)
    with _Output(target) as output:
        try:
            pyrage.decrypt_io(source, output, identities)
        except (pyrage.DecryptError, OSError) as error:
            raise _not_decrypted(error, file, identity_file) from None


def _not_decrypted(error: Exception, file: str, identity_file: Path) -> CommandFailed:
    if _NO_MATCH.search(str(error)):
        fix = "Use the private key of a recipient that [backup] listed when the backup was made."
        return CommandFailed("wrong_identity", f"No key in {identity_file} opens {file}.", fix)
    message = f"{file} is not an intact Remit backup: it is incomplete or was altered."
    return CommandFailed("backup_damaged", message, "Use another file that `remit backup` wrote.")


def _private_keys(file: Path) -> list[str]:
    with file.open("rb") as stream:  # it may be a pipe from a password manager
        raw = stream.read(IDENTITY_BYTES_MAX)
    lines = raw.decode(json.detect_encoding(raw), errors="replace").splitlines()
    if keys := _PRIVATE_KEY.findall("\n".join(filter(None, map(str.strip, lines)))):
        return keys
    raise _unusable(file)


def _identities(pyrage: Any, keys: Sequence[str]) -> list[Any]:
    identities = []
    for key in keys:
        with suppress(pyrage.IdentityError):  # another key in the file may be the right one
            if key.startswith("AGE"):
                identities.append(pyrage.x25519.Identity.from_str(key))
            else:
                identities.append(pyrage.ssh.Identity.from_buffer(f"{key}\n".encode()))
    return identities


def _unusable(file: Path) -> CommandFailed:
    problem = f"{file} is neither an age identity nor an SSH private key without a passphrase."
    fix = "Name the private key. If it has a passphrase, open the backup with `age --decrypt` and restore that."
    return CommandFailed(ErrorCode.USAGE, problem, fix, ExitCode.USAGE)


def _pyrage() -> Any:
    """Return the package, or None if the program must do the work."""
    try:
        import pyrage
    except ImportError:
        if age_program.is_installed():
            return None
        problem = "Encrypted backups need the `age` program or the package pyrage, and neither is installed."
        raise CommandFailed("encryption_unavailable", problem, _INSTALL_ADVICE) from None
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
