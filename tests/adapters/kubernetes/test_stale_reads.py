"""A write is compared with what its agent got of the object, field by field."""

import asyncio
import copy

import pytest

from tests.adapters.kubernetes.shop import config_map, containers, deployment, manifest, scale
from tests.support.connectors import connected, message


@pytest.fixture
async def desk(shop, tmp_path, limited_token):
    return await asyncio.to_thread(shop.home, tmp_path / "home", limited_token)


async def get(agent, kind="cm", name="settings"):
    return (await agent.read("prod_get", kind=kind, name=name))["untrusted"]["object"]


def patch(**data):
    return {"kind": "cm", "name": "settings", "patch": {"data": data}}


def runs(status):
    return status["state"] == "AWAITING_APPROVAL" and "since the agent read" not in str(status)


async def test_only_a_change_of_a_replaced_field_stops_a_patch(shop, desk):
    shop.create(config_map(mode="on", level="info"))
    shop.create(deployment(replicas=2))
    async with connected(desk, "--open", "20") as agent:
        await get(agent)
        shop.patch("configmaps", "settings", {"data": {"level": "debug", "added": "theirs"}})
        assert (await agent.run("prod_patch", patch(mode="off")))["state"] == "SUCCESS"
        assert runs(await agent.propose("prod_patch", patch(mode="auto", level="debug")))
        for field in ("level", "added"):
            refused = await agent.propose("prod_patch", patch(**{field: "mine"}))
            assert (refused["error_code"], f"data.{field} of ConfigMap" in message(refused)) == (
                "changed_since_read",
                True,
            )
        deletion = await agent.propose("prod_delete", {"kind": "cm", "name": "settings"})
        assert deletion["error_code"] == "changed_since_read"
        assert "data.level" in message(deletion)
        await get(agent)
        assert runs(await agent.propose("prod_patch", patch(level="mine")))

        await get(agent, "deploy", "web")
        shop.patch("deployments", "web", {"spec": {"replicas": 3}})
        image = {"kind": "deploy", "name": "web", "patch": containers({"name": "web", "image": "web:2"})}
        assert runs(await agent.propose("prod_patch", image))
        for replicas in (3, 4):
            assert (await agent.propose("prod_patch", scale(replicas)))["error_code"] == "changed_since_read"
        await agent.read("prod_get", kind="deploy")
        assert runs(await agent.propose("prod_patch", scale(4)))


async def test_a_list_counts_as_a_read_of_what_it_shows(shop, desk):
    def patching(patch):
        return {"kind": "deploy", "name": "web", "patch": patch}

    image = patching(containers({"name": "web", "image": "web:3"}))
    label = patching({"metadata": {"labels": {"example.com/tier": "mine"}}})
    shop.create(deployment(replicas=2))
    async with connected(desk, "--open", "20") as agent:
        await agent.read("prod_get", kind="deploy")
        shop.patch("deployments", "web", {"spec": {"minReadySeconds": 5}})
        for harmless in (scale(5), image, label, patching({"spec": {"minReadySeconds": 9}})):
            assert runs(await agent.propose("prod_patch", harmless))

        await agent.read("prod_get", kind="deploy")
        theirs = containers({"name": "web", "image": "web:2"})
        theirs["spec"]["replicas"] = 8
        shop.patch("deployments", "web", theirs | {"metadata": {"labels": {"example.com/tier": "theirs"}}})
        image = patching(containers({"name": "web", "image": "web:4"}))
        label = patching({"metadata": {"labels": {"example.com/tier": "other"}}})
        for stale in (scale(3), image, label):
            assert (await agent.propose("prod_patch", stale)).get("error_code") == "changed_since_read", stale
        await agent.read("prod_get", kind="deploy")
        assert runs(await agent.propose("prod_patch", scale(3)))


async def test_a_resource_version_counts_as_a_read(shop, desk):
    def applying(stored, image):
        changed = copy.deepcopy(stored)
        changed["spec"]["template"]["spec"]["containers"][0]["image"] = image
        return {"manifest": changed}

    shop.create(deployment(replicas=2))
    shop.wait_for_pods(2)
    async with connected(desk, "--open", "20") as agent:
        first = await get(agent, "deploy", "web")
        status_path = shop.path("deployments", "web/status")
        headers = {"Content-Type": "application/merge-patch+json"}
        shop.cluster.admin.patch(status_path, json={"status": {"collisionCount": 1}}, headers=headers)
        assert runs(await agent.propose("prod_apply", applying(first, "web:2")))

        shop.patch("deployments", "web", {"spec": {"replicas": 3}})
        second = await get(agent, "deploy", "web")
        refused = await agent.propose("prod_apply", applying(first, "web:3"))
        assert (refused["error_code"], "spec.replicas" in message(refused)) == ("changed_since_read", True)
        several = {"manifest": {"kind": "List", "items": [config_map(), applying(first, "web:3")["manifest"]]}}
        assert (await agent.propose("prod_apply", several))["error_code"] == "changed_since_read"
        assert runs(await agent.propose("prod_apply", applying(second, "web:3")))

        second["metadata"]["resourceVersion"] = "1"
        assert (
            "no read of that version" in (await agent.propose("prod_apply", applying(second, "web:4")))["warnings"][0]
        )


async def test_hidden_and_cut_values_stop_nothing(shop, desk):
    shop.create(manifest("Secret", "login", stringData={"password": "first"}))
    shop.create(config_map(text="x" * 60_000))
    async with connected(desk) as agent:
        await get(agent, "secret", "login")
        await get(agent)
        secret = {"kind": "secret", "name": "login", "patch": {"stringData": {"password": "second"}}}
        assert runs(await agent.propose("prod_patch", secret))
        assert runs(await agent.propose("prod_patch", patch(text="short")))


async def test_a_list_guards_its_other_columns(shop, desk):
    def patching(spec):
        return {"kind": "svc", "name": "web", "patch": {"spec": spec}}

    shop.create(manifest("Service", "web", spec={"selector": {"app": "blue"}, "ports": [{"port": 80}]}))
    async with connected(desk) as agent:
        await agent.read("prod_get", kind="svc")
        shop.patch("services", "web", {"spec": {"selector": {"app": "green"}}})
        assert runs(await agent.propose("prod_patch", patching({"selector": {"tier": "front"}})))
        refused = await agent.propose("prod_patch", patching({"selector": {"app": "red"}}))
        assert refused.get("error_code") == "changed_since_read"
        await agent.read("prod_get", kind="svc")
        assert runs(await agent.propose("prod_patch", patching({"selector": {"app": "red"}})))
