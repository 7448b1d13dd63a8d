"""The port for purging the cache in front of a site."""

from typing import Protocol

from execution.core.outcomes import LookupResult, Receipt
from execution.core.quiescence import Bounds
from execution.core.request import Prepared


class PageCache(Protocol):
    """A page cache. A purge cannot be looked up, so one whose response was lost is repeated, which is harmless."""

    @property
    def bounds(self) -> Bounds: ...

    def purge(self, addresses: tuple[str, ...]) -> Prepared:
        """Purge these URLs. Landed means that the request was accepted, not that the copies are gone.

        Raises `Unprepared` (PERMANENT) for an invalid URL or too many URLs.
        """
        ...

    async def observe(self, addresses: tuple[str, ...], purged: Receipt) -> LookupResult:
        """What a reader without credentials is served: the first of these addresses, looked at after that purge.

        Present = nothing from before the purge; with `seen` false when that cannot be told from here. Absent(receipt) =
        a copy from before the purge. CannotTell = the pages could not be read just now.
        """
        ...
