"""A stored change is followed until its pods are ready, and a plan waits for that. A test bed plays the kubelet."""

import asyncio
import json
import re

import pytest

from server.console.app import console_app
from tests.adapters.kubernetes.shop import config_map, containers, manifest, scale, service
from tests.server.console.visitor import Visitor, text
from tests.server.setup.wrapping.conftest import _SERVING
from tests.support.connectors import call, connected, message
from tests.support.kubernetes.faults import Worker, gateway
from tests.support.kubernetes.rollouts import (
    PROBED,
    available,
    followed,
    migration,
    new_image,
    of_kind,
    patch,
    running,
    settled_readiness,
    status_with,
    workload,
)
from tests.support.kubernetes.rollouts import desk as desk
from tests.support.services import wait_until

CONFIGURED = {"envFrom": [{"configMapRef": {"name": "settings"}}]}
RESTART = {"spec": {"template": {"metadata": {"annotations": {"restarted": "1"}}}}}


def blue_green(image, **options):
    return (
        call("prod_apply", manifest=workload("green", image), **options),
        call("prod_patch", **patch({"spec": {"selector": {"app": "green"}}}, kind="svc")),
        call("prod_patch", **scale(0, "blue")),
    )


def serving_blue(shop):
    """Return the versions of the Service and of `blue`, which stay as they are unless something writes to them."""
    running(shop, workload("blue"))
    shop.create(service(selector={"app": "blue"}))
    return versions(shop)


def versions(shop):
    return shop.get("services", "web")["metadata"]["resourceVersion"], shop.get("deployments", "blue")["metadata"]


async def test_a_stuck_rollout_is_explained_and_reaches_the_inbox_with_undo(desk, shop, kubelet):
    running(shop, workload())
    async with followed(desk) as agent:
        done = await agent.run("prod_patch", new_image("web:missing"))
        stuck = await status_with(agent, done, "An image cannot be pulled")
        assert (stuck["state"], stuck["readiness"], stuck["next_action"]) == ("SUCCESS", "stuck", "tell_user")
        assert "ImagePullBackOff" in message(stuck)
        assert "ImagePullBackOff" in json.dumps(await agent.read("prod_get", kind="deploy", name="web"))
        assert "stuck" in (await desk.asks("show", done["command_id"])).stdout

        visitor = Visitor(console_app(_SERVING[desk.home][0]))
        await visitor.logs_in()
        inbox = await visitor.get("/")
        assert re.search("Went wrong .* An image cannot be pulled", text(inbox))
        assert f'action="/undo/{done["command_id"]}"' in inbox.text
        assert "ImagePullBackOff" in text(await visitor.get(f"/commands/{done['command_id']}"))

        await status_with(agent, await agent.undo(done), "became ready")
        assert shop.container()["image"] == "web:1"
        assert "Went wrong" not in text(await visitor.get("/"))


async def test_a_rollout_that_recovers_and_is_then_reverted_says_so(desk, shop, kubelet):
    shop.apply(workload(), "argocd-controller")
    async with followed(desk) as agent:
        done = await status_with(agent, await agent.run("prod_patch", new_image("web:crash")), "keeps crashing")
        kubelet.healthy.add("web:crash")
        ready = await status_with(agent, done, "became ready")
        assert (ready["readiness"], ready["next_action"]) == ("ready", "stop")
        shop.patch("deployments", "web", containers({"name": "web", "image": "web:1", **PROBED}))
        reverted = await status_with(agent, ready, "reverted")
        assert (reverted["state"], reverted["readiness"], reverted["live"]) == ("SUCCESS", "reverted", False)
        assert "image" in message(reverted)


async def test_blue_serves_throughout_a_plan_whose_green_crashes(desk, shop):
    before = serving_blue(shop)
    async with connected(desk) as agent:
        waiting = await agent.plan(*blue_green("web:crash", wait_ready_seconds=3))
        assert "waits up to 3 seconds for this to become ready" in await agent.page(waiting)
        ended = await agent.approve(waiting)
        assert (ended["state"], ended["error_code"], ended["next_action"]) == ("FAILED", "not_ready", "fix_input")
        assert ended["calls"] == {"UNDONE": "1", "NOT_RUN": "2-3"}
        assert "Call 1 did not become ready. A container keeps crashing." in ended["say_to_user"]
        assert "CrashLoopBackOff" in message(ended)
        assert (versions(shop), available(shop, "blue"), shop.get("deployments", "green")) == (before, 1, None)


async def test_a_wait_blocks_no_other_command_and_the_undo_waits_for_blue(desk, shop, kubelet):
    before = serving_blue(shop)
    desk.rewrite("[engine]", "[engine]\nslots = 1")
    async with connected(desk) as agent:
        await desk.approve(plan := await agent.plan(*blue_green("web:slow")))
        await status_with(agent, plan, "waiting for call 1")
        assert (await agent.run("prod_apply", {"manifest": config_map(a="1")}))["state"] == "SUCCESS"
        assert versions(shop) == before
        kubelet.healthy.add("web:slow")
        done = await agent.settled(plan)
        assert (done["state"], done["readiness"]) == ("SUCCESS", "ready")
        assert (available(shop, "green"), available(shop, "blue")) == (1, 0)

        assert (await agent.undo(done))["state"] == "SUCCESS"
        [pod] = (each for each in shop.get("pods")["items"] if each["metadata"]["labels"]["app"] == "blue")
        switched = shop.get("services", "web")
        assert switched["spec"]["selector"] == {"app": "blue"}
        assert int(pod["metadata"]["resourceVersion"]) < int(switched["metadata"]["resourceVersion"])


async def test_a_manifest_waits_once_and_a_quota_rolls_it_back(desk, shop):
    documents = [workload(**CONFIGURED), config_map(a="1")]
    async with connected(desk) as agent:
        waiting = await agent.propose("prod_apply", {"manifest": "\n---\n".join(map(json.dumps, documents))})
        assert "After call 2, the plan waits up to 300 seconds" in await agent.page(waiting)
        assert ((await agent.approve(waiting))["state"], available(shop, "web")) == ("SUCCESS", 1)

        shop.create(manifest("ResourceQuota", "pods", spec={"hard": {"pods": "1"}}))
        await asyncio.to_thread(wait_until, lambda: shop.get("resourcequotas", "pods")["status"], timeout_s=60)
        documents = [workload(replicas=2, **CONFIGURED), config_map(a="2")]
        larger = {"manifest": "\n---\n".join(map(json.dumps, documents)), "wait_ready_seconds": 3}
        ended = await agent.run("prod_apply", larger)
        assert (ended["state"], ended["calls"]) == ("FAILED", {"UNDONE": "1-2"})
        assert ("A quota" in ended["say_to_user"], "exceeded quota" in message(ended)) == (True, True)
        assert (shop.replicas(), shop.data()) == (1, {"a": "1"})


async def test_a_plan_that_is_cancelled_during_its_last_wait_is_rolled_back(desk, shop):
    async with connected(desk) as agent:
        await desk.approve(plan := await agent.plan(call("prod_apply", manifest=workload(image="web:slow"))))
        await status_with(agent, plan, "waiting for call 1")
        cancelled = await desk.asks("cancel", plan["command_id"], "--reason", "wrong image")
        assert cancelled.code == 0, cancelled.stdout
        assert (await agent.ended(plan))["calls"] == {"UNDONE": "1"}
        assert shop.get("deployments", "web") is None


@pytest.mark.parametrize(("settings", "options"), [({}, {}), ({"wait_ready_s": 300}, {"wait_ready_seconds": 0})])
async def test_an_existing_home_or_an_agent_that_opts_out_does_not_wait(
    shop, kubelet, tmp_path, limited_token, settings, options
):
    async with followed(shop.home(tmp_path / "home", limited_token, **settings)) as agent:
        waiting = await agent.plan(call("prod_apply", manifest=workload(image="web:crash"), **options))
        assert "does not wait for this to become ready" in await agent.page(waiting)
        done = await status_with(agent, await agent.approve(waiting), "Call 1 is stuck")
        assert (done["state"], done["readiness"]) == ("SUCCESS", "stuck")


async def test_a_rollback_and_an_undo_restore_configuration_before_the_restart(desk, shop, kubelet):
    shop.create(config_map(mode="good"))
    running(shop, workload(**CONFIGURED))
    change = call("prod_patch", **patch({"data": {"mode": "bad"}}, "settings", "cm"))
    async with connected(desk) as agent:
        done = await agent.run_plan(change, call("prod_patch", **patch(RESTART)))
        undo = await agent.propose_undo(done)
        page = await agent.page(undo)
        assert page.index("ConfigMap") < page.index("Deployment")
        assert (await agent.approve(undo))["state"] == "SUCCESS"
        await asyncio.to_thread(wait_until, lambda: len(kubelet.started) == 3, timeout_s=60)
        assert [each["mode"] for each in kubelet.started.values()] == ["good", "bad", "good"]

        broken = call("prod_apply", manifest=workload("other", "web:missing"), wait_ready_seconds=1)
        ended = await agent.run_plan(change, call("prod_patch", **patch(RESTART)), broken)
        assert ended["calls"] == {"UNDONE": "1-3"}
        calls = (await _SERVING[desk.home][0].status.view(ended["command_id"])).group.calls
        assert [each.position for each in sorted(calls, key=lambda each: each.undo_command_id)] == [3, 1, 2]


async def test_a_worker_killed_during_the_wait_goes_on_and_keeps_following(desk, shop, kubelet):
    before = serving_blue(shop)
    desk.rewrite("[engine]", "[engine]\nlease_s = 2.0\nrenew_s = 0.5")
    worker = Worker(desk.home)
    try:
        async with gateway(desk) as agent:
            single = await agent.run("prod_apply", {"manifest": workload("other", "other:slow")})
            await desk.approve(plan := await agent.plan(*blue_green("web:slow")))
            await status_with(agent, plan, "waiting for call 1")
            worker.kill()
            assert versions(shop) == before
            kubelet.healthy |= {"web:slow", "other:slow"}
            await worker.restart_once_killed()
            assert (await agent.settled(plan))["calls"] == {"DONE": "1-3"}
            assert (available(shop, "green"), shop.get("deployments", "green")["metadata"]["generation"]) == (1, 1)
            await status_with(agent, single, "became ready")
    finally:
        worker.kill()


@pytest.mark.parametrize(
    ("body", "state", "words"),
    [
        (of_kind("Deployment", pod={"nodeSelector": {"disk": "ssd"}}), "stuck", "No node"),
        (of_kind("Deployment", pod={"serviceAccountName": "nobody"}), "stuck", "refuses to create"),
        (workload(**CONFIGURED), "stuck", 'configmap "settings" not found'),
        (of_kind("StatefulSet", "web:crash"), "stuck", "exit code 1"),
        (of_kind("StatefulSet", pod={"serviceAccountName": "nobody"}), "stuck", "nobody"),
        (of_kind("DaemonSet", "web:missing"), "stuck", "image"),
        (of_kind("DaemonSet"), "ready", ""),
        (migration("run:1"), "ready", "completed"),
        (migration("run:crash"), "stuck", "exit code 1"),
    ],
)
async def test_each_kind_of_workload_reports_its_obstacle(tools, kubelet, body, state, words):
    found = await settled_readiness(tools, await tools.run("apply", manifest=body))
    assert (found.state, words in f"{found.reason} {found.detail}") == (state, True), found


async def test_a_partitioned_stateful_set_is_ready_when_kubectl_says_so(tools, shop, kubelet):
    await settled_readiness(tools, await tools.run("apply", manifest=of_kind("StatefulSet")))
    partitioned = of_kind("StatefulSet", "web:2", updateStrategy={"rollingUpdate": {"partition": 1}})
    assert (await settled_readiness(tools, await tools.run("apply", manifest=partitioned))).state == "ready"
    said = shop.cluster.kubectl("rollout", "status", "sts/web", "--watch=false", "-n", shop.namespace).stdout
    assert "complete" in said
    assert "has finished" in (await tools.read("get", kind="sts", name="web"))["rollout"]


async def test_an_autoscaler_reverts_only_a_scaling_and_a_later_rollout_is_not_blamed_on_it(tools, shop, kubelet):
    running(shop, workload())
    scaled = await tools.run("patch", **scale(2))
    both = await tools.run("apply", manifest=workload(image="web:2", replicas=3))
    assert (await settled_readiness(tools, scaled)).is_superseded
    shop.patch("deployments", "web", {"spec": {"replicas": 2}})
    found = await settled_readiness(tools, both)
    assert (found.state, found.is_superseded) == ("ready", False)
    shop.patch("deployments", "web", {"spec": {"replicas": 1}})
    assert (await settled_readiness(tools, scaled)).state == "reverted"


async def test_a_service_that_selects_no_ready_pod_is_stuck(tools, shop, kubelet):
    serving_blue(shop)
    switched = await tools.run("patch", **patch({"spec": {"selector": {"app": "gren"}}}, kind="svc"))
    found = await settled_readiness(tools, switched)
    assert (found.state, found.reason) == ("stuck", "The Service selects no ready pod.")


async def test_a_change_whose_values_remit_does_not_keep_is_not_called_reverted(tools, shop):
    shop.create(manifest("Secret", "login", stringData={"user": "ann"}))
    changed = await tools.run("patch", **patch({"stringData": {"user": "bob"}}, "login", "secret"))
    found = await settled_readiness(tools, changed)
    assert (found.state, found.is_superseded) == ("ready", False)
