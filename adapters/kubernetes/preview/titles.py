"""The headings of calls. They are made before the cluster is contacted, so the usual kinds are listed here."""

from typing import Final

from adapters.kubernetes.connection.api import default_namespace
from adapters.kubernetes.drafting.arguments import ApplyArguments, DeleteArguments, PatchArguments
from adapters.kubernetes.objects.fields import Object
from adapters.kubernetes.settings import Settings
from remit import Rejected

_NAMESPACED: Final = """
    ConfigMap/cm CronJob/cj DaemonSet/ds Deployment/deploy HorizontalPodAutoscaler/hpa Ingress/ing Job
    NetworkPolicy/netpol PersistentVolumeClaim/pvc Pod/po PodDisruptionBudget/pdb ReplicaSet/rs ResourceQuota/quota Role
    RoleBinding Secret Service/svc ServiceAccount/sa StatefulSet/sts
"""
_CLUSTER_WIDE: Final = """
    APIService ClusterRole ClusterRoleBinding CustomResourceDefinition/crd IngressClass MutatingWebhookConfiguration
    Namespace/ns Node/no PersistentVolume/pv PriorityClass/pc StorageClass/sc ValidatingWebhookConfiguration
"""


def apply_title(args: ApplyArguments, settings: Settings) -> str:
    if args.run_cronjob:
        return f"Run {_describe('CronJob', args.namespace, args.run_cronjob, settings)} now"
    try:
        objects = args.objects()
    except Rejected:
        return "Apply a manifest"
    names = ", ".join(_describe_manifest(each, args.namespace, settings) for each in objects)
    return f"Apply {names}" if len(objects) == 1 else f"Apply {len(objects)} objects: {names}"


def patch_title(args: PatchArguments, settings: Settings) -> str:
    name = _describe(args.kind, args.namespace, args.name, settings)
    if args.to_revision == "previous":
        return f"Roll {name} back to its previous revision"
    if args.to_revision is not None:
        return f"Roll {name} back to revision {args.to_revision}"
    verb = {None: "Patch", "status": "Patch the status of", "resize": "Resize"}[args.subresource]
    return f"{verb} {name}"


def delete_title(args: DeleteArguments, settings: Settings) -> str:
    kept = " and keep what it owns" if args.keep_dependents else ""
    verb = "Force-delete" if args.force else "Delete"
    return f"{verb} {_describe(args.kind, args.namespace, args.name, settings)}{kept}"


def _describe_manifest(manifest: Object, namespace: str, settings: Settings) -> str:
    metadata = manifest["metadata"]
    name = metadata.get("name") or f"{metadata['generateName']}*"
    return _describe(manifest["kind"], metadata.get("namespace") or namespace, name, settings)


def _describe(kind: str, namespace: str, name: str, settings: Settings) -> str:
    if known := _known_kind(kind, _CLUSTER_WIDE):
        return f"{known} {name}"
    known = _known_kind(kind, _NAMESPACED)
    if known or not settings.cluster_wide:
        namespace = namespace or default_namespace(settings)
    return f"{known or kind} {namespace}/{name}" if namespace else f"{kind} {name}"


def _known_kind(text: str, table: str) -> str:
    for entry in table.split():
        kind, _, short = entry.partition("/")
        name = kind.lower()
        if text.lower() in (name, f"{name}s", f"{name}es", f"{name[:-1]}ies", short):
            return kind
    return ""
