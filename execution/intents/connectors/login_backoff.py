"""Keeps a connector from repeating a refused login for every request."""

import asyncio
from typing import Final

from execution.intents.model import Unavailable

PAUSES_S: Final = (0.0, 2.0, 5.0, 15.0, 30.0, 60.0)
"""The pause after each consecutive failure. The first may be a race with a rotation, so it has none."""


class LoginBackoff:
    """Spaces the attempts of one login, since each can lock an account or open a browser. For async code.

    Keep it in the connector's client. Remit opens a new client when a secret changes, which is then tried at once.

    Example::

        backoff.raise_if_waiting()
        if not await sign_in():
            raise backoff.failed(remit.Unavailable(condition="login_refused", cause="The API key has expired."))
        backoff.succeeded()
    """

    def __init__(self) -> None:
        self._error: Unavailable | None = None
        self._failures = 0
        self._retry_at_s = 0.0

    def raise_if_waiting(self) -> None:
        """Raise the latest failure again, unless it is time for another attempt."""
        error = self._error
        if error is not None and self._now_s() < self._retry_at_s:
            raise Unavailable(condition=error.condition, cause=error.cause, fix=error.fix, message=error.message)

    def failed(self, error: Unavailable) -> Unavailable:
        """Start the next pause, of at most a minute, and return `error`."""
        self._error = error
        if self._now_s() >= self._retry_at_s:  # attempts that ran at the same time count once
            self._retry_at_s = self._now_s() + PAUSES_S[min(self._failures, len(PAUSES_S) - 1)]
            self._failures += 1
        return error

    def succeeded(self) -> None:
        """Forget the failures."""
        self._error = None
        self._failures = 0
        self._retry_at_s = 0.0

    def _now_s(self) -> float:
        return asyncio.get_running_loop().time()
