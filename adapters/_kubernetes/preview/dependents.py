"""Finds the objects that a deletion takes with it."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Final

from adapters._kubernetes.connection.api import Api, in_parallel
from adapters._kubernetes.drafting.drafts import Draft, KubeCall, earlier_drafts
from adapters._kubernetes.objects.fields import Object, dig
from adapters._kubernetes.objects.kinds import DEFINITION, NAMESPACE, Address, Kind, defined_kinds

PAGE_SIZE: Final = 500
PAGES_MAX: Final = 10
CONTROLLER_MANAGER: Final = "kube-controller-manager"
_METADATA_ONLY: Final = "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io,application/json"
_REBUILT_KINDS: Final = frozenset(
    {"ReplicaSet", "Pod", "ControllerRevision", "Job", "EndpointSlice", "Endpoints", "Lease"}
)
_IN_EVERY_NAMESPACE: Final = frozenset({("ServiceAccount", "default"), ("ConfigMap", "kube-root-ca.crt")})


@dataclass(frozen=True, slots=True)
class Dependent:
    """`is_adopted` if its owner was not set by whoever wrote its content. `is_generated` if Kubernetes wrote that."""

    address: Address
    uid: str
    owners: frozenset[str]
    is_handmade: bool = False
    created: str = ""
    is_adopted: bool = False
    is_generated: bool = False

    @property
    def is_rebuilt(self) -> bool:
        """Whether a controller makes it from another object, and replaces it whenever it needs to."""
        label = self.address.kind.label
        if label in ("Endpoints", "Lease") or (label, self.address.name) in _IN_EVERY_NAMESPACE:
            return not self.is_handmade
        return bool(self.owners) and label in _REBUILT_KINDS


@dataclass(frozen=True, slots=True)
class Dependents:
    """`unlisted` names the kinds that could not be listed to the end. `kept` are orphaned instead of deleted."""

    found: tuple[Dependent, ...] = ()
    unlisted: tuple[str, ...] = ()
    kept: tuple[Dependent, ...] = ()

    @property
    def lasting(self) -> list[str]:
        """The names of those that would be lost for good."""
        return sorted(str(each.address) for each in self.found if not each.is_rebuilt)


async def find_dependents(call: KubeCall, draft: Draft) -> Dependents:
    """Follow owner references as the garbage collector does, from the objects that the deletion removes directly."""
    assert draft.before is not None
    address = draft.address
    namespace = address.name if address.kind.label == NAMESPACE else address.namespace
    objects, unlisted = await _list_all(call.client, namespace)
    gone = {draft.before["metadata"].get("uid")}
    for earlier in earlier_drafts(call):
        listed = objects.pop(str(earlier.address), None)
        if earlier.after is None:
            owners = {listed.uid} if listed and not earlier.request.keeps_dependents else set()
            for each in _collect(objects, owners):
                del objects[str(each.address)]
        elif namespace in ("", earlier.address.namespace):
            objects[str(earlier.address)] = _dependent(earlier.address.kind, earlier.after)
    objects.pop(str(address), None)
    if address.kind.label == NAMESPACE:
        return Dependents(tuple(objects.values()), unlisted)
    defined = {kind.label for kind in defined_kinds(draft.before)} if address.kind.label == DEFINITION else set()
    direct = [each for each in objects.values() if each.address.kind.label in defined]
    if address.kind.label == "Service" and (endpoints := objects.pop(f"Endpoints {address.full_name}", None)):
        direct.append(replace(endpoints, is_handmade=not dig(draft.before, "spec", "selector")))
    if draft.request.keeps_dependents:
        return Dependents(tuple(direct), kept=tuple(_collect(objects, gone)))
    return Dependents((*direct, *_collect(objects, gone | {each.uid for each in direct})), unlisted)


def _collect(objects: dict[str, Dependent], gone: set[str]) -> list[Dependent]:
    """Return the objects that are left without any owner."""
    collected: list[Dependent] = []
    while more := [each for each in objects.values() if each.owners and each.owners <= gone and each.uid not in gone]:
        collected += more
        gone = gone | {each.uid for each in more}
    return collected


async def _list_all(api: Api, namespace: str) -> tuple[dict[str, Dependent], tuple[str, ...]]:
    """Return the objects in a namespace, or in the whole cluster, by name. Events are left out."""
    discovered, unlisted = await api.discover()
    kinds: dict[str, Kind] = {}
    for kind in discovered:
        if {"list", "delete"} <= set(kind.verbs) and kind.label != "Event" and (kind.is_namespaced or not namespace):
            kinds.setdefault(kind.label, kind)
    objects: dict[str, Dependent] = {}
    lists = await in_parallel(_list_kind(api, kind, namespace) for kind in kinds.values())
    for kind, (items, is_complete) in zip(kinds.values(), lists, strict=True):
        objects |= {str(each.address): each for each in items}
        if not is_complete:
            unlisted.append(kind.label)
    return objects, tuple(sorted(unlisted))


async def _list_kind(api: Api, kind: Kind, namespace: str) -> tuple[list[Dependent], bool]:
    items, is_complete = await list_metadata(api, kind, namespace)
    return [_dependent(kind, item) for item in items], is_complete


async def list_metadata(api: Api, kind: Kind, namespace: str) -> tuple[list[Object], bool]:
    """Return the metadata of a kind's objects, except those being deleted, and whether the list is complete."""
    found: list[Object] = []
    query = {"limit": str(PAGE_SIZE)}
    for _ in range(PAGES_MAX):
        page = await api.read_if_possible(kind.path(namespace), query, _METADATA_ONLY)
        if page is None:
            break
        items = page.get("items") or ()
        found += [item for item in items if not item["metadata"].get("deletionTimestamp")]
        if not (token := page["metadata"].get("continue")):
            return found, True
        query["continue"] = token
    return found, False


def _dependent(kind: Kind, stored: Object) -> Dependent:
    metadata = stored["metadata"]
    address = Address(kind, metadata.get("namespace", ""), metadata["name"])
    owners = frozenset(owner.get("uid") for owner in metadata.get("ownerReferences") or ())
    fields = [(each.get("manager"), each.get("fieldsV1") or {}) for each in metadata.get("managedFields") or ()]
    authors = {manager for manager, owned in fields if owned.keys() - {"f:metadata", "f:status"}}
    adopters = {manager for manager, owned in fields if "f:ownerReferences" in owned.get("f:metadata", ())}
    return Dependent(
        address,
        metadata.get("uid") or str(address),
        owners,
        created=metadata.get("creationTimestamp") or "",
        is_adopted=bool(authors and adopters) and authors.isdisjoint(adopters),
        is_generated=CONTROLLER_MANAGER in authors,
    )
