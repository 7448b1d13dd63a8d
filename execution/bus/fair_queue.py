"""A round-robin queue over tenants, so that one tenant's backlog does not delay the others."""

from collections import OrderedDict, deque
from collections.abc import Collection


class FairQueue[T]:
    """First in, first out within a tenant; one item per tenant in each round."""

    def __init__(self) -> None:
        self._queues: OrderedDict[str, deque[T]] = OrderedDict()
        self._count = 0

    def __len__(self) -> int:
        return self._count

    def put(self, tenant: str, item: T) -> None:
        """Append an item to the tenant's queue."""
        self._queues.setdefault(tenant, deque()).append(item)
        self._count += 1

    def has_others(self, tenants: Collection[str]) -> bool:
        """Whether any tenant besides these has an item."""
        return any(tenant not in tenants for tenant in self._queues)

    def take(self, *, but: Collection[str] = ()) -> T:
        """Remove and return the next item of a tenant that is not in `but`. Raises IndexError if there is none."""
        tenant = next((each for each in self._queues if each not in but), None)
        if tenant is None:
            raise IndexError("the queue is empty")
        queue = self._queues[tenant]
        item = queue.popleft()
        self._count -= 1
        self._queues.move_to_end(tenant)
        if not queue:
            del self._queues[tenant]
        return item

    def forget(self, tenant: str, item: T) -> None:
        """Remove the item if it is queued."""
        queue = self._queues.get(tenant, deque())
        if item not in queue:
            return
        queue.remove(item)
        self._count -= 1
        if not queue:
            del self._queues[tenant]

    def length_for(self, tenant: str) -> int:
        """Return the length of the tenant's queue."""
        return len(self._queues.get(tenant, ()))

    def fair_share(self, tenant: str, places: int) -> int:
        """Return the tenant's equal share of `places`, at least one."""
        return max(1, places // len(self._queues.keys() | {tenant}))
