"""Remit claims an absence, a stored value or a possible undo only when the cluster has confirmed it."""

import json

import pytest

from adapters.kubernetes.connection.client import OutcomeUnknown, Response
from execution.intents.model import Unavailable
from tests.adapters.kubernetes.custom_kinds import create_custom, custom
from tests.adapters.kubernetes.shop import TOOLS, config_map, containers, deployment, fields, job, manifest, notes
from tests.adapters.kubernetes.webhooks import denial, mutation, webhook
from tests.support.kubernetes.calls import refusal
from tests.support.services import wait_until

SETTINGS = {"kind": "cm", "name": "settings"}
WEB = {"kind": "deploy", "name": "web"}
RBAC = "rbac.authorization.k8s.io/v1"
NO_BACKEND = Response(status=404, body=b"404 page not found\n")
NO_CLUSTER = Response(status=404, body=json.dumps({"kind": "Status", "details": {"name": "c-m-4x7"}}).encode())


def intercept(tools, respond):
    """Put a gateway in front of the cluster. It forwards a request if `respond` returns None."""
    request = tools.client.http.request

    async def through_gateway(method, path, **options):
        return respond(method, path) or await request(method, path, **options)

    tools.client.http.request = through_gateway


async def why_final(tools, tool, **arguments):
    return (await tools.preview(tool, **arguments)).changes.changes[0].irreversible


@pytest.mark.parametrize("response", [NO_BACKEND, NO_CLUSTER], ids=["plain", "status of another object"])
async def test_the_404_of_a_gateway_does_not_confirm_a_deletion(tools, shop, response):
    shop.create(deployment(replicas=0))
    call = await tools.approved("delete", **WEB)
    intercept(tools, lambda method, path: method == "DELETE" and Response(status=502, body=b""))
    with pytest.raises(OutcomeUnknown):
        await TOOLS["delete"].apply(call)
    for is_lost in (lambda path: path.endswith("/web"), lambda path: True):
        intercept(tools, lambda method, path, is_lost=is_lost: is_lost(path) and response)
        with pytest.raises(Unavailable):
            await TOOLS["delete"].lookup(call)
    assert shop.get("deployments", "web") is not None


async def test_a_kind_that_is_not_served_is_absent(tools, shop):
    for group in ("example.com/v1", "example.com/v2", "absent.example.com/v1"):
        assert await tools.client.read(f"/apis/{group}/namespaces/{shop.namespace}/gadgets/one") is None


async def test_a_denied_access_review_counts_whatever_its_http_status(tools, shop):
    shop.create(config_map(a="1"))
    denied = Response(status=200, body=b'{"status": {"allowed": false}}')
    intercept(tools, lambda method, path: path.endswith("accessreviews") and denied)
    assert (await refusal(tools.preview("delete", **SETTINGS))).code == "forbidden"
    assert "may not delete" in await why_final(tools, "apply", manifest=config_map("new"))
    intercept(tools, lambda method, path: path.endswith("accessreviews") and NO_BACKEND)
    assert "did not say" in await why_final(tools, "apply", manifest=config_map("new"))


async def test_a_patch_that_the_cluster_ignores_is_refused(tools, shop):
    shop.create(manifest("Widget", "one", "example.com/v1", spec={"size": 1}))
    shop.create(deployment(replicas=0, env=[{"name": "A", "value": "1"}]))
    one = {"kind": "widget", "name": "one"}
    for arguments, path in [
        (one | {"patch": {"status": {"abort": True}}}, "status.abort"),
        (one | {"patch": {"status": {"abort": True}, "spec": {"size": 2}}}, "status.abort"),
        (one | {"patch": [{"op": "add", "path": "/status", "value": {"abort": True}}]}, "status.abort"),
        (one | {"patch": {"spec": {"color": None}}}, "spec.color"),
        (one | {"patch": {"metadata": {"generation": 7}}}, "metadata.generation"),
        (WEB | {"patch": containers({"name": "web", "env": []})}, "containers[name=web].env"),
        (WEB | {"patch": [{"op": "remove", "path": "/spec/template/spec/containers/0/imagePullPolicy"}]}, "Policy"),
    ]:
        refused = await refusal(tools.preview("patch", **arguments))
        assert (refused.code, path in refused.message) == ("not_stored", True), refused.message
    assert "unknown field" in (await refusal(tools.preview("patch", **one, patch={"spec": {"sise": 2}}))).message
    aborted = manifest("Widget", "one", "example.com/v1", spec={"size": 1}, status={"abort": True})
    assert "status.abort" in (await tools.preview("apply", manifest=aborted)).warning


async def test_another_spelling_of_the_stored_value_is_already_as_requested(tools, shop):
    spelled = {"resources": {"limits": {"cpu": 0.5, "memory": "1024Mi"}}, "args": [], "stdin": False}
    ports = [{"containerPort": 53, "protocol": protocol} for protocol in ("TCP", "UDP")]
    body = deployment(replicas=0, ports=ports, env=[{"name": "A", "value": ""}], **spelled)
    await tools.run("apply", manifest=body)
    assert tools.previews[0].warning == ""
    for tool, arguments in [
        ("apply", {"manifest": body}),
        ("patch", WEB | {"patch": containers({"name": "web", "command": None, **spelled})}),
        ("patch", WEB | {"patch": containers({"name": "web", "env": [{"name": "B", "$patch": "delete"}]})}),
        ("patch", WEB | {"patch": body, "type": "merge"}),
        ("patch", WEB | {"patch": [{"op": "replace", "path": "/spec/replicas", "value": 0}]}),
    ]:
        preview = await tools.preview(tool, **arguments)
        assert ("already as requested" in notes(preview), preview.warning) == (True, "")


async def test_a_mutating_webhook_is_shown_and_one_that_reverts_a_value_is_named(tools, shop):
    def review(request):
        if request["operation"] != "DELETE":
            mirrored = "mirror/" + request["object"]["data"]["image"].removeprefix("mirror/")
            values = {"mode": "safe", "image": mirrored}
            return mutation(*({"op": "add", "path": f"/data/{key}", "value": values[key]} for key in values))
        return None

    shop.create(config_map("legacy", image="mirror/web:1", mode="fast"))
    shop.create(config_map("earlier", image="mirror/web:1", mode="fast"))
    before_webhook = await tools.run("patch", kind="cm", name="earlier", patch={"data": {"mode": "safe"}})
    with webhook(shop, "mutating", review):
        assert (await refusal(tools.undo(before_webhook))).code == "not_stored"
        assert "data.mode" in await why_final(
            tools, "patch", kind="cm", name="legacy", patch={"data": {"mode": "safe"}}
        )
        await tools.run("apply", manifest=config_map(image="web:1"))
        assert "mode: safe" in tools.previews[0].changes.changes[0].after
        for value in ("fast", None):
            refused = await refusal(tools.preview("patch", **SETTINGS, patch={"data": {"mode": value}}))
            assert (refused.code, "data.mode" in refused.message) == ("not_stored", True)

        undo = await tools.run("patch", **SETTINGS, patch={"data": {"mode": "fast", "image": "web:2"}})
        [preview] = tools.previews
        assert fields(preview) == {"data.image": ("mirror/web:1", "mirror/web:2")}
        assert ("data.mode" in preview.warning, "data.image" in preview.warning) == (True, False)
        await tools.undo(undo)
        assert shop.data() == {"mode": "safe", "image": "mirror/web:1"}

        ignored = {"manifest": config_map(image="mirror/web:1", mode="fast")}
        assert "as requested" not in notes(await tools.preview("apply", **ignored))
        result = await TOOLS["apply"].apply(await tools.approved("apply", **ignored))
        assert result.data["stored_differently"] == "data.mode"


async def test_a_validating_webhook_refuses_a_write_or_its_undo_before_the_approval(tools, shop):
    def review(request):
        is_banned = request["operation"] != "DELETE" and request["object"]["data"]["tag"] == "latest"
        return is_banned and denial("latest is banned")

    shop.create(config_map(tag="latest"))
    with webhook(shop, "validating", review):
        assert "banned" in await why_final(tools, "delete", **SETTINGS)
        await tools.run("patch", **SETTINGS, patch={"data": {"tag": "1"}})
        assert "banned" in tools.previews[0].changes.changes[0].irreversible
        assert (
            "banned" in (await refusal(tools.preview("patch", **SETTINGS, patch={"data": {"tag": "latest"}}))).message
        )
        assert await why_final(tools, "patch", **SETTINGS, patch={"data": {"tag": "2"}}) == ""
        assert await why_final(tools, "delete", **SETTINGS) == ""
    assert shop.data() == {"tag": "1"}


async def test_one_time_work_cannot_be_undone(admin_tools, shop):
    waiting = job("waiting")
    waiting["spec"]["suspend"] = True
    assert await why_final(admin_tools, "apply", manifest=waiting) == ""
    shop.create(waiting)
    create_custom(shop, "Application", "store")
    store = {"kind": "application", "name": "store"}
    requested = {"metadata": {"annotations": {"reconcile.fluxcd.io/requestedAt": "now"}}}
    for tool, arguments, cause in [
        ("apply", {"manifest": job()}, "The Job runs"),
        ("apply", {"manifest": custom(shop, "Workflow", "report")}, "The Workflow runs"),
        ("patch", {"kind": "job", "name": "waiting", "patch": {"spec": {"suspend": False}}}, "The Job runs"),
        ("patch", store | {"patch": {"operation": {"sync": {"prune": True}}}}, "what it prunes"),
        ("patch", store | {"patch": requested}, "act now"),
    ]:
        assert cause in await why_final(admin_tools, tool, **arguments)
    assert await why_final(admin_tools, "patch", **store, patch={"spec": {"project": "shop"}}) == ""


async def test_an_undo_that_needs_rights_which_the_account_lacks_is_not_promised(tools, shop, cluster):
    def rules(*resources):
        return [{"apiGroups": [""], "resources": [each], "verbs": ["get"]} for each in resources]

    shop.create(manifest("Role", "wide", RBAC, rules=rules("configmaps", "secrets")))
    shop.create(manifest("Role", "narrow", RBAC, rules=rules("configmaps")))
    verbs = ["get", "list", "create", "patch", "delete"]
    own = [{"apiGroups": ["rbac.authorization.k8s.io"], "resources": ["*"], "verbs": verbs}, *rules("configmaps")]
    shop.patch("roles", "remit", {"rules": own})
    token = {"Authorization": f"Bearer {tools.settings.credential.get()}"}
    wait_until(lambda: cluster.admin.get(shop.path("pods"), headers=token).status_code == 403, timeout_s=60)
    wide = {"kind": "role", "name": "wide"}
    assert "may not grant" in await why_final(tools, "delete", **wide)
    assert "may not grant" in await why_final(tools, "patch", **wide, patch={"rules": rules("configmaps")})
    assert "own account" in await why_final(tools, "delete", kind="rolebinding", name="remit")
    assert "own account" in await why_final(tools, "patch", kind="role", name="remit", patch={"rules": own[1:]})
    assert await why_final(tools, "delete", kind="role", name="narrow") == ""
    assert await why_final(tools, "patch", kind="role", name="narrow", patch={"rules": []}) == ""
