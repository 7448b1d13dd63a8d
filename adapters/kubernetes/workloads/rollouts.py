"""Reads whether a workload's pods have caught up with its specification, and if not, what is in their way."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import Address, Kind
from adapters.kubernetes.workloads.pod_obstacles import (
    Cause,
    Obstacle,
    clearest,
    condition,
    creation_obstacle,
    is_active,
    pod_obstacles,
)

WORKLOADS: Final = ("Deployment", "StatefulSet", "DaemonSet")
LISTED_MAX: Final = 500
PAGES_MAX: Final = 10
STALLED_S: Final = 600.0
"""A rollout that makes no progress for this long is stuck, even without a known obstacle."""
UNPROBED_S: Final = 10.0
"""A container without a readiness probe counts as ready once it runs, even if it is about to crash."""
_NO_DEADLINE_S: Final = 2**31 - 1
_REVISION: Final = "deployment.kubernetes.io/revision"
_OPERATORS: Final = {"In": "{key} in ({values})", "NotIn": "{key} notin ({values})", "Exists": "{key}"}


@dataclass(frozen=True, slots=True)
class Counts:
    """A workload's pods. Only `to_update` of them get a new template by themselves."""

    wanted: int
    existing: int
    updated: int
    available: int
    to_update: int

    @property
    def is_finished(self) -> bool:
        return self.updated >= self.to_update and self.wanted == self.available == self.existing

    @property
    def progress(self) -> str:
        """A sentence for the command's status."""
        outdated = f" Up to date: {self.updated}." if self.updated < self.existing else ""
        return f"{self.available} of {self.wanted} pods are available.{outdated}"

    def __str__(self) -> str:
        held = f" ({self.to_update} are to be updated)" if self.to_update < self.wanted else ""
        return (
            f"{self.wanted} pods wanted, {self.existing} exist, {self.updated} up to date{held}, "
            f"{self.available} available"
        )


def is_observed(stored: Object) -> bool:
    """Whether the workload's status describes its present specification."""
    return bool((dig(stored, "status", "observedGeneration") or 0) >= stored["metadata"].get("generation", 1))


def counts_of(kind: Kind, stored: Object) -> Counts:
    """A partition, or the strategy OnDelete, leaves some pods on their old template on purpose."""
    status = stored.get("status") or {}
    if kind.label == "DaemonSet":
        wanted = status.get("desiredNumberScheduled", 0)
        counted = ("currentNumberScheduled", "updatedNumberScheduled", "numberAvailable")
    else:
        wanted = dig(stored, "spec", "replicas")
        counted = ("replicas", "updatedReplicas", "availableReplicas")
    strategy = dig(stored, "spec", "updateStrategy")
    held = wanted if dig(strategy, "type") == "OnDelete" else dig(strategy, "rollingUpdate", "partition") or 0
    existing, updated, available = (status.get(name, 0) for name in counted)
    return Counts(wanted, existing, updated, available, max(wanted - held, 0))


def holds_all_pods(content: Object | None) -> bool:
    """Whether a workload's update strategy gives none of its running pods a new template."""
    strategy = dig(content, "spec", "updateStrategy")
    replicas = dig(content, "spec", "replicas")
    partition = dig(strategy, "rollingUpdate", "partition") or 0
    return replicas != 0 and (dig(strategy, "type") == "OnDelete" or partition >= (replicas or 1))


def stall_limit_s(kind: Kind, stored: Object) -> float | None:
    """Return how long it may make no progress, or None while Kubernetes keeps that time. It does not for scaling."""
    deadline_s = dig(stored, "spec", "progressDeadlineSeconds")
    if kind.label != "Deployment" or deadline_s in (None, _NO_DEADLINE_S):
        return STALLED_S
    is_timed = condition(stored, "Progressing").get("reason") not in (None, "NewReplicaSetAvailable")
    return None if is_timed else float(deadline_s)


def confirmation_s(pod_spec: Object) -> float | None:
    """Return how long such pods must stay ready before a plan relies on them."""
    return None if any("readinessProbe" in each for each in pod_spec["containers"]) else UNPROBED_S


def rollout_state(kind: Kind, stored: Object) -> str:
    """Return a sentence, or nothing for a kind that has no rollouts."""
    if kind.label not in WORKLOADS:
        return ""
    if not is_observed(stored):
        return "The rollout has not finished: its controller has not yet seen this version."
    counts = counts_of(kind, stored)
    if _is_overdue(stored):
        return f"The rollout has exceeded its deadline: {counts}."
    if counts.is_finished and counts.updated < counts.wanted and holds_all_pods(stored):
        return f"The rollout has not finished, and its update strategy replaces no pod: {counts}."
    return f"The rollout has {'finished' if counts.is_finished else 'not finished'}: {counts}."


async def explained_rollout(api: Api, address: Address, stored: Object) -> str:
    """Like `rollout_state`, with the reason if the rollout is stuck."""
    state = rollout_state(address.kind, stored)
    if not state or not is_observed(stored) or counts_of(address.kind, stored).is_finished:
        return state
    obstacle = await rollout_obstacle(api, address, stored)
    return f"{state} {obstacle.cause} {obstacle.detail}".rstrip() if obstacle else state


async def rollout_obstacle(api: Api, address: Address, stored: Object) -> Obstacle | None:
    """Return what stops an unfinished rollout. The faults of pods that it replaces do not count."""
    selector = dig(stored, "spec", "selector") or {}
    found: list[Obstacle] = []
    if _is_overdue(stored):
        found.append(Obstacle(Cause.DEADLINE, condition(stored, "Progressing").get("message", "")))
    pods = await selected(api, address.namespace, selector)
    if address.kind.label == "Deployment":
        owner = await _newest_replica_set(api, address, stored)
        if owner and (failure := condition(owner, "ReplicaFailure")).get("status") == "True":
            found.append(creation_obstacle(failure.get("message", "")))
        pods = owned_by(owner, pods) if owner else []
    else:
        pods = owned_by(stored, pods)
        counts = counts_of(address.kind, stored)
        if counts.existing < counts.wanted:
            found += await creation_failures(api, address, stored, pods)
        found += _blocking_old_pods(address.kind, stored, pods)
        pods = list(_without_replaced(address.kind, stored, pods))
    return clearest([*found, *(each for pod in filter(is_active, pods) for each in pod_obstacles(pod))])


def waits_for_each_pod(kind: Kind, content: Object | None) -> bool:
    """Whether the workload replaces no pod while one is not ready, not even that one."""
    is_ordered = dig(content, "spec", "podManagementPolicy") != "Parallel"
    return kind.label == "StatefulSet" and is_ordered and dig(content, "spec", "updateStrategy", "type") != "OnDelete"


def _blocking_old_pods(kind: Kind, stored: Object, pods: list[Object]) -> list[Obstacle]:
    if not waits_for_each_pod(kind, stored):
        return []
    wanted = dig(stored, "status", "updateRevision")
    old = (pod for pod in pods if dig(pod, "metadata", "labels", "controller-revision-hash") != wanted)
    return [Obstacle(Cause.OLD_POD, each.detail) for pod in filter(is_active, old) for each in pod_obstacles(pod)]


async def selected(
    api: Api, namespace: str, selector: Object, path: str = "/api/v1/namespaces/{}/pods"
) -> list[Object]:
    """Return the pods, or other objects, that a label selector matches. There are none if RBAC hides them."""
    query = {"labelSelector": label_selector(selector), "limit": str(LISTED_MAX)}
    found: list[Object] = []
    for _ in range(PAGES_MAX):
        page = await api.read_if_possible(path.format(namespace), query)
        found += dig(page, "items") or ()
        if not (token := dig(page, "metadata", "continue")):
            break
        query["continue"] = token
    return found


def label_selector(selector: Object) -> str:
    terms = [f"{key}={value}" for key, value in (selector.get("matchLabels") or {}).items()]
    for each in selector.get("matchExpressions") or ():
        form = _OPERATORS.get(each["operator"], "!{key}")
        terms.append(form.format(key=each["key"], values=",".join(each.get("values") or ())))
    return ",".join(terms)


def owned_by(owner: Object, objects: list[Object]) -> list[Object]:
    uid = owner["metadata"]["uid"]
    return [each for each in objects if any(ref["uid"] == uid for ref in each["metadata"].get("ownerReferences") or ())]


async def creation_failures(api: Api, address: Address, stored: Object, pods: list[Object]) -> list[Obstacle]:
    """Most controllers report a refused pod only as an event. One from before the newest pod is out of date."""
    query = {"fieldSelector": f"involvedObject.uid={stored['metadata']['uid']},reason=FailedCreate"}
    events = dig(await api.read_if_possible(f"/api/v1/namespaces/{address.namespace}/events", query), "items") or ()
    newest_pod = max((pod["metadata"]["creationTimestamp"] for pod in pods), default="")
    current = [each for each in events if (each.get("lastTimestamp") or "") >= newest_pod]
    current.sort(key=lambda each: each.get("lastTimestamp") or "")
    return [creation_obstacle(each.get("message", "")) for each in current[-1:]]


def _is_overdue(stored: Object) -> bool:
    return condition(stored, "Progressing").get("reason") == "ProgressDeadlineExceeded"


async def _newest_replica_set(api: Api, address: Address, stored: Object) -> Object | None:
    listed = await selected(
        api, address.namespace, stored["spec"]["selector"], "/apis/apps/v1/namespaces/{}/replicasets"
    )
    revision = dig(stored, "metadata", "annotations", _REVISION)
    owned = owned_by(stored, listed)
    return next((each for each in owned if dig(each, "metadata", "annotations", _REVISION) == revision), None)


def _without_replaced(kind: Kind, stored: Object, pods: list[Object]) -> Iterator[Object]:
    """A StatefulSet does not replace a broken pod by itself, so its old pods can still stop it."""
    generation = dig(stored, "metadata", "annotations", "deprecated.daemonset.template.generation")
    for pod in pods:
        if kind.label != "DaemonSet" or dig(pod, "metadata", "labels", "pod-template-generation") == generation:
            yield pod
