"""Read access to the journal, and to what it holds only in encrypted form."""

from collections.abc import Awaitable, Callable
from typing import Any, Protocol


class JournalReader(Protocol):
    """Runs a function of a store connection on one snapshot."""

    def read[T](self, work: Callable[[Any], T], /) -> Awaitable[T]: ...


class JournalCipher(Protocol):
    """Encrypts a text for one command, with a key that is not in the journal. Both methods raise Unprepared."""

    def encrypt(self, text: str, command_id: str) -> str: ...
    def decrypt(self, ciphertext: str, command_id: str) -> str: ...
