"""Tells which fields of an object a row of a list has shown."""

from __future__ import annotations

from typing import Any, Final

from adapters.kubernetes.objects.fields import MISSING, Object, child_path

_LABELS: Final = "metadata.labels"
_REPLICAS: Final = "spec.replicas"
_TEMPLATE: Final = "spec.template.spec.containers"
_CONTAINERS: Final = {
    **dict.fromkeys(("Deployment", "StatefulSet", "ReplicaSet", "ReplicationController", "DaemonSet"), _TEMPLATE),
    "CronJob": f"spec.jobTemplate.{_TEMPLATE}",
}
_NUMBERS: Final = {
    "Deployment": {"ready": _REPLICAS},
    "StatefulSet": {"ready": _REPLICAS},
    "ReplicaSet": {"desired": _REPLICAS},
    "ReplicationController": {"desired": _REPLICAS},
    "HorizontalPodAutoscaler": {"minpods": "spec.minReplicas", "maxpods": "spec.maxReplicas"},
}
"""The columns of built-in kinds that end in a field's number, as `ready` does in `2/3`."""
_TEXTS: Final = {"CronJob": {"schedule": "spec.schedule"}, "Service": {"type": "spec.type"}}
_TRUTHS: Final = {"True": True, "False": False}


def listed_value(kind: str, row: Object, field: str, unknown: Any) -> Any:
    """Return what a row of a built-in or custom kind shows for a field: its value, MISSING or `unknown`."""
    if field.startswith((f"{_LABELS}.", f"{_LABELS}[")):
        labels = {child_path(_LABELS, name): value for name, value in (row.get("labels") or {}).items()}
        return labels.get(field, MISSING)
    return _columns(kind, row).get(field, unknown)


def _columns(kind: str, row: Object) -> dict[str, Any]:
    fields = {path: row[column] for column, path in _TEXTS.get(kind, {}).items() if column in row}
    for column, path in _NUMBERS.get(kind, {}).items():
        number = str(row.get(column)).rpartition("/")[2]
        if number.isdecimal():
            fields[path] = int(number)
    if kind == "CronJob" and row.get("suspend") in _TRUTHS:
        fields["spec.suspend"] = _TRUTHS[row["suspend"]]
    names = str(row.get("containers", "")).split(",")
    images = str(row.get("images", "")).split(",")
    if kind in _CONTAINERS and len(names) == len(images):
        fields |= {f"{_CONTAINERS[kind]}[name={name}].image": image for name, image in zip(names, images, strict=True)}
    return fields
