"""The Kubernetes connector: reads, and writes that are previewed by a dry run and sent with preconditions."""

from typing import Any, Final

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.connection.refusals import CHANGED_SINCE
from adapters.kubernetes.drafting.arguments import ApplyArguments, DeleteArguments, PatchArguments, split_manifest
from adapters.kubernetes.drafting.proposals import draft_apply, draft_delete, draft_patch, is_still_deleted
from adapters.kubernetes.ownership.conflicts import find_conflicts
from adapters.kubernetes.preview import titles
from adapters.kubernetes.preview.previews import Facts
from adapters.kubernetes.reads import logs
from adapters.kubernetes.reads import reads as _reads
from adapters.kubernetes.settings import Settings, target
from adapters.kubernetes.write.operations import Operation
from adapters.kubernetes.write.readiness import read_readiness
from adapters.kubernetes.write.undo import draft_undo
from adapters.kubernetes.write.written_values import written_values
from remit import Connector, Read, Rejected, Undo, Write

_EVERY_WRITE: Final[dict[str, Any]] = {
    "undo": Undo(
        **Operation(draft_undo, CHANGED_SINCE).functions(), readiness=read_readiness, written_values=written_values
    ),
    "readiness": read_readiness,
    "facts": Facts,
    "similar": ("action", "kind", "namespace", "name", "fields", "replicas"),
}


async def _check(api: Api) -> None:
    """Unlike /version, discovery needs a valid credential."""
    if (await api.http.request("GET", "/api/v1")).status == 404 or await api.read("/api/v1") is None:
        raise Rejected("not_kubernetes", f"{api.settings.server} is not a Kubernetes API server.")


connector: Final = Connector(
    settings=Settings,
    connect=Api,
    target=target,
    check=_check,
    diagnose=find_conflicts,
    instructions=(
        "To scale, change an image or edit a few fields, use patch. To restart a workload, patch an annotation of its "
        "pod template. Put related calls in one plan. Success means that the cluster stored the change; the "
        "status's `readiness` then says whether the workload runs. A Secret's values are never returned. "
        "You may set one that the user gives you, but the approver sees it, and it is stored with the command."
    ),
    tools=(
        Read(
            "get",
            _reads.get,
            summary="Get one Kubernetes object with its status, or list the objects of a kind, such as pods or events.",
            arguments=_reads.GetArguments,
        ),
        Read("logs", logs.logs, summary="Read the end of a pod's log, or search it.", arguments=logs.LogsArguments),
        Write(
            "apply",
            summary=(
                "Create or update Kubernetes objects from a manifest. Several objects take one approval and run in "
                "order. An omitted field is removed if this tool or kubectl apply set it, so send whole objects. Use "
                "patch to change a few fields, or to remove any other."
            ),
            arguments=ApplyArguments,
            title=titles.apply_title,
            parts=split_manifest,
            labels=("read_version",),
            is_idempotent=ApplyArguments.names_its_object,
            **Operation(draft_apply).functions(),
            **_EVERY_WRITE,
        ),
        Write(
            "patch",
            summary="Change some fields of one Kubernetes object, such as its replicas, an image or a ConfigMap's key.",
            arguments=PatchArguments,
            title=titles.patch_title,
            is_idempotent=PatchArguments.sets_state,
            **Operation(draft_patch).functions(),
            **_EVERY_WRITE,
        ),
        Write(
            "delete",
            summary="Delete one Kubernetes object, with the objects that it owns.",
            arguments=DeleteArguments,
            title=titles.delete_title,
            is_idempotent=True,
            still_shows=is_still_deleted,
            **Operation(draft_delete).functions(),
            **_EVERY_WRITE,
        ),
    ),
)
