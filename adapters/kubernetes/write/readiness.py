"""Reports how a stored write is doing: whether its pods became ready, and whether another tool has reverted it."""

from dataclasses import replace
from typing import Final

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.connection.requests import Request, Verb
from adapters.kubernetes.drafting.drafts import Draft, KubeCall, identity
from adapters.kubernetes.drafting.startups import is_held_back, runs_to_completion, starts_pods
from adapters.kubernetes.objects.changed_passwords import like_saved
from adapters.kubernetes.objects.content import signed, visible
from adapters.kubernetes.objects.fields import Object, differences, dig, matches
from adapters.kubernetes.objects.kinds import Address
from adapters.kubernetes.objects.passwords import mask_text
from adapters.kubernetes.preview.actions import started_action
from adapters.kubernetes.workloads.pod_obstacles import (
    Cause,
    Obstacle,
    clearest,
    condition,
    is_active,
    is_ready,
    pod_obstacles,
)
from adapters.kubernetes.workloads.replacements import replacement_state
from adapters.kubernetes.workloads.rollouts import (
    STALLED_S,
    confirmation_s,
    counts_of,
    creation_failures,
    is_observed,
    owned_by,
    rollout_obstacle,
    selected,
    stall_limit_s,
)
from remit import ChangeAction, Readiness, ReadinessState

STUCK_S: Final = 60.0
"""Unless the agent set a time, a plan gives up on an obstacle that has lasted this long."""
NAMED_FIELDS_MAX: Final = 5
_READY: Final = Readiness(ReadinessState.READY)
_PENDING: Final = Readiness(ReadinessState.PENDING)
_STARTING: Final = Readiness(ReadinessState.PENDING, confirm_s=STALLED_S)
_JOB_STARTING: Final = Readiness(ReadinessState.PENDING, "Its pod has not started.", confirm_s=STALLED_S)
_JOB_COMPLETED: Final = Readiness(ReadinessState.READY, "The Job has completed.")
_JOB_FAILURES: Final = frozenset(
    {"BackoffLimitExceeded", "DeadlineExceeded", "PodFailurePolicy", "FailedIndexes", "MaxFailedIndexesExceeded"}
)
_SUPERSEDED: Final = Readiness(ReadinessState.READY, is_superseded=True)
_REPLICAS: Final = "spec.replicas"


async def read_readiness(call: KubeCall) -> Readiness:
    """The `readiness` of every write and undo."""
    data = call.results[call.step].data
    kind = await call.client.kind_of(data["api_version"], data["kind"])
    address = call.client.address(kind, data["namespace"], data["name"])
    live = await call.client.read(address.path)
    if vacancy := dig(call.saved, "vacancy"):
        return _judged(call, await replacement_state(call.client, address, live, vacancy))
    if call.approved["object"]["action"] == ChangeAction.DELETE:
        return Readiness(ReadinessState.REVERTED, "The object exists again.") if _is_back(live) else _READY
    before, after = dig(call.saved, "before"), dig(call.saved, "after")
    if live is None or dig(live, "metadata", "deletionTimestamp"):
        outcome = await _deleted_job_state(call, address, live, after) if kind.label == "Job" else None
        return _judged(call, outcome) if outcome else _after_deletion(call, address, after)
    if after is None:  # it was too large to save
        return _READY
    is_comparable = not data.get("stored_differently") and _should_last(address, before, after)
    now = like_saved(visible(kind, live), before, after) if call.settings.mask_credentials else visible(kind, live)
    reverted, is_superseded = _compare(address, before, after, now) if is_comparable else ([], False)
    if reverted:
        detail = f"Back at the earlier value: {', '.join(reverted[:NAMED_FIELDS_MAX])}.{_last_writer(live)}"
        return Readiness(ReadinessState.REVERTED, "Something else has restored earlier values.", detail)
    found = _READY
    if starts_pods(kind.label, before, after):
        found = _judged(call, await _pods_state(call.client, address, live, before, after))
    return replace(found, is_superseded=is_superseded or identity(live) != data.get("identity"))


def _should_last(address: Address, before: Object | None, after: Object) -> bool:
    """Remit does not keep a Secret's values, and a controller clears a request for one-time work when it is done."""
    if address.kind.is_built_in:
        return not address.kind.is_secret
    return not started_action(Draft(address=address, request=Request(Verb.MERGE), before=before, after=after))


def _is_back(live: Object | None) -> bool:
    """A controller is expected to replace an object that it owns, such as a StatefulSet's pod."""
    return live is not None and not live["metadata"].keys() & {"deletionTimestamp", "ownerReferences"}


def _after_deletion(call: KubeCall, address: Address, after: Object | None) -> Readiness:
    """The cluster itself deletes many finished Jobs, which does not revert them."""
    if "deletion" in call.results[call.step].data:
        return _READY
    is_created = call.approved["object"]["action"] == ChangeAction.CREATE
    if is_created and not runs_to_completion(address.kind.label, after):
        return Readiness(ReadinessState.REVERTED, "The object was deleted again.")
    return Readiness(ReadinessState.STUCK, "The object was deleted.", confirm_s=0, is_superseded=True)


async def _deleted_job_state(
    call: KubeCall, address: Address, live: Object | None, after: Object | None
) -> Readiness | Obstacle | None:
    """Return how a Job ended, or None if someone removed it. Only its events outlast it, usually by an hour."""
    if condition(live or {}, "Complete").get("status") == "True":
        return _JOB_COMPLETED
    # The identity of a Job that an undo has recreated is the UID of its predecessor.
    uid = call.results[call.step].data.get("identity") if call.original is None else None
    query = {"fieldSelector": f"involvedObject.uid={uid}"}
    listed = await call.client.read_if_possible(f"/api/v1/namespaces/{address.namespace}/events", query)
    messages = {each.get("reason"): each.get("message", "") for each in dig(listed, "items") or ()}
    if "Completed" in messages:
        return _JOB_COMPLETED
    if dig(after, "spec", "ttlSecondsAfterFinished") is None:
        return None
    if failures := sorted(_JOB_FAILURES & messages.keys()):
        return Obstacle(Cause.FAILED, messages[failures[0]])
    return Readiness(ReadinessState.PENDING, "The Job is gone, and Remit finds no event that says how it ended.")


def _compare(address: Address, before: Object | None, after: Object, now: Object) -> tuple[list[str], bool]:
    """Return the written fields that have their earlier value again, and whether a later change replaced the write."""
    kind = address.kind
    after, now = signed(kind, after), signed(kind, now)
    has_other_pods = not matches(dig(after, "spec", "template"), dig(now, "spec", "template"))
    if before is None:
        return [], has_other_pods
    before = signed(kind, before)
    written = {each.path: each.after for each in differences(before, after) if "last-applied" not in each.path}
    differing = {each.path: each.after for each in differences(before, now)}
    if len(written) > 1:
        written.pop(_REPLICAS, None)  # an autoscaler moves it, which says nothing about the other fields
    reverted = [path for path in written if not any(_overlaps(path, other) for other in differing)]
    moved = [each.path for each in differences(after, now) if not matches(each.before, each.after)]
    reverted = [path for path in reverted if any(_overlaps(path, other) for other in moved)]
    is_replaced = bool(written) and all(any(_overlaps(path, other) for other in moved) for path in written)
    return reverted, is_replaced or has_other_pods


def _overlaps(first: str, second: str) -> bool:
    """Whether two paths name the same field, or one contains the other."""
    short, long = sorted((first, second), key=len)
    return long == short or long.startswith((f"{short}.", f"{short}["))


def _last_writer(live: Object) -> str:
    entries = [each for each in dig(live, "metadata", "managedFields") or () if each.get("subresource") != "status"]
    last = max(entries, key=lambda each: each.get("time") or "", default=None)
    return f" The object was last written by {last.get('manager')}." if last else ""


def _is_scale_down(before: Object | None, after: Object) -> bool:
    old, new = dig(before, "spec", "replicas"), dig(after, "spec", "replicas")
    if old is None or new is None:
        return False
    return bool(new < old and dig(before, "spec", "template") == dig(after, "spec", "template"))


async def _pods_state(
    api: Api, address: Address, live: Object, before: Object | None, after: Object
) -> Readiness | Obstacle:
    label = address.kind.label
    if label == "Service":
        return await _service_state(api, address, live)
    if label == "Job":
        return await _job_state(api, address, live)
    if label == "Pod":
        return _pod_state(live)
    return await _workload_state(api, address, live, before, after)


def _judged(call: KubeCall, found: Readiness | Obstacle) -> Readiness:
    """Turn an obstacle into STUCK, with the time for which a plan puts up with it."""
    if isinstance(found, Readiness):
        return found
    confirm_s: float | None = STUCK_S
    if found.cause in (Cause.FAILED, Cause.DEADLINE):
        confirm_s = 0
    elif found.cause is Cause.NO_NODE or getattr(call.args, "wait_ready_seconds", None):
        confirm_s = None  # the cluster may be adding a node, or the agent expects a slow start
    detail = mask_text(found.detail) if call.settings.mask_credentials else found.detail
    return Readiness(ReadinessState.STUCK, f"{found.cause} {found.progress}".rstrip(), detail, confirm_s)


async def _workload_state(
    api: Api, address: Address, live: Object, before: Object | None, after: Object
) -> Readiness | Obstacle:
    """Removing pods of a broken workload is not what keeps it from being ready."""
    if not is_observed(live):
        return _STARTING
    counts = counts_of(address.kind, live)
    is_scale_down = _is_scale_down(before, after)
    if counts.is_finished and not counts.wanted:
        return Readiness(ReadinessState.READY, "It runs no pods, as specified.")
    if counts.is_finished:
        held = f"{counts.updated} of {counts.wanted} pods are up to date. Its update strategy holds back the others."
        if counts.updated < counts.wanted and is_held_back(before, after) and not counts.to_update:
            return Readiness(ReadinessState.PENDING, held)
        confirm_s = None if is_scale_down else confirmation_s(dig(live, "spec", "template", "spec"))
        return Readiness(ReadinessState.READY, held if counts.updated < counts.wanted else "", confirm_s=confirm_s)
    if is_scale_down and counts.existing <= counts.wanted:
        return Readiness(ReadinessState.READY, "It is scaled down, but not all remaining pods are available.")
    if dig(live, "spec", "paused"):
        return Readiness(ReadinessState.PENDING, "Its rollout is paused.")
    obstacle = await rollout_obstacle(api, address, live)
    if obstacle is None:
        return Readiness(ReadinessState.PENDING, counts.progress, confirm_s=stall_limit_s(address.kind, live))
    # Crashing pods are available now and then, and each new count would restart the time for which it is stuck.
    return obstacle if obstacle.cause in (Cause.CRASH, Cause.MEMORY) else obstacle._replace(progress=counts.progress)


async def _service_state(api: Api, address: Address, live: Object) -> Readiness | Obstacle:
    selector = dig(live, "spec", "selector")
    if not selector:
        return _SUPERSEDED
    pods = list(filter(is_active, await selected(api, address.namespace, {"matchLabels": selector})))
    if any(map(is_ready, pods)):
        return _READY
    if not pods and not await api.may("list", Address(await api.kind_of("v1", "Pod"), address.namespace, "")):
        return Readiness(ReadinessState.PENDING, "Remit's account may not list pods.")
    obstacle = clearest(each for pod in pods for each in pod_obstacles(pod))
    if pods and obstacle is None:
        return Readiness(ReadinessState.PENDING, Cause.NO_ENDPOINT.value, confirm_s=STALLED_S)
    return Obstacle(Cause.NO_ENDPOINT, obstacle.detail if obstacle else f"No pod has the labels {selector}.")


async def _job_state(api: Api, address: Address, live: Object) -> Readiness | Obstacle:
    if condition(live, "Complete").get("status") == "True":
        return _JOB_COMPLETED
    pods = owned_by(live, await selected(api, address.namespace, dig(live, "spec", "selector") or {}))
    if (failure := condition(live, "Failed")).get("status") == "True":
        found = [each for pod in pods for each in pod_obstacles(pod)]
        details = (failure.get("message", ""), *(each.detail for each in found[:1]))
        return Obstacle(Cause.FAILED, " ".join(details))
    if any(map(is_ready, pods)):
        return Readiness(ReadinessState.PENDING, "The Job is running.")
    found = [each for pod in filter(is_active, pods) for each in pod_obstacles(pod)]  # it retries after a failed pod
    if not dig(live, "status", "active"):
        found += await creation_failures(api, address, live, pods)
    is_starting = any(dig(pod, "status", "phase") == "Pending" for pod in pods)
    return clearest(found) or (_JOB_STARTING if is_starting else _PENDING)


def _pod_state(pod: Object) -> Readiness | Obstacle:
    phase = dig(pod, "status", "phase")
    obstacle = clearest(pod_obstacles(pod))
    if phase == "Failed":
        return Obstacle(Cause.FAILED, obstacle.detail if obstacle else dig(pod, "status", "message") or "")
    if phase == "Succeeded":
        return Readiness(ReadinessState.READY, "The pod has completed.")
    if runs_to_completion("Pod", pod) and phase != "Pending":
        return obstacle or _PENDING
    if is_ready(pod):
        return Readiness(ReadinessState.READY, confirm_s=confirmation_s(pod["spec"]))
    return obstacle or _STARTING
