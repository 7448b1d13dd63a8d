"""Tells from the stored object whether a write has landed, and reports what was stored."""

from dataclasses import replace
from typing import Final

from adapters.kubernetes.connection.requests import MANAGER
from adapters.kubernetes.drafting.drafts import KubeCall, identity, is_written_by
from adapters.kubernetes.objects.content import visible
from adapters.kubernetes.objects.edits import comparable, is_autoscaled, state_digests, without_replicas
from adapters.kubernetes.objects.fields import MISSING, Object, Overlap, carry_over, differences, dig, matches
from adapters.kubernetes.objects.kinds import Address, Kind
from adapters.kubernetes.objects.managed_fields import value_at
from adapters.kubernetes.objects.secrets import holds_values
from adapters.kubernetes.ownership.handover import saved_handover
from adapters.kubernetes.workloads.rollouts import rollout_state
from remit import ChangeAction, Conflict, ErrorCode, Result

DIFFERING_FIELDS_MAX: Final = 10


def has_landed(call: KubeCall, address: Address, live: Object | None) -> bool:
    """Return False if the write can safely be sent again. Raises Conflict if only a person can tell."""
    state = call.approved["object"]
    saved = call.saved or {}
    uid = dig(live, "metadata", "uid")
    is_approved_object = live is not None and (saved.get("uid") or call.approved.get("pin") or uid).startswith(uid)
    if state["action"] == ChangeAction.DELETE:
        if is_approved_object and getattr(call.args, "force", False):  # it may have been terminating before
            return bool(dig(live, "metadata", "deletionGracePeriodSeconds") == 0)
        return not is_approved_object or bool(dig(live, "metadata", "deletionTimestamp"))
    if state["action"] == ChangeAction.CREATE:
        if live is None and dig(saved, "after", "spec", "ttlSecondsAfterFinished") is None:
            return False
        if live is not None and (_is_created(call, address.kind, live) or _holds_new_field(call, address.kind, live)):
            return True
    elif live is not None and is_approved_object:
        if _is_changed(call, address.kind, live) or _holds_new_field(call, address.kind, live):
            return True
        if _is_untouched(call, address.kind, live):
            return False
    elif saved.get("is_final_removal"):
        return True
    raise Conflict(ErrorCode.CURRENT_VALUE_CHANGED, f"{address} is neither as it was before the write nor as approved.")


def result_of(call: KubeCall, address: Address, live: Object | None) -> Result:
    """Describe the object as it is stored now, and what an undo leaves or loses."""
    return replace(_describe(call, address, live), notice=dig(call.saved, "notice") or "")


def _describe(call: KubeCall, address: Address, live: Object | None) -> Result:
    kind = address.kind
    data = {"api_version": kind.api_version, "kind": kind.name, "namespace": address.namespace, "name": address.name}
    is_deletion = call.approved["object"]["action"] == ChangeAction.DELETE
    if live is not None and dig(live, "metadata", "deletionTimestamp"):
        finalizers = ", ".join(live["metadata"].get("finalizers") or ()) or "its contents or its grace period"
        return Result(str(address), data=data | {"deletion": f"Accepted. The object remains for now: {finalizers}."})
    if live is None or is_deletion:
        return Result(str(address), data=data | {"deletion": "The object is gone."})
    data["identity"] = identity(live)
    if kind.label == "Service":
        data["cluster_ip"] = dig(live, "spec", "clusterIP") or ""
    if rollout := rollout_state(kind, live):
        data["rollout"] = f"When it was stored: {rollout} Get the object to see its state now."
    if differing := _differing_fields(call, kind, live):
        data["stored_differently"] = ", ".join(differing[:DIFFERING_FIELDS_MAX])[:2_000]
    return Result(str(address), version=live["metadata"]["resourceVersion"], data=data)


def _differing_fields(call: KubeCall, kind: Kind, live: Object) -> list[str]:
    """Return the approved fields that have another value, as after an admission webhook that skips dry runs."""
    after = dig(call.saved, "after")
    if after is None:
        return []
    approved = comparable(kind, after)
    stored = comparable(kind, _content(call, kind, live))
    if is_autoscaled(live) or dig(call.saved, "before", "spec", "replicas") == dig(after, "spec", "replicas"):
        approved, stored = without_replicas(approved), without_replicas(stored)
    if matches(approved, stored):
        return []
    found = differences(approved, stored)
    return [each.path for each in found if each.before is not MISSING and not matches(each.before, each.after)]


def _content(call: KubeCall, kind: Kind, live: Object) -> Object:
    return visible(kind, live, call.args.body() if kind.is_secret and call.original is None else None)


def _has_sent_values(call: KubeCall, kind: Kind, live: Object) -> bool:
    return not kind.is_secret or holds_values(live, call.args.body())


def _is_created(call: KubeCall, kind: Kind, live: Object) -> bool:
    is_ours = is_written_by(dig(call.saved, "manager") or MANAGER, live)
    is_comparable = dig(call.saved, "after") is not None
    return is_ours and is_comparable and _has_sent_values(call, kind, live) and not _differing_fields(call, kind, live)


def _is_changed(call: KubeCall, kind: Kind, live: Object) -> bool:
    """Whether each field that the write changes has its approved value."""
    state = call.approved["object"]
    content = _content(call, kind, live)
    if not _has_sent_values(call, kind, live):
        return False
    if dig(call.saved, "after") is None:
        return state["before"] != state["after"] and state["after"] in state_digests(kind, content)
    try:
        return matches(carry_over(call.saved["before"], call.saved["after"], content), content)
    except Overlap:
        return False


def _holds_new_field(call: KubeCall, kind: Kind, live: Object) -> bool:
    """Until its handover, the write owns what it set. One such field proves it, whatever was edited since."""
    handover = saved_handover(call.saved)
    if handover is None or dig(call.saved, "after") is None:
        return False
    content = _content(call, kind, live)
    return any(
        value_at(call.saved["before"], path) != value_at(content, path) == value_at(call.saved["after"], path)
        for path in handover.paths_in(live)
    )


def _is_untouched(call: KubeCall, kind: Kind, live: Object) -> bool:
    """Equal content is not enough, because someone may have reversed the write. Only its status may have moved."""
    saved = call.saved or {}
    metadata = live["metadata"]
    if metadata["resourceVersion"] == saved.get("resourceVersion"):
        return True
    is_same_generation = kind.has_status and metadata.get("generation") == saved.get("generation")
    return is_same_generation and call.approved["object"]["before"] in state_digests(kind, visible(kind, live))
