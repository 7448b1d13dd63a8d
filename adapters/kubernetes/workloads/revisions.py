"""The earlier revisions of a workload, which its ReplicaSets or ControllerRevisions keep."""

from copy import deepcopy
from dataclasses import dataclass
from typing import Final

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import Address
from remit import Rejected

LISTED_MAX: Final = 10
_NUMBER: Final = "deployment.kubernetes.io/revision"
_KEPT_IN: Final = {
    "Deployment": "replicasets",
    "DaemonSet": "controllerrevisions",
    "StatefulSet": "controllerrevisions",
}


@dataclass(frozen=True, slots=True)
class Revision:
    number: int
    template: Object
    cause: str


async def revision_to_restore(api: Api, address: Address, workload: Object, wanted: int | str) -> Revision:
    """Return a revision by its number. The previous one is the latest whose pod template is not the current one."""
    if address.kind.label not in _KEPT_IN:
        message = (
            f"to_revision works for a Deployment, DaemonSet or StatefulSet, but not for a {address.kind.label}. "
            "Undo the command that changed it, or patch the earlier values back."
        )
        raise Rejected("unsupported_kind", message)
    current = _as_written(workload["spec"]["template"])
    revisions = _revisions(workload, await api.read(*_listing(address, workload)))
    for each in revisions:
        if each.number == wanted or (wanted == "previous" and each.template != current):
            return each
    numbers = ", ".join(str(each.number) for each in revisions) or "none"
    missing = "previous revision" if wanted == "previous" else f"revision {wanted}"
    raise Rejected("no_revision", f"{address} has no {missing}. The cluster keeps these: {numbers}.")


async def revision_history(api: Api, address: Address, workload: Object) -> list[Object]:
    """Describe the latest revisions for an agent. The list is empty if the account may not list them."""
    if address.kind.label not in _KEPT_IN:
        return []
    revisions = _revisions(workload, await api.read_if_possible(*_listing(address, workload)))
    history = []
    for each in revisions[:LISTED_MAX]:
        images = [container.get("image") for container in each.template["spec"]["containers"]]
        entry = {"revision": each.number, "images": images}
        if each.cause:
            entry["change_cause"] = each.cause
        history.append(entry)
    return history


def _listing(address: Address, workload: Object) -> tuple[str, dict[str, str]]:
    labels = dig(workload, "spec", "selector", "matchLabels") or {}
    selector = ",".join(f"{key}={value}" for key, value in labels.items())
    return f"/apis/apps/v1/namespaces/{address.namespace}/{_KEPT_IN[address.kind.label]}", {"labelSelector": selector}


def _revisions(workload: Object, listed: Object | None) -> list[Revision]:
    """Return the revisions, the newest first."""
    revisions = []
    for item in dig(listed, "items") or ():
        metadata = item["metadata"]
        annotations = metadata.get("annotations") or {}
        owners = [owner["uid"] for owner in metadata.get("ownerReferences") or ()]
        number = str(item.get("revision", annotations.get(_NUMBER, "")))
        template = dig(item.get("data", item), "spec", "template")
        if workload["metadata"].get("uid") in owners and number.isdecimal() and template:
            cause = annotations.get("kubernetes.io/change-cause", "")
            revisions.append(Revision(int(number), _as_written(template), cause))
    return sorted(revisions, key=lambda each: each.number, reverse=True)


def _as_written(template: Object) -> Object:
    """A ControllerRevision holds a patch that replaces the template, and a ReplicaSet adds a label to its copy."""
    template = deepcopy(template)
    template.pop("$patch", None)
    template["metadata"].pop("creationTimestamp", None)  # older servers store it as null
    template["metadata"]["labels"].pop("pod-template-hash", None)
    return template
