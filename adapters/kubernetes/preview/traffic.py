"""Finds the Services that a write leaves without a ready pod."""

from dataclasses import dataclass, field
from typing import Any, Final

from adapters.kubernetes.drafting.drafts import Draft, KubeCall, earlier_drafts
from adapters.kubernetes.objects.fields import Object, dig

PODS_MAX: Final = 500
_PORT_KEYS: Final = ("name", "containerPort")
_WORKLOADS: Final = (
    "Deployment",
    "StatefulSet",
    "DaemonSet",
    "ReplicaSet",
    "ReplicationController",
    "Rollout.argoproj.io",
)


@dataclass
class Traffic:
    """`dangers` are phrases for the summary, and `notes` are sentences."""

    dangers: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)


async def traffic_after(call: KubeCall, draft: Draft) -> Traffic:
    """Look at the pods that are ready now, less those that this call and the plan's earlier calls stop."""
    if draft.address.kind.label == "Service":
        return await _of_service(call, draft)
    if draft.address.kind.label in (*_WORKLOADS, "Pod") and draft.old is not None:
        return await _of_workload(call, draft)
    return Traffic()


async def _of_service(call: KubeCall, draft: Draft) -> Traffic:
    selector = _selector(draft.new)
    if draft.new is None or dig(draft.new, "spec", "type") == "ExternalName":
        return Traffic()
    if selector == _selector(draft.old):
        return await _of_target_ports(call, draft, selector)
    if not selector:
        return Traffic(dangers=["removes the Service's selector, so it no longer follows any pod"])
    drafts = _plan_drafts(call, draft)
    has_ready_pod = await _has_ready_pod(call, draft, selector, drafts)
    if has_ready_pod is None:
        return Traffic(
            notes=["Remit could not list the pods, so it cannot tell whether the Service selects a ready one."]
        )
    if has_ready_pod:
        return Traffic()
    starting = _starting(drafts, selector)
    if draft.old is None:  # it has no traffic to lose, and a manifest often lists it before its workload
        return Traffic(notes=[] if starting else [f"No ready pod matches its selector {_text(selector)} yet."])
    until = f" until {starting} is ready" if starting else ""
    return Traffic(dangers=[f"the Service will select no ready pod ({_text(selector)}){until}"])


async def _of_target_ports(call: KubeCall, draft: Draft, selector: Object) -> Traffic:
    added = [each for each in _target_ports(draft.new) if each not in _target_ports(draft.old)]
    if not (selector and added):
        return Traffic()
    specs = [pod["spec"] for pod in dig(await _list_pods(call, draft, selector), "items") or ()]
    for each in _plan_drafts(call, draft):
        if _selects(selector, pod_labels(each, each.new)):
            specs.append(dig(each.new, "spec", "template", "spec") or dig(each.new, "spec"))
    containers = [each for spec in specs for key in ("containers", "initContainers") for each in spec.get(key) or ()]
    declared = {port.get(key) for each in containers for port in each.get("ports") or () for key in _PORT_KEYS}
    # A container need not declare the numbers of its ports, so a number counts only if it declares others.
    missing = [each for each in added if each not in declared and (declared or (specs and isinstance(each, str)))]
    return Traffic(dangers=[f"sends traffic to port {each}, which none of its pods declares" for each in missing])


async def _of_workload(call: KubeCall, draft: Draft) -> Traffic:
    labels = pod_labels(draft, draft.old)
    if labels is None or pod_labels(draft, draft.new) == labels:
        return Traffic()
    if draft.address.kind.label == "Pod" and draft.new is None and dig(draft.old, "metadata", "ownerReferences"):
        consequence = " until the pod is replaced"
    else:
        consequence = ""
    drafts = _plan_drafts(call, draft)
    listed = await call.client.read_if_possible(f"/api/v1/namespaces/{draft.address.namespace}/services")
    services = {each["metadata"]["name"]: each for each in dig(listed, "items") or ()}
    services |= {each.address.name: each.new for each in drafts if each.address.kind.label == "Service"}
    traffic = Traffic()
    for name, service in services.items():
        selector = _selector(service)
        if not _stops(draft, selector):
            continue
        if await _has_ready_pod(call, draft, selector, [*drafts, draft]) is False:
            starting = _starting(drafts, selector)
            until = f" until {starting} is ready" if starting else consequence
            traffic.dangers.append(f"Service {name} will select no ready pod{until}")
    return traffic


async def _has_ready_pod(call: KubeCall, draft: Draft, selector: Object, drafts: list[Draft]) -> bool | None:
    """Return None if the pods cannot be listed."""
    listed = await _list_pods(call, draft, selector)
    if listed is None:
        return None
    stopping = [each for each in drafts if _stops(each, selector)]
    for pod in listed.get("items") or ():
        conditions = {each["type"]: each["status"] for each in dig(pod, "status", "conditions") or ()}
        is_leaving = pod["metadata"].get("deletionTimestamp") or any(runs(each, pod) for each in stopping)
        if conditions.get("Ready") == "True" and not is_leaving:
            return True
    return None if dig(listed, "metadata", "continue") else False


async def _list_pods(call: KubeCall, draft: Draft, selector: Object) -> Any:
    query = {"labelSelector": _text(selector), "limit": str(PODS_MAX)}
    return await call.client.read_if_possible(f"/api/v1/namespaces/{draft.address.namespace}/pods", query)


def _target_ports(service: Object | None) -> list[int | str]:
    return [each.get("targetPort") or each["port"] for each in dig(service, "spec", "ports") or ()]


def _plan_drafts(call: KubeCall, draft: Draft) -> list[Draft]:
    others = (each for each in earlier_drafts(call) if each.address != draft.address)
    return [each for each in others if each.address.namespace == draft.address.namespace]


def pod_labels(draft: Draft, content: Object | None) -> Object | None:
    """Return the labels of the pods that an object runs, or None if it runs none."""
    label = draft.address.kind.label
    if content is None or label not in (*_WORKLOADS, "Pod") or dig(content, "spec", "replicas") == 0:
        return None
    return dig(content if label == "Pod" else dig(content, "spec", "template"), "metadata", "labels") or {}


def _stops(draft: Draft, selector: Object) -> bool:
    """Whether the write takes pods away from a Service with this selector."""
    was_selected = _selects(selector, pod_labels(draft, draft.old))
    return was_selected and not _selects(selector, pod_labels(draft, draft.new)) and not draft.request.keeps_dependents


def _starting(drafts: list[Draft], selector: Object) -> str:
    """Name a workload of the plan whose pods the selector will match."""
    return next((str(each.address) for each in drafts if _selects(selector, pod_labels(each, each.new))), "")


def runs(draft: Draft, pod: Object) -> bool:
    """Whether a pod is the written object or belongs to it. A Deployment's ReplicaSets add a hash to its name."""
    metadata = pod["metadata"]
    if draft.address.kind.label == "Pod":
        return bool(metadata["name"] == draft.address.name)
    if draft.address.kind.label == "Node":
        return bool(dig(pod, "spec", "nodeName") == draft.address.name)
    labels = metadata.get("labels") or {}
    suffix = labels.get("pod-template-hash") or labels.get("rollouts-pod-template-hash")
    names = (draft.address.name, f"{draft.address.name}-{suffix}")
    return any(owner["name"] in names for owner in metadata.get("ownerReferences") or ())


def _selector(service: Object | None) -> Object:
    return dig(service, "spec", "selector") or {}


def _selects(selector: Object, labels: Object | None) -> bool:
    return bool(selector) and labels is not None and selector.items() <= labels.items()


def _text(selector: Object) -> str:
    return ",".join(f"{key}={value}" for key, value in sorted(selector.items()))
