"""What Argo CD and Flux delete with one of their objects. They track it in its status, without owner references."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from adapters.kubernetes.drafting.drafts import Draft
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import DEFINITION, NAMESPACE, is_built_in_group
from adapters.kubernetes.preview.actions import ARGO_APPLICATION
from remit import Change, ChangeAction, plural

_ARGO_FINALIZER: Final = "resources-finalizer.argocd.argoproj.io"
_HELM_RELEASE: Final = "HelmRelease.helm.toolkit.fluxcd.io"
_KUSTOMIZATION: Final = "Kustomization.kustomize.toolkit.fluxcd.io"
_HOLDS_DATA: Final = ("PersistentVolumeClaim", "PersistentVolume", NAMESPACE, DEFINITION)


@dataclass(frozen=True, slots=True)
class Managed:
    """`program` is empty if no known program deletes anything with the object."""

    program: str = ""
    changes: tuple[Change, ...] = ()
    notes: tuple[str, ...] = ()

    @property
    def is_complete(self) -> bool:
        return bool(self.changes or not self.program)

    @property
    def dangers(self) -> list[str]:
        if not self.program:
            return []
        if not self.changes:
            return [f"{self.program} also deletes everything that it deployed, which Remit cannot list"]
        holders = [f"{each.kind} {each.name}" for each in self.changes if each.kind in _HOLDS_DATA]
        data = f", including {holders[0]} and its data" if holders else ""
        count = len(self.changes)
        return [f"{self.program} also deletes the {count:,} {plural('object', count)} that it manages{data}"]


def managed_objects(draft: Draft) -> Managed:
    """Return what a deletion takes with it, by the object's own status."""
    if draft.before is None or draft.after is not None:
        return Managed()
    stored = draft.before
    label = draft.address.kind.label
    if label == ARGO_APPLICATION:
        return _of_application(stored)
    if dig(stored, "spec", "suspend"):
        return Managed()
    if label == _HELM_RELEASE:
        return Managed("Flux")
    return _of_kustomization(stored) if label == _KUSTOMIZATION else Managed()


def nested_deletions(others: Iterable[Change]) -> list[str]:
    """Return notes on the deleted dependents that manage objects themselves, as in an ApplicationSet."""
    kinds = sorted({each.kind for each in others} & {ARGO_APPLICATION, _HELM_RELEASE, _KUSTOMIZATION})
    return [f"Each deleted {kind} may take what it deployed with it. That is not listed." for kind in kinds]


def _of_application(application: Object) -> Managed:
    finalizers = dig(application, "metadata", "finalizers") or ()
    if not any(each.startswith(_ARGO_FINALIZER) for each in finalizers):
        return Managed(notes=("It has no resources finalizer, so the objects that Argo CD deployed for it stay.",))
    changes = [
        _deletion(each.get("group") or "", each["kind"], each.get("namespace") or "", each["name"])
        for each in dig(application, "status", "resources") or ()
        if dig(each, "kind") not in (None, DEFINITION) and dig(each, "name")  # Argo CD keeps definitions
    ]
    cluster = dig(application, "spec", "destination", "name") or dig(application, "spec", "destination", "server")
    notes = [f"Those objects are in the cluster {cluster}."] if cluster else []
    notes.append("Argo CD keeps an object that has the sync option Delete=false. Remit did not check for that.")
    return Managed("Argo CD", _data_first(changes), tuple(notes))


def _of_kustomization(kustomization: Object) -> Managed:
    policy = dig(kustomization, "spec", "deletionPolicy") or "MirrorPrune"
    if policy == "Orphan" or (policy == "MirrorPrune" and not dig(kustomization, "spec", "prune")):
        return Managed()
    identifiers = (str(dig(each, "id")) for each in dig(kustomization, "status", "inventory", "entries") or ())
    parts = (each.split("_") for each in identifiers)  # NAMESPACE_NAME_GROUP_KIND
    changes = [_deletion(each[-2], each[-1], each[0], "_".join(each[1:-2])) for each in parts if len(each) >= 4]
    return Managed("Flux", _data_first(changes))


def _deletion(group: str, kind: str, namespace: str, name: str) -> Change:
    label = kind if is_built_in_group(group) else f"{kind}.{group}"
    return Change(kind=label, name=f"{namespace}/{name}".removeprefix("/"), action=ChangeAction.DELETE)


def _data_first(changes: list[Change]) -> tuple[Change, ...]:
    """A page names only the first changes of a long list."""
    return tuple(sorted(changes, key=lambda each: (each.kind not in _HOLDS_DATA, each.kind, each.name)))
