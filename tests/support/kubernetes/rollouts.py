"""Creates workloads and disruption budgets, and waits for their pods and rollouts."""

import asyncio
import contextlib
from dataclasses import replace

import pytest

from execution.bus.memory import MemoryBus
from execution.core.plans.readiness import ReadinessState
from execution.engine.readiness import Follower
from server.intents.ports import worker_systems
from server.jobs.idle import idle_poll
from tests.adapters.kubernetes.shop import TOOLS, containers, deployment, job, manifest
from tests.server.setup.wrapping.conftest import _SERVING
from tests.support.connectors import connected
from tests.support.services import wait_until

PROBED = {"readinessProbe": {"tcpSocket": {"port": 80}}}


def workload(name="web", image="web:1", replicas=1, **container):
    return deployment(name, replicas, image, **PROBED, **container)


def patch(body, name="web", kind="deploy", **options):
    return {"kind": kind, "name": name, "patch": body, **options}


def new_image(image, **options):
    return patch(containers({"name": "web", "image": image}), **options)


def available(shop, name):
    return shop.get("deployments", name)["status"].get("availableReplicas", 0)


def running(shop, body):
    shop.create(body)
    wait_until(lambda: available(shop, body["metadata"]["name"]) == body["spec"]["replicas"], timeout_s=60)


@pytest.fixture
def desk(shop, tmp_path, limited_token, kubelet):
    return shop.home(tmp_path / "home", limited_token, wait_ready_s=300)


@contextlib.asynccontextmanager
async def followed(desk):
    """Like `connected`, with the worker's job that checks on finished writes."""
    async with connected(desk) as agent:
        at = _SERVING[desk.home][0]
        async with contextlib.aclosing(worker_systems(at)) as systems:
            follower = Follower(at.worker(systems.ports, MemoryBus()).env, at.tenant, idle_poll(at))
            task = asyncio.create_task(follower.run())
            try:
                yield agent
            finally:
                task.cancel()
                with contextlib.suppress(asyncio.CancelledError):
                    await task


async def status_with(agent, status, words):
    """Wait until the command's message contains the words."""
    try:
        async with asyncio.timeout(60):
            while words not in status["say_to_user"]:
                await asyncio.sleep(0.25)  # queries are rate-limited
                status = await agent.send(
                    "query_command_status", {"command_id": status["command_id"], "wait_seconds": 0}
                )
    except TimeoutError:
        pytest.fail(f"no {words!r} in {status}")
    return status


def of_kind(kind, image="web:1", pod=None, **spec):
    body = workload(image=image, replicas=None if kind == "DaemonSet" else 2) | {"kind": kind}
    body["spec"]["template"]["spec"] |= pod or {}
    body["spec"] |= spec
    return body


def migration(image):
    body = job()
    body["spec"]["template"]["spec"]["containers"][0]["image"] = image
    return body | {"spec": body["spec"] | {"backoffLimit": 0}}


async def readiness_of(undo):
    asked = replace(undo, approved=undo.original.approved, saved=undo.original.saved, original=None)
    return await TOOLS[undo.step].readiness(replace(asked, results={undo.step: undo.original.result}))


async def settled_readiness(tools, undo):
    """Return the write's readiness once it is no longer pending."""
    async with asyncio.timeout(60):
        while True:
            found = await readiness_of(undo)
            if found.state is not ReadinessState.PENDING:
                return found
            await asyncio.sleep(0.1)


def pods(shop):
    return {each["metadata"]["name"]: each for each in shop.get("pods")["items"]}


def ready_images(shop):
    statuses = (each["status"].get("containerStatuses", [{}])[0] for each in pods(shop).values())
    return sorted(each["image"] for each in statuses if each.get("ready"))


def ready_pods(shop, body, count):
    shop.create(body)
    wait_until(lambda: len(ready_images(shop)) == count, timeout_s=60)
    return sorted(pods(shop))


def guard(shop, **spec):
    """Create a budget, and return its path once its controller has seen it."""
    budgets = f"/apis/policy/v1/namespaces/{shop.namespace}/poddisruptionbudgets"
    shop.cluster.create(budgets, manifest("PodDisruptionBudget", "quorum", "policy/v1", spec={"selector": {}, **spec}))
    path = f"{budgets}/quorum"
    wait_until(lambda: shop.cluster.admin.get(path).json()["status"].get("observedGeneration"), timeout_s=60)
    return path


def quorum(shop):
    """Start three pods that are updated only when they are deleted, of which one may be down."""
    ready_pods(shop, of_kind("StatefulSet", replicas=3, updateStrategy={"type": "OnDelete"}), 3)
    guard(shop, maxUnavailable=1, selector={"matchLabels": {"app": "web"}})


def wait_for_revision(shop, number):
    def revision():
        annotations = shop.get("deployments", "web")["metadata"].get("annotations", {})
        return annotations.get("deployment.kubernetes.io/revision")

    wait_until(lambda: revision() == str(number), timeout_s=60)
