"""Says who else manages an object or its fields, and may therefore overwrite a change."""

from collections.abc import Iterator
from typing import Final

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.drafting.deployers import (
    HELM_RELEASE,
    KUBECTL,
    MARKS,
    has_record,
    is_applied_by_others,
    is_remit,
    manifest_owner,
    marks_of,
    program_of,
)
from adapters.kubernetes.drafting.drafts import Draft
from adapters.kubernetes.objects.content import LAST_APPLIED_PATH
from adapters.kubernetes.objects.fields import MISSING
from adapters.kubernetes.objects.managed_fields import Path, entries_of, owned_paths, path_text, value_at
from adapters.kubernetes.objects.name_lists import list_first

PATHS_MAX: Final = 5


async def ownership_notes(api: Api, draft: Draft) -> list[str]:
    if draft.old is None:
        return []
    metadata = draft.old["metadata"]
    marks = marks_of(draft.old)
    notes = [note.format(marks[key].partition(":")[0]) for key, note in MARKS.items() if key in marks]
    if marks.get("app.kubernetes.io/managed-by") == "Helm" and HELM_RELEASE not in marks:
        notes.append("Its labels say that Helm manages it. The next upgrade may reverse this.")
    for owner in metadata.get("ownerReferences") or ():
        if owner.get("controller"):
            notes.append(f"{owner['kind']} {owner['name']} controls it, and may reverse this.")
    is_applied = has_record(draft.old) or KUBECTL in owned_paths(entries_of(draft.before))
    if is_applied and not marks.keys() & MARKS.keys():
        notes.append("It was deployed with kubectl apply. The next apply of its file may reverse this.")
    notes += _kept_fields(draft)
    if not draft.former_owners:
        notes += _lasting_additions(draft)
    if any(each.path == "spec.replicas" for each in draft.changed_fields):
        notes += await _autoscalers(api, draft)
    return list(dict.fromkeys(notes))


def _kept_fields(draft: Draft) -> Iterator[str]:
    """Name the owners of the changed fields. For a Secret, that would tell whether a value was guessed."""
    if draft.address.kind.is_secret or not entries_of(draft.after):
        return
    afterwards = owned_paths(entries_of(draft.after))
    changed: dict[str, set[str]] = {}
    for owner, paths in owned_paths(entries_of(draft.before)).items():
        lost = {path_text(path) for path in paths - afterwards.get(owner, set()) if not _is_removed(draft, path)}
        if not is_remit(owner.manager):
            changed.setdefault(owner.manager, set()).update(lost - {LAST_APPLIED_PATH})
    for manager, names in changed.items():
        if names:
            program = program_of(manager)
            name = f'{program} (field manager "{manager}")' if program else f'Field manager "{manager}"'
            yield f"{name} has set {_listed(sorted(names))}, and can set it again."


def _is_removed(draft: Draft, path: Path) -> bool:
    return value_at(draft.after, path) is MISSING


def _lasting_additions(draft: Draft) -> Iterator[str]:
    """A deployment removes only the fields that an earlier deployment has set."""
    assert draft.before is not None
    if not (has_record(draft.before) or is_applied_by_others(draft.before)):
        return
    if draft.updates_record or (draft.manifest is not None and manifest_owner(draft.before)):
        return
    added = [each.path for each in draft.changed_fields if each.before is MISSING]
    if not added:
        return
    note = f"The next deployment may keep what this adds: {_listed(added)}."
    if has_record(draft.before) and any(each.after is MISSING for each in draft.changed_fields):
        note += " It fails if that contradicts a field that it restores."
    yield note


def _listed(paths: list[str]) -> str:
    return list_first(paths, PATHS_MAX, "fields")


async def _autoscalers(api: Api, draft: Draft) -> list[str]:
    address = draft.address
    if not address.namespace:
        return []
    listed = await api.read_if_possible(f"/apis/autoscaling/v2/namespaces/{address.namespace}/horizontalpodautoscalers")
    if listed is None:
        return ["Remit may not list autoscalers, so it cannot tell whether one sets spec.replicas."]
    notes = []
    for autoscaler in listed.get("items") or ():
        spec = autoscaler["spec"]
        if (spec["scaleTargetRef"]["kind"], spec["scaleTargetRef"]["name"]) == (address.kind.name, address.name):
            limits = f"between {spec.get('minReplicas', 1)} and {spec['maxReplicas']}"
            notes.append(
                f"Autoscaler {autoscaler['metadata']['name']} sets spec.replicas {limits}, and may reverse this."
            )
    return notes
