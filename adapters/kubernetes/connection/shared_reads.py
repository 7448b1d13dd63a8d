"""What the calls of one plan share within a worker. Losing any of it only costs requests."""

from copy import deepcopy
from dataclasses import dataclass, field
from typing import Any, Final

from adapters.kubernetes.connection.client import KubeClient
from adapters.kubernetes.connection.discovery import Discovered
from adapters.kubernetes.connection.inventory import Freshness, Inventory
from adapters.kubernetes.connection.response_cache import ResponseCache, now_s
from adapters.kubernetes.objects.fields import Object
from adapters.kubernetes.objects.kinds import NAMESPACE, Address

PLANS_MAX: Final = 16
IDLE_PLAN_S: Final = 600.0
SHARED_S: Final = 60.0
_RULE_GROUPS: Final = frozenset(
    f"{name}.k8s.io" for name in ("rbac.authorization", "admissionregistration", "apiextensions", "apiregistration")
)


@dataclass(kw_only=True)
class PlanReads:
    """What lasts from a plan's proposal to its last write.

    Attributes:
        rules: What the cluster has said about its kinds, the account's rights and the admission of an undo.
        discovered: The result of the latest discovery.
        to_delete: The objects that the plan deletes, as they were last read, by their path.
        checked_write: The preview that has just cleared a call for its write.
    """

    inventory: Inventory
    rules: ResponseCache = field(default_factory=lambda: ResponseCache(SHARED_S))
    discovered: Discovered | None = None
    to_delete: dict[str, Object] = field(default_factory=dict, repr=False)
    checked_write: Any = field(default=None, repr=False)
    used_s: float = field(default_factory=now_s)

    def note_write(self, address: Address, *, is_deletion: bool) -> None:
        """Make later calls see what the plan itself has written."""
        self.to_delete.pop(address.path, None)
        if not is_deletion:  # a controller may respond with objects of any kind
            self.inventory.expire()
        if address.kind.group in _RULE_GROUPS or address.kind.label == NAMESPACE:
            self.rules.clear()
            self.discovered = None


@dataclass(kw_only=True)
class Survey:
    """One preview of a whole plan or of one call. Nothing is written during it, so no list is read twice."""

    plan: PlanReads
    freshness: Freshness
    precedes_write: bool
    responses: ResponseCache = field(default_factory=lambda: ResponseCache(SHARED_S))
    discovered: Discovered | None = None

    def unchanged_object(self, address: Address) -> Object | None:
        """Return an object that was read earlier, if a current list shows that it still has that version."""
        stored = self.plan.to_delete.get(address.path)
        if stored is None or self.precedes_write:
            return None
        if stored["metadata"]["resourceVersion"] != self.plan.inventory.version_of(address, self.freshness):
            return None
        return deepcopy(stored)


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
