"""Reads from a workload's status whether its pods have caught up with its specification."""

from __future__ import annotations

from adapters._kubernetes._fields import Object, dig
from adapters._kubernetes._kinds import Kind


def rollout_state(kind: Kind, stored: Object) -> str:
    """Return a sentence, or nothing for a kind that has no rollouts."""
    if kind.label not in ("Deployment", "StatefulSet", "DaemonSet"):
        return ""
    status = stored.get("status") or {}
    if status.get("observedGeneration", 0) < stored["metadata"].get("generation", 1):
        return "The rollout has not finished: its controller has not yet seen this version."
    if kind.label == "DaemonSet":
        wanted = status.get("desiredNumberScheduled", 0)
        counted = ("updatedNumberScheduled", "numberAvailable", "currentNumberScheduled")
    else:
        wanted = dig(stored, "spec", "replicas")
        counted = ("updatedReplicas", "availableReplicas", "replicas")
    updated, available, existing = (status.get(name, 0) for name in counted)
    counts = f"{wanted} pods wanted, {existing} exist, {updated} up to date, {available} available"
    if any(each.get("reason") == "ProgressDeadlineExceeded" for each in status.get("conditions") or ()):
        return f"The rollout has exceeded its deadline: {counts}."
    return f"The rollout has {'finished' if wanted == updated == available == existing else 'not finished'}: {counts}."
