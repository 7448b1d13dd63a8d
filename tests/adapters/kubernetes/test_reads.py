"""Reads stay within the allowed namespaces, and say when they are cut."""

import pytest

from execution.intents.model import Rejected
from tests.adapters.kubernetes.shop import config_map, deployment, direct, manifest
from tests.support.connectors import connected
from tests.support.kubernetes.calls import serve_log
from tests.support.lossy_reads import System, check_long_text, check_secret


async def test_a_list_is_filtered_and_paged(tools, shop):
    for name in "abc":
        shop.create(manifest("ConfigMap", name, metadata={"labels": {"tier": name}}))
    first = await tools.read("get", kind="cm", selector="tier!=b", limit=1)
    second = await tools.read("get", kind="cm", selector="tier!=b", page=first["next_page"])
    assert [(page["items"][0]["name"], page["is_complete"]) for page in (first, second)] == [("a", False), ("c", True)]
    assert (await tools.read("get", kind="events", field_selector="involvedObject.name=x"))["items"] == []


async def test_a_workload_comes_with_its_rollout_state(tools, shop):
    shop.create(deployment(replicas=1))
    shop.wait_for_pods(1)
    read = await tools.read("get", kind="deploy", name="web")
    assert "managedFields" not in read["object"]["metadata"]
    assert "has not finished" in read["rollout"]
    [pod] = (await tools.read("get", kind="po"))["items"]
    assert pod["status"] == "Pending"
    assert (await tools.read("logs", name=pod["name"]))["log"] == ""


async def test_a_cut_object_says_so_and_cannot_be_written_back(tools, shop):
    shop.create(config_map(a="x" * 100_000))
    read = await tools.read("get", kind="cm", name="settings")
    assert "cut" in read["note"]
    with pytest.raises(Rejected) as refused:
        await tools.preview("apply", manifest=read["object"])
    assert refused.value.code == "cut_text"


async def test_nothing_that_a_read_left_out_is_lost_unannounced(shop, tmp_path, limited_token):
    """This row of the table in `tests/system/integration/test_lossy_reads.py` is here because it needs the cluster."""

    async def read():
        return (await agent.read("prod_get", kind="cm", name="settings"))["untrusted"]["object"]["data"]["app.conf"]

    shop.create(config_map(other="1"))
    async with connected(shop.home(tmp_path / "home", limited_token, mask_credentials=True)) as agent:
        system = System(
            agent,
            store=lambda text: shop.patch("configmaps", "settings", {"data": {"app.conf": text}}),
            stored=lambda: shop.data()["app.conf"],
            read=read,
            write=lambda text: (
                "prod_patch",
                {"kind": "cm", "name": "settings", "patch": {"data": {"app.conf": text}}},
            ),
        )
        await check_secret(system)
        assert await check_long_text(system) == system.stored()


async def test_reads_keep_to_the_allowed_namespaces(cluster, namespace):
    async with direct(cluster.settings(namespace, cluster_wide=True)) as tools:
        assert [row["name"] for row in (await tools.read("get", kind="ns", limit=500))["items"]] == [namespace]
        for tool, arguments in [
            ("get", {"kind": "cm", "namespace": "default"}),
            ("get", {"kind": "cm", "namespace": "*"}),
            ("get", {"kind": "ns", "name": "default"}),
            ("logs", {"name": "a", "namespace": "default"}),
        ]:
            with pytest.raises(Rejected) as refused:
                await tools.read(tool, **arguments)
            assert refused.value.code == "namespace_not_allowed"


@pytest.mark.parametrize(
    ("body", "end", "is_complete"),
    [(b"a\n\xff\n", "a\n\ufffd\n", True), (b"a\nb\nc\n", "b\nc\n", False), (b"x" * 99_000 + b"y\n", "xy\n", False)],
    ids=["short", "many lines", "long line"],
)
async def test_a_log_keeps_its_end(tools, body, end, is_complete):
    serve_log(tools, body.splitlines())
    read = await tools.read("logs", name="web", lines=2)
    assert (read["log"].endswith(end), len(read["log"]) < 50_000, read["is_complete"]) == (True, True, is_complete)


@pytest.mark.parametrize(
    ("filler", "record_bytes"), [("ok", 16_384), ("request {}", 1_000)], ids=["equal lines", "small records"]
)
async def test_a_search_is_not_complete_if_a_long_line_has_displaced_others(tools, filler, record_bytes):
    lines = [filler.format(number) for number in range(49_998 if record_bytes > 1_000 else 49_980)]
    lines += ["x" * 20_000]
    lines[:0] = ["ok"] * 2_000 + ["ERROR"] if filler == "ok" else ["ERROR"]
    serve_log(tools, lines, record_bytes=record_bytes)
    found = await tools.read("logs", name="web", contains="error")
    assert found["matches"] == 0
    assert found["is_complete"] is False


async def test_a_log_that_may_have_been_rotated_is_not_complete(tools):
    serve_log(tools, ["served"], begins="2025-01-01T09:00:00.5Z")
    for arguments in ({}, {"contains": "error"}):
        found = await tools.read("logs", name="web", **arguments)
        assert found["is_complete"] is False
        assert "2025-01-01T09:00:00" in found["note"]
    assert (await tools.read("logs", name="web", contains="error", since_seconds=60))["is_complete"]


@pytest.mark.parametrize(("annotated", "chosen"), [("app", "app"), ("removed", "proxy"), (None, "proxy")])
async def test_a_log_comes_from_the_container_that_kubectl_chooses(tools, shop, annotated, chosen):
    annotations = {"kubectl.kubernetes.io/default-container": annotated} if annotated else {}
    spec = {"serviceAccountName": "remit", "containers": [{"name": name, "image": "a:1"} for name in ("proxy", "app")]}
    shop.create(manifest("Pod", "web", metadata={"annotations": annotations}, spec=spec))
    read = await tools.read("logs", name="web")
    assert (read["container"], len(read["other_containers"]), read["log"]) == (chosen, 1, "")
