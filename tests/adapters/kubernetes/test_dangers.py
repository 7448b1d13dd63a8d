"""The summary at the top of the page names what is dangerous about a write."""

import pytest

from adapters.kubernetes.objects.list_items import ItemDiff
from tests.adapters.kubernetes.custom_kinds import create_custom
from tests.adapters.kubernetes.shop import containers, deployment, fields, job, manifest, notes, scale, service
from tests.support.connectors import call, connected
from tests.support.services import wait_until

WEB = {"kind": "deploy", "name": "web"}
RBAC = "rbac.authorization.k8s.io/v1"


def caution_of(preview):
    return preview.changes.changes[0].caution


async def caution(tools, tool, **arguments):
    return caution_of(await tools.preview(tool, **arguments))


def select(app):
    return {"kind": "svc", "name": "web", "patch": {"spec": {"selector": {"app": app}}}}


def wait_until_ready(shop, *names):
    wait_until(
        lambda: all(shop.get("deployments", name)["status"].get("readyReplicas") for name in names), timeout_s=60
    )


async def test_a_service_that_will_select_no_ready_pod_is_named(tools, shop, kubelet):
    for name, image in [("web", "web:1"), ("spare", "web:1"), ("broken", "crash:1")]:
        shop.create(deployment(name, 1, image))
    shop.create(service())
    wait_until_ready(shop, "web", "spare")
    assert await caution(tools, "patch", **select("spare")) == ""
    for app in ("broken", "wbe"):
        assert f"no ready pod (app={app})" in await caution(tools, "patch", **select(app))
    assert "Service web will select no ready pod" in await caution(tools, "delete", **WEB)
    stopped = await caution(tools, "patch", **scale(0))
    assert ("Service web will select no ready pod" in stopped, "zero replicas" in stopped) == (True, True)
    assert await caution(tools, "patch", **scale(2)) == ""
    for port, is_named in [("htpp", True), (8080, False)]:
        moved = {"spec": {"ports": [{"port": 80, "targetPort": port}]}}
        assert (f"port {port}" in await caution(tools, "patch", kind="svc", name="web", patch=moved)) == is_named
    assert await caution(tools, "delete", kind="deploy", name="spare") == ""

    undos = await tools.plan(("patch", select("spare")), ("patch", scale(0)))
    assert ["no ready pod" in caution_of(each) for each in tools.previews] == [False, False]
    await tools.plan(("apply", {"manifest": deployment("green", 1, "slow:1")}), ("patch", select("green")))
    assert f"until Deployment {shop.namespace}/green is ready" in caution_of(tools.previews[1])
    shop.patch("services", "web", select("spare")["patch"])
    wait_until(lambda: not shop.get("deployments", "web")["status"].get("readyReplicas"), timeout_s=60)
    await tools.undo(undos[0])
    assert "no ready pod" in notes(tools.previews[0])


async def test_new_privileges_and_containers_are_named(tools, shop):
    shop.create(deployment(replicas=0, securityContext={"runAsUser": 0}))
    privileged = containers({"name": "web", "securityContext": {"privileged": True}})
    for patch, expected in [
        (privileged, "runs container web privileged"),
        (containers({"name": "web", "securityContext": {"capabilities": {"add": ["SYS_ADMIN"]}}}), "SYS_ADMIN"),
        ({"spec": {"template": {"spec": {"volumes": [{"name": "v", "hostPath": {"path": "/etc"}}]}}}}, "path /etc"),
        ({"spec": {"template": {"spec": {"hostNetwork": True}}}}, "node's network"),
        ({"spec": {"template": {"spec": {"serviceAccountName": "admin"}}}}, "ServiceAccount admin"),
        (containers({"name": "shop", "image": "web:2"}), "adds the container shop beside web"),
    ]:
        named = await caution(tools, "patch", **WEB, patch=patch)
        assert (expected in named, "as root" in named) == (True, False), named
    assert await caution(tools, "patch", **WEB, patch=containers({"name": "web", "image": "web:2"})) == ""
    assert "privileged" in await caution(
        tools, "apply", manifest=deployment("new", securityContext={"privileged": True})
    )


async def test_wider_rbac_is_named_and_narrower_rbac_is_not(tools, shop):
    def rules(resources, verbs, **others):
        return {"rules": [{"apiGroups": [""], "resources": resources, "verbs": verbs, **others}]}

    shop.create(manifest("Role", "reader", RBAC, **rules(["pods", "services"], ["get", "list"])))
    reader = {"kind": "role", "name": "reader"}
    wider = await caution(tools, "patch", **reader, patch=rules(["pods", "services", "secrets"], ["get", "list"]))
    assert wider == "widens RBAC: allows get/list on secrets"
    assert "all verbs on all resources" in await caution(tools, "patch", **reader, patch=rules(["*"], ["*"]))
    assert "widens" not in await caution(tools, "patch", **reader, patch=rules(["pods"], ["get"], resourceNames=["a"]))
    granted = {"roleRef": {"kind": "Role", "name": "reader"}, "subjects": [{"kind": "User", "name": "ann"}]}
    binding = manifest("RoleBinding", "readers", RBAC, **granted)
    assert "grants Role reader to User ann" in await caution(tools, "apply", manifest=binding)


async def test_a_helm_hook_and_zero_replicas_are_in_the_summary_of_a_plan(shop, tmp_path, limited_token):
    shop.create(deployment(replicas=1))
    hook = job("cleanup")
    hook["metadata"]["annotations"] = {"helm.sh/hook": "pre-delete"}
    async with connected(shop.home(tmp_path / "home", limited_token)) as agent:
        plan = await agent.plan(call("prod_patch", **scale(0)), call("prod_apply", manifest=hook))
        page = (await agent.desk.asks("approve", plan["command_id"], "--show", as_json=False)).stdout
    summary = " ".join(page.partition("Look at these calls:")[2].split())
    assert ("a Helm hook (pre-delete) now" in summary, "zero replicas" in summary) == (True, True), page


async def test_what_argo_cd_and_flux_delete_is_listed(tools, shop):
    resources = [
        {"group": "apps", "kind": "Deployment", "namespace": "store", "name": "web"},
        {"kind": "PersistentVolumeClaim", "namespace": "store", "name": "data"},
    ]
    cascading = {"finalizers": ["resources-finalizer.argocd.argoproj.io"]}
    create_custom(shop, "Application", "store", metadata=cascading, status={"resources": resources})
    create_custom(shop, "Application", "plain", status={"resources": resources})
    create_custom(shop, "Application", "new", metadata=cascading)
    entries = [{"id": "store_web_apps_Deployment"}, {"id": "store_data__PersistentVolumeClaim"}]
    create_custom(shop, "Kustomization", "store", spec={"prune": True}, status={"inventory": {"entries": entries}})
    for kind in ("application", "kustomization"):
        own, *others = (await tools.preview("delete", kind=kind, name="store")).changes.changes
        listed = [(each.action, each.kind, each.name) for each in others]
        assert listed == [("delete", "PersistentVolumeClaim", "store/data"), ("delete", "Deployment", "store/web")]
        assert ("store/data and its data" in own.caution, bool(own.irreversible)) == (True, True)
    plain = await tools.preview("delete", kind="application", name="plain")
    assert (len(plain.changes.changes), "stay" in notes(plain)) == (1, True)
    child = {"group": "argoproj.io", "kind": "Application", "namespace": shop.namespace, "name": "store"}
    create_custom(shop, "Application", "parent", metadata=cascading, status={"resources": [child]})
    for name in ("new", "parent"):
        assert not (await tools.preview("delete", kind="application", name=name)).changes.is_complete


async def test_one_removed_alert_is_shown_as_one_item(tools, shop):
    alerts = [{"alert": f"Alert{number}", "expr": f"errors > {number}", "for": "5m"} for number in range(30)]
    create_custom(shop, "PrometheusRule", "alerts", spec={"groups": [{"name": "web", "rules": alerts}]})
    patch = [{"op": "remove", "path": "/spec/groups/0/rules/12"}]
    preview = await tools.preview("patch", kind="prometheusrule", name="alerts", patch=patch)
    path = "spec.groups[name=web].rules"
    assert fields(preview) == {f"{path}[12].{key}": (value, None) for key, value in alerts[12].items()}
    assert (caution_of(preview), preview.facts["fields"]) == (f"removes 1 item from {path}: Alert12", [path])


def rule(path, backend="web", weight=1):
    return {"path": path, "backend": backend, "port": 80, "weight": weight}


@pytest.mark.parametrize(
    ("after", "paths", "removed"),
    [
        ([rule("/b"), rule("/c"), {"redirect": "/"}], {"[0]", "[new 2]"}, ["/a"]),
        ([rule("/b", weight=2), rule("/c")], {"[0]", "[1]"}, ["/a"]),
        ([rule("/new"), rule("/a"), rule("/b"), rule("/c")], {"[new 0]"}, []),
        ([rule("/b"), rule("/c"), rule("/a")], {"[0]", "[new 2]"}, []),
    ],
    ids=["removed and added", "removed beside an edit", "inserted", "moved"],
)
def test_items_that_only_shift_are_not_shown(after, paths, removed):
    diff = ItemDiff.of([rule("/a"), rule("/b"), rule("/c")], after)
    assert {each.path.partition(".")[0] for each in diff.fields} == paths
    assert [each.label for each in diff.removed_items] == removed
