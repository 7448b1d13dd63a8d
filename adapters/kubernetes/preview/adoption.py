"""Finds the existing objects that a new object takes over. Deleting the new object would delete them too."""

import re
from dataclasses import dataclass, replace
from typing import Final

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.connection.requests import MANAGER
from adapters.kubernetes.drafting.drafts import Draft, KubeCall, earlier_drafts, managers_of
from adapters.kubernetes.objects.dependent import CONTROLLER_MANAGER
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import Address, Kind
from adapters.kubernetes.objects.label_selectors import selects
from adapters.kubernetes.preview.dependents import list_metadata

POD: Final = Kind(api_version="v1", name="Pod", plural="pods", is_namespaced=True)
CLAIM: Final = Kind(api_version="v1", name="PersistentVolumeClaim", plural="persistentvolumeclaims", is_namespaced=True)
REPLICA_SET: Final = Kind(api_version="apps/v1", name="ReplicaSet", plural="replicasets", is_namespaced=True)
REVISION: Final = Kind(
    api_version="apps/v1", name="ControllerRevision", plural="controllerrevisions", is_namespaced=True
)
VOLUMES_PATH: Final = "/api/v1/persistentvolumes"
_ADOPTED_KINDS: Final = {
    "Deployment": (REPLICA_SET, POD),
    "StatefulSet": (POD, REVISION),
    "DaemonSet": (POD, REVISION),
    "ReplicaSet": (POD,),
    "ReplicationController": (POD,),
    "Job": (POD,),
}
"""The first kind of each controller is the one that it runs. The others only come with those."""


@dataclass(frozen=True, slots=True)
class Adoption:
    """`objects` maps UIDs to addresses. `unlisted` is a kind that may have more of them."""

    objects: dict[str, Address]
    unlisted: str = ""


async def find_adopted(call: KubeCall, draft: Draft) -> Adoption:
    """Return what the controller of a created workload will adopt, after the plan's earlier calls."""
    kinds = _ADOPTED_KINDS.get(draft.address.kind.label, ())
    if draft.before is not None or not kinds or not (selector := _selector(draft)):
        return Adoption({})
    namespace = draft.address.namespace
    released = {dig(each.before, "metadata", "uid") for each in earlier_drafts(call) if each.request.keeps_dependents}
    adopted: dict[str, Address] = {}
    unlisted = ""
    for kind in kinds:
        items, is_complete = await list_metadata(call.client, kind, namespace)
        if not is_complete and kind == kinds[0]:
            unlisted = kind.label
        for metadata in (item["metadata"] for item in items):
            controllers = {each["uid"] for each in metadata.get("ownerReferences") or () if each.get("controller")}
            is_selected = selects(selector, metadata.get("labels")) and _is_member(draft.address, kind, metadata)
            if is_selected and controllers <= released:
                adopted[metadata["uid"]] = Address(kind, namespace, metadata["name"])
    if deletes_claims(draft.after, "whenDeleted"):
        claims, is_complete = await claims_of(call.client, draft.address, draft.after)
        adopted |= {uid: claim for uid, claim in claims.items() if ordinal(claim) in ordinals(draft.after)}
        unlisted = unlisted or ("" if is_complete else CLAIM.label)
    return Adoption(adopted, unlisted)


async def claims_of(api: Api, address: Address, content: Object | None) -> tuple[dict[str, Address], bool]:
    """Return by UID the claims that are named after a StatefulSet's templates, and whether the list is complete."""
    templates = dig(content, "spec", "volumeClaimTemplates") if address.kind.label == "StatefulSet" else None
    if not templates:
        return {}, True
    prefixes = {f"{dig(each, 'metadata', 'name')}-{address.name}" for each in templates}
    items, is_complete = await list_metadata(api, CLAIM, address.namespace)
    claims = {}
    for metadata in (item["metadata"] for item in items):
        prefix, _, number = metadata["name"].rpartition("-")
        if prefix in prefixes and number.isdecimal():
            claims[metadata["uid"]] = Address(CLAIM, address.namespace, metadata["name"])
    return claims, is_complete


def deletes_claims(content: Object | None, event: str) -> bool:
    """Whether a StatefulSet's retention policy deletes its claims `whenDeleted` or `whenScaled`."""
    return bool(dig(content, "spec", "persistentVolumeClaimRetentionPolicy", event) == "Delete")


def ordinals(stateful_set: Object | None) -> range:
    start = dig(stateful_set, "spec", "ordinals", "start") or 0
    replicas = dig(stateful_set, "spec", "replicas")
    return range(start, start + (1 if replicas is None else replicas))


def ordinal(member: Address) -> int:
    """Return the number at the end of the name of a StatefulSet's pod or claim."""
    return int(member.name.rpartition("-")[2])


async def why_undo_would_destroy(call: KubeCall, draft: Draft) -> str:
    """Return a sentence if no undo of the write could spare an object that exists now."""
    label = draft.address.kind.label
    if draft.after is None:
        return ""
    if draft.before is not None:
        return await _why_scaling_back_destroys(call, draft) if label == "StatefulSet" else ""
    if label == "Service":
        return await _why_service_destroys(call, draft)
    if label == CLAIM.label:
        return await _why_claim_destroys(call, draft)
    adoption = await find_adopted(call, draft)
    if adoption.unlisted:
        return f"Remit could not list every {adoption.unlisted}, so an undo might delete existing ones that it adopts."
    if label == "StatefulSet" and deletes_claims(draft.after, "whenScaled"):
        pods = (each for each in adoption.objects.values() if each.kind == POD)
        if any(ordinal(each) not in ordinals(draft.after) for each in pods):
            return "It removes existing pods and deletes their volume claims, because whenScaled is Delete."
    return ""


async def _why_scaling_back_destroys(call: KubeCall, draft: Draft) -> str:
    added = set(ordinals(draft.after)) - set(ordinals(draft.before))
    if not (added and deletes_claims(draft.before, "whenScaled")):
        return ""
    claims, _ = await claims_of(call.client, draft.address, draft.after)
    if any(ordinal(each) in added for each in claims.values()):
        return (
            "The added pods use existing volume claims. Scaling back would delete them, because whenScaled is Delete."
        )
    return ""


async def _why_service_destroys(call: KubeCall, draft: Draft) -> str:
    """The cluster deletes a Service's Endpoints with it by their name, whatever the deletion's options are."""
    address = replace(draft.address, kind=replace(POD, name="Endpoints", plural="endpoints"))
    endpoints = await call.client.read_if_possible(address.path)
    if endpoints and managers_of(endpoints) - {MANAGER, CONTROLLER_MANAGER}:
        return "Endpoints of that name exist, and the cluster would delete them with the Service."
    return ""


async def _why_claim_destroys(call: KubeCall, draft: Draft) -> str:
    spec = dig(draft.after, "spec") or {}
    name = spec.get("volumeName")
    if not (name or spec.get("selector") or spec.get("storageClassName") == ""):
        return ""
    listed = await call.client.read_if_possible(VOLUMES_PATH)
    planned = [each.after for each in earlier_drafts(call) if each.address.kind.label == "PersistentVolume"]
    volumes = {each["metadata"]["name"]: each for each in (*(dig(listed, "items") or ()), *planned) if each}
    if name:
        candidates = [volumes.get(name)]
    else:
        candidates = [each for each in volumes.values() if _is_available(each, spec.get("storageClassName") or "")]
    if listed is not None and all(map(is_retained, candidates)):
        return ""
    return "It binds an existing volume, and deleting the claim may delete that volume and its data."


def is_retained(volume: Object | None) -> bool:
    """Whether the volume is known to keep its data when its claim is deleted."""
    return volume is not None and dig(volume, "spec", "persistentVolumeReclaimPolicy") in (None, "Retain")


def _is_available(volume: Object, storage_class: str) -> bool:
    is_bound = dig(volume, "spec", "claimRef", "uid")
    return not is_bound and (dig(volume, "spec", "storageClassName") or "") == storage_class


def _selector(draft: Draft) -> Object:
    """Without `manualSelector`, a Job selects by its own new UID."""
    label = draft.address.kind.label
    selector = dig(draft.after, "spec", "selector") or {}
    if label == "Job" and not dig(draft.after, "spec", "manualSelector"):
        return {}
    return {"matchLabels": selector} if label == "ReplicationController" and selector else selector


def _is_member(owner: Address, kind: Kind, metadata: Object) -> bool:
    """A StatefulSet also tests a pod's name, and a Deployment's ReplicaSets test the hash of its template."""
    if kind == POD and owner.kind.label == "StatefulSet":
        return bool(re.fullmatch(rf"{re.escape(owner.name)}-\d+", metadata["name"]))
    if kind == POD and owner.kind.label == "Deployment":
        return "pod-template-hash" in (metadata.get("labels") or {})
    return True
