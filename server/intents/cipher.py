"""Encrypts saved values with AES-GCM, under a key derived from the one that an installation's workers share."""

import base64
import hmac
import logging
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from capabilities.errors import KeyFileError
from capabilities.keyfile import read_private_file
from execution.core.calls.undo import KEY_UNAVAILABLE
from execution.core.outcomes import FailureClass, Unprepared
from server.intents.sharing import KEY_FILE, ensure_key, read_key
from server.machine import new_nonce

_LOG: Final = logging.getLogger("remit.intents")
_PURPOSE: Final = b"remit saved values 1"
_NONCE_BYTES: Final = 12
_CANNOT_ENCRYPT: Final = (
    "The current value has a secret, and the worker cannot encrypt its copy for the undo. "
    f"{KEY_FILE} must hold a key, belong to the worker's user and have mode 0600."
)
_CANNOT_DECRYPT: Final = (
    "The saved value is encrypted with a key that the worker does not have. An operator must copy "
    f"{KEY_FILE} from another worker or a backup to {KEY_FILE}.old, with mode 0600."
)


def former_key_files(home: Path) -> list[Path]:
    """Return the keys that only decrypt. Each has the name of the current key's file, with any suffix."""
    return sorted(home.glob(f"{KEY_FILE}.*"))


@dataclass(frozen=True)
class HomeCipher:
    """Implements `JournalCipher`. It reads the keys each time, so a change of them needs no restart."""

    home: Path

    def encrypt(self, text: str, command_id: str) -> str:
        with suppress(OSError):  # a read-only home without a key is reported below
            ensure_key(self.home)
        key = read_key(self.home)
        if key is None:
            _LOG.warning("%s: %s", command_id, _CANNOT_ENCRYPT)
            raise Unprepared(FailureClass.BUSINESS, KEY_UNAVAILABLE, message=_CANNOT_ENCRYPT)
        nonce = new_nonce(_NONCE_BYTES)
        ciphertext = _cipher(key).encrypt(nonce, text.encode(), command_id.encode())
        return base64.b64encode(nonce + ciphertext).decode()

    def decrypt(self, ciphertext: str, command_id: str) -> str:
        for key in self._keys():
            with suppress(InvalidTag, ValueError):
                data = base64.b64decode(ciphertext)
                return _cipher(key).decrypt(data[:_NONCE_BYTES], data[_NONCE_BYTES:], command_id.encode()).decode()
        _LOG.warning("%s: %s", command_id, _CANNOT_DECRYPT)
        raise Unprepared(FailureClass.TRANSIENT, KEY_UNAVAILABLE, message=_CANNOT_DECRYPT)

    def _keys(self) -> Iterator[bytes]:
        for file in (self.home / KEY_FILE, *former_key_files(self.home)):
            with suppress(KeyFileError):
                yield read_private_file(file).strip()


def _cipher(key: bytes) -> AESGCM:
    return AESGCM(hmac.digest(key, _PURPOSE, "sha256"))
