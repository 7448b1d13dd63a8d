"""Recognizes the tools that deploy an object, and Remit's own field managers."""

from typing import Final

from adapters.kubernetes.connection.requests import MANAGER
from adapters.kubernetes.drafting.drafts import RESTORED_BY
from adapters.kubernetes.objects.content import LAST_APPLIED
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.managed_fields import APPLY, Owner, entries_of, owned_paths

HELM_RELEASE: Final = "meta.helm.sh/release-name"
MARKS: Final = {
    HELM_RELEASE: "Helm manages it in release {}. The next upgrade may reverse this.",
    "argocd.argoproj.io/tracking-id": "Argo CD manages it in application {}. The next sync may reverse this.",
    "argocd.argoproj.io/instance": "Argo CD manages it in application {}. The next sync may reverse this.",
    "kustomize.toolkit.fluxcd.io/name": "Flux manages it in Kustomization {}. The next sync may reverse this.",
}
"""The labels and annotations that deployment tools leave, and what the approver is told about each."""
REMIT: Final = Owner(MANAGER, APPLY)
KUBECTL: Final = Owner("kubectl", APPLY)
"""The owner of what `kubectl apply --server-side` sets."""
_PROGRAMS: Final = {
    "helm": "Helm",
    "argocd": "Argo CD",
    "kustomize-controller": "Flux",
    "helm-controller": "Flux",
    "kubectl": "kubectl",
}


def is_remit(manager: str) -> bool:
    return manager == MANAGER or manager.startswith(RESTORED_BY)


def program_of(manager: str) -> str:
    """Return the name of the deployment tool that uses the field manager, or nothing."""
    return _PROGRAMS.get(manager) or _PROGRAMS.get(manager.partition("-")[0], "")


def marks_of(stored: Object) -> dict[str, str]:
    """Return the labels and annotations together."""
    metadata = stored["metadata"]
    return (metadata.get("labels") or {}) | (metadata.get("annotations") or {})


def is_applied_by_others(stored: Object) -> bool:
    """Whether another tool deploys the object by server-side apply, and so fails on a field that Remit owns."""
    if marks_of(stored).keys() & MARKS.keys():
        return True
    owners = owned_paths(entries_of(stored))
    appliers = {each.manager for each in owners if each.operation == APPLY and not each.subresource} - {MANAGER}
    if REMIT in owners:  # any other is a controller that adds to Remit's own object
        return any(map(program_of, appliers))
    return bool(appliers)


def has_record(stored: Object) -> bool:
    """Whether the object carries the copy of its manifest that a client-side `kubectl apply` compares with."""
    return bool(dig(stored, "metadata", "annotations", LAST_APPLIED))


def manifest_owner(stored: Object) -> Owner | None:
    """Return who owns what a manifest adds to the object. None leaves that free for any tool to set."""
    owners = owned_paths(entries_of(stored))
    if KUBECTL in owners:
        return KUBECTL
    if has_record(stored):
        record = ("f:metadata", "f:annotations", f"f:{LAST_APPLIED}")
        return next((each for each, paths in owners.items() if record in paths and not is_remit(each.manager)), None)
    return None if is_applied_by_others(stored) else REMIT
