"""A manifest does what `kubectl apply` does on an object that kubectl made. Elsewhere, the page names what stays."""

import json
from copy import deepcopy

import pytest

from adapters.kubernetes.objects.content import LAST_APPLIED
from execution.intents.model import Rejected
from tests.adapters.kubernetes.deployers import Kubectl
from tests.adapters.kubernetes.shop import Shop, config_map, deployment, fields, manifest, notes, scale, service

DEBUG = {"name": "DEBUG", "value": "1"}
MODE = {"name": "MODE", "value": "a"}
FROM_FIELD = {"name": "MODE", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}


def web(spec=None, pod=None, **container):
    body = deployment(replicas=0, **container)
    body["spec"] |= spec or {}
    body["spec"]["template"]["spec"] |= pod or {}
    return body


def ports(*numbers):
    return [{"containerPort": number} for number in numbers]


def widget(**spec):
    return manifest("Widget", "web", "example.com/v1", spec=spec)


def held(*finalizers):
    return manifest("ConfigMap", "web", metadata={"finalizers": [f"example.com/{each}" for each in finalizers]})


EDITS = {
    "removal": (web(env=[MODE, DEBUG], ports=ports(80, 5005), args=["-v"]), web(env=[MODE], ports=ports(80))),
    "port number": (service(ports=[{"name": "http", "port": 80}]), service(ports=[{"name": "http", "port": 81}])),
    "valueFrom": (web(env=[MODE]), web(env=[FROM_FIELD])),
    "strategy": (web(), web({"strategy": {"type": "Recreate"}})),
    "volume source": (
        web(pod={"volumes": [{"name": "data"}]}),
        web(pod={"volumes": [{"name": "data", "configMap": {"name": "settings"}}]}),
    ),
    "order and addition": (web(env=[MODE, DEBUG]), web(env=[DEBUG, {"name": "NEW", "value": "1"}, MODE])),
    "custom resource": (widget(size=1, tags=["a", "b"]), widget(tags=["b"])),
    "plain values": (held("a", "b"), held("b", "c")),
}


def content(shop, body):
    stored = shop.get(f"{body['kind'].lower()}s", "web")
    spec = {key: value for key, value in stored.get("spec", {}).items() if not key.startswith("clusterIP")}
    return spec, stored["metadata"].get("finalizers")


@pytest.mark.parametrize("name", EDITS)
async def test_a_manifest_stores_what_kubectl_stores(tools, shop, cluster, name):
    first, second = EDITS[name]
    twin = Shop(cluster, cluster.new_namespace())
    Kubectl(twin).apply(first)
    Kubectl(twin).apply(second)
    Kubectl(shop).apply(first)
    original = content(shop, first)

    undo = await tools.run("apply", manifest=second)
    assert content(shop, second) == content(twin, second)
    assert "last-applied" not in repr(tools.previews)
    assert "stay" not in notes(tools.previews[0])
    await tools.undo(undo)
    assert content(shop, first) == original
    await tools.plan(
        ("patch", {"kind": first["kind"], "name": "web", "patch": {"metadata": {"labels": {"a": "b"}}}}),
        ("apply", {"manifest": second}),
    )
    assert content(shop, second) == content(twin, second)


@pytest.mark.parametrize("options", [(), ("--server-side",)], ids=["client-side", "server-side"])
async def test_the_next_kubectl_apply_reverses_an_addition_and_a_removal(tools, shop, options):
    kubectl = Kubectl(shop, *options)
    kubectl.apply(web(env=[MODE]))
    await tools.run("apply", manifest=web(env=[DEBUG]))
    assert shop.container()["env"] == [DEBUG]
    kubectl.apply(web(env=[MODE]))
    assert shop.container()["env"] == [MODE]


async def test_an_object_that_was_read_does_not_make_kubectl_remove_the_fields_of_others(tools, shop):
    original = deployment(replicas=None, env=[MODE])
    original["spec"]["paused"] = True
    Kubectl(shop).apply(original)
    shop.patch("deployments", "web", {"spec": {"replicas": 3, "minReadySeconds": 9}})
    read = (await tools.read("get", kind="deploy", name="web"))["object"]
    read["spec"]["replicas"] = 4
    await tools.run("apply", manifest=read)
    assert tools.previews[0].facts["fields"] == ["spec.replicas"]
    Kubectl(shop).apply(original)
    assert (shop.replicas(), shop.get("deployments", "web")["spec"]["minReadySeconds"]) == (4, 9)


async def test_an_undo_keeps_the_record_of_a_later_kubectl_apply(tools, shop):
    Kubectl(shop).apply(config_map(a="1"))
    undo = await tools.run("apply", manifest=config_map(a="2"))
    Kubectl(shop).apply(config_map(a="2", b="2"))
    await tools.undo(undo)
    assert shop.data() == {"a": "1", "b": "2"}
    Kubectl(shop).apply(config_map(a="1"))
    assert shop.data() == {"a": "1"}


async def test_two_ports_with_one_number_are_kept_apart(tools, shop):
    dns = [{"name": "udp", "port": 53, "protocol": "UDP"}, {"name": "tcp", "port": 53, "protocol": "TCP"}]
    Kubectl(shop).apply(service(ports=dns))
    await tools.run("apply", manifest=service(ports=[*dns, {"name": "metrics", "port": 9153}]))
    assert [each["name"] for each in shop.get("services", "web")["spec"]["ports"]] == ["udp", "tcp", "metrics"]


async def test_a_secret_loses_an_omitted_key_and_shows_no_value(tools, shop):
    Kubectl(shop).apply(manifest("Secret", "login", data={"a": "c3RvcmVk", "b": "c3RvcmVk"}))
    right, wrong = (manifest("Secret", "login", data={"a": value}) for value in ("c3RvcmVk", "bmV3"))
    assert await tools.preview("apply", manifest=right) == await tools.preview("apply", manifest=wrong)
    undo = await tools.run("apply", manifest=wrong)
    stored = shop.get("secrets", "login")
    assert stored["data"] == json.loads(stored["metadata"]["annotations"][LAST_APPLIED])["data"] == {"a": "bmV3"}
    assert "c3RvcmVk" not in repr([tools.previews, undo.original])


@pytest.mark.parametrize("made_by", ["helm", "kubectl create"])
async def test_the_page_names_each_omitted_field_that_stays(tools, shop, made_by):
    first, second = EDITS["removal"]
    shop.apply(first, manager="helm") if made_by == "helm" else shop.create(first)
    preview = await tools.preview("apply", manifest=second)
    container = "spec.template.spec.containers[name=web]"
    stay = f"{container}.args, {container}.env[name=DEBUG], {container}.ports[containerPort=5005]"
    assert notes(preview).endswith(f"removes them: {stay}")
    assert "already as requested" not in notes(preview)
    assert "stay" not in notes(await tools.preview("apply", manifest=first))


@pytest.mark.parametrize("made_by", ["remit", "kubectl", "helm"])
async def test_ordinary_edits_are_accepted_after_a_server_side_apply(tools, shop, made_by):
    shop.apply(web(env=[MODE]), manager=made_by)
    changed = web({"strategy": {"type": "Recreate"}}, env=[FROM_FIELD])
    await tools.run("apply", manifest=changed)
    assert fields(tools.previews[0])["spec.strategy.type"] == ("RollingUpdate", "Recreate")
    assert "value" not in shop.container()["env"][0]
    shop.apply(web(env=[MODE]), manager=made_by)
    assert shop.container()["env"] == [MODE]

    invalid = deepcopy(changed)
    invalid["spec"]["replicas"] = -1
    with pytest.raises(Rejected) as refused:
        await tools.preview("apply", manifest=invalid)
    assert "spec.replicas" in refused.value.message


async def test_a_manifest_removes_what_an_earlier_one_set_also_after_a_patch(tools, shop):
    await tools.run("apply", manifest=web(env=[MODE]) | {"metadata": {"name": "web", "labels": {"a": "1"}}})
    relabel = {"kind": "deploy", "name": "web", "patch": {"metadata": {"labels": {"a": "2"}}}}
    await tools.plan(("patch", relabel), ("apply", {"manifest": web()}), ("patch", scale(1)))
    assert "labels" not in shop.get("deployments", "web")["metadata"]
