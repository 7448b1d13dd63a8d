"""Plays the scheduler and the kubelet for the pods of one namespace. No container runs.

A word in a container's image decides what happens to it:

    crash      it exits again and again          missing    the image cannot be pulled
    slow       it runs, but is not ready          anything else becomes ready, or succeeds if it is a Job's

A pod with a `nodeSelector` finds no node, and one that lacks a ConfigMap does not start.
`python -m tests.testbeds.kubelet FOLDER NAMESPACE` serves the control plane in FOLDER until it is interrupted.
"""

import json
import signal
import sys
import threading
from contextlib import contextmanager

from tests.testbeds.kubernetes import Cluster

NODE = "node-1"
POLL_S = 0.1
_MERGE = {"Content-Type": "application/merge-patch+json"}
_CRASHED = {"terminated": {"exitCode": 1, "reason": "Error"}}
_NO_NODE = "0/1 nodes are available: 1 node(s) didn't match Pod's node affinity/selector."


class Kubelet:
    """`healthy` holds images that work whatever their name. `started` has each pod's ConfigMap data at its start.

    With `starts_slowly`, only pods that have been ready before are ready.
    """

    def __init__(self, cluster, namespace):
        self.admin = cluster.admin
        self.base = f"/api/v1/namespaces/{namespace}"
        self.healthy = set()
        self.started = {}
        self.starts_slowly = False
        self._were_ready = set()
        self._sent = {}

    def sync(self):
        """Bring every pod's status up to date."""
        for pod in self.admin.get(f"{self.base}/pods").raise_for_status().json()["items"]:
            metadata = pod["metadata"]
            path = f"{self.base}/pods/{metadata['name']}"
            if metadata.get("deletionTimestamp"):
                self.admin.delete(path, params={"gracePeriodSeconds": 0})
                continue
            if not (pod["spec"].get("nodeName") or pod["spec"].get("nodeSelector")):
                binding = {"metadata": {"name": metadata["name"]}, "target": {"kind": "Node", "name": NODE}}
                self.admin.post(f"{path}/binding", json=binding)
            status = self._status(pod)
            if self._sent.get(metadata["uid"]) != status:
                body = json.dumps({"status": status})
                if self.admin.patch(f"{path}/status", content=body, headers=_MERGE).is_success:
                    self._sent[metadata["uid"]] = status

    def _status(self, pod):
        since = {"lastTransitionTime": pod["metadata"]["creationTimestamp"]}
        if pod["spec"].get("nodeSelector"):
            unscheduled = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": _NO_NODE}
            return {"phase": "Pending", "conditions": [unscheduled | since]}
        absent = self._read_configuration(pod)
        containers = [self._container(pod, each, absent) for each in pod["spec"]["containers"]]
        is_ready = all(each["ready"] for each in containers)
        if is_ready:
            self._were_ready.add(pod["metadata"]["uid"])
        conditions = [{"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": str(is_ready)}]
        return {
            "phase": _phase(containers),
            "conditions": [each | since for each in conditions],
            "containerStatuses": containers,
        }

    def _read_configuration(self, pod):
        """Return the name of a ConfigMap that keeps the pod from starting, if there is one."""
        if pod["metadata"]["name"] in self.started:
            return None
        data = {}
        sources = (source for container in pod["spec"]["containers"] for source in container.get("envFrom", ()))
        for name in (source["configMapRef"]["name"] for source in sources if "configMapRef" in source):
            response = self.admin.get(f"{self.base}/configmaps/{name}")
            if response.status_code == 404:
                return name
            data |= response.json().get("data", {})
        self.started[pod["metadata"]["name"]] = data
        return None

    def _container(self, pod, container, absent):
        image = container["image"]
        fate = "" if image in self.healthy else image
        if self.starts_slowly and pod["metadata"]["uid"] not in self._were_ready:
            fate += " slow"
        status = {"name": container["name"], "image": image, "imageID": "", "restartCount": 0, "ready": False}
        if "missing" in fate:
            return status | _waiting("ImagePullBackOff", f'Back-off pulling image "{image}"')
        if absent:
            return status | _waiting("CreateContainerConfigError", f'configmap "{absent}" not found')
        if pod["spec"]["restartPolicy"] != "Always" and "slow" not in fate:
            succeeded = {"terminated": {"exitCode": 0, "reason": "Completed"}}
            return status | {"state": _CRASHED if "crash" in fate else succeeded}
        if "crash" in fate:
            waiting = _waiting("CrashLoopBackOff", "back-off 40s restarting failed container")
            return status | waiting | {"restartCount": 3, "lastState": _CRASHED}
        running = {"running": {"startedAt": pod["metadata"]["creationTimestamp"]}}
        return status | {"state": running, "ready": "slow" not in fate}


def _waiting(reason, message):
    return {"state": {"waiting": {"reason": reason, "message": message}}}


def _phase(containers):
    if all("terminated" in each["state"] for each in containers):
        return "Failed" if any(each["state"]["terminated"]["exitCode"] for each in containers) else "Succeeded"
    has_started = all("waiting" not in each["state"] or each["restartCount"] for each in containers)
    return "Running" if has_started else "Pending"


@contextmanager
def running_kubelet(cluster, namespace):
    """Yield a `Kubelet` that works in a thread. The cluster gains one node, so DaemonSets get a pod."""
    if cluster.admin.post("/api/v1/nodes", json={"metadata": {"name": NODE}}).is_success:
        untainted = json.dumps({"spec": {"taints": None}})
        cluster.admin.patch(f"/api/v1/nodes/{NODE}", content=untainted, headers=_MERGE).raise_for_status()
    kubelet = Kubelet(cluster, namespace)
    stop = threading.Event()

    def work():
        while not stop.wait(POLL_S):
            kubelet.sync()

    thread = threading.Thread(target=work, name="kubelet")
    thread.start()
    try:
        yield kubelet
    finally:
        stop.set()
        thread.join()


if __name__ == "__main__":
    with running_kubelet(Cluster(sys.argv[1]), sys.argv[2]):
        signal.pause()
