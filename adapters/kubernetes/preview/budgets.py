"""Tells whether a write leaves fewer ready pods than a PodDisruptionBudget requires.

The cluster applies a budget only to evictions. It lets every deletion and every scaling through.
"""

import math
from dataclasses import dataclass, replace
from typing import Final

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.drafting.drafts import Draft, KubeCall, earlier_drafts
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.label_selectors import selects
from adapters.kubernetes.preview.traffic import pod_labels, runs
from adapters.kubernetes.workloads.pod_obstacles import is_active, is_ready
from adapters.kubernetes.workloads.rollouts import is_observed, label_selector
from remit import ErrorCode, Rejected, plural

BREAKS_BUDGET: Final = "breaks_budget"
"""The key in the state of a pod's deletion whose approver was warned."""
NAMED_BUDGETS_MAX: Final = 2
_BUDGETS_PATH: Final = "/apis/policy/v1/namespaces/{}/poddisruptionbudgets"
_ALL_BUDGETS_PATH: Final = "/apis/policy/v1/poddisruptionbudgets"
_PODS_PATH: Final = "/api/v1/namespaces/{}/pods"


@dataclass(frozen=True, slots=True)
class Disruption:
    """`budgets` cover the pods that the write stops. `breaches` and `doubt` are sentences for the approver."""

    budgets: tuple[Object, ...] = ()
    breaches: tuple[str, ...] = ()
    doubt: str = ""

    @property
    def warning(self) -> str:
        return " ".join(self.breaches[:NAMED_BUDGETS_MAX])


async def disruption_of(call: KubeCall, draft: Draft) -> Disruption:
    """Count the pods that are ready now, less those that this call and the plan's earlier calls stop."""
    labels = pod_labels(draft, draft.old)
    if draft.address.kind.label == "Node" and draft.old is not None and draft.new is None:
        return await _disruption_of_node(call, draft)
    if labels is None or not _stops_pods(draft):
        return Disruption()
    namespace = draft.address.namespace
    earlier = [each for each in earlier_drafts(call) if each.address.namespace == namespace]
    stored = await _list(call.client, _BUDGETS_PATH.format(namespace))
    if stored is None:
        return _doubt("poddisruptionbudgets")
    budgets = [each for each in _as_planned(stored, earlier) if _covers(each, labels)]
    return await _count_pods(call, draft, [(namespace, each) for each in budgets])


async def _disruption_of_node(call: KubeCall, draft: Draft) -> Disruption:
    """The cluster deletes the pods of a deleted node, in every namespace."""
    stored = await _list(call.client, _ALL_BUDGETS_PATH)
    if stored is None:
        return _doubt("poddisruptionbudgets")
    selecting = (each for each in stored if dig(each, "spec", "selector") is not None)
    return await _count_pods(call, draft, [(each["metadata"]["namespace"], each) for each in selecting])


async def _count_pods(call: KubeCall, draft: Draft, budgets: list[tuple[str, Object]]) -> Disruption:
    """Each budget is given with its namespace."""
    breaches = []
    for namespace, budget in budgets:
        pods = await _list(call.client, _PODS_PATH.format(namespace), label_selector(budget["spec"]["selector"]))
        if pods is None:
            return _doubt("pods")
        earlier = [each for each in earlier_drafts(call) if each.address.namespace == namespace]
        breaches.append(_breach(budget, pods, earlier, draft))
    return Disruption(tuple(budget for _, budget in budgets), tuple(filter(None, breaches)))


async def within_budgets(call: KubeCall, draft: Draft) -> Draft:
    """Return the draft to send. Raises Rejected if a pod's deletion breaks a budget and its approver was not told.

    An eviction lets the cluster count, so that two deletions at the same moment cannot both take the last spare pod.
    """
    if not draft.deletes_pod or call.original is not None or call.approved.get(BREAKS_BUDGET):
        return draft
    disruption = await disruption_of(call, draft)
    if disruption.breaches:
        raise Rejected(ErrorCode.CURRENT_VALUE_CHANGED, f"{draft.address} was not deleted. {disruption.warning}")
    if await _can_evict(call.client, draft, disruption.budgets):
        return replace(draft, request=replace(draft.request, evicts=True))
    return draft


async def _can_evict(api: Api, draft: Draft, budgets: tuple[Object, ...]) -> bool:
    """The cluster refuses every eviction under several budgets, or under one that its controller cannot evaluate."""
    assert draft.before is not None
    if len(budgets) != 1 or not is_ready(draft.before) or not _expected_by_controller(budgets[0]):
        return False
    return bool(await api.permission("create", draft.address, "eviction"))


def _doubt(resource: str) -> Disruption:
    return Disruption(
        doubt=f"Remit's account may not list {resource}, so Remit cannot tell whether this breaks a disruption budget."
    )


async def _list(api: Api, path: str, selector: str = "") -> list[Object] | None:
    """Return None only if RBAC forbids the list. A failed read must not pass for the absence of budgets."""
    try:
        return list(dig(await api.read_list(path, {"labelSelector": selector}), "items") or ())
    except Rejected as refused:
        if refused.code != ErrorCode.FORBIDDEN:
            raise
        return None


def _as_planned(stored: list[Object], earlier: list[Draft]) -> list[Object]:
    budgets: dict[str, Object | None] = {each["metadata"]["name"]: each for each in stored}
    budgets |= {each.address.name: each.new for each in earlier if each.address.kind.label == "PodDisruptionBudget"}
    return [each for each in budgets.values() if each]


def _covers(budget: Object, labels: Object) -> bool:
    """A budget without a selector covers no pod, and one with an empty selector covers all."""
    selector = dig(budget, "spec", "selector")
    return selector is not None and selects(selector, labels)


def _stops_pods(draft: Draft) -> bool:
    if pod_labels(draft, draft.old) is None:
        return False
    if draft.new is None:
        return draft.deletes_pod or not draft.request.keeps_dependents
    old, new = dig(draft.old, "spec", "replicas"), dig(draft.new, "spec", "replicas")
    return old is not None and new is not None and bool(new < old)


def _breach(budget: Object, pods: list[Object], earlier: list[Draft], draft: Draft) -> str:
    """Stopping a pod that is not ready takes nothing away, even from a budget that is already broken."""
    if draft.new is not None and not isinstance(dig(budget, "spec", "minAvailable"), int):
        return ""  # any other requirement shrinks with the workload
    being_evicted = dig(budget, "status", "disruptedPods") or {}
    ready = [pod for pod in pods if is_ready(pod) and pod["metadata"]["name"] not in being_evicted]
    for each in filter(_stops_pods, earlier):
        if each.awaits_replacement:
            ready += [pod for pod in pods if runs(each, pod) and is_active(pod) and pod not in ready]
        else:
            ready = _remaining(ready, each)
    left = len(_remaining(ready, draft))
    required = _required(budget, _expected_by_controller(budget) or sum(map(is_active, pods)))
    if left == len(ready) or left >= required:
        return ""
    needs = f"{required} ready {plural('pod', required)}"
    return f"This breaks the disruption budget {budget['metadata']['name']}, which requires {needs}: it leaves {left}."


def _remaining(ready: list[Object], draft: Draft) -> list[Object]:
    """A StatefulSet removes its highest ordinals, and other workloads remove unready pods first."""
    own = [pod for pod in ready if runs(draft, pod)]
    others = [pod for pod in ready if not runs(draft, pod)]
    replicas = dig(draft.new, "spec", "replicas") or 0
    if draft.address.kind.label != "StatefulSet":
        return others + own[:replicas]
    first = dig(draft.new, "spec", "ordinals", "start") or 0
    names = {f"{draft.address.name}-{ordinal}" for ordinal in range(first, first + replicas)}
    return others + [pod for pod in own if pod["metadata"]["name"] in names]


def _expected_by_controller(budget: Object) -> int:
    """Return how many pods the budget's workloads should have, or 0 if its status does not say."""
    return (dig(budget, "status", "expectedPods") or 0) if is_observed(budget) else 0


def _required(budget: Object, expected: int) -> int:
    """Kubernetes rounds both kinds of percentage up."""

    def pods(amount: int | str) -> int:
        return amount if isinstance(amount, int) else math.ceil(int(amount.removesuffix("%")) * expected / 100)

    if (unavailable := budget["spec"].get("maxUnavailable")) is not None:
        return max(expected - pods(unavailable), 0)
    return pods(budget["spec"].get("minAvailable") or 0)
