"""Finds the workloads and Ingresses that use an object which is to be deleted."""

from dataclasses import dataclass
from typing import Final

from adapters.kubernetes.connection.parallel import in_parallel
from adapters.kubernetes.drafting.drafts import Draft, KubeCall, earlier_drafts
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import Address, Kind
from adapters.kubernetes.objects.name_lists import list_first
from adapters.kubernetes.objects.references import INGRESS_REFERENCES, POD_REFERENCES, refers_to

NAMED_USERS_MAX: Final = 5
_OWNER_LEVELS_MAX: Final = 5
_POD_KINDS: Final = tuple(
    Kind(api_version=api_version, name=name, plural=f"{name.lower()}s", is_namespaced=True)
    for api_version, names in (
        ("v1", ("Pod", "ReplicationController")),
        ("apps/v1", ("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet")),
        ("batch/v1", ("Job", "CronJob")),
    )
    for name in names
)
_INGRESS: Final = Kind(api_version="networking.k8s.io/v1", name="Ingress", plural="ingresses", is_namespaced=True)

type _Key = tuple[str, str]
"""A kind's label and an object's name."""


@dataclass(frozen=True, slots=True)
class Users:
    """What uses an object.

    Attributes:
        names: Those that the plan's earlier calls leave, such as `Deployment web`.
        leaving: Those that the earlier calls delete or change. Their old pods may still run at this call's turn.
        unlisted: The kinds that could not be listed to the end.
        failed: Those of `unlisted` for which another try may work.
    """

    names: frozenset[str] = frozenset()
    leaving: frozenset[str] = frozenset()
    unlisted: tuple[str, ...] = ()
    failed: tuple[str, ...] = ()

    def dangers(self, target: Address) -> list[str]:
        if not self.names:
            return []
        return [f"{target.kind.label} {target.name} is used by {list_first(sorted(self.names), NAMED_USERS_MAX)}"]

    @property
    def notes(self) -> list[str]:
        if not self.unlisted:
            return []
        return [f"Remit could not list every {', '.join(self.unlisted)}, so it cannot tell what else uses it."]


async def find_users(call: KubeCall, target: Address) -> Users:
    """Pods come and go, so each one counts as the workload that controls it."""
    kinds = list(_POD_KINDS) if target.kind.label in POD_REFERENCES else []
    if target.kind.label in INGRESS_REFERENCES:
        kinds.append(_INGRESS)
    results = await in_parallel(lambda kind: call.client.read_objects(kind.path(target.namespace)), kinds)
    lists = {kind.label: listed for kind, listed in zip(kinds, results, strict=True)}
    objects = {(label, item["metadata"]["name"]): item for label, listed in lists.items() for item in listed.items}
    namespace = _Namespace(objects, {label for label, listed in lists.items() if listed.is_complete})
    drafts = {
        (each.address.kind.label, each.address.name): each
        for each in earlier_drafts(call)
        if each.address.namespace == target.namespace
    }
    planned = namespace.users_of(target, drafts)
    return Users(
        names=planned,
        leaving=namespace.users_of(target, {}) - planned,
        unlisted=tuple(label for label, listed in lists.items() if not listed.is_complete),
        failed=tuple(label for label, listed in lists.items() if listed.has_failed),
    )


@dataclass(frozen=True, slots=True)
class _Namespace:
    objects: dict[_Key, Object]
    complete_kinds: set[str]

    def users_of(self, target: Address, drafts: dict[_Key, Draft]) -> frozenset[str]:
        """Return the users as they will be after these writes."""
        users = set()
        for key, content in (self.objects | {key: draft.after for key, draft in drafts.items()}).items():
            label, _ = key
            is_user = content and refers_to(label, content, target) and not _has_ended(label, content)
            if is_user and (workload := self._workload_of(key, target, drafts)):
                users.add(" ".join(workload))
        return frozenset(users)

    def _workload_of(self, key: _Key, target: Address, drafts: dict[_Key, Draft]) -> _Key | None:
        """Return an object's topmost controller, or None if that is about to remove the object."""
        for _level in range(_OWNER_LEVELS_MAX):
            owner = _controller_of(self.objects.get(key))
            if owner is None:
                return key
            draft = drafts.get(owner)
            if draft and draft.request.keeps_dependents:
                return key
            owner_label, _ = owner
            is_owner_gone = owner_label in self.complete_kinds and owner not in self.objects
            if is_owner_gone or (draft and _releases(draft, target)):
                return None
            key = owner
        return key


def _controller_of(stored: Object | None) -> _Key | None:
    for owner in dig(stored, "metadata", "ownerReferences") or ():
        if owner.get("controller"):
            kind = Kind(api_version=owner["apiVersion"], name=owner["kind"], plural="", is_namespaced=True)
            return kind.label, owner["name"]
    return None


def _releases(draft: Draft, target: Address) -> bool:
    """Whether a write deletes a workload, or takes the target out of its template."""
    if draft.after is None:
        return True
    label = draft.address.kind.label
    return refers_to(label, draft.before or {}, target) and not refers_to(label, draft.after, target)


def _has_ended(label: str, content: Object) -> bool:
    """Whether it is a finished pod or Job, or an old revision of a Deployment."""
    if label == "Job":
        conditions = dig(content, "status", "conditions") or ()
        return any(each["type"] in ("Complete", "Failed") and each["status"] == "True" for each in conditions)
    if label == "ReplicaSet":
        return dig(content, "spec", "replicas") == 0 and _controller_of(content) is not None
    return label == "Pod" and dig(content, "status", "phase") in ("Succeeded", "Failed")
