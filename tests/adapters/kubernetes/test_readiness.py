"""Readiness is judged as kubectl and kstatus judge it, and a rollout that stays stuck raises an alert."""

import json

import pytest

from adapters.kubernetes.workloads.pod_obstacles import pod_obstacles
from server.console.app import console_app
from server.jobs.alerts.digest import claim_due_alerts
from tests.adapters.kubernetes.shop import manifest, notes, scale
from tests.server.console.visitor import Visitor, text
from tests.server.setup.wrapping.conftest import _SERVING
from tests.support.kubernetes.rollouts import desk as desk
from tests.support.kubernetes.rollouts import (
    followed,
    migration,
    new_image,
    pods,
    quorum,
    readiness_of,
    running,
    settled_readiness,
    status_with,
    workload,
)
from tests.support.services import wait_until

KILLED = {"terminated": {"exitCode": 137, "reason": "Error"}}


def status(shop):
    return shop.get("deployments", "web")["status"]


@pytest.mark.parametrize(
    ("state", "restarts", "is_crashing"),
    [
        ({"running": {}}, 1, False),
        ({"running": {}}, 4, False),
        (KILLED, 0, False),
        (KILLED, 4, True),
        ({"waiting": {"reason": "CrashLoopBackOff"}}, 1, True),
    ],
)
def test_a_restart_with_a_slow_start_is_no_crash_loop(state, restarts, is_crashing):
    container = {"name": "web", "ready": False, "restartCount": restarts, "state": state, "lastState": KILLED}
    starting = manifest("Pod", "web", spec={"restartPolicy": "Always"}, status={"containerStatuses": [container]})
    assert any(pod_obstacles(starting)) == is_crashing


async def test_an_old_evicted_pod_is_no_obstacle_to_a_scale_up(tools, shop):
    shop.create(workload())
    shop.wait_for_pods(1)
    [name] = pods(shop)
    container = {"name": "web", "image": "web:1", "imageID": "", "ready": False, "restartCount": 0, "state": KILLED}
    evicted = {"phase": "Failed", "reason": "Evicted", "containerStatuses": [container]}
    shop.patch("pods", f"{name}/status", {"status": evicted})
    scaled = await tools.run("patch", **scale(2))
    wait_until(lambda: status(shop).get("replicas") == 2, timeout_s=60)
    found = await readiness_of(scaled)
    assert (found.state, found.reason, name in pods(shop)) == ("pending", "0 of 2 pods are available.", True)


async def test_a_scale_up_that_never_passes_its_probe_reaches_the_inbox_and_the_alerts(desk, shop, kubelet):
    running(shop, workload())
    wait_until(lambda: "NewReplicaSetAvailable" in json.dumps(status(shop)), timeout_s=60)
    shop.patch("deployments", "web", {"spec": {"progressDeadlineSeconds": 1}})
    async with followed(desk) as agent:
        at = _SERVING[desk.home][0]
        kubelet.starts_slowly = True
        stuck = await status_with(agent, await agent.run("prod_patch", scale(3)), "is stuck. 1 of 3 pods")
        visitor = Visitor(console_app(at))
        await visitor.logs_in()
        assert "1 of 3 pods are available" in text(await visitor.get("/"))

        now_ms = at.clock.now_ms()
        assert await claim_due_alerts(at, now_ms + 20_000) == ()
        [alert] = await claim_due_alerts(at, now_ms + 80_000)
        assert (alert.kind, alert.pages[0][1:]) == ("commands.stuck", ("commands", stuck["command_id"]))
        assert ("1 of 3 pods" in alert.lines[0], "Deployment" in alert.changes[0]) == (True, True)
        assert await claim_due_alerts(at, now_ms + 3_600_000) == ()


async def test_a_scale_up_under_a_quota_says_how_far_it_came(tools, shop, kubelet):
    running(shop, workload(replicas=2))
    shop.create(manifest("ResourceQuota", "pods", spec={"hard": {"pods": "2"}}))
    wait_until(lambda: shop.get("resourcequotas", "pods")["status"], timeout_s=60)
    found = await settled_readiness(tools, await tools.run("patch", **scale(4)))
    assert ("A quota" in found.reason, "2 of 4 pods" in found.reason) == (True, True)


async def test_a_template_that_no_pod_has_is_not_called_ready(tools, shop, kubelet):
    quorum(shop)
    changed = await tools.run("patch", **new_image("web:2", kind="sts"))
    assert "replaces no running pod" in notes(tools.previews[0])
    wait_until(lambda: shop.get("statefulsets", "web")["status"]["observedGeneration"] == 2, timeout_s=60)
    found = await readiness_of(changed)
    assert (found.state, found.confirm_s, "0 of 3 pods are up to date" in found.reason) == ("pending", None, True)
    assert "has not finished" in (await tools.read("get", kind="sts", name="web"))["rollout"]


@pytest.mark.parametrize(
    ("image", "state", "words"), [("run:1", "ready", "completed"), ("run:crash", "stuck", "failed")]
)
async def test_a_job_that_removes_itself_reports_how_it_ended(tools, shop, kubelet, image, state, words):
    body = migration(image)
    body["spec"]["ttlSecondsAfterFinished"] = 0
    created = await tools.run("apply", manifest=body)
    wait_until(lambda: shop.get("jobs", "migrate") is None, timeout_s=60)
    found = await settled_readiness(tools, created)
    assert (found.state, words in found.reason, found.is_superseded) == (state, True, False)


async def test_a_crash_loop_that_runs_between_its_waits_raises_one_alert(desk, shop, kubelet, monkeypatch):
    monkeypatch.setattr("adapters.kubernetes.write.readiness.STUCK_S", 0)
    monkeypatch.setattr("server.jobs.alerts.digest.WRITTEN_WITHIN_MS", 0)
    async with followed(desk) as agent:
        at = _SERVING[desk.home][0]
        failed = await agent.run("prod_apply", {"manifest": workload(image="web:crash")})
        await status_with(agent, failed, "keeps crashing")
        assert [each.kind for each in await claim_due_alerts(at, at.clock.now_ms())] == ["commands.stuck"]
        kubelet.healthy.add("web:crash")
        ready = await status_with(agent, failed, "became ready")
        kubelet.healthy.clear()
        await status_with(agent, ready, "keeps crashing")
        assert await claim_due_alerts(at, at.clock.now_ms() + 3_600_000) == ()


async def test_a_second_stuck_rollout_is_not_held_back_like_a_proposal(desk, shop, kubelet, monkeypatch):
    monkeypatch.setattr("adapters.kubernetes.write.readiness.STUCK_S", 0)
    monkeypatch.setattr("server.jobs.alerts.digest.WRITTEN_WITHIN_MS", 0)
    async with followed(desk) as agent:
        at = _SERVING[desk.home][0]
        for name, later_ms in (("web", 0), ("api", 30_000)):
            failed = await agent.run("prod_apply", {"manifest": workload(name, image="web:crash")})
            await status_with(agent, failed, "keeps crashing")
            [alert] = await claim_due_alerts(at, at.clock.now_ms() + later_ms)
            assert [page[2] for page in alert.pages] == [failed["command_id"]]
