"""What an object's metadata says about its owners and its origin."""

from dataclasses import dataclass
from typing import Final

from adapters.kubernetes.objects.fields import Object
from adapters.kubernetes.objects.kinds import Address, Kind

CONTROLLER_MANAGER: Final = "kube-controller-manager"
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


def as_dependent(kind: Kind, stored: Object) -> Dependent:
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
