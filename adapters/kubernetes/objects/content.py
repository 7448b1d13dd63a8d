"""Separates an object's content from what the server and controllers maintain."""

import json
import re
from copy import deepcopy
from typing import Any, Final

from adapters.kubernetes.objects.fields import ALLOCATED, Object, child_path, dig
from adapters.kubernetes.objects.kinds import Kind
from adapters.kubernetes.objects.secrets import without_values

LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"
LAST_APPLIED_PATH: Final = child_path("metadata.annotations", LAST_APPLIED)
SERVER_METADATA: Final = ("uid", "resourceVersion", "generation", "creationTimestamp", "managedFields", "selfLink")
_CONTROLLER_ANNOTATION: Final = re.compile(
    r"(deployment|pv|volume|endpoints|control-plane\.alpha)\.kubernetes\.io/.*|deprecated\.daemonset\.template\.generation"
    r"|volume\.beta\.kubernetes\.io/storage-provisioner|autoscaling\.alpha\.kubernetes\.io/(conditions|current-metrics)"
    r"|cloud\.google\.com/neg-status|ingress\.kubernetes\.io/(backends|forwarding-rule|target-proxy|url-map)"
)
_ASSIGNED_SPEC: Final = {
    "Pod": ("nodeName",),
    "PersistentVolume": ("claimRef",),
    "PersistentVolumeClaim": ("volumeName",),
}
_SERVICE_ADDRESSES: Final = ("clusterIP", "clusterIPs", "healthCheckNodePort")
_JOB_LABELS: Final = ("controller-uid", "batch.kubernetes.io/controller-uid")


def visible(kind: Kind, stored: Object, sent: Any = None) -> Object:
    """Return every field that a write can change, without a Secret's values. Diffs and undos compare this form."""
    content = deepcopy(without_values(stored, sent) if kind.is_secret else stored)
    _drop(content["metadata"], *SERVER_METADATA)
    if kind.has_status:
        _drop(content, "status")
    return content


def signed(kind: Kind, content: Object) -> Object:
    """Remove from visible content what controllers change by themselves, so that they do not void an approval."""
    content = recreatable(kind, content)
    _drop(content, "status")
    _drop(content["metadata"], "finalizers")
    _drop(content.get("spec"), *_ASSIGNED_SPEC.get(kind.label, ()))
    if kind.label == "ClusterRole" and content.get("aggregationRule"):
        _drop(content, "rules")
    return without_addresses(content) if kind.label == "Service" else content


def recreatable(kind: Kind, content: Object) -> Object:
    """Remove from visible content what belongs to one life of the object."""
    content = deepcopy(content)
    metadata = content["metadata"]
    _drop(metadata.get("annotations"), *filter(_CONTROLLER_ANNOTATION.fullmatch, metadata.get("annotations") or ()))
    if not metadata.get("annotations"):
        _drop(metadata, "annotations")
    if kind.label == "Job" and not dig(content, "spec", "manualSelector"):
        _drop(content.get("spec"), "selector")
        _drop(metadata.get("labels"), *_JOB_LABELS)
        _drop(dig(content, "spec", "template", "metadata", "labels"), *_JOB_LABELS)
    return content


def with_record_of(source: Object, content: Object) -> Object:
    """Return the content with kubectl's last-applied record as `source` has it."""
    annotations = dict(content["metadata"].get("annotations") or {})
    annotations.pop(LAST_APPLIED, None)
    if (record := dig(source, "metadata", "annotations", LAST_APPLIED)) is not None:
        annotations[LAST_APPLIED] = record
    metadata = {key: value for key, value in content["metadata"].items() if key != "annotations"}
    return content | {"metadata": metadata | ({"annotations": annotations} if annotations else {})}


def without_addresses(service: Object) -> Object:
    service = deepcopy(service)
    if dig(service, "spec", "clusterIP") != "None":
        _drop(service.get("spec"), *_SERVICE_ADDRESSES)
    for port in dig(service, "spec", "ports") or ():
        _drop(port, "nodePort")
    return service


def expected(kind: Kind, before: Object | None, dry_run: Object, sent: Any) -> Object:
    """Return the visible content of a dry run, with ALLOCATED for each value that the real write will choose anew."""
    content = visible(kind, dry_run, sent)
    if kind.label == "Service":
        known = {str(holder[key]) for service in (before, sent) for holder, key in _addresses(service)}
        patch_text = json.dumps(sent) if isinstance(sent, list) else ""
        known |= set(re.findall(r"[\w.:]+", patch_text))
        spec = content.get("spec") or {}
        if str(spec.get("clusterIP")) in known:
            known.add(str(spec.get("clusterIPs")))
        for holder, key in _addresses(content):
            if str(holder[key]) not in known:
                holder[key] = ALLOCATED
    if before is not None:
        return content
    generated = {dig(dry_run, "metadata", "uid")}
    if kind.label == "Pod":
        added = _volume_names(dry_run) - _volume_names(sent)
        generated |= {name for name in added if name.startswith("kube-api-access-")}
    marked: Object = _mark(content, generated - {None})
    return marked


def _addresses(service: Any) -> list[tuple[Object, str]]:
    spec = dig(service, "spec")
    ports = dig(spec, "ports")
    places = [(spec, key) for key in _SERVICE_ADDRESSES]
    places += [(port, "nodePort") for port in (ports if isinstance(ports, list) else ())]
    return [(holder, key) for holder, key in places if dig(holder, key)]


def _volume_names(pod: Any) -> set[str]:
    return {str(dig(volume, "name")) for volume in dig(pod, "spec", "volumes") or ()}


def _mark(value: Any, generated: set[str]) -> Any:
    if isinstance(value, dict):
        return {key: _mark(child, generated) for key, child in value.items()}
    if isinstance(value, list):
        return [_mark(child, generated) for child in value]
    return ALLOCATED if value in generated else value


def _drop(mapping: Any, *keys: str) -> None:
    for key in keys if isinstance(mapping, dict) else ():
        mapping.pop(key, None)
