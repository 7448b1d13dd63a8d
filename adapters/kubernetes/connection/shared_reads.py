"""What the calls of one plan share within a worker. Losing any of it only costs requests."""

from collections.abc import Awaitable, Callable, Hashable
from dataclasses import dataclass, field
from typing import Any, Final

from adapters.kubernetes.connection.client import KubeClient
from adapters.kubernetes.connection.discovery import Discovered
from adapters.kubernetes.connection.inventory import Freshness, Inventory
from adapters.kubernetes.connection.response_cache import ResponseCache, now_s
from adapters.kubernetes.objects.kinds import NAMESPACE, Address

PLANS_MAX: Final = 16
IDLE_PLAN_S: Final = 600.0
SHARED_S: Final = 60.0
_RULE_GROUPS: Final = frozenset(
    f"{name}.k8s.io" for name in ("rbac.authorization", "admissionregistration", "apiextensions", "apiregistration")
)

type ReadKey = tuple[Hashable, ...]
type Reads = dict[ReadKey, Callable[[Any], Awaitable[Any]]]
"""Functions that read with the `Api` that they are given, by what they ask."""


@dataclass(kw_only=True)
class PlanReads:
    """What lasts from a plan's proposal to its last write.

    Attributes:
        rules: What the cluster has said about its kinds, the account's rights and the admission of an undo.
        discovered: The result of the latest discovery.
        last_reads: What the latest preview of each call has asked, without the responses.
        checked_write: The preview that has just cleared a call for its write.
    """

    inventory: Inventory
    rules: ResponseCache = field(default_factory=lambda: ResponseCache(SHARED_S))
    discovered: Discovered | None = None
    last_reads: dict[Hashable, Reads] = field(default_factory=dict, repr=False)
    checked_write: Any = field(default=None, repr=False)
    used_s: float = field(default_factory=now_s)

    def note_write(self, address: Address, *, is_deletion: bool) -> None:
        """Make later calls see what the plan itself has written."""
        if not is_deletion:  # a controller may respond with objects of any kind
            self.inventory.expire()
        if address.kind.group in _RULE_GROUPS or address.kind.label == NAMESPACE:
            self.rules.clear()
            self.discovered = None


@dataclass(kw_only=True)
class Survey:
    """One preview of a whole plan or of one call. Nothing is written during it, so no list is read twice.

    Attributes:
        ahead: The results of the reads that were sent ahead. Each is used once, so a retry asks the cluster again.
    """

    plan: PlanReads
    freshness: Freshness
    ahead: dict[ReadKey, Any] = field(default_factory=dict, repr=False)
    responses: ResponseCache = field(default_factory=lambda: ResponseCache(SHARED_S))
    discovered: Discovered | None = None


class RecentPlans:
    """The shared reads of the plans that this client has worked on lately."""

    def __init__(self) -> None:
        self._plans: dict[str, PlanReads] = {}

    def get(self, plan_id: str, http: KubeClient) -> PlanReads:
        plan = self._plans.pop(plan_id, None) or PlanReads(inventory=Inventory(http))
        for other_id, other in list(self._plans.items()):  # the least recently used comes first
            if len(self._plans) >= PLANS_MAX or now_s() - other.used_s > IDLE_PLAN_S:
                del self._plans[other_id]
        plan.used_s = now_s()
        self._plans[plan_id] = plan
        return plan
