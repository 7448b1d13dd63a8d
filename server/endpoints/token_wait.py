"""Bridges the seconds after a computer wakes up, in which its token has expired and is about to be replaced."""

import asyncio
import shutil
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from mcp_types import CallToolResult

from _remit.error_codes import ErrorCode
from capabilities.errors import CredentialError, KeyFileError
from capabilities.keyfile import read_token_file
from server.gateway.errors import GatewayRefused, standard_refusal

RENEWAL_S_MAX: Final = 10.0
"""How long a call waits for `remit up` to replace a token."""
_POLL_S: Final = 0.1
_FREE_BYTES_MIN: Final = 2**20
_DISK_FULL: Final = (
    "The disk that holds Remit's token is full, so the token could not be renewed. Nothing was done. "
    "Ask the user to free some space, then retry."
)


class TokenWait:
    """Waits once for each token, so that calls fail quickly if nothing renews it."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._not_replaced: str | None = None

    async def call[Result](self, send: Callable[[], Awaitable[Result]]) -> Result:
        """Make a call, and again if its token had expired and was then replaced. Raises GatewayRefused."""
        token = self.current()
        result = await send()
        if not _is_refused_as_expired(result):
            return result
        if self._is_disk_full() and self.current() == token:
            raise GatewayRefused(standard_refusal(ErrorCode.UNAVAILABLE, fix=_DISK_FULL))
        return await send() if await self.is_replaced(token) else result

    def current(self) -> str:
        """Return the file's token, or an empty string if it cannot be read."""
        try:
            return read_token_file(self._file)
        except KeyFileError, CredentialError:
            return ""

    async def is_replaced(self, token: str) -> bool:
        """Return whether the file gets another token in time."""
        with suppress(TimeoutError):
            async with asyncio.timeout(0 if token == self._not_replaced else RENEWAL_S_MAX):
                while self.current() == token:  # noqa: ASYNC110  # another process writes the file
                    await asyncio.sleep(_POLL_S)
                return True
        self._not_replaced = token
        return False

    def _is_disk_full(self) -> bool:
        try:
            return shutil.disk_usage(self._file.parent).free < _FREE_BYTES_MIN
        except OSError:
            return False


def _is_refused_as_expired(result: object) -> bool:
    if not (isinstance(result, CallToolResult) and result.is_error and isinstance(result.structured_content, dict)):
        return False
    return result.structured_content.get("code") == ErrorCode.EXPIRED and "fix" in result.structured_content
