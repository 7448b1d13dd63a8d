"""Kubernetes calls of 0.4.0 are finished and undone by today's code. The test is here to share the control plane."""

import pytest

from tests.adapters.kubernetes.kubeconfigs import save_kubeconfig
from tests.adapters.kubernetes.shop import config_map, deployment, scale
from tests.upgrades.conftest import release as release
from tests.upgrades.connector_history import undo_all, upgraded, wrapped_home

EXISTING = ("applied", "deleted", "undone", "patched", "reapplied", "removed")


def config_maps(shop):
    items = shop.get("configmaps")["items"]
    return {item["metadata"]["name"]: item["data"]["tea"] for item in items if "tea" in item["data"]}


def apply(name, tea):
    return "prod_apply", {"manifest": config_map(name, tea=tea)}


def patch(name, tea):
    return "prod_patch", {"kind": "ConfigMap", "name": name, "patch": {"data": {"tea": tea}}}


def delete(name):
    return "prod_delete", {"kind": "ConfigMap", "name": name}


@pytest.mark.parametrize("release", ["fa0f3e57"], indirect=True)
async def test_released_calls_finish_and_are_undone(release, cluster, shop, limited_token, tmp_path):
    for name in EXISTING:
        shop.apply(config_map(name, tea="3"), "remit")
    shop.create(deployment(replicas=1))
    save_kubeconfig(cluster, {"token": limited_token}, shop.namespace)
    old = wrapped_home(release, tmp_path, "prod", "--kubernetes", "--namespace", shop.namespace)
    calls = {
        "done scale": ("prod_patch", scale(2)),
        "done create": apply("created", "4"),
        "done apply": apply("applied", "5"),
        "done delete": delete("deleted"),
        "undoing": patch("undone", "6"),
        "waiting patch": patch("patched", "7"),
        "waiting apply": apply("reapplied", "8"),
        "waiting delete": delete("removed"),
    }

    async with upgraded(old, calls) as (agent, finished):
        assert config_maps(shop) == {"created": "4", "applied": "5", "undone": "3", "patched": "7", "reapplied": "8"}
        assert shop.replicas() == 2
        await undo_all(agent, finished)
    assert (config_maps(shop), shop.replicas()) == (dict.fromkeys(EXISTING, "3"), 1)
