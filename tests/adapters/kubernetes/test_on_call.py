"""Requests that are one command in kubectl are one call."""

import pytest
from pydantic import ValidationError

from server.intents.connectors.arguments import dump_arguments
from tests.adapters.kubernetes.shop import (
    TOOLS,
    config_map,
    containers,
    deployment,
    fields,
    job,
    manifest,
    notes,
    scale,
)
from tests.support.connectors import connected
from tests.support.kubernetes.calls import IMAGE, WEB, refusal, serve_log
from tests.support.kubernetes.rollouts import wait_for_revision
from tests.support.services import wait_until


def create_cron_job(shop):
    path = f"/apis/batch/v1/namespaces/{shop.namespace}/cronjobs"
    template = {"metadata": {"labels": {"team": "data"}}, "spec": job()["spec"]}
    spec = {"schedule": "0 3 * * *", "suspend": True, "jobTemplate": template}
    shop.cluster.create(path, manifest("CronJob", "report", "batch/v1", spec=spec))


def test_calls_without_the_new_arguments_keep_their_identity():
    for tool, arguments in [("patch", scale(2)), ("delete", WEB), ("apply", {"manifest": config_map(a="1")})]:
        assert dump_arguments(TOOLS[tool].arguments(**arguments)) == arguments


@pytest.mark.parametrize(
    ("tool", "arguments"),
    [
        ("apply", {}),
        ("apply", {"manifest": "{}", "run_cronjob": "report"}),
        ("patch", WEB),
        ("patch", scale(1) | {"to_revision": 1}),
        ("patch", WEB | {"to_revision": 1, "subresource": "status"}),
        ("patch", scale(1) | {"subresource": "exec"}),
    ],
)
def test_arguments_that_exclude_each_other_are_refused(tool, arguments):
    with pytest.raises(ValidationError):
        TOOLS[tool].arguments(**arguments)


async def test_a_retry_neither_rolls_back_nor_runs_a_cronjob_twice(shop, tmp_path, limited_token):
    create_cron_job(shop)
    shop.create(deployment(replicas=0))
    wait_for_revision(shop, 1)
    shop.patch("deployments", "web", containers({"name": "web", "image": "web:2"}))
    wait_for_revision(shop, 2)
    calls = [("prod_patch", WEB | {"to_revision": "previous"}), ("prod_apply", {"run_cronjob": "report"})]
    async with connected(shop.home(tmp_path / "home", limited_token)) as agent:
        for tool, arguments in calls:
            done = await agent.run(tool, arguments)
            again = await agent.propose(tool, arguments)
            assert (done["state"], again["command_id"]) == ("SUCCESS", done["command_id"])
    assert (shop.container()["image"], len(shop.get("jobs")["items"])) == ("web:1", 1)


async def test_a_deployment_returns_to_an_earlier_revision(tools, shop):
    shop.create(deployment(replicas=0))
    wait_for_revision(shop, 1)
    assert (await refusal(tools.preview("patch", **WEB, to_revision="previous"))).code == "no_revision"
    for number, extra in [(2, {}), (3, {"args": ["--debug"]})]:
        shop.patch("deployments", "web", containers({"name": "web", "image": f"web:{number}", **extra}))
        wait_for_revision(shop, number)
    history = (await tools.read("get", **WEB))["revisions"]
    assert history == [{"revision": number, "images": [f"web:{number}"]} for number in (3, 2, 1)]
    assert fields(await tools.preview("patch", **WEB, to_revision=1))[IMAGE] == ("web:3", "web:1")
    assert "3, 2, 1" in (await refusal(tools.preview("patch", **WEB, to_revision=9))).message

    undo = await tools.run("patch", **WEB, to_revision="previous")
    assert "revision 2" in notes(tools.previews[0])
    assert (shop.container()["image"], "args" in shop.container()) == ("web:2", False)
    await tools.undo(undo)
    assert (shop.container()["image"], shop.container()["args"]) == ("web:3", ["--debug"])


async def test_a_cronjob_runs_now_and_only_once(tools, shop):
    create_cron_job(shop)
    assert (await refusal(tools.preview("apply", run_cronjob="absent"))).code == "not_found"
    preview = await tools.preview("apply", run_cronjob="report")
    assert ("suspended" in notes(preview), "The Job runs" in preview.changes.changes[0].irreversible) == (True, True)
    call = await tools.approved("apply", run_cronjob="report")
    assert await TOOLS["apply"].lookup(call) is None
    result = await TOOLS["apply"].apply(call)
    assert (await TOOLS["apply"].lookup(call)).data["name"] == result.data["name"]
    [created] = shop.get("jobs")["items"]
    assert (created["metadata"]["labels"], created["metadata"]["ownerReferences"][0]["name"]) == (
        {"team": "data"},
        "report",
    )
    assert created["spec"]["template"]["spec"]["containers"][0]["image"] == "run:1"


async def test_a_status_is_written_through_its_subresource(tools, shop):
    shop.create(manifest("Widget", "one", "example.com/v1", spec={"size": 1}))
    shop.create(config_map(a="1"))
    one = {"kind": "widget", "name": "one", "subresource": "status"}
    abort = one | {"patch": {"status": {"abort": True}}}
    preview = await tools.preview("patch", **abort)
    assert (fields(preview), bool(preview.changes.changes[0].irreversible)) == ({"status.abort": (None, True)}, True)
    assert "status" not in shop.get("widgets", "one")
    call = await tools.approved("patch", **abort)
    assert await TOOLS["patch"].lookup(call) is None
    shop.patch("widgets", "one/status", {"status": {"step": 2}})
    result = await TOOLS["patch"].apply(call)
    assert (shop.get("widgets", "one")["status"], await TOOLS["patch"].lookup(call)) == (
        {"abort": True, "step": 2},
        result,
    )

    resize = "patch", {"kind": "widget", "name": "one", "patch": {"spec": {"size": 2}}}
    await tools.plan(resize, ("patch", one | {"patch": {"status": {"abort": False}}}))
    assert (shop.get("widgets", "one")["spec"]["size"], shop.get("widgets", "one")["status"]["abort"]) == (2, False)
    assert (await refusal(tools.preview("patch", **one, patch={"spec": {"size": 5}}))).code == "not_stored"
    assert (
        await refusal(tools.preview("patch", **abort | {"kind": "cm", "name": "settings"}))
    ).code == "unsupported_kind"


async def test_a_pod_is_resized(tools, shop):
    def sized(cpu):
        return {"name": "run", "image": "run:1", "resources": {"requests": {"cpu": cpu}}}

    wait_until(lambda: shop.get("serviceaccounts", "default"), timeout_s=60)
    shop.create(manifest("Pod", "run", spec={"containers": [sized("100m")]}))
    arguments = {
        "kind": "pod",
        "name": "run",
        "patch": {"spec": {"containers": [sized("200m")]}},
        "subresource": "resize",
    }
    await tools.preview("patch", **arguments)
    assert shop.get("pods", "run")["spec"]["containers"][0]["resources"] == sized("100m")["resources"]
    await tools.run("patch", **arguments)
    assert list(fields(tools.previews[0]).values()) == [("100m", "200m")]
    assert shop.get("pods", "run")["spec"]["containers"][0]["resources"] == sized("200m")["resources"]


async def test_a_deletion_keeps_the_dependents_and_its_undo_adopts_them(tools, shop):
    shop.create(deployment(replicas=2))
    shop.wait_for_pods(2)
    pods = {each["metadata"]["uid"] for each in shop.get("pods")["items"]}
    undo = await tools.run("delete", **WEB, keep_dependents=True)
    [preview] = tools.previews
    assert ([each.kind for each in preview.changes.changes], "Pod (2)" in notes(preview)) == (["Deployment"], True)
    wait_until(lambda: shop.get("deployments", "web") is None, timeout_s=60)
    await tools.undo(undo)
    wait_until(
        lambda: all(each["metadata"].get("ownerReferences") for each in shop.get("replicasets")["items"]), timeout_s=60
    )
    assert {each["metadata"]["uid"] for each in shop.get("pods")["items"]} == pods


async def test_a_stateful_set_is_replaced_while_its_pod_keeps_running(tools, shop):
    body = deployment(replicas=1) | {"kind": "StatefulSet"}
    shop.create(body)
    shop.wait_for_pods(1)
    uid = shop.get("pods", "web-0")["metadata"]["uid"]
    body["spec"]["podManagementPolicy"] = "Parallel"
    await tools.plan(("delete", {"kind": "sts", "name": "web", "keep_dependents": True}), ("apply", {"manifest": body}))
    assert shop.get("statefulsets", "web")["spec"]["podManagementPolicy"] == "Parallel"
    assert shop.get("pods", "web-0")["metadata"]["uid"] == uid


async def test_a_log_is_searched_beyond_its_end(tools):
    lines = [f"request {number} served {'.' * 100}" for number in range(1, 20_001)]
    lines[1_200] = "ERROR: disk full"
    serve_log(tools, lines)
    found = await tools.read("logs", name="web", contains="error", context=1)
    assert found["log"].splitlines() == [f"{number}: {lines[number - 1]}" for number in (1_200, 1_201, 1_202)]
    assert (found["matches"], found["is_complete"]) == (1, True)
    many = await tools.read("logs", name="web", contains="served", lines=5)
    assert (len(many["log"].splitlines()), many["matches"], many["is_complete"]) == (5, 19_999, False)
    serve_log(tools, lines, bytes_max=1_500_000)
    partial = await tools.read("logs", name="web", contains="error")
    assert (partial["log"], partial["searched_lines"], partial["is_complete"]) == ("", 10_000, False)


@pytest.mark.parametrize("kind", ["events", "events.events.k8s.io"])
async def test_the_newest_events_come_first(tools, shop, monkeypatch, kind):
    monkeypatch.setattr("adapters.kubernetes.reads.events.PAGE_SIZE", 2)
    about = {"kind": "Pod", "name": "web", "namespace": shop.namespace}
    for name, minute in zip("abcde", (2, 5, 1, 4, 3), strict=True):
        shop.create(manifest("Event", name, involvedObject=about, lastTimestamp=f"2025-01-01T00:0{minute}:00Z"))
    first = await tools.read("get", kind=kind, limit=3)
    second = await tools.read("get", kind=kind, limit=3, page=first["next_page"])
    assert [row["name"] for row in first["items"] + second["items"]] == list("bdeac")
    assert (first["is_complete"], second["is_complete"]) == (False, True)
