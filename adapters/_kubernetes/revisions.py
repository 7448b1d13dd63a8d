"""The earlier revisions of a Deployment, which its ReplicaSets keep."""

from __future__ import annotations

from copy import deepcopy
from dataclasses import dataclass
from typing import Final

from adapters._kubernetes._api import Api
from adapters._kubernetes._fields import Object, dig
from adapters._kubernetes._kinds import Address
from remit import Rejected

LISTED_MAX: Final = 10
_NUMBER: Final = "deployment.kubernetes.io/revision"


@dataclass(frozen=True, slots=True)
class Revision:
    number: int
    template: Object
    cause: str


async def revision_to_restore(api: Api, address: Address, deployment: Object, wanted: int | str) -> Revision:
    """Return a revision by its number. The previous one is the latest whose pod template is not the current one."""
    if address.kind.label != "Deployment":
        raise Rejected("unsupported_kind", f"to_revision works for a Deployment, but not for a {address.kind.label}.")
    revisions = _revisions(deployment, await api.read(*_replica_sets(address, deployment)))
    for each in revisions:
        if each.number == wanted or (wanted == "previous" and each.template != deployment["spec"]["template"]):
            return each
    numbers = ", ".join(str(each.number) for each in revisions) or "none"
    missing = "previous revision" if wanted == "previous" else f"revision {wanted}"
    raise Rejected("no_revision", f"{address} has no {missing}. The cluster keeps these: {numbers}.")


async def revision_history(api: Api, address: Address, deployment: Object) -> list[Object]:
    """Describe the latest revisions for an agent. The list is empty if the account may not list ReplicaSets."""
    revisions = _revisions(deployment, await api.read_if_possible(*_replica_sets(address, deployment)))
    history = []
    for each in revisions[:LISTED_MAX]:
        images = [container.get("image") for container in each.template["spec"]["containers"]]
        entry = {"revision": each.number, "images": images}
        if each.cause:
            entry["change_cause"] = each.cause
        history.append(entry)
    return history


def _replica_sets(address: Address, deployment: Object) -> tuple[str, dict[str, str]]:
    labels = dig(deployment, "spec", "selector", "matchLabels") or {}
    selector = ",".join(f"{key}={value}" for key, value in labels.items())
    return f"/apis/apps/v1/namespaces/{address.namespace}/replicasets", {"labelSelector": selector}


def _revisions(deployment: Object, listed: Object | None) -> list[Revision]:
    """Return the revisions, the newest first."""
    revisions = []
    for replica_set in dig(listed, "items") or ():
        metadata = replica_set["metadata"]
        annotations = metadata.get("annotations") or {}
        owners = [owner["uid"] for owner in metadata.get("ownerReferences") or ()]
        if deployment["metadata"].get("uid") in owners and annotations.get(_NUMBER, "").isdecimal():
            template = deepcopy(replica_set["spec"]["template"])
            template["metadata"]["labels"].pop("pod-template-hash", None)
            cause = annotations.get("kubernetes.io/change-cause", "")
            revisions.append(Revision(int(annotations[_NUMBER]), template, cause))
    return sorted(revisions, key=lambda each: each.number, reverse=True)
