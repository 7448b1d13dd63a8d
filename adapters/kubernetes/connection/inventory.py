"""The metadata of all objects around a plan's deletions, which tells what each deletion takes with it.

An object of any kind can name an owner, and the API cannot search by owner, so every kind must be listed. A plan's
calls share those lists within one preview. Before each deletion all kinds are listed again. A watch cannot replace
that, because a stalled one is as silent as a kind without changes.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from typing import Final

from adapters.kubernetes.connection.client import KubeClient
from adapters.kubernetes.connection.object_lists import list_objects
from adapters.kubernetes.connection.parallel import in_parallel
from adapters.kubernetes.connection.response_cache import now_s
from adapters.kubernetes.objects.dependent import Dependent, as_dependent
from adapters.kubernetes.objects.kinds import Address, Kind
from remit import report_progress

MANY_DELETIONS: Final = 3
"""A plan with fewer deletions lists every kind in every preview."""
RECENT_S: Final = 120.0
_SEQUENCE: Final = count()


@dataclass(frozen=True, slots=True)
class Freshness:
    """A list is current enough if it was requested after this object was made.

    Attributes:
        is_advisory: No write relies on the result, so kinds that recently had no objects are not listed again.
    """

    is_advisory: bool = False
    sequence: int = field(default_factory=partial(next, _SEQUENCE))


@dataclass(frozen=True, slots=True, kw_only=True)
class Listing:
    """The objects of one kind in a namespace or in the cluster, by their address."""

    kind: Kind
    objects: dict[str, Dependent]
    is_complete: bool
    has_failed: bool
    sequence: int
    listed_s: float = field(default_factory=now_s)


class Inventory:
    """The lists of one plan, or of one preview outside a plan."""

    def __init__(self, http: KubeClient) -> None:
        self._http = http
        self._listings: dict[str, Listing] = {}
        self._targets: set[str] = set()
        self._expired_before = -1
        self._lock = asyncio.Lock()

    async def read(self, kinds: Sequence[Kind], namespace: str, target: Address, freshness: Freshness) -> list[Listing]:
        """Return a current list of each kind, for the deletion of `target`."""
        async with self._lock:
            self._targets.add(str(target))
            outdated = [kind for kind in kinds if not self._is_current(kind.path(namespace), freshness)]
            if outdated:
                report_progress(f"Listing {len(outdated)} kinds to find what the deletion takes with it")
                await in_parallel(partial(self._list, namespace), outdated)
            return [self._listings[kind.path(namespace)] for kind in kinds]

    def expire(self) -> None:
        """Have the next preview list every kind again."""
        self._expired_before = next(_SEQUENCE)

    def _is_current(self, path: str, freshness: Freshness) -> bool:
        listing = self._listings.get(path)
        if listing is None:
            return False
        if listing.sequence > freshness.sequence:
            return True
        if not freshness.is_advisory or len(self._targets) < MANY_DELETIONS:
            return False
        is_recent = listing.sequence > self._expired_before and now_s() - listing.listed_s <= RECENT_S
        return is_recent and not (listing.objects or listing.has_failed)

    async def _list(self, namespace: str, kind: Kind) -> None:
        path = kind.path(namespace)
        sequence = next(_SEQUENCE)
        listed = await list_objects(self._http, path)
        objects = [as_dependent(kind, item) for item in listed.items]
        self._listings[path] = Listing(
            kind=kind,
            objects={str(each.address): each for each in objects},
            is_complete=listed.is_complete,
            has_failed=listed.has_failed,
            sequence=sequence,
        )
