"""Tells an edit, which stops a write or an undo, from what autoscalers and other controllers do by themselves."""

import re
from collections.abc import Collection
from typing import Final

from adapters.kubernetes.objects.content import signed
from adapters.kubernetes.objects.fields import Object, dig, digest
from adapters.kubernetes.objects.kinds import Kind
from adapters.kubernetes.objects.managed_fields import Owner, entries_of, owned_paths

_REPORTED: Final = re.compile(
    r"field\.cattle\.io/publicEndpoints|cattle\.io/status|lifecycle\.cattle\.io/.*"
    r"|metallb\.(io|universe\.tf)/ip-allocated-from-pool|notified\.notifications\.argoproj\.io"
    r"|rollout\.argoproj\.io/(revision|workload-generation)|kopf\.zalando\.org/last-handled-configuration"
    r"|cni\.projectcalico\.org/(podIPs?|containerID)|k8s\.v1\.cni\.cncf\.io/networks?-status"
    r"|ingress\.kubernetes\.io/(https-forwarding-rule|https-target-proxy|redirect-url-map|ssl-cert)"
    r"|service\.kubernetes\.io/(backend-service|firewall-rule(-for-hc)?|healthcheck|(tcp|udp)-forwarding-rule)"
    r"|openshift\.io/sa\.scc\..*"
)
"""Annotations in which well-known controllers outside Kubernetes itself report their state."""
_CONTROLLER_NAME: Final = re.compile(r"controller|operator|manager|autoscaler|agent|rancher|keda|reloader", re.I)
_DEPLOYER_NAME: Final = re.compile(r"kubectl|helm|argocd|kustomize")


def comparable(kind: Kind, content: Object, *, ignored_annotations: Collection[str] = ()) -> Object:
    """Return visible content without what controllers maintain."""
    content = signed(kind, content)
    annotations = content["metadata"].pop("annotations", {})
    kept = {key: text for key, text in annotations.items() if not _REPORTED.fullmatch(key)}
    kept = {key: text for key, text in kept.items() if key not in ignored_annotations}
    if kept:
        content["metadata"]["annotations"] = kept
    return content


def state_digests(kind: Kind, content: Object) -> set[str]:
    """Return the digests that an approval of this content may have, also one by release 0.4.0."""
    guarded = comparable(kind, content)
    return {digest(each) for each in (guarded, without_replicas(guarded), signed(kind, content))}


def without_replicas(content: Object) -> Object:
    if not isinstance(content.get("spec"), dict):
        return content
    return content | {"spec": {key: value for key, value in content["spec"].items() if key != "replicas"}}


def is_autoscaled(stored: Object) -> bool:
    """Whether a controller has set the current number of replicas."""
    return any(
        ("f:spec", "f:replicas") in paths and owner.subresource == "scale" and "kubectl" not in owner.manager
        for owner, paths in owned_paths(entries_of(stored)).items()
    )


def controller_annotations(stored: Object) -> set[str]:
    """Return the annotations that only controllers have set."""
    owned = owned_paths(entries_of(stored))
    reporters = {owner.manager for owner in owned if owner.subresource == "status"}

    def is_controller(owner: Owner) -> bool:
        is_named_so = owner.manager in reporters or bool(_CONTROLLER_NAME.search(owner.manager))
        return is_named_so and not _DEPLOYER_NAME.match(owner.manager)

    found = set()
    for key in dig(stored, "metadata", "annotations") or ():
        owners = [owner for owner, paths in owned.items() if ("f:metadata", "f:annotations", f"f:{key}") in paths]
        if owners and all(map(is_controller, owners)):
            found.add(key)
    return found
