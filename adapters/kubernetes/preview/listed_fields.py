"""Tells which fields of an object a row of a list has shown."""

import re
from typing import Any, Final

from adapters.kubernetes.objects.fields import MISSING, Object, child_path
from remit import CREDENTIAL_MASK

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
_NOT_FIELDS: Final = frozenset({"name", "namespace", "labels", "age"})
_TRUTHS: Final = {"True": True, "False": False}


def listed_value(kind: str, row: Object, field: str, unknown: Any) -> Any:
    """Return what a row of a built-in or custom kind shows for a field: its value, MISSING or `unknown`."""
    if field.startswith((f"{_LABELS}.", f"{_LABELS}[")):
        labels = {child_path(_LABELS, name): value for name, value in (row.get("labels") or {}).items()}
        return labels.get(field, MISSING)
    return _columns(kind, row).get(field, unknown)


def has_changed_cell(earlier: Object, now: Object, field: str, present: Any, *, is_custom: bool) -> bool:
    """Whether two rows of one object show a change of a field that has this value now.

    A table does not say which field a column prints. A column counts if it is named after the field, or if it has
    gained the value. Small numbers coincide with the counters of built-in kinds, so there they need a related name.
    """
    field_name = _letters(field.rpartition(".")[2])
    text = str(present).casefold() if isinstance(present, str | int | float) else ""
    pattern = re.compile(rf"(?<![\w.-]){re.escape(text)}(?![\w.-])")
    for column in (earlier.keys() | now.keys()) - _NOT_FIELDS:
        old = str(earlier.get(column, "")).casefold()
        new = str(now.get(column, "")).casefold()
        if old == new or CREDENTIAL_MASK in old:
            continue
        if _letters(column) == field_name:
            return True
        is_related = _letters(column).removesuffix("s") in field_name
        is_telling = isinstance(present, str) or is_related or (is_custom and new == text)
        if text and is_telling and pattern.search(new) and not pattern.search(old):
            return True
    return False


def _letters(name: str) -> str:
    return re.sub("[^a-z]", "", name.casefold())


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
