"""The other objects of its namespace that a workload or an Ingress needs."""

import re
from collections.abc import Iterator, Sequence
from typing import Any, Final

from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.objects.kinds import Address

_CONTAINERS: Final = ("containers", "initContainers", "ephemeralContainers")
POD_REFERENCES: Final = {
    "ConfigMap": (
        "volumes.configMap.name",
        "volumes.projected.sources.configMap.name",
        *(f"{each}.envFrom.configMapRef.name" for each in _CONTAINERS),
        *(f"{each}.env.valueFrom.configMapKeyRef.name" for each in _CONTAINERS),
    ),
    "Secret": (
        "imagePullSecrets.name",
        "volumes.*.secretName",
        "volumes.*.secretRef.name",
        "volumes.csi.nodePublishSecretRef.name",
        "volumes.projected.sources.secret.name",
        *(f"{each}.envFrom.secretRef.name" for each in _CONTAINERS),
        *(f"{each}.env.valueFrom.secretKeyRef.name" for each in _CONTAINERS),
    ),
    "PersistentVolumeClaim": ("volumes.persistentVolumeClaim.claimName",),
    "ServiceAccount": ("serviceAccountName",),
}
"""Where a pod's `spec` names an object of each kind. A path enters every item of a list, and `*` every field."""
INGRESS_REFERENCES: Final = {
    "Secret": ("tls.secretName",),
    "Service": ("defaultBackend.service.name", "rules.http.paths.backend.service.name"),
}
_POD_SPECS: Final = {"Pod": "spec", "CronJob": "spec.jobTemplate.spec.template.spec"}


def refers_to(label: str, content: Object, target: Address) -> bool:
    """Whether an object of the kind `label` names the target."""
    if label == "Ingress":
        paths = [f"spec.{path}" for path in INGRESS_REFERENCES.get(target.kind.label, ())]
    else:
        pod_spec = _POD_SPECS.get(label, "spec.template.spec")
        paths = [f"{pod_spec}.{path}" for path in POD_REFERENCES.get(target.kind.label, ())]
    is_named = any(target.name in _values_at(content, path.split(".")) for path in paths)
    return is_named or _makes_claim(content, target)


def _makes_claim(content: Object, target: Address) -> bool:
    """A StatefulSet's claims are named after a template, the set and a pod's number."""
    if target.kind.label != "PersistentVolumeClaim":
        return False
    stem = re.fullmatch(r"(.+)-\d+", target.name)
    owner = dig(content, "metadata", "name")
    templates = _values_at(content, ("spec", "volumeClaimTemplates", "metadata", "name"))
    return stem is not None and any(stem[1] == f"{template}-{owner}" for template in templates)


def _values_at(value: Any, path: Sequence[str]) -> Iterator[Any]:
    if isinstance(value, list):
        for item in value:
            yield from _values_at(item, path)
    elif not path:
        yield value
    elif isinstance(value, dict):
        child = list(value.values()) if path[0] == "*" else value.get(path[0])
        yield from _values_at(child, path[1:])
