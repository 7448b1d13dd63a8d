"""Tells from a draft whether a write starts pods, how long a plan waits for them, and what configuration they read."""

from collections.abc import Iterator
from typing import Annotated, Any, Final

from pydantic import Field

from adapters.kubernetes.drafting.drafts import Draft, KubeCall
from adapters.kubernetes.objects.fields import Object, dig
from adapters.kubernetes.workloads.replacements import replacing_controller
from adapters.kubernetes.workloads.rollouts import WORKLOADS, holds_all_pods
from remit import Startup

_WAIT_HELP: Final = (
    "How long a plan, or a manifest of several objects, waits for the pods to be ready before it rolls back. "
    "0: do not wait. A Job is awaited only if you set this."
)
WaitReadySeconds = Annotated[int | None, Field(ge=0, le=Startup.WAIT_MAX_S, description=_WAIT_HELP)]
_WATCHED_FIELDS: Final = {
    **dict.fromkeys(WORKLOADS, ("template", "replicas", "paused", "updateStrategy")),
    "Job": ("suspend",),
    "Pod": ("containers", "initContainers"),
    "Service": ("selector",),
}
"""By kind, the fields of `spec` that decide which pods run or serve."""
_REFERENCES: Final = {
    **dict.fromkeys(("configMap", "configMapRef", "configMapKeyRef"), "ConfigMap"),
    **dict.fromkeys(("secret", "secretRef", "secretKeyRef"), "Secret"),
}


def starts_pods(label: str, before: Object | None, after: Object | None) -> bool:
    """Whether a write from `before` to `after` changes which pods run, or which ones a Service sends requests to."""
    if after is None or label not in _WATCHED_FIELDS:
        return False
    if label == "Service" and not (before and dig(after, "spec", "selector")):
        return False  # a new Service had no requests to lose, and its pods may come later
    return before is None or any(dig(before, "spec", key) != dig(after, "spec", key) for key in _WATCHED_FIELDS[label])


def is_held_back(before: Object | None, after: Object | None) -> bool:
    """Whether a write changes a pod template that no running pod gets by itself."""
    has_other_template = dig(before, "spec", "template") != dig(after, "spec", "template")
    had_pods = before is not None and dig(before, "spec", "replicas") != 0
    return had_pods and has_other_template and holds_all_pods(after)


def startup_of(call: KubeCall, draft: Draft) -> Startup | None:
    """Return what the preview says about readiness."""
    if draft.deletes_pod and call.original is None and replacing_controller(draft.before):
        return Startup(_wait_s(call, draft))
    if not starts_pods(draft.address.kind.label, draft.old, draft.new):
        return None
    namespace = draft.address.namespace
    reads = {(kind, f"{namespace}/{name}") for kind, name in _references(dig(draft.old, "spec"))}
    return Startup(_wait_s(call, draft), sorted(reads))


def _wait_s(call: KubeCall, draft: Draft) -> int:
    default: int = call.settings.wait_ready_s
    if dig(draft.new, "spec", "paused") or dig(draft.new, "spec", "suspend") or is_held_back(draft.old, draft.new):
        return 0
    if call.original is not None:
        # The next undo may send requests to a workload that had no pods.
        had_pods = draft.old is not None and dig(draft.old, "spec", "replicas") != 0
        return default if draft.address.kind.label in WORKLOADS and not had_pods else 0
    asked: int | None = getattr(call.args, "wait_ready_seconds", None)
    if asked is not None:
        return asked
    # A rollback would delete a Job that is only slow.
    return 0 if runs_to_completion(draft.address.kind.label, draft.new) else default


def runs_to_completion(label: str, content: Object | None) -> bool:
    """Whether the object is a Job, or a pod that is not restarted."""
    return label == "Job" or (label == "Pod" and dig(content, "spec", "restartPolicy") in ("Never", "OnFailure"))


def _references(value: Any) -> Iterator[tuple[str, str]]:
    """Yield the ConfigMaps and Secrets that a specification names, in variables or volumes."""
    if isinstance(value, list):
        for item in value:
            yield from _references(item)
    elif isinstance(value, dict):
        for key, child in value.items():
            name = dig(child, "name") or dig(child, "secretName")
            if key in _REFERENCES and name:
                yield _REFERENCES[key], name
            yield from _references(child)
