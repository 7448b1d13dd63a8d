"""Approval rules on a real cluster."""

import asyncio

from tests.adapters.kubernetes.shop import containers, deployment, manifest, scale
from tests.support.connectors import connected
from tests.support.documented_rules import add_documented_rule


async def test_the_rule_for_scaling_allows_no_other_change(shop, tmp_path, limited_token):
    desk = await asyncio.to_thread(shop.home, tmp_path / "home", limited_token)
    shop.create(deployment(replicas=2))
    misspelled = await add_documented_rule(desk, "scale", ("replicas=1", "replica=1"))
    assert 'no fact "replica"' in misspelled.document["error"]["message"]
    added = await add_documented_rule(desk, "scale", ("namespace=shop", f"namespace={shop.namespace}"))
    assert added.document["warnings"] == []
    async with connected(desk, "--allow-rules", "--open", "20") as agent:
        assert (await agent.propose("prod_patch", scale(10)))["state"] == "SUCCESS"
        assert (await agent.propose("prod_apply", {"manifest": deployment(replicas=1)}))["state"] == "SUCCESS"
        for fact, tool, arguments in (
            ("replicas", "prod_patch", scale(0)),
            ("replicas", "prod_patch", scale(11)),
            ("fields", "prod_apply", {"manifest": deployment(replicas=3, image="web:2")}),
            ("action", "prod_apply", {"manifest": deployment("other", replicas=3)}),
            ("", "prod_delete", {"kind": "Deployment", "name": "web"}),
        ):
            waiting = await agent.propose(tool, arguments)
            assert waiting["state"] == "AWAITING_APPROVAL"
            assert waiting["approval"]["why_manual"].endswith(f"{fact}.")
    assert (shop.replicas(), shop.container()["image"]) == (1, "web:1")


async def test_no_rule_approves_added_privileges_or_a_wider_role(shop, tmp_path):
    desk = await asyncio.to_thread(shop.home, tmp_path / "home", shop.cluster.admin_token)
    shop.create(deployment(replicas=0))
    rules = [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list"]}]
    shop.create(manifest("Role", "reader", "rbac.authorization.k8s.io/v1", rules=rules))
    free = [word for fact in ("action", "kind", "namespace", "name", "fields") for word in ("--any", fact)]
    assert (await desk.asks("rule", "add", "edits", "--intent", "prod", "--count", "9", *free)).code == 0
    web, reader = {"kind": "deploy", "name": "web"}, {"kind": "role", "name": "reader"}
    async with connected(desk, "--allow-rules", "--open", "20") as agent:
        for target, patch in (
            (web, containers({"name": "web", "image": "web:2"})),
            (reader, {"rules": [rules[0] | {"verbs": ["get"]}]}),
        ):
            assert (await agent.propose("prod_patch", target | {"patch": patch}))["state"] == "SUCCESS"
        for target, patch in (
            (web, containers({"name": "web", "securityContext": {"privileged": True}})),
            (web, {"spec": {"template": {"spec": {"serviceAccountName": "admin"}}}}),
            (reader, {"rules": [rules[0] | {"resources": ["secrets"]}]}),
        ):
            waiting = await agent.propose("prod_patch", target | {"patch": patch})
            assert "an undo does not repair" in waiting["approval"].get("why_manual", ""), waiting
    assert "securityContext" not in shop.container()
