"""Lets secrets be rotated without restarting a worker.

An adapter takes its secrets when it is constructed. `rotating_adapter` wraps it so that the secrets are reread before
each call and the adapter is rebuilt if they changed. The engine retries after an authentication failure, so a command
continues whether the file is replaced before or after the old secret is revoked.

A request that is already prepared stays with the adapter that prepared it, so nothing changes after a fence.
While a secret's script has no value yet, the adapter's attributes can be read, but its calls wait or are refused.
"""

import asyncio
import inspect
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Any, Final, cast

from execution.intents.clients import SecretPending
from execution.intents.model import Unavailable
from server.configuration.loader import ConfigError, ConfigSecret, SecretScriptError
from server.intents.scripted_secrets import as_unavailable
from server.observability.logs import hide_in_logs

SecretReader = Callable[[], ConfigSecret | None]
RETIRED_MAX: Final = 4
"""Replaced adapters stay open for this many rotations, so that their requests can finish."""
_REQUIRE_SECRETS: Final = "_require_secrets"

log = logging.getLogger("remit.server")


def rotating_adapter[A](build: Callable[[], A], *readers: SecretReader) -> A:
    """Return the adapter that `build` makes, rebuilt whenever one of the secrets changes. Raises ConfigError."""
    rotation = _AdapterRotation(build, readers)
    return cast(A, _Forwarder(rotation.current, rotation.require_secrets, aclose=rotation.aclose))


def sub_adapter(adapter: object, attribute: str) -> Any:
    """Return a sub-adapter of a rotating adapter, such as a site's media library, that follows its rotations."""
    require_secrets = vars(adapter).get(_REQUIRE_SECRETS, lambda: None)
    return _Forwarder(partial(getattr, adapter, attribute), require_secrets)


class _AdapterRotation[A]:
    def __init__(self, build: Callable[[], A], readers: tuple[SecretReader, ...]) -> None:
        self._build, self._readers = build, readers
        self._secrets: tuple[ConfigSecret, ...] | None = None
        with suppress(SecretScriptError):
            self._secrets = self._read_secrets()
            hide_in_logs(self._secrets)
        self._adapters = [build()]
        self._closing: set[asyncio.Task[None]] = set()
        self._problem = ""

    def current(self) -> A:
        """Keep the last working adapter while a file is missing or invalid, as it can be during replacement."""
        try:
            if (secrets := self._read_secrets()) != self._secrets:
                self._replace_adapter(secrets)
            hide_in_logs([each for each in secrets if each.is_from_script])  # only recent ones stay hidden
            self._problem = ""
        except ConfigError as error:
            if self._secrets is not None and str(error) != self._problem:
                log.warning("still using the previous secret: %s. %s", error, error.fix)
            self._problem = str(error)
        return self._adapters[-1]

    def require_secrets(self) -> None:
        """Raise Unavailable while the adapter has stand-ins for its secrets."""
        if self._secrets is not None:
            return
        try:
            self._replace_adapter(self._read_secrets())
        except SecretScriptError as error:
            raise as_unavailable(error) from None
        except ConfigError:
            raise Unavailable(condition="login_refused", cause="One of its secrets is not valid.") from None

    async def aclose(self) -> None:
        await asyncio.gather(*self._closing, *map(_close_adapter, self._adapters))

    def _read_secrets(self) -> tuple[ConfigSecret, ...]:
        return tuple(secret for read in self._readers if (secret := read()) is not None)

    def _replace_adapter(self, secrets: tuple[ConfigSecret, ...]) -> None:
        hide_in_logs(secrets)
        self._adapters.append(self._build())
        self._secrets = secrets
        log.info("loaded a new secret for %s", getattr(self._adapters[-1], "system", "an external system"))
        if len(self._adapters) > RETIRED_MAX + 1:
            task = asyncio.create_task(_close_adapter(self._adapters.pop(0)))
            self._closing.add(task)
            task.add_done_callback(self._closing.discard)


class _Forwarder:
    """Passes every call and attribute access to the object that `target` returns at that moment."""

    def __init__(self, target: Callable[[], object], require_secrets: Callable[[], None], **overrides: object) -> None:
        self.__target = target
        self._require_secrets = require_secrets
        # Methods must be real attributes: since Python 3.12, isinstance() with a Protocol ignores __getattr__.
        methods = (name for name, _ in inspect.getmembers(type(target()), inspect.isfunction) if name[0] != "_")
        vars(self).update({name: partial(self.__call, name) for name in methods}, **overrides)

    @property  # type: ignore[misc]  # read-only is enough for isinstance()
    def __class__(self) -> type:
        """Let callers test for the adapter's class, as they could without the wrapper."""
        return type(self.__target())

    def __getattr__(self, name: str) -> Any:
        return getattr(self.__target(), name)

    def __call(self, name: str, /, *args: Any, **kwargs: Any) -> Any:
        try:
            self._require_secrets()
        except SecretPending as pending:
            if not inspect.iscoroutinefunction(getattr(self.__target(), name)):
                raise
            return self.__call_after(pending.wait, partial(self.__call, name, *args, **kwargs))
        return getattr(self.__target(), name)(*args, **kwargs)

    @staticmethod
    async def __call_after(wait: Callable[[], Awaitable[None]], call: Callable[[], Awaitable[Any]]) -> Any:
        await wait()
        return await call()


async def _close_adapter(adapter: object) -> None:
    if aclose := getattr(adapter, "aclose", None):
        await aclose()
