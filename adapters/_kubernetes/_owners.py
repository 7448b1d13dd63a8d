"""Says who else manages an object or its fields, and may therefore overwrite a change."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Final

from adapters._kubernetes._api import Api
from adapters._kubernetes._drafts import Draft
from adapters._kubernetes._fields import Object, child_path, dig
from adapters._kubernetes._requests import MANAGER

PATHS_MAX: Final = 5
_PROGRAMS: Final = {"helm": "Helm", "argocd": "Argo CD", "kustomize-controller": "Flux", "helm-controller": "Flux"}
_MARKS: Final = {
    "meta.helm.sh/release-name": "Helm manages it in release {}. The next upgrade may reverse this.",
    "argocd.argoproj.io/tracking-id": "Argo CD manages it in application {}. The next sync may reverse this.",
    "argocd.argoproj.io/instance": "Argo CD manages it in application {}. The next sync may reverse this.",
    "kustomize.toolkit.fluxcd.io/name": "Flux manages it in Kustomization {}. The next sync may reverse this.",
}


async def ownership_notes(api: Api, draft: Draft) -> list[str]:
    if draft.old is None:
        return []
    metadata = draft.old["metadata"]
    marks = (metadata.get("labels") or {}) | (metadata.get("annotations") or {})
    notes = [note.format(marks[key].partition(":")[0]) for key, note in _MARKS.items() if key in marks]
    if marks.get("app.kubernetes.io/managed-by") == "Helm" and "meta.helm.sh/release-name" not in marks:
        notes.append("Its labels say that Helm manages it. The next upgrade may reverse this.")
    for owner in metadata.get("ownerReferences") or ():
        if owner.get("controller"):
            notes.append(f"{owner['kind']} {owner['name']} controls it, and may reverse this.")
    notes += _takeovers(draft)
    if any(each.path == "spec.replicas" for each in draft.changed_fields):
        notes += await _autoscalers(api, draft)
    return list(dict.fromkeys(notes))


def _takeovers(draft: Draft) -> Iterator[str]:
    """A manager loses the fields whose values change. For a Secret, that would tell whether a value was guessed."""
    if draft.before is None or draft.after is None or draft.address.kind.is_secret:
        return
    if not dig(draft.after, "metadata", "managedFields"):
        return
    afterwards = _owned_paths(draft.after)
    for manager, paths in _owned_paths(draft.before).items():
        lost = sorted(paths - afterwards.get(manager, set()))
        if lost and manager.partition("-undo-")[0] != MANAGER:
            program = _PROGRAMS.get(manager) or _PROGRAMS.get(manager.partition("-")[0])
            owner = f'{program} (field manager "{manager}")' if program else f'field manager "{manager}"'
            more = f" and {len(lost) - PATHS_MAX} more fields" if len(lost) > PATHS_MAX else ""
            yield f"This takes {', '.join(lost[:PATHS_MAX])}{more} over from {owner}."


def _owned_paths(stored: Object) -> dict[str, set[str]]:
    owned: dict[str, set[str]] = {}
    for entry in dig(stored, "metadata", "managedFields") or ():
        owned.setdefault(entry.get("manager", ""), set()).update(_paths(entry.get("fieldsV1") or {}, ""))
    return owned


def _paths(fields: Object, path: str) -> Iterator[str]:
    for member, children in fields.items():
        prefix, _, text = member.partition(":")
        if prefix == "f":
            inner = child_path(path, text)
        elif prefix == "k":
            key, value = next(iter(json.loads(text).items()))
            inner = f"{path}[{key}={value}]"
        else:
            inner = f"{path}[{text}]"
        if member != ".":
            yield from _paths(children, inner) if children else (inner,)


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
