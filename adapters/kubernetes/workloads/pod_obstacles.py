"""Finds out why a workload's pods are not ready."""

from collections.abc import Iterable, Iterator
from enum import StrEnum
from typing import Final, NamedTuple

from adapters.kubernetes.objects.fields import Object, dig

_IMAGE_ERRORS: Final = frozenset(
    {"ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull", "ImageInspectError"}
)
_START_ERRORS: Final = frozenset({"CreateContainerConfigError", "CreateContainerError", "RunContainerError"})
_LOOP_RESTARTS_MIN: Final = 2


class Cause(StrEnum):
    """Why a rollout is stuck, as people are told. The most specific cause comes first."""

    OLD_POD = "A broken pod of an earlier revision blocks it. Delete that pod."
    IMAGE = "An image cannot be pulled."
    MEMORY = "A container runs out of memory."
    CRASH = "A container keeps crashing."
    CONFIGURATION = "A container cannot start with its configuration."
    QUOTA = "A quota keeps its pods from being created."
    REFUSED = "The cluster refuses to create its pods."
    NO_NODE = "No node can run a pod."
    FAILED = "It has failed."
    NO_ENDPOINT = "The Service selects no ready pod."
    DEADLINE = "Its rollout has exceeded its deadline."


class Obstacle(NamedTuple):
    """`detail` quotes the cluster. `progress` says in Remit's words how far the rollout has come."""

    cause: Cause
    detail: str
    progress: str = ""


def condition(stored: Object, kind: str) -> Object:
    """Return the object's condition of that type, or an empty mapping."""
    return next((each for each in dig(stored, "status", "conditions") or () if each.get("type") == kind), {})


def is_ready(pod: Object) -> bool:
    return condition(pod, "Ready").get("status") == "True" and not dig(pod, "metadata", "deletionTimestamp")


def is_active(pod: Object) -> bool:
    """Whether its controller counts it as a replica. An evicted pod stays listed until someone deletes it."""
    has_ended = dig(pod, "status", "phase") in ("Succeeded", "Failed")
    return not (has_ended or dig(pod, "metadata", "deletionTimestamp"))


def creation_obstacle(message: str) -> Obstacle:
    """Classify the error that a controller got when it created a pod."""
    is_quota = "exceeded quota" in message or "failed quota" in message
    return Obstacle(Cause.QUOTA if is_quota else Cause.REFUSED, message)


def clearest(obstacles: Iterable[Obstacle]) -> Obstacle | None:
    """Return the obstacle with the most specific cause."""
    return min(obstacles, key=lambda each: list(Cause).index(each.cause), default=None)


def pod_obstacles(pod: Object) -> Iterator[Obstacle]:
    """Yield what keeps a pod from being ready. One that is merely starting has no obstacle."""
    metadata = pod["metadata"]
    if is_ready(pod) or metadata.get("deletionTimestamp") or dig(pod, "status", "phase") == "Succeeded":
        return
    name = f"Pod {metadata['name']}"
    scheduling = condition(pod, "PodScheduled")
    if scheduling.get("reason") == "Unschedulable":
        yield Obstacle(Cause.NO_NODE, f"{name}: {scheduling.get('message', 'Unschedulable')}")
    is_last_run = dig(pod, "status", "phase") == "Failed" or dig(pod, "spec", "restartPolicy") == "Never"
    for group in ("initContainerStatuses", "containerStatuses"):
        for container in dig(pod, "status", group) or ():
            if found := _container_obstacle(container, is_last_run=is_last_run):
                yield Obstacle(found.cause, f"{name}, container {container['name']}: {found.detail}")


def _container_obstacle(status: Object, *, is_last_run: bool) -> Obstacle | None:
    """A container that runs again after a crash may only be slow to start."""
    waiting = dig(status, "state", "waiting") or {}
    said = ": ".join(filter(None, (waiting.get("reason"), waiting.get("message"))))
    if waiting.get("reason") in _IMAGE_ERRORS:
        return Obstacle(Cause.IMAGE, said)
    if waiting.get("reason") in _START_ERRORS:
        return Obstacle(Cause.CONFIGURATION, said)
    ended = dig(status, "state", "terminated") or dig(status, "lastState", "terminated") or {}
    is_looping = dig(status, "state", "terminated") and status.get("restartCount", 0) >= _LOOP_RESTARTS_MIN
    has_failed = ended.get("exitCode") and (is_last_run or is_looping)
    has_crashed = waiting.get("reason") == "CrashLoopBackOff" or has_failed
    if status.get("ready") or not has_crashed:
        return None
    last_exit = f"{ended.get('reason', 'Error')} with exit code {ended.get('exitCode')}" if ended else ""
    detail = "; ".join(filter(None, (said, last_exit, f"{status.get('restartCount', 0)} restarts")))
    return Obstacle(Cause.MEMORY if ended.get("reason") == "OOMKilled" else Cause.CRASH, detail)
