"""A later call on the same object is shown as the server will compute it at its turn. `tools.plan` compares the two."""

import pytest

from tests.adapters.kubernetes.shop import config_map, containers, deployment, fields, job, manifest, scale, service


def env(*names):
    return [{"name": name, "value": name.lower()} for name in names]


def patch(body, **options):
    return "patch", {"kind": "deploy", "name": "web", "patch": body, **options}


def apply(body):
    return "apply", {"manifest": body}


FIRST = deployment(replicas=0, env=env("A", "B", "C"), ports=[{"containerPort": 80}], args=["x"])
ENV = "/spec/template/spec/containers/0/env"
LATER_CALLS = {
    "new container": [
        patch(containers({"name": "side", "image": "s:1"})),
        patch(containers({"name": "side", "env": env("Z")})),
    ],
    "reordered items": [patch(containers({"name": "web", "env": env("C", "N", "A")}))],
    "deleted item": [patch(containers({"name": "web", "env": [{"name": "B", "$patch": "delete"}], "args": None}))],
    "port": [
        patch(containers({"name": "web", "ports": [{"containerPort": 80, "name": "http"}, {"containerPort": 81}]}))
    ],
    "retained keys": [patch({"spec": {"strategy": {"$retainKeys": ["type"], "type": "Recreate"}}})],
    "merge": [
        patch(containers({"name": "web", "image": "web:3", "resources": {"limits": {"cpu": 0.5}}}), type="merge")
    ],
    "json": [patch([{"op": "move", "from": f"{ENV}/0", "path": f"{ENV}/-"}, {"op": "remove", "path": f"{ENV}/0"}])],
    "partial apply": [apply(deployment(replicas=None, env=env("C", "N", "A", "M")))],
    "apply of the first value": [apply(FIRST), ("patch", scale(1))],
}


@pytest.mark.parametrize("name", LATER_CALLS)
async def test_a_later_call_is_predicted_exactly_and_undone(tools, shop, name):
    await tools.run("apply", manifest=FIRST)
    shop.patch("deployments", "web", {"spec": {"paused": True}})
    original = shop.get("deployments", "web")["spec"]
    undos = await tools.plan(patch(containers({"name": "web", "image": "web:2", "env": env("D")})), *LATER_CALLS[name])
    assert not any(preview.is_provisional for preview in tools.previews)
    assert all(fields(preview) for preview in tools.previews)
    await tools.undo(*undos)
    assert shop.get("deployments", "web")["spec"] == original


@pytest.mark.parametrize("body", [deployment(replicas=0), service(), job("web")], ids=lambda body: body["kind"])
async def test_an_object_is_created_changed_and_replaced_in_one_plan(tools, shop, body):
    named = {"kind": body["kind"], "name": "web"}
    plural = f"{body['kind'].lower()}s"
    label = "patch", named | {"patch": {"metadata": {"labels": {"tier": "1"}}}}
    created = await tools.plan(apply(body), label)
    replaced = await tools.plan(
        ("patch", named | {"patch": {"metadata": {"labels": {"tier": "2"}}}}), ("delete", named), apply(body)
    )
    assert "tier" not in shop.get(plural, "web")["metadata"].get("labels", {})
    await tools.undo(*replaced)
    assert shop.get(plural, "web")["metadata"]["labels"]["tier"] == "1"
    await tools.undo(*created)
    assert shop.get(plural, "web") is None


async def test_a_call_that_restores_the_stored_value_is_still_shown(tools, shop):
    shop.create(config_map(a="1"))
    await tools.plan(apply(config_map(a="2")), apply(config_map(a="1")))
    assert [fields(preview) for preview in tools.previews] == [{"data.a": ("1", "2")}, {"data.a": ("2", "1")}]


async def test_an_object_may_need_one_that_the_plan_creates(tools, shop):
    spec = {"serviceAccountName": "runner", "containers": [{"name": "run", "image": "run:1"}]}
    undos = await tools.plan(apply(manifest("ServiceAccount", "runner")), apply(manifest("Pod", "run", spec=spec)))
    assert [preview.is_provisional for preview in tools.previews] == [False, True]
    await tools.undo(*undos)
    assert shop.get("pods", "run") is None
