"""Finds the objects that a deletion takes with it."""

from dataclasses import dataclass, replace

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.drafting.drafts import Draft, KubeCall, earlier_drafts
from adapters.kubernetes.objects.dependent import Dependent, as_dependent
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import DEFINITION, NAMESPACE, Address, Kind, defined_kinds


@dataclass(frozen=True, slots=True)
class Dependents:
    """`unlisted` names the kinds that could not be listed to the end. `kept` are orphaned instead of deleted."""

    found: tuple[Dependent, ...] = ()
    unlisted: tuple[str, ...] = ()
    kept: tuple[Dependent, ...] = ()
    failed: tuple[str, ...] = ()
    """Those of `unlisted` for which another try may work."""

    @property
    def lasting(self) -> list[str]:
        """The names of those that would be lost for good."""
        return sorted(str(each.address) for each in self.found if not each.is_rebuilt)


async def find_dependents(call: KubeCall, draft: Draft) -> Dependents:
    """Follow owner references as the garbage collector does, from the objects that the deletion removes directly."""
    assert draft.before is not None
    address = draft.address
    namespace = address.name if address.kind.label == NAMESPACE else address.namespace
    defined = {kind.label for kind in defined_kinds(draft.before)} if address.kind.label == DEFINITION else set()
    objects, gaps = await _list_all(call.client, namespace, address)
    gone = {draft.before["metadata"].get("uid")}
    for earlier in earlier_drafts(call):
        listed = objects.pop(str(earlier.address), None)
        if earlier.after is None:
            owners = {listed.uid} if listed and not earlier.request.keeps_dependents else set()
            for each in _collect(objects, owners):
                del objects[str(each.address)]
        elif namespace in ("", earlier.address.namespace):
            objects[str(earlier.address)] = as_dependent(earlier.address.kind, earlier.after)
    objects.pop(str(address), None)
    if address.kind.label == NAMESPACE:
        return replace(gaps, found=tuple(objects.values()))
    direct = [each for each in objects.values() if each.address.kind.label in defined]
    if address.kind.label == "Service" and (endpoints := objects.pop(f"Endpoints {address.full_name}", None)):
        direct.append(replace(endpoints, is_handmade=not dig(draft.before, "spec", "selector")))
    if draft.request.keeps_dependents:
        return Dependents(tuple(direct), kept=tuple(_collect(objects, gone)))
    return replace(gaps, found=(*direct, *_collect(objects, gone | {each.uid for each in direct})))


def _collect(objects: dict[str, Dependent], gone: set[str]) -> list[Dependent]:
    """Return the objects that are left without any owner."""
    collected: list[Dependent] = []
    while more := [each for each in objects.values() if each.owners and each.owners <= gone and each.uid not in gone]:
        collected += more
        gone = gone | {each.uid for each in more}
    return collected


async def _list_all(api: Api, namespace: str, target: Address) -> tuple[dict[str, Dependent], Dependents]:
    """Return the objects in a namespace or the whole cluster by name, except events, and the gaps in that list."""
    discovered = await api.discover()
    kinds: dict[str, Kind] = {}
    for kind in discovered.kinds:
        if {"list", "delete"} <= set(kind.verbs) and kind.label != "Event" and (kind.is_namespaced or not namespace):
            kinds.setdefault(kind.label, kind)
    listings = await api.read_inventory(tuple(kinds.values()), namespace, target)
    unlisted = [*discovered.missing, *(each.kind.label for each in listings if not each.is_complete)]
    failed = [*discovered.missing, *(each.kind.label for each in listings if each.has_failed)]
    objects = {name: each for listing in listings for name, each in listing.objects.items()}
    return objects, Dependents(unlisted=tuple(sorted(unlisted)), failed=tuple(failed))


async def list_metadata(api: Api, kind: Kind, namespace: str) -> tuple[list[Object], bool]:
    """Return the metadata of a kind's objects, except those being deleted, and whether the list is complete."""
    listed = await api.read_metadata(kind.path(namespace))
    return listed.items, listed.is_complete
