"""A write that is ready to be shown or sent, and what a plan's earlier calls leave for it."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any, Final

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.connection.requests import MANAGER, Request
from adapters.kubernetes.objects.content import expected, signed, visible, with_record_of
from adapters.kubernetes.objects.edits import comparable, without_replicas
from adapters.kubernetes.objects.fields import ALLOCATED, Difference, Object, differences, dig, digest, fields_of
from adapters.kubernetes.objects.kinds import DEFINITION, Address, Kind, defined_kinds
from remit import Call, ChangeAction, Rejected

KubeCall = Call[Any, Api]
RESTORED_BY: Final = f"{MANAGER}-undo-"
"""Followed by the former UID, this is the field manager of an object that an undo has recreated."""


@dataclass(frozen=True, kw_only=True)
class Draft:
    """A write and its predicted result.

    Attributes:
        before: The stored object, or what a plan's earlier calls leave. None if there is none.
        after: The object afterwards. None after a deletion.
        pin: Identifies the object in the approval. It is usually the UID, and None until the object exists.
        is_provisional: The result depends on an earlier call of the plan in a way that is not known yet.
        is_predicted: Remit computed `after`, so its managedFields are not those that the write will leave.
        is_named_later: The name is generated, and differs from this one when the write is made.
        waits: An object of that name is being deleted, and must be gone first.
        fallback: What to send instead if an address in the request is taken.
        dropped: The requested fields that the cluster will not store.
        manifest: The manifest that the write applies to an existing object.
        staying: The fields that stay although that manifest omits them.
        updates_record: It also updates kubectl's copy of the last manifest, which is not shown as a change.
        former_owners: For an undo, the managedFields from before the original write.
        awaits_replacement: It deletes a pod, and a plan goes on only once another is ready in its place.
    """

    address: Address
    request: Request
    before: Object | None
    after: Object | None
    pin: str | None = None
    notes: tuple[str, ...] = ()
    is_provisional: bool = False
    is_predicted: bool = False
    is_named_later: bool = False
    waits: bool = False
    fallback: Request | None = None
    dropped: tuple[str, ...] = ()
    manifest: Object | None = None
    staying: tuple[str, ...] = ()
    updates_record: bool = False
    former_owners: tuple[Object, ...] = ()
    awaits_replacement: bool = False

    @property
    def action(self) -> ChangeAction:
        if self.after is None:
            return ChangeAction.DELETE
        return ChangeAction.CREATE if self.before is None else ChangeAction.CHANGE

    @property
    def deletes_pod(self) -> bool:
        return self.address.kind.label == "Pod" and self.before is not None and self.after is None

    @cached_property
    def old(self) -> Object | None:
        """The visible content before the write."""
        return self.before and visible(self.address.kind, self.before)

    @cached_property
    def new(self) -> Object | None:
        """The visible content after the write."""
        new = self.after and expected(self.address.kind, self.before, self.after, self.request.body)
        if new and self.old and self.updates_record and self.address.kind.is_secret:
            return with_record_of(self.old, new)  # both are hidden
        return new

    @cached_property
    def shown(self) -> Object | None:
        """The same without the update of kubectl's record, which only repeats the other changes."""
        if self.old and self.new and self.updates_record:
            return with_record_of(self.old, self.new)
        return self.new

    @cached_property
    def changed_fields(self) -> list[Difference]:
        return list(differences(self.old, self.shown)) if self.old and self.shown else []

    @property
    def changes_nothing(self) -> bool:
        return (self.before is None) == (self.after is None) and not self.changed_fields

    @property
    def state(self) -> Object:
        """What the approval signs besides `pin`. For a new object it is the manifest, which is known in advance."""
        return self._state(self.new, self._guarded)

    @property
    def former_state(self) -> Object:
        """The state as release 0.4.0 computed it, which the commands that it accepted still have."""
        return self._state(self.shown, partial(signed, self.address.kind))

    def _guarded(self, content: Object) -> Object:
        """Return the content whose change stops the write. An autoscaler may change `replicas` at any time."""
        content = comparable(self.address.kind, content)
        if any(each.path == "spec.replicas" for each in self.changed_fields):
            return content
        is_idle_deletion = self.after is None and dig(content, "spec", "replicas") == 0
        return content if is_idle_deletion else without_replicas(content)

    def _state(self, new: Object | None, guarded: Callable[[Object], Object]) -> Object:
        kind = self.address.kind
        path = kind.path(self.address.namespace) if self.is_named_later else self.address.path
        state = {"action": str(self.action), "path": path}
        if self.old is None:
            manifest = self.request.body and visible(kind, self.request.body)
            if self.is_named_later:
                manifest["metadata"]["name"] = ALLOCATED
            return state | {"after": digest(manifest)}
        return state | {
            "before": digest(guarded(self.old)),
            "after": digest(new and guarded(new)),
            "shown": digest(fields_of(self.changed_fields)),
        }


def record(call: KubeCall, draft: Draft) -> None:
    """Let the plan's later previews start from this write's result."""
    if not (draft.changes_nothing or draft.is_named_later):
        call.planned[_key(draft.address)] = draft


def earlier_draft(call: KubeCall, address: Address) -> Draft | None:
    """Return the last write to the object among the plan's earlier calls."""
    earlier: Draft | None = call.planned.get(_key(address))
    if earlier and earlier.after and earlier.address.kind.api_version != address.kind.api_version:
        message = f"The plan uses {address} in two API versions. Use {earlier.address.kind.api_version} in each call."
        raise Rejected("mixed_versions", message)
    return earlier


def earlier_drafts(call: KubeCall) -> list[Draft]:
    return [each for each in call.planned.values() if isinstance(each, Draft)]


def planned_kinds(call: KubeCall) -> list[Kind]:
    """Return the custom kinds that the plan's earlier calls define."""
    definitions = (each.after for each in earlier_drafts(call) if each.address.kind.label == DEFINITION)
    return [kind for definition in definitions if definition for kind in defined_kinds(definition)]


async def starting_point(call: KubeCall, address: Address) -> tuple[Object | None, Object | None, Draft | None]:
    """Return the stored object, the object as the plan's earlier calls leave it, and the last of those calls."""
    live = await call.client.read(address.path)
    earlier = earlier_draft(call, address)
    if earlier is not None:
        return live, earlier.after, earlier
    deleted = {each.address.path for each in earlier_drafts(call) if each.after is None or each.waits}
    is_in_deleted_namespace = f"/api/v1/namespaces/{address.namespace}" in deleted
    return live, None if is_in_deleted_namespace else live, None


def managers_of(stored: Object) -> set[str]:
    entries = dig(stored, "metadata", "managedFields") or ()
    return {entry.get("manager", "") for entry in entries if entry.get("subresource") != "status"}


def is_written_by(manager: str, stored: Object) -> bool:
    """An object without any content, such as an empty ConfigMap, has no manager."""
    return manager in (managers_of(stored) or {manager})


def identity(stored: Object) -> str:
    """Return the object's UID, or the one that it had before an undo recreated it."""
    restored = sorted(name.removeprefix(RESTORED_BY) for name in managers_of(stored) if name.startswith(RESTORED_BY))
    return restored[0] if restored else str(dig(stored, "metadata", "uid"))


def _key(address: Address) -> str:
    return json.dumps([address.kind.label, address.namespace, address.name])
