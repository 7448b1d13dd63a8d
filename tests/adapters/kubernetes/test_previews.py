"""What the page says about a write, compared with what the write then does."""

import json
from dataclasses import replace

import pytest

from adapters.kubernetes.objects.fields import ALLOCATED
from tests.adapters.kubernetes.shop import (
    TOOLS,
    config_map,
    containers,
    deployment,
    direct,
    fields,
    job,
    manifest,
    notes,
    scale,
    service,
)
from tests.support.kubernetes.calls import IMAGE, allow_only, refusal


async def test_one_changed_image_is_one_changed_field_whoever_made_the_object(tools, shop, cluster):
    cluster.kubectl("apply", "-n", shop.namespace, "-f", "-", stdin=json.dumps(deployment("applied", 0)))
    shop.create(deployment("created", 0))
    released = deployment("released", 0)
    released["metadata"]["annotations"] = {"meta.helm.sh/release-name": "store"}
    shop.create(released, manager="helm")
    shop.apply(deployment("synced", 0), manager="argocd-controller")
    owners = {
        "applied": "client-side-apply",
        "created": "kubectl-create",
        "released": "release store",
        "synced": "Argo",
    }
    for name, owner in owners.items():
        await tools.run("apply", manifest=deployment(name, 0, "web:2"))
        [preview] = tools.previews
        assert fields(preview) == {IMAGE: ("web:1", "web:2")}
        assert owner in notes(preview)
        assert f"has set {IMAGE}, and can set it again" in notes(preview)


async def test_a_partial_apply_shows_what_it_removes_and_keeps_what_others_set(tools, shop):
    await tools.run("apply", manifest=config_map(a="1", b="2", c="3"))
    shop.patch("configmaps", "settings", {"data": {"theirs": "4"}})
    await tools.run("apply", manifest=config_map(a="1"))
    assert fields(tools.previews[0]) == {"data.b": ("2", None), "data.c": ("3", None)}
    assert tools.previews[0].changes.changes[0].caution == "removes 2 fields"
    assert shop.data() == {"a": "1", "theirs": "4"}


async def test_text_is_stored_unchanged_and_compared_by_line(tools, shop):
    text = 'é😀\x85\u2028\x7f\ufeff\t"\\/ \r\nlisten 80;\n'
    await tools.run("apply", manifest=config_map(**{"app.conf": text}))
    assert shop.data() == {"app.conf": text}
    preview = await tools.preview("apply", manifest=config_map(**{"app.conf": text.replace("80", "81")}))
    [change] = preview.changes.changes
    assert set(change.after.split("\n")) - set(change.before.split("\n")) == {'data["app.conf"] | listen 81;'}


async def test_scaling_names_the_autoscaler_and_gives_facts_for_rules(tools, shop):
    shop.create(deployment(replicas=0))
    spec = {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}, "maxReplicas": 9}
    shop.create(manifest("HorizontalPodAutoscaler", "auto", "autoscaling/v2", spec=spec))
    preview = await tools.preview("patch", **scale(3))
    assert "Autoscaler auto" in notes(preview)
    named = {"kind": "Deployment", "namespace": shop.namespace, "name": "web"}
    assert preview.facts == named | {"action": "change", "fields": ["spec.replicas"], "replicas": 3}


async def test_each_type_of_patch_shows_its_own_effect(tools, shop):
    shop.create(deployment(replicas=0, args=["serve"]))
    web = {"kind": "Deployment.apps", "name": "web"}
    image = containers({"name": "web", "image": "web:2"})
    assert fields(await tools.preview("patch", **web, patch=image)).keys() == {IMAGE}
    merged = fields(await tools.preview("patch", **web, patch=image, type="merge"))
    assert merged.keys() == {IMAGE, IMAGE.replace("image", "args")}
    operations = "- {op: add, path: /spec/template/spec/containers/0/args/-, value: fast}"
    await tools.run("patch", **web, patch=operations)
    assert shop.container()["args"] == ["serve", "fast"]


async def test_a_custom_resource_is_created_patched_and_restored(tools, shop):
    widget = manifest("Widget", "one", "example.com/v1", spec={"size": 1, "tags": ["a"]})
    created = await tools.run("apply", manifest=widget)
    assert "color: grey" in tools.previews[0].changes.changes[0].after
    one = {"kind": "wd", "name": "one"}
    assert (await refusal(tools.preview("patch", **one, patch={}, type="strategic"))).code == "invalid_patch"
    assert "spec.size" in (await refusal(tools.preview("patch", **one, patch={"spec": {"size": -1}}))).message
    patched = await tools.run("patch", **one, patch={"spec": {"tags": ["b"]}})
    assert fields(tools.previews[0]) == {"spec.tags": (["a"], ["b"])}
    assert tools.previews[0].facts["kind"] == "Widget.example.com"
    await tools.undo(patched)
    assert shop.get("widgets", "one")["spec"]["tags"] == ["a"]
    await tools.undo(created)
    assert shop.get("widgets", "one") is None


async def test_assigned_values_are_not_promised(tools, shop):
    await tools.run("apply", manifest=service())
    assert f"clusterIP: {ALLOCATED}" in tools.previews[0].changes.changes[0].after
    undo = await tools.run("patch", kind="svc", name="web", patch={"spec": {"type": "NodePort"}})
    assert fields(tools.previews[0])["spec.ports[port=80].nodePort"] == (None, ALLOCATED)
    await tools.undo(undo)
    assert shop.get("services", "web")["spec"]["type"] == "ClusterIP"

    generated = job()
    generated["metadata"] = {"generateName": "migrate-"}
    undo = await tools.run("apply", manifest=generated)
    assert tools.previews[0].changes.changes[0].name == f"{shop.namespace}/migrate-*"
    assert [each["metadata"]["name"] for each in shop.get("jobs")["items"]] == [undo.original.result.data["name"]]
    await tools.undo(undo)
    assert shop.get("jobs")["items"] == []


async def test_an_object_that_was_read_can_be_applied_without_any_write(tools, shop):
    version = shop.create(service())["metadata"]["resourceVersion"]
    await tools.run("apply", manifest=(await tools.read("get", kind="svc", name="web"))["object"])
    assert tools.previews[0].changes.changes == ()
    assert shop.get("services", "web")["metadata"]["resourceVersion"] == version


async def test_an_annotation_of_a_controller_is_shown_if_the_write_changes_it(tools, shop):
    shop.create(config_map(a="1"))
    patch = {"metadata": {"annotations": {"deployment.kubernetes.io/revision": "9"}, "finalizers": ["a.b/c"]}}
    assert len(fields(await tools.preview("patch", kind="cm", name="settings", patch=patch))) == 2


async def test_invalid_writes_are_refused_with_the_cause(tools, shop):
    shop.create(deployment(replicas=0))
    web = {"kind": "deployments", "name": "web"}
    misspelled = deployment()
    misspelled["spec"]["replica"] = 1
    elsewhere = manifest("ConfigMap", "a", metadata={"namespace": "default"})
    for tool, arguments, code, cause in [
        ("apply", {"manifest": misspelled}, "invalid", "spec.replica"),
        ("apply", {"manifest": config_map(a=1)}, "invalid", "expected string"),
        ("patch", web | {"patch": {"spec": {"replica": 1}}}, "invalid", 'unknown field "spec.replica"'),
        ("patch", web | {"patch": {"spec": {"selector": {"matchLabels": {"a": "b"}}}}}, "invalid", "immutable"),
        ("patch", web | {"patch": [{"op": "test", "path": "/spec/replicas", "value": 7}]}, "invalid", ""),
        ("patch", web | {"patch": {"metadata": {"name": "other"}}}, "invalid", "name"),
        ("patch", scale(1, "absent"), "not_found", "absent"),
        ("apply", {"manifest": elsewhere}, "namespace_not_allowed", shop.namespace),
        ("apply", {"manifest": elsewhere, "namespace": shop.namespace}, "namespace_mismatch", "default"),
        ("apply", {"manifest": manifest("Pod", "a", "../api/v1")}, "unknown_kind", ""),
        ("delete", {"kind": "ns", "name": shop.namespace}, "cluster_wide_not_allowed", ""),
        ("delete", {"kind": "pods/exec", "name": "a"}, "unknown_kind", ""),
        ("delete", {"kind": "bindings", "name": "a"}, "unsupported_kind", ""),
        ("delete", web | {"namespace": f"{shop.namespace}/../default"}, "invalid_name", ""),
        *(("delete", web | {"name": name}, "invalid_name", "") for name in ("..", "web/scale", "w%65b")),
        *(("delete", web | {"name": name}, "not_found", "") for name in ("web?x=1", "web#")),
    ]:
        refused = await refusal(tools.preview(tool, **arguments))
        assert (refused.code, cause in refused.message[:900]) == (code, True), refused.message


async def test_rbac_refuses_what_the_settings_allow(cluster, limited_token):
    async with direct(cluster.settings("*", token=limited_token)) as tools:
        assert (await refusal(tools.preview("apply", manifest=config_map()))).code == "forbidden"


async def test_a_missing_permission_for_a_deletion_or_an_undo_is_known_beforehand(tools, shop):
    shop.create(config_map(a="1"))
    shop.create(service())
    allow_only(
        tools,
        shop,
        {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get", "patch", "create"]},
        {"apiGroups": [""], "resources": ["services"], "verbs": ["get", "delete"]},
    )
    assert (await refusal(tools.preview("delete", kind="cm", name="settings"))).code == "forbidden"
    for tool, arguments in [("apply", {"manifest": config_map("new")}), ("delete", {"kind": "svc", "name": "web"})]:
        assert "may not" in (await tools.preview(tool, **arguments)).changes.changes[0].irreversible


async def test_a_deletion_lists_what_goes_with_it(tools, shop):
    web = shop.create(deployment(replicas=2))
    shop.wait_for_pods(2)
    preview = await tools.preview("delete", kind="deploy", name="web")
    assert [each.kind for each in preview.changes.changes] == ["Deployment", "Pod", "Pod", "ReplicaSet"]
    assert (preview.changes.is_complete, preview.changes.changes[0].irreversible) == (True, "")
    assert shop.get("deployments", "web") is not None

    owner = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": web["metadata"]["uid"]}
    shop.create(manifest("ConfigMap", "owned", metadata={"ownerReferences": [owner]}))
    later = await tools.preview("delete", kind="deploy", name="web")
    assert later.state != preview.state
    assert later.changes.changes[0].irreversible

    allow_only(tools, shop, {"apiGroups": ["apps"], "resources": ["deployments"], "verbs": ["*"]})
    hidden = await tools.preview("delete", kind="deploy", name="web")
    assert (hidden.changes.is_complete, "incomplete" in notes(hidden)) == (False, True)


async def test_finalizers_are_named_and_their_removal_is_a_deletion(tools, shop):
    shop.create(manifest("ConfigMap", "held", metadata={"finalizers": ["example.com/backup"]}))
    held = {"kind": "cm", "name": "held"}
    done = (await tools.run("delete", **held)).original
    assert "example.com/backup" in notes(tools.previews[0])
    assert "remains" in done.result.data["deletion"]
    assert (await refusal(tools.preview("delete", **held))).code == "terminating"
    again = tools.call("apply", manifest=config_map("held"))
    assert "example.com/backup" in notes(await TOOLS["apply"].preview(again))
    overdue = replace(again, accepted_at_ms=again.accepted_at_ms + 120_000, planned={})
    assert (await refusal(TOOLS["apply"].preview(overdue))).code == "terminating"
    call = await tools.approved("patch", **held, patch={"metadata": {"finalizers": None}})
    [change] = (await tools.preview("patch", **held, patch={"metadata": {"finalizers": None}})).changes.changes
    assert (change.action, bool(change.irreversible)) == ("delete", True)
    assert shop.get("configmaps", "held") is not None
    await TOOLS["patch"].apply(call)
    assert shop.get("configmaps", "held") is None
    assert await TOOLS["patch"].lookup(call) is not None


@pytest.mark.behaviour("readme.no-undo")
async def test_what_cannot_be_undone_says_so(tools, shop):
    shop.create(config_map(a="1"))
    shop.create(config_map("large", a="x" * 600_000))
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    shop.create(manifest("PersistentVolumeClaim", "data", spec=claim))
    shop.create(service("external", selector=None))
    shop.cluster.create(shop.path("endpoints"), manifest("Endpoints", "external"))
    for tool, arguments in [
        ("delete", {"kind": "svc", "name": "external"}),
        ("patch", {"kind": "cm", "name": "settings", "patch": {"immutable": True}}),
        ("patch", {"kind": "cm", "name": "large", "patch": {"data": {"b": "1"}}}),
        ("delete", {"kind": "pvc", "name": "data"}),
    ]:
        await tools.run(tool, **arguments)
        assert tools.previews[0].changes.changes[0].irreversible
    assert shop.get("endpoints", "external") is None


def test_titles_name_kind_namespace_and_name(admin_settings, namespace):
    def title(tool, **arguments):
        return TOOLS[tool].title(TOOLS[tool].arguments(**arguments), admin_settings)

    assert title("patch", **scale(1)) == f"Patch Deployment {namespace}/web"
    assert title("delete", kind="namespaces", name="old") == "Delete Namespace old"
    assert title("apply", manifest=service(), namespace="shop") == "Apply Service shop/web"
