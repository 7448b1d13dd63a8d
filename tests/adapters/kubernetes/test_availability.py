"""Deletions respect disruption budgets, a plan waits for each replaced pod, and a terminating pod can be removed."""

import asyncio

import pytest

from adapters.kubernetes.drafting.proposals import draft_delete
from adapters.kubernetes.preview.budgets import within_budgets
from execution.core.plans.readiness import ReadinessState
from server.jobs.alerts.digest import claim_due_alerts
from tests.adapters.kubernetes.shop import TOOLS, config_map, manifest, notes, scale
from tests.server.setup.wrapping.conftest import _SERVING
from tests.support.connectors import call, connected, message
from tests.support.kubernetes.calls import allow_only, refusal
from tests.support.kubernetes.rollouts import desk as desk
from tests.support.kubernetes.rollouts import (
    followed,
    guard,
    new_image,
    of_kind,
    pods,
    quorum,
    readiness_of,
    ready_images,
    ready_pods,
    settled_readiness,
    status_with,
    workload,
)
from tests.support.services import wait_until
from tests.testbeds.kubelet import NODE


def pod(name, **options):
    return {"kind": "pod", "name": name, **options}


def update(image, **options):
    deletions = (call("prod_delete", **pod(f"web-{ordinal}", **options)) for ordinal in (2, 1, 0))
    return call("prod_patch", **new_image(image, kind="sts")), *deletions


def on_a_dead_node(shop, **metadata):
    """Create a pod whose deletion no kubelet confirms."""
    spec = {"nodeName": NODE, "containers": [{"name": "run", "image": "run:1"}]}
    wait_until(lambda: shop.get("serviceaccounts", "default"), timeout_s=60)
    shop.create(manifest("Pod", "run", metadata=metadata, spec=spec))


async def test_a_plan_stops_at_the_first_replacement_that_fails_and_raises_an_alert(desk, shop):
    quorum(shop)
    async with connected(desk) as agent:
        waiting = await agent.plan(*update("web:crash", wait_ready_seconds=3))
        page = await agent.page(waiting)
        assert ("waits up to 3 seconds" in page, "disruption budget" in page) == (True, False)
        ended = await agent.approve(waiting)
        assert (ended["error_code"], ended["calls"]["NOT_RUN"]) == ("not_ready", "3-4")
        assert "Call 2 did not become ready. A container keeps crashing." in ended["say_to_user"]
        assert ready_images(shop) == ["web:1", "web:1"]
        at = _SERVING[desk.home][0]
        alerts = await claim_due_alerts(at, at.clock.now_ms() + 120_000)
        assert [each.kind for each in alerts] == ["commands.stuck", "commands.failed"]
        assert {each.pages[0][-1] for each in alerts} == {ended["command_id"]}


async def test_a_rollback_says_that_a_broken_pod_of_a_stateful_set_must_be_deleted(desk, shop):
    ready_pods(shop, of_kind("StatefulSet", replicas=2, podManagementPolicy="OrderedReady"), 2)
    async with followed(desk) as agent:
        waiting = await agent.plan(call("prod_patch", **new_image("web:crash", kind="sts", wait_ready_seconds=3)))
        assert "you must delete that pod" in await agent.page(waiting)
        await agent.approve(waiting)
        stuck = await status_with(agent, waiting, "The undo of call 1 is stuck. A broken pod of an earlier revision")
        assert (stuck["state"], stuck["next_action"], "Pod web-1" in message(stuck)) == ("FAILED", "tell_user", True)
        await agent.run("prod_delete", pod("web-1"))
    wait_until(lambda: ready_images(shop) == ["web:1", "web:1"], timeout_s=60)


async def test_a_plan_replaces_the_pods_one_at_a_time(desk, shop, kubelet):
    quorum(shop)
    async with followed(desk) as agent:
        await desk.approve(plan := await agent.plan(*update("web:slow")))
        await status_with(agent, plan, "waiting for call 2")
        assert ready_images(shop) == ["web:1", "web:1"]
        kubelet.healthy.add("web:slow")
        done = await status_with(agent, plan, "became ready")
        assert (done["calls"], ready_images(shop)) == ({"DONE": "1-4"}, ["web:slow"] * 3)


async def test_a_plan_that_does_not_wait_warns_and_runs_even_if_the_budget_holds(desk, shop):
    quorum(shop)
    pause = call("prod_patch", **scale(4) | {"kind": "sts"})
    first, second = (call("prod_delete", **pod(name, wait_ready_seconds=0)) for name in ("web-2", "web-1"))
    async with connected(desk) as agent:
        waiting = await agent.plan(first, pause, second)
        assert "breaks the disruption budget quorum, which requires 2 ready pods" in await agent.page(waiting)
        assert (await agent.approve(waiting))["calls"] == {"DONE": "1-3"}


async def test_a_deletion_that_was_approved_within_the_budget_does_not_break_it_later(desk, shop):
    quorum(shop)
    async with connected(desk) as agent:
        await agent.run("prod_patch", new_image("web:slow", kind="sts"))
        first, second = [await agent.propose("prod_delete", pod(name)) for name in ("web-2", "web-1")]
        assert (await agent.approve(first))["state"] == "SUCCESS"
        refused = await agent.approve(second)
        assert (refused["state"], ready_images(shop)) == ("FAILED", ["web:1", "web:1"])
        again = await agent.propose("prod_delete", pod("web-1"))
        assert "breaks the disruption budget" in await agent.page(again)
        assert (await agent.approve(again))["state"] == "SUCCESS"


async def test_of_two_deletions_at_the_same_moment_only_one_takes_the_spare_pod(tools, shop, kubelet):
    quorum(shop)
    await tools.run("patch", **new_image("web:slow", kind="sts"))
    wait_until(lambda: shop.get("statefulsets", "web")["status"]["observedGeneration"] == 2, timeout_s=60)
    calls = [await tools.approved("delete", **pod(name)) for name in ("web-1", "web-2")]
    results = await asyncio.gather(*map(TOOLS["delete"].apply, calls), return_exceptions=True)
    [refused] = (each for each in results if isinstance(each, Exception))
    assert "breaks the disruption budget" in refused.message
    assert ready_images(shop) == ["web:1", "web:1"]


async def test_which_writes_break_which_budgets(tools, shop, kubelet):
    one, *_ = ready_pods(shop, workload(replicas=3), 3)
    deletion = ("delete", pod(one))
    other_app = {"matchExpressions": [{"key": "app", "operator": "NotIn", "values": ["web"]}]}
    any_app = {"matchExpressions": [{"key": "app", "operator": "Exists"}]}
    for spec, (tool, arguments), breaks in [
        ({"minAvailable": 2}, deletion, False),
        ({"minAvailable": "67%"}, deletion, True),
        ({"maxUnavailable": "1%"}, deletion, False),
        ({"maxUnavailable": 0, "selector": any_app}, deletion, True),
        ({"maxUnavailable": 0, "selector": other_app}, deletion, False),
        ({"maxUnavailable": 0, "selector": None}, deletion, False),
        ({"minAvailable": 2}, ("patch", scale(2)), False),
        ({"minAvailable": 2}, ("patch", scale(1)), True),
        ({"maxUnavailable": 1}, ("patch", scale(1)), False),
        ({"maxUnavailable": 1}, ("delete", {"kind": "deploy", "name": "web"}), True),
        ({"maxUnavailable": 1}, ("delete", {"kind": "deploy", "name": "web", "keep_dependents": True}), False),
    ]:
        path = guard(shop, **spec)
        assert ("breaks" in (await tools.preview(tool, **arguments)).warning) == breaks, (spec, arguments)
        shop.cluster.admin.delete(path).raise_for_status()

    guard(shop, minAvailable=3)
    await tools.plan(("delete", {"kind": "pdb", "name": "quorum"}), deletion)
    assert tools.previews[1].warning == ""


async def test_an_undo_and_the_deletion_of_a_node_can_break_a_budget(tools, admin_tools, shop, kubelet):
    ready_pods(shop, workload(), 1)
    scaled = await tools.run("patch", **scale(3))
    wait_until(lambda: len(ready_images(shop)) == 3, timeout_s=60)
    guard(shop, minAvailable=2)
    breach = "breaks the disruption budget quorum, which requires 2 ready pods"
    assert breach in (await admin_tools.preview("delete", kind="node", name=NODE)).warning
    await tools.undo(scaled)
    assert breach in tools.previews[0].warning


async def test_a_pod_that_is_not_ready_takes_nothing_from_a_budget(tools, shop, kubelet):
    shop.create(workload(image="web:crash"))
    shop.wait_for_pods(1)
    guard(shop, minAvailable=1)
    [name] = pods(shop)
    await tools.run("delete", **pod(name))
    assert tools.previews[0].warning == ""


async def test_an_account_that_cannot_see_budgets_says_so(tools, shop, kubelet):
    [name] = ready_pods(shop, workload(), 1)
    allow_only(tools, shop, {"apiGroups": ["", "apps"], "resources": ["*"], "verbs": ["get", "delete"]})
    doubt = "may not list poddisruptionbudgets"
    assert doubt in (await tools.preview("delete", **pod(name))).warning
    assert doubt in notes(await tools.preview("delete", kind="deploy", name="web"))


async def test_the_role_edit_sees_budgets_and_evicts(editor, shop, kubelet):
    quorum(shop)
    deletion = await editor.approved("delete", **pod("web-0"))
    draft = await within_budgets(deletion, await draft_delete(deletion))
    assert ((await editor.preview("delete", **pod("web-0"))).warning, draft.request.evicts) == ("", True)


async def test_an_eviction_manifest_is_refused_with_the_way_to_do_it(tools):
    refused = await refusal(tools.preview("apply", manifest=manifest("Eviction", "web-0", "policy/v1")))
    assert (refused.code, "delete it" in refused.message) == ("unsupported_kind", True)


@pytest.mark.parametrize("kind", ["Deployment", "DaemonSet"])
async def test_only_a_new_pod_counts_as_the_replacement(tools, shop, kubelet, kind):
    name, *_ = ready_pods(shop, of_kind(kind), 1 if kind == "DaemonSet" else 2)
    kubelet.starts_slowly = True
    deleted = await tools.run("delete", **pod(name))
    assert (await readiness_of(deleted)).state is ReadinessState.PENDING
    kubelet.starts_slowly = False
    assert (await settled_readiness(tools, deleted)).reason == "The pod's replacement is ready."


async def test_a_pod_that_is_no_longer_needed_is_not_awaited(tools, shop, kubelet):
    quorum(shop)
    deleted = await tools.run("delete", **pod("web-2"))
    shop.patch("statefulsets", "web", {"spec": {"replicas": 2}})
    shop.wait_for_pods(2)
    assert "no longer needs" in (await settled_readiness(tools, deleted)).reason


async def test_a_terminating_pod_is_a_new_target_and_can_be_forced(shop, tmp_path, limited_token):
    on_a_dead_node(shop)
    async with connected(shop.home(tmp_path / "home", limited_token)) as agent:
        first = await agent.run("prod_delete", pod("run"))
        assert (await agent.propose("prod_delete", pod("run")))["command_id"] == first["command_id"]
        for _ in range(2):
            waiting = await agent.propose("prod_delete", pod("run", force=True))
            page = await agent.page(waiting)
            assert ("Force-delete Pod" in page, "does not wait for the pod's containers" in page) == (True, True)
            assert ((await agent.approve(waiting))["state"], shop.get("pods", "run")) == ("SUCCESS", None)
            on_a_dead_node(shop)
            shop.delete("pods", "run")
            refused = await agent.propose("prod_delete", pod("run"))
            assert (refused["state"], "force" in message(refused)) == ("FAILED", True)


async def test_a_lost_forced_deletion_is_sent_again_and_leaves_finalizers(tools, shop):
    on_a_dead_node(shop, finalizers=["example.com/backup"])
    shop.delete("pods", "run")
    forced = await tools.approved("delete", **pod("run", force=True))
    assert await TOOLS["delete"].lookup(forced) is None
    await TOOLS["delete"].apply(forced)
    assert "example.com/backup" in (await TOOLS["delete"].lookup(forced)).data["deletion"]
    assert "patch metadata.finalizers" in (await refusal(tools.preview("delete", **pod("run", force=True)))).message
    shop.create(config_map(a="1"))
    assert (await refusal(tools.preview("delete", kind="cm", name="settings", force=True))).code == "invalid"
