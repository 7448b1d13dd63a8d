"""Finds out why a workload's pods are not ready."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from enum import StrEnum
from typing import Final, NamedTuple

from adapters._kubernetes._fields import Object, dig

_IMAGE_ERRORS: Final = frozenset(
    {"ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull", "ImageInspectError"}
)
_START_ERRORS: Final = frozenset({"CreateContainerConfigError", "CreateContainerError", "RunContainerError"})


class Cause(StrEnum):
    """Why a rollout is stuck, as people are told. The most specific cause comes first."""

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
    """`detail` quotes the cluster."""

    cause: Cause
    detail: str


def condition(stored: Object, kind: str) -> Object:
    """Return the object's condition of that type, or an empty mapping."""
    return next((each for each in dig(stored, "status", "conditions") or () if each.get("type") == kind), {})


def is_ready(pod: Object) -> bool:
    return condition(pod, "Ready").get("status") == "True" and not dig(pod, "metadata", "deletionTimestamp")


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
    for group in ("initContainerStatuses", "containerStatuses"):
        for container in dig(pod, "status", group) or ():
            if found := _container_obstacle(container):
                yield Obstacle(found.cause, f"{name}, container {container['name']}: {found.detail}")


def _container_obstacle(status: Object) -> Obstacle | None:
    """A container in a crash loop runs briefly between its waits, so its last exit counts too."""
    waiting = dig(status, "state", "waiting") or {}
    said = ": ".join(filter(None, (waiting.get("reason"), waiting.get("message"))))
    if waiting.get("reason") in _IMAGE_ERRORS:
        return Obstacle(Cause.IMAGE, said)
    if waiting.get("reason") in _START_ERRORS:
        return Obstacle(Cause.CONFIGURATION, said)
    ended = dig(status, "state", "terminated") or dig(status, "lastState", "terminated") or {}
    has_crashed = waiting.get("reason") == "CrashLoopBackOff" or ended.get("exitCode")
    if status.get("ready") or not has_crashed:
        return None
    last_exit = f"{ended.get('reason', 'Error')} with exit code {ended.get('exitCode')}" if ended else ""
    detail = "; ".join(filter(None, (said, last_exit, f"{status.get('restartCount', 0)} restarts")))
    return Obstacle(Cause.MEMORY if ended.get("reason") == "OOMKilled" else Cause.CRASH, detail)
