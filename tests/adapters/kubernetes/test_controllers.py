"""What an autoscaler or another controller changes by itself stops only a write that would overwrite it."""

import json

import pytest

from execution.intents.model import Rejected
from tests.adapters.kubernetes.shop import TOOLS, config_map, containers, deployment, scale
from tests.support.kubernetes.calls import assert_changed_since

NEW_IMAGE = {"kind": "deploy", "name": "web", "patch": containers({"name": "web", "image": "web:2"})}


def patch_as(manager, shop, path, body):
    headers = {"Content-Type": "application/merge-patch+json"}
    response = shop.cluster.admin.patch(f"{path}?fieldManager={manager}", content=json.dumps(body), headers=headers)
    response.raise_for_status()


def autoscale(shop, replicas):
    patch_as("kube-controller-manager", shop, shop.path("deployments", "web/scale"), {"spec": {"replicas": replicas}})


def paused(**options):
    body = deployment(**options)
    body["spec"]["paused"] = True
    return body


@pytest.mark.parametrize(
    ("tool", "arguments"),
    [
        ("patch", NEW_IMAGE),
        ("apply", {"manifest": paused(replicas=None, image="web:2")}),
        ("delete", {"kind": "deploy", "name": "web"}),
    ],
)
async def test_an_autoscaler_does_not_stop_a_write_that_leaves_replicas_alone(tools, shop, tool, arguments):
    shop.apply(paused(replicas=None), manager="helm")
    call = await tools.approved(tool, **arguments)
    autoscale(shop, 3)
    assert (await tools.preview(tool, **arguments)).state == call.approved
    assert "stored_differently" not in (await TOOLS[tool].apply(call)).data
    if tool == "delete":
        assert shop.get("deployments", "web") is None
    else:
        assert (shop.replicas(), shop.container()["image"]) == (3, "web:2")


@pytest.mark.parametrize(
    ("replicas", "tool", "arguments"),
    [
        (1, "patch", scale(2)),
        (1, "apply", {"manifest": paused(replicas=1, image="web:2")}),
        (0, "delete", {"kind": "deploy", "name": "web"}),
    ],
)
async def test_it_stops_a_write_of_replicas_and_the_deletion_of_an_idle_workload(
    tools, shop, replicas, tool, arguments
):
    shop.create(paused(replicas=replicas))
    call = await tools.approved(tool, **arguments)
    autoscale(shop, 3)
    with pytest.raises(Rejected) as refused:
        await TOOLS[tool].apply(call)
    assert (refused.value.code, shop.replicas()) == ("current_value_changed", 3)


@pytest.mark.parametrize("replicas", [None, 1])
async def test_it_stops_only_the_undo_that_sets_replicas(tools, shop, replicas):
    created = await tools.run("apply", manifest=paused(replicas=replicas))
    scaled = await tools.run("patch", **scale(2))
    changed = await tools.run("patch", **NEW_IMAGE)
    autoscale(shop, 3)
    await assert_changed_since(tools, scaled)
    await tools.undo(changed)
    assert (shop.replicas(), shop.container()["image"]) == (3, "web:1")
    await tools.undo(created)
    assert shop.get("deployments", "web") is None


async def test_a_person_who_scales_a_created_workload_has_edited_it(tools, shop, cluster):
    created = await tools.run("apply", manifest=paused(replicas=1))
    cluster.kubectl("scale", "deploy/web", "--replicas=2", "-n", shop.namespace)
    await assert_changed_since(tools, created)
    assert shop.replicas() == 2


async def test_only_a_persons_annotation_is_an_edit(tools, shop):
    def annotate(manager, key, text="1"):
        patch_as(manager, shop, shop.path("configmaps", "settings"), {"metadata": {"annotations": {key: text}}})

    created = await tools.run("apply", manifest=config_map(a="1"))
    call = await tools.approved("patch", kind="cm", name="settings", patch={"data": {"a": "2"}})
    annotate("kubectl-annotate", "field.cattle.io/publicEndpoints")
    assert (await tools.preview("patch", kind="cm", name="settings", patch={"data": {"a": "2"}})).state == call.approved
    annotate("backup-operator", "backup.example.com/last-run")
    annotate("kubectl-annotate", "note")
    await assert_changed_since(tools, created)
    annotate("kubectl-annotate", "note", None)
    await tools.undo(created)
    assert shop.get("configmaps", "settings") is None
