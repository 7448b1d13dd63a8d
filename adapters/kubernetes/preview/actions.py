"""Recognizes writes that start one-time work. Restoring the object would not reverse that work."""

import re
from typing import Final

from adapters.kubernetes.drafting.drafts import Draft
from adapters.kubernetes.objects.fields import MISSING, Object, dig

ARGO_APPLICATION: Final = "Application.argoproj.io"
_TASK_KIND: Final = re.compile(r"(?!.*(Cron|Schedule|Scaled))\w*(Job|Run|Workflow|Backup|Restore|Migration|OpsRequest)")
"""Custom kinds that run once, such as Tekton's PipelineRun and Velero's Restore."""
_TRIGGER_ANNOTATION: Final = re.compile(
    r'metadata\.annotations(\.|\["([^"]*/)?)'
    r"(requestedAt|forceAt|resetAt|force-sync|force-reconcile|sync-now|run-now|trigger|manual-rolling-update)(\"\])?"
)


def started_action(draft: Draft) -> str:
    """Return a sentence about the work that the write starts, or nothing."""
    if draft.new is None:
        return ""
    kind = draft.address.kind
    if _is_running_task(draft, draft.new) and not (draft.old and _is_running_task(draft, draft.old)):
        return f"The {kind.name} runs, and deleting it would not reverse what it does."
    operation = draft.new.get("operation")
    if kind.label == ARGO_APPLICATION and operation and operation != dig(draft.old, "operation"):
        prunes = ", including what it prunes" if dig(operation, "sync", "prune") else ""
        return f"It starts a sync in Argo CD. What the sync changes stays{prunes}."
    for each in draft.changed_fields:
        is_trigger = each.path == "spec.restartAt" or _TRIGGER_ANNOTATION.fullmatch(each.path)
        if is_trigger and each.after is not MISSING and not kind.is_built_in:
            return f"Setting {each.path} tells its controller to act now. What the controller does stays."
    return ""


def later_actions(draft: Draft) -> list[str]:
    """Return notes about work that a controller will start by itself while the change is in place."""
    label = draft.address.kind.label
    changes_spec = draft.old is None or any(each.path.startswith("spec.") for each in draft.changed_fields)
    if draft.new is None or not changes_spec or dig(draft.new, "spec", "suspend"):
        return []
    if label == "CronJob":
        return ["An undo does not reverse what its Jobs do until then."]
    if label == ARGO_APPLICATION and dig(draft.new, "spec", "syncPolicy", "automated") is not None:
        return ["Argo CD syncs it automatically. An undo does not reverse hooks that ran or restore pruned data."]
    return []


def _is_running_task(draft: Draft, content: Object) -> bool:
    kind = draft.address.kind
    if kind.label == "Pod":
        return dig(content, "spec", "restartPolicy") in ("Never", "OnFailure")
    is_waiting = dig(content, "spec", "suspend") or dig(content, "spec", "schedule")
    return bool(_TASK_KIND.fullmatch(kind.name)) and not is_waiting
