"""The connector behind the real gateway, journal and worker, with an account that RBAC limits to one namespace."""

import base64
import json
import sqlite3
import uuid
from contextlib import closing

import pytest
import yaml

from tests.adapters.kubernetes.shop import Shop, config_map, deployment, manifest, scale
from tests.server.setup.wrapping.profiled import until
from tests.support.connectors import call, connected, message
from tests.support.wrapping.restores import back_up, found_not_run, operator, reaches, restored, rule
from tests.testbeds.kubernetes import WIDGETS


@pytest.fixture
def desk(shop, tmp_path, limited_token):
    return shop.home(tmp_path / "home", limited_token)


async def test_a_write_is_shown_guarded_and_undone(desk, shop):
    shop.create(deployment(replicas=2))
    new_image = {"manifest": yaml.dump(deployment(replicas=2, image="web:2"))}
    async with connected(desk) as agent:
        waiting = await agent.propose("prod_apply", new_image)
        page = await agent.page(waiting)
        assert all(text in page for text in (f"Apply Deployment {shop.namespace}/web", "cluster test", "[name=web]"))
        shop.patch("deployments", "web", {"spec": {"replicas": 10}})
        assert (await agent.approve(waiting))["error_code"] == "current_value_changed"
        assert (shop.replicas(), shop.container()["image"]) == (10, "web:1")
        assert "-spec.replicas: 10" in await agent.page(await agent.propose("prod_apply", new_image))

        done = await agent.run("prod_apply", {"manifest": deployment(replicas=None, image="web:2")})
        assert (done["state"], done["verified"]) == ("SUCCESS", True)
        assert "The rollout has not finished" in json.dumps(done)
        assert (await agent.undo(done))["state"] == "SUCCESS"
        assert (shop.replicas(), shop.container()["image"]) == (10, "web:1")

        for replicas in (5, 2, 5):
            assert (await agent.run("prod_patch", scale(replicas)))["state"] == "SUCCESS"
            assert shop.replicas() == replicas


async def test_after_a_restore_a_waiting_call_can_be_approved_or_rejected(desk, shop):
    shop.create(deployment(replicas=2))
    shop.create(config_map(a="1"))
    async with connected(desk) as agent:
        wanted = await agent.propose("prod_patch", scale(5))
        unwanted = await agent.propose("prod_delete", {"kind": "configmap", "name": "settings"})
        ran = await agent.propose("prod_apply", {"manifest": config_map("other", b="2")})
        back_up(desk)
        await agent.approve(ran)
    async with restored(desk) as agent:
        await until(lambda: len(desk.remit("review", "ls").document["reviews"]) == 2)
        assert await rule(desk, ran, "absent") == "refused: state_changed"
        assert await rule(desk, ran, "present") is None
        await reaches(agent, ran, "SUCCESS")
        await found_not_run(desk, unwanted)
        await operator(desk, "reject", unwanted["command_id"])
        assert await rule(desk, wanted, "absent") is None
        await operator(desk, "freeze", "off")
        await desk.approve(wanted)
        await reaches(agent, wanted, "SUCCESS")
        await reaches(agent, unwanted, "FAILED")
    assert (shop.replicas(), shop.data(), shop.data("other")) == (5, {"a": "1"}, {"b": "2"})


async def test_an_approved_deletion_does_not_follow_a_new_default_namespace(admin_desk, shop, cluster):
    other = Shop(cluster, cluster.new_namespace())
    for each in (shop, other):
        each.create(config_map(a="1"))
    async with connected(admin_desk) as agent:
        waiting = await agent.propose("prod_delete", {"kind": "configmap", "name": "settings"})
        assert f"Delete ConfigMap {shop.namespace}/settings" in await agent.page(waiting)
    await admin_desk.approve(waiting)
    admin_desk.rewrite(shop.namespace, other.namespace)
    async with admin_desk.serving(token=False) as agent:
        assert (await agent.settled(waiting))["state"] != "SUCCESS"
    assert shop.data() == other.data() == {"a": "1"}


async def test_a_plan_takes_one_approval_and_is_undone_as_a_whole(desk, shop):
    shop.create(deployment())
    shop.create(config_map(mode="old"))

    def plan(middle):
        edit = call("prod_patch", kind="cm", name="settings", patch={"data": {"mode": "new"}})
        return call("prod_patch", **scale(0)), edit, call("prod_apply", manifest=middle), call("prod_patch", **scale(4))

    async with connected(desk) as agent:
        refused = await agent.plan(*plan(deployment(replicas=-1)))
        assert refused["state"] == "FAILED"
        assert "spec.replicas: Invalid value: -1" in message(refused)
        assert shop.get("deployments", "web")["metadata"]["generation"] == 1

        waiting = await agent.plan(*plan(deployment(replicas=None, image="web:2")))
        page = await agent.page(waiting)
        assert page.index("-spec.replicas: 4\\n+spec.replicas: 0") < page.index("-spec.replicas: 0\\n+spec.replicas: 4")
        done = await agent.approve(waiting)
        assert (done["state"], shop.replicas(), shop.container()["image"]) == ("SUCCESS", 4, "web:2")
        assert "verified" not in done["say_to_user"]  # the rollout has not finished
        assert (await agent.undo(done))["state"] == "SUCCESS"
    assert (shop.replicas(), shop.container()["image"], shop.data()) == (4, "web:1", {"mode": "old"})


async def test_secret_values_reach_neither_the_agent_nor_the_journal(desk, shop, cluster):
    secret = manifest("Secret", "login", stringData={"password": "hunter2-stored", "user": "shop"})
    cluster.kubectl("apply", "-n", shop.namespace, "-f", "-", stdin=json.dumps(secret))
    login = {"kind": "secret", "name": "login"}
    async with connected(desk) as agent:
        seen = [await agent.read("prod_get", **login), await agent.read("prod_get", kind="Secrets")]
        seen.append(await agent.propose("prod_patch", login | {"patch": {"misspelled": 1}}))
        waiting = await agent.propose("prod_patch", login | {"patch": {"stringData": {"user": "till"}}})
        seen += [await agent.page(waiting), done := await agent.approve(waiting)]
        assert (await agent.propose_undo(done))["code"] == "not_undoable"
        waiting = await agent.propose("prod_delete", login)
        seen += [await agent.page(waiting), await agent.approve(waiting)]
    assert shop.get("secrets", "login") is None
    [journal] = desk.home.rglob("*.db")
    with closing(sqlite3.connect(journal)) as db:
        text = json.dumps(seen) + "\n".join(db.iterdump())
    assert "password" in json.dumps(seen[0])
    for value in (b"hunter2-stored", base64.b64encode(b"hunter2-stored")):
        assert value.decode() not in text
        assert value.hex().upper() not in text


@pytest.fixture
def admin_desk(shop, cluster, tmp_path):
    return shop.home(tmp_path / "home", cluster.admin_token, namespaces=[shop.namespace, "*"], cluster_wide=True)


async def test_a_manifest_creates_a_namespace_and_a_kind_and_uses_them(admin_desk, cluster):
    new = Shop(cluster, f"n{uuid.uuid4().hex[:8]}")
    group = f"{new.namespace}.example.com"
    definition = WIDGETS | {"metadata": {"name": f"gadgets.{group}"}}
    definition["spec"] = WIDGETS["spec"] | {"group": group, "names": {"kind": "Gadget", "plural": "gadgets"}}
    objects = [manifest("Namespace", new.namespace), definition, config_map(a="1"), config_map(a="2")]
    objects.append(manifest("Gadget", "one", f"{group}/v1", spec={"size": 1}))
    async with connected(admin_desk) as agent:
        invalid = yaml.dump_all([objects[0], deployment(replicas=-1)])
        refused = await agent.propose("prod_apply", {"manifest": invalid, "namespace": new.namespace})
        assert (refused["state"], "spec.replicas" in message(refused)) == ("FAILED", True)

        done = await agent.run("prod_apply", {"manifest": yaml.dump_all(objects), "namespace": new.namespace})
        assert (done["state"], new.data()) == ("SUCCESS", {"a": "2"})
        page = await agent.page(await agent.propose("prod_delete", {"kind": "ns", "name": new.namespace}))
        assert all(
            text in page for text in (f"Delete Namespace {new.namespace}", f"{new.namespace}/settings", "Gadget")
        )
        assert (await agent.undo(done))["state"] == "SUCCESS"
    assert new.get("configmaps", "settings") is None
    assert cluster.admin.get(f"/apis/{group}/v1/gadgets").status_code == 404
