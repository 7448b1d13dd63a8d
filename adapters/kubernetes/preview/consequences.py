"""What a write does beyond its fields, and why it cannot be undone."""

import json
import textwrap
from collections import Counter
from typing import Final

from adapters.kubernetes.drafting.drafts import Draft
from adapters.kubernetes.objects.fields import dig
from adapters.kubernetes.objects.kinds import DEFINITION, NAMESPACE
from adapters.kubernetes.objects.name_lists import list_first
from adapters.kubernetes.preview.dependents import Dependents

SAVED_BYTES_MAX: Final = 1_000_000
STAYING_FIELDS_MAX: Final = 30
_NOTE_LIST_CHARS_MAX: Final = 400
_LOST_ON_DELETION: Final = {
    NAMESPACE: "Everything in the namespace is deleted with it.",
    DEFINITION: "Every object of this kind is deleted with it, in all namespaces.",
    "PersistentVolume": "The data on the volume may be deleted with it.",
    "PersistentVolumeClaim": "Its volume and the data on it may be deleted with it.",
    "Pod": "A pod's processes and local files cannot be restored.",
}
_AFTER_RECREATION: Final = {
    "Job": "An undo creates the Job anew, so it runs again.",
    "Service": "An undo creates it anew, with the same address if that is still free.",
    "ServiceAccount": "An undo creates it anew, but its current tokens stay invalid.",
}
_ROLLING_KINDS: Final = ("Deployment", "StatefulSet", "DaemonSet")


def why_irreversible(draft: Draft, dependents: Dependents) -> str:
    """Return a sentence, or nothing if an undo can restore the object."""
    if is_too_large_to_save(draft):
        return "The object is too large for Remit to keep a copy."
    if draft.old is None:
        return ""
    if draft.address.kind.is_secret:
        return "Remit keeps no copy of a Secret."
    if draft.request.subresource == "status":
        return "Its controller may act on the new status at once, and writes the status itself."
    if draft.request.subresource == "resize":
        return "Its containers may restart. To return to the former size, propose another resize."
    if is_final_removal(draft):
        return "Without its finalizers, the object is deleted at once, and their cleanup is skipped."
    if dig(draft.old, "metadata", "deletionTimestamp"):
        return "The object is being deleted."
    return _why_change_is_final(draft) if draft.new else _why_deletion_is_final(draft, dependents)


def is_too_large_to_save(draft: Draft) -> bool:
    owners = dig(draft.before, "metadata", "managedFields")  # saved for the undo, and again for the handover
    return len(json.dumps([draft.old, draft.new, owners, owners])) > SAVED_BYTES_MAX


def is_final_removal(draft: Draft) -> bool:
    """Whether the write removes the last finalizer of an object that is being deleted."""
    metadata = dig(draft.old, "metadata") or {}
    was_held = metadata.get("deletionTimestamp") and metadata.get("finalizers")
    return bool(was_held and draft.new and not dig(draft.new, "metadata", "finalizers"))


def effect_notes(draft: Draft) -> list[str]:
    label = draft.address.kind.label
    paths = [each.path for each in draft.changed_fields]
    notes = []
    if label in _ROLLING_KINDS and any(path.startswith("spec.template") for path in paths):
        notes.append("The pod template changes, so its pods are replaced as its update strategy allows.")
    if draft.staying:
        notes += _staying_notes(draft.staying)
    if draft.is_named_later:
        notes.append("The end of its name is chosen when it is created.")
    if draft.new is None and (finalizers := dig(draft.old, "metadata", "finalizers")):
        notes.append(f"It remains until these finalizers have finished: {', '.join(finalizers)}.")
    return notes


def _staying_notes(paths: tuple[str, ...]) -> list[str]:
    """Spread the names over several notes, because a page cuts a long one."""
    listed = list_first(paths, STAYING_FIELDS_MAX)
    first, *rest = textwrap.wrap(listed, _NOTE_LIST_CHARS_MAX, break_on_hyphens=False)
    notes = [f"The manifest omits these fields, but they stay unless a patch removes them: {first}"]
    return notes + [f"These stay too: {line}" for line in rest]


def kept_note(dependents: Dependents) -> str:
    counts = Counter(each.address.kind.label for each in dependents.kept)
    listed = ", ".join(f"{label} ({count:,})" for label, count in sorted(counts.items())) or "none found"
    return f"The objects that it owns stay, and it no longer manages them: {listed}."


def recreation_note(draft: Draft, dependents: Dependents) -> str:
    rebuilt = " Its pods start again, and its history is lost." if dependents.found else ""
    return _AFTER_RECREATION.get(draft.address.kind.label, f"An undo creates it anew, with another UID.{rebuilt}")


def unseen_effect(draft: Draft) -> str:
    """Return a warning about what the write may destroy without showing it."""
    paths = [each.path for each in draft.changed_fields]
    if any(path.startswith("metadata.ownerReferences") for path in paths) and draft.new:
        return "Its owners change. The cluster deletes the object as soon as none of its owners exists."
    if draft.address.kind.label == DEFINITION and any(path.startswith("spec.") for path in paths):
        return "Existing objects of this kind lose any field that the new schema omits."
    return ""


def _why_deletion_is_final(draft: Draft, dependents: Dependents) -> str:
    if reason := _LOST_ON_DELETION.get(draft.address.kind.label):
        return reason
    deletes_claims = dig(draft.old, "spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted") == "Delete"
    if deletes_claims and not draft.request.keeps_dependents:
        return "Its volume claims are deleted with it, because whenDeleted is Delete."
    if dependents.lasting:
        return "Other objects are deleted with it, and Remit keeps no copy of them."
    if any(not each.is_rebuilt for each in dependents.kept):
        return "The objects that it owns lose their owner, and an undo would not restore that."
    if dig(draft.old, "metadata", "finalizers"):
        return "Its finalizers may delete what it manages, inside or outside the cluster."
    if dig(draft.old, "metadata", "ownerReferences"):
        return "It belongs to another object, whose controller may replace it."
    return ""


def _why_change_is_final(draft: Draft) -> str:
    label = draft.address.kind.label
    changed = {each.path: each for each in draft.changed_fields}
    if label == "ConfigMap" and "immutable" in changed and changed["immutable"].after is True:
        return "An immutable ConfigMap can never be changed back."
    if label == "PersistentVolumeClaim" and any(path.startswith("spec.") for path in changed):
        return "The cluster does not let a claim shrink or return to earlier settings."
    if label == "Pod" and any(path.startswith("spec.") and not path.endswith(".image") for path in changed):
        return "The cluster does not let this field of a pod return to its earlier value."
    deletes_claims = dig(draft.new, "spec", "persistentVolumeClaimRetentionPolicy", "whenScaled") == "Delete"
    replicas = changed.get("spec.replicas")
    if label == "StatefulSet" and deletes_claims and replicas and replicas.after < replicas.before:
        return "The volume claims of the removed pods are deleted, because whenScaled is Delete."
    return ""
