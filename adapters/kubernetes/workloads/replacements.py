"""Follows a deleted pod to the one that its controller starts in its place."""

from typing import Final

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import Address
from adapters.kubernetes.workloads.pod_obstacles import Obstacle, clearest, is_active, is_ready, pod_obstacles
from adapters.kubernetes.workloads.rollouts import STALLED_S, confirmation_s, creation_failures, owned_by, selected
from remit import Readiness, ReadinessState, Rejected

_NOT_NEEDED: Final = Readiness(ReadinessState.READY, "Its controller no longer needs a pod in its place.")
_TERMINATING: Final = "The pod is still terminating. If its node is down, a deletion with `force` removes it."


def replacing_controller(pod: Object | None) -> Object | None:
    """Return the reference to the owner that replaces the pod if it is deleted. One-time work is not awaited."""
    if dig(pod, "spec", "restartPolicy") != "Always" or dig(pod, "status", "phase") in ("Succeeded", "Failed"):
        return None
    return next((each for each in dig(pod, "metadata", "ownerReferences") or () if each.get("controller")), None)


async def vacancy_of(api: Api, address: Address, pod: Object) -> Object | None:
    """Return what tells the pod's replacement from the other pods of its controller, or None if it gets none."""
    controller = replacing_controller(pod)
    if controller is None:
        return None
    _, owner = await _read_owner(api, address, controller)
    siblings = await _pods_of(api, address, controller, owner)
    return {
        "controller": controller,
        "known": sorted({each["metadata"]["uid"] for each in (pod, *siblings)}),
        "node": dig(pod, "spec", "nodeName"),
    }


async def replacement_state(api: Api, address: Address, live: Object | None, vacancy: Object) -> Readiness | Obstacle:
    """`live` is the pod that has the deleted one's name now. Other broken pods of the controller do not count."""
    controller = vacancy["controller"]
    owner_address, owner = await _read_owner(api, address, controller)
    pods = await _pods_of(api, address, controller, owner)
    is_same_pod = live is not None and live["metadata"]["uid"] in vacancy["known"]
    if live is not None and not is_same_pod:
        successors = [live]
    else:
        successors = [each for each in pods if _may_replace(each, vacancy)]
    if ready := next(filter(is_ready, successors), None):
        confirm_s = dig(owner, "spec", "minReadySeconds") or confirmation_s(ready["spec"])
        return Readiness(ReadinessState.READY, "The pod's replacement is ready.", confirm_s=confirm_s)
    if successors := list(filter(is_active, successors)):
        starting = Readiness(ReadinessState.PENDING, "The pod's replacement is not ready.", confirm_s=STALLED_S)
        return clearest(each for pod in successors for each in pod_obstacles(pod)) or starting
    if owner_address is not None and not _wants_pod(controller, owner, address, pods):
        return _NOT_NEEDED
    if owner_address and owner and (refused := await creation_failures(api, owner_address, owner, pods)):
        return refused[0]
    if is_same_pod:
        grace_s = dig(live, "metadata", "deletionGracePeriodSeconds") or 0
        return Readiness(ReadinessState.PENDING, _TERMINATING, confirm_s=STALLED_S + grace_s)
    return Readiness(ReadinessState.PENDING, "Remit sees no pod in the deleted one's place.", confirm_s=STALLED_S)


def _may_replace(pod: Object, vacancy: Object) -> bool:
    """A StatefulSet reuses the name, and a DaemonSet the node."""
    kind = vacancy["controller"]["kind"]
    if kind == "StatefulSet" or pod["metadata"]["uid"] in vacancy["known"]:
        return False
    return kind != "DaemonSet" or dig(pod, "spec", "nodeName") in (None, vacancy["node"])


def _wants_pod(controller: Object, owner: Object | None, address: Address, pods: list[Object]) -> bool:
    """A controller that states no number of pods is expected to replace each one."""
    if owner is None or dig(owner, "metadata", "deletionTimestamp"):
        return False
    is_daemon_set = controller["kind"] == "DaemonSet"
    wanted = dig(owner, "status", "desiredNumberScheduled") if is_daemon_set else dig(owner, "spec", "replicas")
    if not isinstance(wanted, int):
        return True
    ordinal = address.name.rpartition("-")[2]
    if controller["kind"] == "StatefulSet" and ordinal.isdecimal():
        return 0 <= int(ordinal) - int(dig(owner, "spec", "ordinals", "start") or 0) < wanted
    return sum(map(is_active, pods)) < wanted


async def _read_owner(api: Api, address: Address, controller: Object) -> tuple[Address | None, Object | None]:
    """The address is None if the owner cannot be read. Without the object, the owner is gone."""
    try:
        kind = await api.kind_of(controller["apiVersion"], controller["kind"])
        owner_address = Address(kind, address.namespace if kind.is_namespaced else "", controller["name"])
        owner = await api.read(owner_address.path)
    except Rejected:
        return None, None
    return owner_address, owner if dig(owner, "metadata", "uid") == controller["uid"] else None


async def _pods_of(api: Api, address: Address, controller: Object, owner: Object | None) -> list[Object]:
    """Only the selectors of Kubernetes' own workloads are known to describe their pods."""
    selector = dig(owner, "spec", "selector") if controller["apiVersion"] == "apps/v1" else None
    return owned_by({"metadata": controller}, await selected(api, address.namespace, selector or {}))
