"""A worker's clients for one intent: opened on first use, replaced when a secret changes, closed at shutdown."""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Any, Final, Protocol, Self

from execution.core.outcomes import Unprepared
from execution.intents.model import Secret, Unavailable, secret_fields
from execution.intents.user_code import UserCodeError, call_user_code, catch_user_errors

RETIRED_MAX: Final = 4
"""A replaced client stays open for this many rotations, so that its requests can finish."""
CLOSE_TIMEOUT_S: Final = 10.0

_Slot = tuple[str, int | str, str]


class Connectable(Protocol):
    """The part of an intent that identifies and opens its client."""

    @property
    def name(self) -> str: ...
    @property
    def version(self) -> int | str: ...
    @property
    def connect(self) -> Callable[[Any], object] | None: ...


class SecretPending(Unavailable):
    """A secret's first value is still being fetched. Async callers can `wait`, and then read it again."""

    def __init__(self, wait: Callable[[], Awaitable[None]]) -> None:
        super().__init__(cause="The script of one of its secrets is still running.")
        self.wait = wait


async def _secret_value(secret: Secret) -> str:
    try:
        return secret.get()
    except SecretPending as pending:
        await pending.wait()
    return secret.get()


class Clients:
    """The ports of a compiled intent, found in `Ports.intents`."""

    def __init__(self) -> None:
        self._opened = defaultdict[_Slot, list[object]](list)
        self._secrets: dict[_Slot, list[str]] = {}
        self._locks = defaultdict[_Slot, asyncio.Lock](asyncio.Lock)
        self._threads = True

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Close every client that was opened."""
        await asyncio.gather(*(self._close_client(client) for clients in self._opened.values() for client in clients))

    async def get(self, intent: Connectable, place: str, settings: Any, *, threads: bool) -> object:
        """Return the client for that version and place. Raises Unprepared or UserCodeError."""
        if intent.connect is None:
            return None
        slot, label = (intent.name, intent.version, place), f"connect of {intent.name}"
        self._threads = threads
        async with self._locks[slot]:
            with catch_user_errors(label):
                fields = secret_fields(None if settings is None else type(settings))
                present = [secret for name in fields if (secret := getattr(settings, name)) is not None]
                secrets = [await _secret_value(secret) for secret in present]
            opened = self._opened[slot]
            if self._secrets.get(slot) != secrets:
                opened.append(await call_user_code(label, partial(intent.connect, settings), threads=threads))
                self._secrets[slot] = secrets
            if len(opened) > RETIRED_MAX + 1:
                await self._close_client(opened.pop(0))
            return opened[-1]

    async def _close_client(self, client: object) -> None:
        if close := getattr(client, "aclose", None) or getattr(client, "close", None):
            with suppress(UserCodeError, Unprepared, TimeoutError):
                await asyncio.wait_for(
                    call_user_code("closing a client", close, threads=self._threads), CLOSE_TIMEOUT_S
                )
