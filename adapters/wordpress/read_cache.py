"""What the adapter remembers of a site, and for how long. Outside a `ReadScope`, every read goes to the site."""

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from enum import Enum
from typing import Any, Final

from execution.core.outcomes import CannotTell
from execution.core.read_scope import current_read_scope, forget_read_objects

ENTRIES_MAX: Final = 256


class Keep(Enum):
    """Until when a value is reused. Each also has an age limit."""

    UNTIL_LOOKUP = "the next lookup or write"
    FOR_RUN = "the saga next waits"
    FOR_SITE = "the site refuses a write"
    BY_VERSION = "the object whose version is in the key changes"


_AGE_MAX_S: Final = {Keep.UNTIL_LOOKUP: 20.0, Keep.FOR_RUN: 120.0, Keep.FOR_SITE: 120.0, Keep.BY_VERSION: 86_400.0}


class ReadCache:
    """The values of one site. None stands for a value that is not known."""

    def __init__(self) -> None:
        self._site: dict[Hashable, Any] = {}

    def get(self, keep: Keep, key: Hashable) -> Any:
        expires_at_s, value = self._entries(keep).get((self, key), (0.0, None))
        return value if asyncio.get_running_loop().time() < expires_at_s else None

    def put(self, keep: Keep, key: Hashable, value: object) -> None:
        entries = self._entries(keep)
        entries[self, key] = (asyncio.get_running_loop().time() + _AGE_MAX_S[keep], value)
        if len(entries) > ENTRIES_MAX:
            del entries[next(iter(entries))]

    async def get_or_read[T](self, keep: Keep, key: Hashable, read: Callable[[], Awaitable[T]]) -> T:
        """A failed read is not remembered."""
        value: T | None = self.get(keep, key)
        if value is not None:
            return value
        value = await read()
        if not isinstance(value, CannotTell):
            self.put(keep, key, value)
        return value

    def forget_site_value(self, key: Hashable) -> None:
        self._site.pop((self, key), None)

    def forget_all(self) -> None:
        forget_read_objects()
        self._entries(Keep.FOR_RUN).clear()
        self._site.clear()

    def _entries(self, keep: Keep) -> dict[Hashable, Any]:
        scope = current_read_scope()
        if scope is None:
            return {}
        if keep in (Keep.FOR_SITE, Keep.BY_VERSION):
            return self._site
        return scope.references if keep is Keep.FOR_RUN else scope.objects
